//! The desk of a new set-up folder, without the folder. The simulation trades on it, so it tests the limits
//! that users start with.

use anyhow::Result;
use tenure_json::desk::Desk;
use wire::v1;

use crate::desk_file::{DeskFile, NAME};

/// Returns the desk after `setup account`, and `setup bot` for each bot. `futures` has the lines with the
/// settings of a futures account.
pub fn first_desk(
    venue: &str,
    symbols: &[v1::Instrument],
    account: &str,
    futures: Option<&str>,
    bots: &[&str],
) -> Result<v1::Configuration> {
    let mut file = DeskFile::open(NAME.into(), None)?;
    if let Some(settings) = futures {
        file.add_symbols(venue, domain::VenueKind::BINANCE_USDM, symbols)?;
        file.add_futures_account(account, venue, settings)?;
    } else {
        file.add_symbols(venue, "binance-spot", symbols)?;
        file.add_account(account, venue)?;
    }

    for bot in bots {
        file.add_bot(bot, account)?;
    }
    Ok(Desk::from_toml(file.text())?.into())
}
