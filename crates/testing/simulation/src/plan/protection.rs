//! Plan of a run that is judged by what becomes of positions and their stops: its desk, its bots, and its
//! disturbances.
//!
//! Such a run needs minutes of simulated time and few requests. So it has coarse steps, and no load of leases
//! or keys.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use domain::level::SAFE_DEFAULTS;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

use super::Plan;
use crate::judge::protection::record::StopKind;

/// Length of a step, and latency of every message.
pub(super) const TICK: Duration = Duration::from_millis(20);

/// Time in which disturbances begin. Before it the cluster is initialised, and the bots open their first
/// positions.
const DISTURBED_MS: Range<u64> = 12_000..80_000;

/// Time from the start of one disturbance to that of the next. Some overlap.
const INTERVAL_MS: Range<u64> = 6_000..36_000;

/// Duration of most disturbances, of those that outlast a request id and a lease, and of the longest.
const SHORT_MS: Range<u64> = 3_000..20_000;
const LONG_MS: Range<u64> = 35_000..100_000;
const LONGEST_MS: u64 = 600_000;

/// Time after the last disturbance, in which late commands arrive and problems must show.
const AFTERMATH_MS: u64 = 20_000;

/// Duration of a silent stream: long enough to be noticed, and polled for a while.
const SILENT_MS: Range<u64> = 20_000..60_000;

/// Time until which a bot keeps the stop that it has moved in with, so that disturbances can meet it.
const ADOPTED_UNTIL_MS: Range<u64> = 10_000..70_000;

/// Masks that derive groups of choices from the seed, so that a change of one group leaves the others alone.
const ADOPTIONS_SEED: u64 = 0xad07_5eed;
const LEVEL_8_SEED: u64 = 0xad08_5eed;

/// Mask of the choices that put the defaults to the test. Levels 8 and 9 share them, so that one seed shows
/// the harm of the old defaults, and its absence under the new ones.
const DEFAULTS_SEED: u64 = 0xad09_5eed;

/// Time from which the owner looks for a position to sell. It is early, because the operator often keeps the
/// bots flat.
const SOLD_FROM_MS: Range<u64> = 5_000..45_000;

/// Time from a sale by hand to its assignment.
const ASSIGNED_AFTER_MS: Range<u64> = 1_000..30_000;

/// Duration of a shortage. A cluster notices a low disk within 7 s.
const SHORTAGE_MS: Range<u64> = 15_000..40_000;

#[derive(Clone, Debug)]
pub struct Protection {
    /// Feature level of the cluster.
    pub level: u32,
    pub market: Market,
    /// Whether the desk file has only the required keys. Otherwise it is that of `tenure setup`.
    pub has_minimal_desk: bool,
    pub bots: Vec<Habits>,
    /// Whether each bot begins with one large round trip, whose fee equals those of a hundred ordinary ones.
    pub has_history: bool,
    /// Whether the operator can restore a backup. Never with a shared symbol, whose restored position has no
    /// obvious owner, and never with a history, which must not fall between the backup and the restore.
    pub has_restore: bool,
    /// Whether the operator gives the restored orders back to their strategies.
    pub adopts_after_restore: bool,
    /// Whether the operator refuses entries with `tenure stop`, and not with the mode alone.
    pub uses_stop: bool,
    pub sale_by_hand: Option<SaleByHand>,
    /// In the order of their starts.
    pub disturbances: Vec<(Disturbance, Range<u64>)>,
    pub end_ms: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Market {
    Spot,
    OneWay,
    Hedge,
}

/// Sale on the exchange's website, in the symbol of the first bot.
#[derive(Clone, Copy, Debug)]
pub struct SaleByHand {
    /// Earliest time. The owner waits until that bot has a position.
    pub from_ms: u64,
    /// Its size in percent of that position. Beyond 100 it is a sale of the holdings.
    pub percent: i64,
    /// `None` if the owner never assigns it.
    pub assigned_after_ms: Option<u64>,
    /// Whether it is assigned to that bot, if its position is still large enough. Otherwise to the holdings.
    pub closes_position: bool,
}

/// Behaviour of a bot that holds one position at a time, with a stop.
#[derive(Clone, Copy, Debug)]
pub struct Habits {
    pub strategy: &'static str,
    pub symbol: &'static str,
    pub is_short: bool,
    /// Whether it moves its stop by a replacement. Otherwise it cancels, and then places.
    pub replaces: bool,
    pub uses_stop_limit: bool,
    pub stop_kind: StopKind,
    /// Whether its market exits lack `reduceOnly`.
    pub omits_reduce_only: bool,
    /// Whether it places a new stop when the old one has vanished, and takes over one that the cluster has
    /// put back.
    pub repairs_stop: bool,
    /// Set if it moves in with a position and a stop that were placed by hand: the time until which it leaves
    /// an adopted stop alone.
    pub adopted_until_ms: Option<u64>,
    /// Whether it adds to its position with a resting order, which can be filled in part, and at any time.
    pub adds: bool,
    /// Whether it leaves its stop alone after a failed cancel, until its position changes. Freqtrade does.
    pub cancels_once: bool,
    /// Whether its stop is a leg of an OCO list with a target.
    pub uses_lists: bool,
    /// Whether it sells what it has bought although its stop or a flatten has done so already.
    pub misses_fills: bool,
    /// Whether it places no stop, and only states the price at which it will close.
    pub has_stop_in_memory: bool,
}

/// Fault of the cluster, of the exchange or of a bot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Disturbance {
    LeaderDown,
    QuorumLost,
    /// The first of the clients' endpoints reaches no peer.
    NodeCutOff,
    /// All messages of that node, also those of clients, arrive at the end.
    NodeFrozen,
    LeaderWithoutExchange,
    ExchangeDown,
    EventsBlocked,
    /// New orders get a server error.
    OrdersFail,
    /// Half of the orders and cancels are executed without an answer.
    AnswersLost,
    /// New orders get the error of a used-up order count.
    Throttled,
    StopsRefused,
    MarketOrdersRefused,
    /// The exchange expires all stops, or fails their triggers.
    StopsExpire,
    SymbolHalted,
    /// The market jumps past the stops and their limits.
    Gap,
    /// A bot sends orders and cancels as fast as it can.
    Runaway,
    /// The first bot neither trades nor renews its lease.
    BotDown,
    /// The event streams connect and answer pings, but deliver nothing.
    StreamSilent,
    /// The disks of all nodes are below their reserve.
    DiskLow,
}

impl Disturbance {
    pub const ALL: [Self; 19] = [
        Self::LeaderDown,
        Self::QuorumLost,
        Self::NodeCutOff,
        Self::NodeFrozen,
        Self::LeaderWithoutExchange,
        Self::ExchangeDown,
        Self::EventsBlocked,
        Self::OrdersFail,
        Self::AnswersLost,
        Self::Throttled,
        Self::StopsRefused,
        Self::MarketOrdersRefused,
        Self::StopsExpire,
        Self::SymbolHalted,
        Self::Gap,
        Self::Runaway,
        Self::BotDown,
        Self::StreamSilent,
        Self::DiskLow,
    ];

    fn needs_peers(self) -> bool {
        matches!(self, Self::LeaderDown | Self::NodeCutOff | Self::NodeFrozen | Self::LeaderWithoutExchange)
    }

    /// Draws a duration. Most are short; a node that is cut off or frozen and a bot that is down are mostly
    /// long. One in 200 is the longest, except for the kinds that are always short.
    fn draw_duration_ms(self, random: &mut StdRng) -> u64 {
        match (self, random.random_range(0..200)) {
            (Self::Gap | Self::StopsExpire | Self::Runaway, _) => random.random_range(SHORT_MS),
            (_, 0) => LONGEST_MS,
            (Self::NodeCutOff | Self::NodeFrozen | Self::BotDown, ..140) | (_, ..16) => {
                random.random_range(LONG_MS)
            }
            _ => random.random_range(SHORT_MS),
        }
    }
}

impl Plan {
    /// Returns the plan of a run that is judged by the outcomes for positions. A seed has the same plan at
    /// every level.
    pub fn of_protection(seed: u64, level: u32) -> Self {
        let mut protection = Protection::draw(level, &mut StdRng::seed_from_u64(seed));
        protection.add_adoptions(&mut StdRng::seed_from_u64(seed ^ ADOPTIONS_SEED));
        protection.add_level_8(&mut StdRng::seed_from_u64(seed ^ LEVEL_8_SEED));
        protection.add_trials_of_defaults(&mut StdRng::seed_from_u64(seed ^ DEFAULTS_SEED));

        // Replication takes most of the CPU time, so a run has followers only if a fault involves them.
        let needs_peers = protection.disturbances.iter().any(|(kind, _)| kind.needs_peers());
        Self {
            nodes: if needs_peers { 3 } else { 1 },
            clients: 0,
            faults: BTreeSet::new(),
            latency_max: TICK,
            sync_time: Duration::ZERO,
            snapshot_entries: 500,
            trading: None,
            futures: None,
            protection: Some(protection),
            ..Self::from_seed(seed)
        }
    }

    /// Lets the bots of such a plan keep their stops in their memory, as Freqtrade does by default.
    #[must_use]
    pub fn with_stops_in_memory(mut self) -> Self {
        for bot in self.protection.iter_mut().flat_map(|protection| &mut protection.bots) {
            *bot = Habits {
                has_stop_in_memory: true,
                stop_kind: StopKind::Plain,
                repairs_stop: false,
                adopted_until_ms: None,
                ..*bot
            };
        }
        self
    }
}

impl Protection {
    /// The symbols of the desk. All open at 100. The last belongs to the bot that only quotes.
    pub const SYMBOLS: [&str; 3] = ["A0003USDT", "A0004USDT", "A0005USDT"];

    /// Returns the disturbances that are in progress.
    pub fn disturbances_at(&self, at_ms: u64) -> impl Iterator<Item = Disturbance> {
        self.disturbances.iter().filter(move |(_, time)| time.contains(&at_ms)).map(|(kind, _)| *kind)
    }

    pub fn has(&self, disturbance: Disturbance) -> bool {
        self.disturbances.iter().any(|(kind, _)| *kind == disturbance)
    }

    /// Returns whether the run has the defaults of release 0.6.0, which its log gets in place of the safe
    /// values that a node now writes for a missing key or flag.
    pub fn has_old_defaults(&self) -> bool {
        self.has_minimal_desk && !self.has_safe_defaults()
    }

    pub fn has_safe_defaults(&self) -> bool {
        self.level >= SAFE_DEFAULTS.0
    }

    fn draw(level: u32, random: &mut StdRng) -> Self {
        let markets =
            [Market::Spot, Market::Spot, Market::Spot, Market::OneWay, Market::OneWay, Market::Hedge];
        let market = *markets.choose(random).expect("it is not empty");
        let is_spot = market == Market::Spot;
        let shares_symbol = is_spot && random.random_ratio(1, 3);

        let second_symbol = if shares_symbol { Self::SYMBOLS[0] } else { Self::SYMBOLS[1] };
        // The third argument allows a short position. On Spot only a bot that shares its symbol may have one.
        let bots = vec![
            Habits::draw("trend", Self::SYMBOLS[0], !is_spot, random),
            Habits::draw("swing", second_symbol, !is_spot || shares_symbol, random),
        ];

        let disturbances = draw_disturbances(random);
        let has_history = is_spot && !shares_symbol && random.random_ratio(1, 4);
        let last_end_ms = disturbances.iter().map(|(_, time)| time.end).fold(DISTURBED_MS.end, u64::max);
        Self {
            level,
            market,
            has_minimal_desk: false,
            bots,
            has_history,
            has_restore: !shares_symbol && !has_history && random.random_ratio(1, 3),
            adopts_after_restore: false,
            uses_stop: false,
            sale_by_hand: None,
            disturbances,
            end_ms: last_end_ms + AFTERMATH_MS,
        }
    }

    /// Adds the further kinds of stops on futures, adoptions, and a silent stream. None makes a run longer.
    fn add_adoptions(&mut self, random: &mut StdRng) {
        // The ledger cannot tell whose position a trade by hand has opened in a shared symbol.
        let can_move_in = self.bots[0].symbol != self.bots[1].symbol && !self.has_history;
        let moves_in = can_move_in && random.random_ratio(1, 3);
        for bot in &mut self.bots {
            bot.adopted_until_ms = moves_in.then(|| random.random_range(ADOPTED_UNTIL_MS));
            if self.market != Market::Spot {
                bot.draw_stop_kind(random);
            }
        }
        self.adopts_after_restore = self.has_restore && random.random_ratio(2, 3);

        if random.random_ratio(1, 4) {
            self.add_disturbance(Disturbance::StreamSilent, SILENT_MS, random);
        }
    }

    /// Adds the habits that make stand-in stops necessary, and `tenure stop`.
    fn add_level_8(&mut self, random: &mut StdRng) {
        self.uses_stop = random.random();
        for bot in &mut self.bots {
            bot.adds = random.random();
            bot.cancels_once = random.random();

            // Only Spot has lists, and a list cannot be replaced.
            bot.uses_lists = self.market == Market::Spot && !bot.replaces && random.random_ratio(1, 3);
        }
    }

    /// Adds a desk without settings, bots that sell too much, a sale by hand, and shortages.
    fn add_trials_of_defaults(&mut self, random: &mut StdRng) {
        let is_spot = self.market == Market::Spot;
        self.has_minimal_desk = random.random();
        for bot in &mut self.bots {
            bot.misses_fills = is_spot && !bot.is_short && random.random();
        }

        // After a restore the operator gives all restored trades to a bot, and so would assign the sale too.
        let can_sell = is_spot && !self.has_restore && self.bots.iter().all(|bot| !bot.is_short);
        if can_sell && random.random_ratio(3, 4) {
            self.sale_by_hand = Some(SaleByHand {
                from_ms: random.random_range(SOLD_FROM_MS),
                percent: *[40, 40, 100, 100, 300].choose(random).expect("it is not empty"),
                assigned_after_ms: random.random_ratio(3, 4).then(|| random.random_range(ASSIGNED_AFTER_MS)),
                closes_position: random.random_ratio(3, 4),
            });
        }

        if random.random_ratio(1, 4) {
            self.add_disturbance(Disturbance::DiskLow, SHORTAGE_MS, random);
        }
        // Without a `message_rate`, a bot that runs away uses up the exchange's count of orders.
        if self.has_minimal_desk && !self.has(Disturbance::Runaway) && random.random_ratio(1, 8) {
            self.add_disturbance(Disturbance::Runaway, SHORTAGE_MS, random);
        }
    }

    /// Adds a disturbance that ends with the run at the latest.
    fn add_disturbance(&mut self, kind: Disturbance, duration_ms: Range<u64>, random: &mut StdRng) {
        let start_ms = random.random_range(DISTURBED_MS);
        let end_ms = (start_ms + random.random_range(duration_ms)).min(self.end_ms);
        self.disturbances.push((kind, start_ms..end_ms));
        self.disturbances.sort_by_key(|(_, time)| time.start);
    }
}

impl Habits {
    fn draw(strategy: &'static str, symbol: &'static str, can_be_short: bool, random: &mut StdRng) -> Self {
        Self {
            strategy,
            symbol,
            is_short: can_be_short && random.random(),
            replaces: random.random_ratio(1, 3),
            uses_stop_limit: random.random(),
            stop_kind: StopKind::Plain,
            omits_reduce_only: random.random(),
            repairs_stop: random.random(),
            adopted_until_ms: None,
            adds: false,
            cancels_once: false,
            uses_lists: false,
            misses_fills: false,
            has_stop_in_memory: false,
        }
    }

    fn draw_stop_kind(&mut self, random: &mut StdRng) {
        use StopKind::{
            ClosingPosition, Dated, Plain, PriceProtected, Trailing, TrailingAfterGain, WithPosition,
        };

        let kinds =
            [Plain, Plain, Trailing, TrailingAfterGain, PriceProtected, WithPosition, Dated, ClosingPosition];
        self.stop_kind = *kinds.choose(random).expect("it is not empty");
        // The exchange has these only as market orders.
        self.uses_stop_limit &= !matches!(self.stop_kind, Trailing | TrailingAfterGain | ClosingPosition);
    }
}

/// Draws each kind at most once, so that the end of one disturbance never ends another. A silent stream and a
/// low disk are later additions.
fn draw_disturbances(random: &mut StdRng) -> Vec<(Disturbance, Range<u64>)> {
    let mut kinds = Disturbance::ALL.to_vec();
    kinds.retain(|kind| !matches!(kind, Disturbance::StreamSilent | Disturbance::DiskLow));
    let mut disturbances = Vec::new();

    let mut start_ms = DISTURBED_MS.start + random.random_range(0..INTERVAL_MS.start);
    while start_ms < DISTURBED_MS.end {
        let kind = kinds.swap_remove(random.random_range(0..kinds.len()));
        disturbances.push((kind, start_ms..start_ms + kind.draw_duration_ms(random)));
        start_ms += random.random_range(INTERVAL_MS);
    }
    disturbances
}
