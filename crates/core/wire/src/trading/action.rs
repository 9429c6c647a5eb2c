//! Encoding of the commands on the trading records.

use domain::trading::breaker::BreakerTransition;
use domain::trading::command::TradingAction;
use domain::trading::configuration::{Day, Revision};
use lean_string::ToLeanString;

use crate::log;
use crate::log::command as kind;
use crate::record::u128_bytes;
use crate::stored::Stored;
use crate::trading::{balance, futures, ledger, market, position, protection};

/// Encodes a trading command as its variant of `kind::Action`, the protobuf `oneof` of all commands.
/// `command.rs` decodes it.
pub(crate) fn trading_kind(action: &TradingAction) -> kind::Action {
    match action {
        TradingAction::Configure { draft, expected, tag, audit } => kind::Action::Configure(log::Configure {
            configuration: Some(draft.into()),
            expected: expected.map(|Revision(revision)| u128_bytes(revision)),
            tag: tag.to_lean_string(),
            audit: Some((&**audit).into()),
        }),
        TradingAction::SetKillSwitch { subject, engaged, audit } => {
            kind::Action::SetKillSwitch(log::SetKillSwitch {
                subject: Some(subject.into()),
                engaged: *engaged,
                audit: Some((&**audit).into()),
            })
        }
        TradingAction::SetMode { subject, mode, audit } => kind::Action::SetMode(log::SetMode {
            subject: Some(subject.into()),
            mode: log::TradingMode::from(*mode).into(),
            audit: Some((&**audit).into()),
        }),
        TradingAction::Suspend { subject, severity, audit } => kind::Action::Suspend(log::Suspend {
            subject: Some(subject.into()),
            severity: log::Severity::from(*severity).into(),
            audit: Some((&**audit).into()),
        }),
        TradingAction::Resume { subject, audit } => kind::Action::Resume(log::Resume {
            subject: Some(subject.into()),
            audit: Some((&**audit).into()),
        }),
        TradingAction::SetBreaker { venue, forced_open, audit } => {
            kind::Action::SetBreaker(log::SetBreaker {
                venue: venue.to_lean_string(),
                forced_open: *forced_open,
                audit: Some((&**audit).into()),
            })
        }
        TradingAction::TurnBreaker { venue, expected, turn, audit } => {
            let BreakerTransition { phase, pause_ms, openings } = *turn;
            kind::Action::TurnBreaker(log::TurnBreaker {
                venue: venue.to_lean_string(),
                expected: expected.0,
                phase: log::BreakerPhase::from(phase).into(),
                pause_ms,
                openings,
                audit: Some((&**audit).into()),
            })
        }
        TradingAction::RecordReads { account, failure } => kind::Action::RecordReads(log::RecordReads {
            account: account.to_lean_string(),
            failure: failure.as_ref().map(|cause| cause.as_str().into()),
        }),
        TradingAction::RecordLedger { account, entry } => {
            kind::Action::RecordLedger(ledger::message(account, entry))
        }
        TradingAction::RecordPrice { venue, symbol, price } => {
            kind::Action::RecordPrice(market::message(venue, symbol, price))
        }
        TradingAction::SetBlock { account, symbol, block, term } => kind::Action::SetBlock(log::SetBlock {
            account: account.to_lean_string(),
            symbol: symbol.as_ref().map(ToLeanString::to_lean_string),
            block: block.as_ref().map(Into::into),
            term: *term,
        }),
        TradingAction::RecordReconciled { account, term } => {
            kind::Action::RecordReconciled(log::RecordReconciled {
                account: account.to_lean_string(),
                term: *term,
            })
        }
        TradingAction::KillAndCancel { subject, keep_stops, all_stops, flatten, audit } => {
            kind::Action::KillAndCancel(log::KillAndCancel {
                keep_stops: *keep_stops,
                all_stops: *all_stops,
                flatten: *flatten,
                subject: Some(subject.into()),
                audit: Some((&**audit).into()),
            })
        }
        TradingAction::AdvanceMassCancel { subject, stage, audit } => {
            kind::Action::AdvanceMassCancel(log::AdvanceMassCancel {
                subject: Some(subject.into()),
                stage: log::Stage::from(*stage).into(),
                audit: Some((&**audit).into()),
            })
        }
        TradingAction::AdjustPosition { adjustment, key, audit } => {
            kind::Action::AdjustPosition(position::message(adjustment, key.as_ref(), audit))
        }
        TradingAction::AcknowledgeLostStop { position, audit } => {
            kind::Action::AcknowledgeLostStop(protection::message(position, audit))
        }
        TradingAction::RecordBalance { account, entry } => {
            kind::Action::RecordBalance(balance::message(account, entry))
        }
        TradingAction::RecordFutures { account, entry } => {
            kind::Action::RecordFutures(futures::message(account, entry))
        }
        TradingAction::Journal { account, action } => {
            kind::Action::Journal(super::journal::message(account, action))
        }
        TradingAction::EndFlatten { subject, account, residuals, audit } => {
            kind::Action::EndFlatten(log::EndFlatten {
                subject: Some(subject.into()),
                account: account.to_lean_string(),
                rests: residuals.store(),
                audit: Some((&**audit).into()),
            })
        }
        TradingAction::AcceptFinding { id, audit } => {
            kind::Action::AcceptFinding(log::AcceptFinding { id: id.0, audit: Some((&**audit).into()) })
        }
        TradingAction::EngageDelayed(switch) => kind::Action::EngageDelayed(switch.into()),
        TradingAction::RecordPrices { venue, venue_ms, prices } => {
            kind::Action::RecordPrices(market::reading(venue, *venue_ms, prices))
        }
        TradingAction::RecordGaps { venue, gaps, term } => {
            kind::Action::RecordGaps(super::gaps::message(venue, gaps, *term))
        }
        TradingAction::RecordLoss { key, day, loss } => {
            kind::Action::RecordLoss(super::gaps::loss_message(key, *day, *loss))
        }
        TradingAction::CountRejection(order) => kind::Action::CountRejection(order.0.0),
        TradingAction::RollDay(Day(day)) => kind::Action::RollDay(log::RollDay { day: *day }),
        TradingAction::SetDay { day: Day(day), audit } => {
            kind::Action::SetDay(log::SetDay { day: *day, audit: Some((&**audit).into()) })
        }
    }
}
