//! Operator: writes the desk file, throws switches, and runs the commands that problems name.
//!
//! A *place* is the key of a position: account, symbol and strategy. A position or an order is *stranded* if
//! the desk file no longer permits its place. The ranges and percentages are weights of random choices.

use domain::orders::reason::Mode;
use domain::trading::BlockCause;

use super::Actors;
use super::bots::{HEALTHY_TTL_MS, open_orders};
use crate::desk_file::{Edit, Limits, StrategySettings};
use crate::model::Model;
use crate::model::problems::Problem;
use crate::step::{Canceler, Event};
use crate::terms::{Account, Lease, ONE, Owner, Place, Scope, Strategy, Symbol, Table};

/// Capacity of the key store in a run with a runaway bot.
const FLOODED_KEYS: usize = 12;

impl Actors {
    /// Puts the first steps of a run on the agenda. Each record is a step of its own, so that shrinking can
    /// remove it.
    pub(super) fn open_desk(&mut self) {
        let mut edits = Vec::from(Symbol::TRADED.map(Edit::AddSymbol));
        edits.extend(self.rng.percent(65).then_some(Edit::AddSymbol(Symbol::Bnb)));
        edits.extend(self.profile.accounts.iter().copied().map(Edit::AddAccount));

        let mut owners: Vec<Owner> = self.profile.accounts.iter().copied().map(Owner::Account).collect();
        for strategy in [Strategy::Trend, Strategy::Maker] {
            edits.push(Edit::SetStrategy(strategy, self.random_strategy_settings()));
            owners.push(Owner::Strategy(strategy));
        }
        if self.profile.may_sell_short && self.has_opt_outs {
            let opt_out = Limits { long_only: Some(false), ..Limits::default() };
            edits.extend(
                owners.iter().map(|owner| Edit::SetLimits(Table { owner: *owner, symbol: None }, opt_out)),
            );
        }
        for owner in owners {
            if self.rng.percent(self.profile.limits) {
                edits.push(self.new_limits(owner));
            }
        }

        self.agenda.extend(edits.into_iter().map(Event::Edit));
        self.agenda.push_back(Event::Reconcile);
        self.agenda.extend(Lease::ALL.map(|lease| Event::Acquire { lease, ttl_ms: HEALTHY_TTL_MS }));
        self.agenda.extend(self.profile.has_flood.then_some(Event::LimitKeys(FLOODED_KEYS)));
    }

    /// Returns a random edit of the desk file: a removal, a rename, other settings, another start of the day,
    /// or new limits.
    pub(super) fn change_desk(&mut self, model: &Model) -> Option<Event> {
        let place = self.choose_place(model);
        let strategy = place.strategy?;
        let owner = self.rng.pick(&[Owner::Account(place.account), Owner::Strategy(strategy)]);

        Some(Event::Edit(match self.rng.between(0, 19) {
            0 => Edit::RemoveAccount(place.account),
            1 => Edit::RemoveSymbol(self.rng.pick(&Symbol::ALL)),
            2 => Edit::RemoveStrategy(strategy),
            3..5 if model.desk.strategies.contains_key(&Strategy::Maker) => {
                Edit::Rename { from: Strategy::Maker, to: Strategy::Quoter }
            }
            3..5 => Edit::Rename { from: Strategy::Quoter, to: Strategy::Maker },
            5..7 => Edit::SetStrategy(strategy, self.random_strategy_settings()),
            7..11 => Edit::DayOffset(self.rng.pick(&[-720, -300, 0, 330, 840])),
            11 => Edit::AddSymbol(Symbol::Bnb),
            // Limits would stop the runaway bot before it fills the key store.
            _ if self.profile.has_flood => return None,
            _ => self.new_limits(owner),
        }))
    }

    /// Returns a random intervention: a kill switch, a mode, the breaker, a closed symbol, a cancel or an
    /// adjustment.
    pub(super) fn switch(&mut self, model: &Model) -> Option<Event> {
        let place = self.choose_place(model);
        let owners = [Owner::Account(place.account), Owner::Strategy(place.strategy?)].map(Scope::Owner);
        let scope = self.rng.pick(&[Scope::All, Scope::Symbol(place.symbol), owners[0], owners[1]]);

        Some(match self.rng.between(0, 19) {
            0 => Event::Kill(scope),
            1..8 => {
                // The model keeps one mass cancel at a time, so a running one is repeated.
                let scope = model.switches.mass_cancel.as_ref().map_or(scope, |running| running.scope);
                Event::MassCancel { scope, keep_stops: self.rng.percent(70) }
            }
            8..13 => Event::Mode(scope, Mode::ReduceOnly),
            13 => Event::Mode(scope, self.rng.pick(&[Mode::CancelOnly, Mode::Halted])),
            14 => Event::Breaker { is_open: true },
            15..17 => Event::TradingBlock(
                place.symbol,
                Some(self.rng.pick(&[BlockCause::UnresolvedOrder, BlockCause::Halted])),
            ),
            17 => Event::Cancel(self.rng.among(open_orders(model))?.label, Canceler::Operator),
            _ => Event::Adjust {
                place,
                quantity: self.quantity() * self.rng.pick(&[-1, 1]),
                is_from_hand: false,
            },
        })
    }

    /// Undoes a switch or a removal, or deals with a problem. Without that most runs would stop trading
    /// early.
    pub(super) fn remedy(&mut self, model: &Model) -> Option<Event> {
        let Model { switches, desk, .. } = model;
        let mut remedies: Vec<Event> = switches.kills.iter().copied().map(Event::Unkill).collect();

        let restricted = switches.modes.iter().filter(|(_, mode)| **mode != Mode::Normal);
        remedies.extend(restricted.map(|(scope, _)| Event::Mode(*scope, Mode::Normal)));
        remedies.extend(switches.blocks.keys().map(|symbol| Event::TradingBlock(*symbol, None)));
        remedies.extend(switches.is_breaker_open.then_some(Event::Breaker { is_open: false }));

        // Restore the first thing that the desk file lacks for the position that most orders are about.
        let favourite = self.profile.favourite;
        if !desk.accounts.contains(&favourite.account) {
            remedies.push(Event::Edit(Edit::AddAccount(favourite.account)));
        } else if !desk.symbols.contains(&favourite.symbol) {
            remedies.push(Event::Edit(Edit::AddSymbol(favourite.symbol)));
        } else if !desk.permits(favourite) {
            remedies
                .push(Event::Edit(Edit::SetStrategy(favourite.strategy?, self.random_strategy_settings())));
        }

        if remedies.is_empty() || self.rng.percent(30) {
            let problem = self.rng.among(model.problems().into_keys())?;
            return self.deal_with(problem, model);
        }
        Some(self.rng.pick(&remedies))
    }

    /// Returns the command with which an operator answers a problem of `status`; `None` to leave it alone
    /// this time.
    fn deal_with(&mut self, problem: Problem, model: &Model) -> Option<Event> {
        match problem {
            Problem::ExitRefused(place) => {
                let (table, limits) = model.desk.limits_on(place).find(|(_, limits)| limits.sizes_exits())?;
                Some(Event::Edit(Edit::SetLimits(table, Limits { limit_exits: Some(false), ..*limits })))
            }
            // Assigns the trades by hand to a strategy.
            Problem::Unassigned(by_hand) if self.rng.percent(40) => {
                let place = Place { strategy: self.choose_place(model).strategy, ..by_hand };
                Some(Event::Adjust { place, quantity: model.books.position(by_hand), is_from_hand: true })
            }
            Problem::CoinsMissing(symbol) => Some(Event::Transfer(symbol, 3 * ONE)),
            Problem::Stranded(place) => self.clear_stranded(place, model),
            Problem::DayAhead => Some(Event::SetDay),
            // Fees in BNB count only once a symbol gives BNB a price.
            Problem::FeesLeftOut(_) if self.rng.percent(20) => {
                Some(Event::Edit(Edit::AddSymbol(Symbol::Bnb)))
            }
            _ => None,
        }
    }

    /// Cancels the orders under an old name, or else moves its position to a strategy that the desk has.
    fn clear_stranded(&mut self, place: Place, model: &Model) -> Option<Event> {
        if let Some(order) = open_orders(model).find(|order| order.place == place && !order.has_firm_cancel) {
            let scope = Scope::Owner(Owner::Strategy(place.strategy?));
            let cancels = [Canceler::Bot, Canceler::Operator].map(|by| Event::Cancel(order.label, by));
            return Some(self.rng.pick(&[
                cancels[0],
                cancels[1],
                Event::MassCancel { scope, keep_stops: false },
            ]));
        }

        let quantity = Some(model.books.position(place)).filter(|quantity| *quantity != 0)?;

        // A move takes two adjustments: this one empties the old position, and the next step fills the new
        // one.
        let targets = Strategy::ALL.into_iter().map(|strategy| Place { strategy: Some(strategy), ..place });
        let target = self.rng.among(targets.filter(|target| model.desk.permits(*target)));
        self.agenda.extend(target.map(|place| Event::Adjust { place, quantity, is_from_hand: false }));
        Some(Event::Adjust { place, quantity: -quantity, is_from_hand: false })
    }

    /// Draws the settings of a strategy. It can always trade on the favourite account.
    fn random_strategy_settings(&mut self) -> StrategySettings {
        let favourite = self.profile.favourite.account;
        StrategySettings {
            accounts: Account::ALL.map(|account| account == favourite || self.rng.percent(75)),
            cancel_after_ms: self.rng.maybe(65, &[1_000, 2_000, 5_000]),
            keep_stops: self.rng.percent(50),
        }
    }

    /// Draws a table of limits for an owner, on all symbols or on the favourite one. The values are near the
    /// usual sizes of orders, so that runs reach them.
    fn new_limits(&mut self, owner: Owner) -> Edit {
        let rng = &mut self.rng;
        let limits = Limits {
            quantity_max: rng.maybe(20, &[ONE, 2 * ONE]),
            notional_max: rng.maybe(25, &[100 * ONE, 250 * ONE]),
            daily_notional_max: rng.maybe(20, &[1_000 * ONE, 4_000 * ONE]),
            open_orders_max: rng.maybe(20, &[1, 3, 5]),
            position_max: rng.maybe(60, &[ONE, 2 * ONE, 5 * ONE]),
            daily_loss_max: rng.maybe(40, &[10 * ONE, 60 * ONE]),
            price_collar_bps: rng.maybe(15, &[500]),
            limit_exits: rng.maybe(75, &[false, true]),
            long_only: rng.maybe(50, &[true, false]).filter(|holds| *holds || self.has_opt_outs),
        };
        Edit::SetLimits(Table { owner, symbol: rng.maybe(25, &[self.profile.favourite.symbol]) }, limits)
    }
}
