//! Pre-trade check: decides whether an order may be sent, and returns every reason against it at once.
//!
//! The check changes nothing. It classifies the order (`exit.rs`), and then asks each control that applies to this class
//! (`controls.rs`). A bot's cancel needs the lease, and only the mode `halted` refuses it. Cancels by an operator or by the
//! cluster itself are not checked: the orders of a halted desk can still be canceled.

use planted::Bug;

use crate::limits::{KEY_AGE_MS_MAX, KEY_AHEAD_MS_MAX};
use crate::orders::intent::Intent;
use crate::orders::reason::{Fault, Field, Mode, Reason, Scope};
use crate::trading::account::Account;
use crate::trading::breaker::Breaker;
use crate::trading::controls::Control;
use crate::trading::desk::DeskView;
use crate::trading::total::Total;
use crate::trading::venue::Valuation;
use crate::{AccountId, LeaseName, Token, level};

mod limits;
mod objections;
mod request;
mod stops;
mod usage;

use objections::Objections;
use request::ConfiguredRecords;
pub use request::{CheckContext, CheckedCancel, Overlap};
pub use usage::Usage;

/// Valuation of an order that may be sent, which must be kept with it, or every reason against the order. The valuation is `None`
/// if there is no price and no limit needs one.
pub type Checked = Result<Option<Valuation>, Vec<Reason>>;

impl DeskView<'_> {
    /// Checks a new order.
    pub fn submit(&self, intent: &Intent, request: &CheckContext<'_>) -> Checked {
        self.check_order(intent, Overlap::None, request)
    }

    /// Checks an order together with the cancel of the one that it replaces.
    pub fn replace(
        &self,
        replaced: &Intent,
        overlap: Overlap,
        intent: &Intent,
        request: &CheckContext<'_>,
    ) -> Checked {
        let cancel = CheckedCancel { order: replaced, lease: &intent.lease, token: intent.token };
        let mut reasons = self.check_cancel(&cancel, request);
        reasons.extend(differences(replaced, intent));

        match self.check_order(intent, overlap, request) {
            Ok(valuation) if reasons.is_empty() => return Ok(valuation),
            Ok(_) => {}
            Err(against_order) => {
                for reason in against_order {
                    if !reasons.contains(&reason) {
                        reasons.push(reason);
                    }
                }
            }
        }
        Err(reasons)
    }

    /// Returns the reasons against an order that have come up since it was authorised. The exposures already contain the order.
    pub fn send(&self, intent: &Intent, request: &CheckContext<'_>) -> Vec<Reason> {
        let (records, _) = self.records(intent);
        let mut objections = Objections::against(self.classify(intent, Total::ZERO));

        objections.add(Control::Lease, check_strategy_lease(records, intent, request));
        objections.add_faults(check_account_mode(records.account, request));

        let breaker_stops = |breaker: &Breaker| breaker.stops_authorized(request.now);
        self.check_stops(records, intent, request, breaker_stops, &mut objections);
        objections.reasons
    }

    /// Checks a cancel. Returns every reason against it. Does not check whether the order's status allows a cancel.
    pub fn cancel(&self, cancel: &CheckedCancel<'_>, request: &CheckContext<'_>) -> Result<(), Vec<Reason>> {
        let mut reasons = self.check_cancel(cancel, request);
        if self.level < level::CANCELS_PASS_RATE {
            reasons.extend(self.check_message_rate(cancel.order, 1, request.now));
        }
        if reasons.is_empty() { Ok(()) } else { Err(reasons) }
    }

    /// Returns the reasons against the cancel of a restored order. The holder of any strategy of its account may cancel it.
    pub fn cancel_restored(
        &self,
        account: &AccountId,
        lease: &LeaseName,
        token: Token,
        request: &CheckContext<'_>,
    ) -> Vec<Reason> {
        let mut strategies = self.trading.configuration.strategies();
        if !strategies.any(|strategy| strategy.lease == *lease && strategy.accounts.contains(account)) {
            return vec![Reason::NotPermitted(Field::Order)];
        }

        let is_halted = self.trading.account_mode(account) == Some(Mode::Halted);
        let halted = is_halted.then_some(Reason::Mode(Scope::Account, Mode::Halted));
        check_lease(lease, lease, token, request).into_iter().chain(halted).collect()
    }

    /// Returns the reasons against a cancel, without the message rate.
    fn check_cancel(&self, cancel: &CheckedCancel<'_>, request: &CheckContext<'_>) -> Vec<Reason> {
        let CheckedCancel { order, lease, token } = *cancel;
        let (records, unknown) = self.records(order);
        let mut reasons = Vec::new();

        // The order of a removed strategy or account stays under the lease that it was placed under.
        let outlives_names = self.level >= level::RISK_RULES;
        let expected =
            records.strategy.map(|strategy| &strategy.lease).or(outlives_names.then_some(&order.lease));
        reasons.extend(expected.and_then(|expected| check_lease(expected, lease, token, request)));
        if !outlives_names {
            let is_removed =
                |reason: &Reason| matches!(reason, Reason::Unknown(Field::Account | Field::Strategy));
            reasons.extend(unknown.into_iter().filter(is_removed));
        }

        reasons.extend(check_account_mode(records.account, request));
        for (scope, mode) in self.modes(records, order) {
            reasons.extend((mode == Mode::Halted).then_some(Reason::Mode(scope, mode)));
        }
        reasons
    }

    fn check_order(&self, intent: &Intent, overlap: Overlap, request: &CheckContext<'_>) -> Checked {
        let (records, unknown) = self.records(intent);
        let class = self.classify(intent, overlap.added_quantity(intent.quantity.into()));
        let mut objections = Objections::against(class);

        // Fencing comes first: a fenced bot must stop, whatever else is wrong.
        objections.add(Control::Lease, check_strategy_lease(records, intent, request));

        let faults = intent.faults();
        let has_valid_numbers = faults.is_empty();
        objections.add_faults(check_key(intent, request.wall_ms));
        objections.add_faults(faults);
        objections.add_faults(unknown);
        objections.add_faults(check_account_mode(records.account, request));
        if let Some(instrument) = records.instrument {
            objections.add(Control::ExchangeRules, instrument.faults(intent));
        }

        let breaker_stops = |breaker: &Breaker| breaker.stops_new(request.now);
        self.check_stops(records, intent, request, breaker_stops, &mut objections);
        self.check_pace(intent, overlap, request.now, &mut objections);

        let mut valuation = None;
        if let Some(instrument) = records.instrument.filter(|_| has_valid_numbers) {
            valuation = self.check_amounts(intent, overlap, instrument, request.wall_ms, &mut objections);
        }

        if objections.reasons.is_empty() { Ok(valuation) } else { Err(objections.reasons) }
    }

    /// Returns the configuration records that an order names, and a reason for each one that is missing or not permitted.
    fn records(&self, intent: &Intent) -> (ConfiguredRecords<'_>, Vec<Reason>) {
        let configuration = &self.trading.configuration;
        let account = configuration.account(&intent.account);
        let strategy = configuration.strategy(&intent.strategy);
        let instrument = account.and_then(|account| configuration.instrument(&account.venue, &intent.symbol));

        let mut reasons = Vec::new();
        let mut require = |holds: bool, reason| reasons.extend((!holds).then_some(reason));
        require(account.is_some(), Reason::Unknown(Field::Account));
        require(strategy.is_some(), Reason::Unknown(Field::Strategy));
        require(account.is_none() || instrument.is_some(), Reason::Unknown(Field::Symbol));
        if let Some(strategy) = strategy {
            let may_use_account = account.is_none_or(|account| strategy.accounts.contains(&account.id));
            require(may_use_account, Reason::NotPermitted(Field::Account));
            require(strategy.may_trade(&intent.symbol), Reason::NotPermitted(Field::Symbol));
        }

        (ConfiguredRecords { account, strategy, instrument }, reasons)
    }
}

fn check_key(intent: &Intent, wall_ms: i64) -> Option<Reason> {
    let made_ms = intent.key.made_ms()?;
    if made_ms > wall_ms.saturating_add(KEY_AHEAD_MS_MAX) {
        return Some(Reason::Invalid(Field::Key, Fault::InTheFuture));
    }
    (made_ms < wall_ms.saturating_sub(KEY_AGE_MS_MAX)).then_some(Reason::KeyExpired)
}

fn check_account_mode(account: Option<&Account>, request: &CheckContext<'_>) -> Option<Reason> {
    account.filter(|account| account.mode != request.mode).map(|_| Reason::AccountMode)
}

fn check_strategy_lease(
    records: ConfiguredRecords<'_>,
    intent: &Intent,
    request: &CheckContext<'_>,
) -> Option<Reason> {
    check_lease(&records.strategy?.lease, &intent.lease, intent.token, request)
}

fn check_lease(
    expected: &LeaseName,
    named: &LeaseName,
    token: Token,
    request: &CheckContext<'_>,
) -> Option<Reason> {
    if expected != named {
        return Some(Reason::WrongLease { expected: expected.clone() });
    }
    match request.lease {
        None => Some(Reason::LeaseFree),
        Some(lease) if token < lease.token && planted::is_active(Bug::OldTokenTrades) => None,
        Some(lease) if lease.token != token => Some(Reason::Fenced { current: lease.token }),
        Some(_) => None,
    }
}

/// Returns a reason for each field that must be equal to that of the replaced order and is not.
fn differences(replaced: &Intent, intent: &Intent) -> Vec<Reason> {
    let fields = [
        (Field::Account, replaced.account == intent.account),
        (Field::Strategy, replaced.strategy == intent.strategy),
        (Field::Symbol, replaced.symbol == intent.symbol),
    ];
    let different = fields.into_iter().filter(|(_, is_equal)| !is_equal);
    different.map(|(field, _)| Reason::Invalid(field, Fault::NotAsReplaced)).collect()
}
