//! Model of the desk: the books as the rules of `docs/desk.md` define them, and the answers that follow from
//! them.
//!
//! It must never ask `domain` for a figure or a class. From the state machine it learns only whether a
//! command was carried out.
//!
//! * Records: [`orders`], [`books`] (positions and the day), [`doubts`] (sales by hand), [`prices`],
//!   [`leases`], [`switches`].
//! * Changes: this file follows the commands of people, and [`reports`] those about orders.
//! * Conclusions: [`exits`] (room for exits, protective stops), [`own_coins`] (room for sales), [`verdict`]
//!   (controls against an order), [`problems`].
//!
//! A *place* is the key of a position, and a *label* the number of an order. An *incident* is a past event
//! that `status` must or may still show as a problem. Its expectation is ordered `No < Either < Yes`, so
//! `min(Expected::Either)` turns "must" into "may".

pub(crate) mod books;
mod doubts;
mod exits;
pub(crate) mod leases;
pub(crate) mod orders;
pub(crate) mod own_coins;
mod prices;
pub(crate) mod problems;
pub(crate) mod reports;
mod switches;
pub(crate) mod verdict;

use std::collections::{BTreeMap, BTreeSet};

use books::{Books, Cash};
use domain::{FeatureLevel, level};
use doubts::Doubts;
use leases::Leases;
use orders::{Order, Orders};
use prices::Prices;
use problems::{Expected, Incidents};
use reports::Journal;
use switches::{MassCancel, Switches};

use crate::desk_file::{DeskFile, Edit};
use crate::step::{Canceler, Pricing, Request};
use crate::terms::{
    Account, Amount, DAY_MS, LOT, Label, MINUTE_MS, Place, Price, START_MS, Scope, Side, Strategy, Symbol,
};

#[derive(Clone, Debug, Default)]
pub(crate) struct Model {
    pub(crate) now_ms: i64,
    /// The desk file as its operator has written it, and as it holds, with the values of the missing keys.
    pub(crate) file: DeskFile,
    pub(crate) desk: DeskFile,
    pub(crate) orders: Orders,
    pub(crate) books: Books,
    doubts: Doubts,
    pub(crate) prices: Prices,
    pub(crate) leases: Leases,
    pub(crate) switches: Switches,
    /// Wall time at which the trading day ends; `None` before the first day.
    day_ends_ms: Option<i64>,
    /// Number of orders for which the key store has room; `None`: more than a run places.
    pub(crate) key_room: Option<usize>,
    /// Orders that each strategy has placed into the full key store.
    reserve_used: BTreeMap<Strategy, usize>,
    incidents: BTreeMap<Place, Incidents>,
    journal: Journal,
    /// Whether a missing key has its safe value, and the rules of that feature level hold.
    pub(crate) has_safe_defaults: bool,
}

impl Model {
    pub(crate) fn new(level: FeatureLevel) -> Self {
        Self { has_safe_defaults: level >= level::SAFE_DEFAULTS, ..Self::default() }
    }
}

// Time.
impl Model {
    pub(crate) fn advance(&mut self, now_ms: i64) {
        self.now_ms = now_ms;
        self.leases.expire(&self.desk, now_ms);
    }

    pub(crate) fn wall_ms(&self) -> i64 {
        START_MS + self.now_ms
    }

    /// Returns the number of the day that a clock shows, by the offset of the desk file.
    pub(crate) fn day_at(&self, clock_ms: i64) -> i64 {
        (clock_ms + self.day_offset_ms()).div_euclid(DAY_MS)
    }

    /// Begins the day that a clock shows, if the present one is over by that clock. Returns whether it is.
    pub(crate) fn roll_day(&mut self, clock_ms: i64) -> bool {
        let is_over = self.day_ends_ms.is_none_or(|ends_ms| ends_ms <= clock_ms);
        if is_over {
            self.books.begin_day();
            self.day_ends_ms = Some(self.midnight_after(clock_ms));
        }
        is_over
    }

    /// Follows `desk set-day`: a day that was ahead of the clock now ends at the next midnight, and keeps its
    /// counters.
    pub(crate) fn set_day(&mut self) {
        self.roll_day(self.wall_ms());
        self.day_ends_ms = Some(self.midnight_after(self.wall_ms()));
    }

    fn midnight_after(&self, clock_ms: i64) -> i64 {
        (self.day_at(clock_ms) + 1) * DAY_MS - self.day_offset_ms()
    }

    fn day_offset_ms(&self) -> i64 {
        i64::from(self.desk.day_offset_minutes) * MINUTE_MS
    }
}

// Commands that were carried out.
impl Model {
    /// Applies an edit of the desk file, and drops the records under the names that it has removed.
    pub(crate) fn edit(&mut self, edit: Edit) {
        // The day ends at the next midnight by the new offset. A day that is overdue or ahead stays so.
        let midnight_before = self.midnight_after(self.wall_ms());
        let is_known = |strategy| self.desk.strategies.contains_key(&strategy);
        let is_new_name = matches!(edit, Edit::Rename { from, to } if is_known(from) && !is_known(to));
        self.edit_files(edit);
        let midnight = self.midnight_after(self.wall_ms());
        if let Some(ends_ms) = &mut self.day_ends_ms {
            *ends_ms += midnight - midnight_before;
        } else if !self.desk.accounts.is_empty() {
            // The first day begins with the first account.
            self.day_ends_ms = Some(midnight);
        }

        if let Edit::Rename { from, to } = edit
            && self.has_safe_defaults
            && is_new_name
        {
            self.books.pass_loss(from, to);
        }
        self.prices.follow(&self.desk);
        self.leases.follow(&self.desk, self.now_ms);
        self.switches.follow(&self.desk);
        if !self.desk.accounts.contains(&Account::Main) {
            self.books.balances = None;
            self.books.cash = Cash::default();
        }

        // The edit may have lifted the very limit that refused an exit.
        for incidents in self.incidents.values_mut() {
            incidents.refused_exit = incidents.refused_exit.min(Expected::Either);
        }
    }

    /// Applies an edit to the desk file alone.
    pub(crate) fn edit_files(&mut self, edit: Edit) {
        self.file = self.file.edited(edit);
        self.desk = if self.has_safe_defaults { self.file.with_safe_values() } else { self.file.clone() };
    }

    /// Records a price of the exchange, and values the positions in its symbol anew.
    pub(crate) fn record_price(&mut self, symbol: Symbol, price: Price) {
        if self.desk.symbols.contains(&symbol) {
            self.prices.record_from_exchange(symbol, self.now_ms, price);
        }
        self.books.revalue(&self.desk, &self.prices, symbol, None);
    }

    /// Adds an order or a list that was authorised, or an order that the exchange has shown.
    pub(crate) fn place(&mut self, request: &Request, is_conditional: bool) {
        for leg in request.legs() {
            self.place_order(&leg, is_conditional);
        }
    }

    /// Adds one order. `is_conditional`: it replaces an order that stays until the exchange shows the new
    /// one.
    fn place_order(&mut self, request: &Request, is_conditional: bool) {
        let order = self.order_for(request, is_conditional);
        if let Some(old) = request.replaces {
            self.orders.change_legs(old, |old| match is_conditional {
                true => old.is_being_replaced = true,
                false => old.has_firm_cancel = true,
            });
        }

        // Once the key store is full, each order takes a key from the reserve of its strategy.
        if let Some(strategy) = request.place.strategy.filter(|_| !self.has_room_for_keys(1)) {
            *self.reserve_used.entry(strategy).or_default() += 1;
        }
        self.orders.insert(order);

        // Only a missing stop passes a kill switch, and its mass cancel then spares it.
        if let Some(mass_cancel) = &mut self.switches.mass_cancel
            && mass_cancel.keeps_stops
            && mass_cancel.scope.covers(order.place)
            && order.place.strategy.is_some()
        {
            mass_cancel.kept.push(order.label);
        }

        // An exit that passes ends the problem of a refused one. A new stop may take the place of a canceled
        // one.
        let committed = self.orders.committed(order.place, order.side, None);
        if self.is_exit(order.place, order.side, committed) {
            let incidents = self.incidents.entry(order.place).or_default();
            incidents.refused_exit = Expected::No;
            if order.is_stop {
                incidents.canceled_stop = incidents.canceled_stop.min(Expected::Either);
            }
        }
    }

    /// Records an authorised cancel of an order, and of the other leg of its list.
    pub(crate) fn cancel(&mut self, label: Label, by: Canceler) {
        self.orders.change_legs(label, |order| order.has_firm_cancel = true);

        // If the cluster takes a stop from a position that needs it, `status` must show that.
        let order = self.orders[self.orders[label].stop_leg()];
        let is_against = order.side == Side::closing(self.books.held(order.place));
        if by == Canceler::Cluster
            && order.is_stop
            && !order.is_closed
            && is_against
            && self.is_tradable(order.place)
        {
            self.incidents.entry(order.place).or_default().canceled_stop = Expected::Yes;
        }
    }

    /// Adds a quantity to a position, from the trades by hand or else from the holdings.
    pub(crate) fn adjust(&mut self, place: Place, quantity: Amount, is_from_hand: bool) {
        let market = self.prices.for_account(&self.desk, place.account, place.symbol);
        let source = is_from_hand.then_some(place.by_hand());
        self.books.adjust(source, place, quantity, market);
        self.books.forget_old_fees_if_flat(place);
        if is_from_hand {
            self.doubts.assign(&self.books, place, -quantity);
        }
        self.end_incidents_if_closed(place);
    }

    /// Begins a mass cancel, or repeats the one under way. Returns the number of protective stops in its
    /// scope.
    pub(crate) fn mass_cancel(&mut self, scope: Scope, keep_stops: bool) -> usize {
        let in_scope = self.orders.live().map(|order| order.place).filter(|place| scope.covers(*place));
        let places: BTreeSet<Place> = in_scope.filter(|place| place.account == Account::Main).collect();
        let stops: Vec<Label> = places.into_iter().flat_map(|place| self.protective_stops(place)).collect();

        let count = stops.len();
        self.switches.kills.insert(scope);
        self.switches.mass_cancel = Some(MassCancel {
            scope,
            keeps_stops: keep_stops,
            kept: if keep_stops { stops } else { Vec::new() },
        });
        count
    }

    /// Gives up the kept stops that no longer fit their positions. Before that, `follow_cover` stops
    /// demanding the problem of a canceled stop for positions that have confirmed stops again.
    pub(crate) fn judge_kept_stops(&mut self) {
        self.follow_cover();

        let Some(mass_cancel) = &self.switches.mass_cancel else { return };
        let fits = |stop: &Label| self.protective_stops(self.orders[*stop].place).contains(stop);
        let kept = mass_cancel.kept.iter().copied().filter(fits).collect();
        self.switches.mass_cancel = Some(MassCancel { kept, ..*mass_cancel });
    }

    /// Returns the order that a request would become at the present market price, and changes nothing.
    fn order_for(&self, request: &Request, is_conditional: bool) -> Order {
        let market = self.prices.for_account(&self.desk, request.place.account, request.place.symbol);
        let replaced = request.replaces.filter(|_| is_conditional).map(|old| &self.orders[old]);
        let counted = Request { quantity: self.counted_quantity(request, market), ..*request };
        Order::new(&counted, market, replaced)
    }

    /// Returns the quantity with which an order counts for the limits. For a buy by amount it is an estimate
    /// in whole lots, and zero if there is neither a market price nor an estimate of the bot.
    fn counted_quantity(&self, request: &Request, market: Option<Price>) -> Amount {
        let Pricing::Amount(amount) = request.pricing else { return request.quantity };

        // The price can fall before the order arrives, so the estimate is raised by the tightest collar.
        let collars = self.desk.limits_on(request.place).filter_map(|(_, limits)| limits.price_collar_bps);
        let factor_bps = 10_000 + i64::from(collars.min().unwrap_or(0));

        let at_market = market.map_or(0, |market| amount * factor_bps / 10_000 / market);
        let by_bot = request.quantity * factor_bps / 10_000;
        match at_market.max(by_bot) {
            0 => 0,
            estimate => (estimate / LOT * LOT).max(LOT),
        }
    }

    fn has_room_for_keys(&self, count: usize) -> bool {
        self.key_room.is_none_or(|room| self.orders.count() + count <= room)
    }
}
