//! The pass over the income of a futures account, a page at a time.

use domain::limits::CORRECTIONS_MAX;
use domain::trading::futures::income::Income;
use domain::trading::journal::comparison::{Period, compare_payments};
use domain::trading::journal::{Movement, Verified};
use venue::{IncomePage, ReadError, ReadKind};

use super::Verifier;
use super::schedule::Pass;

impl Verifier<'_> {
    pub(super) async fn verify_income(&self, pass: &Pass) -> Result<(), ReadError> {
        let mut rest = pass.period;
        let mut page_ms = rest.listed().start;
        let mut listed: Vec<Income> = Vec::new();
        let mut has_unreadable = false;
        loop {
            let reservation = self.until_room_for(ReadKind::Income, pass).await?;
            let IncomePage { income, next_ms, unreadable, .. } =
                self.reconciler.query_uncounted(self.handle.adapter.income(page_ms)).await?;
            drop(reservation);

            // Pages overlap.
            has_unreadable |= unreadable > 0;
            for row in income {
                if !listed.contains(&row) {
                    listed.push(row);
                }
            }

            let next_ms = next_ms.filter(|next_ms| *next_ms < rest.to_ms);
            let period = Period { to_ms: next_ms.unwrap_or(rest.to_ms), ..rest };
            if next_ms.is_none() || period.from_ms < period.to_ms {
                self.verify_payments(pass, period, &listed, std::mem::take(&mut has_unreadable)).await?;
                rest.from_ms = period.to_ms;
                listed.retain(|row| row.venue_ms >= rest.listed().start);
            }

            let Some(next_ms) = next_ms else { return Ok(()) };
            page_ms = next_ms;
        }
    }

    /// Makes the journal equal to the `listed` rows in a period, and logs that.
    async fn verify_payments(
        &self,
        pass: &Pass,
        period: Period,
        listed: &[Income],
        has_unreadable: bool,
    ) -> Result<(), ReadError> {
        self.reconciler.record_futures(self.reconciler.new_income(listed.to_vec())).await?;

        loop {
            let journaled = self.read_journaled(&pass.list, period).await?;
            let payments = journaled.movements.into_iter().filter_map(|movement| match movement {
                Movement::Payment(booked) => Some(booked.payment),
                _ => None,
            });
            let mut differences = compare_payments(&Vec::from_iter(payments), listed, period);

            // A period is verified only by a comparison that finds nothing to correct.
            if differences.corrections.is_empty() {
                let doubt = pass.doubt(period, &differences.unlisted_ms, has_unreadable)?;
                return self.record_verified(pass.verified(period, journaled.read_at, doubt)).await;
            }

            differences.corrections.truncate(CORRECTIONS_MAX);
            let verified = pass.verified(period, journaled.read_at, None);
            self.record_verified(Verified { payments: differences.corrections, ..verified }).await?;
        }
    }
}
