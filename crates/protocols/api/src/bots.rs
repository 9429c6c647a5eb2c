//! The problems of bots: none runs, they keep failing, one is cut off or cannot save its state, it has
//! left orders behind, or its standby differs.

use std::collections::BTreeMap;

use consensus::Standbys;
use diagnosis::Code;
use domain::desk::{bots, requests, status};
use domain::limits::{BOT_MISSING_MS, CRASH_LOOP_FAILURES, CRASH_LOOP_WINDOW_MS};
use domain::orders::OrderId;
use domain::trading::PositionKey;
use domain::trading::strategy::Strategy;
use domain::{Key, State};
use wire::v1;

use crate::lease::DATABASE;
use crate::limits::CUT_OFF_MS;
use crate::risk::{cancels, limit_notes, named, outside};
use crate::standby;

/// Returns the notes about all bots. Only that on a differing standby is no warning.
pub(crate) fn notes(state: &State, standbys: &Standbys) -> Vec<v1::TradingNote> {
    // Only the report of a lease's current holder counts.
    let mut reports = BTreeMap::new();
    for (lease, token, report) in standbys.reports() {
        let held = state.lease(&Key::new(DATABASE, lease.as_bytes()), state.now()).ok().flatten();
        if held.is_some_and(|held| held.token.as_u64() == token) {
            reports.insert(lease, report);
        }
    }

    let strategies = || state.trading().configuration.strategies();
    let report_of = |strategy: &Strategy| reports.get(strategy.lease.as_str());
    let mut by_code: [Vec<v1::TradingNote>; 6] = [
        bots::unclaimed_orders(state.desk())
            .map(|(order, position)| unclaimed(state, order, position))
            .collect(),
        strategies().filter_map(|strategy| missing(state, standbys, strategy, report_of(strategy))).collect(),
        strategies()
            .filter(|strategy| bots::is_in_crash_loop(state.desk(), state.elections(), strategy))
            .map(crash_loop)
            .collect(),
        strategies().filter_map(|strategy| cut_off(strategy, report_of(strategy)?)).collect(),
        reports.iter().filter_map(|(lease, report)| unsaved(lease, report)).collect(),
        reports.iter().filter_map(|(lease, report)| differing(standbys, lease, report)).collect(),
    ];

    // Each code has its own limit, so that many problems of one kind hide none of another.
    by_code.iter_mut().for_each(limit_notes);
    by_code.concat()
}

/// Returns the warning for an order that its bot did not save. The next step depends on what the order does
/// now.
fn unclaimed(state: &State, id: OrderId, position: &PositionKey) -> v1::TradingNote {
    let acknowledge = format!("tenure order acknowledge {id} --reason WHY");
    let strategy = position.holder.strategy().map_or("", |strategy| strategy.as_str());

    let (effect, next) = match state.orders().get(id).filter(|order| order.is_open()) {
        Some(order) if cancels::needed_stop(state, order).is_none() => {
            let first = cancels::first_spare(state, order);
            let effect = if first == id { "is open" } else { "is a stop, and an older one must go first" };
            (effect, cancels::forced(first))
        }
        Some(stop) if requests::leaves_room_for_successor(state.desk(), stop) => (
            "is the stop of its position, and must stay until the successor places its own",
            format!(
                "let the successor place its stop; or enter this one in its records, then: {acknowledge}"
            ),
        ),
        Some(_) => (
            "is the only stop of the coins that it locks, so the successor can place none for them",
            format!("enter it in the successor's records, then: {acknowledge}"),
        ),
        // After an acknowledgement alone the successor would enter again, and this part would never get a
        // stop.
        None if status::is_entry_without_stop(state.desk(), id, position) => (
            "has traded, and the position lacks a stop; close it, or enter the trade in the bot's records and acknowledge the order",
            outside::flatten(state, strategy),
        ),
        None => ("has traded; tell the bot of it, unless the trade is undone", acknowledge),
    };
    let what = format!(
        "the bot of {} has missed the answer to order {id}, or has ended before it saved it, so only exits pass there; the order {effect}",
        named(position)
    );
    note(Code::OrdersUnclaimed, id, what, next)
}

/// Returns a warning if the strategy needs a bot and its lease has been free for too long. With a
/// `standbys_min` above 0, it also warns if that bot has stopped.
fn missing(
    state: &State,
    standbys: &Standbys,
    strategy: &Strategy,
    report: Option<&v1::HolderReport>,
) -> Option<v1::TradingNote> {
    let Strategy { id, lease, standbys_min, .. } = strategy;
    // `stopped` has the words with which a bot calls itself stopped. It is empty while the bot trades.
    let stopped = report.map(|report| report.stopped.as_str()).filter(|words| !words.is_empty());

    let cause = match stopped {
        Some(words) if *standbys_min > 0 && bots::needs_bot(state.desk(), strategy) => {
            format!("its bot reports {words:?}")
        }
        None if bots::is_bot_missing(state.desk(), state.elections(), strategy) => {
            format!("its lease {lease} has been free for more than {} s", BOT_MISSING_MS / 1000)
        }
        _ => return None,
    };
    let what = format!("no bot manages the position or the open orders of strategy {id}: {cause}");

    // Such a bot is started already, and its own report names the cure.
    if let Some(unfit) = standby::first_unfit(state, standbys, strategy).filter(|_| stopped.is_none()) {
        let what = format!("{what}; {}", standby::unfitness(&unfit));
        let next = outside::with_flatten(state, id.as_str(), "make that bot fit, or close all");
        return Some(note(Code::BotMissing, id, what, next));
    }

    let next = outside::with_flatten(state, id.as_str(), "start the bot, or close all");
    let next = if stopped.is_none() { outside::unless_bot_has_left(strategy, &next) } else { next };
    Some(note(Code::BotMissing, id, what, next))
}

fn crash_loop(Strategy { id, lease, .. }: &Strategy) -> v1::TradingNote {
    let what = format!(
        "the bots of strategy {id} keep failing: at least {CRASH_LOOP_FAILURES} grants of the lease {lease} have failed or expired within {} minutes",
        CRASH_LOOP_WINDOW_MS / 60_000
    );
    let next = "read the bot's log on its machines; this ends once a bot has run for a minute".into();
    note(Code::BotCrashLoop, id, what, next)
}

/// Returns a warning if the holder's machine has not reached the exchange for at least [`CUT_OFF_MS`].
fn cut_off(strategy: &Strategy, report: &v1::HolderReport) -> Option<v1::TradingNote> {
    let Strategy { id, lease, accounts, .. } = strategy;
    let seconds = report.cut_off_ms.filter(|time_ms| *time_ms >= CUT_OFF_MS)? / 1000;

    let what =
        format!("the machine of the bot of strategy {id} has not reached the exchange for {seconds} s");
    let next = format!("check its network, or: tenure lease hand-over {lease}");

    // The account lets notifications attribute this problem to an outage of its exchange.
    let account = accounts.iter().next().map(ToString::to_string);
    Some(v1::TradingNote { account, ..note(Code::BotCutOff, id, what, next) })
}

fn unsaved(lease: &str, report: &v1::HolderReport) -> Option<v1::TradingNote> {
    let fault = Some(&report.save_fault).filter(|fault| !fault.is_empty())?;
    let what = format!("the state files of lease {lease} are not saved, so only exits pass: {fault}");
    Some(note(Code::StateUnsaved, lease, what, "remove that cause; saving continues by itself".into()))
}

/// Returns a note if a standby would start another bot than the holder has. An update does that on purpose.
fn differing(standbys: &Standbys, lease: &str, report: &v1::HolderReport) -> Option<v1::TradingNote> {
    let own = Some(&report.fingerprint).filter(|own| !own.is_empty())?;
    let differs = |standby: &v1::Standby| !standby.fingerprint.is_empty() && standby.fingerprint != *own;
    let v1::Standby { holder, fingerprint, .. } = standbys.of(lease, None).into_iter().find(differs)?;

    Some(v1::TradingNote {
        is_warning: false,
        code: "standby_differs".into(),
        what: format!("the standby {holder} of lease {lease} has {fingerprint}, but its holder has {own}"),
        next: "give both machines the same configuration and strategy".into(),
        account: None,
        subject: lease.into(),
    })
}

fn note(code: Code, subject: impl ToString, what: String, next: String) -> v1::TradingNote {
    v1::TradingNote {
        is_warning: true,
        code: code.as_str().into(),
        what,
        next,
        account: None,
        subject: subject.to_string(),
    }
}
