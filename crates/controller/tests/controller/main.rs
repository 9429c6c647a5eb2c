//! Three nodes and a simulated exchange in one task, under paused time.

mod answers;
mod asset_names;
mod balances;
mod blocks;
mod breaker;
mod ccxt;
mod divergences;
mod events;
mod failover;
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
mod standby;
mod stops;
mod symbols;
mod take_over;
mod wallet;
