//! JSON format of positions, balances, margins, findings, transfers and reconciliation reports.
//! `tenure … -o json` prints the same. The fields are described in `proto/tenure/v1/account.proto`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use wire::v1;

use crate::convert::{list, lower_case, optional, optional_time, rfc3339, sorted};
use crate::order_request::position_side;
use crate::record::record;
use crate::request::{ChangeReason, InvalidRequest};
use crate::words::PositionSide;

record! {
    #[derive(Debug, Serialize, ToSchema)]
    pub struct Position from v1::Position {
        pub account: String,
        /// Null in the row of the whole account.
        pub strategy: Option<String>,
        pub symbol: String,
        /// Bought less sold, after fees in the base asset, with the adjustments of operators.
        pub quantity: String,
        pub by_hand: String,
        pub restored: String,
        pub open_buy: String,
        pub open_sell: String,
        pub cost: Option<String>,
        pub price: Option<String>,
        /// Realised and unrealised profit in the quote asset. Null until the symbol has a price.
        pub profit: Option<String>,
        pub fees: BTreeMap<String, String> = sorted(fees),
        pub limits: Vec<LimitUsage> = list(limits),
        #[schema(value_type = PositionSide)]
        pub position_side: &'static str = PositionSide::or_both(position_side),
        /// Funding received, less funding and liquidation fees paid. Null on Spot.
        pub funding: Option<String>,
        /// Null on Spot, and for a position that the exchange does not show.
        pub margin: Option<PositionMargin> = optional(margin),
        /// The part of the position that confirmed stop-loss orders would close, without a sign.
        pub covered_quantity: Option<String>,
        /// The nearest of their stop prices.
        pub stop_price: Option<String>,
        /// Whose stops they are: `bot`, `stand-in`, `safety` or `outside`. Empty for a whole account.
        pub covered_by: Vec<String>,
        /// The trigger of the safety stop that the position gets while it has no other. Null: it gets none.
        pub safety_stop_price: Option<String>,
        /// The average price of the open quantity. Null for a whole account, and for a flat position.
        pub entry_price: Option<String>,
        /// The coins that a strategy on Spot certainly has. Unassigned sales by hand lower it.
        pub own_quantity: Option<String>,
    }
}

record! {
    /// The exchange's figures for a futures position, as of the leader's last read.
    #[derive(Debug, Serialize, ToSchema)]
    pub struct PositionMargin from v1::PositionMargin {
        pub entry_price: String,
        pub mark_price: String,
        pub margin: String,
        pub maintenance_margin: String,
        pub leverage: u32,
        /// `cross` or `isolated`.
        pub margin_type: String = margin_type_word(margin_type),
        /// Null if no price liquidates the position.
        pub liquidation_price: Option<String>,
        /// The distance from the mark price to the liquidation price, in basis points.
        pub liquidation_distance_bps: Option<u32>,
        pub at: Option<String> = rfc3339(at_ms),
    }
}

fn margin_type_word(number: i32) -> String {
    lower_case(v1::MarginType::try_from(number).unwrap_or_default().as_str_name(), "MARGIN_TYPE_")
}

record! {
    /// The exchange's figures for the margin of a futures account in one asset.
    #[derive(Debug, Serialize, ToSchema)]
    pub struct AccountMargin from v1::AccountMargin {
        pub account: String,
        pub asset: String,
        /// The wallet balance plus the unrealised profit.
        pub margin_balance: String,
        /// The margin balance below which positions are liquidated.
        pub maintenance_margin: String,
        pub available: String,
        pub at: Option<String> = rfc3339(at_ms),
    }
}

record! {
    #[derive(Debug, Serialize, ToSchema)]
    pub struct LimitUsage from v1::LimitUsage {
        pub limit: String,
        pub scope: String,
        pub used: String,
        pub allowed: String,
        pub share: f64,
    }
}

record! {
    #[derive(Debug, Serialize, ToSchema)]
    pub struct Balance from v1::Balance {
        pub account: String,
        pub asset: String,
        /// The sum of `opening`, `fills`, `transfers` and `adjustments`, less `fees`.
        pub expected: String,
        /// The balance that the exchange has last reported.
        pub actual: String,
        /// `agrees`, `finding`, `pending` or `provisional`.
        pub state: String,
        pub opening: String,
        pub fills: String,
        pub fees: String,
        pub transfers: String,
        pub adjustments: String,
    }
}

record! {
    #[derive(Debug, Serialize, ToSchema)]
    pub struct Finding from v1::Finding {
        pub id: u64,
        pub account: String,
        /// Empty for a finding of a symbol.
        pub asset: String,
        /// This and `actual` are empty unless the kind is `balance` or `position`.
        pub expected: String,
        pub actual: String,
        pub since: Option<String> = rfc3339(since_ms),
        pub effect: String,
        /// `balance`, `not_listed` or `unreadable`; on a futures account also `position`, `liquidation`,
        /// `adl` or `trades_lost`.
        pub kind: String,
        pub symbol: Option<String>,
        #[schema(value_type = Option<PositionSide>)]
        pub position_side: Option<&'static str> = PositionSide::word(position_side),
        /// The forced order of a liquidation or an ADL.
        pub order_id: Option<u64>,
        /// The finding, for people.
        pub what: String,
    }
}

/// Returns the name of a position for people: its symbol, and in hedge mode its side.
pub fn position_name(symbol: &str, position_side: &str) -> String {
    if position_side == "BOTH" { symbol.to_owned() } else { format!("{symbol} {position_side}") }
}

#[derive(Debug, Serialize, ToSchema)]
pub struct Accepted {
    pub id: u64,
    pub accepted: bool,
}

record! {
    #[derive(Debug, Serialize, ToSchema)]
    pub struct Transfer from v1::Transfer {
        pub account: String,
        pub asset: String,
        pub amount: String,
        pub at: Option<String> = rfc3339(at_ms),
        /// Only an event has shown it: it is in no history of the exchange.
        pub event_only: bool,
    }
}

#[derive(Debug, Serialize, ToSchema)]
#[schema(as = Reconciliation)]
pub struct Report {
    pub account: String,
    pub agrees: bool,
    pub discrepancies: Vec<Discrepancy>,
    /// When the balances and positions were last compared.
    pub compared_at: Option<String>,
    /// The exchange's time before which the journal and the exchange's lists have the same rows.
    pub verified_until: Option<String>,
    /// Null unless a verification that an operator has asked for is running.
    pub run: Option<VerificationRun>,
}

record! {
    /// A list is the trades of one symbol, or the other movements of the wallet.
    #[derive(Debug, Serialize, ToSchema)]
    pub struct VerificationRun from v1::VerificationRun {
        pub lists: u32,
        pub verified_lists: u32,
    }
}

record! {
    #[derive(Debug, Serialize, ToSchema)]
    pub struct Discrepancy from v1::Discrepancy {
        pub code: String,
        pub what: String,
        pub next: String,
    }
}

impl From<v1::AccountReport> for Report {
    fn from(
        v1::AccountReport { account, discrepancies, compared_ms, verified_ms, run }: v1::AccountReport,
    ) -> Self {
        Self {
            account,
            agrees: discrepancies.is_empty(),
            discrepancies: list(discrepancies),
            compared_at: optional_time(compared_ms),
            verified_until: optional_time(verified_ms),
            run: optional(run),
        }
    }
}

#[derive(Default, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
#[schema(as = AdjustPosition)]
pub struct Adjust {
    #[schema(required, examples("main"))]
    pub account: String,
    /// Required unless `from` is set.
    #[schema(examples("manual"))]
    pub strategy: String,
    #[schema(required, examples("BTCUSDT"))]
    pub symbol: String,
    /// A decimal that is added to the position. Negative to subtract.
    #[schema(required, examples("0.5"))]
    pub by: String,
    pub from: Option<Source>,
    /// The cost of one unit. Default: the market price, or for restored trades their average price.
    pub price: Option<String>,
    /// An idempotency key: the same adjustment under it changes nothing again.
    pub key: Option<String>,
    /// Required on a futures account in hedge mode.
    #[schema(value_type = PositionSide)]
    pub position_side: String,
    pub actor: String,
    #[schema(required, examples("opening stock"))]
    pub reason: String,
    pub request_id: Option<String>,
}

impl Adjust {
    pub fn into_wire(self) -> Result<v1::AdjustPositionRequest, InvalidRequest> {
        let Self {
            account,
            strategy,
            symbol,
            by,
            from,
            price,
            key,
            position_side: side,
            actor,
            reason,
            request_id,
        } = self;
        let (reason, request_id) = ChangeReason { actor, reason, request_id }.into_wire()?;
        let from = Source::to_wire(from);

        Ok(v1::AdjustPositionRequest {
            account,
            strategy,
            symbol,
            by,
            from: from.into(),
            price,
            key,
            reason,
            request_id,
            position_side: position_side(&side)?,
        })
    }
}

#[derive(Default, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct AcknowledgeLostStop {
    #[schema(required, examples("main"))]
    pub account: String,
    /// Left out for a restored stop.
    #[schema(examples("manual"))]
    pub strategy: String,
    #[schema(required, examples("BTCUSDT"))]
    pub symbol: String,
    /// Required on a futures account in hedge mode.
    #[schema(value_type = PositionSide)]
    pub position_side: String,
    pub actor: String,
    #[schema(required, examples("hedged elsewhere"))]
    pub reason: String,
    pub request_id: Option<String>,
}

impl AcknowledgeLostStop {
    pub fn into_wire(self) -> Result<v1::AcknowledgeLostStopRequest, InvalidRequest> {
        let Self { account, strategy, symbol, position_side: side, actor, reason, request_id } = self;
        let (reason, request_id) = ChangeReason { actor, reason, request_id }.into_wire()?;
        let position_side = position_side(&side)?;
        Ok(v1::AcknowledgeLostStopRequest { account, strategy, symbol, position_side, reason, request_id })
    }
}

/// The origin of a quantity: trades by hand, or orders found after a restore.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(remote = "Self", rename_all = "kebab-case")]
#[schema(as = PositionSource)]
pub enum Source {
    ByHand,
    Restored,
}

impl Source {
    pub(crate) fn to_wire(source: Option<Self>) -> v1::PositionSource {
        match source {
            None => v1::PositionSource::Unspecified,
            Some(Self::ByHand) => v1::PositionSource::ByHand,
            Some(Self::Restored) => v1::PositionSource::Restored,
        }
    }
}

text::any_case!(Source and Serialize);
