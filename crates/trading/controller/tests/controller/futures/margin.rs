//! Margin that a bot adds to its isolated position: sent at most once, and only under its lease.

use controller::limits::MARGIN_TIMEOUT;
use controller::{Controller, RelayError};
use domain::LeaseName;
use domain::orders::PositionSide;
use domain::trading::MarginAddition;
use domain::trading::futures::settings::{MarginType, PositionMode};
use serde_json::json;
use tokio::time::Instant;
use venue::{Adapter, Outcome};
use venue_sim::identity::ACCOUNTS;

use super::harness::{SYMBOL, futures_desk, futures_options};
use crate::harness::{Harness, cluster_with_slow_heartbeat, parse};

const POSITION_MARGIN: &str = "/fapi/v1/positionMargin";

/// A long position with isolated margin, and a request to add 5 to it.
struct Isolated {
    harness: Harness,
    leader: Controller,
    term: u64,
    addition: MarginAddition,
}

impl Isolated {
    async fn open() -> Self {
        let mut options = futures_options(PositionMode::OneWay, 5);
        let account = options.futures_accounts.get_mut(ACCOUNTS[0].account).expect("it is listed");
        account.margin_type = venue_sim::engine::MarginType::Isolated;
        let mut desk = futures_desk(PositionMode::OneWay, 5);
        desk.accounts[0].futures.as_mut().expect("it trades futures").margin.margin_type =
            MarginType::Isolated;

        let cluster = cluster_with_slow_heartbeat().await;
        let mut harness = Harness::start(cluster, options, json!({}), Adapter::BinanceUsdm, desk).await;
        harness.until_reconciled().await;
        harness.place_and_fill_with(|_| ()).await;

        let replica = harness.leading().await;
        let leader = harness.gateways[&replica.node().0].controller.clone();
        let term = replica.stamp().expect("it leads").term;
        let addition = MarginAddition {
            account: parse("main"),
            strategy: parse("maker"),
            symbol: parse(SYMBOL),
            position_side: PositionSide::Both,
            amount: parse("5"),
            lease: LeaseName::new("desk").expect("a name"),
            token: harness.token,
        };
        Self { harness, leader, term, addition }
    }

    async fn add(&self) -> Outcome {
        self.leader.add_margin(&self.addition, self.term).await
    }

    async fn requests(&self) -> u64 {
        self.harness.requests(&format!("POST {POSITION_MARGIN}")).await
    }
}

#[tokio::test(start_paused = true)]
async fn added_margin_keeps_books_exact() {
    let position = Isolated::open().await;
    assert_eq!(position.add().await, Outcome::Accepted(Vec::new()));
    position.harness.assert_log_equals_ledger().await;
}

#[tokio::test(start_paused = true)]
async fn margin_beyond_the_wallet_is_refused() {
    let mut position = Isolated::open().await;
    position.addition.amount = parse("1000000000");
    let outcome = position.add().await;
    assert!(matches!(&outcome, Outcome::Refused(why) if why.code.as_str() == "-4050"), "{outcome:?}");
}

#[tokio::test(start_paused = true)]
async fn unanswered_margin_is_sent_once() {
    let position = Isolated::open().await;
    position.harness.fault_of("POST", POSITION_MARGIN, json!({"delay": {"after_ms": 10_000}})).await;

    let began = Instant::now();
    assert!(matches!(position.add().await, Outcome::Unknown(_)));
    assert_eq!(began.elapsed().as_secs(), MARGIN_TIMEOUT.as_secs());
    position.harness.assert_log_equals_ledger().await;
    assert_eq!(position.requests().await, 1);
}

#[tokio::test(start_paused = true)]
async fn margin_needs_term_and_lease() {
    let position = Isolated::open().await;
    let in_other_term = position.leader.add_margin(&position.addition, position.term + 1).await;
    position.harness.release_lease().await;

    for outcome in [in_other_term, position.add().await] {
        assert!(matches!(outcome, Outcome::NotSent(_)), "{outcome:?}");
    }
    assert_eq!(position.requests().await, 0);
}

/// The whole address has 2,400 of weight in a minute, which is 80 such requests.
#[tokio::test(start_paused = true)]
async fn margin_counts_against_the_rate_limit() {
    let position = Isolated::open().await;
    let admit = || position.leader.admit_margin(&position.addition);
    assert!(admit().is_ok());
    assert!((0..80).any(|_| matches!(admit(), Err(RelayError::Throttled))));
}
