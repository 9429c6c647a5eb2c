//! Books of a futures account: what the leader has learned at the venue, beside the wallet.
//!
//! Each finding limits its symbol to reducing orders, as a setting does that differs from the desk file.
//!
//! The venue's positions decide whether the log is right, but must never book a fill. They change the log
//! only at its opening, and when an operator accepts a finding.

use std::collections::BTreeMap;
use std::fmt;

use crate::digest::Hasher;
use crate::limits::{NAME_BYTES_MAX, REPORT_TEXT_BYTES_MAX};
use crate::orders::external::ForcedCause;
use crate::orders::id::OrderId;
use crate::orders::intent::PositionSide;
use crate::orders::report::Text;
use crate::trading::balance::Difference;
use crate::trading::block::{BlockCause, TradingBlock};
use crate::trading::futures::PositionName;
use crate::trading::futures::income::{Income, IncomeLog};
use crate::trading::futures::margin::Margins;
use crate::trading::records::Trading;
use crate::trading::scope::{Holder, PositionKey};
use crate::trading::total::Total;
use crate::{AccountId, Decimal, Serial, Symbol};

/// Upper bound of a name with five decimals, and their framing.
const ROW_BYTES: usize = NAME_BYTES_MAX + 5 * 48;

/// Books of one futures account.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FuturesBooks {
    /// Findings by their ids. A symbol of the desk has at most one for each position, and one of each other
    /// kind.
    pub findings: BTreeMap<Serial, SymbolFinding>,
    /// Settings at the venue that differ from the desk file, in words. `None`: those of the whole account.
    pub setting_differences: BTreeMap<Option<Symbol>, Text>,
    pub income: IncomeLog,
    pub margins: Margins,
}

/// Finding about a symbol, which needs an operator: its position differs from the venue's, the venue has
/// closed it by force, or trades may be lost.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SymbolFinding {
    pub symbol: Symbol,
    pub kind: FindingKind,
}

/// Kind of a finding, with its details. Times are the venue's, in milliseconds since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FindingKind {
    /// A position differs from the venue's, and no trade explains that.
    Position(PositionSide, PositionDifference),
    /// The venue has closed a position by force. This is its last such order.
    Forced { order: OrderId, cause: ForcedCause, venue_ms: i64 },
    /// The venue no longer keeps the trades of this time, and the log has not read them.
    TradesLost { from_ms: i64, to_ms: i64 },
}

/// Position in the log, and the other one that the venue shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PositionDifference {
    pub difference: Difference,
    /// Entry price at the venue; `None` if the position is zero there.
    pub entry_price: Option<Decimal>,
}

impl PositionDifference {
    /// Returns the cost of one unit of the difference, if it is known. The venue's entry price is that only
    /// if the log has none of the position.
    pub(crate) fn cost(self) -> Option<Decimal> {
        self.entry_price.filter(|price| price.is_positive() && self.difference.expected.is_zero())
    }
}

/// Position that the venue shows at the first comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShownPosition {
    /// Below zero it is short.
    pub quantity: Decimal,
    pub entry_price: Decimal,
    pub mark_price: Decimal,
}

/// Fact that the leader has learned about a futures account.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FuturesEntry {
    /// The first positions; a missing one is zero. Counts only until the balances are opened, and no other
    /// entry counts before.
    Opening {
        venue_ms: i64,
        positions: BTreeMap<PositionName, ShownPosition>,
    },
    /// Opens, replaces or ends the finding of a position. While the opening is provisional, it corrects that
    /// instead.
    PositionDifference(PositionName, Option<PositionDifference>),
    TradesLost {
        symbol: Symbol,
        from_ms: i64,
        to_ms: i64,
    },
    /// Sets or ends the difference in the settings of a symbol, or without one of the account.
    SettingDifference(Option<Symbol>, Option<Text>),
    Income(Income),
    /// The log has all income before this time of the venue.
    IncomeReadTo(i64),
    Margins(Margins),
}

// Reads.
impl Trading {
    /// Returns a position of an account over all its holders, which is what the venue must show.
    pub fn account_position(&self, account: &AccountId, symbol: &Symbol, side: PositionSide) -> Total {
        let rows = PositionKey::rows_in(&self.counters.positions, account, symbol);
        rows.filter(|(key, _)| key.position_side == side).map(|(_, quantity)| *quantity).sum()
    }

    /// Returns the first reason why a symbol of an account takes only reducing orders.
    pub fn restriction(&self, account: &AccountId, symbol: &Symbol) -> Option<TradingBlock> {
        let covers = |restricted: Option<&Symbol>| restricted.is_none_or(|restricted| restricted == symbol);
        let of_books = self.restrictions(account).find(|(restricted, _)| covers(*restricted));
        of_books.map(|(_, block)| block).or_else(|| self.misnamed_assets(account))
    }

    /// Returns every finding and setting for which a symbol of a futures account, or without one the whole
    /// account, takes only reducing orders.
    pub fn restrictions(
        &self,
        account: &AccountId,
    ) -> impl Iterator<Item = (Option<&Symbol>, TradingBlock)> + use<'_> {
        self.futures.get(account).into_iter().flat_map(FuturesBooks::restrictions)
    }
}

// Changes.
impl Trading {
    /// Gives each futures position to the owner of its symbol, after a change of the desk. The owner's orders
    /// act on the venue's one position, so its limits must count all of it. The profit so far stays with the
    /// former holder.
    pub(crate) fn move_positions_to_owners(&mut self) {
        for (former, quantity) in self.counters.positions.clone() {
            let Some(owner) = self.configuration.owner_of(&former.account, &former.symbol) else { continue };
            if former.holder.strategy() == Some(owner) || quantity.is_zero() {
                continue;
            }

            // The quantity moves at the price at which it was last valued, so the move itself is no profit or
            // loss.
            let of_owner = former.held_by(Holder::Strategy(owner.clone()));
            let price = self.valued_at(&former);
            self.change_position(former, quantity.negated(), price, price);
            self.change_position(of_owner, quantity, price, price);
        }
    }

    /// Applies an entry other than the opening. `serial` becomes the id of a new finding. Returns false for
    /// the opening and for income that does not count, such as a known row, and true for every other entry.
    pub(crate) fn record_futures(
        &mut self,
        account: &AccountId,
        entry: FuturesEntry,
        serial: Serial,
    ) -> bool {
        match entry {
            FuturesEntry::Opening { .. } => return false,
            FuturesEntry::PositionDifference((symbol, side), Some(difference)) => {
                let kind = FindingKind::Position(side, difference);
                self.add_finding(account, SymbolFinding { symbol, kind }, serial);
            }
            FuturesEntry::PositionDifference((symbol, side), None) => {
                let is_ended = |finding: &SymbolFinding| finding.position_name() == Some((&symbol, side));
                self.books_of(account).findings.retain(|_, finding| !is_ended(finding));
            }
            FuturesEntry::TradesLost { symbol, from_ms, to_ms } => {
                let kind = FindingKind::TradesLost { from_ms, to_ms };
                self.add_finding(account, SymbolFinding { symbol, kind }, serial);
            }
            FuturesEntry::SettingDifference(symbol, Some(difference)) => {
                // A symbol outside the desk takes no orders, so there is nothing to restrict.
                let is_in_desk = symbol
                    .as_ref()
                    .is_none_or(|symbol| self.configuration.instrument_of(account, symbol).is_some());
                if is_in_desk {
                    self.books_of(account).setting_differences.insert(symbol, difference);
                }
            }
            FuturesEntry::SettingDifference(symbol, None) => {
                _ = self.books_of(account).setting_differences.remove(&symbol)
            }
            FuturesEntry::Income(income) => return self.count_income(account, income),
            FuturesEntry::IncomeReadTo(venue_ms) => self.books_of(account).income.advance(venue_ms),
            FuturesEntry::Margins(margins) => self.books_of(account).margins = margins,
        }
        true
    }

    /// Adds a finding in the place of an earlier one about the same matter, so that an operator accepts only
    /// what was shown. A symbol outside the desk takes no orders, and so gets none.
    pub(crate) fn add_finding(&mut self, account: &AccountId, finding: SymbolFinding, id: Serial) {
        if self.configuration.instrument_of(account, &finding.symbol).is_none() {
            return;
        }

        let findings = &mut self.books_of(account).findings;
        findings.retain(|_, earlier| !earlier.has_same_matter(&finding));
        findings.insert(id, finding);
    }

    /// Removes the finding with an id, and returns it with its account.
    pub(crate) fn take_finding(&mut self, id: Serial) -> Option<(AccountId, SymbolFinding)> {
        self.futures
            .iter_mut()
            .find_map(|(account, books)| Some((account.clone(), books.findings.remove(&id)?)))
    }

    /// Returns the books of an account, and creates empty ones if it has none.
    fn books_of(&mut self, account: &AccountId) -> &mut FuturesBooks {
        self.futures.entry(account.clone()).or_default()
    }
}

impl FuturesBooks {
    /// Returns a block for each finding and each differing setting, with the symbol that it limits to
    /// reducing orders; `None` is the whole account.
    fn restrictions(&self) -> impl Iterator<Item = (Option<&Symbol>, TradingBlock)> {
        let findings = self.findings.iter().map(|(id, finding)| {
            let cause = match finding.kind {
                FindingKind::Forced { .. } => BlockCause::Liquidation,
                FindingKind::Position(..) | FindingKind::TradesLost { .. } => BlockCause::PositionDifference,
            };
            (Some(&finding.symbol), TradingBlock::new(cause, &format!("finding {id}: {finding}")))
        });

        let settings = self
            .setting_differences
            .iter()
            .map(|(symbol, text)| (symbol.as_ref(), TradingBlock::new(BlockCause::Settings, text.as_str())));
        findings.chain(settings)
    }

    /// Drops the findings and the differing settings of the symbols that are not `kept`.
    pub(crate) fn retain_symbols(&mut self, kept: impl Fn(&Symbol) -> bool) {
        self.findings.retain(|_, finding| kept(&finding.symbol));
        self.setting_differences.retain(|symbol, _| symbol.as_ref().is_none_or(&kept));
    }

    /// Adds every field to the digest, the hash by which nodes compare their states.
    pub(crate) fn feed(&self, hasher: &mut Hasher) {
        let Self { findings, setting_differences, income, margins } = self;
        hasher.u64(findings.len() as u64).u64(setting_differences.len() as u64);

        for (id, SymbolFinding { symbol, kind }) in findings {
            kind.feed(hasher.u64(id.0).bytes(symbol.as_str().as_bytes()));
        }
        for (symbol, text) in setting_differences {
            hasher
                .bytes(symbol.as_ref().map_or("", Symbol::as_str).as_bytes())
                .bytes(text.as_str().as_bytes());
        }

        income.feed(hasher);
        margins.feed(hasher);
    }
}

impl SymbolFinding {
    /// Returns the position that differs; `None` for a finding of another kind.
    fn position_name(&self) -> Option<(&Symbol, PositionSide)> {
        if let FindingKind::Position(side, _) = self.kind { Some((&self.symbol, side)) } else { None }
    }

    /// Returns whether two findings are of the same kind and about the same symbol, and if they concern a
    /// position, the same one.
    fn has_same_matter(&self, other: &Self) -> bool {
        let is_same_kind = std::mem::discriminant(&self.kind) == std::mem::discriminant(&other.kind);
        is_same_kind && self.symbol == other.symbol && self.position_name() == other.position_name()
    }
}

/// Writes the finding for refusals and for the audit history. Digests contain both, so the words must never
/// change.
impl fmt::Display for SymbolFinding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let symbol = &self.symbol;
        match self.kind {
            FindingKind::Position(side, PositionDifference { difference, .. }) => {
                let Difference { expected, actual, .. } = difference;
                write!(f, "position {side} in {symbol} is {expected} in the log and {actual} at the exchange")
            }
            FindingKind::Forced { order, cause, .. } => write!(f, "{cause} in {symbol} by order {order}"),
            FindingKind::TradesLost { from_ms, to_ms } => {
                let days = to_ms.saturating_sub(from_ms).unsigned_abs().div_ceil(24 * 60 * 60 * 1000);
                write!(f, "the exchange no longer keeps {days} days of unread trades in {symbol}")
            }
        }
    }
}

impl FindingKind {
    /// Adds the finding to a digest. The first number identifies the variant, and must never change.
    fn feed(self, hasher: &mut Hasher) {
        match self {
            Self::Position(side, PositionDifference { difference, entry_price }) => {
                let Difference { expected, actual, since_ms } = difference;
                expected.feed(hasher.u64(0).u64(side as u64).i64(since_ms));
                actual.feed(hasher);
                Decimal::feed_option(entry_price, hasher);
            }
            Self::Forced { order, cause, venue_ms } => {
                _ = hasher.u64(1).u64(order.0.0).u64(cause as u64).i64(venue_ms)
            }
            Self::TradesLost { from_ms, to_ms } => _ = hasher.u64(2).i64(from_ms).i64(to_ms),
        }
    }
}

impl FuturesEntry {
    /// Returns an upper bound of the encoded size.
    pub(crate) fn bytes(&self) -> usize {
        let rows = match self {
            Self::Opening { positions, .. } => positions.len(),
            Self::Margins(margins) => margins.assets.len() + margins.positions.len(),
            _ => 1,
        };
        rows * ROW_BYTES + NAME_BYTES_MAX + REPORT_TEXT_BYTES_MAX
    }
}
