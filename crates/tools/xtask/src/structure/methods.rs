//! Limits the methods of each type of the product. Every method can reach every field, so a type with
//! hundreds of them hides nothing from any.

use std::collections::BTreeMap;

use anyhow::Result;

use super::source::Source;

/// `State` only dispatches, deduplicates and keeps time. A new rule belongs to one of its parts.
const STATE_METHODS_MAX: usize = 80;
const METHODS_MAX: usize = 120;

/// Returns the types that exceed their limit.
pub(crate) fn too_many() -> Result<Vec<String>> {
    let mut all = Vec::new();
    for directory in super::product_sources()? {
        let found = findings(&Source::read(&directory)?);
        all.extend(found.into_iter().map(|finding| format!("{directory}: {finding}")));
    }
    Ok(all)
}

fn findings(source: &Source) -> Vec<String> {
    let mut counts = BTreeMap::<String, usize>::new();
    for method in source.methods() {
        *counts.entry(method.owner).or_default() += 1;
    }

    let mut findings = Vec::new();
    for (name, count) in counts {
        let count_max = if name == "State" { STATE_METHODS_MAX } else { METHODS_MAX };
        if count > count_max {
            findings.push(format!("{name} has {count} methods, at most {count_max} are allowed"));
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the number of findings for a type whose methods are in two files.
    fn found(name: &str, count: usize) -> usize {
        let block = |count| format!("impl {name} {{ {} }}", "fn method() {}".repeat(count));
        findings(&Source::of(&[("a.rs", &block(count - 1)), ("b.rs", &block(1))])).len()
    }

    #[test]
    fn limits_hold_at_their_values() {
        assert_eq!([found("State", STATE_METHODS_MAX), found("State", STATE_METHODS_MAX + 1)], [0, 1]);
        assert_eq!([found("Order", METHODS_MAX), found("Order", METHODS_MAX + 1)], [0, 1]);
    }
}
