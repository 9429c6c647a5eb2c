//! The order in which a mass cancel sends its cancels. It reads no clock and no state.
//!
//! A cancel is *unconfirmed* while its order still rests. Symbols take turns, and a symbol with fewer
//! unconfirmed cancels goes first. So a symbol whose cancels fail or hang never takes the place of one whose
//! cancels pass.

use std::collections::{BTreeMap, VecDeque};

use domain::Symbol;
use domain::orders::id::OrderId;

/// Number of unconfirmed cancels in each symbol.
pub(crate) type Unconfirmed = BTreeMap<Symbol, usize>;

/// Orders of one account that need a cancel.
///
/// Invariants:
/// * No list in `queued` is empty.
/// * All queued orders were taken equally often, and no order that needs a cancel was taken less often.
#[derive(Default)]
pub(crate) struct CancelQueue {
    queued: BTreeMap<Symbol, VecDeque<OrderId>>,
    /// Number of times that each order was taken since it began to need a cancel.
    attempts: BTreeMap<OrderId, u64>,
    /// Number of each symbol's last turn.
    last_turns: BTreeMap<Symbol, u64>,
    turns: u64,
}

impl CancelQueue {
    /// Replaces the content with the orders that need a cancel now. Each symbol keeps its place.
    pub(crate) fn refill(&mut self, orders: BTreeMap<OrderId, Symbol>) {
        let attempts_of = |order: &OrderId| self.attempts.get(order).copied().unwrap_or(0);
        self.attempts = orders.keys().map(|order| (*order, attempts_of(order))).collect();

        // An order that was taken and is still here had its cancel refused by the log. It must not keep
        // others from their turn.
        let fewest = self.attempts.values().min().copied();
        self.queued.clear();
        for (order, symbol) in orders {
            if self.attempts.get(&order).copied() == fewest {
                self.queued.entry(symbol).or_default().push_back(order);
            }
        }
    }

    /// Removes and returns the next orders, at most `room`. Within a symbol the oldest order goes first.
    pub(crate) fn take(&mut self, room: usize, mut unconfirmed: Unconfirmed) -> Vec<OrderId> {
        let mut taken = Vec::new();
        while taken.len() < room
            && let Some(symbol) = self.next_symbol(&unconfirmed)
        {
            taken.push(self.take_turn(&symbol));
            *unconfirmed.entry(symbol).or_default() += 1;
        }
        taken
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.queued.is_empty()
    }

    /// Returns whether an order was never taken.
    pub(crate) fn has_untried(&self) -> bool {
        self.attempts.values().any(|attempts| *attempts == 0)
    }

    /// Returns the symbol with the fewest unconfirmed cancels; among equals, the one whose last turn is
    /// longest ago.
    fn next_symbol(&self, unconfirmed: &Unconfirmed) -> Option<Symbol> {
        let rank = |symbol: &&Symbol| {
            let unconfirmed_count = unconfirmed.get(*symbol).copied().unwrap_or(0);
            let last_turn = self.last_turns.get(*symbol).copied();
            (unconfirmed_count, last_turn)
        };
        self.queued.keys().min_by_key(rank).cloned()
    }

    /// Removes and returns the oldest order of a symbol, and counts the turn and the attempt.
    fn take_turn(&mut self, symbol: &Symbol) -> OrderId {
        let orders = self.queued.get_mut(symbol).expect("the symbol was chosen among the queued ones");
        let order = orders.pop_front().expect("no list is empty");
        if orders.is_empty() {
            self.queued.remove(symbol);
        }

        self.turns += 1;
        self.last_turns.insert(symbol.clone(), self.turns);
        *self.attempts.entry(order).or_default() += 1;
        order
    }
}

#[cfg(test)]
mod tests {
    use domain::Serial;
    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};

    use super::*;

    const SEEDS: u64 = 300;

    fn symbol(number: u32) -> Symbol {
        format!("A{number}USDT").parse().unwrap()
    }

    /// Returns up to 120 orders in up to 25 symbols.
    fn random_book(random: &mut StdRng) -> BTreeMap<OrderId, Symbol> {
        let symbols = random.random_range(1..=25);
        let serials = 0..random.random_range(1..=120);
        serials.map(|serial| (OrderId(Serial(serial)), symbol(random.random_range(0..symbols)))).collect()
    }

    #[test]
    fn symbols_take_turns() {
        for seed in 0..SEEDS {
            let random = &mut StdRng::seed_from_u64(seed);
            let mut book = random_book(random);
            let mut queue = CancelQueue::default();
            let mut turns: BTreeMap<Symbol, u64> = BTreeMap::new();

            while !book.is_empty() {
                if queue.is_empty() || random.random_bool(0.3) {
                    queue.refill(book.clone());
                }
                for order in queue.take(random.random_range(0..20), Unconfirmed::new()) {
                    let turns_of = |symbol| turns.get(symbol).copied().unwrap_or(0);
                    let fewest = book.values().map(turns_of).min();
                    assert_eq!(Some(turns_of(&book[&order])), fewest, "seed {seed}");

                    let symbol = book.remove(&order).unwrap();
                    let oldest_left = book.iter().find(|(_, other)| **other == symbol);
                    assert!(oldest_left.is_none_or(|(other, _)| *other > order), "seed {seed}");
                    *turns.entry(symbol).or_default() += 1;
                }
            }
        }
    }

    #[test]
    fn every_order_is_tried_before_repeats() {
        for seed in 0..SEEDS {
            let random = &mut StdRng::seed_from_u64(seed);
            let mut book = random_book(random);
            let mut queue = CancelQueue::default();
            let mut attempts: BTreeMap<OrderId, u64> = book.keys().map(|order| (*order, 0)).collect();

            for _ in 0..100 {
                queue.refill(book.clone());
                assert_eq!(queue.has_untried(), attempts.values().any(|count| *count == 0), "seed {seed}");

                for order in queue.take(random.random_range(0..20), Unconfirmed::new()) {
                    assert_eq!(Some(&attempts[&order]), attempts.values().min(), "seed {seed}");
                    *attempts.get_mut(&order).unwrap() += 1;
                    if random.random_bool(0.5) {
                        book.remove(&order);
                        attempts.remove(&order);
                    }
                }
            }
        }
    }

    /// The cancels of some symbols are never confirmed, and the others at once.
    #[test]
    fn failing_symbol_delays_by_one_cancel() {
        for seed in 0..SEEDS {
            let random = &mut StdRng::seed_from_u64(seed);
            let mut book = random_book(random);
            let mut queue = CancelQueue::default();
            let failing: Vec<Symbol> = (0..25).filter(|_| random.random_bool(0.5)).map(symbol).collect();
            let mut unconfirmed = Unconfirmed::new();
            queue.refill(book.clone());

            while let [order] = queue.take(1, unconfirmed.clone())[..] {
                let symbol = book.remove(&order).unwrap();
                if failing.contains(&symbol) {
                    let others_are_done = book.values().all(|other| failing.contains(other));
                    assert!(others_are_done || !unconfirmed.contains_key(&symbol), "seed {seed}");
                    *unconfirmed.entry(symbol).or_default() += 1;
                }
            }
            assert!(book.is_empty(), "seed {seed}");
        }
    }
}
