//! The report that a user can send to the developers: the checks, and the exchange's answers about the
//! drill's orders.
//!
//! It must never have a key, a signature, the account's number or a balance. Keys and signatures never reach
//! this process.

use std::path::PathBuf;
use std::time::SystemTime;

use cli_common::output::{Format, say};
use serde_json::{Value, json};

use super::super::steps::{Step, Steps};
use super::Trial;
use super::trader::describe;

/// Writes the report, and returns the name of its file. The error is a warning for the operator.
pub fn write(file: Option<PathBuf>, trial: &Trial, steps: &Steps, format: Format) -> Result<String, String> {
    let time = humantime::format_rfc3339_seconds(SystemTime::now()).to_string();
    let file =
        file.unwrap_or_else(|| format!("tenure-drill-exchange-{}.json", time.replace(['-', ':'], "")).into());

    let report = json!({
        "version": env!("CARGO_PKG_VERSION"),
        "level": trial.plan.level,
        "time": time,
        "host": trial.witness.host(),
        "symbol": format!("{:?}", trial.plan.instrument),
        "passed": steps.first_failed().is_none(),
        "checks": Vec::from_iter(steps.all().iter().map(check)),
        "orders": Vec::from_iter(trial.trader.orders().filter(|order| order.order_id != 0).map(describe)),
        "answers": trial.witness.transcript,
    });
    let name = file.display().to_string();
    std::fs::write(&file, format!("{report:#}\n")).map_err(|error| {
        format!("cannot write the report to {name}: {error}; choose another file with --report")
    })?;

    if !format.is_json() {
        say(&format!("report: {name}"));
    }
    Ok(name)
}

fn check(step: &Step) -> Value {
    // The findings of `venue check` and `status` can name the numbers of accounts, and the hosts of a
    // company's network.
    let is_private = step.name.starts_with("venues ") || step.name == "status";
    json!({"name": step.name, "status": step.status, "message": (!is_private).then_some(&step.message)})
}
