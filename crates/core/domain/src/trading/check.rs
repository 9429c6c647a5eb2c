//! Pre-trade check: decides whether an order may be sent, and returns every reason against it at once.
//!
//! It classifies the order as an entry, an exit or a protective stop, and then asks each [`Control`] that
//! applies to this class. A bot's cancel needs the lease, and here only the mode `halted` refuses it. Cancels
//! by an operator or by the cluster itself are not checked: the orders of a halted desk can still be
//! canceled.
//!
//! The check must never change the state. The order of its reasons is replicated state, so the steps must
//! keep their order.

use planted::Bug;

use crate::limits::{EXPIRY_AHEAD_MS_MIN, EXPIRY_MS_MAX, EXPIRY_MS_STEP, KEY_AGE_MS_MAX, KEY_AHEAD_MS_MAX};
use crate::orders::intent::Intent;
use crate::orders::reason::{Fault, Field, Mode, Reason, Scope};
use crate::trading::account::Account;
use crate::trading::block::BlockCause;
use crate::trading::breaker::Breaker;
use crate::trading::controls::{Class, Control, Waivers};
use crate::trading::risk_view::RiskView;
use crate::trading::scope::PositionKey;
use crate::trading::total::Total;
use crate::trading::venue::{Market, Valuation};
use crate::{AccountId, Decimal, Lease, LeaseName, Token, level};

mod amount;
mod halts;
mod limits;
mod margin;
mod objections;
mod request;
mod reversal;
mod usage;

pub use margin::MarginAddition;
use objections::Objections;
use request::ConfiguredRecords;
pub use request::{CheckContext, CheckedCancel, Overlap};
pub use usage::Usage;

/// Valuation of an order that may be sent, which must be kept with it, or every reason against the order. The
/// valuation is `None` if there is no price and no limit needs one.
pub type Checked = Result<Option<Valuation>, Vec<Reason>>;

impl RiskView<'_> {
    /// Checks a new order.
    pub fn submit(&self, intent: &Intent, request: &CheckContext<'_>) -> Checked {
        self.check_order(intent, Overlap::None, request)
    }

    /// Checks one leg of a new OCO list: two orders of which one cancels the other. `other` is the remaining
    /// one.
    pub(crate) fn submit_leg(&self, leg: &Intent, other: &Intent, request: &CheckContext<'_>) -> Checked {
        self.check_order(leg, Overlap::Leg { other_terms: other.terms() }, request)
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
        reasons.extend(check_same_names(replaced, intent));

        let against_order = match self.check_order(intent, overlap, request) {
            Ok(valuation) if reasons.is_empty() => return Ok(valuation),
            Ok(_) => return Err(reasons),
            Err(against_order) => against_order,
        };

        // Both checks look at the lease and the modes, so they can find the same reason.
        for reason in against_order {
            if !reasons.contains(&reason) {
                reasons.push(reason);
            }
        }
        Err(reasons)
    }

    /// Checks an order with the size that an amendment would give it. `quantity` and `notional` are those
    /// that it counts with now, so only an increase adds to the position and to the notional of the day.
    pub(crate) fn amend(
        &self,
        amended: &Intent,
        (quantity, notional): (Total, Total),
        request: &CheckContext<'_>,
    ) -> Checked {
        self.check_order(amended, Overlap::Amendment { quantity, notional }, request)
    }

    /// Returns the reasons against an order that closes a position for a kill switch. An operator has asked
    /// for it, so no lease, switch, mode or limit holds it back. Only the state of the exchange does.
    pub(crate) fn close(&self, intent: &Intent, request: &CheckContext<'_>) -> Vec<Reason> {
        let Some(account) = self.trading.configuration.account(&intent.account) else {
            return vec![Reason::Unknown(Field::Account)];
        };

        // A breaker that failed requests have opened holds back only a sale on Spot. The position's stop must
        // be canceled before that sale, and would be gone if the sale then failed.
        let passes_failed_breaker = self.level >= level::PROTECTION
            && (account.market() == Market::Linear || intent.order_type.has_stop());
        let waivers = Waivers { only_exit: passes_failed_breaker, ..Waivers::default() };
        let mut objections = Objections::against(Class::Exit, waivers);
        objections.add_faults(check_account_mode(Some(account), request));

        // These orders do not wait for the trial orders of a half-open breaker: after a change of leader that
        // could take a minute.
        let breaker_stops = |breaker: &Breaker| breaker.stops_authorized(request.now);
        self.check_venue(account, &intent.symbol, request, breaker_stops, &mut objections);

        // A block for a difference in a balance acts as a trading mode, and modes do not apply here.
        let is_balance_block = |reason: &Reason| matches!(reason, Reason::Closed(block) if block.cause == BlockCause::Difference);
        objections.reasons.retain(|reason| !is_balance_block(reason));
        objections.reasons
    }

    /// Returns the reasons against an order that have come up since it was authorised: a lost lease, a
    /// changed account mode, or a stop of trading. Limits are not checked again.
    pub fn send(&self, intent: &Intent, request: &CheckContext<'_>) -> Vec<Reason> {
        let (records, _) = self.records(intent);

        // The exposures already contain the order, so it adds nothing to them.
        let mut objections = Objections::against(self.classify(intent, Total::ZERO), request.waivers);

        objections.add(Control::Lease, check_strategy_lease(records, intent, request));
        objections.add_faults(check_account_mode(records.account, request));

        let breaker_stops = |breaker: &Breaker| breaker.stops_authorized(request.now);
        self.check_halts(intent, request, breaker_stops, &mut objections);
        objections.reasons
    }

    /// Checks a cancel. Returns every reason against it. Does not check whether the order's status allows a
    /// cancel.
    pub fn cancel(&self, cancel: &CheckedCancel<'_>, request: &CheckContext<'_>) -> Result<(), Vec<Reason>> {
        let mut reasons = self.check_cancel(cancel, request);

        // Only earlier feature levels refuse a cancel for the message rate.
        if self.level < level::CANCELS_PASS_RATE {
            reasons.extend(self.check_message_rate(cancel.order, 1, request.now));
        }

        if reasons.is_empty() { Ok(()) } else { Err(reasons) }
    }

    /// Returns the reasons against the cancel of a restored order: one that the log has lost in a restore,
    /// and that was found at the venue. Its strategy is unknown, so the holder of any strategy of its account
    /// may cancel it.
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

        // The name of the lease is a permitted one, so only its token is left to check.
        let mut reasons = Vec::from_iter(check_lease(lease, lease, token, request.lease));
        if self.trading.account_mode(account, self.level) == Some(Mode::Halted) {
            reasons.push(Reason::Mode(Scope::Account, Mode::Halted));
        }
        reasons
    }

    /// Returns the reasons against a cancel, without the message rate.
    fn check_cancel(&self, cancel: &CheckedCancel<'_>, request: &CheckContext<'_>) -> Vec<Reason> {
        let CheckedCancel { order, lease, token } = *cancel;
        let (records, name_faults) = self.records(order);
        let mut reasons = Vec::new();

        // The order of a removed strategy stays under the lease that it was placed under, so that it can
        // still be canceled.
        let has_risk_rules = self.level >= level::RISK_RULES;
        let expected_lease = match records.strategy {
            Some(strategy) => Some(&strategy.lease),
            None if has_risk_rules => Some(&order.lease),
            None => None,
        };
        if let Some(expected_lease) = expected_lease {
            reasons.extend(check_lease(expected_lease, lease, token, request.lease));
        }

        // Earlier feature levels refuse the cancel if the account or the strategy was removed.
        if !has_risk_rules {
            for fault in name_faults {
                if matches!(fault, Reason::Unknown(Field::Account | Field::Strategy)) {
                    reasons.push(fault);
                }
            }
        }

        reasons.extend(check_account_mode(records.account, request));

        // Every mode but `halted` lets cancels pass.
        for (scope, mode) in self.modes(&PositionKey::of(order), Some(&order.trader)) {
            if mode == Mode::Halted {
                reasons.push(Reason::Mode(scope, mode));
            }
        }
        reasons
    }

    /// Runs every check of an order. `overlap` is how it counts beside the order that it replaces, or its
    /// other leg.
    fn check_order(&self, intent: &Intent, overlap: Overlap, request: &CheckContext<'_>) -> Checked {
        let (records, name_faults) = self.records(intent);
        let added_quantity = overlap.added_quantity(intent.quantity.into());
        let class = self.classify(intent, added_quantity);
        let mut objections = Objections::against(class, request.waivers);

        // Fencing comes first: a fenced bot must stop, whatever else is wrong.
        objections.add(Control::Lease, check_strategy_lease(records, intent, request));

        let faults = intent.faults();
        let has_valid_numbers = faults.is_empty();

        // An amendment keeps the key and the expiry of its order, which may no longer be valid for a new one.
        if !matches!(overlap, Overlap::Amendment { .. }) {
            objections.add_faults(check_key(intent, request.wall_ms));
            objections.add_faults(check_expiry(intent, request.wall_ms));
        }
        objections.add_faults(faults);
        objections.add_faults(name_faults);
        objections.add_faults(check_account_mode(records.account, request));

        if let Some((account, instrument)) = records.account.zip(records.instrument) {
            objections.add(Control::ExchangeRules, instrument.faults(intent, account.market()));
            objections.add(Control::ExchangeRules, account.market_faults(intent, self.level));
        }

        let breaker_stops = |breaker: &Breaker| breaker.stops_new(request.now);
        self.check_halts(intent, request, breaker_stops, &mut objections);
        self.check_pace(intent, overlap, request.now, &mut objections);

        // Amounts can be computed only from valid numbers in a known symbol.
        let mut valuation = None;
        if has_valid_numbers && let Some(instrument) = records.instrument {
            valuation = self.check_amounts(intent, overlap, instrument, request.wall_ms, &mut objections);
        }

        if objections.reasons.is_empty() { Ok(valuation) } else { Err(objections.reasons) }
    }

    /// Returns the configuration records that an order names, and a reason for each one that is missing or
    /// not permitted.
    fn records(&self, intent: &Intent) -> (ConfiguredRecords<'_>, Vec<Reason>) {
        let configuration = &self.trading.configuration;
        let account = configuration.account(&intent.account);
        let strategy = configuration.strategy(&intent.strategy);
        let instrument = account.and_then(|account| configuration.instrument(&account.venue, &intent.symbol));

        let mut reasons = Vec::new();
        if account.is_none() {
            reasons.push(Reason::Unknown(Field::Account));
        }
        if strategy.is_none() {
            reasons.push(Reason::Unknown(Field::Strategy));
        }
        // Without an account there is no venue at which to look for the symbol.
        if account.is_some() && instrument.is_none() {
            reasons.push(Reason::Unknown(Field::Symbol));
        }

        if let Some(strategy) = strategy {
            if account.is_some_and(|account| !strategy.accounts.contains(&account.id)) {
                reasons.push(Reason::NotPermitted(Field::Account));
            }
            if !strategy.may_trade(&intent.symbol) {
                reasons.push(Reason::NotPermitted(Field::Symbol));
            }
        }

        (ConfiguredRecords { account, strategy, instrument }, reasons)
    }
}

/// Checks the timestamp in an order's idempotency key, if it has one. The tombstone of a key is kept for a
/// limited time: an older key could be used twice, and one from the future would be kept too long.
fn check_key(intent: &Intent, wall_ms: i64) -> Option<Reason> {
    let made_ms = intent.key.made_ms()?;

    if made_ms > wall_ms.saturating_add(KEY_AHEAD_MS_MAX) {
        return Some(Reason::Invalid(Field::Key, Fault::InTheFuture));
    }
    if made_ms < wall_ms.saturating_sub(KEY_AGE_MS_MAX) {
        return Some(Reason::KeyExpired);
    }
    None
}

/// Checks the time at which an order is to expire, if it has one.
fn check_expiry(intent: &Intent, wall_ms: i64) -> Option<Reason> {
    // A time before 1970 is as much too early as 0.
    let expires_at_ms = u64::try_from(intent.options.expires_at_ms?).unwrap_or(0);
    let now_ms = u64::try_from(wall_ms).unwrap_or(0);
    let earliest_ms = (now_ms + EXPIRY_AHEAD_MS_MIN + 1).next_multiple_of(EXPIRY_MS_STEP);

    let fault = if expires_at_ms < earliest_ms {
        Fault::BelowMinimum { minimum: Decimal::from(earliest_ms) }
    } else if expires_at_ms > EXPIRY_MS_MAX {
        Fault::AboveMaximum { maximum: Decimal::from(EXPIRY_MS_MAX) }
    } else if !expires_at_ms.is_multiple_of(EXPIRY_MS_STEP) {
        Fault::Precision { step: Decimal::from(EXPIRY_MS_STEP) }
    } else {
        return None;
    };
    Some(Reason::Invalid(Field::ExpiresAt, fault))
}

/// Refuses a request that is meant for the other kind of account, gateway or direct. An unknown account gives
/// no reason here.
fn check_account_mode(account: Option<&Account>, request: &CheckContext<'_>) -> Option<Reason> {
    (account?.mode != request.mode).then_some(Reason::AccountMode)
}

/// Checks that the order's bot holds the lease of its strategy. An unknown strategy gives no reason here: it
/// has one of its own.
fn check_strategy_lease(
    records: ConfiguredRecords<'_>,
    intent: &Intent,
    request: &CheckContext<'_>,
) -> Option<Reason> {
    check_lease(&records.strategy?.lease, &intent.lease, intent.token, request.lease)
}

/// Checks that a bot names the expected lease, and holds it under its current fencing token. `held` is
/// the present grant of the named lease.
fn check_lease(
    expected: &LeaseName,
    named: &LeaseName,
    token: Token,
    held: Option<&Lease>,
) -> Option<Reason> {
    if expected != named {
        return Some(Reason::WrongLease { expected: expected.clone() });
    }

    match held {
        None => Some(Reason::LeaseFree),
        // A planted bug, which the checkers must find. It is absent from the product.
        Some(lease) if token < lease.token && planted::is_active(Bug::OldTokenTrades) => None,
        Some(lease) if lease.token != token => Some(Reason::Fenced { current: lease.token }),
        Some(_) => None,
    }
}

/// Returns a reason for each name in which an order differs from the one that it replaces.
fn check_same_names(replaced: &Intent, intent: &Intent) -> Vec<Reason> {
    let fields = [
        (Field::Account, replaced.account == intent.account),
        (Field::Strategy, replaced.strategy == intent.strategy),
        (Field::Symbol, replaced.symbol == intent.symbol),
    ];

    let mut reasons = Vec::new();
    for (field, is_equal) in fields {
        if !is_equal {
            reasons.push(Reason::Invalid(field, Fault::NotAsReplaced));
        }
    }
    reasons
}
