//! Pre-trade risk control: configuration, kill switches, circuit breakers, positions, limits, and the check
//! of an order against them.
//!
//! * Configuration: [`venue`], [`account`], [`strategy`] and [`limits`] are its records, [`configuration`]
//!   validates them as a whole, [`diff`] compares two configurations.
//! * Halts: [`switch`] has kill switches, trading modes and breakers that people force open; [`breaker`]
//!   opens by itself; [`mass_cancel`] follows the cancels of a kill switch, and [`flatten`] its closing
//!   orders; [`suspension`] has what `tenure stop` has set; [`obstacle`] names all that stops an account.
//! * State at the venue: [`ledger`] has account numbers and complete trade lists, [`reconciled`] the accounts
//!   that were compared with their venue, [`block`] the causes for which an account or a symbol takes no
//!   orders.
//! * Counters: [`total`] sums exactly, [`scope`] defines what counts together, [`rate`] limits messages,
//!   [`counters`] has trades, [`market`] the reference prices, [`exposure`] the open orders.
//! * Accounting: [`execution`] has the fills that [`accounting`] counts into [`profit`] and [`balance`];
//!   [`position`] lists them. [`holdings`] covers sales by hand, [`fees`] converts fees in a third asset, and
//!   [`old_fees`] forgives past ones. [`day_loss`] has what loss limits count, and [`journal`] a row for each
//!   change.
//! * Futures: [`futures`] has what only futures accounts have: settings, findings of symbols, income and
//!   margin.
//! * Protection: [`reserve`] keeps room in full stores, [`lease_loss`] times the absence of a bot,
//!   [`incident`] remembers events for `status`, [`failures`] counts valid orders that fail, and
//!   [`delayed_switch`] keeps a late kill switch from undoing a release. [`protection`] records what became
//!   of stops and exits, and [`bots`] what became of grants.
//! * Decision: [`records`] holds all replicated records, [`command`] changes them, and [`RiskView`] joins
//!   them with the open orders. [`exit`] classifies an order, [`controls`] lists which control applies to its
//!   class, and [`check`] decides whether it may be sent. [`before_level_6`] has the rules that old logs
//!   need. Other crates ask the [`questions`].
//!
//! Everything except [`breaker::venue_failures`] is a function of the log. Only an applied command changes
//! it.

pub mod account;
mod accounting;
mod answer;
pub mod balance;
mod before_level_6;
pub mod block;
pub mod bots;
pub mod breaker;
pub mod check;
pub mod command;
pub mod configuration;
pub mod controls;
pub mod counters;
pub mod day_loss;
pub mod delayed_switch;
pub mod diff;
pub mod execution;
pub(crate) mod exit;
pub mod exposure;
pub mod failures;
mod fees;
pub mod flatten;
pub mod futures;
mod gaps;
mod holdings;
pub mod incident;
pub mod journal;
pub mod lease_loss;
pub mod ledger;
pub mod limits;
pub mod market;
pub mod mass_cancel;
pub mod obstacle;
mod old_fees;
pub mod position;
pub mod profit;
pub mod protection;
pub mod questions;
pub mod rate;
pub mod reconciled;
pub mod records;
mod remainders;
pub mod reserve;
mod risk_view;
mod sales_by_hand;
pub mod scope;
pub mod strategy;
pub mod suspension;
pub mod switch;
pub mod total;
pub mod venue;

pub use block::{BlockCause, TradingBlock, TradingBlocks};
pub use breaker::direct::DirectBreaker;
pub use breaker::{Breaker, BreakerTransition, Phase};
pub use check::{CheckContext, CheckedCancel, MarginAddition, Overlap};
pub use configuration::{Configuration, Day, Draft, Problem, Revision};
pub use controls::{Class, Waivers};
pub use counters::Counters;
pub use execution::Execution;
pub use exposure::{Exposures, OrderExposure};
pub use fees::fee_rate;
pub use ledger::{Ledger, LedgerEntry, Ledgers};
pub use market::{MarketPrice, MarketPrices};
pub use obstacle::{HaltCause, Obstacle};
pub use records::Trading;
pub use risk_view::RiskView;
pub use scope::{Holder, LimitKey, Owner, PositionKey, Subject, Unassigned};
pub use switch::{SwitchNote, SwitchResult, Switches};
pub use total::Total;
pub use venue::{Market, Valuation};
