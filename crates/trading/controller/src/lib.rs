//! The controller runs on the leader. It sends the orders and cancels that the log has authorised, and
//! reconciles each account with its exchange after every change of leadership.
//!
//! ```text
//! standby ──elected──▶ taking over: each account and symbol opens by itself ──▶ active ──deposed──▶ standby
//! ```
//!
//! An order is sent at most once. After that, only evidence from the exchange changes its status, and the
//! leader keeps querying until there is some. Reports of the exchange are proposed until the log has them,
//! also by a node that no longer leads.
//!
//! | modules, in reading order | subject |
//! |---|---|
//! | [`life_cycle`], [`controller`] | standby and take-over; the accounts and the role of this node |
//! | [`account`], [`shared_exchange`] | one account; one exchange with its clock |
//! | [`sending`], [`amending`], [`gate`], [`in_flight`] | orders, cancels and amendments, and the last check before the first byte |
//! | [`cancels`], [`cancel_probe`] | cancels that are repeated, and those in a pause |
//! | [`mass_cancel`], [`lost_leases`], [`cancel_queue`] | cancels for a kill switch, and after the loss of a lease; their order |
//! | [`countdown`] | the exchange's own cancel of all orders, for a cluster that has failed |
//! | [`reconciler`], [`recorder`], [`budget`] | one account in one term; reports to the log; the rate limit of queries |
//! | [`flatten`], [`lifted_stops`], [`stand_ins`] | the cluster's own orders: sales for a kill switch, and stops |
//! | [`needs`] | which positions need such a stop, and which their bots do not know |
//! | [`duplicates`] | reports that the answer to an order and its events have in common |
//! | [`event_watch`], [`identity`] | whether the event stream delivers; whether a key belongs to its account |
//! | [`breaker`], [`reachability`], [`keys`], [`giving_way`] | the circuit breaker; whether this node can trade, and the hand-over if it cannot |
//! | [`gaps`], [`restored_losses`], [`order_reserve`] | missing prices and misnamed assets in the log; the day's loss after a restore; the end of the order count |
//! | [`prices`], [`rules`], [`rule_differences`], [`notes`] | market prices; rules of symbols, and where the desk differs; observations for `tenure status` |
//! | [`relay`], [`margin`] | reads, balance events and added margin for the exchange ports of bots |
//! | [`limits`] | every limit, with its reason |

mod account;
mod amending;
mod breaker;
mod budget;
mod cancel_probe;
mod cancel_queue;
mod cancels;
pub mod controller;
mod countdown;
mod duplicates;
mod event_watch;
mod flatten;
mod gaps;
mod gate;
mod giving_way;
mod identity;
mod in_flight;
mod keys;
mod life_cycle;
mod lifted_stops;
pub mod limits;
mod lost_leases;
mod margin;
mod mass_cancel;
mod needs;
mod notes;
mod order_reserve;
mod price_gap;
mod prices;
mod reachability;
mod reconciler;
mod recorder;
mod relay;
mod restored_losses;
mod rule_differences;
mod rules;
mod sending;
mod shared_exchange;
mod stand_ins;
mod test_orders;

pub use controller::{Account, Accounts, Controller, Observer, Step};
pub use keys::{Keys, NewKey};
pub use notes::{Note, NoteKind};
pub use reachability::ReachabilityStatus;
pub use relay::RelayError;
