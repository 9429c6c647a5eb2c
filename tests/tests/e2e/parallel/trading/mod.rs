//! Orders, the desk, its switches, and the exchange.

mod bot;
mod breaker;
mod cancel_all;
pub(crate) mod closed_orders;
mod desk;
mod exchange;
mod exchange_drill;
mod experiments;
mod futures;
pub(crate) mod gateway;
mod gateway_clients;
mod gateway_leader_killed;
mod journal;
mod keys;
mod order_input;
mod order_watch;
mod orders;
mod orders_bench;
pub(crate) mod port;
mod positions;
mod reconcile;
mod risk;
mod routes;
mod series;
mod switches;
mod trades;
mod venue_check;
