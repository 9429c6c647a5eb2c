//! Text as people write and read it. Every edge uses these functions, so that the same text means the same
//! everywhere.
//!
//! Input: [`file`](mod@file) (byte order marks), [`characters`] and [`toml`] (invisible and look-alike
//! characters), [`parse_time`], [`any_case!`] (words of closed lists), [`nearest`] (typing errors). Output:
//! [`printable`] (control characters), [`push_html`] and [`push_markdown`] (markup), [`csv_cell`] (formulas),
//! [`rfc3339`] (times).

pub mod characters;
pub mod closed_list;
mod escape;
pub mod file;
mod names;
mod time;
pub mod toml;

pub use escape::{csv_cell, printable, push_html, push_markdown};
pub use names::nearest;
pub use time::{parse_time, rfc3339, rfc3339_clamped, unix_ms};
