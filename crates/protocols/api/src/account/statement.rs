//! Computes the statement of an account for a period.
//!
//! It begins with the sums that the journal has recorded at the end of the period's last trading day. Without
//! such a record, as for today, it begins with the present sums.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use consensus::archive::{JournalExtent, JournalReader, Place};
use consensus::{Archive, ArchiveError};
use domain::desk::journal::{closing_prices, present_sums};
use domain::trading::journal::books::Restore;
use domain::trading::journal::revisions::Revisions;
use domain::trading::journal::spans::Span;
use domain::trading::journal::statement::{Base, PositionResult, Statement};
use domain::trading::journal::{Entry, Kind, Movement};
use domain::trading::{Configuration, Day, Holder, PositionKey, Total, fee_rate};
use domain::{AccountId, Asset, Decimal, Epoch, State, Symbol};
use tonic::Status;
use wire::v1;

use super::books_of;
use crate::faults::RequestErrors;
use crate::order::enums::position_side_to_wire;
use crate::refusal::{Reason, from_archive};

const DAY_MS: i64 = 86_400_000;

/// All that a statement takes from the state, at one moment of it.
pub(super) struct Request {
    account: AccountId,
    period: Range<i64>,
    revision: Option<u32>,
    restores: BTreeMap<Epoch, Restore>,
    configuration: Arc<Configuration>,
    extent: JournalExtent,
    opened_ms: i64,
    /// Whether fills are booked under the wrong name of an asset. Correcting the desk moves them.
    has_misnamed_asset: bool,
    verified_ms: Option<i64>,
    final_ms: i64,
    not_listed: Vec<String>,
    present: Start,
}

/// The sums with which a statement begins.
struct Start {
    base: Base,
    /// The last history file with entries that the base has.
    file: u64,
    /// Empty unless they are the prices at the period's end.
    prices: BTreeMap<Symbol, Decimal>,
}

struct Reader {
    account: AccountId,
    /// No earlier file has an entry by which the base differs from the period.
    first_file: u64,
    base_file: u64,
    statement: Statement,
}

impl Request {
    pub(super) fn of(state: &State, request: &v1::StatementRequest, wall_ms: i64) -> Result<Self, Status> {
        let configuration = state.trading().configuration.clone();
        let mut faults = RequestErrors::default();
        let account: Option<AccountId> = faults.parse("account", &request.account);
        let period = period_of(request, &configuration, wall_ms, &mut faults);
        if request.revision == Some(0) {
            faults.add_error("revision", "must be at least 1");
        }
        faults.into_result(Reason::Invalid)?;

        let account = account.expect("the request has no errors");
        let books = books_of(state, &account)?;
        let base = Base { number: u64::MAX, sums: present_sums(state.desk(), &account) };
        let has_ended = period.end < wall_ms;
        let prices =
            if has_ended { BTreeMap::new() } else { closing_prices(state.desk(), &account, wall_ms) };
        let has_misnamed_asset = state.trading().misnamed_assets(&account).is_some();
        Ok(Self {
            period,
            revision: request.revision,
            restores: books.restores.clone(),
            configuration,
            extent: JournalExtent::of(state),
            opened_ms: books.opened_ms,
            has_misnamed_asset,
            verified_ms: books.verified_ms(),
            final_ms: books.final_ms,
            not_listed: books
                .compared
                .iter()
                .flat_map(|it| &it.not_listed)
                .map(ToString::to_string)
                .collect(),
            present: Start { base, file: u64::MAX, prices },
            account,
        })
    }

    pub(super) async fn answer(self, archive: &Arc<Archive>) -> Result<v1::Statement, Status> {
        let closing = self.closing_of_last_day(archive).await.map_err(|error| from_archive(&error))?;
        let start = closing.as_ref().unwrap_or(&self.present);

        let revisions = Revisions::new(self.period.end, &self.restores, self.revision);
        let reader = Reader {
            account: self.account.clone(),
            first_file: self.extent.first_file_from(self.period.start),
            base_file: start.file,
            statement: Statement::new(self.period.start, self.period.end, start.base.clone(), revisions),
        };
        let read = archive.read_journal(&self.extent, reader).await;
        let statement = read.map_err(|error| from_archive(&error))?.statement;

        let found = statement.revisions.number;
        match self.revision.filter(|wanted| *wanted != found) {
            Some(_) if self.restores.is_empty() => Err(Reason::Invalid
                .status(format!("revision: must be at most {found}, the latest of this statement"))),
            Some(wanted) => Err(Reason::Invalid.status(format!(
                "revision: {wanted} does not exist yet, or was lost in a restore; the nearest is {found}"
            ))),
            None => Ok(self.to_wire(&statement, &start.prices)),
        }
    }

    async fn closing_of_last_day(&self, archive: &Arc<Archive>) -> Result<Option<Start>, ArchiveError> {
        let last_day = self.configuration.day_at(self.period.end.saturating_sub(1));
        let end_ms = self.configuration.start_of(Day(last_day.0 + 1));
        let is_closing = |entry: &Entry| matches!(entry.movement, Movement::Closing(_));
        let found = archive
            .entries(&self.extent, &self.account, end_ms..end_ms.saturating_add(1), is_closing)
            .await?;

        Ok(found.into_iter().find_map(|(place, entry)| {
            let Movement::Closing(closing) = entry.movement else { return None };
            let prices = if end_ms == self.period.end { closing.prices } else { BTreeMap::new() };
            Some(Start { base: Base { number: entry.number, sums: closing.sums }, file: place.file, prices })
        }))
    }

    fn to_wire(&self, statement: &Statement, prices: &BTreeMap<Symbol, Decimal>) -> v1::Statement {
        let moved = statement.movements.keys().map(|(asset, _)| asset);
        let assets = BTreeSet::from_iter(statement.closing.balances.keys().chain(moved));
        let positions = BTreeSet::from_iter(statement.closing.lots.keys().chain(statement.results.keys()));

        v1::Statement {
            account: self.account.to_string(),
            from_ms: statement.from_ms,
            to_ms: statement.to_ms,
            is_final: self.opened_ms < statement.to_ms
                && !self.has_misnamed_asset
                && self.verified_ms.min(Some(self.final_ms)) >= Some(statement.to_ms),
            revision: statement.revisions.number,
            corrections: statement.revisions.corrections.values().copied().collect(),
            opened_ms: self.opened_ms,
            verified_ms: self.verified_ms,
            not_listed: self.not_listed.clone(),
            cost_method: "moving average".into(),
            balances: assets.into_iter().map(|asset| balance_of(statement, asset)).collect(),
            strategies: positions.into_iter().map(|key| self.position_of(statement, key, prices)).collect(),
        }
    }

    fn position_of(
        &self,
        statement: &Statement,
        key: &PositionKey,
        prices: &BTreeMap<Symbol, Decimal>,
    ) -> v1::StatementPosition {
        let lot = statement.closing.lots.get(key).copied().unwrap_or_default();
        let PositionResult { realized, mut fees, base_fee_value, funding } =
            statement.results.get(key).cloned().unwrap_or_default();
        let instrument = self.configuration.instrument_of(&key.account, &key.symbol);
        let price = prices.get(&key.symbol).copied();

        // What is left of the fees is in a third asset.
        let mut own_fees = Total::ZERO;
        if let Some(instrument) = instrument {
            own_fees = fees.remove(&instrument.quote).unwrap_or_default().plus(base_fee_value);
            fees.retain(|asset, _| Some(asset) != instrument.held_asset());
        }
        let other_fee = |(asset, amount): (Asset, Total)| {
            let venue = self.configuration.venue_of(&key.account).zip(instrument);
            let rate = venue.and_then(|(venue, it)| {
                fee_rate(venue, &asset, &it.quote, |symbol| prices.get(symbol).copied())
            });
            let value = rate.map(|rate| amount.times(rate).to_string());
            v1::StatementFee { asset: asset.to_string(), amount: amount.to_string(), value }
        };

        let average = lot.average().zip(instrument).and_then(|(cost, it)| cost.divided_by(it.contract_size));
        let worth =
            instrument.zip(price).map(|(instrument, price)| lot.quantity.times(instrument.unit_price(price)));
        v1::StatementPosition {
            strategy: key.holder.strategy().map(ToString::to_string),
            source: match key.holder {
                Holder::ByHand => Some("by-hand".into()),
                Holder::Restored => Some("restored".into()),
                Holder::Strategy(_) => None,
            },
            symbol: key.symbol.to_string(),
            position_side: position_side_to_wire(key.position_side).into(),
            quote: instrument.map(|instrument| instrument.quote.to_string()),
            quantity: lot.quantity.to_string(),
            average_price: average.map(|price| Total::from(price).to_string()),
            closing_price: price.map(|price| price.to_string()),
            unrealized_profit: worth.map(|worth| worth.minus(lot.cost).to_string()),
            realized_profit: realized.to_string(),
            fees: own_fees.to_string(),
            funding: funding.to_string(),
            other_fees: fees.into_iter().map(other_fee).collect(),
        }
    }
}

impl JournalReader for Reader {
    fn needs(&self, file: u64, span: Span) -> bool {
        // After the base, only a late entry matters.
        file >= self.first_file && (file <= self.base_file || span.first_ms < self.statement.to_ms)
    }

    fn add(&mut self, place: Place, entry: &Entry) {
        if entry.account == self.account {
            self.statement.add(place.serial, entry);
        }
    }
}

/// Returns the period of a request: a trading day, or the times that it names.
fn period_of(
    request: &v1::StatementRequest,
    configuration: &Configuration,
    wall_ms: i64,
    faults: &mut RequestErrors,
) -> Range<i64> {
    if request.from_ms.is_some() || request.to_ms.is_some() {
        let period = request.from_ms.unwrap_or(0)..request.to_ms.unwrap_or(wall_ms);
        if !request.day.is_empty() {
            faults.add_error("day", "must be left out with `from` or `to`");
        }
        if period.is_empty() {
            faults.add_error("from", "must be before `to`, which is now unless it is given");
        }
        return period;
    }

    let day = match date_of(&request.day) {
        Some(day) => day,
        None if request.day.is_empty() => configuration.day_at(wall_ms),
        None => {
            faults.add_error("day", "must be a date of the calendar since 1970, such as 2026-12-01");
            Day::default()
        }
    };
    if day > configuration.day_at(wall_ms) {
        faults.add_error("day", "must not be after today");
    }
    configuration.start_of(day)..configuration.start_of(Day(day.0 + 1))
}

/// Parses a date without a time.
fn date_of(text: &str) -> Option<Day> {
    let midnight = text::parse_time(text).filter(|_| !text.contains([' ', 'T', 't']))?;
    Some(Day(text::unix_ms(midnight) / DAY_MS))
}

fn balance_of(statement: &Statement, asset: &Asset) -> v1::StatementBalance {
    let text_of = |amount: Option<&Total>| amount.copied().unwrap_or_default().to_string();
    let moved = |kind| text_of(statement.movements.get(&(asset.clone(), kind)));
    v1::StatementBalance {
        asset: asset.to_string(),
        opening: statement.opening(asset).to_string(),
        trades: moved(Kind::Trade),
        fees: moved(Kind::Fee),
        funding: moved(Kind::Funding),
        transfers: moved(Kind::Transfer),
        suspense: moved(Kind::Suspense),
        assignments: moved(Kind::Assignment),
        closing: text_of(statement.closing.balances.get(asset)),
        open_suspense: text_of(statement.closing.suspense.get(asset)),
    }
}
