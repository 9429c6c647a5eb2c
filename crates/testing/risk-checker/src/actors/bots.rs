//! Bots, and the trader at the exchange: they enter, exit, protect and cancel, crash, and report what never
//! happened.
//!
//! A *place* is the key of a position: account, symbol and strategy. An *exit* is an order that only reduces
//! its position, and the *room* for exits is the part of the position that open orders do not close already.
//! The percentages are weights of random choices. A *label* is the number of an order in its run. A *list* is
//! an OCO pair of a stop and a target.

use super::Actors;
use crate::model::Model;
use crate::model::orders::Order;
use crate::step::{Canceler, Event, Fact, FeeAsset, Pricing, Report, Request, Source, Trade};
use crate::terms::{Account, Amount, DAY_MS, LOT, Lease, ONE, Place, Side, Strategy, Symbol};

/// Time to live of the lease of a healthy bot. It stands for all its renewals.
pub(crate) const HEALTHY_TTL_MS: i64 = 10_000 * DAY_MS;

/// Number of open orders from which bots rather cancel than place. It keeps the probes of a step cheap.
const OPEN_ORDERS_MAX: usize = 10;

impl Actors {
    /// Lets a bot cancel an order, or send an entry, an exit or a replacement. Returns `None` if it has
    /// nothing to act on.
    pub(super) fn trade(&mut self, model: &Model) -> Option<Event> {
        let place = self.choose_place(model);
        let is_crowded = model.orders.open().count() >= OPEN_ORDERS_MAX;

        let mut request = match self.rng.between(0, 99) {
            choice if choice < 10 || is_crowded && choice < 70 => {
                let order = self.rng.among(open_orders(model))?;
                return Some(Event::Cancel(order.label, Canceler::Bot));
            }
            0..42 => self.entry(place),
            42..75 => self.exit(model, place)?,
            _ => self.replacement(model)?,
        };

        // A few requests come from a bot that has lost its lease and not noticed.
        request.is_fenced = self.profile.has_crashes && self.rng.percent(3);
        Some(Event::Submit(self.vary(request)))
    }

    /// Makes some stops trail or the leg of a list, and some market buys an order by amount.
    fn vary(&mut self, mut request: Request) -> Request {
        let price = self.exchange.price(request.place.symbol);

        if self.rng.percent(self.profile.options) {
            if request.pricing.is_stop() {
                request.pricing = Pricing::Trailing;
            } else if request.pricing == Pricing::Market && request.side == Side::Buy {
                request.pricing = Pricing::Amount(request.quantity * price);

                // The bot's estimate of the quantity is missing, far too low, or right.
                request.quantity = self.rng.pick(&[0, LOT, request.quantity]);
            }
        }

        if request.pricing.is_stop() && request.replaces.is_none() && self.rng.percent(self.profile.lists) {
            request.target = Some(price * self.rng.between(94, 108) / 100);
            // The target takes the next label.
            self.new_label();
        }
        request
    }

    /// Sends the next order of a runaway bot.
    pub(super) fn flood(&mut self, model: &Model) -> Option<Event> {
        let place = self.profile.favourite;
        let request = Request::market(self.new_label(), place, Side::Buy, LOT);

        // The exchange throttles the bot, so few of its orders stay open.
        let unsent =
            model.orders.open().find(|order| order.place == place && self.exchange.is_unsent(order.label));
        if let Some(order) = unsent {
            self.reject_unsent(order.label);
        }
        Some(Event::Submit(request))
    }

    /// Picks a lease, and acquires it if it is free. In a run with crashes a held lease may be released, and
    /// a new grant may be so short that it expires.
    pub(super) fn acquire_or_release_lease(&mut self, model: &Model) -> Option<Event> {
        let lease = self.rng.pick(&Lease::ALL);
        let has_crashes = self.profile.has_crashes;

        if model.leases.grant(lease).is_some() {
            let is_failure = self.rng.percent(70);
            return (has_crashes && self.rng.percent(35)).then_some(Event::Release { lease, is_failure });
        }

        let expiry_percent = if has_crashes { 45 } else { 0 };
        let ttl_ms = self.rng.maybe(expiry_percent, &[300, 900, 3_000]).unwrap_or(HEALTHY_TTL_MS);
        Some(Event::Acquire { lease, ttl_ms })
    }

    /// Reports on an order that the bot has mixed up with another, or a fill that never happened. Returns
    /// `None` if the bot makes no mistake this time, or if the exchange has shown none of the open orders.
    pub(super) fn report_wrongly(&mut self, model: &Model) -> Option<Event> {
        if !self.rng.percent(4 * self.profile.wrong_reports) {
            return None;
        }
        let order = self.rng.among(open_orders(model).filter(|order| order.is_shown))?;

        let quantity = self.rng.pick(&[order.quantity, 3 * order.quantity, ONE / 10]);
        let price = self.exchange.price(order.place.symbol);
        let overfill = Fact::Trade(Trade {
            at_ms: self.now_ms,
            quantity,
            price,
            amount: None,
            fee: 0,
            fee_asset: FeeAsset::Quote,
        });

        // The cluster believes a trusted bot that reports its order as closed, so that mistake would not be
        // the cluster's.
        let can_close = order.place.account != Account::Trusted && self.rng.percent(50);
        let fact =
            if can_close { self.rng.pick(&[Fact::Canceled { filled: 0 }, Fact::Rejected]) } else { overfill };
        Some(Event::Report(Report {
            order: order.label,
            source: Source::Bot,
            fact,
            has_wrong_symbol: self.rng.percent(15),
        }))
    }

    /// Lets a person withdraw or deposit coins, or place a market order, directly at the exchange on the
    /// gateway account.
    pub(super) fn trade_by_hand(&mut self, model: &Model) -> Option<Event> {
        let place = Place { account: Account::Main, ..self.choose_place(model).by_hand() };
        let quantity = self.quantity();

        Some(match self.rng.between(0, 9) {
            0..2 => Event::Transfer(place.symbol, self.rng.pick(&[-3, -1, 2]) * quantity),
            2..4 => Event::ByHand(Request::market(self.new_label(), place, Side::Buy, quantity)),
            _ => Event::ByHand(Request::market(self.new_label(), place, Side::Sell, quantity)),
        })
    }

    /// Returns the position for the next action: mostly the favourite one, so that the orders of a run affect
    /// each other.
    pub(super) fn choose_place(&mut self, model: &Model) -> Place {
        let mut place = self.profile.favourite;
        if self.rng.percent(30) {
            place.account = self.rng.pick(&self.profile.accounts);
        }
        if self.rng.percent(10) {
            place.symbol = self.rng.pick(&Symbol::TRADED);
        }

        // A strategy that the desk file has lost is mostly exchanged for one that it has.
        if self.rng.percent(25) || model.desk.strategy_settings(place).is_none() && self.rng.percent(80) {
            let strategy = self.rng.among(model.desk.strategies.keys().copied());
            place.strategy = Some(strategy.unwrap_or(Strategy::Trend));
        }
        place
    }

    pub(super) fn quantity(&mut self) -> Amount {
        self.rng.pick(&[ONE / 10, ONE / 2, ONE / 2, ONE, ONE, 2 * ONE, 777 * LOT])
    }

    /// Returns an order of a random side and size, without regard to the position.
    fn entry(&mut self, place: Place) -> Request {
        let side = if self.rng.percent(75) { Side::Buy } else { Side::Sell };
        let usual_quantity = self.quantity();
        let quantity =
            if self.rng.percent(self.profile.turnover) { 100 * usual_quantity } else { usual_quantity };
        let pricing = self.pricing(place, 10);
        Request { pricing, ..Request::market(self.new_label(), place, side, quantity) }
    }

    /// Returns an order against the position; `None` if the chosen quantity is less than a lot.
    fn exit(&mut self, model: &Model, place: Place) -> Option<Request> {
        let position = model.books.position(place);
        let side = Side::closing(position);
        let room = model.room_for_exit(place, side);

        // Most quantities lie at the edge between an exit and an entry.
        let quantity = self.rng.pick(&[room, room, room, room / 2, room + LOT, position.abs()]) / LOT * LOT;
        let pricing = self.pricing(place, 55);
        let reduce_only = self.rng.percent(40);
        if quantity <= 0 {
            return None;
        }
        Some(Request { pricing, reduce_only, ..Request::market(self.new_label(), place, side, quantity) })
    }

    /// Returns a request that replaces an open order, mostly a stop or a leg of a list; `None` if there is no
    /// such order.
    fn replacement(&mut self, model: &Model) -> Option<Request> {
        let prefers_stops = self.rng.percent(70);
        let old = self.rng.among(
            open_orders(model).filter(|order| order.is_stop || order.other_leg.is_some() || !prefers_stops),
        )?;

        let side = if self.rng.percent(4) { old.side.opposite() } else { old.side };

        // The new order keeps its size, shrinks, or tests the edge between an exit and an entry.
        let greatest_exit = old.remaining() + model.room_for_exit(old.place, side);
        let whole_position = model.books.position(old.place).abs();
        let quantity = self.rng.pick(&[
            old.remaining(),
            old.remaining(),
            old.remaining() / 2,
            greatest_exit,
            greatest_exit + LOT,
            whole_position,
        ]);

        let new = Request::market(self.new_label(), old.place, side, (quantity / LOT * LOT).max(LOT));
        Some(Request {
            pricing: self.pricing(old.place, 70),
            reduce_only: self.rng.percent(60),
            replaces: Some(old.label),
            ..new
        })
    }

    /// Returns a stop with a probability in percent, and else a market or a limit order.
    fn pricing(&mut self, place: Place, stop_percent: i64) -> Pricing {
        let price = self.exchange.price(place.symbol) * self.rng.between(92, 108) / 100;
        if self.rng.percent(stop_percent) {
            Pricing::Stop(price)
        } else {
            self.rng.pick(&[Pricing::Market, Pricing::Limit(price)])
        }
    }
}

/// Returns the open orders of bots, without those that were placed by hand.
pub(super) fn open_orders(model: &Model) -> impl Iterator<Item = &Order> {
    model.orders.open().filter(|order| order.place.strategy.is_some())
}
