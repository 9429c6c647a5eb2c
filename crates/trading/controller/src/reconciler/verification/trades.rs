//! The pass over the trades of one symbol. It verifies a page at a time, so its memory does not depend on the
//! length of its period, and a failure loses no more than a page.

use domain::limits::CORRECTIONS_MAX;
use domain::trading::execution::ExecutionChange;
use domain::trading::journal::comparison::{Difference, Differences, Period, compare_trades};
use domain::trading::journal::{Movement, Trade, Verified};
use domain::trading::{Holder, PositionKey};
use domain::{Serial, Symbol};
use venue::{ReadError, ReadKind, Trades, TradesFrom};

use super::Verifier;
use super::schedule::Pass;
use crate::reconciler::local_error;

/// The rows that a pass has read, and still needs.
#[derive(Default)]
struct Listed {
    rows: Vec<venue::Trade>,
    has_unreadable: bool,
}

impl Verifier<'_> {
    pub(super) async fn verify_trades(&self, symbol: &Symbol, pass: &Pass) -> Result<(), ReadError> {
        let mut rest = pass.period;
        let mut from = TradesFrom::Time(rest.listed().start);
        let mut listed = Listed::default();
        loop {
            let reservation = self.until_room_for(ReadKind::Trades, pass).await?;
            let page = self.reconciler.query_uncounted(self.handle.adapter.trades(symbol, &from)).await?;
            drop(reservation);

            // An exchange that does not know the symbol lists nothing.
            let Trades { trades, read_to, has_more, unreadable, .. } = page.unwrap_or_default();
            listed.has_unreadable |= unreadable > 0;
            listed.rows.extend(trades);

            // The next page can have further trades of the last millisecond.
            let last_ms = listed.rows.last().and_then(|row| row.fill.venue_ms).unwrap_or(rest.from_ms);
            let next_page = read_to.filter(|_| has_more && last_ms < rest.to_ms);
            let period = Period { to_ms: if next_page.is_some() { last_ms } else { rest.to_ms }, ..rest };
            if next_page.is_none() || period.from_ms < period.to_ms {
                self.verify_page(symbol, pass, period, &listed).await?;
                rest.from_ms = period.to_ms;
                listed.rows.retain(|row| row.fill.venue_ms >= Some(rest.listed().start));
                listed.has_unreadable = false;
            }

            let Some(cursor) = next_page else { return Ok(()) };
            from = TradesFrom::After(cursor);
        }
    }

    /// Makes the journal equal to the `listed` rows in a period, and logs that.
    async fn verify_page(
        &self,
        symbol: &Symbol,
        pass: &Pass,
        period: Period,
        listed: &Listed,
    ) -> Result<(), ReadError> {
        let rows = Vec::from_iter(listed.rows.iter().filter_map(|row| self.as_trade(symbol, row)));
        let has_unreadable = listed.has_unreadable || rows.len() < listed.rows.len();

        let (mut read_at, mut differences) = self.compare_page(pass, period, &rows).await?;
        let for_fast_path = self.rows_for_fast_path(&differences.corrections, &listed.rows);
        if !for_fast_path.is_empty() {
            self.reconciler.record_trades(symbol, for_fast_path).await?;
            (read_at, differences) = self.compare_page(pass, period, &rows).await?;
        }

        // A period is verified only by a comparison that finds nothing to correct.
        while !differences.corrections.is_empty() {
            let left = differences.corrections.iter().map(Difference::entries).sum::<usize>();
            differences.corrections.truncate(CORRECTIONS_MAX);
            let trades = self.corrections(symbol, differences.corrections).await?;
            self.record_verified(Verified { trades, ..pass.verified(period, read_at, None) }).await?;

            (read_at, differences) = self.compare_page(pass, period, &rows).await?;
            if differences.corrections.iter().map(Difference::entries).sum::<usize>() >= left {
                return Err(local_error("the journal has changed while it was being corrected"));
            }
        }

        let doubt = pass.doubt(period, &differences.unlisted_ms, has_unreadable)?;
        self.record_verified(pass.verified(period, read_at, doubt)).await
    }

    /// Compares the journal with the rows. Also returns the serial at which it was read.
    async fn compare_page(
        &self,
        pass: &Pass,
        period: Period,
        rows: &[Trade],
    ) -> Result<(Serial, Differences<Difference>), ReadError> {
        let journaled = self.read_journaled(&pass.list, period).await?;
        let trades = journaled.movements.into_iter().filter_map(|movement| match movement {
            Movement::Trade(booked) => Some(booked.trade),
            _ => None,
        });
        Ok((journaled.read_at, compare_trades(&Vec::from_iter(trades), rows, period)))
    }

    /// Converts a row of the exchange to a trade of no strategy; `None` if it lacks its side or its time.
    fn as_trade(&self, symbol: &Symbol, row: &venue::Trade) -> Option<Trade> {
        let position = PositionKey {
            account: self.handle.account.clone(),
            symbol: symbol.clone(),
            position_side: row.position_side,
            holder: Holder::ByHand,
        };
        let fill = (row.key.clone(), row.fill.clone());
        let change = ExecutionChange::new(position, self.handle.adapter.market(), row.side?, fill);
        Some(Trade { venue_ms: row.fill.venue_ms?, change, order: None })
    }
}
