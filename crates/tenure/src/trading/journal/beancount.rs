//! Writes the journal as a ledger for Beancount.
//!
//! Each entry is a transaction. Each of its rows moves an amount between the asset's account and one for the
//! kind of the row, so every commodity balances by itself and no price is needed. The ledger begins with the
//! opening balances of the period's statement, and ends with its closing balances as assertions.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::io::{self, BufWriter, Write};
use std::time::SystemTime;

use anyhow::Result;
use tenure_client::Client;
use tenure_json::journal::JournalRow;
use wire::v1;

use super::Pages;
use crate::trading::{reconcile, statement};

const DAY_MS: i64 = 86_400_000;

/// Date of every `open`, and of opening balances before which the journal has nothing.
const FIRST_DATE: &str = "1970-01-01";

struct Ledger<W: Write> {
    to: W,
    opened: BTreeSet<String>,
}

pub(super) async fn export(
    client: &Client,
    account: Option<String>,
    from_ms: Option<i64>,
    to_ms: Option<i64>,
) -> Result<()> {
    let to_ms = to_ms.unwrap_or_else(|| text::unix_ms(SystemTime::now()));
    let mut ledger = Ledger { to: BufWriter::new(io::stdout()), opened: BTreeSet::new() };

    for report in reconcile::reports(client, account).await? {
        let account = report.account;
        let request = v1::StatementRequest {
            account: account.clone(),
            from_ms,
            to_ms: Some(to_ms),
            ..Default::default()
        };
        let before = statement::read(client, &request).await?;
        ledger.opening(&before)?;

        let mut pages = Pages::new(client, account, from_ms, Some(to_ms));
        while let Some(page) = pages.next().await? {
            for entry in page.chunk_by(|one, next| one.entry == next.entry) {
                ledger.transaction(entry)?;
            }
        }

        // A trade of the last moments can be booked during the export, which may or may not have it then.
        if statement::read(client, &request).await?.balances == before.balances {
            ledger.assertions(&before)?;
        } else {
            writeln!(
                ledger.to,
                "; No balances are asserted, because the period has changed during the export.\n"
            )?;
        }
    }
    Ok(ledger.to.flush()?)
}

impl<W: Write> Ledger<W> {
    fn opening(&mut self, statement: &v1::Statement) -> io::Result<()> {
        let date = date_of(statement.from_ms.max(statement.opened_ms).min(statement.to_ms));
        let mut postings = String::new();
        for balance in statement.balances.iter().filter(|balance| balance.opening != "0") {
            postings += &self.postings(&statement.account, "opening", &balance.asset, &balance.opening)?;
        }

        if postings.is_empty() { Ok(()) } else { writeln!(self.to, "{date} * \"opening\"\n{postings}") }
    }

    fn transaction(&mut self, entry: &[JournalRow]) -> io::Result<()> {
        // The statement's opening balances have the opening rows of assets.
        let mut postings = String::new();
        for row in entry.iter().filter(|row| row.is_contract || row.kind != "opening") {
            postings += &self.postings(&row.account, &row.kind, &row.asset, &row.amount)?;
        }
        let Some(first) = entry.first().filter(|_| !postings.is_empty()) else { return Ok(()) };

        let at = first.at.as_deref().unwrap_or(FIRST_DATE);
        let subject =
            [Some(first.kind.as_str()), first.side, first.quantity.as_deref(), first.symbol.as_deref()];
        let narration = Vec::from_iter(subject.into_iter().flatten()).join(" ");
        writeln!(self.to, "{} * {}", &at[..FIRST_DATE.len()], quoted(&narration))?;

        writeln!(self.to, "  row: {}\n  at: {}", first.number, quoted(at))?;
        for (key, text) in
            [("strategy", &first.strategy), ("exchange-id", &first.exchange_id), ("price", &first.price)]
        {
            if let Some(text) = text {
                writeln!(self.to, "  {key}: {}", quoted(text))?;
            }
        }
        if let Some(number) = first.reverses {
            writeln!(self.to, "  reverses: {number}")?;
        }
        writeln!(self.to, "{postings}")
    }

    /// Beancount checks a balance at the beginning of its date, so that is the day after the period.
    fn assertions(&mut self, statement: &v1::Statement) -> io::Result<()> {
        let date = date_of(statement.to_ms.saturating_add(DAY_MS - 1));
        for balance in &statement.balances {
            let commodity = commodity(&balance.asset);
            let holder = self.open(format!("Assets:{}:{commodity}", component(&statement.account)))?;
            writeln!(self.to, "{date} balance {holder}  {} ~ 0 {commodity}", balance.closing)?;
        }
        writeln!(self.to)
    }

    /// Returns the two postings of a row, and opens their accounts.
    fn postings(&mut self, account: &str, kind: &str, asset: &str, amount: &str) -> io::Result<String> {
        let (root, leaf) = match kind {
            "trade" => ("Equity", "Trading"),
            "fee" => ("Expenses", "Fees"),
            "funding" => ("Income", "Funding"),
            "transfer" => ("Equity", "Transfers"),
            "suspense" => ("Equity", "Suspense"),
            "opening" => ("Equity", "Opening"),
            _ => ("Equity", "Assignments"),
        };
        let (account, commodity) = (component(account), commodity(asset));
        let holder = self.open(format!("Assets:{account}:{commodity}"))?;
        let counterpart = self.open(format!("{root}:{account}:{leaf}"))?;

        let opposite = amount.strip_prefix('-').map_or_else(|| format!("-{amount}"), str::to_owned);
        Ok(format!("  {holder}  {amount} {commodity}\n  {counterpart}  {opposite} {commodity}\n"))
    }

    /// Opens an account unless it is open, and returns its name.
    fn open(&mut self, name: String) -> io::Result<String> {
        if self.opened.insert(name.clone()) {
            writeln!(self.to, "{FIRST_DATE} open {name}\n")?;
        }
        Ok(name)
    }
}

fn date_of(unix_ms: i64) -> String {
    text::rfc3339_clamped(unix_ms)[..FIRST_DATE.len()].to_owned()
}

/// Returns an asset as a commodity, which must be capitals and digits, begin with a capital, and be no
/// keyword. Any other name gets a prefix.
fn commodity(asset: &str) -> String {
    let is_plain = |c: char| c.is_ascii_uppercase() || c.is_ascii_digit();
    let is_valid = asset.len() > 1
        && asset.starts_with(|c: char| c.is_ascii_uppercase())
        && asset.chars().all(is_plain)
        && !["TRUE", "FALSE", "NULL"].contains(&asset);
    if is_valid { asset.to_owned() } else { format!("X-{}", escaped(asset, is_plain)) }
}

/// Returns the name of an account as a part of Beancount's, which must begin with a capital.
fn component(account: &str) -> String {
    let name = escaped(account, |c| c.is_ascii_alphanumeric());
    match name.split_at_checked(1) {
        Some((first, rest)) if name.starts_with(|c: char| c.is_ascii_lowercase()) => {
            first.to_ascii_uppercase() + rest
        }
        _ => format!("X--{name}"),
    }
}

/// Replaces each byte of a character that `is_plain` refuses with a hyphen and two hexadecimal digits. So no
/// two names become one.
fn escaped(name: &str, is_plain: impl Fn(char) -> bool) -> String {
    let mut escaped = String::new();
    for byte in name.bytes() {
        if is_plain(char::from(byte)) {
            escaped.push(char::from(byte));
        } else {
            write!(escaped, "-{byte:02X}").expect("a string takes any text");
        }
    }
    escaped
}

/// Returns a text as a string of Beancount, so that it cannot end the string or begin a directive.
fn quoted(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\"").replace(char::is_control, " "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn odd_names_become_valid_and_distinct() {
        assert_eq!(
            ["BTC", "1INCH", "S", "TRUE", "é"].map(commodity),
            ["BTC", "X-1INCH", "X-S", "X-TRUE", "X--C3-A9"]
        );
        assert_eq!(
            ["main", "Main", "a.b", "a-b", "7"].map(component),
            ["Main", "X--Main", "A-2Eb", "A-2Db", "X--7"]
        );
    }

    #[test]
    fn text_stays_in_its_string() {
        assert_eq!(quoted("a\"\n2026-01-01 pad\\"), r#""a\" 2026-01-01 pad\\""#);
    }
}
