//! [`Image`]: the state as flat data for snapshots and restarts, without indexes and sums that can be
//! computed from it.
//!
//! Each snapshot is made from an image. `State::from_image` restores the state when a node starts or installs
//! a snapshot, and refuses an image whose digest differs. The node then discards its state store; if the
//! image is from a snapshot, the process ends.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::checkpoint::Checkpoint;
use crate::deduplication::StoredOutcome;
use crate::history::HistoryRecord;
use crate::orders::Tag;
use crate::orders::archived::ArchivedOrders;
use crate::orders::table::Row;
use crate::orders::tombstone::{StrategyKey, Tombstone, TombstonesSnapshot, Watermark};
use crate::slab::SlabSnapshot;
use crate::trading::Trading;
use crate::trading::balance::Balances;
use crate::trading::bots::Bots;
use crate::trading::breaker::Breaker;
use crate::trading::breaker::direct::DirectBreaker;
use crate::trading::configuration::Configuration;
use crate::trading::counters::Counters;
use crate::trading::delayed_switch::Releases;
use crate::trading::failures::Failures;
use crate::trading::futures::books::FuturesBooks;
use crate::trading::incident::Incidents;
use crate::trading::journal::Journal;
use crate::trading::lease_loss::LeaseLoss;
use crate::trading::ledger::Ledgers;
use crate::trading::market::MarketPrices;
use crate::trading::profit::Profits;
use crate::trading::protection::Protection;
use crate::trading::reconciled::Reconciled;
use crate::trading::reserve::Reserves;
use crate::trading::scope::PositionKey;
use crate::trading::switch::Switches;
use crate::{
    Access, AccountId, Digest, Elections, Entry, Epoch, FeatureLevel, Key, LogTime, Members, Reliability,
    RequestId, Script, SealedHistory, Serial, StateKey, StateValue, StrategyId, Tenure, TermClock, Traces,
    VenueId,
};

/// An *image* is the complete contents of a `State` as flat data.
/// [`State::from_image`](crate::State::from_image) is the inverse of [`State::image`](crate::State::image)
/// and gives the same digest.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Image {
    pub epoch: Epoch,
    pub level: FeatureLevel,
    pub serial: Serial,
    pub now: LogTime,
    /// Wall clock of the present leader; `None` until one of its commands has recorded it.
    pub term_clock: Option<TermClock>,
    pub keys: Vec<(Key, Entry)>,
    /// `None` before the first transaction with a guard.
    pub traces: Option<Traces>,
    pub outcomes: Vec<(RequestId, StoredOutcome)>,
    pub members: Members,
    pub tenures: Vec<Tenure>,
    pub checkpoint: Checkpoint,
    pub sealed: Vec<SealedHistory>,
    pub tail: Vec<HistoryRecord>,
    pub chain: u128,
    pub scripts: Vec<Script>,
    /// Serial of the last flush of all scripts; 0 if there was none.
    pub scripts_flushed: Serial,
    /// `None` before the first configuration.
    pub configured: Option<Configured>,
    pub trading: TradingRecords,
    pub orders: Vec<Row>,
    pub tombstones: Vec<(StrategyKey, Tombstone)>,
    pub watermarks: BTreeMap<StrategyId, Watermark>,
    pub lease_states: Vec<(StateKey, StateValue)>,
    pub access: Arc<Access>,
    pub reliability: Arc<Reliability>,
    pub elections: Arc<Elections>,
}

/// Trading configuration, with the tag in all client order ids of this cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Configured {
    pub tag: Tag,
    pub configuration: Arc<Configuration>,
}

/// Trading records besides the configuration: switches, reconciliations, counters, circuit breakers, ledgers,
/// market prices, profits and balances.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TradingRecords {
    pub switches: Switches,
    pub reconciled: Reconciled,
    pub counters: Counters,
    pub breakers: BTreeMap<VenueId, Breaker>,
    pub direct_breakers: BTreeMap<AccountId, DirectBreaker>,
    pub ledgers: Ledgers,
    pub market_prices: MarketPrices,
    pub profits: Profits,
    pub balances: BTreeMap<AccountId, Balances>,
    pub futures: BTreeMap<AccountId, FuturesBooks>,
    pub incidents: BTreeMap<PositionKey, Incidents>,
    pub reserves: Reserves,
    pub lease_losses: BTreeMap<StrategyId, LeaseLoss>,
    pub failures: Failures,
    pub releases: Releases,
    pub protection: Protection,
    pub bots: Bots,
    pub archived: ArchivedOrders,
    pub journal: Journal,
}

// The patterns name every field, so that a new one does not compile until it is copied here.
impl Trading {
    pub fn to_records(&self) -> TradingRecords {
        let Self {
            configuration: _,
            switches,
            reconciled,
            counters,
            breakers,
            direct_breakers,
            ledgers,
            market_prices,
            profits,
            balances,
            futures,
            incidents,
            reserves,
            lease_losses,
            failures,
            releases,
            protection,
            bots,
            archived,
            journal,
        } = self.clone();
        TradingRecords {
            switches,
            reconciled,
            counters,
            breakers,
            direct_breakers,
            ledgers,
            market_prices,
            profits,
            balances,
            futures,
            incidents,
            reserves,
            lease_losses,
            failures,
            releases,
            protection,
            bots,
            archived,
            journal,
        }
    }

    pub fn from_records(configuration: Arc<Configuration>, records: TradingRecords) -> Self {
        let TradingRecords {
            switches,
            reconciled,
            counters,
            breakers,
            direct_breakers,
            ledgers,
            market_prices,
            profits,
            balances,
            futures,
            incidents,
            reserves,
            lease_losses,
            failures,
            releases,
            protection,
            bots,
            archived,
            journal,
        } = records;
        Self {
            configuration,
            switches,
            reconciled,
            counters,
            breakers,
            direct_breakers,
            ledgers,
            market_prices,
            profits,
            balances,
            futures,
            incidents,
            reserves,
            lease_losses,
            failures,
            releases,
            protection,
            bots,
            archived,
            journal,
        }
    }
}

/// Consistent copy of the state, from which an image can be made in the background while `apply` continues.
#[derive(Clone, Debug)]
pub struct StateSnapshot {
    /// Everything except outcomes and tombstones. There can be a million of each, so they are shared and not
    /// copied.
    pub(crate) image: Image,
    pub(crate) outcomes: SlabSnapshot<(RequestId, StoredOutcome)>,
    pub(crate) tombstones: TombstonesSnapshot,
}

impl StateSnapshot {
    /// Copies the shared outcomes and tombstones into the image. There can be a million of each, so call it
    /// in the background.
    pub fn image(self) -> Image {
        let mut outcomes: Vec<_> = self.outcomes.rows().cloned().collect();
        outcomes.sort_unstable_by_key(|(id, _)| *id);
        Image { outcomes, tombstones: self.tombstones.unpack(), ..self.image }
    }
}

/// Error of an image whose digest differs from the recorded one, or whose parts are inconsistent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WrongDigest {
    pub recorded: Digest,
    pub computed: Digest,
}

impl std::fmt::Display for WrongDigest {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "state digest mismatch: computed {}, recorded {}", self.computed, self.recorded)
    }
}

impl std::error::Error for WrongDigest {}
