//! Conversions of the books of futures accounts: positions at the venue, findings, income and margins.
//!
//! A position is named by its symbol and its side. A *difference* is a position or a setting that the venue
//! shows otherwise than the log expects. A *finding* of a symbol is a lasting difference of a position, an
//! order that the exchange has forced, or a period whose trades are lost.

use domain::orders::report::Text;
use domain::trading::command::TradingAction;
use domain::trading::futures::PositionName;
use domain::trading::futures::books::{
    FindingKind, FuturesBooks, FuturesEntry, PositionDifference, ShownPosition, SymbolFinding,
};
use domain::trading::futures::income::{Income, IncomeKind, IncomeLog};
use domain::trading::futures::margin::{AssetMargin, Margins, PositionMargin};
use domain::{AccountId, Asset, Serial, Symbol};
use lean_string::ToLeanString;

use crate::error::{enum_of, required_field};
use crate::log::margins;
use crate::log::record_futures::{self as record, Entry};
use crate::log::symbol_finding::{self as finding, Kind};
use crate::order::{order_of, parse_stored, parse_stored_option};
use crate::sorted_rows::ascending_map;
use crate::stored::{Stored, stored, stored_enum, stored_map};
use crate::{DecodeError, log};

stored_enum! {
    IncomeKind as IncomeKind { Funding, LiquidationFee, Other }
}

/// Encodes the command that records a fact about a futures account.
pub(crate) fn message(account: &AccountId, entry: &FuturesEntry) -> log::RecordFutures {
    let entry = match entry {
        FuturesEntry::Opening { venue_ms, positions } => {
            Entry::Opening(record::Opening { venue_ms: *venue_ms, positions: positions.store() })
        }
        FuturesEntry::PositionDifference(name, difference) => {
            Entry::PositionDifference(record::SetPositionDifference {
                name: name.store(),
                difference: difference.store(),
            })
        }
        FuturesEntry::TradesLost { symbol, from_ms, to_ms } => Entry::TradesLost(record::LostTrades {
            symbol: symbol.to_lean_string(),
            from_ms: *from_ms,
            to_ms: *to_ms,
        }),
        FuturesEntry::SettingDifference(symbol, text) => {
            Entry::SettingDifference(setting_row(symbol.as_ref(), text.as_ref()))
        }
        FuturesEntry::Income(income) => Entry::Income(income.into()),
        FuturesEntry::IncomeReadTo(venue_ms) => Entry::IncomeReadToMs(*venue_ms),
        FuturesEntry::Margins(margins) => Entry::Margins(margins.into()),
    };
    log::RecordFutures { account: account.to_lean_string(), entry: Some(entry) }
}

/// Decodes the command that records a fact about a futures account.
pub(crate) fn action_of(
    log::RecordFutures { account, entry }: log::RecordFutures,
) -> Result<TradingAction, DecodeError> {
    let entry = match required_field("RecordFutures.entry", entry)? {
        Entry::Opening(record::Opening { venue_ms, positions }) => {
            let positions = Stored::load("Opening.positions", positions)?;
            FuturesEntry::Opening { venue_ms, positions }
        }
        Entry::PositionDifference(record::SetPositionDifference { name, difference }) => {
            FuturesEntry::PositionDifference(
                Stored::load("PositionName", name)?,
                difference.map(TryInto::try_into).transpose()?,
            )
        }
        Entry::TradesLost(record::LostTrades { symbol, from_ms, to_ms }) => {
            FuturesEntry::TradesLost { symbol: parse_stored("LostTrades.symbol", &symbol)?, from_ms, to_ms }
        }
        Entry::SettingDifference(difference) => {
            let (symbol, text) = setting_of(difference)?;
            FuturesEntry::SettingDifference(symbol, text)
        }
        Entry::Income(income) => FuturesEntry::Income(income.try_into()?),
        Entry::IncomeReadToMs(venue_ms) => FuturesEntry::IncomeReadTo(venue_ms),
        Entry::Margins(margins) => FuturesEntry::Margins(margins.try_into()?),
    };
    Ok(TradingAction::RecordFutures { account: parse_stored("RecordFutures.account", &account)?, entry })
}

pub(super) fn books_row((account, books): (&AccountId, &FuturesBooks)) -> log::FuturesRow {
    let FuturesBooks { findings, setting_differences, income: IncomeLog { read_to_ms, recent }, margins } =
        books;
    let settings = setting_differences.iter().map(|(symbol, text)| setting_row(symbol.as_ref(), Some(text)));

    log::FuturesRow {
        account: account.to_lean_string(),
        findings: findings.iter().map(finding_row).collect(),
        setting_differences: settings.collect(),
        income_read_to_ms: *read_to_ms,
        income: recent.values().map(Into::into).collect(),
        margins: Some(margins.into()),
    }
}

pub(super) fn books_of(row: log::FuturesRow) -> Result<(AccountId, FuturesBooks), DecodeError> {
    let log::FuturesRow { account, findings, setting_differences, income_read_to_ms, income, margins } = row;

    // Only a command can have no text, with which it clears the difference.
    let settings = setting_differences.into_iter().map(|row| {
        let (symbol, text) = setting_of(row)?;
        Ok((symbol, required_field("SettingDifference.text", text)?))
    });
    let recent =
        income.into_iter().map(|row| Income::try_from(row).map(|income| (income.id.clone(), income)));

    let books = FuturesBooks {
        findings: ascending_map("FuturesRow.findings", findings.into_iter().map(finding_of))?,
        setting_differences: ascending_map("FuturesRow.setting_differences", settings)?,
        income: IncomeLog {
            read_to_ms: income_read_to_ms,
            recent: ascending_map("FuturesRow.income", recent)?,
        },
        margins: required_field("FuturesRow.margins", margins)?.try_into()?,
    };
    Ok((parse_stored("FuturesRow.account", &account)?, books))
}

impl Stored<Option<log::PositionName>> for PositionName {
    fn store(&self) -> Option<log::PositionName> {
        let (symbol, side) = self;
        Some(log::PositionName { symbol: symbol.store(), position_side: side.store() })
    }

    fn load(what: &'static str, name: Option<log::PositionName>) -> Result<Self, DecodeError> {
        let log::PositionName { symbol, position_side } = required_field(what, name)?;
        Ok((
            Stored::load("PositionName.symbol", symbol)?,
            Stored::load("PositionName.position_side", position_side)?,
        ))
    }
}

fn setting_row(symbol: Option<&Symbol>, text: Option<&Text>) -> log::SettingDifference {
    log::SettingDifference {
        symbol: symbol.map(ToLeanString::to_lean_string),
        text: text.map(ToLeanString::to_lean_string),
    }
}

fn setting_of(row: log::SettingDifference) -> Result<(Option<Symbol>, Option<Text>), DecodeError> {
    Ok((parse_stored_option("SettingDifference.symbol", row.symbol)?, row.text.as_deref().map(Text::new)))
}

fn finding_row((id, SymbolFinding { symbol, kind }): (&Serial, &SymbolFinding)) -> log::SymbolFinding {
    let kind = match *kind {
        FindingKind::Position(side, difference) => {
            Kind::Position(finding::Position { position_side: side.store(), difference: difference.store() })
        }
        FindingKind::Forced { order, cause, venue_ms } => Kind::Forced(finding::Forced {
            order: order.0.0,
            cause: log::ForcedCause::from(cause).into(),
            venue_ms,
        }),
        FindingKind::TradesLost { from_ms, to_ms } => {
            Kind::TradesLost(finding::TradesLost { from_ms, to_ms })
        }
    };
    log::SymbolFinding { id: id.0, symbol: symbol.to_lean_string(), kind: Some(kind) }
}

fn finding_of(
    log::SymbolFinding { id, symbol, kind }: log::SymbolFinding,
) -> Result<(Serial, SymbolFinding), DecodeError> {
    let kind = match required_field("SymbolFinding.kind", kind)? {
        Kind::Position(finding::Position { position_side, difference }) => FindingKind::Position(
            Stored::load("SymbolFinding.position_side", position_side)?,
            required_field("SymbolFinding.difference", difference)?.try_into()?,
        ),
        Kind::Forced(finding::Forced { order, cause, venue_ms }) => FindingKind::Forced {
            order: order_of(order),
            cause: enum_of::<log::ForcedCause>("SymbolFinding.cause", cause)?.try_into()?,
            venue_ms,
        },
        Kind::TradesLost(finding::TradesLost { from_ms, to_ms }) => {
            FindingKind::TradesLost { from_ms, to_ms }
        }
    };
    Ok((Serial(id), SymbolFinding { symbol: parse_stored("SymbolFinding.symbol", &symbol)?, kind }))
}

stored! {
    PositionDifference as log::PositionDifference { difference, entry_price }
    Income as log::Income { venue_ms, id, kind, asset, amount, symbol }
    Margins as log::Margins { venue_ms, assets, positions }
}

stored_map! {
    PositionName => ShownPosition as record::ShownPosition { name => { quantity, entry_price, mark_price } }
    Asset => AssetMargin as margins::OfAsset { asset => { margin_balance, maintenance_margin, available } }
    PositionName => PositionMargin as margins::OfPosition {
        name => { entry_price, mark_price, margin, maintenance_margin, liquidation_price }
    }
}
