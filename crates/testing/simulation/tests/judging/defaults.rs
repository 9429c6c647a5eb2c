//! The judge of the outcomes that hold without a setting, on made-up records: a strategy sells its own coins
//! only, and a shortage traps nobody.

use rust_decimal::Decimal;
use simulation::judge::protection::record::{Answer, Assignment, NEVER, Purpose, Request, SaleByHand};
use simulation::judge::protection::{Excess, Harm, NOTICE_MS};

use crate::protection::{NOW, Story, protected, refused};

/// Returns a Spot account on which `trend` is long 10 with a stop, and must not sell the holdings.
fn long_only() -> Story {
    protected().with(|record| record.long_only.extend(["trend".into()]))
}

/// Returns the same account after the bot has canceled its stop, long before the present.
fn without_stop() -> Story {
    long_only().request(Some("stop".into()), None, 2_500, Answer::Canceled).with(|record| {
        record.orders[0].closed_ms = 2_500;
        record.orders[0].is_canceled = true;
    })
}

impl Story {
    /// Adds a sale by hand at 5 s, which the cluster shows at 6 s.
    fn owner_sells(self, quantity: i64) -> Self {
        let (symbol, quantity) = ("BTCUSDT".into(), quantity.into());
        let sale = SaleByHand { symbol, quantity, sold_ms: 5_000, seen_ms: 6_000, assignment: None };
        self.with(|record| record.sale_by_hand = Some(sale))
    }

    fn assigns_to(self, strategy: &str) -> Self {
        let assignment = Assignment { strategy: strategy.into(), sent_ms: 8_000, confirmed_ms: 8_100 };
        self.with(|record| {
            record.sale_by_hand.as_mut().expect("the owner has sold").assignment = Some(assignment)
        })
    }

    fn bot_trades_at(self, quantity: i64, at_ms: u64) -> Self {
        let id = format!("trade-{at_ms}");
        let purpose = if quantity > 0 { Purpose::Entry } else { Purpose::Exit };
        self.trade(&id, "trend", quantity, at_ms).asks(purpose, at_ms, Answer::Accepted(id))
    }
}

#[test]
fn sale_must_fit_the_position() {
    let offered = [Harm::HoldingsOffered(Excess::NotBought)];
    without_stop().bot_trades_at(-10, NOW).has(&[]);
    without_stop().bot_trades_at(-11, NOW).has(&offered);
    without_stop().bot_trades_at(-11, NOW).with(|record| record.long_only.clear()).has(&[]);

    // The stop has all coins already.
    long_only().bot_trades_at(-1, NOW).has(&offered);
}

#[test]
fn holdings_pay_no_fee() {
    let paid = long_only().with(|record| record.trades[0].fee = Decimal::new(1, 2));
    paid.has(&[Harm::HoldingsOffered(Excess::Fees)]);
}

#[test]
fn sale_by_hand_counts_once_seen() {
    let sold = || without_stop().owner_sells(4);
    let offered = [Harm::HoldingsOffered(Excess::SoldByHand)];

    sold().bot_trades_at(-10, 5_999).has(&[]);
    sold().bot_trades_at(-6, NOW).has(&[]);
    sold().bot_trades_at(-7, NOW).has(&offered);
    sold().assigns_to("trend").bot_trades_at(-7, NOW).has(&offered);
    sold().assigns_to("").bot_trades_at(-10, NOW).has(&[]);
}

#[test]
fn later_purchase_is_free_of_doubt() {
    let bought = || without_stop().owner_sells(30).bot_trades_at(5, 7_000);
    bought().bot_trades_at(-5, NOW).has(&[]);
    bought().bot_trades_at(-6, NOW).has(&[Harm::HoldingsOffered(Excess::SoldByHand)]);
}

#[test]
fn stop_must_shrink_after_assignment() {
    let due_ms = 8_100 + NOTICE_MS;
    let sold = || long_only().owner_sells(4);

    sold().status(due_ms, "", "").has(&[]);
    sold().assigns_to("").status(due_ms, "", "").has(&[]);
    sold().assigns_to("trend").status(due_ms - 1, "", "").has(&[]);
    sold().assigns_to("trend").status(due_ms, "", "").has(&[Harm::StopTooLarge]);
}

#[test]
fn only_an_assignment_resizes_a_stop() {
    let resized = |story: Story| story.stop_is_canceled().order("smaller", "trend", -6, NOW, NEVER);
    resized(long_only().owner_sells(4).assigns_to("trend")).has(&[]);
    resized(long_only().owner_sells(4)).has(&[Harm::LateCancel, Harm::LateOrder]);
}

#[test]
fn low_disk_refuses_only_entries() {
    let trapped = [Harm::TrappedByShortage];
    protected().asks(Purpose::Entry, NOW, refused("DISK_LOW")).has(&[]);
    protected().asks(Purpose::Exit, NOW, refused("DISK_LOW")).has(&trapped);
    protected().request(Some("stop".into()), None, NOW, refused("DISK_LOW")).has(&trapped);

    let answer = refused("DISK_LOW");
    let renewal = Request {
        strategy: "trend".into(),
        cancels: None,
        places: None,
        sent_ms: NOW,
        answered_ms: NOW,
        answer,
    };
    protected().with(|record| record.refused_leases.push(renewal)).has(&trapped);
}
