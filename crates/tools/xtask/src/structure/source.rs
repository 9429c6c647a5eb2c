//! The parsed files of a crate, and the paths in them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::{Context, Result};
use syn::{Attribute, ImplItem, Item, ItemImpl, TraitItem, Type, UseTree, Visibility};

use crate::run::{output, root};

/// Path of a module or an item, from the crate's root.
pub(super) type Segments = Vec<String>;

/// Maximum length of a chain of re-exports. A re-export of a re-export is rare, and none leads back.
const REEXPORTS_MAX: usize = 4;

/// The files of a crate by their modules, without their tests.
pub(super) struct Source {
    pub(super) modules: BTreeMap<Segments, syn::File>,
    /// Target of each re-export, by its path.
    exports: BTreeMap<Segments, Segments>,
}

/// A function in an `impl` block of a type itself, not in that of a trait.
pub(super) struct Method<'a> {
    pub(super) module: &'a Segments,
    pub(super) owner: String,
    pub(super) name: String,
    pub(super) is_private: bool,
}

impl Source {
    /// Parses the Rust files below a crate's directory `src`, which is relative to the repository.
    pub(super) fn read(directory: &str) -> Result<Self> {
        let mut git = std::process::Command::new("git");
        git.current_dir(root()).args(["ls-files", "--cached", "--others", "--exclude-standard"]);
        let names = output(git.arg(directory))?;

        let mut files = Vec::new();
        for name in names.lines().filter(|name| name.ends_with(".rs")) {
            // A deleted file is listed until the change is committed.
            let Ok(text) = std::fs::read_to_string(root().join(name)) else { continue };
            files.push((Path::new(name).strip_prefix(directory)?, text));
        }
        Self::parse(files)
    }

    pub(super) fn parse<'a>(files: impl IntoIterator<Item = (&'a Path, String)>) -> Result<Self> {
        let mut modules = BTreeMap::new();
        for (path, text) in files {
            let mut file = syn::parse_file(&text).with_context(|| path.display().to_string())?;
            file.items.retain(|item| !is_test(item));
            modules.insert(module_of(path), file);
        }
        modules.retain(|module, _| !module.iter().any(|name| name == "tests"));

        let mut source = Self { modules, exports: BTreeMap::new() };
        source.exports = source.reexports();
        Ok(source)
    }

    fn reexports(&self) -> BTreeMap<Segments, Segments> {
        let mut exports = BTreeMap::new();
        for (module, file) in &self.modules {
            for item in &file.items {
                let Item::Use(item) = item else { continue };
                if matches!(item.vis, Visibility::Inherited) {
                    continue;
                }

                for target in paths_of(&item.tree).iter().filter_map(|path| self.absolute(module, path)) {
                    let name = target.last().cloned().unwrap_or_default();
                    exports.insert([module.as_slice(), &[name]].concat(), target);
                }
            }
        }
        exports
    }

    pub(super) fn methods(&self) -> Vec<Method<'_>> {
        let mut methods = Vec::new();
        for (module, file) in &self.modules {
            for item in &file.items {
                let Item::Impl(block @ ItemImpl { trait_: None, .. }) = item else { continue };
                for item in &block.items {
                    let ImplItem::Fn(function) = item else { continue };
                    let name = function.sig.ident.to_string();
                    let is_private = matches!(function.vis, Visibility::Inherited);
                    methods.push(Method { module, owner: owner_of(block), name, is_private });
                }
            }
        }
        methods
    }

    /// Returns the names of the methods of the crate's traits.
    pub(super) fn trait_methods(&self) -> BTreeSet<String> {
        let mut names = BTreeSet::new();
        for item in self.modules.values().flat_map(|file| &file.items) {
            let Item::Trait(definition) = item else { continue };
            for item in &definition.items {
                if let TraitItem::Fn(function) = item {
                    names.insert(function.sig.ident.to_string());
                }
            }
        }
        names
    }

    /// Returns a path that stands in `module` as one from the crate's root, or `None` if it is of another
    /// crate.
    pub(super) fn absolute(&self, module: &Segments, path: &[String]) -> Option<Segments> {
        let mut base = module.clone();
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

    /// Returns the module that defines an item. Follows re-exports.
    pub(super) fn defining_module(&self, mut path: Segments) -> Segments {
        for _ in 0..REEXPORTS_MAX {
            // The longest prefix that is a file names the module, and the next segment names an item in it.
            let is_module = |length: &usize| self.modules.contains_key(&path[..*length]);
            let module_length = (0..=path.len()).rev().find(is_module).unwrap_or(0);
            let item = path[..path.len().min(module_length + 1)].to_vec();

            match self.exports.get(&item) {
                Some(target) if *target != item => path = [target, &path[item.len()..]].concat(),
                _ => return path[..module_length].to_vec(),
            }
        }
        path
    }
}

/// Returns the name of the type of an `impl` block.
pub(super) fn owner_of(block: &ItemImpl) -> String {
    let Type::Path(owner) = &*block.self_ty else { return String::new() };
    owner.path.segments.last().map(|segment| segment.ident.to_string()).unwrap_or_default()
}

/// Splits `a::{b, c::d}` into `a::b` and `a::c::d`.
pub(super) fn paths_of(tree: &UseTree) -> Vec<Segments> {
    match tree {
        UseTree::Path(path) => {
            let prefixed = |rest: Segments| [vec![path.ident.to_string()], rest].concat();
            paths_of(&path.tree).into_iter().map(prefixed).collect()
        }
        UseTree::Name(syn::UseName { ident }) | UseTree::Rename(syn::UseRename { ident, .. })
            if ident != "self" =>
        {
            vec![vec![ident.to_string()]]
        }
        UseTree::Name(_) | UseTree::Rename(_) | UseTree::Glob(_) => vec![Segments::new()],
        UseTree::Group(group) => group.items.iter().flat_map(paths_of).collect(),
    }
}

/// Returns the module of a source file: `orders::order` for `orders/order.rs`, `orders` for `orders/mod.rs`.
fn module_of(file: &Path) -> Segments {
    let file = file.with_extension("");
    let mut module: Segments = file.iter().map(|part| part.to_string_lossy().into_owned()).collect();
    module.pop_if(|last| ["lib", "main", "mod"].contains(&last.as_str()));
    module
}

/// Whether an item is a module or an `impl` block with `#[cfg(test)]`.
fn is_test(item: &Item) -> bool {
    let is_cfg_test = |attribute: &Attribute| {
        attribute.path().is_ident("cfg")
            && attribute.parse_args::<syn::Path>().is_ok_and(|flag| flag.is_ident("test"))
    };
    match item {
        Item::Mod(module) => module.attrs.iter().any(is_cfg_test),
        Item::Impl(block) => block.attrs.iter().any(is_cfg_test),
        _ => false,
    }
}

#[cfg(test)]
impl Source {
    /// Returns a crate whose files have these names and texts.
    pub(super) fn of(files: &[(&str, &str)]) -> Self {
        Self::parse(files.iter().map(|(name, text)| (Path::new(name), (*text).to_owned())))
            .expect("valid Rust")
    }
}
