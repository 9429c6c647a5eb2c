//! The handlers of the futures endpoints, with the fields and messages of Binance's USD-M contracts.
//!
//! Market data shares its code with spot; what differs is in the modules here.

mod account;
mod algo;
mod events;
mod history;
mod margin;
mod market;
mod order_fields;
mod refusal;
mod rules;
mod settings;
mod streams;
mod trading;
mod wire;

pub(crate) use algo::algo_order;
pub(crate) use events::{event, trade_lite};
pub(crate) use history::income;
pub(crate) use margin::margin_change;
pub(crate) use market::next_funding_ms;
pub(crate) use streams::{aggregate_message, depth_message, quote_message, snapshots, trade_message};
pub(crate) use wire::{fill, order};

use serde_json::json;

use super::{Handled, Json, query};
use crate::params::Params;
use crate::refusal::Refusal;
use crate::venue::{RequestContext, Venue};

/// The operation of a futures endpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Act {
    Ping,
    Time,
    ExchangeInfo,
    Depth,
    Trades,
    OldTrades,
    AggregateTrades,
    Candles,
    TickerPrice,
    TickerBook,
    TickerDay,
    MarkPrice,
    MarkCandles,
    IndexCandles,
    ContinuousCandles,
    OpenInterest,
    FundingRates,
    FundingInfo,
    PlaceOrder,
    TestOrder,
    PlaceBatch,
    AmendOrder,
    CancelOrder,
    CancelBatch,
    CancelOpenOrders,
    Countdown,
    QueryOrder,
    QueryOpenOrder,
    OpenOrders,
    AllOrders,
    ForcedOrders,
    UserTrades,
    PlaceAlgoOrder,
    CancelAlgoOrder,
    CancelAlgoOrders,
    QueryAlgoOrder,
    OpenAlgoOrders,
    AllAlgoOrders,
    Income,
    AccountV2,
    AccountV3,
    BalanceV2,
    BalanceV3,
    PositionRiskV2,
    PositionRiskV3,
    SetLeverage,
    SetMarginType,
    ChangeMargin,
    MarginHistory,
    FeeBurn,
    SetFeeBurn,
    PositionMode,
    SetPositionMode,
    AssetsMode,
    SetAssetsMode,
    AccountConfig,
    SymbolConfig,
    Brackets,
    Commission,
    OrderCount,
    StartStream,
    KeepStream,
    EndStream,
}

impl Act {
    /// Returns whether the operation places, amends or cancels orders. The ledger records each such request.
    pub(crate) fn is_of_orders(self) -> bool {
        let cancels = matches!(
            self,
            Act::CancelOrder
                | Act::CancelBatch
                | Act::CancelOpenOrders
                | Act::CancelAlgoOrder
                | Act::CancelAlgoOrders
                | Act::Countdown
        );
        self.counts_orders() || cancels
    }

    /// Returns whether a request counts towards the order limits.
    pub(crate) fn counts_orders(self) -> bool {
        matches!(self, Act::PlaceOrder | Act::PlaceBatch | Act::AmendOrder | Act::PlaceAlgoOrder)
    }

    /// Returns whether a read-only key is refused, although the operation changes no order.
    pub(crate) fn is_closed_to_readers(self) -> bool {
        matches!(
            self,
            Act::TestOrder
                | Act::SetLeverage
                | Act::SetMarginType
                | Act::ChangeMargin
                | Act::SetFeeBurn
                | Act::SetPositionMode
                | Act::SetAssetsMode
        )
    }

    /// Returns what a request costs of the rate limit, if that depends on its parameters; `None` if the
    /// weight in the table of endpoints applies.
    pub(crate) fn weight(self, params: &Params) -> Option<u32> {
        let has_symbol = params.raw("symbol").is_some();
        match self {
            Act::OpenOrders | Act::OpenAlgoOrders | Act::TickerDay if !has_symbol => Some(40),
            Act::ForcedOrders if !has_symbol => Some(50),
            Act::TickerPrice if !has_symbol => Some(2),
            Act::TickerBook if !has_symbol => Some(5),
            Act::MarkPrice if !has_symbol => Some(10),
            Act::Depth => match params.raw("limit").and_then(|limit| limit.parse().ok()) {
                Some(0..=50_u64) => Some(2),
                Some(51..=100) => Some(5),
                None | Some(101..=500) => Some(10),
                Some(_) => Some(20),
            },
            Act::Candles | Act::MarkCandles | Act::IndexCandles | Act::ContinuousCandles => {
                match params.raw("limit").and_then(|limit| limit.parse().ok()) {
                    Some(0..=99_u64) => Some(1),
                    Some(100..=499) => Some(2),
                    None | Some(500..=1000) => Some(5),
                    Some(_) => Some(10),
                }
            }
            _ => None,
        }
    }
}

/// Runs the handler of an authenticated request. Returns its answer or, if it changes orders, the step that
/// the engine has yet to execute.
pub(super) fn run(venue: &mut Venue, act: Act, request: &RequestContext<'_>) -> Result<Handled, Refusal> {
    let answer = match act {
        Act::Ping => Ok(json!({})),
        Act::Time => Ok(json!({"serverTime": venue.now_ms()})),
        Act::ExchangeInfo => Ok(rules::exchange_info(venue)),
        Act::Depth => market::depth(venue, request),
        Act::Trades => market::trades(venue, request),
        Act::OldTrades => market::old_trades(venue, request),
        Act::AggregateTrades => market::aggregate_trades(venue, request),
        Act::Candles => super::candles::candles(venue, request),
        Act::TickerPrice => market::ticker_price(venue, request),
        Act::TickerBook => market::ticker_book(venue, request),
        Act::TickerDay => market::ticker_day(venue, request),
        Act::MarkPrice => market::mark_price(venue, request),
        Act::MarkCandles => market::mark_candles(venue, request),
        Act::IndexCandles => market::index_candles(venue, request),
        Act::ContinuousCandles => market::continuous_candles(venue, request),
        Act::OpenInterest => market::open_interest(venue, request),
        Act::FundingRates => market::funding_rates(venue, request),
        // It lists only contracts whose interval or limits differ from the default.
        Act::FundingInfo => Ok(json!([])),
        Act::PlaceOrder => return trading::place(venue, request).map(Handled::ForEngine),
        Act::TestOrder => trading::test(venue, request),
        Act::PlaceBatch => return trading::place_batch(venue, request).map(Handled::ForEngine),
        Act::AmendOrder => return trading::amend(venue, request).map(Handled::ForEngine),
        Act::CancelOrder => return trading::cancel(venue, request).map(Handled::ForEngine),
        Act::CancelBatch => return trading::cancel_batch(venue, request).map(Handled::ForEngine),
        Act::CancelOpenOrders => return trading::cancel_all(venue, request).map(Handled::ForEngine),
        Act::Countdown => return trading::countdown(venue, request).map(Handled::ForEngine),
        Act::QueryOrder => history::order(venue, request),
        Act::QueryOpenOrder => trading::open_order(venue, request),
        Act::OpenOrders => query::open_orders(venue, request, order),
        Act::AllOrders => history::all_orders(venue, request),
        Act::ForcedOrders => history::forced_orders(venue, request),
        Act::UserTrades => history::trades(venue, request),
        Act::PlaceAlgoOrder => return algo::place(venue, request).map(Handled::ForEngine),
        Act::CancelAlgoOrder => return algo::cancel(request).map(Handled::ForEngine),
        Act::CancelAlgoOrders => return algo::cancel_all(venue, request).map(Handled::ForEngine),
        Act::QueryAlgoOrder => algo::query(venue, request),
        Act::OpenAlgoOrders => algo::open(venue, request),
        Act::AllAlgoOrders => algo::all(venue, request),
        Act::Income => history::incomes(venue, request),
        Act::AccountV2 => Ok(account::account_v2(venue, request)),
        Act::AccountV3 => Ok(account::account_v3(venue, request)),
        Act::BalanceV2 => Ok(account::balance_v2(venue, request)),
        Act::BalanceV3 => Ok(account::balance_v3(venue, request)),
        Act::PositionRiskV2 => account::position_risk_v2(venue, request),
        Act::PositionRiskV3 => account::position_risk_v3(venue, request),
        Act::SetLeverage => settings::set_leverage(venue, request),
        Act::SetMarginType => settings::set_margin_type(venue, request),
        Act::ChangeMargin => margin::change(venue, request),
        Act::MarginHistory => margin::history(venue, request),
        Act::FeeBurn => Ok(json!({"feeBurn": settings::modes(venue, request).fee_burn})),
        Act::SetFeeBurn => settings::set_fee_burn(venue, request),
        Act::PositionMode => Ok(json!({"dualSidePosition": settings::modes(venue, request).hedge_mode})),
        Act::SetPositionMode => settings::set_position_mode(venue, request),
        Act::AssetsMode => Ok(json!({"multiAssetsMargin": settings::modes(venue, request).multi_assets})),
        Act::SetAssetsMode => settings::set_assets_mode(venue, request),
        Act::AccountConfig => Ok(settings::account_config(venue, request)),
        Act::SymbolConfig => settings::symbol_config(venue, request),
        Act::Brackets => settings::brackets(venue, request),
        Act::Commission => settings::commission(venue, request),
        Act::OrderCount => super::account::order_count(venue, request),
        Act::StartStream => settings::start_stream(venue, request),
        Act::KeepStream => settings::keep_stream(venue, request),
        Act::EndStream => settings::end_stream(venue, request),
    };
    answer.map(Json::Tree).map(Handled::Answered)
}
