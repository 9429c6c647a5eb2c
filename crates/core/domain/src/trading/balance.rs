//! Balances of an account: what the log expects of each asset, what the venue has shown, and each finding
//! where they differ.
//!
//! For each asset: opening + fills − fees + transfers + adjustments = the venue's balance. Fills and fees
//! count as they are logged. The leader records the rest, and an operator accepts findings, which makes them
//! adjustments.
//!
//! An account never keeps more than [`BALANCE_ASSETS_MAX`] assets: a further one is left out.

use std::collections::{BTreeMap, BTreeSet};

use crate::digest::Hasher;
use crate::limits::{BALANCE_ASSETS_MAX, BALANCE_UNIT, TRANSFERS_KEPT};
use crate::trading::total::Total;
use crate::{Asset, Decimal, Serial};

/// Balances of one account, with its findings and its latest transfers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Balances {
    /// Venue's time of the opening balances, in milliseconds since 1970. A symbol without a cursor is read
    /// from here.
    pub opened_ms: i64,
    /// Whether the account was trading when they were read. Until they are confirmed, a difference corrects
    /// them.
    pub is_provisional: bool,
    /// An asset without a row is zero.
    pub assets: BTreeMap<Asset, Balance>,
    pub findings: BTreeMap<Asset, Finding>,
    /// The last [`TRANSFERS_KEPT`].
    pub transfers: BTreeSet<Transfer>,
}

/// Balance of one asset: the sums from which the log computes it, and the amount that the venue shows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Balance {
    pub opening: Total,
    /// On a futures account, the realised profit.
    pub fills: Total,
    pub fees: Total,
    /// On a futures account, all other income, such as funding.
    pub transfers: Total,
    /// Sum of the accepted findings.
    pub adjustments: Total,
    /// Free and locked balance in the venue's last answer.
    pub actual: Total,
    /// Number of fills that count as quantity × price until the venue reports how it has rounded that.
    pub unrounded_fills: u64,
}

/// A *finding* is a difference between the log and the venue that has outlasted the venue's read lag, and
/// that no trade or transfer explains. For example, the log expects 1,000 USDT, and the venue keeps showing
/// 990 USDT. It is logged for an operator to accept. This type is for balances; a futures symbol has a
/// `SymbolFinding`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Finding {
    /// Another amount gets another id, so that an operator accepts only what was shown.
    pub id: Serial,
    pub difference: Difference,
}

/// Balance that the log expects, and the other one that the venue shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Difference {
    pub expected: Total,
    pub actual: Total,
    /// Venue's time at which it was first seen, in milliseconds since 1970.
    pub since_ms: i64,
}

/// Deposit, or withdrawal if the amount is negative. Venues give it no id: equal transfers in one millisecond
/// count once.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Transfer {
    pub venue_ms: i64,
    pub asset: Asset,
    pub amount: Total,
}

/// Fact that the leader has learned about the balances of an account.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BalanceEntry {
    /// The *opening* balances: the first that the venue has shown, from which the log counts on. Only the
    /// first such entry counts, and no other entry counts before it.
    Opening {
        opened_ms: i64,
        is_provisional: bool,
        assets: BTreeMap<Asset, Total>,
    },
    /// The opening balances are no longer provisional.
    Confirmed,
    /// Balances that have changed since the venue's last answer.
    Actual(BTreeMap<Asset, Total>),
    /// Opens, replaces or ends the finding of an asset.
    Difference(Asset, Option<Difference>),
    Transfer(Transfer),
}

impl Balance {
    /// Returns the balance that the venue must show according to the log.
    pub fn expected(self) -> Total {
        [self.opening, self.fills, self.fees.negated(), self.transfers, self.adjustments].into_iter().sum()
    }

    /// Returns the amount by which the venue's rounding can make its balance differ from the expected one, in
    /// either direction: one unit of the last decimal place for each fill whose rounded amount is not known
    /// yet.
    pub fn tolerance(self) -> Total {
        Total::from(Decimal::from(self.unrounded_fills)).times(BALANCE_UNIT)
    }
}

impl Difference {
    /// Returns the amount that the venue holds beyond the expected one. Below zero it is missing there.
    pub fn amount(self) -> Total {
        self.actual.minus(self.expected)
    }
}

impl Balances {
    /// Returns the balance of an asset; all zero if the account has no row for it.
    pub fn of(&self, asset: &Asset) -> Balance {
        self.assets.get(asset).copied().unwrap_or_default()
    }

    /// Returns whether the asset has a row, or can get one within the limit.
    pub fn has_room_for(&self, asset: &Asset) -> bool {
        self.assets.len() < BALANCE_ASSETS_MAX || self.assets.contains_key(asset)
    }

    /// Changes the balance of an asset. Does nothing if the asset is new and the account has no room for it.
    pub(crate) fn change(&mut self, asset: &Asset, change: impl FnOnce(&mut Balance)) {
        if self.has_room_for(asset) {
            change(self.assets.entry(asset.clone()).or_default());
        }
    }

    /// Moves the fills of an asset to another name, if they are all that the asset has. An asset that the
    /// venue has shown exists there, so its own fills cannot be separated from those under the wrong name.
    pub(crate) fn rename(&mut self, wrong: &Asset, right: &Asset) {
        let Balance { fills, unrounded_fills, .. } = self.of(wrong);
        let only_fills = Balance { fills, unrounded_fills, ..Balance::default() };
        if self.assets.get(wrong) != Some(&only_fills) {
            return;
        }

        self.assets.remove(wrong);
        self.findings.remove(wrong);
        self.change(right, |balance| {
            balance.fills = balance.fills.plus(fills);
            balance.unrounded_fills += unrounded_fills;
        });
    }

    /// Applies an entry. `serial` is that of its command, and becomes the id of a new finding.
    pub(crate) fn record(&mut self, entry: BalanceEntry, serial: Serial) {
        match entry {
            BalanceEntry::Opening { opened_ms, is_provisional, assets } => {
                self.opened_ms = opened_ms;
                self.is_provisional = is_provisional;
                for (asset, amount) in assets {
                    self.change(&asset, |balance| {
                        balance.opening = amount;
                        balance.actual = amount;
                    });
                }
            }
            BalanceEntry::Confirmed => self.is_provisional = false,
            BalanceEntry::Actual(assets) => {
                for (asset, amount) in assets {
                    self.change(&asset, |balance| balance.actual = amount);
                }
            }
            BalanceEntry::Difference(asset, None) => _ = self.findings.remove(&asset),
            BalanceEntry::Difference(asset, Some(difference)) => {
                self.record_difference(asset, difference, serial)
            }
            BalanceEntry::Transfer(transfer) => self.record_transfer(transfer),
        }
    }

    /// Corrects a provisional opening balance, or else opens or replaces the finding of an asset that has a
    /// row.
    fn record_difference(&mut self, asset: Asset, difference: Difference, serial: Serial) {
        if self.is_provisional {
            // The opening balances were read while the account traded, so the difference is their error.
            self.change(&asset, |balance| balance.opening = balance.opening.plus(difference.amount()));
        } else if self.assets.contains_key(&asset) {
            self.findings.insert(asset, Finding { id: serial, difference });
        }
    }

    /// Returns whether a transfer would change a balance. It counts once: one from before the opening is in
    /// the opening balances, and a listed one is in the sum.
    pub(crate) fn counts(&self, transfer: &Transfer) -> bool {
        transfer.venue_ms >= self.opened_ms
            && !self.transfers.contains(transfer)
            && self.has_room_for(&transfer.asset)
    }

    /// Lists a deposit or a withdrawal, and adds it to the balance of its asset.
    fn record_transfer(&mut self, transfer: Transfer) {
        if self.counts(&transfer) {
            self.change(&transfer.asset, |balance| {
                balance.transfers = balance.transfers.plus(transfer.amount)
            });
        }
        if transfer.venue_ms >= self.opened_ms {
            self.transfers.insert(transfer);
        }

        // The oldest transfer leaves the list, but stays in the sum.
        if self.transfers.len() > TRANSFERS_KEPT {
            self.transfers.pop_first();
        }
    }

    /// Ends a finding, and books its amount as an adjustment. Returns it; `None` if the account has none with
    /// this id.
    pub(crate) fn accept(&mut self, id: Serial) -> Option<(Asset, Finding)> {
        let (asset, finding) = self.findings.extract_if(.., |_, finding| finding.id == id).next()?;

        let amount = finding.difference.amount();
        self.change(&asset, |balance| balance.adjustments = balance.adjustments.plus(amount));
        Some((asset, finding))
    }

    /// Adds every field to the digest, the hash by which nodes compare their states.
    pub(crate) fn feed(&self, hasher: &mut Hasher) {
        let Self { opened_ms, is_provisional, assets, findings, transfers } = self;
        hasher.i64(*opened_ms).u64((*is_provisional).into());
        hasher.u64(assets.len() as u64).u64(findings.len() as u64).u64(transfers.len() as u64);

        for (asset, balance) in assets {
            let Balance { opening, fills, fees, transfers, adjustments, actual, unrounded_fills } = balance;
            hasher.bytes(asset.as_str().as_bytes());
            for total in [opening, fills, fees, transfers, adjustments, actual] {
                total.feed(hasher);
            }

            // A balance from before this field existed keeps its digest.
            if *unrounded_fills > 0 {
                hasher.bytes(b"unrounded fills").u64(*unrounded_fills);
            }
        }

        for (asset, Finding { id, difference: Difference { expected, actual, since_ms } }) in findings {
            expected.feed(hasher.bytes(asset.as_str().as_bytes()).u64(id.0).i64(*since_ms));
            actual.feed(hasher);
        }

        for Transfer { venue_ms, asset, amount } in transfers {
            amount.feed(hasher.i64(*venue_ms).bytes(asset.as_str().as_bytes()));
        }
    }
}
