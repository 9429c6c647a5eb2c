//! `tenure.v1.VenueService`: symbol rules and checks, for which this node asks the exchanges in its own file.
//!
//! This crate knows no exchange: the node passes in [`LocalVenues`]. Nothing is proposed and nothing is forwarded to the leader.

use std::collections::BTreeSet;
use std::sync::Arc;

use access::{Caller, Gate};
use consensus::Replica;
use domain::{AccountId, Symbol, VenueId};
use tonic::{Request, Response, Status};
use wire::v1::{self, venue_service_server::VenueService};

use crate::call::local_header;
use crate::cluster::LocalNode;
use crate::refusal::Reason;

/// Selects the accounts that a caller may check.
pub type AccountFilter = dyn Fn(&AccountId) -> bool + Send + Sync;

/// The exchanges in the file of a node.
#[tonic::async_trait]
pub trait LocalVenues: Send + Sync {
    /// Returns the rules of these symbols; without any, those of all symbols that are trading.
    async fn symbols(&self, venue: VenueId, names: BTreeSet<Symbol>)
    -> Result<Vec<v1::ListedSymbol>, Status>;

    /// Checks one venue or all, with their accounts.
    async fn check(
        &self,
        venue: Option<VenueId>,
        accounts: Box<AccountFilter>,
    ) -> Result<Vec<v1::VenueFinding>, Status>;
}

pub struct Venues {
    pub(crate) replica: Replica,
    pub(crate) gate: Gate,
    pub(crate) local: Arc<dyn LocalNode>,
}

#[tonic::async_trait]
impl VenueService for Venues {
    async fn symbols(
        &self,
        request: Request<v1::SymbolsRequest>,
    ) -> Result<Response<v1::SymbolsResponse>, Status> {
        let v1::SymbolsRequest { venue, symbols } = request.into_inner();
        let names = symbols.iter().map(|symbol| parse("symbols", symbol)).collect::<Result<_, _>>()?;
        let symbols = self.venues()?.symbols(parse("venue", &venue)?, names).await?;
        Ok(Response::new(v1::SymbolsResponse { header: Some(local_header(&self.replica)), symbols }))
    }

    async fn check(
        &self,
        request: Request<v1::CheckVenueRequest>,
    ) -> Result<Response<v1::CheckVenueResponse>, Status> {
        let venue = request.into_inner().venue.map(|venue| parse("venue", &venue)).transpose()?;
        let sight = self.gate.sight(&Caller::current());
        let findings =
            self.venues()?.check(venue, Box::new(move |account| sight.has_account(account))).await?;
        Ok(Response::new(v1::CheckVenueResponse { header: Some(local_header(&self.replica)), findings }))
    }
}

impl Venues {
    fn venues(&self) -> Result<&dyn LocalVenues, Status> {
        self.local.venues().ok_or_else(|| Reason::UnknownName.status("this node has no venues"))
    }
}

fn parse<T: std::str::FromStr<Err: std::fmt::Display>>(field: &str, name: &str) -> Result<T, Status> {
    name.parse().map_err(|error| Reason::Invalid.status(format!("{field}: {error}")))
}
