//! Commands of the scripts in `tests/desk_log` on the journal of `main`.
//!
//! | command | meaning |
//! |---|---|
//! | `journal assign by_hand\|restored [ORDER…] [to=S]` | gives those trades in BTCUSDT, or those of these orders, to a strategy, by default `mm` |
//! | `journal verified MS [wallet]` | records that BTCUSDT, or the wallet, is verified up to this time |
//! | `journal compared MS [ASSET]` | records a comparison of the totals, in which this asset differs |
//! | `show journal` | prints its rows |
//! | `show statement`, `show first_revision` | prints the statement of the time from 1000 to 5000 ms |

use domain::desk::journal::present_sums;
use domain::orders::{OrderId, PositionSide};
use domain::trading::Unassigned;
use domain::trading::command::TradingAction;
use domain::trading::journal::command::{Assignment, Selection};
use domain::trading::journal::progress::Compared;
use domain::trading::journal::revisions::Revisions;
use domain::trading::journal::statement::{Base, Statement};
use domain::trading::journal::{Entry, JournalAction, List, Movement, Verified};
use domain::{Audit, HistoryEvent, Serial, State};
use goldenscript::ArgumentConsumer;

use crate::desk::name;
use crate::desk_log::next;
use crate::words::Result;

pub(crate) fn action(
    state: &State,
    args: &mut ArgumentConsumer<'_>,
    audit: Box<Audit>,
) -> Result<TradingAction> {
    let action = match next(args)? {
        "assign" => {
            let from = if next(args)? == "restored" { Unassigned::Restored } else { Unassigned::ByHand };
            let assignment = Assignment {
                symbol: name("BTCUSDT"),
                position_side: PositionSide::Both,
                from,
                to: name(args.take_key("to").unwrap_or("mm")),
                selection: selection(state, args)?,
            };
            JournalAction::Assign { assignment, audit }
        }
        "compared" => {
            let venue_ms = next(args)?.parse()?;
            let compared = Compared {
                not_listed: Default::default(),
                venue_ms,
                wall_ms: venue_ms,
                valid_ms: 60_000,
                pending_assets: next(args).ok().map(name).into_iter().collect(),
                pending_symbols: [].into(),
            };
            JournalAction::Compared { compared, ends_run: None }
        }
        "verified" => JournalAction::Verified(Box::new(Verified {
            from_ms: 0,
            to_ms: next(args)?.parse()?,
            list: if next(args).is_ok() { List::Wallet } else { List::Trades(name("BTCUSDT")) },
            read_at: Serial(u64::MAX),
            trades: Vec::new(),
            payments: Vec::new(),
            event_only: [].into(),
            doubt: None,
            run: None,
        })),
        other => return Err(format!("unknown argument: {other}").into()),
    };
    Ok(TradingAction::Journal { account: name("main"), action })
}

/// Selects the entries of the orders that the remaining arguments name.
fn selection(state: &State, args: &mut ArgumentConsumer<'_>) -> Result<Option<Selection>> {
    let mut orders = Vec::new();
    while let Ok(order) = next(args) {
        orders.push(Some(OrderId(Serial(order.parse()?))));
    }

    let trades = entries(state).filter_map(|(_, entry)| match &entry.movement {
        Movement::Trade(booked) if orders.contains(&booked.trade.order) => Some(booked.trade.clone()),
        _ => None,
    });
    let trades = Vec::from_iter(trades);
    Ok((!trades.is_empty()).then_some(Selection { read_at: state.serial(), trades }))
}

pub(crate) fn rows(state: &State) -> Vec<String> {
    let mut lines = Vec::new();
    for (_, entry) in entries(state) {
        for (number, row) in (entry.number..).zip(entry.movement.rows()) {
            let holder =
                row.position.map(|position| format!(" of {:?}", position.holder)).unwrap_or_default();
            let reversal = if entry.movement.is_reversal() { ", a reversal" } else { "" };
            lines.push(format!(
                "{number} at {}: {} {} {}{holder}{reversal}",
                entry.at_ms(),
                row.kind,
                row.amount,
                row.unit
            ));
        }
    }
    lines
}

pub(crate) fn statement(state: &State, revision: Option<u32>) -> Vec<String> {
    let base = Base { number: u64::MAX, sums: present_sums(state.desk(), &name("main")) };
    let revisions =
        Revisions::new(5_000, &state.trading().books().journals()[&name("main")].restores, revision);
    let mut statement = Statement::new(1_000, 5_000, base, revisions);
    entries(state).for_each(|(serial, entry)| statement.add(serial, entry));

    let mut lines = vec![format!("revision {}", statement.revisions.number)];
    for (asset, closing) in &statement.closing.balances {
        let suspense = statement.closing.suspense.get(asset).map(|sum| format!(", {sum} of it suspense"));
        lines.push(format!(
            "{asset}: from {} to {closing}{}",
            statement.opening(asset),
            suspense.unwrap_or_default()
        ));
    }
    for (key, result) in &statement.results {
        let lot = statement.closing.lots.get(key).copied().unwrap_or_default();
        let (holder, fees) = (&key.holder, &result.fees);
        lines.push(format!(
            "{holder:?}: {} for {}, realised {}, fees {fees:?}",
            lot.quantity, lot.cost, result.realized
        ));
    }
    lines
}

pub(crate) fn entries(state: &State) -> impl Iterator<Item = (Serial, &Entry)> {
    state.history().tail().iter().flat_map(|record| {
        let entries = if let HistoryEvent::Journal(entries) = &record.event { &entries[..] } else { &[] };
        entries.iter().map(|entry| (record.serial, entry))
    })
}

/// Returns whether the last comparison of the totals counts a second after it was made.
pub(crate) fn agreement(state: &State) -> Option<String> {
    let compared = state.trading().books().journals()[&name("main")].compared.as_ref()?;
    Some(if compared.is_stale(compared.wall_ms + 1_000) { "stale" } else { "current" }.into())
}
