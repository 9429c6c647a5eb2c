//! The longest time for which a row of each account has waited for its verification in a period.

use std::ops::Range;

use domain::limits::DELAY_DAYS_MAX;
use domain::trading::Trading;
use domain::trading::journal::Books;
use domain::trading::journal::progress::Delay;
use wire::v1;

pub(super) fn delays(trading: &Trading, period: &Range<i64>, now_ms: i64) -> Vec<v1::VerificationDelays> {
    let days = trading.configuration.day_at(period.start)..=trading.configuration.day_at(period.end);

    let mut rows = Vec::new();
    for (account, books) in trading.books().journals() {
        let ended = books.delays.range(days.clone()).map(|(_, delay)| *delay);
        let (mut within, outside): (Vec<_>, Vec<_>) = ended.partition(|delay| period.contains(&delay.to_ms));
        within.extend(books.present_delay(period.end.min(now_ms)));

        let followed_ms = trading.books().balances_of(account).map_or(books.opened_ms, |it| it.opened_ms);
        rows.push(v1::VerificationDelays {
            account: account.to_string(),
            longest_ms: longest_ms(&within),
            uncertain_ms: longest_ms(&outside),
            incomplete: recorded_since_ms(books) > period.start.max(followed_ms),
        });
    }
    rows
}

fn longest_ms(delays: &[Delay]) -> u64 {
    delays.iter().map(|delay| delay.length_ms()).max().unwrap_or_default()
}

/// Returns the time before which the waits were not recorded, or may have been dropped.
fn recorded_since_ms(books: &Books) -> i64 {
    let oldest = books.delays.values().next().filter(|_| books.delays.len() == DELAY_DAYS_MAX);
    oldest.map_or(books.opened_ms, |delay| delay.to_ms)
}
