//! Filter for lists and watches of orders. It must select the same orders in memory and in the history of
//! archived ones.
//!
//! The table of orders is indexed by their stage.

use std::collections::BTreeSet;

use crate::orders::order::{Order, TermAndTime};
use crate::orders::status::Status;
use crate::orders::table::Stage;
use crate::{AccountId, StrategyId, Symbol};

/// Conditions, all of which an order must meet. `None`, or an empty set: any value.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Filter {
    pub account: Option<AccountId>,
    pub strategy: Option<StrategyId>,
    pub symbol: Option<Symbol>,
    /// Accepted statuses.
    pub statuses: BTreeSet<Status>,
    /// Range of [`Order::submitted_ms`]: at or after `from_ms`, and before `to_ms`. An order without such a
    /// time is in no range.
    pub from_ms: Option<i64>,
    pub to_ms: Option<i64>,
}

impl Filter {
    /// Returns whether an order meets every condition. Its status depends on the present term and time.
    pub fn meets(&self, order: &Order, present: TermAndTime) -> bool {
        let Self { account, strategy, symbol, statuses, from_ms: _, to_ms: _ } = self;

        // The cheap conditions come first. The status is last, because it is computed from the evidence.
        self.is_in_time_range(order)
            && account.as_ref().is_none_or(|account| order.account() == account)
            && symbol.as_ref().is_none_or(|symbol| order.symbol() == symbol)
            && strategy.as_ref().is_none_or(|strategy| order.strategy() == Some(strategy))
            && (statuses.is_empty() || statuses.contains(&order.status(present)))
    }

    /// Returns whether the order was submitted within the range, or the filter has no range.
    fn is_in_time_range(&self, order: &Order) -> bool {
        if self.from_ms.is_none() && self.to_ms.is_none() {
            return true;
        }

        let Some(submitted_ms) = order.submitted_ms() else { return false };
        self.from_ms.is_none_or(|from_ms| submitted_ms >= from_ms)
            && self.to_ms.is_none_or(|to_ms| submitted_ms < to_ms)
    }

    /// Returns whether an order of the history may meet the filter. All orders there are closed.
    pub fn may_be_history(&self) -> bool {
        self.statuses.is_empty() || self.statuses.iter().any(|status| status.is_terminal())
    }

    /// Returns whether an order with this stage may meet the filter, so that a list can skip all orders of
    /// other stages.
    pub fn may_match(&self, stage: Stage) -> bool {
        if self.statuses.is_empty() {
            return true;
        }

        match stage.end {
            Some(end) => self.statuses.contains(&end),
            // The stage of an order that is not closed does not show which status it has.
            None => self.statuses.iter().any(|status| !status.is_terminal()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::orders::intent::{Intent, OrderType, Side, TimeInForce};
    use crate::orders::order::{Authorization, Denial, Sender};
    use crate::orders::table::Orders;
    use crate::orders::{OrderId, Status};
    use crate::{Decimal, LogTime, Serial, Token};

    const PRESENT: TermAndTime = TermAndTime { term: 1, now: LogTime::ZERO };

    /// Returns an order of `maker` in BTCUSDT on `main` that was recorded at 5 ms, and is not authorised yet.
    fn held_order(id: u64) -> Order {
        let intent = Intent {
            key: format!("k{id}").parse().unwrap(),
            account: "main".parse().unwrap(),
            strategy: "maker".parse().unwrap(),
            algorithm: "grid".parse().unwrap(),
            trader: "ann".parse().unwrap(),
            symbol: "BTCUSDT".parse().unwrap(),
            side: Side::Buy,
            order_type: OrderType::Limit,
            time_in_force: Some(TimeInForce::Gtc),
            quantity: Decimal::ONE,
            price: Some(Decimal::ONE),
            stop_price: None,
            reduce_only: false,
            options: Default::default(),
            lease: crate::LeaseName::new("desk").unwrap(),
            token: Token::from_u64(1).unwrap(),
        };
        Order { recorded_ms: Some(5), ..Order::recorded(OrderId(Serial(id)), intent, LogTime::ZERO) }
    }

    /// Name of a condition, and a filter that has only that one.
    type Condition = (&'static str, fn() -> Filter);

    #[test]
    fn order_meets_each_matching_condition() {
        let order = held_order(1);
        let met: [Condition; 6] = [
            ("nothing", Filter::default),
            ("account", || Filter { account: "main".parse().ok(), ..Filter::default() }),
            ("strategy", || Filter { strategy: "maker".parse().ok(), ..Filter::default() }),
            ("symbol", || Filter { symbol: "BTCUSDT".parse().ok(), ..Filter::default() }),
            ("from", || Filter { from_ms: Some(5), ..Filter::default() }),
            ("to", || Filter { to_ms: Some(6), ..Filter::default() }),
        ];
        for (what, filter) in met {
            assert!(filter().meets(&order, PRESENT), "{what}");
        }
    }

    #[test]
    fn any_other_value_excludes_order() {
        let order = held_order(1);
        let missed: [Condition; 5] = [
            ("account", || Filter { account: "other".parse().ok(), ..Filter::default() }),
            ("strategy", || Filter { strategy: "other".parse().ok(), ..Filter::default() }),
            ("symbol", || Filter { symbol: "ETHUSDT".parse().ok(), ..Filter::default() }),
            ("from", || Filter { from_ms: Some(6), ..Filter::default() }),
            ("to", || Filter { to_ms: Some(5), ..Filter::default() }),
        ];
        for (what, filter) in missed {
            assert!(!filter().meets(&order, PRESENT), "{what}");
        }
    }

    #[test]
    fn one_matching_status_is_enough() {
        // A held order has the status `Intent`.
        let order = held_order(1);
        let statuses = |all: &[Status]| all.iter().copied().collect();

        for (all, is_met) in [
            (&[Status::Intent][..], true),
            (&[Status::Open, Status::Intent], true),
            (&[Status::Open, Status::Filled], false),
        ] {
            let filter = Filter { statuses: statuses(all), ..Filter::default() };
            assert_eq!(filter.meets(&order, PRESENT), is_met, "{all:?}");
        }
    }

    #[test]
    fn time_range_uses_authorisation_time() {
        let mut order = held_order(1);
        let sender = Sender::Bot;
        let at = LogTime::ZERO;
        let authorization =
            Authorization { serial: Serial(2), term: 1, at, sender, wall_ms: 9, window_ms: 1 };
        order.authorize(authorization).expect("the order is held");

        // The range contains the authorisation at 9 ms, and not the recording at 5 ms.
        let within = Filter { from_ms: Some(9), to_ms: Some(10), ..Filter::default() };
        assert!(within.meets(&order, PRESENT));

        // An order without any time is in no range, but meets a filter that has none.
        let unknown = Order { authorization: None, recorded_ms: None, ..order };
        assert!(!within.meets(&unknown, PRESENT));
        assert!(Filter::default().meets(&unknown, PRESENT));
    }

    #[test]
    fn only_closed_orders_are_history() {
        let with_status = |status| Filter { statuses: [status].into(), ..Filter::default() };
        assert!(Filter::default().may_be_history());
        for status in Status::ALL {
            assert_eq!(with_status(status).may_be_history(), status.is_terminal());
        }
    }

    #[test]
    fn orders_of_other_stages_are_skipped() {
        // Of the orders 1 to 9 every third is denied, and the others are held.
        let deny = |order: &mut Order| order.deny(Denial::Withdrawn, Serial(20), LogTime::ZERO);
        let mut orders = Orders::default();
        for id in 1..=9 {
            let mut order = held_order(id);
            if id % 3 == 0 {
                deny(&mut order);
            }
            orders.put(order.into());
        }

        // Lists the ids below 9 whose stage can have one of these statuses, the newest first.
        let found = |orders: &Orders, statuses: &[Status]| -> Vec<u64> {
            let filter = Filter { statuses: statuses.iter().copied().collect(), ..Filter::default() };
            let rows = orders.before(OrderId(Serial(9)), |stage| filter.may_match(stage));
            rows.map(|row| row.id.0.0).collect()
        };
        assert_eq!(found(&orders, &[]), [8, 7, 6, 5, 4, 3, 2, 1]);
        assert_eq!(found(&orders, &[Status::Denied]), [6, 3]);
        assert_eq!(found(&orders, &[Status::Open]), [8, 7, 5, 4, 2, 1], "orders that are not closed");
        assert_eq!(found(&orders, &[Status::Filled, Status::Rejected]), [] as [u64; 0]);
        assert!(
            orders
                .before(OrderId(Serial(9)), |stage| stage.is_settled)
                .eq([6, 3].map(|id| { orders.get(OrderId(Serial(id))).expect("it is there") }))
        );

        // The index of stages follows a change and a removal.
        let mut changed = held_order(5);
        deny(&mut changed);
        orders.put(changed.into());
        orders.remove(OrderId(Serial(3)));
        assert_eq!(found(&orders, &[Status::Denied]), [6, 5]);
        assert_eq!(found(&orders, &[Status::Intent]), [8, 7, 4, 2, 1]);
    }
}
