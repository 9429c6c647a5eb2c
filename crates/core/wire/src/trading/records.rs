//! Conversions of switches, reconciled accounts and counters.
//!
//! A `Subject` is the scope of a kill switch or a trading mode. There are two kinds of circuit breakers:
//! `Switches::breakers` are those that an operator has forced open, and the *turned* ones are those that open
//! and close by themselves. The *clock* of a rate limit is the time at which the messages so far would be
//! over at an even pace.

use std::collections::BTreeMap;

use domain::image::TradingRecords;
use domain::orders::archived::ArchivedOrders;
use domain::orders::archived_external::ArchivedExternal;
use domain::orders::reason::Mode;
use domain::trading::bots::Bots;
use domain::trading::configuration::Day;
use domain::trading::counters::{Counters, NotionalKey};
use domain::trading::delayed_switch::Releases;
use domain::trading::journal::Journal;
use domain::trading::profit::Profits;
use domain::trading::protection::Protection;
use domain::trading::reconciled::Reconciled;
use domain::trading::reserve::Reserves;
use domain::trading::scope::{LimitKey, Owner, Subject};
use domain::trading::switch::{SwitchNote, Switches};
use domain::trading::total::Total;
use domain::trading::{Ledgers, MarketPrices};
use domain::{AccountId, VenueId};
use domain::{LogTime, Symbol};
use lean_string::{LeanString, ToLeanString};

use crate::error::{enum_of, required_field};
use crate::order::{parse_stored, parse_stored_option};
use crate::sorted_rows::ascending_map;
use crate::stored::{Stored, converted, stored, stored_map};
use crate::trading::block::{block_rows, blocks_of};
use crate::trading::failures::{failures_of, failures_rows};
use crate::trading::futures::{books_of, books_row};
use crate::trading::position::{position_rows, positions_of};
use crate::{DecodeError, log};

impl From<&Subject> for log::Subject {
    fn from(subject: &Subject) -> Self {
        let name = match subject {
            Subject::All => LeanString::new(),
            Subject::Venue(id) => id.to_lean_string(),
            Subject::Account(id) => id.to_lean_string(),
            Subject::Strategy(id) => id.to_lean_string(),
            Subject::Trader(id) => id.to_lean_string(),
            Subject::Symbol(id) => id.to_lean_string(),
        };
        Self { scope: log::SwitchScope::from(subject.scope()).into(), name }
    }
}

impl TryFrom<log::Subject> for Subject {
    type Error = DecodeError;

    fn try_from(subject: log::Subject) -> Result<Self, DecodeError> {
        let log::Subject { scope, name } = subject;
        Ok(match enum_of::<log::SwitchScope>("Subject.scope", scope)? {
            log::SwitchScope::Unspecified => return Err(DecodeError::new("Subject.scope", "unspecified")),
            log::SwitchScope::All if name.is_empty() => Self::All,
            log::SwitchScope::All => return Err(DecodeError::new("Subject.name", "`all` has no name")),
            log::SwitchScope::Venue => Self::Venue(parse_stored("Subject.name", &name)?),
            log::SwitchScope::Account => Self::Account(parse_stored("Subject.name", &name)?),
            log::SwitchScope::Strategy => Self::Strategy(parse_stored("Subject.name", &name)?),
            log::SwitchScope::Trader => Self::Trader(parse_stored("Subject.name", &name)?),
            log::SwitchScope::Symbol => Self::Symbol(parse_stored("Subject.name", &name)?),
        })
    }
}

pub(crate) fn mode_of(mode: i32) -> Result<Mode, DecodeError> {
    enum_of::<log::TradingMode>("TradingMode", mode)?.try_into()
}

/// Decodes the scope that a switch must have. `what` names the field for the error.
pub(crate) fn subject_of(what: &'static str, subject: Option<log::Subject>) -> Result<Subject, DecodeError> {
    required_field(what, subject)?.try_into()
}

stored! { SwitchNote as log::Note { actor, reason, serial, wall_ms } }

stored_map! {
    Subject => SwitchNote as log::KillRow { subject => note }
    VenueId => SwitchNote as log::BreakerRow { venue => note }
    AccountId => u64 as log::RecordReconciled { account => term }
    LimitKey => LogTime as log::ClockRow { limit => clock_ns }
    NotionalKey => Total as log::NotionalRow { NotionalKey { limit, quote } => notional }
}

converted! { Subject as log::Subject, LimitKey as log::LimitKey }

impl Stored<Vec<log::ModeRow>> for BTreeMap<Subject, (Mode, SwitchNote)> {
    fn store(&self) -> Vec<log::ModeRow> {
        let row = |(subject, (mode, note)): (&Subject, &(Mode, SwitchNote))| log::ModeRow {
            subject: subject.store(),
            mode: mode.store(),
            note: note.store(),
        };
        self.iter().map(row).collect()
    }

    fn load(what: &'static str, rows: Vec<log::ModeRow>) -> Result<Self, DecodeError> {
        let modes = rows.into_iter().map(|log::ModeRow { subject, mode, note }| {
            Ok((
                subject_of("ModeRow.subject", subject)?,
                (mode_of(mode)?, Stored::load("ModeRow.note", note)?),
            ))
        });
        ascending_map(what, modes)
    }
}

impl From<&LimitKey> for log::LimitKey {
    fn from(key: &LimitKey) -> Self {
        use log::limit_key::Owner as Kind;
        let LimitKey { owner, symbol } = key;
        let owner = match owner {
            Owner::Account(id) => Kind::Account(id.to_lean_string()),
            Owner::Strategy(id) => Kind::Strategy(id.to_lean_string()),
        };
        Self { owner: Some(owner), symbol: symbol.as_ref().map(Symbol::to_lean_string) }
    }
}

impl TryFrom<log::LimitKey> for LimitKey {
    type Error = DecodeError;

    fn try_from(log::LimitKey { owner, symbol }: log::LimitKey) -> Result<Self, DecodeError> {
        use log::limit_key::Owner as Kind;
        let owner = match required_field("LimitKey.owner", owner)? {
            Kind::Account(id) => Owner::Account(parse_stored("LimitKey.account", &id)?),
            Kind::Strategy(id) => Owner::Strategy(parse_stored("LimitKey.strategy", &id)?),
        };
        Ok(Self { owner, symbol: parse_stored_option("LimitKey.symbol", symbol)? })
    }
}

/// Encodes all trading records but the configuration and the orders, as one row of a snapshot.
pub(crate) fn trading_row(records: &TradingRecords) -> log::TradingRow {
    let TradingRecords {
        switches,
        reconciled,
        counters,
        breakers: turned_breakers,
        direct_breakers,
        ledgers,
        market_prices,
        profits,
        balances,
        futures,
        incidents,
        reserves,
        lease_losses,
        failures,
        releases,
        protection,
        bots,
        archived,
        journal,
    } = records;
    let Switches { kills, mass_cancels, modes, breakers, is_recovering, lifted_stops, suspensions } =
        switches;
    let Counters { positions, clocks, day, notionals, last_trades, reported_trades } = counters;

    log::TradingRow {
        kills: kills.store(),
        modes: modes.store(),
        breakers: breakers.store(),
        mass_cancels: mass_cancels.store(),
        lifted_stops: lifted_stops.store(),
        suspensions: suspensions.store(),
        reconciled: reconciled.terms.store(),
        clocks: clocks.store(),
        notionals: notionals.store(),
        last_trades: last_trades.store(),
        reported_trades: reported_trades.store(),
        turned_breakers: turned_breakers.store(),
        direct_breakers: direct_breakers.store(),
        ledgers: ledgers.0.store(),
        market_prices: market_prices.0.store(),
        position_sums: profits.sums.store(),
        day_profits: profits.today.store(),
        unassigned_profits: profits.unassigned_today.store(),
        unpriced_fees: profits.unpriced_fees.store(),
        former_bases: profits.former_bases.store(),
        balances: balances.store(),
        incidents: incidents.store(),
        reserved_orders: reserves.orders.store(),
        reserved_keys: reserves.keys.store(),
        lease_losses: lease_losses.store(),
        releases: releases.0.store(),
        grants: bots.grants.store(),
        unsaved_orders: bots.unsaved.store(),
        hand_overs: bots.hand_overs.store(),
        last_archived: archived.last_ids.store(),
        archived_holds: archived.holds.store(),
        archived_external: archived.external.closed_ms.store(),
        external_watermarks: archived.external.watermarks_ms.store(),
        is_recovering: *is_recovering,
        day: day.0,
        positions: position_rows(positions),
        blocks: block_rows(&reconciled.blocks),
        gaps: reconciled.gaps.store(),
        futures: futures.iter().map(books_row).collect(),
        failures: failures_rows(failures),
        // Empty records are left out, so that a snapshot of an earlier feature level keeps its bytes.
        protection: (*protection != Protection::default()).then(|| protection.into()),
        journal: (*journal != Journal::default()).then(|| journal.into()),
    }
}

/// Decodes the row that [`trading_row`] has encoded.
pub(crate) fn trading_of(row: log::TradingRow) -> Result<TradingRecords, DecodeError> {
    let switches = Switches {
        kills: Stored::load("TradingRow.kills", row.kills)?,
        mass_cancels: Stored::load("TradingRow.mass_cancels", row.mass_cancels)?,
        is_recovering: row.is_recovering,
        lifted_stops: Stored::load("TradingRow.lifted_stops", row.lifted_stops)?,
        suspensions: Stored::load("TradingRow.suspensions", row.suspensions)?,
        modes: Stored::load("TradingRow.modes", row.modes)?,
        breakers: Stored::load("TradingRow.breakers", row.breakers)?,
    };

    let counters = Counters {
        positions: positions_of(row.positions)?,
        clocks: Stored::load("TradingRow.clocks", row.clocks)?,
        day: Day(row.day),
        notionals: Stored::load("TradingRow.notionals", row.notionals)?,
        last_trades: Stored::load("TradingRow.last_trades", row.last_trades)?,
        reported_trades: Stored::load("TradingRow.reported_trades", row.reported_trades)?,
    };

    let profits = Profits {
        sums: Stored::load("TradingRow.position_sums", row.position_sums)?,
        today: Stored::load("TradingRow.day_profits", row.day_profits)?,
        unassigned_today: Stored::load("TradingRow.unassigned_profits", row.unassigned_profits)?,
        unpriced_fees: Stored::load("TradingRow.unpriced_fees", row.unpriced_fees)?,
        former_bases: Stored::load("TradingRow.former_bases", row.former_bases)?,
    };

    let bots = Bots {
        grants: Stored::load("TradingRow.grants", row.grants)?,
        unsaved: Stored::load("TradingRow.unsaved_orders", row.unsaved_orders)?,
        hand_overs: Stored::load("TradingRow.hand_overs", row.hand_overs)?,
    };

    let archived = ArchivedOrders {
        last_ids: Stored::load("TradingRow.last_archived", row.last_archived)?,
        holds: Stored::load("TradingRow.archived_holds", row.archived_holds)?,
        external: ArchivedExternal {
            closed_ms: Stored::load("TradingRow.archived_external", row.archived_external)?,
            watermarks_ms: Stored::load("TradingRow.external_watermarks", row.external_watermarks)?,
        },
    };

    Ok(TradingRecords {
        switches,
        reconciled: Reconciled {
            terms: Stored::load("TradingRow.reconciled", row.reconciled)?,
            blocks: blocks_of(row.blocks)?,
            gaps: Stored::load("TradingRow.gaps", row.gaps)?,
        },
        counters,
        breakers: Stored::load("TradingRow.turned_breakers", row.turned_breakers)?,
        direct_breakers: Stored::load("TradingRow.direct_breakers", row.direct_breakers)?,
        ledgers: Ledgers(Stored::load("TradingRow.ledgers", row.ledgers)?),
        market_prices: MarketPrices(Stored::load("TradingRow.market_prices", row.market_prices)?),
        profits,
        balances: Stored::load("TradingRow.balances", row.balances)?,
        futures: ascending_map("TradingRow.futures", row.futures.into_iter().map(books_of))?,
        incidents: Stored::load("TradingRow.incidents", row.incidents)?,
        reserves: Reserves {
            orders: Stored::load("TradingRow.reserved_orders", row.reserved_orders)?,
            keys: Stored::load("TradingRow.reserved_keys", row.reserved_keys)?,
        },
        lease_losses: Stored::load("TradingRow.lease_losses", row.lease_losses)?,
        failures: failures_of(row.failures)?,
        releases: Releases(Stored::load("TradingRow.releases", row.releases)?),
        protection: row.protection.unwrap_or_default().try_into()?,
        bots,
        archived,
        journal: row.journal.unwrap_or_default().try_into()?,
    })
}
