//! Conversions of the books of futures accounts: positions at the venue, findings, income and margins.
//!
//! Invalid data is a [`DecodeError`], and so is a map or set whose entries are repeated or out of order.
//!
//! A position is named by its symbol and its side. A *difference* is a position or a setting that the venue
//! shows otherwise than the log expects. A *finding* of a symbol is a lasting difference of a position, an
//! order that the exchange has forced, or a period whose trades are lost.

use domain::orders::PositionSide;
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
use crate::log::margins::{OfAsset, OfPosition};
use crate::log::record_futures::{self as record, Entry};
use crate::log::symbol_finding::{self as finding, Kind};
use crate::order::options::{position_side_number, position_side_of};
use crate::order::{
    decimal_of, decimal_option_of, decimal_text, enum_conversions, order_of, parse_stored,
    parse_stored_option,
};
use crate::sorted_rows::ascending_map;
use crate::{DecodeError, log};

enum_conversions! {
    IncomeKind as IncomeKind { Funding, LiquidationFee, Other }
}

/// Encodes the command that records a fact about a futures account.
pub(crate) fn message(account: &AccountId, entry: &FuturesEntry) -> log::RecordFutures {
    let entry = match entry {
        FuturesEntry::Opening { venue_ms, positions } => Entry::Opening(record::Opening {
            venue_ms: *venue_ms,
            positions: positions.iter().map(shown_row).collect(),
        }),
        FuturesEntry::PositionDifference((symbol, side), difference) => {
            Entry::PositionDifference(record::SetPositionDifference {
                name: name_row(symbol, *side),
                difference: difference.map(Into::into),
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
            let positions = ascending_map("Opening.positions", positions.into_iter().map(shown_of))?;
            FuturesEntry::Opening { venue_ms, positions }
        }
        Entry::PositionDifference(record::SetPositionDifference { name, difference }) => {
            FuturesEntry::PositionDifference(name_of(name)?, difference.map(TryInto::try_into).transpose()?)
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

/// Encodes the name of a position. It is always `Some`, which is the type of a message in a protobuf field.
pub(super) fn name_row(symbol: &Symbol, side: PositionSide) -> Option<log::PositionName> {
    Some(log::PositionName { symbol: symbol.to_lean_string(), position_side: position_side_number(side) })
}

pub(super) fn name_of(name: Option<log::PositionName>) -> Result<PositionName, DecodeError> {
    let log::PositionName { symbol, position_side } = required_field("PositionName", name)?;
    Ok((
        parse_stored("PositionName.symbol", &symbol)?,
        position_side_of("PositionName.position_side", position_side)?,
    ))
}

/// Encodes a position as the venue shows it at the first comparison.
fn shown_row(((symbol, side), shown): (&PositionName, &ShownPosition)) -> record::ShownPosition {
    let ShownPosition { quantity, entry_price, mark_price } = shown;
    record::ShownPosition {
        name: name_row(symbol, *side),
        quantity: decimal_text(quantity),
        entry_price: decimal_text(entry_price),
        mark_price: decimal_text(mark_price),
    }
}

fn shown_of(row: record::ShownPosition) -> Result<(PositionName, ShownPosition), DecodeError> {
    let shown = ShownPosition {
        quantity: decimal_of("ShownPosition.quantity", &row.quantity)?,
        entry_price: decimal_of("ShownPosition.entry_price", &row.entry_price)?,
        mark_price: decimal_of("ShownPosition.mark_price", &row.mark_price)?,
    };
    Ok((name_of(row.name)?, shown))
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
        FindingKind::Position(side, difference) => Kind::Position(finding::Position {
            position_side: position_side_number(side),
            difference: Some(difference.into()),
        }),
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
            position_side_of("SymbolFinding.position_side", position_side)?,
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

impl From<PositionDifference> for log::PositionDifference {
    fn from(PositionDifference { difference, entry_price }: PositionDifference) -> Self {
        Self { difference: Some(difference.into()), entry_price: entry_price.as_ref().map(decimal_text) }
    }
}

impl TryFrom<log::PositionDifference> for PositionDifference {
    type Error = DecodeError;

    fn try_from(row: log::PositionDifference) -> Result<Self, DecodeError> {
        Ok(Self {
            difference: required_field("PositionDifference.difference", row.difference)?.try_into()?,
            entry_price: decimal_option_of("PositionDifference.entry_price", row.entry_price)?,
        })
    }
}

impl From<&Income> for log::Income {
    fn from(income: &Income) -> Self {
        let Income { venue_ms, id, kind, asset, amount, symbol } = income;
        Self {
            venue_ms: *venue_ms,
            id: id.to_lean_string(),
            kind: log::IncomeKind::from(*kind).into(),
            asset: asset.to_lean_string(),
            amount: amount.to_lean_string(),
            symbol: symbol.as_ref().map(ToLeanString::to_lean_string),
        }
    }
}

impl TryFrom<log::Income> for Income {
    type Error = DecodeError;

    fn try_from(income: log::Income) -> Result<Self, DecodeError> {
        let log::Income { venue_ms, id, kind, asset, amount, symbol } = income;
        Ok(Self {
            venue_ms,
            id: parse_stored("Income.id", &id)?,
            kind: enum_of::<log::IncomeKind>("Income.kind", kind)?.try_into()?,
            asset: parse_stored("Income.asset", &asset)?,
            amount: parse_stored("Income.amount", &amount)?,
            symbol: parse_stored_option("Income.symbol", symbol)?,
        })
    }
}

impl From<&Margins> for log::Margins {
    fn from(Margins { venue_ms, assets, positions }: &Margins) -> Self {
        Self {
            venue_ms: *venue_ms,
            assets: assets.iter().map(asset_margin_row).collect(),
            positions: positions.iter().map(position_margin_row).collect(),
        }
    }
}

impl TryFrom<log::Margins> for Margins {
    type Error = DecodeError;

    fn try_from(log::Margins { venue_ms, assets, positions }: log::Margins) -> Result<Self, DecodeError> {
        Ok(Self {
            venue_ms,
            assets: ascending_map("Margins.assets", assets.iter().map(asset_margin_of))?,
            positions: ascending_map("Margins.positions", positions.into_iter().map(position_margin_of))?,
        })
    }
}

fn asset_margin_row((asset, margin): (&Asset, &AssetMargin)) -> OfAsset {
    let AssetMargin { margin_balance, maintenance_margin, available } = margin;
    OfAsset {
        asset: asset.to_lean_string(),
        margin_balance: decimal_text(margin_balance),
        maintenance_margin: decimal_text(maintenance_margin),
        available: decimal_text(available),
    }
}

fn asset_margin_of(row: &OfAsset) -> Result<(Asset, AssetMargin), DecodeError> {
    let margin = AssetMargin {
        margin_balance: decimal_of("Margins.margin_balance", &row.margin_balance)?,
        maintenance_margin: decimal_of("Margins.maintenance_margin", &row.maintenance_margin)?,
        available: decimal_of("Margins.available", &row.available)?,
    };
    Ok((parse_stored("Margins.asset", &row.asset)?, margin))
}

fn position_margin_row(((symbol, side), figures): (&PositionName, &PositionMargin)) -> OfPosition {
    let PositionMargin { entry_price, mark_price, margin, maintenance_margin, liquidation_price } = figures;
    OfPosition {
        name: name_row(symbol, *side),
        entry_price: decimal_text(entry_price),
        mark_price: decimal_text(mark_price),
        margin: decimal_text(margin),
        maintenance_margin: decimal_text(maintenance_margin),
        liquidation_price: liquidation_price.as_ref().map(decimal_text),
    }
}

fn position_margin_of(row: OfPosition) -> Result<(PositionName, PositionMargin), DecodeError> {
    let figures = PositionMargin {
        entry_price: decimal_of("Margins.entry_price", &row.entry_price)?,
        mark_price: decimal_of("Margins.mark_price", &row.mark_price)?,
        margin: decimal_of("Margins.margin", &row.margin)?,
        maintenance_margin: decimal_of("Margins.maintenance_margin", &row.maintenance_margin)?,
        liquidation_price: decimal_option_of("Margins.liquidation_price", row.liquidation_price)?,
    };
    Ok((name_of(row.name)?, figures))
}
