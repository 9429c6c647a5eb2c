//! Sets the controls that decide whether the desk trades: its [`configuration`], the [`switches`], and the
//! [`blocks`] of accounts and symbols. [`suspensions`] sets and lifts switches for `tenure stop` and
//! `resume`, and [`recovery`] adapts them after a restore. The [`direct_breakers`] follow the reports of
//! bots.
//!
//! A rejected command changes none of them. Every change by a person, and every change of a breaker, is
//! written to the audit history.

mod blocks;
mod configuration;
mod direct_breakers;
mod recovery;
mod suspensions;
mod switches;

pub(crate) use blocks::{record_reconciled, set_block};
pub(crate) use configuration::{configure, write_safe_defaults};
pub(crate) use direct_breakers::{end_due_phases, observation_in, observe_reads, observe_report};
pub(crate) use recovery::begin_recovery;
pub(crate) use suspensions::{resume, suspend};
pub(crate) use switches::{
    engage_delayed, kill_and_cancel, set_breaker, set_kill_switch, set_mode, turn_breaker,
};
