//! Pre-trade check: decides whether an order may be sent, and returns every reason against it at once.
//!
//! The check changes nothing. `State` calls it while it applies a command, and then acts on the result. For an authorised order,
//! it counts the messages ([`Counters::count_messages`](super::counters::Counters::count_messages)), adds the order to the
//! exposures and remembers its terms. For a refused order that is written to the history, it counts the messages. For any other,
//! it does nothing.
//!
//! | condition | order | order that reduces a position | cancel |
//! |---|---|---|---|
//! | wrong lease, free lease, wrong token | refused | refused | refused |
//! | kill switch, breaker open, account or symbol closed | refused | refused | passes |
//! | symbol closed for an unresolved order | refused | passes | passes |
//! | mode reduce-only, daily loss | refused | passes | passes |
//! | a finding | by `on_difference` | by `on_difference` | passes |
//! | mode cancel-only | refused | refused | passes |
//! | mode halted | refused | refused | refused |
//! | limits | refused | refused | passes |
//!
//! These cancels are those of bots. Cancels by an operator or by the cluster itself need no lease and are not checked: the orders
//! of a halted desk can still be canceled.

use planted::Bug;

use crate::limits::{KEY_AGE_MS_MAX, KEY_AHEAD_MS_MAX};
use crate::orders::intent::{Intent, Side};
use crate::orders::reason::{Fault, Field, Mode, Reason, Scope};
use crate::trading::account::{Account, AccountMode};
use crate::trading::breaker::Breaker;
use crate::trading::exposure::Exposures;
use crate::trading::records::Trading;
use crate::trading::scope::{Holder, PositionKey, Subject};
use crate::trading::strategy::Strategy;
use crate::trading::total::Total;
use crate::trading::venue::{Instrument, Valuation};
use crate::{AccountId, Decimal, FeatureLevel, Lease, LeaseName, LogTime, Token, level};

mod limits;
mod usage;

use limits::RequestCost;
pub use usage::Usage;

/// Records that an order is checked against.
#[derive(Clone, Copy, Debug)]
pub struct Desk<'a> {
    pub trading: &'a Trading,
    pub exposures: &'a Exposures,
}

/// Context of a check: the sender, the lease and the time.
#[derive(Clone, Copy, Debug)]
pub struct CheckContext<'a> {
    /// `Gateway`: the cluster is to send the order. `Direct`: the cluster authorises an order that a bot sends.
    pub mode: AccountMode,
    /// Lease that the order or the cancel names, as it is held at `now`. `None`: it is free.
    pub lease: Option<&'a Lease>,
    pub now: LogTime,
    /// Term of the log entry.
    pub term: u64,
    /// Leader's wall clock, in milliseconds since 1970. Only the age of keys and of prices depends on it.
    pub wall_ms: i64,
    /// Feature level of the group.
    pub level: FeatureLevel,
}

/// Cancel requested by a bot.
#[derive(Clone, Copy, Debug)]
pub struct CheckedCancel<'a> {
    /// Intent of the order to cancel.
    pub order: &'a Intent,
    /// Lease of the bot that cancels: the current holder may cancel the orders of its predecessors.
    pub lease: &'a LeaseName,
    pub token: Token,
}

/// Configuration records that an order names.
#[derive(Clone, Copy)]
struct ConfiguredRecords<'a> {
    account: Option<&'a Account>,
    strategy: Option<&'a Strategy>,
    instrument: Option<&'a Instrument>,
}

impl Desk<'_> {
    /// Checks a new order. Returns its valuation, which must be kept with it, or every reason against it. The valuation is `None`
    /// if there is no price and no limit needs one.
    pub fn submit(
        &self,
        intent: &Intent,
        request: &CheckContext<'_>,
    ) -> Result<Option<Valuation>, Vec<Reason>> {
        self.order(intent, request, RequestCost::NEW)
    }

    /// Checks an order that replaces another, as [`Desk::submit`] does. Both orders count towards positions and notionals,
    /// because both may be filled, but they count as one open order. They are two messages. If `is_withdrawn`, the replaced order
    /// was never sent and counts for nothing.
    pub fn replace(
        &self,
        replaced: &Intent,
        is_withdrawn: bool,
        intent: &Intent,
        request: &CheckContext<'_>,
    ) -> Result<Option<Valuation>, Vec<Reason>> {
        let cancel = CheckedCancel { order: replaced, lease: &intent.lease, token: intent.token };
        let mut reasons = self.cancelling(&cancel, request);
        reasons.extend(unlike(replaced, intent));
        let weight = if is_withdrawn { RequestCost::NEW } else { RequestCost::REPLACING };
        let order = self.order(intent, request, weight);
        match order {
            Ok(valuation) if reasons.is_empty() => Ok(valuation),
            Ok(_) => Err(reasons),
            Err(others) => {
                for reason in others {
                    if !reasons.contains(&reason) {
                        reasons.push(reason);
                    }
                }
                Err(reasons)
            }
        }
    }

    /// Returns the reasons against an order that have come up since it was authorised. The exposures already contain the order.
    pub fn send(&self, intent: &Intent, request: &CheckContext<'_>) -> Vec<Reason> {
        let (records, _) = self.records(intent);
        let mut reasons = Vec::from_iter(fenced(records, &intent.lease, intent.token, request));
        reasons.extend(check_account_mode(records, request));
        let breaker_stops = |breaker: &Breaker| breaker.stops_authorized(request.now);
        reasons.extend(self.stopped(records, intent, request, Decimal::ZERO, breaker_stops));
        reasons
    }

    /// Checks a cancel. Returns every reason against it. Does not check whether the order's status allows a cancel.
    pub fn cancel(&self, cancel: &CheckedCancel<'_>, request: &CheckContext<'_>) -> Result<(), Vec<Reason>> {
        let mut reasons = self.cancelling(cancel, request);
        if request.level < level::CANCELS_PASS_RATE {
            reasons.extend(self.check_message_rate(cancel.order, RequestCost::CANCEL, request.now));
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
        let configuration = &self.trading.configuration;
        let strategy =
            configuration.strategies().find(|it| it.lease == *lease && it.accounts.contains(account));
        if strategy.is_none() {
            return vec![Reason::NotPermitted(Field::Order)];
        }
        let records =
            ConfiguredRecords { account: configuration.account(account), strategy, instrument: None };
        let halted = (self.trading.account_mode(account) == Some(Mode::Halted))
            .then_some(Reason::Mode(Scope::Account, Mode::Halted));
        fenced(records, lease, token, request).into_iter().chain(halted).collect()
    }

    /// Returns the reasons against a cancel, without the message rate.
    fn cancelling(&self, cancel: &CheckedCancel<'_>, request: &CheckContext<'_>) -> Vec<Reason> {
        let (records, unknown) = self.records(cancel.order);
        let mut reasons = Vec::from_iter(fenced(records, cancel.lease, cancel.token, request));
        // Orders that the strategy may no longer place can still be canceled.
        let is_nobodys =
            |reason: &Reason| matches!(reason, Reason::Unknown(Field::Account | Field::Strategy));
        reasons.extend(unknown.into_iter().filter(is_nobodys));
        reasons.extend(check_account_mode(records, request));
        let modes = self.modes(records, cancel.order);
        reasons.extend(modes.into_iter().filter(|it| matches!(it, Reason::Mode(_, Mode::Halted))));
        reasons
    }

    fn order(
        &self,
        intent: &Intent,
        request: &CheckContext<'_>,
        weight: RequestCost,
    ) -> Result<Option<Valuation>, Vec<Reason>> {
        // Fencing comes first: a fenced bot must stop, whatever else is wrong.
        let (records, unknown) = self.records(intent);
        let mut reasons = Vec::from_iter(fenced(records, &intent.lease, intent.token, request));
        reasons.extend(key_fault(intent, request.wall_ms));
        let faults = intent.faults();
        let is_reckonable = faults.is_empty();
        reasons.extend(faults);
        reasons.extend(unknown);
        reasons.extend(check_account_mode(records, request));
        reasons.extend(records.instrument.into_iter().flat_map(|instrument| instrument.faults(intent)));
        let breaker_stops = |breaker: &Breaker| breaker.stops_new(request.now);
        reasons.extend(self.stopped(records, intent, request, intent.quantity, breaker_stops));
        reasons.extend(self.check_message_rate(intent, weight, request.now));
        reasons.extend(self.too_many(intent, weight));
        reasons.extend(self.repeated(intent, request.now));
        let mut valuation = None;
        if let (Some(account), Some(instrument), true) = (records.account, records.instrument, is_reckonable)
        {
            let market = self.trading.reference_price(&account.venue, &intent.symbol, request.wall_ms);
            valuation = limits::valuation(intent, instrument, market.map(|market| market.price));
            let reference = limits::reference(intent, market);
            reasons.extend(self.too_large(intent, instrument, reference, valuation.as_ref(), request.level));
        }
        if reasons.is_empty() { Ok(valuation) } else { Err(reasons) }
    }

    /// Returns the configuration records that an order names, and a reason for each one that is missing or not permitted.
    fn records(&self, intent: &Intent) -> (ConfiguredRecords<'_>, Vec<Reason>) {
        let account = self.trading.configuration.account(&intent.account);
        let strategy = self.trading.configuration.strategy(&intent.strategy);
        let instrument =
            account.and_then(|it| self.trading.configuration.instrument(&it.venue, &intent.symbol));
        let mut reasons = Vec::new();
        let mut unless = |is_well: bool, reason| reasons.extend((!is_well).then_some(reason));
        unless(account.is_some(), Reason::Unknown(Field::Account));
        unless(strategy.is_some(), Reason::Unknown(Field::Strategy));
        unless(account.is_none() || instrument.is_some(), Reason::Unknown(Field::Symbol));
        if let Some(strategy) = strategy {
            let on_account = account.is_none_or(|account| strategy.accounts.contains(&account.id));
            unless(on_account, Reason::NotPermitted(Field::Account));
            unless(strategy.may_trade(&intent.symbol), Reason::NotPermitted(Field::Symbol));
        }
        (ConfiguredRecords { account, strategy, instrument }, reasons)
    }

    /// Returns the reasons from kill switches, modes, circuit breakers and missing reconciliation, and rejects a reduce-only
    /// order that would not reduce the position. `new`: the quantity of the order that the exposures do not contain yet.
    fn stopped(
        &self,
        records: ConfiguredRecords<'_>,
        intent: &Intent,
        request: &CheckContext<'_>,
        new: Decimal,
        breaker_stops: impl Fn(&Breaker) -> bool,
    ) -> Vec<Reason> {
        let killed = subjects(records, intent).filter(|it| self.trading.switches.kills.contains_key(it));
        let mut reasons: Vec<Reason> = killed.map(|subject| Reason::Killed(subject.scope())).collect();
        let reduces = self.reduces(intent, new, request.level);
        let is_allowed = |reason: &Reason| reduces && matches!(reason, Reason::Mode(_, Mode::ReduceOnly));
        reasons.extend(self.modes(records, intent).into_iter().filter(|reason| !is_allowed(reason)));
        if let Some(account) = records.account {
            let is_forced = self.trading.switches.breakers.contains_key(&account.venue);
            if is_forced || self.trading.breakers.get(&account.venue).is_some_and(breaker_stops) {
                reasons.push(Reason::BreakerOpen);
            }
            reasons.extend(self.closed(account, intent, reduces, request));
        }
        if intent.reduce_only && !reduces {
            reasons.push(Reason::Invalid(Field::ReduceOnly, Fault::WouldNotReduce));
        }
        reasons
    }

    /// Returns the reason why the account, or else the order's symbol, is not open.
    fn closed(
        &self,
        account: &Account,
        intent: &Intent,
        reduces: bool,
        request: &CheckContext<'_>,
    ) -> Option<Reason> {
        let reconciled = &self.trading.reconciled;
        if request.level >= level::CLOSURES
            && let Some(closure) = self.trading.account_closure(&account.id)
        {
            return Some(Reason::Closed(closure));
        }
        if account.reconciliation && !reconciled.is_in(&account.id, request.term) {
            return Some(Reason::Unreconciled);
        }
        if let Some((mode, closure)) = self.trading.difference_stop(&account.id)
            && !(reduces && mode == Mode::ReduceOnly)
        {
            return Some(Reason::Closed(closure));
        }
        let closure = reconciled.closures.get(&account.id)?.symbols.get(&intent.symbol)?;
        let passes = reduces && closure.cause.allows_reducing();
        (!passes).then(|| Reason::Closed(closure.clone()))
    }

    fn modes(&self, records: ConfiguredRecords<'_>, intent: &Intent) -> Vec<Reason> {
        let modes = subjects(records, intent).map(|it| (it.scope(), self.trading.switches.mode(&it)));
        let modes = modes.filter(|(_, mode)| *mode != Mode::Normal);
        modes.map(|(scope, mode)| Reason::Mode(scope, mode)).collect()
    }

    /// Returns whether an order makes the strategy's position on the account smaller without reversing it, even if every other
    /// open order on the same side is filled, too. Open orders on the other side prove nothing: they may never be filled.
    fn reduces(&self, intent: &Intent, new: Decimal, level: FeatureLevel) -> bool {
        let (position, open) = self.closable_position(intent, level);
        open.plus(new.into()) <= position && position > Total::ZERO
    }

    /// Returns the greatest quantity with which a new order like this one reduces its position.
    pub fn reducible(&self, intent: &Intent, level: FeatureLevel) -> Total {
        let (position, open) = self.closable_position(intent, level);
        position.minus(open).max(Total::ZERO)
    }

    /// Returns the position that an order on this side would close, and the quantity that is open on the side.
    ///
    /// Fees do not lower it unless nothing is left: a bot may sell what it has bought. Unassigned trades against the position
    /// do, because they may have closed it. Those that would raise it do not count.
    fn closable_position(&self, intent: &Intent, level: FeatureLevel) -> (Total, Total) {
        let Intent { account, strategy, symbol, side, .. } = intent.clone();
        let own = PositionKey { account, symbol, holder: Holder::Strategy(strategy) };
        let signed = |position: Total| if side == Side::Sell { position } else { position.negated() };
        let closable = |key: &PositionKey| {
            let net = signed(self.trading.quantity(key));
            if net.is_zero() { net } else { net.max(signed(self.trading.counters.position(key))) }
        };
        let is_left = signed(self.trading.quantity(&own)) > Total::ZERO;
        let mut position = if is_left { closable(&own) } else { Total::ZERO };
        let mut open = self.exposures.own(&own).on(side);
        if level >= level::POSITIONS && position > Total::ZERO {
            let [by_hand, restored] = [Holder::ByHand, Holder::Restored].map(|holder| own.held_by(holder));
            position = [&by_hand, &restored]
                .map(closable)
                .into_iter()
                .fold(position, |sum, it| sum.plus(it.min(Total::ZERO)));
            open = open.plus(self.exposures.own(&restored).on(side));
        }
        (position, open)
    }
}

fn key_fault(intent: &Intent, wall_ms: i64) -> Option<Reason> {
    let made_ms = intent.key.made_ms()?;
    if made_ms > wall_ms.saturating_add(KEY_AHEAD_MS_MAX) {
        return Some(Reason::Invalid(Field::Key, Fault::InTheFuture));
    }
    (made_ms < wall_ms.saturating_sub(KEY_AGE_MS_MAX)).then_some(Reason::KeyExpired)
}

fn check_account_mode(records: ConfiguredRecords<'_>, request: &CheckContext<'_>) -> Option<Reason> {
    records.account.filter(|account| account.mode != request.mode).map(|_| Reason::AccountMode)
}

fn fenced(
    records: ConfiguredRecords<'_>,
    name: &LeaseName,
    token: Token,
    request: &CheckContext<'_>,
) -> Option<Reason> {
    let expected = &records.strategy?.lease;
    if expected != name {
        return Some(Reason::WrongLease { expected: expected.clone() });
    }
    match request.lease {
        None => Some(Reason::LeaseFree),
        Some(lease) if token < lease.token && planted::is_active(Bug::OldTokenTrades) => None,
        Some(lease) if lease.token != token => Some(Reason::Fenced { current: lease.token }),
        Some(_) => None,
    }
}

/// Returns every scope whose kill switch or mode covers an order.
fn subjects(records: ConfiguredRecords<'_>, intent: &Intent) -> impl Iterator<Item = Subject> {
    let Intent { account, strategy, trader, symbol, .. } = intent.clone();
    let venue = records.account.map(|account| Subject::Venue(account.venue.clone()));
    let named = [
        Subject::Account(account),
        Subject::Strategy(strategy),
        Subject::Trader(trader),
        Subject::Symbol(symbol),
    ];
    std::iter::once(Subject::All).chain(venue).chain(named)
}

/// Returns a reason for each field that must be equal to that of the replaced order and is not.
fn unlike(replaced: &Intent, intent: &Intent) -> Vec<Reason> {
    let alike = [
        (Field::Account, replaced.account == intent.account),
        (Field::Strategy, replaced.strategy == intent.strategy),
        (Field::Symbol, replaced.symbol == intent.symbol),
    ];
    let unlike = alike.into_iter().filter(|(_, is_alike)| !is_alike);
    unlike.map(|(field, _)| Reason::Invalid(field, Fault::NotAsReplaced)).collect()
}
