//! Profile of a seed: which actors take part, and which mistakes they make.
//!
//! Each seed leaves most of them out (swarm testing). With everything at once, kill switches and refusals
//! would keep every run from the states that take many steps to reach.

use super::rng::Rng;
use crate::step::FeeAsset;
use crate::terms::{Account, Place, Strategy, Symbol};

pub(super) struct Profile {
    /// Accounts of the first desk file. The favourite one is always among them.
    pub(super) accounts: Vec<Account>,
    /// Position that most orders are about.
    pub(super) favourite: Place,
    /// Assets in which the exchange can charge a fee.
    pub(super) fee_assets: Vec<FeeAsset>,
    pub(super) fee_bps: i64,

    // Probabilities in percent.
    /// A table of limits is set. With 0 the first desk file has only the required keys.
    pub(super) limits: i64,
    /// The next report stays in its queue, or comes out of order.
    pub(super) delays: i64,
    /// A bot's report is wrong.
    pub(super) wrong_reports: i64,
    /// A bot trades a hundred times its usual quantity, which stands for years of turnover.
    pub(super) turnover: i64,
    /// A stop is the leg of a list.
    pub(super) lists: i64,
    /// A stop trails, and a market buy is by amount.
    pub(super) options: i64,

    /// Whether the leader logs market prices.
    pub(super) has_prices: bool,
    /// Whether a price sometimes jumps by more than half.
    pub(super) has_wild_market: bool,
    /// Whether a person trades by hand on the gateway account, and transfers coins.
    pub(super) has_trader: bool,
    /// Whether the first desk file lets the strategies trade the holdings.
    pub(super) may_sell_short: bool,
    /// Whether bots lose their leases, and send orders with stale tokens.
    pub(super) has_crashes: bool,
    /// Whether the operator uses kill switches, modes and the like.
    pub(super) has_switches: bool,
    pub(super) has_desk_changes: bool,
    /// Whether days pass.
    pub(super) has_calendar: bool,
    /// Whether a runaway bot fills the key store.
    pub(super) has_flood: bool,
}

impl Profile {
    /// Draws a profile. A run with a runaway bot starts without limits and has no switches, so that its
    /// orders pass.
    pub(super) fn new(rng: &mut Rng) -> Self {
        let account = rng.pick(&[Account::Main, Account::Main, Account::Trusted, Account::Untrusted]);
        let strategy = Some(rng.pick(&[Strategy::Trend, Strategy::Maker]));
        let has_flood = rng.percent(4);

        let mut fee_assets =
            vec![rng.pick(&[FeeAsset::Base, FeeAsset::Base, FeeAsset::Quote, FeeAsset::Bnb])];
        fee_assets.extend(rng.maybe(40, &[FeeAsset::Base, FeeAsset::Bnb]));

        Self {
            accounts: Account::ALL.into_iter().filter(|other| *other == account || rng.percent(45)).collect(),
            favourite: Place { account, symbol: rng.pick(&Symbol::TRADED), strategy },
            fee_assets,
            fee_bps: rng.pick(&[10, 10, 100]),
            limits: if has_flood { 0 } else { rng.pick(&[0, 15, 35, 60]) },
            delays: rng.pick(&[0, 15, 50]),
            wrong_reports: rng.pick(&[0, 0, 5, 20]),
            turnover: rng.pick(&[0, 0, 10]),
            lists: rng.pick(&[0, 30, 70]),
            options: rng.pick(&[0, 20, 50]),
            has_prices: rng.percent(85),
            has_wild_market: rng.percent(25),
            has_trader: rng.percent(50) && !has_flood,
            may_sell_short: rng.percent(35),
            has_crashes: rng.percent(40),
            has_switches: rng.percent(50) && !has_flood,
            has_desk_changes: rng.percent(40),
            has_calendar: rng.percent(45),
            has_flood,
        }
    }
}
