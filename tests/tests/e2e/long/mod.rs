//! Tests that run only for `cargo xtask clients`, `differential`, `soak`, `power`, `orders`, `gateway`,
//! `upgrade`, `alerts`, `notifications`, `year`, `faults`, `fixture`, `replies` or `bench goals`.

mod alerts;
mod clients;
mod differential;
mod fixture;
mod fixture_backup;
mod fixture_books;
mod fixture_desk;
mod fixture_futures;
mod fixture_gateway;
mod fixture_setup;
mod fixture_standby;
mod fixture_users;
mod gateway;
mod holders;
mod notifications;
mod orders;
mod power;
mod quiet;
mod replies;
mod soak;
mod stalls;
mod tls_cost;
mod upgrade;
mod year;
