//! The desk file of a set-up folder: adds accounts, symbols and strategies to its text, and keeps all that
//! the user has written.
//!
//! The file names the revision of the cluster's desk that it was last applied as. `tenure desk apply` keeps
//! that line current, and refuses the file if the desk was changed in another way since.

use anyhow::Result;
use cli_common::failure::{Exit, Failure};
use domain::Decimal;
use domain::trading::Configuration;
use domain::trading::strategy::MANUAL;
use tenure_json::desk::{Desk, Instrument};
use toml_edit::{DocumentMut, Key};
use wire::v1;

/// Name of the file in the folder.
pub(crate) const NAME: &str = "desk.toml";

/// Beginning of the line with the tracked revision.
pub const TRACKS: &str = "# tracks revision ";

/// Beginning of the line with the revision in the output of `tenure desk show`.
const SHOWN: &str = "# revision ";

/// The tables that make a new file valid until it has an account.
const EMPTY_TABLES: &str = "[venues]\n[accounts]\n[strategies]\n";

const GATEWAY: &str =
    "mode = \"gateway\"        # the cluster sends the orders, so no bot needs the API key\n";
const DIRECT: &str = "mode = \"direct\"         # its bots send their orders, and the cluster watches\n\
                      trust_bot_reports = true\n";

/// The dead-man switch of a bot. Orders by hand have none, because they outlast the command that places them.
const DEAD_MAN_SWITCH: &str = "cancel_after_lease_loss_ms = 60000  # after a minute without its bot, all orders but its stops are canceled\n";

const STANDBY: &str = "standbys_min = 1                    # a missing standby is a problem\n";

/// The first limits of a symbol, as multiples of the exchange's smallest notional. That scales them to any
/// quote asset.
const LIMIT_FACTORS: [(&str, &str, &str); 3] = [
    ("notional_max", "20", "in one order"),
    ("daily_notional_max", "200", "traded in a day"),
    ("daily_loss_max", "10", "lost in a day; then only exits pass"),
];

/// Largest order of a symbol without a smallest notional, as a multiple of its smallest quantity.
const QUANTITY_FACTOR: &str = "100";

pub(crate) struct DeskFile {
    /// The path, for messages.
    path: String,
    text: String,
    desk: v1::Configuration,
}

/// Returns the revision that the text of a desk file tracks, with the number of its line.
pub fn tracked_revision(text: &str) -> Option<(&str, usize)> {
    let mut lines = text.lines().zip(1..);
    lines.find_map(|(line, number)| {
        Some((line.trim().strip_prefix(TRACKS)?.split_whitespace().next()?, number))
    })
}

impl DeskFile {
    /// Parses the text of the file, or begins a new one. The output of `tenure desk show` becomes a file that
    /// tracks its revision.
    pub(crate) fn open(path: String, text: Option<String>) -> Result<Self> {
        let text = match text {
            Some(text) if text.starts_with(SHOWN) => text.replacen(SHOWN, TRACKS, 1),
            Some(text) => text,
            None => format!(
                "# Who may trade, where, and within which limits. `tenure desk schema` explains every key.\n\
                 # After an edit, run `tenure desk apply` on this file. It keeps the next line current.\n\
                 {TRACKS}{}\n\n\
                 day_offset_minutes = 0  # the daily limits begin anew at midnight UTC\n\n\
                 {EMPTY_TABLES}",
                Configuration::default().revision()
            ),
        };
        let desk = parse(&text).map_err(|error| invalid(format!("{path}: {error}")))?;
        Ok(Self { path, text, desk })
    }

    pub(crate) fn text(&self) -> &str {
        &self.text
    }

    /// Returns whether the file still tracks the empty desk. Its cluster may then not exist yet.
    pub(crate) fn was_never_applied(&self) -> bool {
        let empty = Configuration::default().revision().to_string();
        tracked_revision(&self.text).is_some_and(|(tracked, _)| tracked == empty)
    }

    pub(crate) fn account(&self, name: &str) -> Option<&v1::Account> {
        self.desk.accounts.iter().find(|account| account.id == name)
    }

    pub(crate) fn strategy(&self, name: &str) -> Option<&v1::Strategy> {
        self.desk.strategies.iter().find(|strategy| strategy.id == name)
    }

    pub(crate) fn strategies(&self) -> &[v1::Strategy] {
        &self.desk.strategies
    }

    pub(crate) fn venue(&self, name: &str) -> Option<&v1::Venue> {
        self.desk.venues.iter().find(|venue| venue.id == name)
    }

    pub(crate) fn symbols(&self, venue: &str) -> &[v1::Instrument] {
        self.venue(venue).map_or(&[], |venue| &venue.symbols)
    }

    /// Returns whether a venue has the kind of futures; `None` if the file lacks the venue.
    pub(crate) fn is_futures_venue(&self, name: &str) -> Option<bool> {
        let venue = self.desk.venues.iter().find(|venue| venue.id == name)?;
        Some(venue.kind == domain::VenueKind::BINANCE_USDM)
    }

    /// Adds new symbols to a venue. Each account of the venue can trade them, so each gets limits for them.
    pub(crate) fn add_symbols(&mut self, venue: &str, kind: &str, symbols: &[v1::Instrument]) -> Result<()> {
        let mut tables = String::new();
        if !self.desk.venues.iter().any(|candidate| candidate.id == venue) {
            tables += &format!("\n[venues.{}]\nkind = \"{kind}\"\n", Key::new(venue));
        }

        for symbol in symbols {
            let (name, rules) =
                Instrument::from_wire(v1::Instrument { contract_size: None, ..symbol.clone() });
            tables += &format!(
                "\n# The exchange's rules.\n[venues.{}.symbols.{}]\n",
                Key::new(venue),
                Key::new(name)
            );
            tables += &toml::to_string(&rules)?;
            for account in self.desk.accounts.iter().filter(|account| account.venue == venue) {
                tables += &symbol_limits(&account.id, symbol)?;
            }
        }
        self.append(&tables)
    }

    /// Adds a futures account with these lines of settings. `manual` would own all its symbols, so it gets a
    /// strategy of its own name, which a bot can take over.
    pub(crate) fn add_futures_account(&mut self, name: &str, venue: &str, settings: &str) -> Result<()> {
        let hint = "# After a change of the next three, `tenure venue configure` sets them at the exchange.";
        self.append(&self.account_tables(name, venue, &format!("{GATEWAY}{hint}\n{settings}"))?)?;
        self.add_first_strategy(
            "The owner of the account's symbols: its bot, orders by hand, and drills.",
            &strategy(name, name),
        )
    }

    /// Adds a Spot account, and lets the strategy `manual` trade on it.
    pub(crate) fn add_account(&mut self, name: &str, venue: &str) -> Result<()> {
        self.append(&self.account_tables(name, venue, GATEWAY)?)?;

        if self.strategy(MANUAL).is_none() {
            return self.add_first_strategy("For orders by hand, and for drills.", &strategy(MANUAL, name));
        }

        let mut document: DocumentMut = self.text.parse()?;
        let accounts =
            document["strategies"][MANUAL].get_mut("accounts").and_then(|item| item.as_array_mut());
        if let Some(accounts) = accounts
            && !accounts.iter().any(|account| account.as_str() == Some(name))
        {
            accounts.push(name);
        }
        self.replace(document.to_string())
    }

    /// Adds a venue that is read through a bridge.
    pub(crate) fn add_bridged_venue(&mut self, venue: &str, exchange: &str) -> Result<()> {
        self.append(&format!("\n[venues.{}]\nkind = \"ccxt\"\nexchange = \"{exchange}\"\n", Key::new(venue)))
    }

    /// Adds a direct account, with these lines of futures settings if it has any, and a strategy of its name.
    pub(crate) fn add_direct_account(
        &mut self,
        name: &str,
        venue: &str,
        futures: Option<&str>,
    ) -> Result<()> {
        let settings = format!("{DIRECT}{}", futures.unwrap_or_default());
        self.append(&self.account_tables(name, venue, &settings)?)?;

        self.add_first_strategy("The strategy of the account's bot.", &strategy(name, name))
    }

    /// Adds the strategy of a bot, whose lease has the same name.
    pub(crate) fn add_bot(&mut self, name: &str, account: &str) -> Result<()> {
        self.append(&format!("\n{}{}{STANDBY}", strategy(name, account), self.dead_man_switch(account)))
    }

    /// Gives the settings of a bot to a strategy that was written before it had one, as the owner of a
    /// futures account is. Returns false if the file lacks the strategy, or has its `standbys_min` already.
    pub(crate) fn add_bot_settings(&mut self, name: &str, account: &str) -> Result<bool> {
        let mut document: DocumentMut = self.text.parse()?;
        let table = document["strategies"].get_mut(name).and_then(|item| item.as_table_like_mut());
        let Some(table) = table.filter(|table| !table.contains_key("standbys_min")) else { return Ok(false) };

        let settings: DocumentMut = format!("{}{STANDBY}", self.dead_man_switch(account)).parse()?;
        for (key, value) in settings.iter() {
            // A comment is not allowed in an inline table.
            table.entry(key).or_insert(toml_edit::value(value.as_integer().expect("both are numbers")));
        }
        self.replace(document.to_string())?;
        Ok(true)
    }

    /// Follows a change of the cluster's desk that this file has too. A file that was outdated before stays
    /// so.
    pub(crate) fn follow(&mut self, before: &str, after: &str) {
        self.text = self.text.replacen(&format!("{TRACKS}{before}"), &format!("{TRACKS}{after}"), 1);
    }

    /// Returns the tables of an account with limits for every symbol of its venue, and these further
    /// settings.
    fn account_tables(&self, name: &str, venue: &str, settings: &str) -> Result<String> {
        let key = Key::new(name);
        let mut tables = format!(
            "\n[accounts.{key}]\n\
             venue = \"{venue}\"\n\
             {settings}\n\
             [accounts.{key}.limits]\n\
             price_collar_bps = 500  # a price is at most 5 % from the market's\n\
             open_orders_max = 20\n\
             message_rate = {{ count = 50, per_ms = 10000 }}\n"
        );
        for symbol in self.symbols(venue) {
            tables += &symbol_limits(name, symbol)?;
        }
        Ok(tables)
    }

    /// Returns the line for a bot on this account. The cluster can cancel only on a gateway account.
    fn dead_man_switch(&self, account: &str) -> &'static str {
        let is_direct = self.account(account).is_some_and(|it| it.mode() == v1::AccountMode::Direct);
        if is_direct { "" } else { DEAD_MAN_SWITCH }
    }

    /// Adds the first strategy of an account. The file is then valid without the empty tables.
    fn add_first_strategy(&mut self, comment: &str, table: &str) -> Result<()> {
        self.append(&format!("\n# {comment}\n{table}"))?;
        self.replace(self.text.replacen(&format!("\n\n{EMPTY_TABLES}"), "\n", 1))
    }

    fn append(&mut self, tables: &str) -> Result<()> {
        if tables.is_empty() {
            return Ok(());
        }
        self.replace(format!("{}\n{tables}", self.text.trim_end()))
    }

    /// Replaces the text and the parsed desk. If the new text does not parse, both stay as they were.
    fn replace(&mut self, text: String) -> Result<()> {
        self.desk = parse(&text).map_err(|error| {
            invalid(format!("{} cannot be extended; write its inline tables as [tables]: {error}", self.path))
        })?;
        self.text = text;
        Ok(())
    }
}

/// Returns the table of a new strategy, whose lease has the same name.
fn strategy(name: &str, account: &str) -> String {
    format!("[strategies.{}]\naccounts = [\"{account}\"]\nlease = \"{name}\"\n", Key::new(name))
}

/// Returns the table with the first limits of an account in a symbol.
fn symbol_limits(account: &str, symbol: &v1::Instrument) -> Result<String> {
    let times = |amount: &str, factor: &str| -> Result<Decimal> {
        let product = amount.parse::<Decimal>()?.times(factor.parse()?);
        product.ok_or_else(|| anyhow::anyhow!("the smallest order of {} is too large", symbol.symbol))
    };

    let mut table =
        format!("\n[accounts.{}.symbol_limits.{}]\n", Key::new(account), Key::new(&symbol.symbol));
    let mut add = |key: &str, amount: Decimal, asset: &str, meaning: &str| {
        table += &format!("{:<30}  # {asset} {meaning}\n", format!("{key} = \"{amount}\""));
    };

    if symbol.notional_min.parse().is_ok_and(Decimal::is_positive) {
        for (key, factor, meaning) in LIMIT_FACTORS {
            add(key, times(&symbol.notional_min, factor)?, &symbol.quote, meaning);
        }
    } else {
        add("quantity_max", times(&symbol.quantity_min, QUANTITY_FACTOR)?, &symbol.base, "in one order");
    }
    Ok(table)
}

fn parse(text: &str) -> Result<v1::Configuration, String> {
    let desk =
        Desk::from_toml(text).map_err(|error| text::toml::explain(text, error.to_string().trim_end()))?;
    Ok(desk.into())
}

fn invalid(message: String) -> Failure {
    Failure::new(Exit::Usage, "INVALID", message, "tenure desk schema")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn symbol(name: &str, notional_min: &str) -> v1::Instrument {
        let (symbol, notional_min, quantity_min) = (name.into(), notional_min.into(), "0.5".into());
        v1::Instrument { symbol, notional_min, quantity_min, ..Default::default() }
    }

    fn with_account() -> DeskFile {
        let mut file = DeskFile::open(NAME.into(), None).unwrap();
        file.add_symbols("x", "binance-spot", &[symbol("BTCUSDT", "5")]).unwrap();
        file.add_account("main", "x").unwrap();
        file
    }

    #[test]
    fn standby_is_added_unless_the_file_decides() {
        let mut file = with_account();
        let edited = "\n[strategies.own]\nlease = \"own\"\naccounts = [\"main\"] # by hand\n";
        file.append(&format!("{edited}{}standbys_min = 0\n", edited.replace("own", "alone"))).unwrap();

        assert_eq!(
            ["own", "own", "alone", "none"].map(|name| file.add_bot_settings(name, "main").unwrap()),
            [true, false, false, false]
        );
        assert_eq!(["own", "alone"].map(|name| file.strategy(name).unwrap().standbys_min), [1, 0]);
    }

    #[test]
    fn cluster_cancels_only_for_a_gateway_bot() {
        let mut file = with_account();
        file.add_direct_account("far", "x", None).unwrap();
        file.add_bot("near-bot", "main").unwrap();
        file.add_bot("far-bot", "far").unwrap();

        let delay_ms = |name| file.strategy(name).unwrap().cancel_after_lease_loss_ms;
        assert_eq!(["near-bot", "far-bot", MANUAL].map(delay_ms), [Some(60_000), None, None]);
    }

    #[test]
    fn every_account_limits_every_symbol() {
        // The limit of one order begins at 20 times the smallest notional (here 5). Without one, it is 100
        // times the smallest quantity.
        let edited = with_account().text.replace("\"100\"", "\"250\"") + "# mine";
        let mut file = DeskFile::open(NAME.into(), Some(edited)).unwrap();
        file.add_symbols("x", "binance-spot", &[symbol("ETHBTC", "0.0001"), symbol("币安USDT", "0")])
            .unwrap();
        file.add_account("second", "x").unwrap();

        let desk: toml::Table = toml::from_str(file.text()).unwrap();
        let limit = |account: &str, symbol: &str, key: &str| {
            desk["accounts"][account]["symbol_limits"][symbol][key].as_str().unwrap()
        };
        assert_eq!(
            ["main", "second"].map(|account| limit(account, "BTCUSDT", "notional_max")),
            ["250", "100"]
        );
        for account in ["main", "second"] {
            assert_eq!(limit(account, "ETHBTC", "notional_max"), "0.0020");
            assert_eq!(limit(account, "币安USDT", "quantity_max"), "50.0");
        }
        assert_eq!(file.strategy(MANUAL).unwrap().accounts, ["main", "second"]);
        assert!(file.text().contains("# mine\n") && !file.text().contains("[venues]"));
    }

    #[test]
    fn outdated_file_follows_no_revision() {
        let shown = "# revision 07\nday_offset_minutes = 0\n[venues]\n[accounts]\n[strategies]\n";
        let mut file = DeskFile::open(NAME.into(), Some(shown.into())).unwrap();
        file.follow("08", "09");
        assert_eq!(tracked_revision(file.text()), Some(("07", 1)));
        file.follow("07", "08");
        assert_eq!(tracked_revision(file.text()), Some(("08", 1)));
    }
}
