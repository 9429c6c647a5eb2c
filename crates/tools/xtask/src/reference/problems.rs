//! The tables of `docs/problems.md`: one for each group of the diagnosis's codes, and one for each enum whose
//! notes become problems.
//!
//! A *note* is a problem that another crate reports and documents: the risk checks of the API, or the
//! leader's controller.

use anyhow::{Context, Result, ensure};
use syn::parse::ParseStream;
use syn::{Attribute, Ident, LitStr, Token};

use super::markdown::{Block, code_list, table};
use super::source::{CodeDoc, Source, doc, repeated, string};

const CODES: &str = "crates/core/diagnosis/src/problem.rs";
const RISK_CODES: &str = "crates/protocols/api/src/risk/code.rs";
const LEADER_NOTES: &str = "crates/trading/controller/src/notes.rs";

/// The group of `codes!` that only repeats the codes of the enums.
const REPEATED_GROUP: &str = "notes";

/// The codes of one table.
struct Group {
    name: String,
    codes: Vec<Code>,
}

struct Code {
    name: String,
    doc: String,
}

/// Returns the tables of the diagnosis's own codes, and then those of the notes.
pub(super) fn blocks() -> Result<Vec<Block>> {
    let risk = Source::read(RISK_CODES)?;
    let leader = Source::read(LEADER_NOTES)?;
    let notes = [
        block(&risk, &enum_group(&risk, "RiskCode", "as_str", "risk")?)?,
        block(&leader, &enum_group(&leader, "NoteKind", "code", "leader")?)?,
    ];

    let mut blocks = diagnosis_blocks(&Source::read(CODES)?, &notes)?;
    blocks.extend(notes);
    Ok(blocks)
}

/// Returns the tables of `codes!`. Checks that each code without one has its row in `notes`.
fn diagnosis_blocks(source: &Source, notes: &[Block]) -> Result<Vec<Block>> {
    let mut blocks = Vec::new();
    for group in source.macro_entries("codes", parse_group)? {
        if group.name != REPEATED_GROUP {
            blocks.push(block(source, &group)?);
            continue;
        }
        for Code { name, .. } in group.codes {
            let has_row = notes.iter().any(|block| block.text.contains(&format!("\n| `{name}` |")));
            ensure!(has_row, source.at(format!("{name} is the code of no note")));
        }
    }
    Ok(blocks)
}

/// Returns the table of one group. A code whose doc comment names no severity is a warning.
fn block(source: &Source, group: &Group) -> Result<Block> {
    let mut rows = Vec::new();
    for Code { name, doc } in &group.codes {
        let CodeDoc { meaning, severity, next } = CodeDoc::parse(doc).with_context(|| source.at(name))?;
        rows.push([code_list([name]), severity.unwrap_or_else(|| "warning".into()), meaning, next]);
    }
    Ok(Block { name: group.name.clone(), text: table(["code", "severity", "meaning", "next step"], &rows) })
}

/// Returns the variants of an enum, under the codes that `method` returns for them. `marker` names their
/// table in the page.
fn enum_group(source: &Source, enumeration: &str, method: &str, marker: &str) -> Result<Group> {
    let item =
        source.enumeration(enumeration).with_context(|| source.at(format!("{enumeration} is missing")))?;
    let mut codes = Vec::new();
    for variant in &item.variants {
        let name = string(source.arm(method, "Self", &variant.ident.to_string())?)
            .with_context(|| source.at(format!("the code of {} must be a string literal", variant.ident)))?;
        codes.push(Code { name, doc: doc(&variant.attrs) });
    }
    Ok(Group { name: marker.into(), codes })
}

/// Parses `cluster { … }`.
fn parse_group(input: ParseStream) -> syn::Result<Group> {
    let name = input.parse::<Ident>()?.to_string();
    let codes;
    syn::braced!(codes in input);
    Ok(Group { name, codes: repeated(&codes, parse_code)? })
}

/// Parses `NoQuorum => "no_quorum",` below its doc comment.
fn parse_code(input: ParseStream) -> syn::Result<Code> {
    let doc = doc(&input.call(Attribute::parse_outer)?);
    input.parse::<Ident>()?;
    input.parse::<Token![=>]>()?;
    let name = input.parse::<LitStr>()?.value();
    input.parse::<Token![,]>()?;
    Ok(Code { name, doc })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn blocks_of(groups: &str) -> Result<Vec<Block>> {
        diagnosis_blocks(&Source::parse("problem.rs", &format!("codes! {{ {groups} }}"))?, &[])
    }

    #[test]
    fn severity_defaults_to_warning() {
        let groups = r#"cluster {
            /// Down.
            /// * Severity: critical
            /// * Next: Start
            ///   it.
            Down => "down",
            /// Slow.
            /// * Next: Wait.
            Slow => "slow",
        }"#;
        let text = blocks_of(groups).unwrap().remove(0).text;
        let rows = "| `down` | critical | Down. | Start it. |\n| `slow` | warning | Slow. | Wait. |\n";
        assert!(text.ends_with(rows), "{text}");
    }

    #[test]
    fn undocumented_code_is_named() {
        let error = |groups| blocks_of(groups).unwrap_err().to_string();
        assert_eq!(error(r#"cluster { Down => "down", }"#), "problem.rs: down");
        assert_eq!(error(r#"notes { Down => "down", }"#), "problem.rs: down is the code of no note");
    }

    #[test]
    fn variant_without_code_is_named() {
        let code =
            r#"enum Kind { A, B } impl Kind { fn code(self) { match self { Self::A => "a", _ => "b" } } }"#;
        let group = enum_group(&Source::parse("notes.rs", code).unwrap(), "Kind", "code", "leader");
        assert_eq!(group.err().unwrap().to_string(), "notes.rs: code has no arm for B");
    }
}
