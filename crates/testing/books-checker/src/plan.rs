//! The plan of a run: its market, and the faults that it may have.

use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Market {
    Spot,
    OneWay,
    Hedge,
}

#[derive(Clone, Debug)]
pub struct Plan {
    pub market: Market,
    pub level: u32,
    /// Whether one fill in a hundred is booked wrongly. Such a run has no operator, and so no fault that
    /// needs one.
    pub is_sabotaged: bool,
    /// Whether the account has a partly filled order before the cluster knows it.
    pub opens_with_order: bool,
    /// Whether settled orders leave the memory after a few more.
    pub archives_early: bool,
    /// The faults to draw from.
    pub faults: Vec<Fault>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    LostEvents,
    LateEvents,
    DoubledEvents,
    MalformedEvents,
    /// One or two answers have rows that cannot be read.
    MalformedAnswer,
    /// All answers have, until the fault ends.
    MalformedRows,
    /// The lists lag by more than the exchange promises.
    LateRows,
    /// The exchange cannot be reached for over a minute, in which the wallet changes.
    Outage,
    Failover,
    Restore,
    /// Two nodes are lost, and the third, which lags, goes on alone.
    Recovery,
    /// The Spot exchange forgets its orders and trades, and uses their ids again.
    Reset,
}

impl Fault {
    const WITHOUT_OPERATOR: [Self; 6] = [
        Self::LostEvents,
        Self::LateEvents,
        Self::DoubledEvents,
        Self::MalformedEvents,
        Self::MalformedAnswer,
        Self::Failover,
    ];

    const WITH_OPERATOR: [Self; 6] =
        [Self::MalformedRows, Self::LateRows, Self::Outage, Self::Restore, Self::Recovery, Self::Reset];
}

impl Plan {
    /// Draws a plan. One in five is sabotaged.
    pub fn draw(random: &mut StdRng, level: u32) -> Self {
        let markets = [Market::Spot, Market::Spot, Market::Spot, Market::OneWay, Market::Hedge];
        let market = *markets.choose(random).expect("it is not empty");
        let is_sabotaged = random.random_ratio(1, 5);

        let mut faults = vec![Fault::LostEvents];
        faults.extend(Fault::WITHOUT_OPERATOR.into_iter().filter(|_| random.random()));
        faults.extend(Fault::WITH_OPERATOR.into_iter().filter(|_| random.random() && !is_sabotaged));
        faults.retain(|fault| *fault != Fault::Reset || market == Market::Spot);

        // A recovery raises the feature level to the newest of its build.
        faults.retain(|fault| *fault != Fault::Recovery || level == domain::FeatureLevel::NEWEST.0);

        Self {
            market,
            level,
            is_sabotaged,
            opens_with_order: random.random_ratio(1, 3) && !is_sabotaged && market != Market::Spot,
            archives_early: random.random_ratio(1, 3),
            faults,
        }
    }

    /// Returns the number of nodes. Raft takes most of the CPU time, so only a recovery gets peers. Without
    /// them a failover is a restart, after which the node takes the account over like any new leader.
    pub(crate) fn nodes(&self) -> u64 {
        if self.faults.contains(&Fault::Recovery) { 3 } else { 1 }
    }

    pub(crate) fn has_journal(&self) -> bool {
        self.level >= domain::level::JOURNAL.0
    }
}
