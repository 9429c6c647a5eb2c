//! `/api/v1/venues`: symbol rules and checks, for which the node that answers asks the exchanges in its own
//! file.
//!
//! Both change nothing, but use request weight that trading needs. So they take POST: a web page cannot send
//! them with a link.

use axum::extract::State;
use tenure_json::venue::{ListedSymbol, SymbolSelection, VenueCheck, VenueSelection};
use tonic::{Request, Status};
use wire::{Reason, reason_of, v1};

use crate::input::{Name, OptionalBody};
use crate::refusal::Refusal;
use crate::reply::List;
use crate::services::Venues;

pub(crate) async fn symbols(
    State(venues): State<Venues>,
    Name(venue): Name,
    OptionalBody(SymbolSelection { symbols }): OptionalBody<SymbolSelection>,
) -> Result<List<ListedSymbol>, Refusal> {
    let request = v1::SymbolsRequest { venue, symbols };
    let listed = venues.symbols(Request::new(request)).await.map_err(refusal)?.into_inner();
    Ok(List::new(listed.header, listed.symbols))
}

/// Checks venues. The status is 200 even if checks fail; the body has the result of each.
pub(crate) async fn check(
    State(venues): State<Venues>,
    OptionalBody(VenueSelection { venue }): OptionalBody<VenueSelection>,
) -> Result<List<VenueCheck>, Refusal> {
    let request = v1::CheckVenueRequest { venue };
    let checked = venues.check(Request::new(request)).await.map_err(refusal)?.into_inner();
    Ok(List::new(checked.header, checked.findings))
}

/// Converts a refusal. Replaces the general advice, which is about the desk and its orders: these names come
/// from the node's config file.
fn refusal(refused: Status) -> Refusal {
    let next = match reason_of(&refused) {
        Some(Reason::UnknownName) => "correct the name, or the node's config file",
        Some(Reason::Refused) => "POST /api/v1/venues/check",
        Some(Reason::BreakerOpen) => "wait until the pause has passed; GET /api/v1/breakers",
        _ => return refused.into(),
    };
    Refusal::from(refused).with_next(next)
}
