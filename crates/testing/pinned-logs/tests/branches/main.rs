//! Measures how much of `apply` the pinned logs hold. `cargo xtask test` leaves out the module `long`.

mod long;
