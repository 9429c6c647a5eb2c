//! Prices of the model: the exchange's for all accounts, and those of trusted bots for their own.

use crate::desk_file::DeskFile;
use crate::terms::{Account, MINUTE_MS, Price, Symbol};

/// Age up to which a price of the exchange refutes a reported one.
const REFUTING_AGE_MS_MAX: i64 = 10 * MINUTE_MS;

/// Time and price of the latest quote for each of [`Symbol::ALL`].
type Quotes = [Option<(i64, Price)>; 3];

#[derive(Clone, Debug, Default)]
pub(crate) struct Prices {
    exchange: Quotes,
    trusted_bots: Quotes,
}

impl Prices {
    /// Returns the market price as an account sees it: the exchange's, or on the trusted account a later one
    /// of its bots.
    pub(crate) fn for_account(&self, desk: &DeskFile, account: Account, symbol: Symbol) -> Option<Price> {
        let reported = self.trusted_bots[symbol as usize].filter(|_| account == Account::Trusted);

        // Quotes compare by their time first, so the greater one is the later one.
        let (_, price) = self.exchange[symbol as usize].max(reported)?;
        desk.accounts.contains(&account).then_some(price)
    }

    /// Returns the exchange's price if a reported one is off it by more than half.
    pub(super) fn refuting(&self, symbol: Symbol, reported: Price, now_ms: i64) -> Option<Price> {
        let (at_ms, price) = self.exchange[symbol as usize]?;
        let is_recent = now_ms - at_ms <= REFUTING_AGE_MS_MAX;
        let is_off_by_half = 2 * (reported - price).abs() > price;
        (is_recent && is_off_by_half).then_some(price)
    }

    /// Records a price of the exchange, unless a later one is known: reports arrive out of order.
    pub(super) fn record_from_exchange(&mut self, symbol: Symbol, at_ms: i64, price: Price) {
        let latest = &mut self.exchange[symbol as usize];
        *latest = Some((at_ms, price)).max(*latest);
    }

    /// Records the price of a trusted bot's fill, unless a later one is known.
    pub(super) fn record_from_trusted_bot(&mut self, symbol: Symbol, at_ms: i64, price: Price) {
        let latest = &mut self.trusted_bots[symbol as usize];
        *latest = Some((at_ms, price)).max(*latest);
    }

    /// Forgets the prices under names that have left the desk file.
    pub(super) fn follow(&mut self, desk: &DeskFile) {
        for symbol in Symbol::ALL.into_iter().filter(|symbol| !desk.symbols.contains(symbol)) {
            self.exchange[symbol as usize] = None;
            self.trusted_bots[symbol as usize] = None;
        }
        if !desk.accounts.contains(&Account::Trusted) {
            self.trusted_bots = Quotes::default();
        }
    }
}
