//! Cycles between the files of a crate. Files in a cycle can only be understood together.
//!
//! Example: `orders/order.rs` calls a function of `trading/exposure.rs`, which calls one of
//! `orders/order.rs`: a cycle of two files. The way out is to move what both need to a file of its own.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use petgraph::algo::tarjan_scc;
use petgraph::graph::DiGraph;

use super::source::{Segments, Source};
use super::uses::{self, Uses};

/// Maximum number of files in a cycle of calls.
const CALLING_FILES_MAX: usize = 8;

/// Limits of one crate.
#[derive(Clone, Copy)]
struct Limits {
    calls_max: usize,
    imports_max: usize,
    /// Whether a cycle of calls must stay within one part.
    has_parts: bool,
}

impl Limits {
    /// Outside the core the files of a module share its types, so their imports have no limit.
    fn of(sources: &str) -> Self {
        let (imports_max, has_parts) = match sources {
            "crates/core/consensus/src" => (3, true),
            "crates/core/domain/src" => (7, true),
            _ => (usize::MAX, false),
        };
        Self { calls_max: CALLING_FILES_MAX, imports_max, has_parts }
    }
}

/// Returns the cycles that exceed their limit, or that join two parts of a crate.
pub(crate) fn too_large() -> Result<Vec<String>> {
    let mut all = Vec::new();
    for directory in super::product_sources()? {
        let found = findings(&Source::read(&directory)?, Limits::of(&directory));
        all.extend(found.into_iter().map(|finding| format!("{directory}: {finding}")));
    }
    Ok(all)
}

fn findings(source: &Source, Limits { calls_max, imports_max, has_parts }: Limits) -> Vec<String> {
    let uses = uses::all(source);
    let listed =
        |cycle: &[&Segments]| Vec::from_iter(cycle.iter().map(|module| module.join("::"))).join(", ");

    let mut findings = Vec::new();
    for cycle in cycles(&uses, |uses| &uses.imported).iter().filter(|cycle| cycle.len() > imports_max) {
        findings.push(format!(
            "{} files import each other, at most {imports_max} may: {}",
            cycle.len(),
            listed(cycle)
        ));
    }

    for cycle in cycles(&uses, |uses| &uses.called) {
        if cycle.len() > calls_max {
            findings.push(format!(
                "{} files call each other, at most {calls_max} may: {}",
                cycle.len(),
                listed(&cycle)
            ));
        } else if has_parts && cycle.iter().any(|module| part_of(module) != part_of(cycle[0])) {
            findings.push(format!("files of different parts call each other: {}", listed(&cycle)));
        }
    }
    findings
}

/// Returns the part of a crate that a module is in: a module at the top, or one directly below `desk`.
fn part_of(module: &Segments) -> &[String] {
    let depth = if module.first().is_some_and(|top| top == "desk") { 2 } else { 1 };
    &module[..depth.min(module.len())]
}

/// Returns the modules of each cycle, sorted. `edges` selects the kind of use.
fn cycles<'a>(
    uses: &BTreeMap<&'a Segments, Uses>,
    edges: impl Fn(&Uses) -> &BTreeSet<Segments>,
) -> Vec<Vec<&'a Segments>> {
    let mut graph = DiGraph::<&Segments, ()>::new();
    let nodes: BTreeMap<_, _> = uses.keys().map(|module| (*module, graph.add_node(module))).collect();
    for (module, uses) in uses {
        for used in edges(uses).iter().filter_map(|used| nodes.get(used)) {
            graph.add_edge(nodes[module], *used, ());
        }
    }

    // In a strongly connected component every module reaches every other. A module alone is one too, but no
    // cycle.
    let components = tarjan_scc(&graph).into_iter().filter(|component| component.len() > 1);
    components
        .map(|nodes| BTreeSet::from_iter(nodes.into_iter().map(|node| graph[node])).into_iter().collect())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the findings in a crate whose cycles may have so many files.
    fn found(files_max: usize, files: &[(&str, &str)]) -> Vec<String> {
        findings(&Source::of(files), Limits { calls_max: files_max, imports_max: files_max, has_parts: true })
    }

    #[test]
    fn cycle_through_reexport_is_found() {
        let files = [
            ("lib.rs", "mod a; mod b; pub use b::B;"),
            ("a.rs", "use crate::B; pub struct A(B);"),
            ("b.rs", "pub struct B(Vec<super::a::A>);"),
            ("c.rs", "use crate::a::A;"),
        ];
        assert_eq!(found(1, &files), ["2 files import each other, at most 1 may: a, b"]);
        assert!(found(2, &files).is_empty());
    }

    #[test]
    fn imports_of_tests_make_no_cycle() {
        let files = [
            ("lib.rs", "mod a; mod b;"),
            ("a.rs", "use crate::b::B;"),
            ("b.rs", "pub struct B; #[cfg(test)] mod tests { use crate::a::A; }"),
        ];
        assert!(found(1, &files).is_empty());
    }

    /// No file imports from another but the type.
    #[test]
    fn methods_of_one_type_make_a_cycle() {
        let files = [
            ("s.rs", "pub struct S;"),
            ("s/a.rs", "use super::S; impl S { pub fn a(&self) { self.b() } }"),
            ("s/b.rs", "use super::S; impl S { pub fn b(&self) { Self::c(self) } }"),
            ("s/c.rs", "use super::S; impl S { pub fn c(&self) { assert!(other().follow_up()) } }"),
            ("s/d.rs", "use super::S; impl S { pub fn follow_up(&self) { self.a() } }"),
        ];
        assert_eq!(found(3, &files), ["4 files call each other, at most 3 may: s::a, s::b, s::c, s::d"]);
        assert!(found(4, &files).is_empty());
    }

    #[test]
    fn cycle_across_parts_is_found() {
        let files = [
            ("desk/a.rs", "use super::b; pub fn one() { b::two() }"),
            ("desk/b.rs", "use super::a::one; pub fn two() { one() }"),
        ];
        assert_eq!(found(2, &files), ["files of different parts call each other: desk::a, desk::b"]);
    }
}
