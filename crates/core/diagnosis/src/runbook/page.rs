//! Generates `docs/problems.md` from the runbooks, and tests that the page is current.
//!
//! With `UPDATE_GOLDENFILES=1` the test writes the page.

use std::path::Path;

use super::{GROUPS, Runbook};

const HEAD: &str = "\
# Problems and their runbooks

*This page is generated from `crates/core/diagnosis/src/runbook`.*

`tenure status` shows each problem with its code and its next command. `tenure explain CODE` prints the runbook below, and needs no
cluster. Programs should match on the code, which is never renamed. A *note* is for information, and fails no check.

## Can an account trade?

The status has a verdict for each account: `trading`, `limited` if some orders are refused, or `stopped` if all are. See
[Check the health](monitoring.md#check-the-health).
";

#[test]
fn problems_page_is_current() {
    let mut page = HEAD.to_owned();
    for (heading, runbooks) in GROUPS {
        page += &format!("\n## {heading}\n");
        page.extend(runbooks.iter().map(section));
    }

    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/problems.md");
    if std::env::var_os("UPDATE_GOLDENFILES").is_some() {
        std::fs::write(&file, &page).unwrap();
    }
    let is_current = std::fs::read_to_string(&file).is_ok_and(|written| written == page);
    assert!(is_current, "docs/problems.md is outdated; run this test with UPDATE_GOLDENFILES=1");
}

fn section(Runbook { code, severity, meaning, steps, manual }: &Runbook) -> String {
    let steps: String = (1..).zip(*steps).map(|(number, step)| format!("{number}. {step}\n")).collect();
    format!("\n### {code}\n\n{meaning}\n\n{steps}\nSeverity: {severity}. [Background]({manual}).\n")
}
