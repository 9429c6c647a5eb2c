//! Tests of the encoding: round trips, damaged input, and golden files of each format version.

mod any;
mod damage;
mod damage_orders;
mod damage_trading;
mod desk;
mod format;
mod format_3;
mod format_4;
mod format_5_orders;
mod format_5_reliability;
mod format_8;
mod history_file;
mod long_rows;
mod round_trips;
