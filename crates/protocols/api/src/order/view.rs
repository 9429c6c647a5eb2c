//! Converts orders to the protobuf message that clients see. An unknown value stays empty.

use std::collections::{BTreeMap, HashMap};

use domain::desk::{books, protection};
use domain::limits::FILLS_PER_ORDER_MAX;
use domain::orders::amendment::Size;
use domain::orders::command::Signing;
use domain::orders::evidence::Evidence;
use domain::orders::explanation;
use domain::orders::fill::{Commission, Fill, FillKey};
use domain::orders::fills::Fills;
use domain::orders::id::OrderId;
use domain::orders::intent::{Intent, OrderType};
use domain::orders::options::Options;
use domain::orders::order::{Authorization, Denial, Order, Sender, TermAndTime};
use domain::orders::reason::Reason;
use domain::orders::report::Terms;
use domain::orders::status::{self, Flags};
use domain::orders::tombstone::{StrategyKey, Tombstone};
use domain::trading::{Configuration, Market, Total};
use domain::{AccountId, Asset, LogTime, Made, State, WallClockOffset};
use wire::reason::{Cause, cause_of_order};
use wire::v1;

use crate::limits::REPLY_FILLS_MAX;
use crate::order::amend;
use crate::order::enums::{
    forced_to_wire, order_type_to_wire, position_side_to_wire, self_trade_prevention_to_wire, side_to_wire,
    status_to_wire, time_in_force_to_wire, working_type_to_wire,
};

/// Flag of an order whose status or filled quantity only a bot has reported, not the exchange.
const UNCONFIRMED: &str = "unconfirmed";

/// Flag of an order that has more fills than the message lists.
const FILLS_OMITTED: &str = "fills_omitted";

/// Flag of an open order of a direct account whose bot has lost the lease.
const ORPHANED: &str = "orphaned";

/// Flag of an external order that this cluster placed after the backup from which it was restored.
const RESTORED: &str = "restored";

/// Flag of an external order that an operator has given to a strategy.
const ADOPTED: &str = "adopted";

/// Flag of a stop that covers its strategy's position.
const PROTECTIVE_STOP: &str = "protective_stop";

/// Flag of a futures order to which the cluster has added `reduce_only`.
const MADE_REDUCING: &str = "made_reducing";
const CUT: &str = "cut";

/// Flag of a trailing stop on futures whose activation price the market has reached.
const ACTIVATED: &str = "activated";

/// Flag of an order that a kill switch has sent to close a position.
const CLOSING: &str = "closing";

/// Flag of a safety stop, and of the exit beside one.
const SAFETY: &str = "safety";

/// A consistent view of the state, from which orders are converted.
#[derive(Clone, Copy)]
pub(super) struct View<'a> {
    pub(super) state: &'a State,
    /// The term and the log time. An order without an answer gets its status by them.
    pub(super) present: TermAndTime,
    /// The wall time at log time zero, which converts log times for people.
    pub(super) wall_zero: WallClockOffset,
}

/// The authorisation of an order, as the log has just granted it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Grant {
    pub(super) order: OrderId,
    /// The position in the log at which the authorisation ran.
    pub(super) made: Made,
    pub(super) sender: Sender,
    /// The client order id, the timestamp and the window that the sender signs.
    pub(super) signing: Signing,
}

impl View<'_> {
    /// Converts an order with its fills.
    pub(super) fn order(self, order: &Order) -> v1::Order {
        self.with_fills(order, FILLS_PER_ORDER_MAX)
    }

    /// Converts an order for the reply to a write, which omits a long list of fills.
    pub(super) fn reply(self, order: &Order) -> v1::Order {
        let fills = order.evidence().fills.len();
        self.with_fills(order, if fills <= REPLY_FILLS_MAX { fills } else { 0 })
    }

    /// Returns whether an amendment has given an order its size. A restore can have lost that amendment, and
    /// then only the venue's terms show it.
    fn is_amended_to(self, order: &Order, size: &Size) -> bool {
        let is_amendable =
            |intent: &&Intent| order.market == Market::Linear && intent.order_type == OrderType::Limit;
        let differs = |intent: &Intent| (intent.quantity, intent.price) != (size.quantity, Some(size.price));
        let precedes_restore = || {
            let books = self.state.trading().books().journal_of(order.account());
            let last = books.and_then(|books| books.restores.values().next_back());
            last.is_some_and(|restore| order.submitted_ms() <= Some(restore.wall_ms))
        };
        order.amendment.is_some()
            || (order.intent().filter(is_amendable).is_some_and(differs) && precedes_restore())
    }

    /// Converts an order with at most `fills_max` of its fills.
    ///
    /// Every field is named, so that a new one does not compile until clients can see it.
    fn with_fills(self, order: &Order, fills_max: usize) -> v1::Order {
        let evidence = order.evidence();
        let requested = order.intent().map_or_else(|| described_by_venue(&evidence), requested_by_bot);

        // The average price and the fees are shown only together with all fills.
        let all_fills = Some(&evidence.fills).filter(|fills| fills.len() <= fills_max);

        let v1::NewOrder {
            key,
            algorithm,
            trader,
            side,
            r#type,
            time_in_force,
            quantity,
            price,
            stop_price,
            reduce_only,
            lease,
            token,
            trailing_delta_bps,
            self_trade_prevention,
            venue_strategy_id,
            venue_strategy_type,
            quote_quantity,
            working_type,
            close_position,
            price_protect,
            expires_with_position,
            expires_at_ms,
            position_side: _,
            strategy: _,
            account: _,
            symbol: _,
            hold_ms: _,
            state: _,
            state_files: _,
        } = requested;

        // The quantity of an order by amount is known once it is closed.
        let is_quantity_known =
            quote_quantity.is_some() && !order.is_open() && evidence.filled().is_positive();
        let quantity = if is_quantity_known { evidence.filled().to_string() } else { quantity };

        // After an amendment the request no longer has the order's quantity and price.
        let (quantity, price) = match order.size().filter(|size| self.is_amended_to(order, size)) {
            Some(size) => (size.quantity.to_string(), Some(size.price.to_string())),
            None => (quantity, price),
        };

        // On futures the order of a stop exists only after its trigger.
        let venue_order_id = order.venue_order_id();
        let venue_stop_id = order.venue_stop_id();
        let has_stop = order.intent().map_or(venue_stop_id.is_some(), |intent| intent.order_type.has_stop());
        let is_futures_stop = order.market == Market::Linear && has_stop;

        v1::Order {
            order_id: order.id.0.0,
            key,
            client_order_id: self
                .state
                .desk()
                .client_order_id(order)
                .map(|id| id.to_string())
                .unwrap_or_default(),
            venue: venue(&self.state.trading().configuration, order.account()),
            account: order.account().to_string(),
            strategy: order.acting_strategy().map(ToString::to_string).unwrap_or_default(),
            algorithm,
            trader,
            symbol: order.symbol().to_string(),
            side,
            r#type,
            time_in_force,
            quantity,
            price,
            stop_price,
            reduce_only,
            status: status_to_wire(order.status(self.present)).into(),
            flags: self.flags(order, &evidence, fills_max),
            reason: explanation::of(order, &evidence),
            filled_quantity: evidence.filled().to_string(),
            venue_order_id: venue_order_id.as_ref().map(ToString::to_string),
            lease,
            token,
            authorized_serial: order.authorization.map(|authorization| authorization.serial.0),
            serial: order.revision.0,
            updated_at_ms: updated_ms(order).unwrap_or_else(|| self.wall_zero.wall_ms(order.updated_at)),
            fills: evidence.fills.iter().take(fills_max).map(fill).collect(),
            timestamp_ms: order.authorization.map(|authorization| authorization.wall_ms),
            window_ms: order.authorization.map(|authorization| authorization.window_ms),
            submitted_at_ms: order.submitted_ms(),
            average_price: all_fills
                .and_then(Fills::average_price)
                .map(|price| Total::from(price).to_string()),
            fees: all_fills.map(fees).unwrap_or_default(),
            trailing_delta_bps,
            self_trade_prevention,
            venue_strategy_id,
            venue_strategy_type,
            quote_quantity,
            list_id: order.oco.map(|oco| oco.stop.0.0),
            list_name: order
                .intent()
                .and_then(|intent| intent.options.list_name.as_ref())
                .map(ToString::to_string),
            other_leg_id: order.other_leg().map(|leg| leg.0.0),
            replaced_id: order.chain.as_ref().and_then(|chain| chain.replaces).map(|replaced| replaced.0.0),
            position_side: position_side_to_wire(order.position_side()).into(),
            working_type,
            close_position,
            price_protect,
            expires_with_position,
            expires_at_ms,
            venue_stop_id: venue_stop_id.and_then(|id| id.as_stop().map(str::to_owned)),
            triggered: is_futures_stop && venue_order_id.is_some(),
            forced: forced_to_wire(order.forced()).into(),
            owner: order.strategy().filter(|_| order.is_external()).map(ToString::to_string),
            amendment: order.amendment.as_deref().map(|amendment| amend::to_wire(amendment, self.present)),
            external_client_order_id: order.external_client_id().map(ToString::to_string),
            venue_list_id: order.list().map(ToString::to_string),
            former_order_id: order.former_id(),
        }
    }

    /// Converts an order from the history.
    pub(super) fn of_history(self, order: &Order) -> v1::Order {
        let archived = Flags { archived: true, ..Flags::default() };
        let mut shown = self.order(order);
        shown.flags.extend(archived.words().map(str::to_owned));
        shown
    }

    /// Returns the flags of the order's status, then those that depend on the message or on the rest of the
    /// state.
    fn flags(self, order: &Order, evidence: &Evidence, fills_max: usize) -> Vec<String> {
        // `evidence` has all reports. `order.venue` has only those of the venue and of trusted bots.
        let status_and_filled =
            |source: &Evidence| (status::status(order, source, self.present), source.filled());
        let is_unconfirmed = status_and_filled(evidence) != status_and_filled(&order.venue);

        let omits_fills = evidence.fills.len() > fills_max || evidence.fills.overflow.is_some();
        let is_protective = protection::is_protective_stop(self.state.desk(), order);

        let further = [
            is_unconfirmed.then_some(UNCONFIRMED),
            omits_fills.then_some(FILLS_OMITTED),
            books::is_orphaned(self.state.desk(), order).then_some(ORPHANED),
            order.restored_id().map(|_| RESTORED),
            order.is_adopted().then_some(ADOPTED),
            is_protective.then_some(PROTECTIVE_STOP),
            order.is_closing.then_some(CLOSING),
            (protection::is_safety_stop(order) || protection::is_in_safety_list(order)).then_some(SAFETY),
            order.intent().is_some_and(|intent| intent.options.made_reducing).then_some(MADE_REDUCING),
            order.intent().and_then(|intent| intent.options.asked_quantity).map(|_| CUT),
            order.is_activated.then_some(ACTIVATED),
        ];
        status::flags(order, evidence)
            .words()
            .chain(further.into_iter().flatten())
            .map(str::to_owned)
            .collect()
    }
}

/// Returns the time of an order's last change as the log recorded it, so that it is the same on every node
/// and after every restart. Without a record it is estimated from the time of submission, which omits time in
/// which the cluster was stopped. Returns `None` if that is unknown, too.
fn updated_ms(order: &Order) -> Option<i64> {
    order.updated_ms.or_else(|| match (&order.authorization, &order.denial) {
        (Some(authorization), _) => {
            let authorized_ns = authorization.wall_ms.saturating_mul(1_000_000);
            let wall_zero = WallClockOffset::new(authorized_ns, authorization.at);
            Some(wall_zero.wall_ms(order.updated_at))
        }
        // An order that was refused at once has not changed since it was recorded.
        (None, Some(Denial::Refused(_))) => order.recorded_ms,
        _ => None,
    })
}

/// Converts an order that was just authorised, from the request and the outcome. The venue is that of the
/// account as far as this node knows: a node that lags behind can still name the previous one.
pub(super) fn granted(state: &State, grant: Grant, mut intent: Intent) -> v1::Order {
    let Grant { order: id, made: Made { serial, term, .. }, sender, signing } = grant;
    let Signing { client_order_id, wall_ms, window_ms, cut_quantity } = signing;
    if let Some(quantity) = cut_quantity {
        intent.options.asked_quantity = Some(std::mem::replace(&mut intent.quantity, quantity));
    }

    // This node may not have applied the order yet, and the sender must not wait for that. So the order is
    // built here as the log has recorded it. Any log time will do, as long as all parts use the same.
    let now = LogTime::ZERO;
    let mut order = Order::recorded(id, intent, now);
    let authorization = Authorization { serial, term, at: now, sender, wall_ms, window_ms };
    order.authorize(authorization).expect("a new order can be authorised");

    let wall_zero = WallClockOffset::new(wall_ms.saturating_mul(1_000_000), now);
    let view = View { state, present: TermAndTime { term, now }, wall_zero };
    // The conversion derives this id from the local state, which can lag. The outcome has the one to sign.
    let client_order_id = client_order_id.map(|id| id.to_string()).unwrap_or_default();
    v1::Order { client_order_id, ..view.order(&order) }
}

/// Converts a tombstone: the little that stays in memory of an order that has moved to the history. It does
/// not contain the final status.
pub(super) fn archived((strategy, key): &StrategyKey, tombstone: &Tombstone) -> v1::Order {
    let flags = Flags { archived: true, ..Flags::default() };
    v1::Order {
        order_id: tombstone.order.0.0,
        key: key.to_string(),
        strategy: strategy.to_string(),
        flags: flags.words().map(str::to_owned).collect(),
        filled_quantity: tombstone.filled.to_string(),
        ..v1::Order::default()
    }
}

fn venue(configuration: &Configuration, account: &AccountId) -> String {
    configuration.account(account).map(|account| account.venue.to_string()).unwrap_or_default()
}

/// Returns the request of an order that was placed through this cluster.
fn requested_by_bot(intent: &Intent) -> v1::NewOrder {
    let Intent {
        key,
        account,
        strategy,
        algorithm,
        trader,
        symbol,
        side,
        order_type,
        time_in_force,
        quantity,
        price,
        stop_price,
        reduce_only,
        lease,
        token,
        options,
    } = intent;
    let Options {
        trailing_delta_bps,
        self_trade_prevention,
        venue_strategy_id,
        venue_strategy_type,
        quote_quantity,
        list_name: _,
        position_side,
        working_type,
        close_position,
        price_protect,
        expires_with_position,
        expires_at_ms,
        made_reducing,
        asked_quantity: _,
        former_id: _,
    } = options;
    v1::NewOrder {
        key: key.to_string(),
        account: account.to_string(),
        strategy: strategy.to_string(),
        algorithm: algorithm.to_string(),
        trader: trader.to_string(),
        symbol: symbol.to_string(),
        side: side_to_wire(*side).into(),
        r#type: order_type_to_wire(*order_type).into(),
        time_in_force: time_in_force_to_wire(*time_in_force).into(),
        quantity: quantity.to_string(),
        price: price.map(|price| price.to_string()),
        stop_price: stop_price.map(|price| price.to_string()),
        reduce_only: *reduce_only || *made_reducing,
        lease: lease.to_string(),
        token: token.as_u64(),
        hold_ms: 0,
        state: Vec::new(),
        state_files: v1::StateFiles::Unspecified.into(),
        trailing_delta_bps: *trailing_delta_bps,
        self_trade_prevention: self_trade_prevention_to_wire(*self_trade_prevention).into(),
        venue_strategy_id: *venue_strategy_id,
        venue_strategy_type: *venue_strategy_type,
        quote_quantity: quote_quantity.map(|amount| amount.to_string()),
        position_side: position_side_to_wire(*position_side).into(),
        working_type: working_type_to_wire(*working_type).into(),
        close_position: *close_position,
        price_protect: *price_protect,
        expires_with_position: *expires_with_position,
        expires_at_ms: *expires_at_ms,
    }
}

/// Returns the request of an external order, as far as its venue has described it.
fn described_by_venue(evidence: &Evidence) -> v1::NewOrder {
    let Some((_, Terms { side, order_type, time_in_force, quantity, price, conditions, position_side: _ })) =
        &evidence.terms
    else {
        return v1::NewOrder::default();
    };
    v1::NewOrder {
        side: side_to_wire(*side).into(),
        r#type: order_type.map(order_type_to_wire).unwrap_or_default().into(),
        time_in_force: time_in_force_to_wire(*time_in_force).into(),
        quantity: quantity.map(|quantity| quantity.to_string()).unwrap_or_default(),
        price: price.map(|price| price.to_string()),
        stop_price: conditions.stop_price.map(|price| price.to_string()),
        trailing_delta_bps: conditions.trailing_delta_bps,
        reduce_only: conditions.reduce_only,
        close_position: conditions.close_position,
        price_protect: conditions.price_protect,
        expires_with_position: conditions.expires_with_position,
        expires_at_ms: conditions.expires_at_ms,
        ..v1::NewOrder::default()
    }
}

pub(super) fn denials(reasons: &[Reason]) -> Vec<v1::Denial> {
    let denial = |reason: &Reason| v1::Denial {
        reason: reason.code().into(),
        message: reason.to_string(),
        limit: reason.limit_name().unwrap_or_default().into(),
        field: reason.field().map(|field| field.to_string()).unwrap_or_default(),
        cause_code: cause_of_order(reason).map_or("", Cause::name).into(),
    };
    reasons.iter().map(denial).collect()
}

/// Returns the sum of the fees in each asset. A bust, which undoes a trade, refunds its fee.
fn fees(fills: &Fills) -> HashMap<String, String> {
    let mut sums: BTreeMap<&Asset, Total> = BTreeMap::new();
    for (_, fill) in fills.iter() {
        if let Some(Commission { amount, asset }) = &fill.commission {
            let fee = if fill.is_bust { amount.negated() } else { *amount };
            let sum = sums.entry(asset).or_default();
            *sum = sum.plus(fee.into());
        }
    }
    sums.into_iter().map(|(asset, sum)| (asset.to_string(), sum.to_string())).collect()
}

pub fn fill((key, fill): (&FillKey, &Fill)) -> v1::Fill {
    let Fill { quantity, price, quote_quantity, is_bust, commission, maker, venue_ms, realized_profit } =
        fill;
    let (commission, asset) = commission.clone().map(|Commission { amount, asset }| (amount, asset)).unzip();
    v1::Fill {
        trade_id: key.trade.to_string(),
        venue_order_id: key.venue_order_id.to_string(),
        quantity: quantity.to_string(),
        price: price.to_string(),
        commission: commission.map(|amount| amount.to_string()),
        commission_asset: asset.map(|asset| asset.to_string()),
        maker: *maker,
        time_ms: *venue_ms,
        bust: *is_bust,
        quote_quantity: quote_quantity.map(|amount| amount.to_string()),
        realized_profit: realized_profit.map(|amount| amount.to_string()),
    }
}
