//! The table of `docs/reasons.md`: each reason code with its doc comment, and its status on each interface.

use anyhow::{Context, Result};
use syn::parse::ParseStream;
use syn::{Attribute, Ident, LitStr, Token};

use super::constant::evaluate;
use super::markdown::{Block, code_list, table};
use super::source::{CodeDoc, Source, doc, member};

const REASONS: &str = "crates/tenure-proto/src/reason.rs";
const HTTP: &str = "crates/protocols/http/src/refusal.rs";
const COMMAND_LINE: &str = "crates/commands/cli-common/src/failure.rs";

/// Numbers of the constants of `StatusCode` that reasons use.
const HTTP_STATUSES: [(&str, u16); 9] = [
    ("BAD_REQUEST", 400),
    ("UNAUTHORIZED", 401),
    ("FORBIDDEN", 403),
    ("NOT_FOUND", 404),
    ("CONFLICT", 409),
    ("TOO_MANY_REQUESTS", 429),
    ("SERVICE_UNAVAILABLE", 503),
    ("GATEWAY_TIMEOUT", 504),
    ("INSUFFICIENT_STORAGE", 507),
];

/// An entry of `reasons!`: `NoQuorum = "NO_QUORUM", Unavailable;` below its doc comment.
struct Reason {
    doc: String,
    variant: String,
    name: String,
    grpc_code: String,
}

pub(super) fn blocks() -> Result<Vec<Block>> {
    let rows = rows(&Source::read(REASONS)?, &Source::read(HTTP)?, &Source::read(COMMAND_LINE)?)?;
    let text = table(["reason", "meaning", "gRPC", "HTTP", "exit", "what to do"], &rows);
    Ok(vec![Block { name: "reasons".into(), text }])
}

/// Returns a row for each reason, from the three files that define it and map it to an HTTP status and to an
/// exit code.
fn rows(reasons: &Source, http: &Source, command_line: &Source) -> Result<Vec<[String; 6]>> {
    let mut rows = Vec::new();
    for Reason { doc, variant, name, grpc_code } in reasons.macro_entries("reasons", parse_reason)? {
        let doc = CodeDoc::parse(&doc).with_context(|| reasons.at(&variant))?;
        let status = http_status(http, &variant)?.to_string();
        let exit = exit_code(command_line, &variant)?.to_string();
        rows.push([code_list([name]), doc.meaning, upper_snake_case(&grpc_code), status, exit, doc.next]);
    }
    Ok(rows)
}

fn parse_reason(input: ParseStream) -> syn::Result<Reason> {
    let doc = doc(&input.call(Attribute::parse_outer)?);
    let variant = input.parse::<Ident>()?.to_string();
    input.parse::<Token![=]>()?;
    let name = input.parse::<LitStr>()?.value();
    input.parse::<Token![,]>()?;
    let grpc_code = input.parse::<Ident>()?.to_string();
    input.parse::<Token![;]>()?;
    Ok(Reason { doc, variant, name, grpc_code })
}

/// Returns the status that the HTTP API gives a reason. `reason` is the name of its variant.
fn http_status(http: &Source, reason: &str) -> Result<u16> {
    let status = member(http.arm("status_and_next", "Reason", reason)?, "StatusCode");
    let known = HTTP_STATUSES.iter().find(|(name, _)| Some(*name) == status.as_deref());
    let (_, number) =
        known.with_context(|| http.at(format!("the status of {reason} is not in {}", file!())))?;
    Ok(*number)
}

/// Returns the exit code of the command line for a reason: the number of the variant of `Exit` that it is
/// mapped to.
fn exit_code(command_line: &Source, reason: &str) -> Result<u64> {
    let unknown = || command_line.at(format!("the exit code of {reason} is no numbered variant of Exit"));
    let exit = member(command_line.arm("from_status", "Reason", reason)?, "Exit").with_context(unknown)?;

    let variants = &command_line.enumeration("Exit").with_context(unknown)?.variants;
    let variant = variants.iter().find(|variant| variant.ident == exit).with_context(unknown)?;
    let (_, number) = variant.discriminant.as_ref().with_context(unknown)?;
    evaluate(command_line, number).with_context(unknown)
}

/// Returns the name that gRPC's documentation gives a code: `NOT_FOUND` for `NotFound`.
fn upper_snake_case(name: &str) -> String {
    let mut words = String::new();
    for letter in name.chars() {
        if letter.is_uppercase() && !words.is_empty() {
            words.push('_');
        }
        words.push(letter.to_ascii_uppercase());
    }
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the rows for one entry of `reasons!`. Only `Fenced` has both an HTTP status and an exit code.
    fn rows_of(entry: &str) -> Result<Vec<[String; 6]>> {
        let http = "fn status_and_next() { match reason {
            Reason::Limit => StatusCode::TOO_MANY_REQUESTS,
            Reason::Expired | Reason::Fenced => (StatusCode::CONFLICT, NEXT),
        } }";
        let command_line = "enum Exit { Usage = 2, Conflict = 6 }
            impl Failure { fn from_status() { match reason { Some(Reason::Fenced) => (Exit::Conflict, NEXT) } } }";
        rows(
            &Source::parse("reason.rs", &format!("reasons! {{ {entry} }}"))?,
            &Source::parse("refusal.rs", http)?,
            &Source::parse("failure.rs", command_line)?,
        )
    }

    #[test]
    fn row_joins_three_sources() {
        let rows = rows_of("/// Lost.\n/// * Next: Stop.\nFenced = \"FENCED\", FailedPrecondition;").unwrap();
        assert_eq!(rows, [["`FENCED`", "Lost.", "FAILED_PRECONDITION", "409", "6", "Stop."]]);
    }

    #[test]
    fn incomplete_reason_is_named() {
        let error = |entry| rows_of(entry).unwrap_err().to_string();
        assert_eq!(error("/// Lost.\nFenced = \"FENCED\", Aborted;"), "reason.rs: Fenced");
        assert_eq!(
            error("/// Free.\n/// * Next: Stop.\nExpired = \"EXPIRED\", Aborted;"),
            "failure.rs: from_status has no arm for Expired"
        );
    }
}
