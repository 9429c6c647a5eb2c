//! Entry points of the desk: passes each command, and each change of time, leases or feature level, to the
//! parts that it concerns.

use std::collections::BTreeSet;

use crate::desk::journal::{self, Cause, Recount};
use crate::desk::protection::{self, Event};
use crate::desk::{DeskMut, DeskView, adoption, books, bots, controls, kill_switch, order_store, requests};
use crate::orders::OrderId;
use crate::orders::command::{BotState, OrderAction, OrderAnswer, StateFiles};
use crate::trading::balance::BalanceEntry;
use crate::trading::command::{TradingAction, TradingAnswer};
use crate::trading::journal::Kind;
use crate::trading::lease_loss::GrantEnd;
use crate::trading::mass_cancel::StopChoice;
use crate::trading::{SwitchResult, Trading};
use crate::{AccountId, Answer, Audit, FeatureLevel, Key, Refusal, level};

/// Applies a command on an order. Orders that keep failing are a halt of trading, so its result is counted.
pub(crate) fn apply_order(desk: &mut DeskMut<'_>, action: OrderAction) -> Result<Answer, Refusal> {
    let attempt = requests::attempt_of(desk.view(), &action);
    let observed = controls::observation_in(desk.view(), &action);
    let answer = order_with_state(desk, action)?;

    if let Some(attempt) = attempt {
        requests::count_attempt(desk, attempt, &answer);
    }
    if let Some(observed) = observed {
        controls::observe_report(desk, observed, &answer);
    }
    journal::write_entries(desk);
    Ok(answer)
}

/// Runs a command on an order. If that authorises a new order, the state that it carries changes too,
/// and so exactly once.
fn order_with_state(desk: &mut DeskMut<'_>, action: OrderAction) -> Result<Answer, Refusal> {
    let Some(submit) = action.submit().filter(|submit| submit.state != BotState::default()) else {
        return dispatch_order(desk, action);
    };
    let lease = submit.intent.lease.clone();
    let BotState { change, files } = submit.state.clone();

    // Check first: once the order is authorised, its change must not fail.
    change.check_limits()?;

    let is_replacement = matches!(action, OrderAction::Replace(_));
    let answer = dispatch_order(desk, action)?;
    let Some(order) = authorized_order(&answer) else { return Ok(answer) };

    // The product always makes the change: the exception is a planted bug for the checkers.
    if !(is_replacement && planted::is_active(planted::Bug::OrderWithoutState)) {
        desk.lease_states.change(&lease, change, desk.clock.serial, desk.clock.now);
    }
    if files != StateFiles::None {
        bots::note_unsaved(desk, order);
    }
    Ok(answer)
}

fn dispatch_order(desk: &mut DeskMut<'_>, action: OrderAction) -> Result<Answer, Refusal> {
    match action {
        OrderAction::Submit(submit) => requests::submit_order(desk, &submit),
        OrderAction::SubmitOco(oco) => requests::submit_oco(desk, &oco),
        OrderAction::Cancel(cancel) => requests::cancel_order(desk, cancel),
        OrderAction::Replace(replace) => requests::replace_order(desk, replace),
        OrderAction::Amend(amend) => requests::amend_order(desk, amend),
        OrderAction::Close(close) => requests::close_position(desk, close),
        OrderAction::StopStep(step) => requests::step_stop(desk, step),
        OrderAction::StandIn(request) => requests::step_stand_in(desk, request),
        OrderAction::Report(report) => books::report_order(desk, &report),
        OrderAction::Resolve { order, audit } => books::resolve_order(desk, order, *audit),
        OrderAction::Adopt { adoption, audit } => adoption::adopt_orders(desk, &adoption, *audit),
    }
}

/// Applies a command on the trading records, and journals what it changes in balances and positions.
pub(crate) fn apply_trading(desk: &mut DeskMut<'_>, action: TradingAction) -> Result<TradingAnswer, Refusal> {
    let recount = Cause::of(desk.view(), &action).and_then(|cause| Recount::begin(desk.view(), cause));
    let opening = verifiable_opening(desk.view(), &action);
    let answer = dispatch_trading(desk, action)?;
    protection::on(desk, Event::ControlsChanged);

    if let Some(recount) = recount {
        recount.end(desk);
        books::drop_removed_lists(desk);
    }
    if let Some((account, opened_ms)) = opening {
        books::begin_lists(desk, &account, opened_ms);
    }
    journal::write_entries(desk);
    Ok(answer)
}

/// Returns the account and the time of opening balances from which the verification can begin, because they
/// contain no trade that the log has. Otherwise the leader begins it later.
fn verifiable_opening(desk: DeskView<'_>, action: &TradingAction) -> Option<(AccountId, i64)> {
    let TradingAction::RecordBalance { account, entry } = action else { return None };
    let BalanceEntry::Opening { opened_ms, is_provisional: false, .. } = entry else { return None };

    let is_new =
        !desk.trading.balances.contains_key(account) && desk.orders.symbols_in_use(account).next().is_none();
    is_new.then(|| (account.clone(), *opened_ms))
}

fn dispatch_trading(desk: &mut DeskMut<'_>, action: TradingAction) -> Result<TradingAnswer, Refusal> {
    let answer = match action {
        TradingAction::Configure { draft, expected, tag, audit } => {
            controls::configure(desk, draft, expected, tag, *audit)?
        }
        TradingAction::SetKillSwitch { subject, engaged, audit } => {
            controls::set_kill_switch(desk, subject, engaged, *audit)?
        }
        TradingAction::KillAndCancel { subject, keep_stops, all_stops, flatten, audit } => {
            controls::kill_and_cancel(desk, subject, StopChoice::of(keep_stops, all_stops), flatten, *audit)?
        }
        TradingAction::AdvanceMassCancel { subject, stage, audit } => {
            kill_switch::advance_mass_cancel(desk, &subject, stage, *audit)?
        }
        TradingAction::EndFlatten { subject, account, residuals, audit } => {
            kill_switch::end_flatten(desk, (&subject, account), residuals, *audit)?
        }
        TradingAction::AdjustPosition { adjustment, key, audit } => {
            books::adjust_position(desk, &adjustment, key, *audit)?
        }
        TradingAction::AcknowledgeLostStop { position, audit } => {
            books::acknowledge_lost_stop(desk, &position, *audit)?
        }
        TradingAction::RecordBalance { account, entry } => books::record_balance(desk, account, entry),
        TradingAction::RecordFutures { account, entry } => books::record_futures(desk, &account, entry),
        TradingAction::Journal { account, action } => books::apply_journal(desk, &account, action)?,
        TradingAction::AcceptFinding { id, audit } => books::accept_finding(desk, id, *audit)?,
        TradingAction::SetMode { subject, mode, audit } => controls::set_mode(desk, subject, mode, *audit)?,
        TradingAction::Suspend { subject, severity, audit } => {
            controls::suspend(desk, subject, severity, *audit)?
        }
        TradingAction::Resume { subject, audit } => controls::resume(desk, subject, *audit)?,
        TradingAction::SetBreaker { venue, forced_open, audit } => {
            controls::set_breaker(desk, venue, forced_open, *audit)?
        }
        TradingAction::TurnBreaker { venue, expected, turn, audit } => {
            controls::turn_breaker(desk, venue, expected, turn, *audit)?
        }
        TradingAction::RecordReads { account, failure } => controls::observe_reads(desk, &account, failure),
        TradingAction::RecordLedger { account, entry } => {
            let Trading { ledgers, configuration, .. } = &mut **desk.trading;
            ledgers.record(configuration, account, entry, desk.clock.level)
        }
        TradingAction::RecordPrice { venue, symbol, price } => {
            books::record_price(desk, &venue, &symbol, price)
        }
        TradingAction::RecordReconciled { account, term } => {
            controls::record_reconciled(desk, &account, term)
        }
        TradingAction::SetBlock { account, symbol, block, term } => {
            controls::set_block(desk, &account, symbol, block, term)
        }
        TradingAction::EngageDelayed(switch) => controls::engage_delayed(desk, switch)?,
        TradingAction::RecordPrices { venue, venue_ms, prices } => {
            books::record_prices(desk, &venue, venue_ms, &prices)
        }
        TradingAction::RecordGaps { term, .. } if term != desk.at.term => TradingAnswer::Stale,
        TradingAction::RecordGaps { venue, gaps, .. } => {
            TradingAnswer::Switched(desk.trading.record_gaps(venue, gaps))
        }
        TradingAction::RecordLoss { key, day, loss } => {
            TradingAnswer::Switched(desk.trading.record_loss(key, day, loss))
        }
        TradingAction::CountRejection(order) => requests::count_rejection(desk, order),
        TradingAction::RollDay(day) => {
            // Only an operator can set the day back.
            let is_new = day > desk.trading.counters.day && desk.trading.set_day(day);
            if is_new {
                journal::close_day(desk);
            }
            TradingAnswer::Switched(if is_new { SwitchResult::Changed } else { SwitchResult::Unchanged })
        }
        TradingAction::SetDay { day, audit } => {
            desk.audit(*audit)?;
            let is_new = desk.trading.set_day(day);
            TradingAnswer::Switched(if is_new { SwitchResult::Changed } else { SwitchResult::Unchanged })
        }
    };
    Ok(answer)
}

/// Handles all that is due at a new log time: ends the pauses of direct accounts, denies held orders in the
/// order of (deadline, id), and then archives settled ones.
pub(crate) fn advance(desk: &mut DeskMut<'_>) {
    controls::end_due_phases(desk);
    requests::deny_expired_holds(desk);
    order_store::advance(desk);
}

/// Follows the leases that have another holder, or none. `end` is the way in which the last command frees
/// a lease. `silent_ms` is the longest time since the renewal of one that has expired.
pub(crate) fn follow_leases(desk: &mut DeskMut<'_>, changed: &BTreeSet<Key>, end: GrantEnd, silent_ms: u64) {
    bots::update_lease_timers(desk, end);
    protection::on(desk, Event::BotsEnded(changed));
    if end != GrantEnd::Ordinary {
        protection::on(desk, Event::BotsFailed { leases: changed, silent_ms });
    }
}

/// Follows the beginning of an epoch at `wall_ms`, which has blocked the leases.
pub(crate) fn follow_epoch(desk: &mut DeskMut<'_>, wall_ms: i64) {
    controls::begin_recovery(desk);
    journal::note_restore(desk, wall_ms);
    order_store::refuse_lost_keys(desk, wall_ms, |_| true);
    // The bots must come back to a recovered cluster, and get the whole delay for it.
    bots::update_lease_timers(desk, GrantEnd::Ordinary);
}

/// Brings the records up to the rules of a feature level that was just raised from `before`, with `audit`.
pub(crate) fn follow_level(desk: &mut DeskMut<'_>, before: FeatureLevel, audit: &Audit) {
    let raised = desk.clock.level;

    if before.crosses(raised, level::RISK_RULES) {
        bots::update_lease_timers(desk, GrantEnd::Ordinary);
        books::correct_closed_orders(desk);
    }
    if before.crosses(raised, level::PROTECTION) {
        kill_switch::note_keeping_mass_cancels(desk);
        protection::on(desk, Event::Enabled);
    }
    if before.crosses(raised, level::STANDBYS) {
        bots::follow_grants(desk, GrantEnd::Ordinary);
    }

    // The journal of each account opens with the sums that it has now.
    if before.crosses(raised, level::JOURNAL)
        && let Some(recount) = Recount::begin(desk.view(), Cause::new(Kind::Opening, audit.wall_ms))
    {
        recount.end(desk);
        journal::write_entries(desk);
    }

    if before.crosses(raised, level::SAFE_DEFAULTS) {
        protection::on(desk, Event::MadeDefault);
        controls::write_safe_defaults(desk, audit);
    }
}

/// Returns the order that a command has authorised.
fn authorized_order(answer: &Answer) -> Option<OrderId> {
    let Answer::Order(answer) = answer else { return None };
    match **answer {
        OrderAnswer::Authorized { order, .. } | OrderAnswer::Replacing { order, .. } => Some(order),
        _ => None,
    }
}
