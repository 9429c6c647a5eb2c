//! Finds the files that a file imports from, and those that it calls.
//!
//! A method needs no import, so imports alone miss the files that share a type and call each other through
//! it. Without a compiler the type of a receiver is unknown, unless it is `self`. Any other call of a method
//! counts if only one file has a method of that name, and neither std nor a trait has it too.

use std::collections::{BTreeMap, BTreeSet};

use syn::punctuated::Punctuated;
use syn::visit::{self, Visit};
use syn::{Expr, ExprMethodCall, ExprPath, ItemImpl, ItemUse, Macro, Token, Visibility};

use super::source::{Method, Segments, Source, owner_of, paths_of};

/// Methods of std with several words that the core defines too. A name of one word is always taken for std's.
const OF_STD: [&str; 10] = [
    "as_bytes",
    "as_str",
    "checked_add",
    "checked_sub",
    "contains_key",
    "get_mut",
    "is_empty",
    "is_zero",
    "saturating_add",
    "saturating_sub",
];

/// The modules that one module uses.
#[derive(Default)]
pub(super) struct Uses {
    pub(super) imported: BTreeSet<Segments>,
    pub(super) called: BTreeSet<Segments>,
}

/// Returns the uses of each module.
pub(super) fn all(source: &Source) -> BTreeMap<&Segments, Uses> {
    let methods = source.methods();
    let mut shared_names = source.trait_methods();
    shared_names.extend(OF_STD.map(str::to_owned));

    let mut all = BTreeMap::new();
    for (module, file) in &source.modules {
        let mut reader = Reader {
            source,
            methods: &methods,
            shared_names: &shared_names,
            module,
            names: BTreeMap::new(),
            owner: String::new(),
            uses: Uses::default(),
        };
        reader.visit_file(file);
        all.insert(module, reader.uses);
    }
    all
}

/// Collects the uses of one file.
struct Reader<'a> {
    source: &'a Source,
    methods: &'a [Method<'a>],
    /// Names that do not tell the type of a receiver, because std or a trait has them.
    shared_names: &'a BTreeSet<String>,
    module: &'a Segments,
    /// Path of each name that the file has imported so far.
    names: BTreeMap<String, Segments>,
    /// Type of the present `impl` block.
    owner: String,
    uses: Uses,
}

impl Reader<'_> {
    /// Notes the call of a function that a path names, with or without arguments.
    fn call_path(&mut self, path: &[String]) {
        let is_type = |name: &String| name.starts_with(char::is_uppercase);
        match path {
            [] => {}
            // A constant or a variant.
            [.., name] if is_type(name) => {}
            [.., owner, name] if is_type(owner) => {
                let owner = if owner == "Self" { self.owner.clone() } else { owner.clone() };
                self.call_method(|method| method.owner == owner && method.name == *name);
            }
            [first, rest @ ..] => {
                let function = match self.names.get(first) {
                    Some(imported) => Some([imported, rest].concat()),
                    None => self.source.absolute(self.module, path),
                };
                // A local variable can have the name of a module.
                let function = function.filter(|function| !self.source.modules.contains_key(function));
                self.uses.called.extend(function.map(|function| self.source.defining_module(function)));
            }
        }
    }

    /// Notes the call of a method, if the candidates that this file can see are all in one file.
    fn call_method(&mut self, is_candidate: impl Fn(&Method<'_>) -> bool) {
        let is_visible = |method: &&Method<'_>| !method.is_private || self.module.starts_with(method.module);
        let candidates = self.methods.iter().filter(|method| is_candidate(method)).filter(is_visible);

        let modules: BTreeSet<&Segments> = candidates.map(|method| method.module).collect();
        if modules.len() == 1 {
            self.uses.called.extend(modules.into_iter().cloned());
        }
    }
}

impl<'ast> Visit<'ast> for Reader<'_> {
    fn visit_item_use(&mut self, item: &'ast ItemUse) {
        for path in paths_of(&item.tree).iter().filter_map(|path| self.source.absolute(self.module, path)) {
            // A `use` with `pub` only passes the item on.
            if matches!(item.vis, Visibility::Inherited) {
                self.uses.imported.insert(self.source.defining_module(path.clone()));
            }
            self.names.insert(path.last().cloned().unwrap_or_default(), path);
        }
    }

    fn visit_path(&mut self, path: &'ast syn::Path) {
        // A single name is local, or was counted with its `use`.
        if path.segments.len() > 1 {
            let item = self.source.absolute(self.module, &segments_of(path));
            self.uses.imported.extend(item.map(|item| self.source.defining_module(item)));
        }
        visit::visit_path(self, path);
    }

    fn visit_item_impl(&mut self, block: &'ast ItemImpl) {
        self.owner = owner_of(block);
        visit::visit_item_impl(self, block);
    }

    fn visit_expr_path(&mut self, expression: &'ast ExprPath) {
        self.call_path(&segments_of(&expression.path));
        visit::visit_expr_path(self, expression);
    }

    fn visit_expr_method_call(&mut self, call: &'ast ExprMethodCall) {
        let name = call.method.to_string();
        if matches!(&*call.receiver, Expr::Path(receiver) if receiver.path.is_ident("self")) {
            let owner = self.owner.clone();
            self.call_method(|method| method.owner == owner && method.name == name);
        } else if name.contains('_') && !self.shared_names.contains(&name) {
            self.call_method(|method| method.name == name);
        }
        visit::visit_expr_method_call(self, call);
    }

    /// Reads the arguments of a macro if they are expressions, as those of `format!` are.
    fn visit_macro(&mut self, call: &'ast Macro) {
        for argument in call.parse_body_with(Punctuated::<Expr, Token![,]>::parse_terminated).iter().flatten()
        {
            self.visit_expr(argument);
        }
    }
}

fn segments_of(path: &syn::Path) -> Segments {
    path.segments.iter().map(|segment| segment.ident.to_string()).collect()
}
