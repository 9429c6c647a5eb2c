//! The files of `deploy/monitoring`: rules, routes and dashboards pass the tools of Prometheus, and agree
//! with the documents.

use std::collections::BTreeSet;
use std::fs::read_to_string;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tests::monitoring::{
    ALERTMANAGER, Alertmanager, PROMETHEUS, amtool, output, panel_queries, promtool, shipped, shipped_files,
};
use tests::ports::Ports;
use tests::suite;

/// Time for Alertmanager to apply its inhibitions, on a busy machine.
const INHIBITS_WITHIN: Duration = Duration::from_secs(30);

#[test]
#[ignore = "needs Prometheus"]
fn rules_pass_their_promtool_tests() {
    let Some(_) = suite::tool(PROMETHEUS) else { return };
    suite::parallel(async {
        output(promtool()?.args(["check", "config"]).arg(shipped("prometheus.yml"))).await?;
        output(promtool()?.args(["test", "rules"]).args(shipped_files("tests")?)).await.map(drop)
    });
}

/// promtool checks only rules, so each query of a dashboard is given to it as a recording rule.
#[test]
#[ignore = "needs Prometheus"]
fn panel_queries_parse() {
    let Some(_) = suite::tool(PROMETHEUS) else { return };
    suite::parallel(async {
        let rule = |(title, query)| json!({"record": "panel", "expr": query, "labels": {"title": title}});
        let rules: Vec<Value> = panel_queries()?.into_iter().map(rule).collect();
        let file = tempfile::NamedTempFile::new()?;
        std::fs::write(&file, json!({"groups": [{"name": "panels", "rules": rules}]}).to_string())?;
        output(promtool()?.args(["check", "rules", "--lint=none"]).arg(file.path())).await.map(drop)
    });
}

#[test]
#[ignore = "needs Alertmanager"]
fn routes_follow_severity_and_team() {
    let Some(_) = suite::tool(ALERTMANAGER) else { return };
    suite::parallel(async {
        let file = shipped("alertmanager.yml");
        output(amtool()?.arg("check-config").arg(&file)).await?;
        for (labels, receivers) in [
            (["severity=critical", "team=platform"], "escalation,platform-pager"),
            (["severity=critical", "team=desk"], "escalation,desk-pager"),
            (["severity=critical", "team=other"], "escalation,platform-pager"),
            (["severity=warning", "team=platform"], "platform-tickets"),
            (["severity=warning", "team=desk"], "desk-tickets"),
        ] {
            let test = ["config", "routes", "test", "--config.file"];
            let found = output(amtool()?.args(test).arg(&file).args(labels)).await?;
            ensure!(found.trim() == receivers, "{labels:?} go to {found}");
        }
        Ok(())
    });
}

#[test]
#[ignore = "needs Alertmanager"]
fn causes_inhibit_only_their_consequences() {
    let Some(_) = suite::tool(ALERTMANAGER) else { return };
    suite::parallel(async {
        // Cluster, alert, the value of all other labels, and whether it is inhibited.
        let alerts = [
            ("a", "QuorumLost", "", false),
            ("a", "NodeDown", "1", true),
            ("a", "AccountClosed", "", true),
            ("a", "BudgetBurnFast", "leases", true),
            ("a", "NodeFault", "writes_failed", true),
            ("a", "NodeFault", "state_store_discarded", false),
            ("a", "DiskFull", "1", false),
            ("a", "DiskFilling", "1", true),
            ("a", "DiskFilling", "2", false),
            ("b", "NodeDown", "1", false),
            ("b", "NoFailureTolerance", "", true),
            ("b", "AccountClosed", "", false),
            ("b", "ExchangeUnreachable", "east", false),
            ("b", "BreakerOpen", "east", true),
            ("b", "BreakerOpen", "west", false),
            ("b", "DeskProblem", "events_interrupted", true),
            ("b", "DeskProblem", "loss_limit_reached", false),
            ("c", "NoActiveLeader", "", false),
            ("c", "AccountClosed", "", true),
            ("c", "NodeOutOfService", "1", false),
            ("c", "NodeCutOff", "1", true),
            ("c", "NodeCutOff", "2", false),
            ("c", "BudgetBurnFast", "leases", false),
            ("c", "BudgetBurnSlow", "leases", true),
            ("c", "BudgetBurnSlow", "orders", false),
        ];
        let labels = |(cluster, alert, subject, _): &(&str, &str, &str, bool)| {
            let name = format!("Tenure{alert}");
            let subject = if subject.is_empty() { "any" } else { subject };
            json!({
                "cluster": cluster, "alertname": name, "instance": subject, "venue": subject, "code": subject, "kind": subject, "objective": subject,
            })
        };

        let ports = Ports::claim()?;
        let alertmanager = Alertmanager::start(ports.base).await?;
        alertmanager.fire(&alerts.each_ref().map(labels)).await?;
        let is_expected =
            |found: &[Value]| alerts.iter().all(|alert| found.contains(&labels(alert)) == alert.3);
        alertmanager.wait_inhibited(INHIBITS_WITHIN, is_expected).await
    });
}

#[test]
fn alerts_have_tests_and_runbooks() -> Result<()> {
    let (rules, tests) = (all_text("rules")?, all_text("tests")?);
    let (runbooks, manual) = (page("runbooks.md")?, page("monitoring.md")?);
    let mut alerts = BTreeSet::new();
    for rule in rules.split("- alert: ").skip(1) {
        let alert = rule.lines().next().context("an alert has a name")?;
        let cases = || tests.split("alertname: ").filter(|case| words(case).next() == Some(alert));
        ensure!(cases().any(|case| case.contains("exp_labels")), "{alert} fires in no test");
        ensure!(cases().any(|case| case.contains("exp_alerts: []")), "no test has {alert} not firing");

        let link = format!("runbooks.md#{}", alert.to_lowercase());
        ensure!(rule.contains(&format!("runbook: docs/{link}\n")), "{alert} does not lead to its runbook");
        ensure!(runbooks.contains(&format!("| [{alert}](")), "the table of alerts lacks {alert}");
        let runbook = runbooks.split("\n## ").find(|section| section.lines().next() == Some(alert));
        for part in ["**Meaning.**", "**Impact.**", "**Diagnosis.**", "**Remedy.**"] {
            ensure!(
                runbook.is_some_and(|runbook| runbook.contains(part)),
                "the runbook of {alert} lacks {part}"
            );
        }
        alerts.insert(alert);
    }
    ensure!(!alerts.is_empty(), "no alert was found");

    // No document and no route may name an alert that does not exist.
    let routes = read_to_string(shipped("alertmanager.yml"))?;
    for name in [&runbooks, &manual, &routes].into_iter().flat_map(|text| words(text)) {
        let is_alert = name.strip_prefix("Tenure").is_some_and(|rest| rest.starts_with(char::is_uppercase));
        ensure!(!is_alert || alerts.contains(name), "there is no alert {name}");
    }
    Ok(())
}

#[test]
fn queries_name_documented_metrics() -> Result<()> {
    let (rules, metrics, problems) = (all_text("rules")?, page("metrics.md")?, page("problems.md")?);
    let queries = rules.clone() + &all_text("dashboards")?;
    for name in words(&queries) {
        if name.contains(":tenure_") {
            ensure!(rules.contains(&format!("- record: {name}\n")), "no rule records {name}");
        } else if name.starts_with("tenure_") || name.starts_with("process_") {
            let histogram = ["_bucket", "_count", "_sum"].iter().find_map(|end| name.strip_suffix(end));
            let is_documented = metrics.contains(&format!("| `{name}` |"))
                || histogram.is_some_and(|name| metrics.contains(&format!("| `{name}` | histogram |")));
            ensure!(is_documented, "docs/metrics.md lacks {name}");
        }
    }

    // The codes that a rule selects or excludes must be those of documented problems.
    for matcher in ["code=~\"", "code!~\""].into_iter().flat_map(|start| rules.split(start).skip(1)) {
        for code in words(matcher.split('"').next().unwrap_or_default()) {
            ensure!(problems.contains(&format!("\n### {code}\n")), "docs/problems.md lacks {code}");
        }
    }
    Ok(())
}

/// Returns the text of all files in a directory of `deploy/monitoring`.
fn all_text(directory: &str) -> Result<String> {
    shipped_files(directory)?.iter().map(|file| Ok(read_to_string(file)?)).collect()
}

fn page(name: &str) -> Result<String> {
    Ok(read_to_string(shipped("../../docs").join(name))?)
}

/// Splits a text into names as PromQL has them.
fn words(text: &str) -> impl Iterator<Item = &str> {
    let is_separator = |letter: char| !letter.is_alphanumeric() && !matches!(letter, '_' | ':');
    text.split(is_separator).filter(|word| !word.is_empty())
}
