//! The command line of `tenure order`. The doc comments are the texts of `--help`.
//!
//! An invalid argument ends the process with exit code 2 before a node is asked.

use std::str::FromStr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use crate::args::Why;
use clap::{Subcommand, ValueEnum};
use wire::v1;

use super::adopt::Adopt;
use super::amend::Amend;
use super::words::{
    cancel_outcomes, causes, ends, position_sides, self_trade_preventions, sides, statuses, times_in_force,
    types, working_types,
};

#[derive(Subcommand, Debug)]
pub enum Order {
    /// Submit an order of a gateway account: the cluster records and authorises it, and the leader sends it.
    Submit {
        #[command(flatten)]
        order: NewOrder,
        #[command(flatten)]
        waiting: Waiting,
    },
    /// Record and authorise an order of a direct account. Prints the request for you to sign and send.
    Authorize(NewOrder),
    /// Submit an OCO list of a gateway account: a stop and a target, of which one cancels the other. The
    /// options without --target- describe the stop.
    SubmitOco {
        #[command(flatten)]
        list: Box<NewOco>,
        #[command(flatten)]
        waiting: Waiting,
    },
    /// Record and authorise an OCO list of a direct account. Prints both legs for you to sign and send.
    AuthorizeOco(Box<NewOco>),
    /// Report what the venue answered to an order of a direct account.
    Report(Report),
    /// Authorise the cancel of one order, or of all orders of a strategy. With a direct account you send the
    /// cancel yourself. A held order is withdrawn. The cancel of a leg cancels its OCO list.
    Cancel {
        /// Order id, or its client order id at the venue.
        #[arg(required_unless_present = "all")]
        id: Option<OrderName>,
        /// Cancel the open orders of the strategy. Protective stops stay, and so do orders placed by hand at
        /// the exchange.
        #[arg(long, conflicts_with = "id", requires = "strategy")]
        all: bool,
        /// With --all: also cancel the stop orders that protect positions.
        #[arg(long, requires = "all", conflicts_with = "id")]
        all_stops: bool,
        /// With --all: the strategy.
        #[arg(long, requires = "all")]
        strategy: Option<String>,
        /// With --all: only orders of this account.
        #[arg(long, requires = "all", default_value = "")]
        account: String,
        /// With --all: only orders for this symbol.
        #[arg(long, requires = "all", default_value = "")]
        symbol: String,
        /// Lease of the strategy.
        #[arg(long, env = "TENURE_LEASE", required_unless_present = "force")]
        lease: Option<String>,
        /// Fencing token of the lease.
        #[arg(long, env = "TENURE_FENCING_TOKEN", required_unless_present = "force")]
        token: Option<u64>,
        /// Cancel as an operator, without a lease, even a stop that its bot must keep. Needs --reason.
        #[arg(long, conflicts_with = "all", requires = "reason")]
        force: bool,
        #[command(flatten)]
        why: Why,
    },
    /// Accept that no bot knows an unclaimed order, so that its strategy can enter again.
    Acknowledge {
        /// Order id, or its client order id at the venue.
        id: OrderName,
        /// Reason for the decision, kept in the audit history.
        #[arg(long)]
        reason: String,
    },
    /// Give a strategy the orders that were placed by hand, by its bot before it moved here, or after a
    /// restored backup. Its bot then finds them under the ids that it knew. Needs --reason.
    Adopt(Adopt),
    /// Cancel an order and submit its replacement. Both are authorised or neither, but the exchange can
    /// reject the new order after the cancel.
    Replace {
        #[command(flatten)]
        new: Replace,
        #[command(flatten)]
        waiting: Waiting,
    },
    /// Change the quantity or the price of a limit order on futures, and wait for the exchange. Exit code 8
    /// if it refuses, 7 if the outcome is unknown.
    Amend(Amend),
    /// Show one order.
    Get {
        /// Order id, or its client order id at the venue.
        #[arg(required_unless_present = "key")]
        id: Option<OrderName>,
        /// Find the order by its idempotency key instead.
        #[arg(long, requires = "strategy", conflicts_with = "id")]
        key: Option<String>,
        /// Strategy of the key.
        #[arg(long, requires = "key")]
        strategy: Option<String>,
    },
    /// List orders, newest first.
    List {
        #[command(flatten)]
        filter: Filter,
        /// Submitted at or after this time: 2026-12-01T08:00:00Z, or an age such as 24h.
        #[arg(long, alias = "from", value_parser = instant)]
        since: Option<i64>,
        /// Submitted before this time.
        #[arg(long, alias = "to", value_parser = instant)]
        until: Option<i64>,
        /// At most this many orders. Default: all.
        #[arg(long)]
        limit: Option<u64>,
    },
    /// Print each order after each change. Continues when nodes fail.
    Tail {
        /// Only orders of this account.
        #[arg(long, default_value = "")]
        account: String,
        /// Only orders of this strategy.
        #[arg(long, default_value = "")]
        strategy: String,
        /// Start after this sequence number: the `serial` of the last change you have. Default: now.
        #[arg(long)]
        after: Option<u64>,
        /// With --strategy: also the external orders that count for it, such as liquidations.
        #[arg(long, requires = "strategy")]
        include_owned: bool,
    },
    /// List orders that need attention: their outcome at the venue is unknown, or fills are missing.
    Unresolved {
        #[command(flatten)]
        filter: Filter,
    },
    /// Write orders to standard output, newest first. The export is complete only if the exit code is 0.
    Export(Export),
}

/// The state of an order at which `submit` returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Wait {
    Committed,
    Acknowledged,
    Closed,
}

/// The lease that authorises the trade. `tenure lease exec` sets both variables for its program.
#[derive(clap::Args, Debug, Clone)]
pub struct Authority {
    /// Lease of the strategy.
    #[arg(long, env = "TENURE_LEASE")]
    pub lease: String,
    /// Fencing token of the lease.
    #[arg(long, env = "TENURE_FENCING_TOKEN")]
    pub token: u64,
}

/// A new order. Regulation requires the algorithm that decided on it and the person responsible for it.
#[derive(clap::Args, Debug, Clone)]
pub struct NewOrder {
    /// Account that trades, as named in the desk.
    #[arg(long)]
    pub account: String,
    /// Strategy that the order belongs to, as named in the desk.
    #[arg(long)]
    pub strategy: String,
    /// Symbol at the venue, such as BTCUSDT.
    #[arg(long)]
    pub symbol: String,
    /// Side of the order.
    #[arg(long, ignore_case = true, value_parser = sides())]
    pub side: v1::Side,
    /// Type of the order.
    #[arg(long, ignore_case = true, value_parser = types())]
    pub r#type: v1::OrderType,
    /// Quantity in the base asset, as a decimal number. With --quote-quantity an estimate.
    #[arg(long, allow_hyphen_values = true, required_unless_present_any = ["quote_quantity", "close_position"])]
    pub quantity: Option<String>,
    /// Amount of the quote asset that a market buy spends.
    #[arg(long, allow_hyphen_values = true)]
    pub quote_quantity: Option<String>,
    /// Limit price in the quote asset, for the order types that have one.
    #[arg(long, allow_hyphen_values = true)]
    pub price: Option<String>,
    /// Price that triggers a stop loss or a take profit.
    #[arg(long, allow_hyphen_values = true)]
    pub stop_price: Option<String>,
    /// Let a stop loss or a take profit trail the best price by so many basis points, from --stop-price on or
    /// at once. On futures a stop_loss trails at once, and a take_profit from --stop-price on.
    #[arg(long)]
    pub trailing_delta_bps: Option<u32>,
    /// Reaction of the venue if the order would trade with another one of yours. Default: the symbol's.
    #[arg(long, ignore_case = true, value_parser = self_trade_preventions())]
    pub self_trade_prevention: Option<v1::SelfTradePrevention>,
    /// Label that the venue keeps with the order: strategyId at Binance.
    #[arg(long)]
    pub venue_strategy_id: Option<i64>,
    /// Second label: strategyType at Binance.
    #[arg(long)]
    pub venue_strategy_type: Option<i32>,
    /// Time in force. Default: gtc, for order types that have one.
    #[arg(long, ignore_case = true, value_parser = times_in_force())]
    pub tif: Option<v1::TimeInForce>,
    /// Only reduce the position, never open or increase one.
    #[arg(long)]
    pub reduce_only: bool,
    /// Position that the order trades: long or short on a futures account in hedge mode. Default: both.
    #[arg(long, ignore_case = true, value_parser = position_sides())]
    pub position_side: Option<v1::PositionSide>,
    /// Price that triggers a stop on futures. Default: contract, the price of the last trade.
    #[arg(long, ignore_case = true, value_parser = working_types())]
    pub working_type: Option<v1::WorkingType>,
    /// Let a stop_loss or a take_profit on futures close the whole position, in place of --quantity.
    #[arg(long, conflicts_with = "quantity")]
    pub close_position: bool,
    #[command(flatten)]
    pub conditions: Conditions,
    /// Set this value in the state of the lease once the order is authorised. Repeatable.
    #[arg(long, value_name = "KEY=VALUE", value_parser = state_entry)]
    pub(super) state: Vec<v1::StateEntry>,
    /// Idempotency key, unique within the strategy: a second submission returns the same order. Use keys that
    /// begin with a timestamp, such as a UUID version 7: the cluster need not store them forever.
    #[arg(long)]
    pub key: String,
    #[command(flatten)]
    pub authority: Authority,
    /// Algorithm that decided on the order.
    #[arg(long, default_value = "manual")]
    pub algorithm: String,
    /// Person responsible for the order. Default: $USER. An order without one is refused.
    #[arg(long, env = "TENURE_TRADER")]
    pub trader: Option<String>,
    /// Hold the order for up to this long if it is blocked only by temporary conditions: a mode, a kill
    /// switch, an open circuit breaker, a pending reconciliation or nodes whose states differ. It is retried
    /// whenever the same order is submitted again.
    #[arg(long, value_parser = humantime::parse_duration, default_value = "0s")]
    pub hold: Duration,
}

/// The conditions that only an order on futures can have.
#[derive(clap::Args, Debug, Clone)]
pub struct Conditions {
    /// Keep a stop on futures from triggering while the last price and the mark price are far apart.
    #[arg(long)]
    pub price_protect: bool,
    /// Let a stop on futures expire when its position is closed: GTE_GTC at Binance.
    #[arg(long, conflicts_with = "expires_at")]
    pub expires_with_position: bool,
    /// Let an order on futures expire at this time, such as 2026-12-01T08:00:00Z: GTD at Binance. It must be
    /// more than 10 minutes ahead.
    #[arg(long, value_name = "TIME", value_parser = expiry)]
    pub expires_at: Option<i64>,
}

#[derive(clap::Args, Debug, Clone)]
pub struct Waiting {
    /// Return when the order is committed, acknowledged by its venue, or closed with all fills.
    #[arg(long, ignore_case = true, default_value = "committed")]
    pub wait: Wait,
    /// Timeout of --wait.
    #[arg(long, value_parser = humantime::parse_duration, default_value = "30s")]
    pub wait_timeout: Duration,
}

/// A new OCO list. The target has the account, side and quantity of the stop.
#[derive(clap::Args, Debug, Clone)]
pub struct NewOco {
    #[command(flatten)]
    pub stop: NewOrder,
    /// Idempotency key of the target.
    #[arg(long)]
    pub target_key: String,
    /// Type of the target: limit_maker, take_profit or take_profit_limit.
    #[arg(long, ignore_case = true, value_parser = types(), default_value = "limit_maker", hide_possible_values = true)]
    pub target_type: v1::OrderType,
    /// Limit price of the target.
    #[arg(long, allow_hyphen_values = true)]
    pub target_price: Option<String>,
    /// Price that triggers a take profit.
    #[arg(long, allow_hyphen_values = true)]
    pub target_stop_price: Option<String>,
    /// Let a take profit trail by so many basis points.
    #[arg(long)]
    pub target_trailing_delta_bps: Option<u32>,
    /// Time in force of a take_profit_limit. Default: gtc.
    #[arg(long, ignore_case = true, value_parser = times_in_force())]
    pub target_tif: Option<v1::TimeInForce>,
    /// Name of the list. Default: the key of the stop.
    #[arg(long)]
    pub list_name: Option<String>,
}

/// Replaces an order. Omitted values are those of the old order.
#[derive(clap::Args, Debug, Clone)]
#[group(skip)]
pub struct Replace {
    /// Order id, or its client order id at the venue.
    pub id: OrderName,
    /// Idempotency key of the new order.
    #[arg(long)]
    pub key: String,
    /// New quantity in the base asset.
    #[arg(long, allow_hyphen_values = true)]
    pub quantity: Option<String>,
    /// New limit price.
    #[arg(long, allow_hyphen_values = true)]
    pub price: Option<String>,
    /// New price that triggers the order.
    #[arg(long, allow_hyphen_values = true)]
    pub stop_price: Option<String>,
    /// New distance by which the order trails, in basis points.
    #[arg(long)]
    pub trailing_delta_bps: Option<u32>,
    #[command(flatten)]
    pub conditions: Conditions,
    #[command(flatten)]
    pub authority: Authority,
    /// Algorithm that decided on the order.
    #[arg(long)]
    pub algorithm: Option<String>,
    /// Person responsible for the order.
    #[arg(long, env = "TENURE_TRADER")]
    pub trader: Option<String>,
}

#[derive(clap::Args, Debug, Clone)]
pub struct Report {
    /// Order id, or its client order id at the venue.
    pub id: OrderName,
    /// The venue has accepted the order, or lists it as open.
    #[arg(long)]
    pub acknowledged: bool,
    /// Order id that the venue assigned.
    #[arg(long)]
    pub venue_order_id: Option<String>,
    /// Total quantity filled so far.
    #[arg(long, allow_hyphen_values = true)]
    pub filled: Option<String>,
    /// One fill: TRADE_ID,QUANTITY,PRICE, then optionally ,COMMISSION,ASSET and on futures ,REALIZED_PROFIT.
    /// Repeatable.
    #[arg(long)]
    pub fill: Vec<Fill>,
    /// Final status. All but rejected need --filled.
    #[arg(long, ignore_case = true, value_parser = ends())]
    pub ended: Option<v1::OrderStatus>,
    /// The venue's error code for a rejected order or cancel.
    #[arg(long, default_value = "", allow_hyphen_values = true)]
    pub code: String,
    /// The venue's error message.
    #[arg(long, default_value = "")]
    pub reason: String,
    /// Why it is unknown whether the venue has the order.
    #[arg(long, ignore_case = true, value_parser = causes())]
    pub unknown: Option<v1::UnknownCause>,
    /// The order was certainly never sent.
    #[arg(long)]
    pub not_sent: bool,
    /// The order was never sent, because the venue was unreachable. This counts for the circuit breaker.
    #[arg(long)]
    pub unreachable: bool,
    /// Outcome of the order's last cancel.
    #[arg(long, ignore_case = true, value_parser = cancel_outcomes())]
    pub cancel: Option<v1::CancelOutcome>,
    /// Position side that the venue shows. It must be that of the order.
    #[arg(long, ignore_case = true, value_parser = position_sides())]
    pub position_side: Option<v1::PositionSide>,
    /// Id that a futures venue assigned to a stop, for a report about the stop itself.
    #[arg(long, conflicts_with = "venue_order_id")]
    pub venue_stop_id: Option<String>,
    /// The venue has refused the order of the stop at its trigger, for --reason.
    #[arg(long)]
    pub trigger_failed: bool,
}

/// Filters are combined: an order must match all of them.
#[derive(clap::Args, Debug, Clone)]
pub struct Filter {
    /// Only orders of this account.
    #[arg(long, default_value = "")]
    pub account: String,
    /// Only orders of this strategy.
    #[arg(long, default_value = "")]
    pub strategy: String,
    /// Only orders in this symbol.
    #[arg(long, default_value = "")]
    pub symbol: String,
    /// One or more statuses, separated by commas.
    #[arg(long, ignore_case = true, value_delimiter = ',', value_parser = statuses())]
    pub status: Vec<v1::OrderStatus>,
    /// With --strategy: also the external orders that count for it, such as liquidations.
    #[arg(long, requires = "strategy")]
    pub include_owned: bool,
}

#[derive(clap::Args, Debug, Clone)]
pub struct Export {
    #[command(flatten)]
    pub filter: Filter,
    /// Submitted at or after this time: 2026-12-01T08:00:00Z, or an age such as 24h.
    #[arg(long, alias = "since", value_parser = instant)]
    pub from: Option<i64>,
    /// Submitted before this time.
    #[arg(long, alias = "until", value_parser = instant)]
    pub to: Option<i64>,
    /// One JSON document a line, or CSV as in RFC 4180.
    #[arg(long, ignore_case = true, default_value = "jsonl")]
    pub format: ExportFormat,
    /// Write one row for each fill instead of each order.
    #[arg(long)]
    pub fills: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum ExportFormat {
    Jsonl,
    Csv,
}

/// Names an order: by its id, or by its client order id at the venue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OrderName {
    Id(u64),
    /// Client order id at the venue.
    Client(String),
}

impl FromStr for OrderName {
    type Err = std::num::ParseIntError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text.bytes().all(|byte| byte.is_ascii_digit()) {
            true => text.parse().map(Self::Id),
            false => Ok(Self::Client(text.into())),
        }
    }
}

impl OrderName {
    /// Converts the name into the field of a request.
    pub fn which<W>(self, number: impl FnOnce(u64) -> W, client: impl FnOnce(String) -> W) -> W {
        match self {
            Self::Id(id) => number(id),
            Self::Client(name) => client(name),
        }
    }
}

/// One fill, parsed from the value of `--fill`.
#[derive(Clone, Debug, PartialEq)]
pub struct Fill(pub v1::Fill);

impl FromStr for Fill {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parts: Vec<&str> = text.split(',').map(str::trim).collect();
        if ![3, 5, 6].contains(&parts.len()) {
            return Err(
                "must be TRADE_ID,QUANTITY,PRICE or TRADE_ID,QUANTITY,PRICE,COMMISSION,ASSET[,REALIZED_PROFIT]",
            );
        }

        let optional = |index: usize| parts.get(index).map(|part| (*part).to_owned());
        Ok(Self(v1::Fill {
            trade_id: parts[0].into(),
            quantity: parts[1].into(),
            price: parts[2].into(),
            commission: optional(3),
            commission_asset: optional(4),
            realized_profit: optional(5),
            ..v1::Fill::default()
        }))
    }
}

/// Parses a time, or an age such as `24h`, to milliseconds since 1970.
pub fn instant(text: &str) -> Result<i64, String> {
    let ago = || SystemTime::now().checked_sub(humantime::parse_duration(text).ok()?);
    let at = text::parse_time(text).or_else(ago);
    let at =
        at.ok_or("must be a time such as 2026-12-01T08:00:00+02:00 or 2026-12-01, or an age such as 24h")?;
    epoch_ms(at)
}

/// Parses the time at which an order expires. It takes no duration: a retry must be the same order.
fn expiry(text: &str) -> Result<i64, String> {
    epoch_ms(text::parse_time(text).ok_or("must be a time such as 2026-12-01T08:00:00+02:00")?)
}

fn epoch_ms(at: SystemTime) -> Result<i64, String> {
    let since = at.duration_since(UNIX_EPOCH).map_err(|_| "must be after 1970".to_owned())?;
    i64::try_from(since.as_millis()).map_err(|_| "is too far in the future".to_owned())
}

fn state_entry(text: &str) -> Result<v1::StateEntry, &'static str> {
    let (key, value) = text.split_once('=').ok_or("must be KEY=VALUE")?;
    Ok(v1::StateEntry { key: key.to_owned(), value: Some(value.to_owned().into()) })
}

#[cfg(test)]
mod tests;
