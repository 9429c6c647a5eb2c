//! The text of `docs/runbooks.md`: a table of all alerts, and the runbook that stands above each alert in the
//! rules of Prometheus.

use anyhow::{Context, Result, ensure};

use super::markdown::{Block, one_line, table};
use crate::documents::read;

const RULES: [&str; 3] = ["cluster", "desk", "objectives"];

/// The parts that every runbook must have, in this order.
const PARTS: [&str; 4] = ["Meaning", "Impact", "Diagnosis", "Remedy"];

#[derive(Default)]
struct Alert {
    name: String,
    /// The time for which its condition must hold.
    pending: String,
    labels: String,
    /// The lines of its runbook. A further line of a part is indented.
    runbook: Vec<String>,
}

pub(super) fn blocks() -> Result<Vec<Block>> {
    let mut alerts = Vec::new();
    for file in RULES {
        alerts.extend(parse(&read(&format!("deploy/monitoring/rules/{file}.yml"))?));
    }

    let rows = Vec::from_iter(alerts.iter().map(Alert::row));
    let mut text = table(["alert", "severity", "team", "after"], &rows);

    // An alert with two severities has two rules, and its runbook above the first.
    alerts.dedup_by(|second, first| second.name == first.name);
    for alert in &alerts {
        text += &alert.section().with_context(|| format!("the runbook of {}", alert.name))?;
    }
    Ok(vec![Block { name: "alerts".into(), text }])
}

fn parse(rules: &str) -> Vec<Alert> {
    let mut alerts: Vec<Alert> = Vec::new();
    let mut runbook = Vec::new();
    for line in rules.lines().map(str::trim_start) {
        if let Some(text) = line.strip_prefix("## ") {
            runbook.push(text.to_owned());
        } else if let Some(name) = line.strip_prefix("- alert: ") {
            alerts.push(Alert {
                name: name.into(),
                runbook: std::mem::take(&mut runbook),
                ..Alert::default()
            });
        } else if let Some(alert) = alerts.last_mut() {
            match line.split_once(": ") {
                Some(("for", pending)) => alert.pending = pending.into(),
                Some(("labels", labels)) if alert.labels.is_empty() => alert.labels = labels.into(),
                _ => {}
            }
        }
    }
    alerts
}

impl Alert {
    fn row(&self) -> [String; 4] {
        let link = format!("[{}](#{})", self.name, self.name.to_lowercase());
        let pending = if self.pending.is_empty() { "0s" } else { &self.pending };
        [link, self.label("severity"), self.label("team"), pending.into()]
    }

    /// Returns a value of labels such as `{ severity: critical, team: desk }`.
    fn label(&self, name: &str) -> String {
        let mut words = self.labels.split([' ', ',', ':']).filter(|word| !word.is_empty());
        words.find(|word| *word == name).and(words.next()).unwrap_or_default().into()
    }

    fn section(&self) -> Result<String> {
        let parts = Vec::from_iter(self.runbook.chunk_by(|_, next| next.starts_with(' ')));
        ensure!(parts.len() == PARTS.len(), "it must have the parts {PARTS:?}");

        let mut section = format!("\n## {}\n", self.name);
        for (title, lines) in PARTS.into_iter().zip(parts) {
            let part = one_line(&lines.join(" "));
            let text =
                part.strip_prefix(&format!("{title}: ")).with_context(|| format!("{title} is missing"))?;
            section += &format!("\n**{title}.** {text}\n");
        }
        Ok(section)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RULE: &str = "## Meaning: A\n##   b.\n## Impact: C.\n## Diagnosis: D.\n## Remedy: E.\n\
                        - alert: TenureX\nfor: 1m\nlabels: { severity: critical, team: desk }";

    #[test]
    fn rule_gives_row_and_runbook() {
        let alert = parse(RULE).remove(0);
        assert_eq!(alert.row(), ["[TenureX](#tenurex)", "critical", "desk", "1m"]);
        assert!(
            alert.section().unwrap().starts_with("\n## TenureX\n\n**Meaning.** A b.\n\n**Impact.** C.\n")
        );
    }

    #[test]
    fn incomplete_runbook_is_refused() {
        assert!(parse(&RULE.replace("## Impact: C.\n", "")).remove(0).section().is_err());
    }
}
