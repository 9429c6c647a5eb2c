//! Coverage of a run: the commands that were committed, and the reasons for which calls were refused.
//!
//! Both lists name everything that exists, also with a count of 0, so that `cargo xtask sim` can report what
//! no seed has reached. They belong to the process, which makes one run. No checker relies on them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use api::{Reason, all_reasons, reason_of};
use consensus::Replica;
use domain::Action;
use domain::orders::command::OrderAction;
use domain::trading::command::TradingAction;
use futures_util::StreamExt;
use parking_lot::Mutex;
use tokio::time::sleep;
use wire::Payload;

/// Pause between two reads of the log. Entries that are purged in between are not counted.
const READ_PAUSE: Duration = Duration::from_millis(100);

static COVERAGE: Mutex<Coverage> =
    Mutex::new(Coverage { commands: BTreeMap::new(), reasons: BTreeMap::new(), counted_index: 0 });

struct Coverage {
    commands: BTreeMap<&'static str, u64>,
    reasons: BTreeMap<String, u64>,
    /// Index of the last entry whose commands were counted.
    counted_index: u64,
}

/// Returns the number of committed commands of each kind.
pub(crate) fn commands() -> BTreeMap<&'static str, u64> {
    let coverage = COVERAGE.lock();
    let names = [ACTIONS, ORDER_ACTIONS, TRADING_ACTIONS].concat();
    names.into_iter().map(|name| (name, coverage.commands.get(name).copied().unwrap_or(0))).collect()
}

/// Returns the number of gRPC calls that were refused for each reason.
pub(crate) fn reasons() -> BTreeMap<&'static str, u64> {
    let coverage = COVERAGE.lock();
    let names = Reason::ALL.map(Reason::name);
    names.into_iter().map(|name| (name, coverage.reasons.get(name).copied().unwrap_or(0))).collect()
}

/// Counts the reasons of a refused call.
pub(crate) fn count_refusal(status: &tonic::Status) {
    let mut names: BTreeSet<String> = all_reasons(status).into_iter().map(|(name, _)| name).collect();
    names.extend(reason_of(status).map(|reason| reason.name().to_owned()));

    let mut coverage = COVERAGE.lock();
    for name in names {
        *coverage.reasons.entry(name).or_default() += 1;
    }
}

/// Counts the commands in a node's log while it leads. Never returns.
pub(crate) async fn count_commands(replica: Replica) {
    loop {
        sleep(READ_PAUSE).await;
        // Only a leader has a timestamp for new entries.
        if replica.stamp().is_none() {
            continue;
        }

        let first = (COVERAGE.lock().counted_index + 1).max(replica.first_log_index());
        let mut batches = replica.committed_log(first, u64::MAX);
        while let Some(Ok(entries)) = batches.next().await {
            for entry in entries {
                count_entry(entry.index, &entry.payload);
            }
        }
    }
}

fn count_entry(index: u64, payload: &[u8]) {
    let mut coverage = COVERAGE.lock();
    // A deposed leader may read the same entries as its successor.
    if index <= coverage.counted_index {
        return;
    }
    coverage.counted_index = index;

    let mut count = |name| *coverage.commands.entry(name).or_default() += 1;
    match wire::decode_payload(payload) {
        Ok(Payload::Batch { commands, .. }) => {
            for command in &commands {
                count(action_name(&command.action));
                if let Action::Transaction { actions, .. } = &command.action {
                    actions.iter().map(action_name).for_each(&mut count);
                }
            }
        }
        Ok(Payload::Membership(_)) => count("Members"),
        Ok(Payload::Blank) | Err(_) => {}
    }
}

/// Defines the list of an enum's variants and the function that names one. The `match` keeps the list
/// complete.
macro_rules! names {
    ($list:ident, $function:ident, $type:ident, $prefix:literal, [$($variant:ident),+] $(, $nested:pat => $name:expr)*) => {
        const $list: &[&str] = &[$(concat!($prefix, stringify!($variant))),+];

        fn $function(action: &$type) -> &'static str {
            match action {
                $($type::$variant { .. } => concat!($prefix, stringify!($variant)),)+
                $($nested => $name,)*
            }
        }
    };
}

names! {
    ACTIONS, action_name, Action, "",
    [
        Tick, Set, SetMany, Remove, Take, Expire, Touch, Increment, Copy, Alter, MoveElement, Flush, Acquire, Renew, Release,
        Publish, LoadScript, FlushScripts, Transaction, Bot, Access, Election, Members, ReserveNode, RecordTenure, RecordClock, RecordJob,
        RecordDecision, RecordDiskLow, AcceptFewerVoters, Checkpoint, ReportDigest, Audit, RaiseLevel, BeginEpoch
    ],
    Action::Order(action) => order_action_name(action),
    Action::Trading(action) => trading_action_name(action)
}

names! { ORDER_ACTIONS, order_action_name, OrderAction, "Order::", [Submit, SubmitOco, Cancel, Replace, Amend, Close, StopStep, StandIn, Report, Resolve, Adopt] }

names! {
    TRADING_ACTIONS, trading_action_name, TradingAction, "Trading::",
    [
        Configure, SetKillSwitch, KillAndCancel, AdvanceMassCancel, SetMode, SetBreaker, TurnBreaker, RecordLedger, RecordPrice,
        RecordPrices, Journal, EngageDelayed, CountRejection, Suspend, Resume, RecordReads, RecordGaps, RecordLoss,
        RecordReconciled, SetBlock, RecordBalance, AcceptFinding, AdjustPosition, AcknowledgeLostStop, RollDay, SetDay, RecordFutures, EndFlatten
    ]
}
