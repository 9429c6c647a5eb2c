//! `tenure explain`: the meaning of a problem or of a refusal, and what to do. It needs no cluster.

use anyhow::Result;
use cli_common::failure::{Exit, Failure};
use cli_common::output::Format;
use tenure_json::explanation::Explanation;

/// The text is wrapped for a standard terminal.
const LINE_WIDTH_MAX: usize = 80;

pub fn run(code: &str, format: Format) -> Result<()> {
    let explanation = Explanation::find(code.trim()).ok_or_else(|| unknown(code))?;
    Ok(format.one(&explanation, describe)?)
}

/// Returns the failure for an unknown code, with the codes that contain it.
fn unknown(code: &str) -> Failure {
    let part = code.trim().to_lowercase().replace([' ', '-'], "_");
    let codes = Explanation::all().map(|explanation| explanation.code);
    let similar = Vec::from_iter(codes.filter(|known| known.to_lowercase().contains(&part)));

    let next = if code.trim().parse::<i32>().is_ok_and(i32::is_negative) {
        "that is an error code of Binance's API; explain the reason that follows `tenure:` in the bot's \
         message, or see docs/exchange-port.md#what-the-bot-sees"
            .into()
    } else if similar.is_empty() {
        "take the code from `tenure status`, or the reason from an error with `-o json`".into()
    } else {
        format!("use one of: {}", similar.join(", "))
    };
    Failure::new(Exit::NotFound, "NOT_FOUND", format!("no problem or reason has the code {code:?}"), &next)
}

fn describe(Explanation { code, severity, meaning, steps, manual, .. }: &Explanation) -> String {
    let mut text = format!("{code} ({})\n\n", severity.unwrap_or("reason of a refusal"));
    text += &wrapped("", meaning);

    text += "\nWhat to do:\n";
    for (number, step) in (1..).zip(steps) {
        text += &wrapped(&format!("  {number}. "), step);
    }
    text + &format!("\nMore: {manual}\n")
}

/// Wraps a paragraph behind a prefix. A command in backticks stays on one line, so that it can be copied.
fn wrapped(prefix: &str, paragraph: &str) -> String {
    let mut is_code = false;
    let words = paragraph.split(|character| {
        is_code ^= character == '`';
        character == ' ' && !is_code
    });

    let mut lines: Vec<String> = Vec::new();
    for word in words {
        match lines.last_mut() {
            Some(line) if prefix.len() + line.len() + word.len() < LINE_WIDTH_MAX => {
                *line += &format!(" {word}")
            }
            _ => lines.push(word.into()),
        }
    }
    format!("{prefix}{}\n", lines.join(&format!("\n{:1$}", "", prefix.len())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn command_is_never_wrapped() {
        let command = "`tenure leader transfer --to ID`";
        let text = wrapped("1. ", &format!("{}{command} now", "word ".repeat(12)));
        assert_eq!(text.lines().nth(1), Some(&*format!("   {command} now")));
    }

    #[test]
    fn unknown_code_gets_similar_ones() {
        assert_eq!(unknown("stop-l").next, "use one of: stop_lost");
    }

    #[test]
    fn code_of_binance_leads_to_the_port() {
        assert!(unknown("-1021").next.ends_with("docs/exchange-port.md#what-the-bot-sees"));
    }
}
