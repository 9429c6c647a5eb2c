//! Switches of the model: everything that stops trading besides limits and leases.

use std::collections::{BTreeMap, BTreeSet};

use domain::orders::reason::Mode;
use domain::trading::BlockCause;

use super::orders::Order;
use crate::desk_file::DeskFile;
use crate::terms::{Account, Label, Place, Scope, Symbol};

#[derive(Clone, Debug, Default)]
pub(crate) struct Switches {
    pub(crate) kills: BTreeSet<Scope>,
    /// A run has one at a time.
    pub(crate) mass_cancel: Option<MassCancel>,
    pub(crate) modes: BTreeMap<Scope, Mode>,
    pub(crate) is_breaker_open: bool,
    /// Whether the gateway account is reconciled.
    pub(crate) is_reconciled: bool,
    /// Closed symbols of the gateway account.
    pub(crate) blocks: BTreeMap<Symbol, BlockCause>,
}

#[derive(Clone, Debug)]
pub(crate) struct MassCancel {
    pub(crate) scope: Scope,
    pub(crate) keeps_stops: bool,
    /// Protective stops that it spares.
    pub(crate) kept: Vec<Label>,
}

impl Switches {
    /// Returns whether a mode is set on any scope that covers the position.
    pub(crate) fn has_mode(&self, place: Place, wanted: Mode) -> bool {
        self.modes.iter().any(|(scope, mode)| *mode == wanted && scope.covers(place))
    }

    /// Returns whether the mass cancel must cancel an open order.
    pub(crate) fn cancels(&self, order: &Order) -> bool {
        let Some(MassCancel { scope, kept, .. }) = &self.mass_cancel else { return false };
        let is_sent_by_cluster = order.place.account == Account::Main && order.place.strategy.is_some();
        is_sent_by_cluster && scope.covers(order.place) && !kept.contains(&order.stop_leg())
    }

    /// Releases a kill switch, which also ends its mass cancel.
    pub(crate) fn release(&mut self, scope: Scope) {
        self.kills.remove(&scope);
        self.mass_cancel.take_if(|mass_cancel| mass_cancel.scope == scope);
    }

    /// Forgets the leader's findings under names that have left the desk file. Switches of people stay.
    pub(super) fn follow(&mut self, desk: &DeskFile) {
        let has_gateway = desk.accounts.contains(&Account::Main);
        self.is_reconciled &= has_gateway;
        self.blocks.retain(|symbol, _| has_gateway && desk.symbols.contains(symbol));
    }
}
