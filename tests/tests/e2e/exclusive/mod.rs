//! Tests that need the machine for themselves: they put a cluster under full load, measure times, or run a
//! browser. Only work of the lowest priority, such as the simulation, runs beside them.

mod all_killed;
mod connections;
mod console;
mod idle_flood;
mod leader_frozen;
mod leader_killed;
mod leader_stopped;
mod logins;
mod order_latency;
mod port;
