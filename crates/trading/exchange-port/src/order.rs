//! An order of the log, as a bot can understand it. Bots have no status *unknown*, so every order that may
//! rest at the exchange is open.
//!
//! The executed quantity is always the sum of the fills. While fills are missing the order stays open,
//! because a bot computes its price and its fees when the order closes, and never again.
//!
//! An *external* order was placed without the cluster, or the log has lost its placement. A *flatten* is an
//! operator's command that closes positions. A *version* is an order as of one change.

use std::collections::HashSet;

use rust_decimal::Decimal;
use tenure_client::v1::{self, AmendmentState, ForcedCause, OrderStatus, OrderType};

use crate::former_ids::{as_stop, former_id};
use crate::name::{self, Name};
use crate::terms::Terms;

/// Binance's value for "no trade id".
pub(crate) const NO_TRADE: i64 = -1;

#[derive(Clone, Debug)]
pub(crate) struct Order {
    /// Its id in the log, for commands and for the view. The bot must get `known_id` instead.
    pub(crate) id: u64,
    /// The id under which the bot knows it: the former id of an adopted or restored order, and else `id`.
    pub(crate) known_id: u64,
    /// The id under which the bot knows its list, if it is in one.
    pub(crate) known_list_id: Option<u64>,
    /// The idempotency key: a timestamp, a hyphen, and the bot's client order id. An external order has a
    /// made-up key here.
    pub(crate) key: String,
    /// The sequence number of its last change.
    pub(crate) serial: u64,
    pub(crate) terms: Terms,
    /// Its place in a list, if it is in one. An adopted leg has it once the view has both legs.
    pub(crate) leg: Option<Leg>,
    pub(crate) stage: Stage,
    /// Whether its request has ended without showing if the exchange has it.
    pub(crate) has_unknown_outcome: bool,
    pub(crate) origin: Origin,
    /// Whether the cluster has placed it: for a flatten, or as a stand-in stop.
    pub(crate) is_closing: bool,
    /// Whether it is the safety stop beside an exit, which locks the same coins.
    pub(crate) is_beside_exit: bool,
    /// The reason why the exchange itself has placed it, if it has.
    pub(crate) forced: ForcedCause,
    /// Whether it is a stop on futures that has placed its order.
    pub(crate) has_triggered: bool,
    /// The last amendment. `terms` has the present quantity and price.
    pub(crate) amendment: Option<v1::Amendment>,
    /// The fills, by ascending trade id.
    pub(crate) fills: Vec<Fill>,
    /// Whether the exchange has counted further fills, which a later version brings.
    pub(crate) awaits_fills: bool,
    pub(crate) created_ms: i64,
    pub(crate) updated_ms: i64,
    /// The reason why it was not placed, or has expired.
    pub(crate) reason: String,
}

/// The way in which an order has come to the strategy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    /// It was submitted to the cluster.
    Submitted,
    /// It is external, and an operator has given it to the strategy.
    Adopted,
    /// It is external only because the cluster was restored from an earlier backup.
    Restored,
    /// The cluster has placed it instead of the stop with this id in the log, which was greater than its
    /// position.
    Resized(u64),
    /// It was placed by hand or by the exchange. Only such an order is not covered by the lease.
    Foreign,
}

/// The ids of the log that tie an order to its list.
#[derive(Clone, Debug)]
pub(crate) struct Leg {
    pub(crate) list_id: u64,
    /// The bot's own id of the list.
    pub(crate) list_client_id: String,
    /// The order id of the other leg.
    pub(crate) other_id: u64,
}

/// The status of an order, with only the distinctions that decide what the bot is shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    /// Not authorised yet: the cluster keeps it, and checks it again when it is submitted again.
    Held,
    /// Authorised; the exchange has not shown it yet.
    Sent,
    Open,
    Filled,
    Canceled,
    Expired,
    /// Refused by the exchange.
    Rejected,
    /// Denied, or not sent.
    Denied,
    /// Unknown for a time, and then proven absent.
    NeverPlaced,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Fill {
    pub(crate) trade_id: i64,
    pub(crate) quantity: Decimal,
    pub(crate) price: Decimal,
    /// Its value in the quote asset, as the exchange has rounded it. `None` until the exchange has reported
    /// it.
    reported_quote: Option<Decimal>,
    pub(crate) commission: Decimal,
    pub(crate) commission_asset: Option<String>,
    pub(crate) realized_profit: Decimal,
    pub(crate) is_maker: bool,
    pub(crate) time_ms: i64,
}

/// The sums of some fills.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Executed {
    pub(crate) quantity: Decimal,
    pub(crate) quote: Decimal,
}

impl Order {
    /// Converts an order of the cluster's API. Returns `None` for the abridged orders in the replies to
    /// writes, and for an order without a status.
    pub(crate) fn from_api(order: v1::Order) -> Option<Self> {
        if has_flag(&order, "fills_omitted") && order.fills.is_empty() {
            return None;
        }

        // The log can lack the trigger of an external stop on futures. The bot must see it as a stop all the
        // same.
        let order = if order.venue_stop_id.is_some() { as_stop(order) } else { order };
        let is_guarded = order.list_id.is_some() && has_flag(&order, "safety");
        let order = if is_guarded { out_of_safety_list(order) } else { order };

        let stage = Stage::from_api(&order)?;
        let terms = Terms::from_api(&order);

        let origin = Origin::from_api(&order);
        let known_id = former_id(&order).unwrap_or(order.order_id);
        let known_list_id = match origin {
            Origin::Adopted => order.venue_list_id.as_deref().and_then(|id| id.parse().ok()),
            Origin::Submitted | Origin::Restored | Origin::Resized(_) | Origin::Foreign => order.list_id,
        };
        let leg = order.list_id.zip(order.other_leg_id).map(|(list_id, other_id)| Leg {
            list_id,
            list_client_id: order.list_name().to_owned(),
            other_id,
        });

        // A stop that closes the position gets its quantity at its trigger, and the log learns it only from
        // the fills. So its trigger and its fills show when it has closed, a moment later.
        let is_quantity_known = !order.close_position || stage.is_closed();
        let fills = if is_quantity_known { fills(&order, stage) } else { Vec::new() };

        // A stop has the id of an order only after its trigger. The order of a foreign stop is a foreign
        // order of its own.
        let has_order = order.venue_order_id.is_some() || !fills.is_empty();
        let has_triggered = terms.has_trigger() && has_order && is_quantity_known;

        let is_closing = has_flag(&order, "closing") && !matches!(origin, Origin::Resized(_));
        let awaits_fills = awaits_fills(&order);
        let has_unknown_outcome = stage == Stage::Sent && order.reason.is_some();
        let forced = order.forced();
        let key = match origin {
            Origin::Submitted | Origin::Resized(_) => order.key,
            Origin::Adopted | Origin::Restored | Origin::Foreign => external_key(&order, origin, known_id),
        };

        Some(Self {
            id: order.order_id,
            known_id,
            known_list_id,
            key,
            serial: order.serial,
            terms,
            leg,
            stage,
            has_unknown_outcome,
            origin,
            is_closing,
            is_beside_exit: is_guarded && is_closing,
            forced,
            has_triggered,
            amendment: order.amendment,
            fills,
            awaits_fills,
            created_ms: order.submitted_at_ms.unwrap_or(order.updated_at_ms),
            updated_ms: order.updated_at_ms,
            reason: order.reason.unwrap_or_default(),
        })
    }

    /// Returns whether it is a stop of the cluster that has not traded. The bot must not see it: a grid would
    /// cancel it, and Freqtrade would take it for its own exit and then manage its trade no more.
    pub(crate) fn is_idle_stand_in(&self) -> bool {
        self.is_closing && self.terms.has_trigger() && self.fills.is_empty()
    }

    /// Returns the bot's own id of the order.
    pub(crate) fn client_id(&self) -> &str {
        name::client_id(&self.key)
    }

    /// Returns the names by which the bot finds the order: its own, also as that of a stop, for a stop leg
    /// that of its list, and its former ids.
    pub(crate) fn names(&self) -> Vec<Name> {
        let mut names = vec![Name::order(&self.terms.symbol, self.client_id())];
        if self.terms.has_trigger() {
            names.push(Name::Stop(self.client_id().to_owned()));
        }
        if let Some(leg) = self.leg.as_ref().filter(|leg| leg.list_id == self.id) {
            names.push(Name::List(leg.list_client_id.clone()));
        }

        if matches!(self.origin, Origin::Adopted | Origin::Restored | Origin::Resized(_)) {
            names.push(Name::Former(self.known_id));
            names.extend(self.known_list_id.map(Name::Former));
        }
        names
    }

    /// Returns its place in a list, if it and the other order are the two legs of an adopted OCO list. The
    /// log has only the exchange's id of such a list, and other kinds of list have that too.
    pub(crate) fn leg_beside(&self, other: &Self) -> Option<Leg> {
        let known_list_id = self.known_list_id.filter(|_| self.origin == Origin::Adopted)?;
        let is_in_list = other.origin == Origin::Adopted
            && other.known_list_id == Some(known_list_id)
            && other.terms.symbol == self.terms.symbol
            && other.terms.side == self.terms.side;

        let is_stop =
            |order: &Self| matches!(order.terms.kind, OrderType::StopLoss | OrderType::StopLossLimit);
        if !is_in_list || is_stop(self) == is_stop(other) {
            return None;
        }

        Some(Leg {
            list_id: if is_stop(self) { self.id } else { other.id },
            list_client_id: name::of_external(known_list_id, ForcedCause::Unspecified),
            other_id: other.id,
        })
    }

    /// Returns the ids in the log of the stop that a resized one replaces, and of that one.
    pub(crate) fn resizing(&self) -> Option<(u64, u64)> {
        let Origin::Resized(replaced) = self.origin else { return None };
        Some((replaced, self.id))
    }

    /// Returns the id of the order's group: that of its list, or else its own.
    pub(crate) fn group_id(&self) -> u64 {
        self.leg.as_ref().map_or(self.id, |leg| leg.list_id)
    }

    /// Returns Binance's word for the cause of an expiry, if the exchange has given one.
    pub(crate) fn expiry_reason(&self) -> Option<&str> {
        // Only the exchange's words are in capitals. The log also keeps one of its statuses here, which is no
        // cause.
        let is_word = self.reason.bytes().all(|byte| byte.is_ascii_uppercase() || byte == b'_');
        let is_cause = is_word && !matches!(self.reason.as_str(), "" | "EXPIRED_IN_MATCH");
        (self.stage == Stage::Expired && is_cause).then_some(&self.reason)
    }

    /// Returns the time of its last change. Freqtrade dates a close by it, and without a quorum the log
    /// learns of a fill much later.
    pub(crate) fn changed_ms(&self) -> i64 {
        let last_fill = self.fills.last().filter(|_| self.stage == Stage::Filled);
        last_fill.map_or(self.updated_ms, |fill| fill.time_ms.max(self.created_ms))
    }

    /// Returns the sums of the fills that the bot is shown.
    pub(crate) fn executed(&self) -> Executed {
        Executed::sum_of(&self.fills)
    }

    /// Returns the fills that an earlier version lacks, each with Binance's word for the order's status after
    /// it.
    pub(crate) fn fills_since(&self, earlier: Option<&Self>) -> Vec<(&Fill, &'static str)> {
        let earlier_fills = earlier.iter().flat_map(|earlier| &earlier.fills);
        let known_trades: HashSet<i64> = earlier_fills.map(|fill| fill.trade_id).collect();

        // A late fill must not reopen an order that the bot has seen closed.
        let was_closed = earlier.is_some_and(|earlier| earlier.stage.is_closed());
        let status = if was_closed { self.status() } else { "PARTIALLY_FILLED" };
        let new_fills = self.fills.iter().filter(|fill| !known_trades.contains(&fill.trade_id));
        let mut new_fills: Vec<(&Fill, &'static str)> = new_fills.map(|fill| (fill, status)).collect();

        // A filled order has no event for its end, so its last fill carries the final status.
        if let (Stage::Filled, Some((_, status))) = (self.stage, new_fills.last_mut()) {
            *status = self.status();
        }
        new_fills
    }

    /// Returns Binance's word for the status.
    pub(crate) fn status(&self) -> &'static str {
        match self.stage {
            Stage::Held | Stage::Sent | Stage::Open if self.fills.is_empty() => "NEW",
            Stage::Held | Stage::Sent | Stage::Open => "PARTIALLY_FILLED",
            Stage::Filled => "FILLED",
            Stage::Canceled => "CANCELED",
            Stage::Expired | Stage::Rejected | Stage::Denied | Stage::NeverPlaced => "EXPIRED",
        }
    }
}

impl Origin {
    fn from_api(order: &v1::Order) -> Self {
        if let Some(stop) = order.replaced_id.filter(|_| order.former_order_id.is_some()) {
            return Self::Resized(stop);
        }

        // An order with one of these flags can also have those that follow it.
        let flags = [("adopted", Self::Adopted), ("restored", Self::Restored), ("external", Self::Foreign)];
        flags
            .into_iter()
            .find(|(flag, _)| has_flag(order, flag))
            .map_or(Self::Submitted, |(_, origin)| origin)
    }
}

impl Stage {
    /// Maps the log's status to a stage; `None` if the order has no status.
    fn from_api(order: &v1::Order) -> Option<Self> {
        Some(match order.status() {
            OrderStatus::Unspecified => return None,
            OrderStatus::Intent => Self::Held,
            OrderStatus::Submitting | OrderStatus::SubmitUnknown => Self::Sent,
            // The cancel was authorised before the exchange has shown the order.
            OrderStatus::PendingCancel if order.venue_order_id.is_none() && order.venue_stop_id.is_none() => {
                Self::Sent
            }
            OrderStatus::Open | OrderStatus::PartiallyFilled | OrderStatus::PendingCancel => Self::Open,
            OrderStatus::Rejected => Self::Rejected,
            OrderStatus::Denied => Self::Denied,
            OrderStatus::NeverPlaced => Self::NeverPlaced,

            // The exchange has closed the order. The bot must see all fills before it sees that.
            _ if awaits_fills(order) => Self::Open,
            OrderStatus::Filled => Self::Filled,
            OrderStatus::Canceled => Self::Canceled,
            OrderStatus::Expired => Self::Expired,
        })
    }

    pub(crate) fn is_closed(self) -> bool {
        !matches!(self, Self::Held | Self::Sent | Self::Open)
    }

    /// Whether the exchange has shown the order.
    pub(crate) fn is_placed(self) -> bool {
        matches!(self, Self::Open | Self::Filled | Self::Canceled | Self::Expired)
    }
}

impl Fill {
    /// Converts a fill of the cluster's API. One without a time gets that of its order's last change.
    fn from_api(fill: &v1::Fill, order_updated_ms: i64) -> Self {
        Self {
            trade_id: fill.trade_id.parse().unwrap_or(NO_TRADE),
            quantity: decimal(&fill.quantity),
            price: decimal(&fill.price),
            reported_quote: fill.quote_quantity.as_deref().map(decimal),
            commission: fill.commission.as_deref().map(decimal).unwrap_or_default(),
            commission_asset: fill.commission_asset.clone(),
            realized_profit: fill.realized_profit.as_deref().map(decimal).unwrap_or_default(),
            is_maker: fill.maker.unwrap_or_default(),
            time_ms: fill.time_ms.unwrap_or(order_updated_ms),
        }
    }

    /// Returns its value in the quote asset.
    pub(crate) fn quote(&self) -> Decimal {
        self.reported_quote.unwrap_or_else(|| self.quantity.saturating_mul(self.price))
    }
}

impl Executed {
    fn sum_of(fills: &[Fill]) -> Self {
        fills.iter().fold(Self::default(), Self::plus)
    }

    pub(crate) fn plus(self, fill: &Fill) -> Self {
        Self {
            quantity: self.quantity.saturating_add(fill.quantity),
            quote: self.quote.saturating_add(fill.quote()),
        }
    }
}

/// Takes a leg out of the list of an exit and its safety stop. The exit gets its own terms back, and the stop
/// counts as the cluster's.
fn out_of_safety_list(mut order: v1::Order) -> v1::Order {
    (order.list_id, order.other_leg_id) = (None, None);
    if order.r#type() == OrderType::LimitMaker {
        order.set_type(OrderType::Limit);
        order.set_time_in_force(v1::TimeInForce::Gtc);
    } else {
        order.flags.push("closing".into());
    }
    order
}

/// Makes up the key of an external order. Only an adopted one shows its client order id at the exchange: a
/// bot would take any other order with an id of its own format for one that it can cancel.
fn external_key(order: &v1::Order, origin: Origin, known_id: u64) -> String {
    match &order.external_client_order_id {
        Some(client_id) if origin == Origin::Adopted => name::key(0, client_id),
        _ => name::of_external(known_id, order.forced()),
    }
}

/// Returns the fills of an order by ascending trade id, without the trades that the exchange has busted.
fn fills(order: &v1::Order, stage: Stage) -> Vec<Fill> {
    let valid = order.fills.iter().filter(|fill| !fill.bust);
    let mut fills: Vec<Fill> = valid.map(|fill| Fill::from_api(fill, order.updated_at_ms)).collect();
    fills.sort_by_key(|fill| fill.trade_id);

    // The last fill tells the bot that the order is filled. A pending amendment may have raised its quantity,
    // so that fill is held back until the outcome is known.
    let is_amending = order.amendment.as_ref().is_some_and(|last| !has_outcome(last));
    if is_amending && !stage.is_closed() && Executed::sum_of(&fills).quantity >= decimal(&order.quantity) {
        fills.pop();
    }

    // The bot's executed quantity is the sum of the fills. If a closed order has executed more, one made-up
    // fill carries the rest.
    let unlisted = decimal(&order.filled_quantity) - Executed::sum_of(&fills).quantity;
    if stage.is_closed() && unlisted > Decimal::ZERO {
        let price = order.average_price.as_deref().or(order.price.as_deref());
        fills.push(Fill {
            trade_id: NO_TRADE,
            quantity: unlisted,
            price: price.map_or(Decimal::ZERO, decimal),
            time_ms: order.updated_at_ms,
            ..Fill::default()
        });
    }
    fills
}

/// Returns whether fills are missing that a later version can bring. No more come once an operator has
/// resolved the order, or once it has more fills than a reply lists.
fn awaits_fills(order: &v1::Order) -> bool {
    has_flag(order, "fills_pending") && !has_flag(order, "resolved") && !has_flag(order, "fills_omitted")
}

/// Returns whether it is known that the exchange has applied the amendment, or that it has not.
pub(crate) fn has_outcome(amendment: &v1::Amendment) -> bool {
    matches!(amendment.state(), AmendmentState::Applied | AmendmentState::NotApplied)
}

pub(crate) fn has_flag(order: &v1::Order, name: &str) -> bool {
    order.flags.iter().any(|flag| flag == name)
}

/// Parses a decimal of the cluster, all of which fit. Any other text counts as zero.
pub(crate) fn decimal(text: &str) -> Decimal {
    text.parse().unwrap_or_default()
}
