//! Tenure's own clients under faults: the Rust client, and both Python clients.

mod faults;
mod first_bot;
