//! `VenueService/Configure`: the only call that changes the settings of a futures account at its exchange.
//!
//! No change is sent before its audit record is in the log.

use domain::trading::futures::settings::FuturesSettings;
use domain::{AccountId, Action, Audit, State, Symbol, VenueId};
use tonic::Status;
use wire::v1::{self, SettingResult};

use super::{Venues, parse};
use crate::call::{propose, read_state};
use crate::refusal::{Reason, from_read};
use crate::write_id::WriteId;

/// Changes in one call. They are sent one after the other, and one audit record names them all.
pub const SETTING_CHANGES_MAX: usize = 20;

/// A futures account as the desk has it.
#[derive(Clone)]
pub struct FuturesAccount {
    pub venue: VenueId,
    pub id: AccountId,
    pub settings: FuturesSettings,
    /// The symbols that a strategy owns. The settings of all others are not the desk's concern.
    pub symbols: Vec<Symbol>,
}

impl FuturesAccount {
    /// Returns `None` unless the desk has a futures account of this name.
    pub fn of(state: &State, id: &AccountId) -> Option<Self> {
        let desk = &state.trading().configuration;
        let account = desk.account(id)?;
        Some(Self {
            venue: account.venue.clone(),
            id: id.clone(),
            settings: account.futures.clone()?,
            symbols: desk.owned_symbols(id).cloned().collect(),
        })
    }
}

impl Venues {
    /// Returns the settings that differ between the exchange and the desk file, and sets those to the desk's
    /// value that the operator has confirmed. Without a confirmed difference it only reads.
    pub(super) async fn change_settings(
        &self,
        request: v1::ConfigureVenueRequest,
    ) -> Result<Vec<v1::SettingChange>, Status> {
        let v1::ConfigureVenueRequest { venue, account, mut confirmed, reason } = request;
        if confirmed.len() > SETTING_CHANGES_MAX {
            let count = confirmed.len();
            let message = format!("confirmed: {count} differences exceed the limit of {SETTING_CHANGES_MAX}");
            return Err(Reason::Invalid.status(message));
        }
        let account = self.futures_account(&parse("venue", &venue)?, &parse("account", &account)?).await?;

        // A first call that confirms nothing only reads. The audit record must name what the exchange has,
        // and not what the caller claims.
        let found = self.venues()?.configure(account.clone(), Vec::new()).await?;
        confirmed.retain(|claimed| found.iter().any(|change| change.difference.as_ref() == Some(claimed)));
        if confirmed.is_empty() {
            return Ok(found);
        }

        let reason = reason.unwrap_or_default();
        self.audit("venue configure", &account.id, &confirmed, &reason).await?;
        let changes = self.venues()?.configure(account.clone(), confirmed.clone()).await;

        // A second record names the changes that the exchange has not confirmed. Its failure is ignored: the
        // caller must learn the result, also if the quorum is lost by now.
        let changed = changes.iter().flatten().filter(|change| change.result() == SettingResult::Changed);
        let changed = Vec::from_iter(changed.filter_map(|change| change.difference.as_ref()));
        confirmed.retain(|difference| !changed.contains(&difference));
        if !confirmed.is_empty() {
            let _ = self.audit("venue configure unconfirmed", &account.id, &confirmed, &reason).await;
        }

        changes.map_err(|error| {
            let message = format!("{}; some settings may have changed, so run this again", error.message());
            Reason::OutcomeUnknown.status(message)
        })
    }

    /// Reads the account after a quorum round: a node that lags would set the values of an older desk.
    async fn futures_account(&self, venue: &VenueId, id: &AccountId) -> Result<FuturesAccount, Status> {
        let reading = self.replica.read().await.map_err(from_read)?;
        let find = |state: &State, _| {
            if state.trading().configuration.account(id).is_none_or(|account| account.venue != *venue) {
                return Err(Reason::UnknownName.status(format!("the desk has no account {id} at {venue}")));
            }
            FuturesAccount::of(state, id).ok_or_else(|| {
                Reason::Invalid
                    .status(format!("account: {id} is no futures account: it has no position_mode"))
            })
        };
        read_state(&self.replica, &reading, find).1
    }

    async fn audit(
        &self,
        action: &str,
        account: &AccountId,
        differences: &[v1::SettingDifference],
        reason: &v1::Reason,
    ) -> Result<(), Status> {
        let differences = Vec::from_iter(differences.iter().map(describe_difference)).join(", ");
        let audit = Audit {
            wall_ms: (self.wall_ms)(),
            actor: reason.actor.clone(),
            action: action.into(),
            subject: format!("account {account}: {differences}"),
            reason: reason.text.clone(),
        };
        propose(&self.replica, &WriteId::default(), Action::Audit(Box::new(audit))).await.map(drop)
    }
}

/// Returns a difference for people: `leverage of BTCUSDT is 20 (desk: 5)`.
pub fn describe_difference(difference: &v1::SettingDifference) -> String {
    let v1::SettingDifference { setting, symbol, exchange_value, desk_value } = difference;
    let of_symbol = symbol.as_ref().map(|symbol| format!(" of {symbol}")).unwrap_or_default();
    format!("{setting}{of_symbol} is {exchange_value} (desk: {desk_value})")
}
