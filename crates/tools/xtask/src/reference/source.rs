//! A parsed source file, and the doc comments and names in its syntax tree.

use anyhow::{Context, Result, bail};
use syn::parse::ParseStream;
use syn::visit::{self, Visit};
use syn::{Arm, Attribute, Expr, ExprLit, ImplItem, Item, ItemConst, ItemEnum, Lit, Meta, Path};

use crate::documents::read;
use crate::run::root;

pub(super) struct Source {
    /// Path from the root of the repository.
    pub name: String,
    pub items: Vec<Item>,
}

impl Source {
    pub(super) fn read(name: &str) -> Result<Self> {
        Self::parse(name, &read(name)?)
    }

    /// Reads the files of a folder, sorted by name.
    pub(super) fn read_folder(folder: &str) -> Result<Vec<Self>> {
        let mut names = Vec::new();
        for entry in std::fs::read_dir(root().join(folder)).with_context(|| folder.to_owned())? {
            names.push(format!("{folder}/{}", entry?.file_name().to_string_lossy()));
        }
        names.sort();
        names.iter().filter(|name| name.ends_with(".rs")).map(|name| Self::read(name)).collect()
    }

    pub(super) fn parse(name: &str, text: &str) -> Result<Self> {
        let file = syn::parse_file(text).with_context(|| name.to_owned())?;
        Ok(Self { name: name.to_owned(), items: file.items })
    }

    /// Returns the place of an item, for an error message.
    pub(super) fn at(&self, item: impl std::fmt::Display) -> String {
        format!("{}: {item}", self.name)
    }

    pub(super) fn constant(&self, name: &str) -> Option<&ItemConst> {
        self.items.iter().find_map(|item| match item {
            Item::Const(constant) if constant.ident == name => Some(constant),
            _ => None,
        })
    }

    pub(super) fn enumeration(&self, name: &str) -> Option<&ItemEnum> {
        self.items.iter().find_map(|item| match item {
            Item::Enum(enumeration) if enumeration.ident == name => Some(enumeration),
            _ => None,
        })
    }

    /// Returns the body of the first function or method with this name.
    pub(super) fn function(&self, name: &str) -> Option<&syn::Block> {
        self.items.iter().find_map(|item| match item {
            Item::Fn(function) if function.sig.ident == name => Some(&*function.block),
            Item::Impl(block) => block.items.iter().find_map(|item| match item {
                ImplItem::Fn(method) if method.sig.ident == name => Some(&method.block),
                _ => None,
            }),
            _ => None,
        })
    }

    /// Returns the result that the `match` in `function` has for a variant, such as `Reason::Fenced`.
    pub(super) fn arm(&self, function: &str, enumeration: &str, variant: &str) -> Result<&Expr> {
        let mut arms = Arms(Vec::new());
        arms.visit_block(self.function(function).with_context(|| self.at(format!("{function} is missing")))?);

        for arm in arms.0 {
            let mut patterns = Members { owner: enumeration, names: Vec::new() };
            patterns.visit_pat(&arm.pat);
            if patterns.names.iter().any(|name| name == variant) {
                return Ok(&arm.body);
            }
        }
        bail!(self.at(format!("{function} has no arm for {variant}")))
    }

    /// Parses the input of the macro call `name! { … }` as a list of entries.
    pub(super) fn macro_entries<T>(
        &self,
        name: &str,
        entry: fn(ParseStream) -> syn::Result<T>,
    ) -> Result<Vec<T>> {
        for item in &self.items {
            if let Item::Macro(call) = item
                && call.mac.path.is_ident(name)
            {
                let entries = call.mac.parse_body_with(|input: ParseStream| repeated(input, entry));
                return entries.with_context(|| self.at(format!("{name}!")));
            }
        }
        bail!(self.at(format!("{name}! is missing")))
    }
}

/// Parses entries up to the end of the input.
pub(super) fn repeated<T>(
    input: ParseStream,
    entry: fn(ParseStream) -> syn::Result<T>,
) -> syn::Result<Vec<T>> {
    let mut entries = Vec::new();
    while !input.is_empty() {
        entries.push(entry(input)?);
    }
    Ok(entries)
}

/// Returns the doc comment of an item; empty if it has none.
pub(super) fn doc(attributes: &[Attribute]) -> String {
    let mut lines = Vec::new();
    for attribute in attributes {
        if let Meta::NameValue(pair) = &attribute.meta
            && pair.path.is_ident("doc")
            && let Some(line) = string(&pair.value)
        {
            lines.push(line.strip_prefix(' ').unwrap_or(&line).to_owned());
        }
    }
    lines.join("\n")
}

/// The doc comment of a reason: its meaning, then the list item `* Next: …`.
pub(super) struct CodeDoc {
    pub meaning: String,
    pub next: String,
}

impl CodeDoc {
    /// Splits a doc comment into its parts. Fails if it lacks `* Next: …`, or has another list item.
    pub(super) fn parse(doc: &str) -> Result<Self> {
        let (meaning, next) =
            doc.split_once("\n* Next: ").context("the doc comment needs a meaning and `* Next: …`")?;
        if meaning.contains("\n* ") || next.contains("\n* ") {
            bail!("the doc comment can list only `* Next: …`");
        }
        Ok(Self { meaning: meaning.to_owned(), next: next.to_owned() })
    }
}

/// Returns the value of a string literal.
pub(super) fn string(expression: &Expr) -> Option<String> {
    match expression {
        Expr::Lit(ExprLit { lit: Lit::Str(text), .. }) => Some(text.value()),
        _ => None,
    }
}

/// Returns the segments of an expression that is a path: `["Duration", "ZERO"]`. Empty for any other
/// expression.
pub(super) fn path(expression: &Expr) -> Vec<String> {
    match expression {
        Expr::Path(named) => segments(&named.path),
        _ => Vec::new(),
    }
}

/// Returns `Y` of the only path `owner::Y` in an expression, or `None` if there is none or more than one.
pub(super) fn member(expression: &Expr, owner: &str) -> Option<String> {
    let mut members = Members { owner, names: Vec::new() };
    members.visit_expr(expression);
    members.names.pop().filter(|_| members.names.is_empty())
}

fn segments(path: &Path) -> Vec<String> {
    path.segments.iter().map(|segment| segment.ident.to_string()).collect()
}

/// Collects `Y` of each path `owner::Y`.
struct Members<'a> {
    owner: &'a str,
    names: Vec<String>,
}

impl Visit<'_> for Members<'_> {
    fn visit_path(&mut self, path: &Path) {
        if let [.., owner, name] = segments(path).as_slice()
            && owner == self.owner
        {
            self.names.push(name.clone());
        }
    }
}

/// Collects the arms of each `match`.
struct Arms<'a>(Vec<&'a Arm>);

impl<'a> Visit<'a> for Arms<'a> {
    fn visit_arm(&mut self, arm: &'a Arm) {
        self.0.push(arm);
        visit::visit_arm(self, arm);
    }
}
