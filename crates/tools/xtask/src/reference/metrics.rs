//! The tables of `docs/metrics.md`: one for each list in the node's `CATALOGUE`, below the doc comment of
//! that list.
//!
//! An entry of a list is `gauge(NAME, HELP, READER)`, or the same with `counter` or `histogram`. The *reader*
//! is the closure that produces its samples. An entry does not declare its labels, so they are taken from the
//! code of the reader.

use std::collections::BTreeSet;

use anyhow::{Context, Result, bail, ensure};
use syn::visit::{self, Visit};
use syn::{Expr, ExprCall, ExprTuple, ItemConst};

use super::markdown::{Block, code_list, table};
use super::source::{Source, doc, path, string};

const FOLDER: &str = "crates/server/node/src/metrics";

const TYPES: [&str; 3] = ["counter", "gauge", "histogram"];

/// Functions that make samples and add the label in their first argument.
const WITH_LABEL: [&str; 3] = ["labelled", "by", "nested"];

/// Functions that make a sample without a label.
const WITHOUT_LABEL: [&str; 4] = ["one", "flag", "atomic", "optional"];

pub(super) fn blocks() -> Result<Vec<Block>> {
    blocks_of(&Source::read_folder(FOLDER)?)
}

/// Returns a block for each list that `CATALOGUE` names, in its order.
fn blocks_of(sources: &[Source]) -> Result<Vec<Block>> {
    let (source, catalogue) = find_list(sources, "CATALOGUE")?;
    let mut blocks = Vec::new();
    for list in elements(source, catalogue)? {
        let name = path(list).pop().with_context(|| source.at("CATALOGUE must hold names of lists"))?;
        blocks.push(block(sources, &name)?);
    }
    Ok(blocks)
}

/// Returns the block of one list of metrics: its doc comment and its table.
fn block(sources: &[Source], name: &str) -> Result<Block> {
    let (source, list) = find_list(sources, name)?;
    let mut rows = Vec::new();
    for (index, entry) in elements(source, list)?.enumerate() {
        rows.push(row(sources, entry).with_context(|| source.at(format!("entry {} of {name}", index + 1)))?);
    }

    let table = table(["metric", "type", "labels", "meaning"], &rows);
    Ok(Block { name: name.to_lowercase(), text: format!("{}\n\n{table}", doc(&list.attrs)) })
}

/// Returns the constant with this name, and the file that has it.
fn find_list<'a>(sources: &'a [Source], name: &str) -> Result<(&'a Source, &'a ItemConst)> {
    let found = sources.iter().find_map(|source| Some((source, source.constant(name)?)));
    found.with_context(|| format!("{FOLDER}: {name} is missing"))
}

/// Returns the expressions of a constant of the form `&[…]`.
fn elements<'a>(source: &Source, list: &'a ItemConst) -> Result<impl Iterator<Item = &'a Expr> + use<'a>> {
    if let Expr::Reference(reference) = &*list.expr
        && let Expr::Array(array) = &*reference.expr
    {
        return Ok(array.elems.iter());
    }
    bail!(source.at(format!("{} must have the form &[…]", list.ident)))
}

/// Returns name, type, labels and help text of an entry such as `gauge(NAME, HELP, READER)`.
fn row(sources: &[Source], entry: &Expr) -> Result<[String; 4]> {
    let Expr::Call(call) = entry else { bail!("it must be a call of one of {TYPES:?}") };
    let kind = path(&call.func).join("::");
    ensure!(TYPES.contains(&kind.as_str()), "{kind} is none of {TYPES:?}");

    let arguments: Vec<&Expr> = call.args.iter().collect();
    let [name, help, reader] = arguments[..] else { bail!("it must have a name, a help text and a reader") };
    let (name, help) =
        string(name).zip(string(help)).context("name and help text must be string literals")?;

    let labels = labels(sources, reader).with_context(|| format!("the labels of {name} cannot be found"))?;
    let labels = if labels.is_empty() { "-".to_owned() } else { code_list(labels) };
    Ok([code_list([name]), kind, labels, help])
}

/// Returns the labels of a reader's samples, or `None` if its code does not show them.
fn labels(sources: &[Source], reader: &Expr) -> Option<BTreeSet<String>> {
    let mut search = LabelSearch { sources, ..LabelSearch::default() };
    search.visit_expr(reader);

    if search.has_computed_label {
        None
    } else if search.calls_constructor {
        Some(search.labels)
    } else {
        // A reader that calls no constructor builds the pairs `("label", value)` itself.
        Some(search.pair_keys).filter(|keys| !keys.is_empty())
    }
}

/// Walks through a reader, and through the functions of the folder that it calls.
#[derive(Default)]
struct LabelSearch<'a> {
    sources: &'a [Source],
    /// Functions whose bodies were visited. None is visited twice, so a recursion ends.
    followed: BTreeSet<String>,
    /// Whether a function of [`WITH_LABEL`] or [`WITHOUT_LABEL`] is called.
    calls_constructor: bool,
    /// Whether the name of a label is no string literal, and so cannot be read here.
    has_computed_label: bool,
    labels: BTreeSet<String>,
    /// String literals at the start of tuples.
    pair_keys: BTreeSet<String>,
}

impl<'a> Visit<'a> for LabelSearch<'a> {
    fn visit_expr_call(&mut self, call: &'a ExprCall) {
        let function = path(&call.func).pop().unwrap_or_default();
        if WITH_LABEL.contains(&function.as_str()) {
            self.calls_constructor = true;
            let label = call.args.first().and_then(string);
            self.has_computed_label |= label.is_none();
            self.labels.extend(label);
        } else if WITHOUT_LABEL.contains(&function.as_str()) {
            self.calls_constructor = true;
        } else if let Some(body) = self.sources.iter().find_map(|source| source.function(&function))
            && self.followed.insert(function)
        {
            self.visit_block(body);
        }
        visit::visit_expr_call(self, call);
    }

    fn visit_expr_tuple(&mut self, tuple: &'a ExprTuple) {
        self.pair_keys.extend(tuple.elems.first().and_then(string));
        visit::visit_expr_tuple(self, tuple);
    }

    // `vec![("peer", …)]` is not parsed with the file.
    fn visit_macro(&mut self, call: &'a syn::Macro) {
        if let Ok(tuple) = call.parse_body::<ExprTuple>() {
            self.pair_keys.extend(tuple.elems.first().and_then(string));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the generated block for a catalogue with this one entry.
    fn text_of(entry: &str) -> Result<String> {
        let code = format!(
            r#"const CATALOGUE: L = &[desk::ORDERS];
            /// Sum them.
            const ORDERS: L = &[{entry}];
            fn by_result(seen: S) -> Samples {{ labelled("result", [("ok", 1)]) }}"#
        );
        Ok(blocks_of(&[Source::parse("desk.rs", &code)?])?.remove(0).text)
    }

    #[test]
    fn labels_are_followed_into_functions() {
        let text =
            text_of(r#"counter("a_total", "Help.", |seen| nested("venue", by_result(seen)))"#).unwrap();
        assert!(text.starts_with("Sum them.\n\n"), "{text}");
        assert!(text.ends_with("| `a_total` | counter | `result`, `venue` | Help. |\n"), "{text}");
    }

    #[test]
    fn pairs_give_labels_without_constructor() {
        let text =
            text_of(r#"gauge("a", "Help.", |seen| seen.map(|id| (vec![("peer", id)], 1.0)))"#).unwrap();
        assert!(text.ends_with("| `a` | gauge | `peer` | Help. |\n"), "{text}");
    }

    #[test]
    fn unreadable_entry_is_named() {
        for entry in [
            r#"summary("a", "Help.", |_| one(1))"#,
            r#"gauge(NAME, "Help.", |_| one(1))"#,
            r#"gauge("a", "Help.", |_| by(LABEL, []))"#,
            r#"gauge("a", "Help.", |seen| seen.samples())"#,
        ] {
            assert_eq!(text_of(entry).unwrap_err().to_string(), "desk.rs: entry 1 of ORDERS");
        }
    }
}
