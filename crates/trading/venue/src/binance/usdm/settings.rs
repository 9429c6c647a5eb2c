//! Reads and changes the position mode, the margin mode, and each symbol's leverage and margin type.

use std::collections::BTreeMap;

use domain::trading::futures::settings::{MarginSettings, MarginType, PositionMode};
use futures_util::future::try_join;
use hyper::Method;
use serde::Deserialize;

use super::account::Account;
use super::errors::{SET_ALREADY, is_refused_as};
use crate::binance::row::Row;
use crate::breaker::Purpose;
use crate::exchange::{Answer, Gate, Outcome, ReadError};
use crate::settings::{SettingChange, Settings};

const ACCOUNT_SETTINGS: &str = "/fapi/v1/accountConfig";
const SYMBOL_SETTINGS: &str = "/fapi/v1/symbolConfig";
const POSITION_MODE: &str = "/fapi/v1/positionSide/dual";
const MARGIN_MODE: &str = "/fapi/v1/multiAssetsMargin";
const MARGIN_TYPE: &str = "/fapi/v1/marginType";
const LEVERAGE: &str = "/fapi/v1/leverage";

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct AccountMessage {
    dual_side_position: bool,
    multi_assets_margin: bool,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct SymbolMessage {
    margin_type: String,
    leverage: u32,
}

impl Account {
    /// See [`Queries::settings`](crate::Queries::settings).
    pub(super) async fn read_settings(&self) -> Result<Settings, ReadError> {
        let session = &self.session;
        let (account, rows): (AccountMessage, Vec<Row>) =
            try_join(session.read(ACCOUNT_SETTINGS, Vec::new()), session.read(SYMBOL_SETTINGS, Vec::new()))
                .await?;

        // A row that cannot be parsed could hide a difference, unless no desk can have its symbol.
        let mut symbols = BTreeMap::new();
        for row in &rows {
            let Some(symbol) = row.symbol()? else { continue };
            let settings = row.parse().ok().and_then(SymbolMessage::settings);
            symbols.insert(symbol, settings.ok_or_else(|| row.unreadable())?);
        }

        let position_mode =
            if account.dual_side_position { PositionMode::Hedge } else { PositionMode::OneWay };
        Ok(Settings { position_mode, is_multi_asset: account.multi_assets_margin, symbols })
    }

    /// See [`Exchange::change_setting`](crate::Exchange::change_setting).
    pub(super) async fn send_setting(&self, change: &SettingChange, gate: &Gate<'_>) -> Answer {
        let (path, parameters) = match change {
            SettingChange::PositionMode(mode) => {
                (POSITION_MODE, vec![("dualSidePosition", (*mode == PositionMode::Hedge).to_string())])
            }
            SettingChange::SingleAssetMargin => (MARGIN_MODE, vec![("multiAssetsMargin", "false".into())]),
            SettingChange::MarginType(symbol, margin_type) => {
                (MARGIN_TYPE, vec![("symbol", symbol.to_string()), ("marginType", name(*margin_type).into())])
            }
            SettingChange::Leverage(symbol, leverage) => {
                (LEVERAGE, vec![("symbol", symbol.to_string()), ("leverage", leverage.to_string())])
            }
        };

        let answer = self
            .session
            .send_now(Purpose::Order, (Method::POST, path), parameters, gate, |_| Ok(Vec::new()))
            .await;

        // Binance refuses a change to the value that a setting has already. For the caller that is a success.
        if is_refused_as(&answer, &SET_ALREADY) {
            return Answer { outcome: Outcome::Accepted(Vec::new()), ..answer };
        }
        answer
    }
}

impl SymbolMessage {
    /// Converts the row; `None` if its margin type is unknown.
    fn settings(self) -> Option<MarginSettings> {
        let types = [MarginType::Cross, MarginType::Isolated];
        let margin_type = types.into_iter().find(|known| name(*known) == self.margin_type)?;
        Some(MarginSettings { leverage: self.leverage, margin_type })
    }
}

/// Returns Binance's name of a margin type.
fn name(margin_type: MarginType) -> &'static str {
    match margin_type {
        MarginType::Cross => "CROSSED",
        MarginType::Isolated => "ISOLATED",
    }
}
