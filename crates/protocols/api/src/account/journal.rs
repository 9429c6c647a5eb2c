//! Pages of the journal, by the exchange's time.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use consensus::Archive;
use consensus::archive::{JournalExtent, JournalReader, Place};
use domain::AccountId;
use domain::limits::TRADE_TIME_SKEW_MS_MAX;
use domain::trading::journal::row::{Row, Unit};
use domain::trading::journal::spans::Span;
use domain::trading::journal::{Entry, Movement};
use tonic::Status;
use wire::v1;

use crate::faults::RequestErrors;
use crate::limits::JOURNAL_PAGE_ENTRIES;
use crate::order::enums::{position_side_to_wire, side_to_wire};
use crate::refusal::{Reason, from_archive};

/// The place of an entry in an export: its time, and then its number.
type Cursor = (i64, u64);

/// The first entries after a cursor. It keeps one more than a page, which shows that another page follows.
pub(super) struct Page {
    pub(super) account: Option<AccountId>,
    period: Range<i64>,
    after: Option<Cursor>,
    entries: BTreeMap<Cursor, Entry>,
}

impl Page {
    pub(super) fn of(request: &v1::JournalRequest) -> Result<Self, Status> {
        let mut faults = RequestErrors::default();
        let account = faults.filter("account", &request.account);
        let after = parse_cursor(&request.page);
        if after.is_none() && !request.page.is_empty() {
            faults.add_error("page", "must be the next_page of the answer before, or empty");
        }

        let (from_ms, to_ms) = (request.from_ms.unwrap_or(i64::MIN), request.to_ms.unwrap_or(i64::MAX));
        if from_ms > to_ms {
            faults.add_error("from", "must not be after `to`");
        }
        faults.into_result(Reason::Invalid)?;

        let from_ms = after.map_or(from_ms, |(at_ms, _)| at_ms.max(from_ms));
        Ok(Self { account, period: from_ms..to_ms, after, entries: BTreeMap::new() })
    }

    pub(super) async fn read(
        self,
        archive: &Arc<Archive>,
        extent: &JournalExtent,
    ) -> Result<v1::JournalResponse, Status> {
        let mut entries =
            archive.read_journal(extent, self).await.map_err(|error| from_archive(&error))?.entries;
        let has_more = entries.len() > JOURNAL_PAGE_ENTRIES && entries.pop_last().is_some();
        let last = entries.last_key_value().filter(|_| has_more);
        let next_page = last.map(|((at_ms, number), _)| format!("{at_ms}:{number}")).unwrap_or_default();

        let originals = originals(archive, extent, entries.values()).await?;
        let rows = entries.values().flat_map(|entry| rows_of(entry, originals.get(&entry.number).copied()));
        Ok(v1::JournalResponse { header: None, rows: rows.collect(), next_page })
    }
}

impl JournalReader for Page {
    fn needs(&self, _: u64, span: Span) -> bool {
        // Once the page is full, only an earlier entry can change it.
        let last = self.entries.last_key_value().filter(|_| self.entries.len() > JOURNAL_PAGE_ENTRIES);
        let to_ms = last.map_or(self.period.end, |((at_ms, _), _)| *at_ms);
        span.overlaps(self.period.start, to_ms)
    }

    fn add(&mut self, _: Place, entry: &Entry) {
        let cursor = (entry.at_ms(), entry.number);
        let is_of_account = self.account.as_ref().is_none_or(|account| *account == entry.account);
        if !is_of_account || !self.period.contains(&cursor.0) || Some(cursor) <= self.after {
            return;
        }

        self.entries.insert(cursor, entry.clone());
        if self.entries.len() > JOURNAL_PAGE_ENTRIES + 1 {
            self.entries.pop_last();
        }
    }
}

fn parse_cursor(text: &str) -> Option<Cursor> {
    let (at_ms, number) = text.split_once(':')?;
    at_ms.parse().ok().zip(number.parse().ok())
}

/// Returns for each reversal among these entries the number of the entry that it takes back: the last one
/// before it that it cancels. The fast path does not know that number when it books a reversal.
async fn originals(
    archive: &Arc<Archive>,
    extent: &JournalExtent,
    entries: impl Iterator<Item = &Entry>,
) -> Result<BTreeMap<u64, u64>, Status> {
    let mut by_account: BTreeMap<&AccountId, Vec<&Entry>> = BTreeMap::new();
    for reversal in entries.filter(|entry| entry.movement.is_reversal()) {
        by_account.entry(&reversal.account).or_default().push(reversal);
    }

    let mut originals = BTreeMap::new();
    for (account, reversals) in by_account {
        // The entries of a page are sorted by time.
        let from_ms = reversals[0].at_ms().saturating_sub(TRADE_TIME_SKEW_MS_MAX);
        let to_ms = reversals[reversals.len() - 1].at_ms().saturating_add(TRADE_TIME_SKEW_MS_MAX + 1);
        let movements = Vec::from_iter(reversals.iter().map(|reversal| reversal.movement.clone()));
        let is_canceled =
            move |entry: &Entry| movements.iter().any(|reversal| reversal.cancels(&entry.movement));
        let candidates = archive.entries(extent, account, from_ms..to_ms, is_canceled).await;
        let candidates = candidates.map_err(|error| from_archive(&error))?;

        for reversal in reversals {
            let mut earlier =
                candidates.iter().map(|(_, entry)| entry).filter(|entry| entry.number < reversal.number);
            let original = earlier.rfind(|entry| reversal.movement.cancels(&entry.movement));
            originals.extend(original.map(|original| (reversal.number, original.number)));
        }
    }
    Ok(originals)
}

/// Converts the rows of an entry. A reversal has the same rows as its `original`, in the same order.
fn rows_of(entry: &Entry, original: Option<u64>) -> impl Iterator<Item = v1::JournalRow> {
    let details = details_of(entry);
    (0..).zip(entry.movement.rows()).map(move |(index, Row { kind, unit, amount, position })| {
        v1::JournalRow {
            number: entry.number + index,
            entry: entry.number,
            reverses: original.map(|original| original + index),
            at_ms: entry.at_ms(),
            booked_ms: entry.booked_ms,
            account: entry.account.to_string(),
            kind: kind.to_string(),
            asset: unit.to_string(),
            is_contract: matches!(unit, Unit::Contract(_)),
            amount: amount.to_string(),
            strategy: position.and_then(|position| position.holder.strategy()).map(ToString::to_string),
            position_side: position
                .map(|position| position_side_to_wire(position.position_side))
                .unwrap_or_default()
                .into(),
            ..details.clone()
        }
    })
}

/// Returns the fields that all rows of an entry share, and that depend on its movement.
fn details_of(entry: &Entry) -> v1::JournalRow {
    match &entry.movement {
        Movement::Trade(booked) => {
            let execution = &booked.trade.change.execution;
            v1::JournalRow {
                symbol: Some(execution.key.symbol.to_string()),
                exchange_id: booked.trade.change.fill.as_ref().map(|key| key.trade.to_string()),
                order_id: booked.trade.order.map(|order| order.0.0),
                side: side_to_wire(execution.side).into(),
                quantity: Some(execution.quantity.to_string()),
                price: Some(execution.price.to_string()),
                ..v1::JournalRow::default()
            }
        }
        Movement::Payment(booked) => v1::JournalRow {
            symbol: booked.payment.income.symbol.as_ref().map(ToString::to_string),
            exchange_id: Some(booked.payment.income.id.to_string()),
            ..v1::JournalRow::default()
        },
        Movement::Position(change) => v1::JournalRow {
            symbol: Some(change.position.symbol.to_string()),
            quantity: Some(change.effect.quantity.absolute().to_string()),
            price: Some(change.price.to_string()),
            ..v1::JournalRow::default()
        },
        Movement::Balance(_) | Movement::Closing(_) => v1::JournalRow::default(),
    }
}
