//! The desk of a run, and the settings that the exchange and the nodes need for it.

use std::path::PathBuf;

use venue_sim::engine::Symbol;
use venue_sim::identity::{ACCOUNTS, HEDGE, Identity};
use wire::v1;

/// Most symbols of the exchange. The runner posts the price of each to both exchanges.
pub(crate) const SYMBOLS_MAX: usize = 32;

/// Number of symbols that the exchange always has: BTCUSDT and ETHUSDT.
const SYMBOLS_MIN: usize = 2;

/// Without a file, a run has the desk of `tenure dev`, and `configuration` is empty.
#[derive(Default)]
pub(crate) struct Desk {
    pub file: Option<PathBuf>,
    pub configuration: v1::Configuration,
}

impl Desk {
    /// Checks the format of a desk file. The cluster checks its values.
    pub(crate) fn read(path: PathBuf) -> Result<Desk, String> {
        let text =
            text::file::read_toml(&path).map_err(|error| format!("desk {path:?} cannot be read: {error}"))?;
        let desk = tenure_json::desk::Desk::from_toml(&text).map_err(|error| {
            format!("desk {path:?}: {}", text::toml::explain(&text, error.to_string().trim_end()))
        })?;
        Ok(Desk { file: Some(path), configuration: desk.into() })
    }

    pub(crate) fn has_futures(&self) -> bool {
        self.configuration.accounts.iter().any(|account| account.futures.is_some())
    }

    /// Returns the number of symbols that the exchange must list, so that it has the last one of the desk.
    pub(crate) fn symbol_count(&self) -> usize {
        let instruments = || self.configuration.venues.iter().flat_map(|venue| &venue.symbols);
        let is_in_desk = |symbol: &Symbol| instruments().any(|instrument| instrument.symbol == symbol.name);
        Symbol::many(SYMBOLS_MAX).iter().rposition(is_in_desk).map_or(0, |last| last + 1).max(SYMBOLS_MIN)
    }

    /// Returns the accounts that the exchange has, each with its key.
    pub(crate) fn accounts(&self) -> impl Iterator<Item = (&v1::Account, Identity)> {
        let identity_of = |name: &str| ACCOUNTS.into_iter().chain([HEDGE]).find(|it| it.account == name);
        self.configuration
            .accounts
            .iter()
            .filter_map(move |account| Some((account, identity_of(&account.id)?)))
    }

    /// Returns the flags of `tenure venue-sim`. A futures account has the settings that the desk expects.
    pub(crate) fn exchange_flags(&self) -> Vec<String> {
        let mut flags = vec![format!("--symbols={}", self.symbol_count())];
        for (account, _) in self.accounts() {
            let Some(futures) = &account.futures else { continue };

            let mut words = vec![account.id.clone()];
            words.extend((futures.position_mode() == v1::PositionMode::Hedge).then(|| "hedge".into()));
            words.extend((futures.margin_type() == v1::MarginType::Isolated).then(|| "isolated".into()));
            words.extend(futures.leverage.map(|leverage| format!("leverage={leverage}")));
            flags.push(format!("--futures-account={}", words.join(",")));
        }
        flags
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    #[test]
    fn exchange_gets_settings_of_desk() {
        let examples = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../cluster");
        let mut desk = Desk::read(examples.join("desk-futures.toml")).unwrap();
        assert_eq!(desk.exchange_flags(), ["--symbols=2", "--futures-account=hedge,hedge,leverage=5"]);

        for (symbol, count) in [("A0032USDT", SYMBOLS_MAX), ("A0033USDT", SYMBOLS_MIN)] {
            desk.configuration.venues[0].symbols[0].symbol = symbol.into();
            assert_eq!(desk.symbol_count(), count);
        }
    }
}
