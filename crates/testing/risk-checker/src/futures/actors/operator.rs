//! Operator of a futures run: writes the desk file, throws switches, and accepts findings.

use domain::orders::reason::Mode;

use super::Actors;
use super::bots::orders_of_bots;
use crate::actors::bots::HEALTHY_TTL_MS;
use crate::desk_file::Limits;
use crate::futures::model::Model;
use crate::futures::step::{Event, owner_of};
use crate::step::Canceler;
use crate::terms::{Account, Lease, ONE, Owner, Scope, Symbol};

impl Actors {
    /// Queues the first steps of a run: the desk file, limits, mark prices, the opening state of the account,
    /// and the bots' leases.
    pub(super) fn open_desk(&mut self) {
        let protects_positions = self.profile.protects_positions;
        let cancel_after_ms = self.rng.maybe(65, &[1_000, 2_000, 5_000]).filter(|_| !protects_positions);
        self.agenda.push_back(Event::Configure {
            mode: self.profile.mode,
            cancel_after_ms,
            protects_positions,
        });
        for _ in 0..self.rng.between(0, 3) {
            let limits = self.new_limits();
            self.agenda.push_back(limits);
        }
        self.agenda.extend(Symbol::TRADED.map(|symbol| Event::Mark(symbol, self.exchange.mark(symbol))));

        // The account may have traded before the cluster knew it.
        if self.rng.percent(40) {
            let position = self.choose_position();
            let entry = self.entry(position);
            let quantity = entry.side.sign() * entry.quantity;
            let entry_price = self.rng.between(80, 120);
            self.exchange.trade(position, quantity, entry_price);
            self.agenda.push_back(Event::OpenPosition { position, quantity, entry_price });
        }

        self.agenda.extend([Event::OpenWallet(1_000 * ONE), Event::Reconcile]);
        self.agenda.extend(Lease::ALL.map(|lease| Event::Acquire { lease, ttl_ms: HEALTHY_TTL_MS }));
    }

    /// Returns a random intervention: a kill switch, a mass cancel with or without a flatten, a mode, or a
    /// cancel.
    pub(super) fn switch(&mut self, model: &Model) -> Option<Event> {
        let symbol = self.choose_position().symbol;
        let owners = [Owner::Account(Account::Main), Owner::Strategy(owner_of(symbol))].map(Scope::Owner);
        let scope = self.rng.pick(&[Scope::All, Scope::Symbol(symbol), owners[0], owners[1]]);

        Some(match self.rng.between(0, 19) {
            0 => Event::Kill(scope),
            1..12 => {
                // The model keeps one mass cancel at a time, so a running one is repeated.
                let scope = model.mass_cancel.as_ref().map_or(scope, |running| running.scope);
                Event::MassCancel { scope, flatten: self.rng.percent(65) }
            }
            12..16 => Event::Mode(scope, Mode::ReduceOnly),
            16..18 => Event::Mode(scope, self.rng.pick(&[Mode::CancelOnly, Mode::Halted])),
            _ => Event::Cancel(self.rng.among(orders_of_bots(model))?.request.label, Canceler::Operator),
        })
    }

    /// Gives an open external order to the owner of its symbol.
    pub(super) fn adopt(&mut self, model: &Model) -> Option<Event> {
        let order = self.rng.among(model.open_orders().filter(|order| order.is_adoptable()))?;
        Some(Event::Adopt(order.request.label))
    }

    /// Undoes a switch, or ends a restriction. Without that most runs would stop trading early.
    pub(super) fn remedy(&mut self, model: &Model) -> Option<Event> {
        // Most flattens are left to finish.
        if model.mass_cancel.as_ref().is_some_and(|running| running.is_flattening) && self.rng.percent(80) {
            return None;
        }
        let mut remedies: Vec<Event> = model.kills.iter().copied().map(Event::Unkill).collect();

        let restricted = model.modes.iter().filter(|(_, mode)| **mode != Mode::Normal);
        remedies.extend(restricted.map(|(scope, _)| Event::Mode(*scope, Mode::Normal)));
        remedies.extend(model.setting_differences.iter().map(|symbol| Event::SettingDiffers(*symbol, false)));
        remedies.extend(model.findings.keys().map(|finding| Event::Accept(*finding)));
        self.rng.among(remedies.into_iter())
    }

    /// Draws limits for the account or a strategy. The values are near the usual sizes of orders, so that
    /// runs reach them.
    pub(super) fn new_limits(&mut self) -> Event {
        let tables = self.choose_position().place().tables();
        let rng = &mut self.rng;
        let limits = Limits {
            quantity_max: rng.maybe(15, &[ONE, 2 * ONE]),
            open_orders_max: rng.maybe(15, &[3, 5]),
            position_max: rng.maybe(75, &[ONE, 2 * ONE, 5 * ONE]),
            daily_loss_max: rng.maybe(35, &[10 * ONE, 60 * ONE]),
            limit_exits: rng.maybe(75, &[false, false, true]),
            ..Limits::default()
        };
        Event::SetLimits(rng.among(tables).expect("a position has tables"), limits)
    }
}
