//! Three nodes and a simulated exchange in one task, under paused time.

mod added_accounts;
mod answers;
mod archived;
mod asset_names;
mod balances;
mod blocks;
mod breaker;
#[cfg(feature = "foreign-tools")]
mod ccxt;
mod divergences;
mod events;
mod failing_orders;
mod failover;
mod flatten;
mod flatten_stops;
mod futures;
mod halts;
mod harness;
mod keys;
mod ledger;
mod mass_cancel;
mod oco;
mod options;
mod order_count;
mod pauses;
mod prices;
mod reachability;
mod replace;
mod rules;
mod silent_stream;
mod standby;
mod stop_cancels;
mod stop_polling;
mod symbols;
mod take_over;
mod wallet;
