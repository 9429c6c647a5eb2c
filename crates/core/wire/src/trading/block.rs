//! Conversions of blocks: why an account or a symbol takes no new orders.

use std::collections::BTreeMap;

use domain::trading::command::TradingAction;
use domain::trading::{BlockCause, TradingBlock, TradingBlocks};
use domain::{AccountId, Symbol};
use lean_string::ToLeanString;

use crate::error::{enum_of, required_field};
use crate::order::{parse_stored, parse_stored_option};
use crate::sorted_rows::ascending_map;
use crate::stored::stored_enum;
use crate::{DecodeError, log};

stored_enum! {
    BlockCause as BlockCause {
        Unread, UnresolvedOrder, UnknownSymbol, Halted, TakeOver, OrderCount, Key, Futures, Difference, TooLate,
        Liquidation, PositionDifference, Settings, Assets, NoPrice
    }
}

impl From<&TradingBlock> for log::TradingBlock {
    fn from(block: &TradingBlock) -> Self {
        let cause = log::BlockCause::from(block.cause).into();
        Self { cause, detail: block.detail().into(), until_ms: block.until_ms }
    }
}

impl TryFrom<log::TradingBlock> for TradingBlock {
    type Error = DecodeError;

    fn try_from(
        log::TradingBlock { cause, detail, until_ms }: log::TradingBlock,
    ) -> Result<Self, DecodeError> {
        let cause = enum_of::<log::BlockCause>("TradingBlock.cause", cause)?.try_into()?;
        Ok(Self::new(cause, &detail).until(until_ms))
    }
}

/// Decodes the command that blocks an account or one of its symbols. Without a block, it lifts the present
/// one.
pub(crate) fn action_of(message: log::SetBlock) -> Result<TradingAction, DecodeError> {
    let log::SetBlock { account, symbol, block, term } = message;
    Ok(TradingAction::SetBlock {
        account: parse_stored("SetBlock.account", &account)?,
        symbol: parse_stored_option("SetBlock.symbol", symbol)?,
        block: block.map(TryInto::try_into).transpose()?,
        term,
    })
}

/// Encodes each block as a row of its own. That of a whole account has no symbol, and comes before those of
/// its symbols.
pub(crate) fn block_rows(blocks_by_account: &BTreeMap<AccountId, TradingBlocks>) -> Vec<log::BlockRow> {
    let mut rows = Vec::new();
    for (id, TradingBlocks { account, symbols }) in blocks_by_account {
        let row = |symbol: Option<&Symbol>, block: &TradingBlock| log::BlockRow {
            account: id.to_lean_string(),
            symbol: symbol.map(Symbol::to_lean_string),
            block: Some(block.into()),
        };
        rows.extend(account.iter().map(|block| row(None, block)));
        rows.extend(symbols.iter().map(|(symbol, block)| row(Some(symbol), block)));
    }
    rows
}

/// Decodes the rows of [`block_rows`], and groups them by account.
pub(crate) fn blocks_of(rows: Vec<log::BlockRow>) -> Result<BTreeMap<AccountId, TradingBlocks>, DecodeError> {
    let rows = rows.into_iter().map(|log::BlockRow { account, symbol, block }| {
        let account: AccountId = parse_stored("ClosureRow.account", &account)?;
        let symbol: Option<Symbol> = parse_stored_option("ClosureRow.symbol", symbol)?;
        Ok(((account, symbol), TradingBlock::try_from(required_field("BlockRow.block", block)?)?))
    });

    let mut blocks_by_account = BTreeMap::<AccountId, TradingBlocks>::new();
    for ((account, symbol), block) in ascending_map("TradingRow.blocks", rows)? {
        blocks_by_account.entry(account).or_default().set(symbol, Some(block));
    }
    Ok(blocks_by_account)
}
