//! Refuses a desk that contradicts an exchange: by an unknown kind, or by the name of an asset. Also refuses
//! one that would let anybody trade real money.
//!
//! An exchange that this node cannot ask must not keep an operator from changing the desk. The leader finds a
//! misnamed asset later then.

use std::collections::BTreeSet;

use domain::trading::Configuration;
use domain::trading::account::AccountMode;
use domain::trading::venue::{Instrument, Venue};
use domain::{Safeguard, State, Symbol, VenueKind};
use futures_util::future::join_all;
use tokio::time::timeout;
use tonic::Status;
use wire::v1;

use crate::cluster::Exposure;
use crate::limits::ASSET_CHECK_TIMEOUT;
use crate::refusal::Reason;
use crate::venue::LocalVenues;

/// The kind of a desk for the simulated exchange, which speaks the protocol of Binance Spot.
const SIMULATED: &str = "simulated";

/// Refuses the first account at a live venue while the cluster is open, unless an operator has accepted that.
pub(super) fn require_login(state: &State, new: &Configuration, exposure: &Exposure) -> Result<(), Status> {
    let is_meant = state.monitor().decisions().accepted_absences.contains(&Safeguard::Permissions);
    if state.access().enforced || is_meant {
        return Ok(());
    }

    let in_use = |desk: &Configuration, venue: &str| desk.accounts().any(|one| one.venue.as_str() == venue);
    let is_added = |venue: &&String| in_use(new, venue) && !in_use(&state.trading().configuration, venue);
    match exposure.live_venues.iter().find(is_added) {
        Some(venue) => Err(Reason::Refused.status(format!(
            "venue {venue} is live, and this cluster lets every client trade; add an admin, and run `tenure user \
             enforce on` first (docs/security.md#enforce-permissions)"
        ))),
        None => Ok(()),
    }
}

/// Returns an error for each venue to which the cluster would send orders without knowing its protocol.
pub(super) fn unknown_kinds(new: &Configuration) -> Vec<String> {
    let gateways = new.accounts().filter(|account| account.mode == AccountMode::Gateway);
    let venues = BTreeSet::from_iter(gateways.map(|account| &account.venue));

    let mut errors = Vec::new();
    for Venue { id, kind, .. } in venues.into_iter().filter_map(|id| new.venue(id)) {
        if kind.market().is_none() && kind.as_str() != SIMULATED {
            let known = VenueKind::KNOWN.map(|(kind, _)| kind).join(" or ");
            errors.push(format!("venues.{id}.kind: {kind} is unknown, and a gateway account needs {known}"));
        }
    }
    errors
}

/// Returns an error for each asset that its exchange names differently. It asks only for the symbols whose
/// assets the change sets.
pub(super) async fn misnamed_assets(
    exchanges: &dyn LocalVenues,
    current: &Configuration,
    new: &Configuration,
) -> Vec<String> {
    let check = async |venue: &Venue| {
        let is_changed = |(symbol, new): &(&Symbol, &Instrument)| {
            current
                .instrument(&venue.id, symbol)
                .is_none_or(|old| old.base != new.base || old.quote != new.quote)
        };
        let changed =
            BTreeSet::from_iter(venue.symbols.iter().filter(is_changed).map(|(name, _)| name.clone()));
        if changed.is_empty() {
            return Vec::new();
        }

        let listed = timeout(ASSET_CHECK_TIMEOUT, listed_symbols(exchanges, venue, changed)).await;
        let instruments = listed.unwrap_or_default().into_iter().filter_map(|listed| listed.instrument);
        instruments.flat_map(|listed| differences(venue, &listed)).collect()
    };

    let venues = BTreeSet::from_iter(new.accounts().map(|account| &account.venue));
    let checks = Vec::from_iter(venues.into_iter().filter_map(|id| new.venue(id)).map(check));
    join_all(checks).await.concat()
}

async fn listed_symbols(
    exchanges: &dyn LocalVenues,
    venue: &Venue,
    names: BTreeSet<Symbol>,
) -> Vec<v1::ListedSymbol> {
    // One symbol that the exchange does not list fails the query for all of them.
    let has_several = names.len() > 1;
    match exchanges.symbols(venue.id.clone(), names).await {
        Ok(listed) => listed,
        Err(_) if has_several => {
            exchanges.symbols(venue.id.clone(), BTreeSet::new()).await.unwrap_or_default()
        }
        Err(_) => Vec::new(),
    }
}

fn differences(venue: &Venue, listed: &v1::Instrument) -> Vec<String> {
    let v1::Instrument { symbol, base, quote, .. } = listed;
    let Some(desk) = symbol.parse::<Symbol>().ok().and_then(|symbol| venue.symbols.get(&symbol)) else {
        return Vec::new();
    };

    let mut errors = Vec::new();
    for (setting, in_desk, at_exchange) in [("base", &desk.base, base), ("quote", &desk.quote, quote)] {
        if in_desk.as_str() != at_exchange {
            let id = &venue.id;
            errors.push(format!(
                "venues.{id}.symbols.{symbol}.{setting}: is {in_desk}, but the exchange calls it {at_exchange}"
            ));
        }
    }
    errors
}
