//! Check of a bot's request to add funds to the isolated margin of its position.
//!
//! The request is no order and changes nothing in the state: the wallet balance includes isolated margin. It
//! moves a liquidation further away, so it passes the limits and the mode `reduce-only`, like an exit. It
//! also puts more of the wallet at stake, so a bot that is fenced or stopped must not make it.

use super::check_lease;
use super::objections::Objections;
use crate::orders::intent::PositionSide;
use crate::orders::reason::{Fault, Field, Reason};
use crate::trading::account::AccountMode;
use crate::trading::controls::{Class, Waivers};
use crate::trading::futures::settings::MarginType;
use crate::trading::risk_view::RiskView;
use crate::trading::scope::{Holder, PositionKey};
use crate::{AccountId, Decimal, Lease, LeaseName, StrategyId, Symbol, Token};

/// Request of a bot to move funds from the wallet to the isolated margin of a position.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MarginAddition {
    pub account: AccountId,
    pub strategy: StrategyId,
    pub symbol: Symbol,
    pub position_side: PositionSide,
    /// Above zero, in the margin asset of the symbol.
    pub amount: Decimal,
    pub lease: LeaseName,
    pub token: Token,
}

impl RiskView<'_> {
    /// Returns every reason against an addition of margin. `held` is the present grant of the lease that it
    /// names.
    pub(crate) fn add_margin(&self, addition: &MarginAddition, held: Option<&Lease>) -> Vec<Reason> {
        let MarginAddition { symbol, position_side, lease, token, .. } = addition;
        let configuration = &self.trading.configuration;
        let Some(account) = configuration.account(&addition.account) else {
            return vec![Reason::Unknown(Field::Account)];
        };
        let Some(strategy) = configuration.strategy(&addition.strategy) else {
            return vec![Reason::Unknown(Field::Strategy)];
        };

        // Fencing comes first: a fenced bot must stop, whatever else is wrong.
        let mut objections = Objections::against(Class::Exit, Waivers::default());
        objections.add_faults(check_lease(&strategy.lease, lease, *token, held));

        let is_owner = configuration.owner_of(&account.id, symbol) == Some(&strategy.id);
        objections.add_faults((!is_owner).then_some(Reason::NotPermitted(Field::Symbol)));
        objections.add_faults((account.mode != AccountMode::Gateway).then_some(Reason::AccountMode));

        let margin_type = account.futures.as_ref().map(|futures| futures.margin_of(symbol).margin_type);
        objections.add_faults(Reason::of_failed(&[
            (margin_type != Some(MarginType::Isolated), Field::Symbol, Fault::NotIsolated),
            (!account.has_position_side(*position_side), Field::PositionSide, Fault::NotInPositionMode),
        ]));

        let position = PositionKey {
            account: account.id.clone(),
            symbol: symbol.clone(),
            position_side: *position_side,
            holder: Holder::Strategy(strategy.id.clone()),
        };
        self.check_switches(&position, None, &mut objections);
        objections.reasons
    }
}
