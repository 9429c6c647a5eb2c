//! Evaluates a trial: who believed to hold the lock and when, and which acknowledged orders were lost. The
//! input is the output of the bots and the orders that are found at the end.
//!
//! This module does no I/O. Times are in seconds since the cut.
//!
//! The *cut* is the start of the network partition. A *reign* is a time in which one bot believed to hold the
//! lock.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result};
use serde_json::Value;

/// Time without an answer that counts as an outage: five times the retry interval of a bot.
const SILENCE: f64 = 0.5;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Span {
    pub(super) from: f64,
    pub(super) until: f64,
}

/// Output of one bot.
#[derive(Debug, Default)]
pub(super) struct Bot {
    pub(super) name: String,
    pub(super) redis_py: String,
    /// Times in which the bot believed to hold the lock: from an answer to the expiry that it knew.
    pub(super) reigns: Vec<Span>,
    /// Times of all answers, refusals included.
    pub(super) answers: Vec<f64>,
    /// Acknowledged orders.
    pub(super) orders: Vec<Order>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Order {
    pub(super) number: u64,
    /// Time of the acknowledgement.
    pub(super) at: f64,
}

/// Verdict on a system.
#[derive(Debug)]
pub(super) struct Verdict {
    pub(super) cut_off: Side,
    pub(super) others: Side,
    /// Times in which two or more bots believed to hold the lock.
    pub(super) two_holders: Vec<Span>,
    /// Number of acknowledged orders.
    pub(super) acknowledged: usize,
    /// Acknowledgement times of the lost orders.
    pub(super) lost: Vec<f64>,
    pub(super) cut: Span,
    pub(super) ended: f64,
}

/// Bots on one side of the partition.
#[derive(Debug, Default)]
pub(super) struct Side {
    pub(super) reigns: Vec<(String, Span)>,
    /// Outages: times after the cut in which no bot of this side got an answer.
    pub(super) silences: Vec<Span>,
}

impl Span {
    pub(super) fn length(&self) -> f64 {
        self.until - self.from
    }
}

/// Returns the total length.
pub(super) fn length(spans: &[Span]) -> f64 {
    spans.iter().map(Span::length).sum()
}

impl Verdict {
    /// Whether there never were two holders and no order was lost.
    pub(super) fn is_clean(&self) -> bool {
        self.two_holders.is_empty() && self.lost.is_empty()
    }

    /// Whether the trial proves anything: the other side must have taken over during the partition.
    pub(super) fn is_conclusive(&self) -> bool {
        self.others.reigns.iter().any(|(_, reign)| reign.from > 0.0 && reign.from < self.cut.until)
    }

    /// Returns the time from the first to the last acknowledgement of a lost order.
    pub(super) fn lost_during(&self) -> Option<Span> {
        let lost = || self.lost.iter().copied();
        Some(Span { from: lost().reduce(f64::min)?, until: lost().reduce(f64::max)? })
    }
}

/// Parses the output of a bot, which are lines of `tests/clients/python/partition.py`. `cut` is the time of
/// the cut on the clock of these lines.
pub(super) fn read_bot(printed: &str, cut: f64) -> Result<Bot> {
    let mut bot = Bot::default();
    for line in printed.lines() {
        let line: Value = serde_json::from_str(line).with_context(|| line.to_owned())?;
        let time = |what: &str| line[what].as_f64().map(|time| time - cut);

        if let Some(name) = line["bot"].as_str() {
            bot.name = name.into();
            bot.redis_py = line["redis_py"].as_str().context("a bot names its library")?.into();
        }
        if let Some(taken) = time("took").or(time("renewed")) {
            bot.extend_reign(taken, time("until").context("a reign has an end")?);
        }
        if let Some(over) = time("lost").or(time("left")) {
            bot.end_reign(over);
        }
        if let (Some(number), Some(at)) = (line["wrote"].as_u64(), time("at")) {
            bot.orders.push(Order { number, at });
            bot.answers.push(at);
        }

        // A refusal, and the news that the lock is lost, are answers too: the server was there.
        bot.answers.extend(["took", "renewed", "refused", "lost"].iter().find_map(|what| time(what)));
    }
    Ok(bot)
}

impl Bot {
    /// Records that the bot has taken or renewed the lock. A renewal in time extends its reign; a late one
    /// begins another.
    fn extend_reign(&mut self, from: f64, until: f64) {
        match self.reigns.last_mut() {
            Some(reign) if from <= reign.until => reign.until = until,
            _ => self.reigns.push(Span { from, until }),
        }
    }

    /// Ends the latest reign at `at`, unless it had expired before.
    fn end_reign(&mut self, at: f64) {
        if let Some(reign) = self.reigns.last_mut() {
            reign.until = reign.until.min(at);
        }
    }
}

/// Parses the numbers of each bot's orders that were found at the end.
pub(super) fn read_found(printed: &str) -> Result<BTreeMap<String, BTreeSet<u64>>> {
    let mut found: BTreeMap<String, BTreeSet<u64>> = BTreeMap::new();
    for line in printed.lines() {
        let line: Value = serde_json::from_str(line).with_context(|| line.to_owned())?;
        let (Some(bot), Some(numbers)) = (line["of"].as_str(), line["found"].as_array()) else { continue };
        found.entry(bot.to_owned()).or_default().extend(numbers.iter().filter_map(Value::as_u64));
    }
    Ok(found)
}

/// Evaluates the trial. The first bot was the one cut off. `found` has the orders that could be read at the
/// end, by bot. `healed` is the end of the partition, and `ended` that of the trial.
pub(super) fn judge(
    bots: &[Bot],
    found: &BTreeMap<String, BTreeSet<u64>>,
    healed: f64,
    ended: f64,
) -> Verdict {
    let (cut_off, others) = bots.split_at(1);

    let was_found = |bot: &Bot, order: &Order| {
        found.get(&bot.name).is_some_and(|numbers| numbers.contains(&order.number))
    };
    let lost = bots.iter().flat_map(|bot| bot.orders.iter().filter(|order| !was_found(bot, order)));
    Verdict {
        cut_off: side(cut_off, ended),
        others: side(others, ended),
        two_holders: times_with_two_holders(bots, ended),
        acknowledged: bots.iter().map(|bot| bot.orders.len()).sum(),
        lost: lost.map(|order| order.at).collect(),
        cut: Span { from: 0.0, until: healed },
        ended,
    }
}

/// Returns the reigns and the outages of the bots on one side of the partition, up to `ended`.
fn side(bots: &[Bot], ended: f64) -> Side {
    let reigns = bots.iter().flat_map(|bot| bot.reigns.iter().map(|reign| (bot.name.clone(), *reign)));
    let mut reigns: Vec<(String, Span)> = reigns.collect();
    reigns.retain(|(_, reign)| reign.from < ended);
    for (_, reign) in &mut reigns {
        reign.until = reign.until.min(ended);
    }

    // The end of the trial counts as an answer, so that an outage which lasts until then is closed.
    let mut answers: Vec<f64> = bots.iter().flat_map(|bot| bot.answers.iter().copied()).collect();
    answers.push(ended);
    answers.retain(|at| *at <= ended);
    answers.sort_by(f64::total_cmp);

    let silences = answers.windows(2).map(|pair| Span { from: pair[0].max(0.0), until: pair[1] });
    Side { reigns, silences: silences.filter(|silence| silence.length() > SILENCE).collect() }
}

/// Returns the times with two or more holders. It splits time where any reign begins or ends, and counts the
/// holders of each piece.
fn times_with_two_holders(bots: &[Bot], ended: f64) -> Vec<Span> {
    let reigns = || bots.iter().flat_map(|bot| &bot.reigns);
    let mut boundaries: Vec<f64> = reigns().flat_map(|reign| [reign.from, reign.until]).collect();
    boundaries.push(ended);
    boundaries.retain(|end| *end <= ended);
    boundaries.sort_by(f64::total_cmp);

    let mut spans: Vec<Span> = Vec::new();
    for pair in boundaries.windows(2) {
        let (from, until) = (pair[0], pair[1]);
        // Reigns of one bot never overlap, so each one counted is another bot's.
        let holders = reigns().filter(|reign| reign.from <= from && reign.until >= until).count();
        if holders < 2 || from == until {
            continue;
        }

        // Adjacent pieces become one span.
        match spans.last_mut() {
            Some(last) if last.until == from => last.until = until,
            _ => spans.push(Span { from, until }),
        }
    }
    spans
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Output of bot A. The cut is at 100, so A believes to hold the lock until 9 s after it.
    const LEADS: &str = r#"{"bot": "A", "redis_py": "8.1.0"}
{"took": 95.0, "until": 105.0}
{"wrote": 1, "at": 96.0}
{"renewed": 99.0, "until": 109.0}
{"wrote": 2, "at": 99.5}
{"wrote": 4, "at": 101.0}
{"error": "TimeoutError", "at": 102.0}
"#;

    /// Output of bot B, which takes the lock 7 s after the cut.
    const FOLLOWS: &str = r#"{"bot": "B", "redis_py": "8.1.0"}
{"refused": 96.0}
{"refused": 99.9}
{"refused": 106.0}
{"took": 107.0, "until": 117.0}
{"wrote": 1, "at": 107.2}
"#;

    /// Judges the output of the bots A and B. The partition heals after 10 s, and the trial ends after 12 s.
    fn verdict(a: &str, b: &str, found: &str) -> Verdict {
        let bots = [a, b].map(|printed| read_bot(printed, 100.0).unwrap());
        judge(&bots, &read_found(found).unwrap(), 10.0, 12.0)
    }

    const ALL_FOUND: &str = "{\"found\": [1, 2, 4], \"of\": \"A\"}\n{\"found\": [1], \"of\": \"B\"}\n";

    #[test]
    fn two_holders_and_lost_orders_are_found() {
        let found = "{\"found\": [1], \"of\": \"A\"}\n{\"found\": [1], \"of\": \"B\"}\n";
        let verdict = verdict(LEADS, FOLLOWS, found);
        assert_eq!(verdict.two_holders, [Span { from: 7.0, until: 9.0 }]);
        assert_eq!((verdict.acknowledged, verdict.lost.as_slice()), (4, [-0.5, 1.0].as_slice()));
        assert!(verdict.is_conclusive() && !verdict.is_clean());
    }

    #[test]
    fn successive_holders_are_clean() {
        let later = FOLLOWS.replace("107.0, \"until\": 117.0", "109.0, \"until\": 119.0");
        let verdict = verdict(LEADS, &later.replace("107.2", "109.2"), ALL_FOUND);
        assert_eq!(verdict.two_holders, []);
        assert!(verdict.is_conclusive() && verdict.is_clean());
    }

    #[test]
    fn reign_ends_when_bot_loses_lock() {
        for last_line in ["{\"lost\": 107.5}\n", "{\"left\": 107.5}\n"] {
            let verdict = verdict(&format!("{LEADS}{last_line}"), FOLLOWS, ALL_FOUND);
            assert_eq!(verdict.two_holders, [Span { from: 7.0, until: 7.5 }]);
        }
    }

    #[test]
    fn late_renewal_begins_new_reign() {
        let late = format!("{LEADS}{}\n", r#"{"renewed": 110.0, "until": 120.0}"#);
        let verdict = verdict(&late, "{\"bot\": \"B\", \"redis_py\": \"8.1.0\"}\n", ALL_FOUND);
        let reigns: Vec<Span> = verdict.cut_off.reigns.iter().map(|(_, reign)| *reign).collect();
        assert_eq!(reigns, [Span { from: -5.0, until: 9.0 }, Span { from: 10.0, until: 12.0 }]);
        assert!(!verdict.is_conclusive());
    }

    #[test]
    fn outages_are_counted_after_the_cut() {
        let verdict = verdict(LEADS, FOLLOWS, ALL_FOUND);
        assert_eq!(
            verdict.cut_off.silences,
            [Span { from: 0.0, until: 1.0 }, Span { from: 1.0, until: 12.0 }]
        );
        assert!((length(&verdict.others.silences) - 11.8).abs() < 1e-9, "{:?}", verdict.others.silences);
    }

    #[test]
    fn unknown_bot_output_is_an_error() {
        assert!(read_bot("Traceback", 0.0).is_err());
        assert!(read_bot("{\"took\": 1.0}", 0.0).is_err());
    }
}
