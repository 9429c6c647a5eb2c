//! Verdict of the model on an order: the controls that must refuse it, and those that must let it pass.
//!
//! An *exit* is an order that only reduces its position, and several controls give way to it; the table is in
//! `docs/desk.md`, under "Limits leave a way out". A *place* is the key of a position, and a *table* the key
//! of a set of limits. A *conditional* replacement counts with the greater of its two orders instead of their
//! sum. The `judge_` functions add their controls to a verdict.

use domain::orders::reason::Mode;
use domain::trading::BlockCause;

use super::Model;
use super::orders::{Order, worst_case};
use crate::desk_file::Limits;
use crate::step::{Pricing, Request};
use crate::terms::{Account, Amount, Owner, Place, Side, Table};

/// Keys that each strategy can put into a full key store. Entries can use half of them.
const RESERVED_KEYS: usize = 256;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Control {
    Lease,
    /// The desk file lacks a name, or does not permit it.
    Names,
    /// A kill switch, a stopping mode, the breaker, or a closed account or symbol.
    Switch,
    Collar,
    /// A limit needs a price, and none is known.
    NoPrice,
    Size,
    /// The minimum notional of the exchange. Only the futures desk has one.
    NotionalMin,
    Position,
    DailyLoss,
    LongOnly,
    /// The mode, the flag, or a symbol that takes only exits.
    ReduceOnly,
    KeyStore,
}

/// Set of controls, with one bit for each.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Controls(u16);

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Verdict {
    pub(crate) is_exit: bool,
    /// Whether the order is judged as a conditional replacement.
    pub(crate) is_conditional: bool,
    /// Controls that must refuse the order. It must pass if there are none.
    pub(crate) refusing: Controls,
    /// Controls whose condition is met, but from which a rule exempts the order.
    pub(crate) waived: Controls,
    /// Controls that protection can waive for this order. The simulation judges whether it does.
    pub(crate) open: Controls,
    /// Whether `position_max` would refuse the order if a covered sale by hand counted.
    pub(crate) needs_holdings: bool,
}

impl Model {
    /// Returns the answer that the pre-trade check must give to a request now.
    pub(crate) fn verdict(&self, request: &Request) -> Verdict {
        // A list passes only if each leg would. `false` judges each as an ordinary order, which is no
        // conditional replacement.
        let legs = request.legs().map(|leg| self.verdict_as(&leg, false));
        let verdict = legs.reduce(Verdict::with).expect("a request has a leg");

        // The cluster makes a replacement conditional to move a protective stop, and if it would be refused
        // otherwise.
        let moves_stop = || {
            request.replaces.is_some_and(|old| {
                self.protective_stops(request.place).contains(&self.orders[old].stop_leg())
            })
        };
        if self.can_be_conditional(request) && (!verdict.refusing.is_empty() || moves_stop()) {
            self.verdict_as(request, true)
        } else {
            verdict
        }
    }

    /// Returns whether a replacement can be conditional: it needs the gateway account, the same side, and an
    /// old order without fills.
    pub(super) fn can_be_conditional(&self, request: &Request) -> bool {
        request.replaces.map(|old| &self.orders[old]).is_some_and(|old| {
            let mut legs = std::iter::once(old).chain(old.other_leg.map(|leg| &self.orders[leg]));
            let has_fills = legs.any(|leg| leg.booked > 0 || leg.announced > 0);
            old.place.account == Account::Main && old.side == request.side && !has_fills
        })
    }

    /// Returns the verdict of the gate on an order that is authorised and not sent yet. The gate asks no
    /// limit again.
    pub(crate) fn verdict_at_gate(&self, order: &Order, reduce_only: bool) -> Verdict {
        let committed = self.orders.committed(order.place, order.side, None);
        let mut verdict =
            Verdict { is_exit: self.is_exit(order.place, order.side, committed), ..Verdict::default() };
        self.judge_switches(order, reduce_only, &mut verdict);
        verdict
    }

    /// Returns the greatest quantity of a new order that no `position_max` refuses; `None` without such a
    /// limit.
    pub(crate) fn room_for_entry(&self, place: Place, side: Side) -> Option<Amount> {
        let room = |(table, limits): (Table, &Limits)| {
            Some(limits.position_max? - self.worst_position(table.owner, place, side, None))
        };
        self.desk.limits_on(place).filter_map(room).min()
    }

    /// Returns the verdict on one order, as a conditional replacement or not.
    fn verdict_as(&self, request: &Request, is_conditional: bool) -> Verdict {
        let order = self.order_for(request, is_conditional);
        let Order { place, side, .. } = order;
        let strategy = place.strategy.expect("only a strategy submits orders");
        let is_exit = self.is_exit(place, side, self.orders.committed(place, side, Some(&order)));
        let mut verdict = Verdict { is_exit, is_conditional, ..Verdict::default() };

        verdict.refuse_if(Control::Names, !self.desk.permits(place));
        verdict.refuse_if(Control::Lease, request.is_fenced || self.leases.grant(strategy.lease()).is_none());
        // Only a buy by amount without any estimate has no quantity.
        verdict.refuse_if(Control::NoPrice, order.quantity == 0);
        self.judge_switches(&order, request.reduce_only, &mut verdict);
        self.judge_long_only(&order, &mut verdict);

        let market = self.prices.for_account(&self.desk, place.account, place.symbol);
        let lacks_market_price = matches!(request.pricing, Pricing::Amount(_)) && market.is_none();
        for (table, limits) in self.desk.limits_on(place) {
            self.judge_size(request, &order, (table, limits), &mut verdict);
            self.judge_position(&order, (table, limits), &mut verdict);
            self.judge_collar(request, limits, &mut verdict);

            // A limit on quantities does not rely on the bot's own estimate of a buy by amount.
            let limits_quantity = limits.quantity_max.is_some() || limits.position_max.is_some();
            verdict.refuse_if(Control::NoPrice, limits_quantity && lacks_market_price);

            let exceeds_loss_limit =
                limits.daily_loss_max.is_some_and(|limit| self.books.today(table).loss > limit);
            verdict.refuse_unless(Control::DailyLoss, exceeds_loss_limit, is_exit);
        }

        // A full key store still takes orders from the strategy's reserve. Half of that is kept for exits.
        let reserve = if is_exit { RESERVED_KEYS } else { RESERVED_KEYS / 2 };
        let keys = 1 + usize::from(request.target.is_some());
        let has_reserve = self.reserve_used.get(&strategy).is_none_or(|used| used + keys <= reserve);
        verdict.refuse_unless(Control::KeyStore, !self.has_room_for_keys(keys), has_reserve);
        verdict
    }

    /// Adds the controls that are no limits: those that stop all orders, and those that let only exits pass.
    fn judge_switches(&self, order: &Order, reduce_only: bool, verdict: &mut Verdict) {
        let place = order.place;
        let switches = &self.switches;
        let is_gateway = place.account == Account::Main;
        let block = switches.blocks.get(&place.symbol).filter(|_| is_gateway);
        let has_unknown_order = block == Some(&BlockCause::UnresolvedOrder);

        let is_stopped = switches.kills.iter().any(|scope| scope.covers(place))
            || switches.has_mode(place, Mode::CancelOnly)
            || switches.has_mode(place, Mode::Halted)
            || switches.is_breaker_open
            || is_gateway && !switches.is_reconciled
            || block.is_some() && !has_unknown_order;
        verdict.refuse_if(Control::Switch, is_stopped);

        // A stop for an uncovered part of a position passes a kill switch and the mode `cancel-only`.
        let is_closed = switches.has_mode(place, Mode::Halted) || switches.is_breaker_open;
        if is_stopped && !is_closed && order.is_stop && verdict.is_exit && self.protects(place) {
            verdict.open.insert(Control::Switch);
        }

        // An account that is closed as a whole does not name the blocks of its symbols.
        let must_reduce = reduce_only
            || switches.has_mode(place, Mode::ReduceOnly)
            || has_unknown_order && switches.is_reconciled;
        verdict.refuse_unless(Control::ReduceOnly, must_reduce, verdict.is_exit);
    }

    /// Adds the limits of one table on quantity, number of open orders and notional. Exits pass them only
    /// with `limit_exits = false`.
    fn judge_size(
        &self,
        request: &Request,
        order: &Order,
        (table, limits): (Table, &Limits),
        verdict: &mut Verdict,
    ) {
        let is_exempt = verdict.is_exit && limits.limit_exits == Some(false);
        let exceeds =
            |limit: Option<Amount>, found: &dyn Fn() -> Amount| limit.is_some_and(|max| found() > max);

        // A replacement takes the place of its old order in the number of open orders. A list is two.
        let open_count = || {
            self.orders.open().filter(|open| table.covers(open.place)).count()
                + usize::from(request.replaces.is_none())
                + usize::from(request.target.is_some())
        };
        let is_too_many = limits.open_orders_max.is_some_and(|max| open_count() > max as usize);
        let is_too_large = exceeds(limits.quantity_max, &|| order.quantity);
        verdict.refuse_unless(Control::Size, is_too_many || is_too_large, is_exempt);

        // Limits on notionals cannot be checked without a price.
        if order.worth.is_none() {
            return verdict.refuse_unless(Control::NoPrice, limits.has_notional(), is_exempt);
        }

        // Open orders count for the day as if they were filled.
        let daily_notional = || {
            let open = self.orders.live().chain([order]).filter(|open| table.covers(open.place));
            self.books.today(table).notional + worst_case(open, Order::notional)
        };
        let exceeds_notional = exceeds(limits.notional_max, &|| order.notional())
            || exceeds(limits.daily_notional_max, &daily_notional);
        verdict.refuse_unless(Control::Size, exceeds_notional, is_exempt);
    }

    /// Adds `long_only`.
    fn judge_long_only(&self, order: &Order, verdict: &mut Verdict) {
        let Order { place, side, .. } = *order;
        if side != Side::Sell || self.desk.long_only(place) != Some(true) {
            return;
        }

        let is_too_large = if self.sells_only_own_coins(place) {
            // A conditional replacement must fit by itself, because its old order goes.
            let others = self.orders.live().filter(|other| other.place == place && other.side == side);
            let others = others.filter(|other| other.chain != order.chain);
            let is_conditional = order.conditional_on.is_some();
            let coins = if is_conditional { self.own_coins(place) } else { self.room_for_sales(place) };
            worst_case(others, Order::remaining) + order.quantity > coins
        } else {
            // An order that adds nothing to the open sales passes, even if those exceed the position already.
            let allowed = self.sellable(place).max(self.orders.committed(place, side, None));
            self.orders.committed(place, side, Some(order)) > allowed
        };
        verdict.refuse_if(Control::LongOnly, is_too_large);
    }

    /// Adds the `position_max` of one table.
    fn judge_position(&self, order: &Order, (table, limits): (Table, &Limits), verdict: &mut Verdict) {
        let Order { place, side, .. } = *order;
        let Some(position_max) = limits.position_max else { return };
        let worst_after = self.worst_position(table.owner, place, side, Some(order));

        // An exit passes the limit, unless the limit sums several positions: there an exit can remove a
        // hedge, and take the sum further from zero.
        let is_shared = match table.owner {
            Owner::Account(_) => true,
            Owner::Strategy(strategy) => {
                self.desk.strategies[&strategy].accounts.iter().filter(|allowed| **allowed).count() > 1
            }
        };
        let is_further_from_zero = || worst_after > self.worst_position(table.owner, place, side, None).abs();
        let is_exempt =
            worst_after > position_max && verdict.is_exit && !(is_shared && is_further_from_zero());
        verdict.refuse_unless(Control::Position, worst_after > position_max, is_exempt);

        // Notes an order that passes only because the holdings cover a sale by hand. That names the violation
        // if it is refused.
        verdict.needs_holdings |= worst_after <= position_max
            && worst_after - self.holdings_correction(table.owner, place, side) > position_max;
    }

    /// Adds the price collar of one table, which limits the distance of a limit price from the market price.
    fn judge_collar(&self, request: &Request, limits: &Limits, verdict: &mut Verdict) {
        let (Pricing::Limit(price) | Pricing::Maker(price), Some(bps)) =
            (request.pricing, limits.price_collar_bps)
        else {
            return;
        };
        match self.prices.for_account(&self.desk, request.place.account, request.place.symbol) {
            Some(market) => {
                let is_outside = 10_000 * (price - market).abs() > i64::from(bps) * market;
                verdict.refuse_if(Control::Collar, is_outside);

                // A protected exit may ask for any price that is better than the market.
                let is_better = request.side.sign() * (market - price) > 0;
                if is_outside && is_better && verdict.is_exit && self.protects(request.place) {
                    verdict.open.insert(Control::Collar);
                }
            }
            None => verdict.refuse_if(Control::NoPrice, true),
        }
    }

    /// Returns an owner's position in the direction of a side, once all its orders on that side are filled.
    fn worst_position(&self, owner: Owner, place: Place, side: Side, new: Option<&Order>) -> Amount {
        let table = Table { owner, symbol: Some(place.symbol) };

        // A strategy's position on an account that it has lost is stranded, and offsets nothing.
        let counts = |other: Place| {
            table.covers(other) && (matches!(owner, Owner::Account(_)) || self.desk.permits(other))
        };
        let positions = self.books.positions.iter().filter(|(other, _)| counts(**other));
        let held: Amount = positions.map(|(place, _)| self.books.held(*place)).sum();

        let open =
            self.orders.live().chain(new).filter(|order| table.covers(order.place) && order.side == side);
        side.sign() * held + worst_case(open, Order::remaining) + self.holdings_correction(owner, place, side)
    }

    /// Returns the correction of an account's worst position for the sales by hand that its holdings cover.
    /// The *holdings* are the coins that belong to no position, and their sale does not make the account
    /// short.
    fn holdings_correction(&self, owner: Owner, place: Place, side: Side) -> Amount {
        if owner != Owner::Account(Account::Main) {
            return 0;
        }
        let by_hand = place.by_hand();
        let offered = if side == Side::Sell { self.orders.committed(by_hand, side, None) } else { 0 };
        side.sign() * self.books.sold_from_holdings(by_hand, self.books.position(by_hand) - offered)
    }
}

impl Verdict {
    /// Adds the controls of the other leg of a list.
    fn with(self, other: Self) -> Self {
        let refusing = Controls(self.refusing.0 | other.refusing.0);
        let open = Controls(self.open.0 | other.open.0);
        Self { refusing, open, waived: Controls(self.waived.0 | other.waived.0), ..self }
    }

    /// Returns whether no control concerns the order.
    pub(super) fn is_clear(&self) -> bool {
        self.refusing.is_empty() && self.waived.is_empty()
    }

    /// Returns the verdict without the open controls that are not among the `given` reasons of a refusal.
    pub(crate) fn settled_by(mut self, given: Controls) -> Self {
        self.refusing.0 &= given.0 | !self.open.0;
        self
    }

    /// Records that a control must refuse the order if its condition is met.
    pub(crate) fn refuse_if(&mut self, control: Control, is_met: bool) {
        self.refuse_unless(control, is_met, false);
    }

    /// Records a control whose condition is met: as waived if the order is exempt from it, and else as
    /// refusing.
    pub(crate) fn refuse_unless(&mut self, control: Control, is_met: bool, is_exempt: bool) {
        if !is_met {
            return;
        }
        if is_exempt {
            self.waived.insert(control);
        } else {
            self.refusing.insert(control);
        }
    }
}

impl Control {
    pub(crate) const ALL: [Self; 12] = [
        Self::Lease,
        Self::Names,
        Self::Switch,
        Self::Collar,
        Self::NoPrice,
        Self::Size,
        Self::NotionalMin,
        Self::Position,
        Self::DailyLoss,
        Self::LongOnly,
        Self::ReduceOnly,
        Self::KeyStore,
    ];
}

impl Controls {
    pub(crate) fn contains(self, control: Control) -> bool {
        self.0 & (1 << control as u16) != 0
    }

    pub(crate) fn is_empty(self) -> bool {
        self.0 == 0
    }

    pub(crate) fn insert(&mut self, control: Control) {
        self.0 |= 1 << control as u16;
    }

    pub(crate) fn remove(&mut self, control: Control) {
        self.0 &= !(1 << control as u16);
    }

    pub(crate) fn list(self) -> Vec<Control> {
        Control::ALL.into_iter().filter(|control| self.contains(*control)).collect()
    }
}
