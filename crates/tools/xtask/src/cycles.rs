//! Cycles of imports between the files of a crate. Files in a cycle can only be understood together.
//!
//! Example: `orders/order.rs` uses a type of `trading/exposure.rs`, which uses one of `orders/order.rs`: a
//! cycle of two files. `cargo xtask check` fails if a cycle outgrows its limit. The way out is to move what
//! both need to a file of its own.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, Result};
use petgraph::algo::tarjan_scc;
use petgraph::graph::DiGraph;
use syn::visit::{self, Visit};
use syn::{Attribute, ItemMod, ItemUse, UseTree, Visibility};

use crate::run::{crate_directory, output, root};

/// Maximum number of files in one cycle. It may only fall.
const CYCLE_FILES_MAX: [(&str, usize); 2] = [("consensus", 3), ("domain", 9)];

/// Path of a module or an item, from the crate's root.
type Segments = Vec<String>;

/// Returns the cycles that exceed their limit.
pub(crate) fn too_large() -> Result<Vec<String>> {
    let mut findings = Vec::new();
    for (name, files_max) in CYCLE_FILES_MAX {
        let source = format!("{}/src", crate_directory(name)?);
        let cycle = largest_cycle(&parse_modules(&source)?);
        if cycle.len() > files_max {
            let files = cycle.join(", ");
            findings.push(format!(
                "{source}: {} files import each other, at most {files_max} may: {files}",
                cycle.len()
            ));
        }
    }
    Ok(findings)
}

/// Parses the Rust files below a crate's directory `src`, which is relative to the repository. Returns them
/// by their modules.
fn parse_modules(source: &str) -> Result<BTreeMap<Segments, syn::File>> {
    let mut git = std::process::Command::new("git");
    git.current_dir(root()).args(["ls-files", "--cached", "--others", "--exclude-standard"]);
    let files = output(git.arg(source))?;

    let mut modules = BTreeMap::new();
    for file in files.lines().filter(|file| file.ends_with(".rs")) {
        let path = root().join(file);
        // A deleted file is listed until the change is committed.
        let Ok(text) = std::fs::read_to_string(&path) else { continue };

        let module = module_of(path.strip_prefix(root().join(source))?);
        modules.insert(module, syn::parse_file(&text).with_context(|| file.to_owned())?);
    }
    Ok(modules)
}

/// Returns the module of a source file: `orders::order` for `orders/order.rs`, `orders` for `orders/mod.rs`.
fn module_of(file: &Path) -> Segments {
    let file = file.with_extension("");
    let mut module: Segments = file.iter().map(|part| part.to_string_lossy().into_owned()).collect();
    module.pop_if(|last| ["lib", "main", "mod"].contains(&last.as_str()));
    module
}

/// Returns the modules of the largest cycle, or nothing if there is none.
fn largest_cycle(modules: &BTreeMap<Segments, syn::File>) -> Vec<String> {
    let names: Vec<&Segments> = modules.keys().collect();

    // `imports` has the paths that each module uses, in the order of `names`. `exports` maps the path of each
    // re-export to its target.
    let mut imports = Vec::new();
    let mut exports = BTreeMap::new();
    for (module, file) in modules {
        let mut collected = Paths { modules, module, imports: Vec::new(), exports: Vec::new() };
        collected.visit_file(file);
        for path in collected.exports {
            let name = path.last().cloned().unwrap_or_default();
            exports.insert([module.as_slice(), &[name]].concat(), path);
        }
        imports.push(collected.imports);
    }

    // An edge leads to the module that defines the item, not to the one that re-exports it.
    let mut graph = DiGraph::<usize, ()>::new();
    let nodes: Vec<_> = (0..names.len()).map(|module| graph.add_node(module)).collect();
    for (from, paths) in imports.iter().enumerate() {
        for path in paths {
            let module = defining_module(path.clone(), modules, &exports);
            if let Ok(to) = names.binary_search(&&module)
                && to != from
            {
                graph.add_edge(nodes[from], nodes[to], ());
            }
        }
    }

    // In a strongly connected component every module reaches every other. A module alone is one too, but no
    // cycle.
    let largest = tarjan_scc(&graph).into_iter().max_by_key(Vec::len).unwrap_or_default();
    let mut cycle: Vec<String> = largest.into_iter().map(|module| names[graph[module]].join("::")).collect();
    cycle.sort();
    if cycle.len() > 1 { cycle } else { Vec::new() }
}

/// Returns the module that defines an item. Follows re-exports.
fn defining_module(
    mut path: Segments,
    modules: &BTreeMap<Segments, syn::File>,
    exports: &BTreeMap<Segments, Segments>,
) -> Segments {
    // A re-export of a re-export is rare, and none leads back.
    for _ in 0..4 {
        // The longest prefix that is a file names the module, and the next segment names an item in it.
        let module_length =
            (0..=path.len()).rev().find(|length| modules.contains_key(&path[..*length])).unwrap_or(0);
        let item = path[..path.len().min(module_length + 1)].to_vec();

        match exports.get(&item) {
            Some(target) if *target != item => path = [target, &path[item.len()..]].concat(),
            _ => return path[..module_length].to_vec(),
        }
    }
    path
}

/// Collects the paths that a file imports, uses in place, and re-exports. Skips its tests.
struct Paths<'a> {
    modules: &'a BTreeMap<Segments, syn::File>,
    module: &'a Segments,
    imports: Vec<Segments>,
    exports: Vec<Segments>,
}

impl Paths<'_> {
    /// Returns the path from the crate's root, or `None` for a path of another crate.
    fn absolute(&self, path: &[String]) -> Option<Segments> {
        let mut base = self.module.clone();
        let mut rest = path;
        match path.first()?.as_str() {
            "crate" => (base, rest) = (Segments::new(), &path[1..]),
            "self" => rest = &path[1..],
            "super" => {
                while rest.first().is_some_and(|segment| segment == "super") {
                    base.pop();
                    rest = &rest[1..];
                }
            }
            child => {
                // Any other first segment is of this crate only if it names a child module.
                let module = [base.as_slice(), &[child.to_owned()]].concat();
                if !self.modules.contains_key(&module) {
                    return None;
                }
            }
        }
        Some([base.as_slice(), rest].concat())
    }
}

impl<'ast> Visit<'ast> for Paths<'_> {
    fn visit_item_mod(&mut self, item: &'ast ItemMod) {
        if !is_test(&item.attrs) {
            visit::visit_item_mod(self, item);
        }
    }

    fn visit_item_use(&mut self, item: &'ast ItemUse) {
        let mut paths = Vec::new();
        flatten(&item.tree, &mut Vec::new(), &mut paths);
        let paths = paths.iter().filter_map(|path| self.absolute(path)).collect::<Vec<_>>();

        // A plain `use` is an import, and one with `pub` is a re-export.
        match item.vis {
            Visibility::Inherited => self.imports.extend(paths),
            _ => self.exports.extend(paths),
        }
    }

    fn visit_path(&mut self, path: &'ast syn::Path) {
        let segments: Segments = path.segments.iter().map(|segment| segment.ident.to_string()).collect();
        // A single name is local, or was counted with its `use`.
        if segments.len() > 1 {
            self.imports.extend(self.absolute(&segments));
        }
        visit::visit_path(self, path);
    }
}

/// Whether an item has `#[cfg(test)]`.
fn is_test(attributes: &[Attribute]) -> bool {
    attributes.iter().any(|attribute| {
        attribute.path().is_ident("cfg")
            && attribute.parse_args::<syn::Path>().is_ok_and(|flag| flag.is_ident("test"))
    })
}

/// Splits `a::{b, c::d}` into `a::b` and `a::c::d`, and appends them to `paths`. `prefix` has the segments in
/// front of `tree`.
fn flatten(tree: &UseTree, prefix: &mut Segments, paths: &mut Vec<Segments>) {
    match tree {
        UseTree::Path(path) => {
            prefix.push(path.ident.to_string());
            flatten(&path.tree, prefix, paths);
            prefix.pop();
        }
        UseTree::Name(syn::UseName { ident }) | UseTree::Rename(syn::UseRename { ident, .. }) => {
            let mut path = prefix.clone();
            if ident != "self" {
                path.push(ident.to_string());
            }
            paths.push(path);
        }
        UseTree::Glob(_) => paths.push(prefix.clone()),
        UseTree::Group(group) => group.items.iter().for_each(|item| flatten(item, prefix, paths)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the largest cycle of a crate whose files have these names and texts.
    fn cycle(files: &[(&str, &str)]) -> Vec<String> {
        let parse = |(name, text): &(&str, &str)| {
            (module_of(Path::new(name)), syn::parse_file(text).expect("valid Rust"))
        };
        largest_cycle(&files.iter().map(parse).collect())
    }

    #[test]
    fn cycle_through_reexport_is_found() {
        let files = [
            ("lib.rs", "mod a; mod b; pub use b::B;"),
            ("a.rs", "use crate::B; pub struct A(B);"),
            ("b.rs", "pub struct B(Vec<super::a::A>);"),
            ("c.rs", "use crate::a::A;"),
        ];
        assert_eq!(cycle(&files), ["a", "b"]);
    }

    #[test]
    fn imports_of_tests_make_no_cycle() {
        let files = [
            ("lib.rs", "mod a; mod b;"),
            ("a.rs", "use crate::b::B;"),
            ("b.rs", "pub struct B; #[cfg(test)] mod tests { use crate::a::A; }"),
        ];
        assert_eq!(cycle(&files), Vec::<String>::new());
    }
}
