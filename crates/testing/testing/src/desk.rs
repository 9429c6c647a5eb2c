//! A small desk: venue `sim` with BTCUSDT, the direct account `bots`, the gateway account `desk`, and
//! strategy `mm` on both.
//!
//! The tests of `api` and `http` configure it and change what they need.

use std::fmt::Debug;
use std::str::FromStr;

use domain::orders::OrderType;
use domain::orders::report::Weight;
use domain::trading::Draft;
use domain::trading::Market;
use domain::trading::account::{Account, AccountMode};
use domain::trading::limits::Limits;
use domain::trading::strategy::Strategy;
use domain::trading::venue::{Instrument, Venue};
use domain::{Audit, LeaseName};

/// Parses a name or a number that a test has written.
pub fn name<T: FromStr<Err: Debug>>(text: &str) -> T {
    text.parse().expect("the values in tests are valid")
}

/// Returns the configuration. The strategy trades under this lease.
pub fn draft(lease: &str) -> Draft {
    let instrument = Instrument {
        base: name("BTC"),
        quote: name("USDT"),
        tick: name("0.01"),
        step: name("0.001"),
        quantity_min: name("0.001"),
        quantity_max: name("1000"),
        notional_min: name("1"),
        order_types: OrderType::ALL.into_iter().collect(),
        reference_price: Some(name("100")),
        contract_size: name("1"),
        market: Market::Spot,
    };
    let symbols = [(name("BTCUSDT"), instrument)].into();
    let account = |id: &str, mode: AccountMode| Account {
        id: name(id),
        venue: name("sim"),
        mode,
        lease: None,
        window_ms: 2000,
        bot_reports: Weight::Hint,
        reconciliation: mode.reconciliation_default(),
        watch: false,
        on_difference: Default::default(),
        close_on_unknown: false,
        limits: Limits::default(),
        symbol_limits: Default::default(),
        futures: None,
    };
    let strategy = Strategy {
        id: name("mm"),
        accounts: [name("bots"), name("desk")].into(),
        lease: LeaseName::new(lease).expect("a name"),
        cancel_after_lease_loss_ms: None,
        symbols: Default::default(),
        limits: Limits::default(),
        symbol_limits: Default::default(),
        keep_stops: false,
        protect_positions: false,
        stop_required: None,
        safety_stop_bps: None,
        standbys_min: 0,
    };
    Draft {
        venues: vec![Venue { id: name("sim"), kind: name("simulated"), symbols }],
        accounts: vec![account("bots", AccountMode::Direct), account("desk", AccountMode::Gateway)],
        strategies: vec![strategy],
        day_offset_minutes: 0,
    }
}

/// Returns the record of a change that a test makes.
pub fn audit() -> Box<Audit> {
    let [actor, action, reason] = ["ann", "test", "drill"].map(str::to_owned);
    Box::new(Audit { wall_ms: crate::node::WALL_MS, actor, action, subject: String::new(), reason })
}
