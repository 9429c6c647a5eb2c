//! Formats the results in words and figures, for the terminal and for the picture.

use std::fmt::Write;

use super::judge::{Side, Verdict, length};
use super::trial::Trial;

/// Row of the report: its label, and a function that formats the value for a system.
type Row = (&'static str, fn(&Verdict) -> String);

const ROWS: [Row; 5] = [
    ("two holders of one lock", two_holders),
    ("acknowledged writes", |verdict| thousands(verdict.acknowledged)),
    ("  of them lost", |verdict| thousands(verdict.lost.len())),
    ("time without service, cut off", |verdict| no_service(&verdict.cut_off)),
    ("time without service, other side", |verdict| no_service(&verdict.others)),
];

/// Returns a table with a column for each system.
pub(super) fn table(trials: &[Trial]) -> String {
    let mut table = String::new();
    let mut row = |label: &str, cells: Vec<String>| {
        let cells: String = cells.iter().map(|cell| format!("{cell:<30}")).collect();
        let _ = writeln!(table, "{}", format!("{label:<36}{cells}").trim_end());
    };
    row("", trials.iter().map(|trial| trial.system.clone()).collect());
    for (label, format_cell) in ROWS {
        row(label, trials.iter().map(|trial| format_cell(&trial.verdict)).collect());
    }
    table
}

/// Returns the result in one line.
pub(super) fn headline(verdict: &Verdict) -> String {
    let holders = match verdict.two_holders.is_empty() {
        true => "one holder at a time".to_owned(),
        false => format!("two holders for {}", two_holders(verdict)),
    };
    let (lost, acknowledged) = (thousands(verdict.lost.len()), thousands(verdict.acknowledged));
    format!("{holders}; {lost} of {acknowledged} acknowledged writes lost")
}

/// Returns how long the lock had two holders in all, or `never`.
fn two_holders(verdict: &Verdict) -> String {
    match verdict.two_holders.is_empty() {
        true => "never".into(),
        false => seconds(length(&verdict.two_holders)),
    }
}

/// Returns how long the bots of a side got no answers in all, or `none`.
fn no_service(side: &Side) -> String {
    match side.silences.is_empty() {
        true => "none".into(),
        false => seconds(length(&side.silences)),
    }
}

pub(super) fn seconds(seconds: f64) -> String {
    format!("{seconds:.1} s")
}

/// Returns a number with a comma between thousands.
fn thousands(count: usize) -> String {
    let digits = count.to_string();
    let mut grouped = String::new();
    for (place, digit) in digits.chars().enumerate() {
        if place > 0 && (digits.len() - place).is_multiple_of(3) {
            grouped.push(',');
        }
        grouped.push(digit);
    }
    grouped
}

#[cfg(test)]
mod tests {
    use super::super::picture::tests::trials;
    use super::*;

    #[test]
    fn thousands_are_grouped() {
        assert_eq!(
            [0, 12, 999, 1000, 12_345, 1_234_567].map(thousands),
            ["0", "12", "999", "1,000", "12,345", "1,234,567"]
        );
    }

    #[test]
    fn headline_and_table_sum_up_results() {
        let [redis, tenure] = trials();
        assert_eq!(headline(&redis.verdict), "two holders for 19.5 s; 3 of 4 acknowledged writes lost");
        assert_eq!(headline(&tenure.verdict), "one holder at a time; 0 of 4 acknowledged writes lost");
        let table = table(&[redis, tenure]);
        assert!(
            table.contains("two holders of one lock             19.5 s                        never\n"),
            "{table}"
        );
    }
}
