//! Conversions of switches, reconciled accounts and counters.
//!
//! Invalid data is a [`DecodeError`], and so is a map or set whose entries are repeated or out of order.
//!
//! A `Subject` is the scope of a kill switch or a trading mode. There are two kinds of circuit breakers:
//! `Switches::breakers` are those that an operator has forced open, and the *turned* ones are those that open
//! and close by themselves. The *clock* of a rate limit is the time at which the messages so far would be
//! over at an even pace.

use domain::image::TradingRecords;
use domain::orders::reason::Mode;
use domain::trading::configuration::Day;
use domain::trading::counters::{Counters, LastTrade, NotionalKey};
use domain::trading::reconciled::Reconciled;
use domain::trading::scope::{LimitKey, Owner, Subject};
use domain::trading::switch::{SwitchNote, Switches};
use domain::trading::total::Total;
use domain::{LogTime, Serial, Symbol};
use lean_string::{LeanString, ToLeanString};

use crate::error::{enum_of, required_field};
use crate::order::{decimal_of, decimal_text, parse_stored, parse_stored_option};
use crate::sorted_rows::ascending_map;
use crate::trading::archived::{
    archived_external_of, archived_external_row, archived_of, external_watermark_row, last_archived_row,
};
use crate::trading::balance::{balances_of, balances_row};
use crate::trading::block::{block_rows, blocks_of};
use crate::trading::bots::{bots_of, grants_row, hand_over_row, unsaved_order_row};
use crate::trading::breaker::{breaker_of, breaker_row};
use crate::trading::delayed_switch::{release_rows, releases_of};
use crate::trading::failures::{failures_of, failures_rows};
use crate::trading::flatten::{lifted_stop_of, lifted_stop_row};
use crate::trading::futures::{books_of, books_row};
use crate::trading::incidents::{
    incidents_of, incidents_row, lease_loss_of, lease_loss_row, reserved_keys_row, reserved_orders_row,
    reserves_of,
};
use crate::trading::ledger::{ledger_rows, ledgers_of};
use crate::trading::market::{price_rows, prices_of, reported_trade_of, reported_trade_row};
use crate::trading::mass_cancel::{mass_cancel_of, mass_cancel_row};
use crate::trading::position::{
    day_row, former_base_row, position_rows, positions_of, profits_of, sums_row, unpriced_fee_row,
};
use crate::trading::protection::{protection_of, protection_row};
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

impl From<&SwitchNote> for log::Note {
    fn from(note: &SwitchNote) -> Self {
        let SwitchNote { actor, reason, serial, wall_ms } = note;
        Self { actor: actor.into(), reason: reason.into(), serial: serial.0, wall_ms: *wall_ms }
    }
}

/// Decodes the note of a switch: the actor, the reason and the time of its last change.
pub(crate) fn note_of(note: Option<log::Note>) -> Result<SwitchNote, DecodeError> {
    let log::Note { actor, reason, serial, wall_ms } = required_field("Note", note)?;
    Ok(SwitchNote { actor: actor.into(), reason: reason.into(), serial: Serial(serial), wall_ms })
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

/// Decodes the scope of a risk limit: an account or a strategy, and optionally one symbol.
pub(super) fn limit_key_of(key: Option<log::LimitKey>) -> Result<LimitKey, DecodeError> {
    use log::limit_key::Owner as Kind;
    let log::LimitKey { owner, symbol } = required_field("LimitKey", key)?;
    let owner = match required_field("LimitKey.owner", owner)? {
        Kind::Account(id) => Owner::Account(parse_stored("LimitKey.account", &id)?),
        Kind::Strategy(id) => Owner::Strategy(parse_stored("LimitKey.strategy", &id)?),
    };
    Ok(LimitKey { owner, symbol: parse_stored_option("LimitKey.symbol", symbol)? })
}

/// Encodes all trading records but the configuration and the orders, as one row of a snapshot.
pub(crate) fn trading_row(records: &TradingRecords) -> log::TradingRow {
    let TradingRecords {
        switches,
        reconciled,
        counters,
        breakers: turned_breakers,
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
    } = records;
    let Switches { kills, mass_cancels, modes, breakers, is_recovering, lifted_stops } = switches;
    let Counters { positions, clocks, day, notionals, last_trades, reported_trades } = counters;

    let kill = |(subject, note): (&Subject, &SwitchNote)| log::KillRow {
        subject: Some(subject.into()),
        note: Some(note.into()),
    };
    let mode = |(subject, (mode, note)): (&Subject, &(Mode, SwitchNote))| log::ModeRow {
        subject: Some(subject.into()),
        mode: log::TradingMode::from(*mode).into(),
        note: Some(note.into()),
    };
    let notional = |(key, notional): (&NotionalKey, &Total)| log::NotionalRow {
        limit: Some((&key.limit).into()),
        quote: key.quote.to_lean_string(),
        notional: notional.to_lean_string(),
    };
    let clock = |(key, clock): (&LimitKey, &LogTime)| log::ClockRow {
        limit: Some(key.into()),
        clock_ns: clock.as_ns(),
    };

    log::TradingRow {
        kills: kills.iter().map(kill).collect(),
        modes: modes.iter().map(mode).collect(),
        breakers: breakers
            .iter()
            .map(|(venue, note)| log::BreakerRow { venue: venue.to_lean_string(), note: Some(note.into()) })
            .collect(),
        reconciled: reconciled
            .terms
            .iter()
            .map(|(account, term)| log::RecordReconciled { account: account.to_lean_string(), term: *term })
            .collect(),
        day: day.0,
        positions: position_rows(positions),
        clocks: clocks.iter().map(clock).collect(),
        notionals: notionals.iter().map(notional).collect(),
        last_trades: last_trades
            .iter()
            .map(|((venue, symbol), last)| log::LastTradeRow {
                venue: venue.to_lean_string(),
                symbol: symbol.to_lean_string(),
                venue_ms: last.venue_ms,
                trade: last.trade.to_lean_string(),
                price: decimal_text(&last.price),
            })
            .collect(),
        turned_breakers: turned_breakers.iter().map(breaker_row).collect(),
        blocks: block_rows(&reconciled.blocks),
        ledgers: ledger_rows(ledgers),
        market_prices: price_rows(market_prices),
        mass_cancels: mass_cancels.iter().map(mass_cancel_row).collect(),
        is_recovering: *is_recovering,
        lifted_stops: lifted_stops.iter().map(lifted_stop_row).collect(),
        position_sums: profits.sums.iter().map(sums_row).collect(),
        day_profits: profits.today.iter().map(day_row).collect(),
        balances: balances.iter().map(balances_row).collect(),
        futures: futures.iter().map(books_row).collect(),
        reported_trades: reported_trades.iter().map(reported_trade_row).collect(),
        unpriced_fees: profits.unpriced_fees.iter().map(unpriced_fee_row).collect(),
        former_bases: profits.former_bases.iter().map(former_base_row).collect(),
        incidents: incidents.iter().map(incidents_row).collect(),
        reserved_orders: reserves.orders.iter().map(reserved_orders_row).collect(),
        reserved_keys: reserves.keys.iter().map(reserved_keys_row).collect(),
        protection: protection_row(protection),
        lease_losses: lease_losses.iter().map(lease_loss_row).collect(),
        failures: failures_rows(failures),
        releases: release_rows(releases),
        grants: bots.grants.iter().map(grants_row).collect(),
        unsaved_orders: bots.unsaved.iter().map(unsaved_order_row).collect(),
        hand_overs: bots.hand_overs.iter().map(hand_over_row).collect(),
        last_archived: archived.last_ids.iter().map(last_archived_row).collect(),
        archived_holds: archived.holds.iter().map(|id| id.0.0).collect(),
        archived_external: archived.external.closed_ms.iter().map(archived_external_row).collect(),
        external_watermarks: archived.external.watermarks_ms.iter().map(external_watermark_row).collect(),
    }
}

/// Decodes the row that [`trading_row`] has encoded.
pub(crate) fn trading_of(row: log::TradingRow) -> Result<TradingRecords, DecodeError> {
    // Kill switches with the progress of their mass cancels, trading modes, and breakers that are forced
    // open.
    let kills = row
        .kills
        .into_iter()
        .map(|log::KillRow { subject, note }| Ok((subject_of("KillRow.subject", subject)?, note_of(note)?)));
    let modes = row.modes.into_iter().map(|log::ModeRow { subject, mode, note }| {
        Ok((subject_of("ModeRow.subject", subject)?, (mode_of(mode)?, note_of(note)?)))
    });
    let breakers = row.breakers.into_iter().map(|log::BreakerRow { venue, note }| {
        Ok((parse_stored("BreakerRow.venue", &venue)?, note_of(note)?))
    });
    let switches = Switches {
        kills: ascending_map("TradingRow.kills", kills)?,
        mass_cancels: ascending_map(
            "TradingRow.mass_cancels",
            row.mass_cancels.into_iter().map(mass_cancel_of),
        )?,
        is_recovering: row.is_recovering,
        lifted_stops: ascending_map(
            "TradingRow.lifted_stops",
            row.lifted_stops.into_iter().map(lifted_stop_of),
        )?,
        modes: ascending_map("TradingRow.modes", modes)?,
        breakers: ascending_map("TradingRow.breakers", breakers)?,
    };

    // The Raft term in which each account was last reconciled, and the blocks of accounts and symbols.
    let terms = row.reconciled.into_iter().map(|log::RecordReconciled { account, term }| {
        Ok((parse_stored("RecordReconciled.account", &account)?, term))
    });
    let reconciled =
        Reconciled { terms: ascending_map("TradingRow.reconciled", terms)?, blocks: blocks_of(row.blocks)? };

    // The counters that risk limits are checked against.
    let clocks = row
        .clocks
        .into_iter()
        .map(|log::ClockRow { limit, clock_ns }| Ok((limit_key_of(limit)?, LogTime::from_ns(clock_ns))));
    let notionals = row.notionals.into_iter().map(|log::NotionalRow { limit, quote, notional }| {
        let key =
            NotionalKey { limit: limit_key_of(limit)?, quote: parse_stored("NotionalRow.quote", &quote)? };
        Ok((key, parse_stored("NotionalRow.notional", &notional)?))
    });
    let last_trades = row.last_trades.into_iter().map(|row| {
        let log::LastTradeRow { venue, symbol, venue_ms, trade, price } = row;
        let last = LastTrade {
            venue_ms,
            trade: parse_stored("LastTradeRow.trade", &trade)?,
            price: decimal_of("LastTradeRow.price", &price)?,
        };
        let key =
            (parse_stored("LastTradeRow.venue", &venue)?, parse_stored("LastTradeRow.symbol", &symbol)?);
        Ok((key, last))
    });
    let counters = Counters {
        positions: positions_of(row.positions)?,
        clocks: ascending_map("TradingRow.clocks", clocks)?,
        day: Day(row.day),
        notionals: ascending_map("TradingRow.notionals", notionals)?,
        last_trades: ascending_map("TradingRow.last_trades", last_trades)?,
        reported_trades: ascending_map(
            "TradingRow.reported_trades",
            row.reported_trades.into_iter().map(reported_trade_of),
        )?,
    };

    // All other records.
    let turned = row.turned_breakers.into_iter().map(breaker_of);
    let breakers = ascending_map("TradingRow.turned_breakers", turned)?;
    let ledgers = ledgers_of(row.ledgers)?;
    let market_prices = prices_of(row.market_prices)?;
    let profits = profits_of(row.position_sums, row.day_profits, row.unpriced_fees, row.former_bases)?;
    let balances = ascending_map("TradingRow.balances", row.balances.into_iter().map(balances_of))?;
    let futures = ascending_map("TradingRow.futures", row.futures.into_iter().map(books_of))?;
    let incidents = ascending_map("TradingRow.incidents", row.incidents.into_iter().map(incidents_of))?;
    let reserves = reserves_of(row.reserved_orders, row.reserved_keys)?;
    let protection = protection_of(row.protection)?;
    let lease_losses =
        ascending_map("TradingRow.lease_losses", row.lease_losses.into_iter().map(lease_loss_of))?;
    let releases = releases_of(row.releases)?;
    let failures = failures_of(row.failures)?;
    let bots = bots_of(row.grants, row.unsaved_orders, row.hand_overs)?;
    let external = archived_external_of(row.archived_external, row.external_watermarks)?;
    let archived = archived_of(row.last_archived, row.archived_holds, external)?;

    Ok(TradingRecords {
        switches,
        reconciled,
        counters,
        breakers,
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
    })
}
