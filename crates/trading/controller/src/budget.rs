//! Rate limit for this node's queries to one exchange. The exchange allows so much request weight in each
//! window of its clock, a minute at Binance. A query for which there is no room is not sent, and a later
//! round tries again.
//!
//! Exchanges count the requests of an address, whatever account they are about, and block an address that
//! asks too much. Orders and cancels are never held back here. Each [`Priority`] may fill the window's limit
//! up to its own share, counting everything that the address has used. So work that can wait leaves room for
//! a take-over at any second of the window. Weight that is kept to the end is lost, so in the window's last
//! seconds the shares of bots and of routine work rise.
//!
//! A *relayed* read is one that the leader signs and sends for the bot of a strategy.

use std::collections::{BTreeMap, BTreeSet};

use domain::StrategyId;
use parking_lot::{Mutex, MutexGuard};
use venue::WeightBudget;

use crate::limits::{
    THROTTLED_SHOWN_MS, WEIGHT_AT_ONCE_PERCENT, WEIGHT_BACKGROUND_PERCENT, WEIGHT_BOT_HOLDINGS_PERCENT,
    WEIGHT_COMPARISON_PERCENT, WEIGHT_OF_STRATEGY_PERCENT_MIN, WEIGHT_RELAYED_PERCENT,
    WEIGHT_ROUTINE_PERCENT, WEIGHT_SWEEP_PERCENT, WEIGHT_TAKE_OVER_PERCENT, WEIGHT_URGENT_PERCENT,
    WEIGHT_WINDOW_CLOSING_PARTS,
};

/// Urgency of a query, the lowest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Priority {
    /// Nothing suggests a change.
    Sweep,
    /// The log is probably complete, and no order waits.
    Background,
    /// A bot's read. It waits only when the cluster needs the rest of the window.
    Relayed,
    /// A bot's reads of its balances and positions. Its other reads must not crowd them out.
    BotHoldings,
    /// Comparisons of accounts that trade. Those of many accounts must not keep a blocked symbol waiting.
    Comparison,
    /// Repeated and numerous queries. Their share rises through the window, so that a burst leaves something
    /// for later.
    Routine,
    /// Symbols in use that differ, prices, the stops of positions, and new keys.
    Urgent,
    /// The whole account waits.
    TakeOver,
}

#[derive(Default)]
pub(crate) struct Budget(Mutex<Spent>);

#[derive(Default)]
struct Spent {
    /// Number of the present window, by the exchange's clock.
    window: i64,
    /// Forecast cost of this node's routine queries in that window.
    routine: u64,
    /// Cost of the reads that were relayed for each strategy in that window.
    relayed: BTreeMap<StrategyId, u64>,
    /// Time of each strategy's last refused read, by the exchange's clock.
    throttled_ms: BTreeMap<StrategyId, i64>,
    /// Forecast cost of the queries that the exchange's count may not contain yet.
    in_flight: u64,
}

/// A read that a bot wants relayed.
#[derive(Clone, Copy)]
pub(crate) struct RelayedRead {
    pub(crate) cost: u64,
    /// Whether it reads the present balances or positions, or adds margin. Such requests have a reserve.
    pub(crate) guards_position: bool,
}

/// Weight of a query in flight. Drop it after the answer, which has the exchange's own count.
pub(crate) struct Reservation<'a> {
    budget: &'a Budget,
    cost: u64,
}

impl Budget {
    /// Reserves `cost` of weight; `None` if that would exceed the share of its priority. `weight_budget` has
    /// the exchange's limit, and its own count for this window.
    pub(crate) fn reserve(
        &self,
        cost: u64,
        priority: Priority,
        now_ms: i64,
        weight_budget: WeightBudget,
    ) -> Option<Reservation<'_>> {
        let (mut spent, elapsed_ms) = self.spent(now_ms, weight_budget);
        if !spent.has_room(cost, priority.share(weight_budget, elapsed_ms), weight_budget.used) {
            return None;
        }

        // The limit of routine queries rises evenly through the window, so that a burst leaves something for
        // later.
        if priority == Priority::Routine {
            let share = share_of(weight_budget, priority.percent());
            let at_once = share_of(weight_budget, WEIGHT_AT_ONCE_PERCENT);
            let limit = at_once + (share - at_once) * elapsed_ms / window_ms(weight_budget);
            if spent.routine + cost > limit {
                return None;
            }
            spent.routine += cost;
        }

        spent.in_flight += cost;
        Some(Reservation { budget: self, cost })
    }

    /// Reserves a relayed read. A bot can use all that the cluster does not need, except the minimum of each
    /// other strategy that is `running`.
    pub(crate) fn reserve_relayed(
        &self,
        RelayedRead { cost, guards_position }: RelayedRead,
        strategy: &StrategyId,
        running: &BTreeSet<StrategyId>,
        now_ms: i64,
        weight_budget: WeightBudget,
    ) -> Option<Reservation<'_>> {
        let (mut spent, elapsed_ms) = self.spent(now_ms, weight_budget);

        // The exchange counts an addition of margin as less than its cost here.
        let relayed: u64 = spent.relayed.values().sum();
        let used = weight_budget.used.max(relayed.try_into().unwrap_or(u32::MAX));

        let priority = if guards_position { Priority::BotHoldings } else { Priority::Relayed };
        let kept = spent.kept_for_others(strategy, running, weight_budget);
        if !spent.has_room(cost + kept, priority.share(weight_budget, elapsed_ms), used) {
            spent.throttled_ms.insert(strategy.clone(), now_ms);
            return None;
        }

        *spent.relayed.entry(strategy.clone()).or_default() += cost;
        spent.in_flight += cost;
        Some(Reservation { budget: self, cost })
    }

    /// Returns the strategies of which a read was refused recently.
    pub(crate) fn throttled(&self, now_ms: i64) -> Vec<StrategyId> {
        let mut spent = self.0.lock();
        spent.throttled_ms.retain(|_, at_ms| now_ms < *at_ms + THROTTLED_SHOWN_MS);
        spent.throttled_ms.keys().cloned().collect()
    }

    /// Returns the counts of the present window, and the milliseconds since it began.
    fn spent(&self, now_ms: i64, weight_budget: WeightBudget) -> (MutexGuard<'_, Spent>, u64) {
        let window_ms = window_ms(weight_budget).cast_signed();
        let window = now_ms.div_euclid(window_ms);

        let mut spent = self.0.lock();
        if spent.window != window {
            spent.window = window;
            spent.routine = 0;
            spent.relayed.clear();
        }
        (spent, now_ms.rem_euclid(window_ms).cast_unsigned())
    }
}

impl Spent {
    /// Returns the weight that a strategy must leave to the others: the unused part of their minimums. It
    /// leaves none while it is within its own.
    fn kept_for_others(
        &self,
        strategy: &StrategyId,
        running: &BTreeSet<StrategyId>,
        weight_budget: WeightBudget,
    ) -> u64 {
        let equal_part = share_of(weight_budget, WEIGHT_RELAYED_PERCENT) / 2 / running.len().max(1) as u64;
        let minimum = share_of(weight_budget, WEIGHT_OF_STRATEGY_PERCENT_MIN).min(equal_part);
        let unused =
            |strategy| minimum.saturating_sub(self.relayed.get(strategy).copied().unwrap_or_default());

        if unused(strategy) > 0 { 0 } else { running.iter().map(unused).sum() }
    }

    /// Returns whether an address that has `used` some weight stays within `share` after a query of this
    /// cost.
    fn has_room(&self, cost: u64, share: u64, used: u32) -> bool {
        u64::from(used) + self.in_flight + cost <= share
    }
}

impl Priority {
    /// Returns the weight up to which queries of this priority are sent, `elapsed_ms` into the window.
    fn share(self, weight_budget: WeightBudget, elapsed_ms: u64) -> u64 {
        let share = share_of(weight_budget, self.percent());
        if self < Self::Relayed {
            return share;
        }

        // What is kept for urgent queries shrinks with the time in which they can still need it.
        let kept = share_of(weight_budget, WEIGHT_URGENT_PERCENT).saturating_sub(share);
        let closing_ms = (window_ms(weight_budget) / WEIGHT_WINDOW_CLOSING_PARTS).max(1);
        let left_ms = (window_ms(weight_budget) - elapsed_ms).min(closing_ms);
        share + kept * (closing_ms - left_ms) / closing_ms
    }

    /// Returns its share of the limit until the window closes.
    fn percent(self) -> u64 {
        match self {
            Self::Sweep => WEIGHT_SWEEP_PERCENT,
            Self::Background => WEIGHT_BACKGROUND_PERCENT,
            Self::Relayed => WEIGHT_RELAYED_PERCENT,
            Self::BotHoldings => WEIGHT_BOT_HOLDINGS_PERCENT,
            Self::Comparison => WEIGHT_COMPARISON_PERCENT,
            Self::Routine => WEIGHT_ROUTINE_PERCENT,
            Self::Urgent => WEIGHT_URGENT_PERCENT,
            Self::TakeOver => WEIGHT_TAKE_OVER_PERCENT,
        }
    }
}

impl Drop for Reservation<'_> {
    fn drop(&mut self) {
        self.budget.0.lock().in_flight -= self.cost;
    }
}

fn window_ms(weight_budget: WeightBudget) -> u64 {
    (weight_budget.window.as_millis() as u64).max(1)
}

/// Returns this percentage of the weight that the exchange allows in a window.
fn share_of(weight_budget: WeightBudget, percent: u64) -> u64 {
    u64::from(weight_budget.weight_per_minute) * percent / 100
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);
    const HISTORY: RelayedRead = RelayedRead { cost: 20, guards_position: false };
    const POSITIONS: RelayedRead = RelayedRead { cost: 5, guards_position: true };

    /// Returns how many queries of weight 20 are admitted at once. The limit is 6,000 a minute, of which the
    /// address has `used` some.
    fn admitted(budget: &Budget, priority: Priority, now_ms: i64, used: u32) -> usize {
        let weight_budget = WeightBudget { weight_per_minute: 6_000, used, window: MINUTE };
        Vec::from_iter(std::iter::from_fn(|| budget.reserve(20, priority, now_ms, weight_budget))).len()
    }

    #[test]
    fn routine_burst_leaves_room_for_later() {
        let budget = Budget::default();
        // The share is 20 % of the limit at the start of a minute, and rises evenly to 90 %.
        assert_eq!(admitted(&budget, Priority::Routine, 60_000, 0), 60);
        assert_eq!(admitted(&budget, Priority::Routine, 62_000, 1_200), 7, "70 of weight in a second");
        assert_eq!(admitted(&budget, Priority::Routine, 120_000, 0), 60, "a new minute");
    }

    #[test]
    fn budget_follows_window_of_exchange() {
        let budget = Budget::default();
        let weight_budget = WeightBudget { weight_per_minute: 600, used: 0, window: Duration::from_secs(5) };
        let admitted = |now_ms| {
            std::iter::from_fn(|| budget.reserve(1, Priority::Routine, now_ms, weight_budget)).count()
        };
        // A window begins with 20 % of 600. Half-way the share is 55 %, which is 210 more.
        assert_eq!([5_000, 7_500, 10_000].map(admitted), [120, 210, 120]);
    }

    /// Returns how many reads of a strategy are relayed one after the other. The limit is 6,000 a minute.
    fn relayed(budget: &Budget, read: RelayedRead, strategy: &str, running: &[&str], used: u32) -> usize {
        let weight_budget = WeightBudget { weight_per_minute: 6_000, used, window: MINUTE };
        let running = running.iter().map(|name| name.parse().unwrap()).collect();
        let reserve =
            || budget.reserve_relayed(read, &strategy.parse().unwrap(), &running, 60_000, weight_budget);
        std::iter::from_fn(reserve).count()
    }

    #[test]
    fn only_bot_gets_its_share_at_once() {
        let budget = Budget::default();
        assert_eq!(relayed(&budget, HISTORY, "bot", &["bot"], 0), 240, "80 % of the limit");
        assert_eq!(relayed(&budget, POSITIONS, "bot", &["bot"], 4_800), 60, "5 % more for its positions");
        assert!(admitted(&budget, Priority::Comparison, 60_000, 5_100) > 0);
    }

    #[test]
    fn reserve_shrinks_as_window_closes() {
        let admitted = |priority, now_ms| admitted(&Budget::default(), priority, now_ms, 4_800);
        assert_eq!([50_000, 55_000, 59_999].map(|now_ms| admitted(Priority::Relayed, now_ms)), [0, 22, 44]);

        // Urgent queries and a take-over stay ahead, and work that can wait gets nothing.
        let others = [Priority::Background, Priority::Urgent, Priority::TakeOver];
        assert_eq!(others.map(|priority| admitted(priority, 59_999)), [0, 45, 51]);
    }

    #[test]
    fn greedy_bot_leaves_others_their_minimum() {
        let budget = Budget::default();
        let running = ["greedy", "modest", "other"];
        assert_eq!(running.map(|strategy| relayed(&budget, HISTORY, strategy, &running, 0)), [180, 30, 30]);
    }

    #[test]
    fn refused_read_marks_strategy_for_a_minute() {
        let budget = Budget::default();
        assert_eq!(budget.throttled(60_000), []);
        assert_eq!(relayed(&budget, HISTORY, "bot", &["bot"], 4_781), 0);
        assert_eq!([119_999, 120_000].map(|now_ms| budget.throttled(now_ms).len()), [1, 0]);
    }

    #[test]
    fn each_priority_stops_at_its_share() {
        use Priority::{Background, BotHoldings, Comparison, Relayed, Routine, Sweep, TakeOver, Urgent};
        for (priority, share) in [
            (Sweep, 1_500),
            (Background, 3_000),
            (Relayed, 4_800),
            (BotHoldings, 5_100),
            (Comparison, 5_280),
            (Routine, 5_400),
            (Urgent, 5_700),
            (TakeOver, 5_820),
        ] {
            let budget = Budget::default();
            assert_eq!(admitted(&budget, priority, 60_000, share - 40), 2, "{priority:?}");
            assert_eq!(admitted(&budget, priority, 60_000, share - 19), 0, "{priority:?}");
        }
    }
}
