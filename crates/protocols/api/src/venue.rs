//! `tenure.v1.VenueService`: symbol rules, checks, settings, probes, relayed reads and added margin, for
//! which this node asks the exchanges in its own config file.
//!
//! This crate knows no exchange: the node passes in [`LocalVenues`], [`LeaderRelay`] and [`MarginSender`].
//! No call is forwarded to the leader, and only the audit records of `configure` and `margin` are proposed.
//!
//! A *probe* is a series of questions to a test exchange.

mod configure;
mod margin;

use std::collections::BTreeSet;
use std::sync::Arc;

use access::{Caller, Gate};
use consensus::Replica;
use domain::{AccountId, StrategyId, Symbol, VenueId};
use futures_util::stream::BoxStream;
use futures_util::{Stream, StreamExt};
use tonic::{Request, Response, Status, Streaming};
use wire::v1::probe_request::Probe;
use wire::v1::{self, venue_service_server::VenueService};

pub use self::configure::{FuturesAccount, SETTING_CHANGES_MAX, describe_difference};
pub use self::margin::{MarginOutcome, MarginSender};
use crate::access::Guarded;
use crate::call::local_header;
use crate::cluster::{LocalNode, WallClock};
use crate::refusal::Reason;

/// Selects the accounts that a caller may check.
pub type AccountFilter = dyn Fn(&AccountId) -> bool + Send + Sync;

/// The exchanges in the config file of a node.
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

    /// Returns each setting of the account that differs from the desk. Sets those to the desk's value that
    /// are `confirmed`.
    async fn configure(
        &self,
        account: FuturesAccount,
        confirmed: Vec<v1::SettingDifference>,
    ) -> Result<Vec<v1::SettingChange>, Status>;

    /// Describes the venue in a first answer. Unless it may be live, then answers each question about the
    /// account and the symbol.
    fn probe(&self, subject: ProbeSubject, questions: ProbeQuestions) -> Result<ProbeAnswers, Status>;
}

pub struct ProbeSubject {
    pub venue: VenueId,
    pub account: AccountId,
    pub symbol: Symbol,
}

pub type ProbeQuestions = BoxStream<'static, Result<v1::ProbeRequest, Status>>;
pub type ProbeAnswers = BoxStream<'static, Result<v1::ProbeResponse, Status>>;

/// Events in the exchange's JSON. `None` is a gap.
pub type BalanceEvents = BoxStream<'static, Option<String>>;

/// The reads and events that a node relays while it leads.
#[tonic::async_trait]
pub trait LeaderRelay: Send + Sync {
    /// Returns the exchange's answer, without a header.
    async fn read(
        &self,
        account: &AccountId,
        strategy: &StrategyId,
        request: v1::RelayRequest,
    ) -> Result<v1::RelayResponse, Status>;

    fn balance_events(&self, account: &AccountId) -> Result<BalanceEvents, Status>;
}

pub struct Venues {
    pub(crate) replica: Replica,
    pub(crate) gate: Gate,
    pub(crate) local: Arc<dyn LocalNode>,
    pub(crate) wall_ms: WallClock,
}

#[tonic::async_trait]
impl VenueService for Venues {
    type WatchBalancesStream = BoxStream<'static, Result<v1::WatchBalancesResponse, Status>>;
    type ProbeStream = ProbeAnswers;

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
        let read_scope = self.gate.read_scope(&Caller::current());
        let findings =
            self.venues()?.check(venue, Box::new(move |account| read_scope.has_account(account))).await?;
        Ok(Response::new(v1::CheckVenueResponse { header: Some(local_header(&self.replica)), findings }))
    }

    async fn configure(
        &self,
        request: Request<v1::ConfigureVenueRequest>,
    ) -> Result<Response<v1::ConfigureVenueResponse>, Status> {
        self.guard().account(&request.get_ref().account)?;
        let request = self.guard().sign(request, |request| &mut request.reason);
        let changes = self.change_settings(request.into_inner()).await?;
        Ok(Response::new(v1::ConfigureVenueResponse { header: Some(local_header(&self.replica)), changes }))
    }

    async fn relay(&self, request: Request<v1::RelayRequest>) -> Result<Response<v1::RelayResponse>, Status> {
        let request = request.into_inner();
        let account = parse("account", &request.account)?;
        let strategy = parse("strategy", &request.strategy)?;
        self.guard().account(&request.account)?;

        // The caller needs the permission for the strategy's lease. Otherwise it could use another strategy's
        // share of the rate limit, or invent strategies for more shares.
        self.guard().lease(&self.lease_of(&account, &strategy)?)?;

        let answer = self.leader()?.read(&account, &strategy, request).await?;
        Ok(Response::new(v1::RelayResponse { header: Some(local_header(&self.replica)), ..answer }))
    }

    async fn add_margin(
        &self,
        request: Request<v1::AddMarginRequest>,
    ) -> Result<Response<v1::AddMarginResponse>, Status> {
        let request = request.into_inner();
        self.guard().account(&request.account)?;
        self.guard().lease(&request.lease)?;
        self.send_margin(&request).await.map(Response::new)
    }

    async fn watch_balances(
        &self,
        request: Request<v1::WatchBalancesRequest>,
    ) -> Result<Response<Self::WatchBalancesStream>, Status> {
        let account: AccountId = parse("account", &request.get_ref().account)?;
        self.guard().account(account.as_str())?;
        let events =
            self.leader()?.balance_events(&account)?.map(|event| Ok(v1::WatchBalancesResponse { event }));
        Ok(Response::new(self.while_serving(account, events)))
    }

    async fn probe(
        &self,
        request: Request<Streaming<v1::ProbeRequest>>,
    ) -> Result<Response<Self::ProbeStream>, Status> {
        let mut questions = request.into_inner();
        let Some(v1::ProbeRequest { probe: Some(Probe::Open(open)) }) = questions.message().await? else {
            return Err(Reason::Invalid.status("probe: the first question must be `open`"));
        };
        let account: AccountId = parse("account", &open.account)?;
        self.guard().account(account.as_str())?;

        let venue = parse("venue", &open.venue)?;
        let symbol = parse("symbol", &open.symbol)?;
        let subject = ProbeSubject { venue, account: account.clone(), symbol };
        let answers = self.venues()?.probe(subject, questions.boxed())?;

        let replica = self.replica.clone();
        let answers = answers
            .map(move |answer| Ok(v1::ProbeResponse { header: Some(local_header(&replica)), ..answer? }));
        Ok(Response::new(self.while_serving(account, answers)))
    }
}

impl Venues {
    /// Ends a stream about an account when the caller loses its permission for it, or when this node drains:
    /// a node that stops waits for its open calls.
    fn while_serving<T: Send + 'static>(
        &self,
        account: AccountId,
        answers: impl Stream<Item = Result<T, Status>> + Send + 'static,
    ) -> BoxStream<'static, Result<T, Status>> {
        let replica = self.replica.clone();
        let mut role_watch = self.replica.watch_role();
        let draining = async move {
            while !replica.is_draining() {
                role_watch.changed().await;
            }
        };
        let is_allowed = move |gate: &Gate, caller: &Caller| gate.read_scope(caller).has_account(&account);
        self.guard().while_allowed(answers.take_until(draining), is_allowed)
    }

    /// Returns the checks of permissions. This service calls them itself, so they wrap nothing.
    fn guard(&self) -> Guarded<()> {
        Guarded::new((), self.gate.clone(), self.replica.clone())
    }

    fn leader(&self) -> Result<&dyn LeaderRelay, Status> {
        self.local.relay().ok_or_else(|| Reason::UnknownName.status("this node has no venues"))
    }

    /// Returns the lease of a strategy that trades on the account.
    fn lease_of(&self, account: &AccountId, strategy: &StrategyId) -> Result<String, Status> {
        let state = self.replica.local();
        match state.trading().configuration.strategy(strategy) {
            Some(settings) if settings.accounts.contains(account) => Ok(settings.lease.to_string()),
            _ => Err(Reason::UnknownName
                .status(format!("the desk has no strategy {strategy} on account {account}"))),
        }
    }

    fn venues(&self) -> Result<&dyn LocalVenues, Status> {
        self.local.venues().ok_or_else(|| Reason::UnknownName.status("this node has no venues"))
    }
}

fn parse<T: std::str::FromStr<Err: std::fmt::Display>>(field: &str, name: &str) -> Result<T, Status> {
    name.parse().map_err(|error| Reason::Invalid.status(format!("{field}: {error}")))
}
