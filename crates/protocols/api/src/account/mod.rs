//! `tenure.v1.AccountService`: positions, balances, findings, the reconciliation report, the journal with its
//! statements, and the trader's overview.
//!
//! `position`, `balance`, `finding`, `report`, `journal`, `statement`, `assignment`, `overview` and `series`
//! build the answers. An assignment reads its `selection`, the overview reads `figures` and `limit_use`, and
//! `sampler` records the figures for the series. A change needs a reason, and is recorded in the audit
//! history.
//!
//! An answer of an unexpected kind is that of an earlier request under the same `request_id`.

use std::collections::BTreeSet;

use access::ReadScope;
use consensus::Replica;
use consensus::archive::JournalExtent;
use domain::trading::command::{TradingAction, TradingAnswer};
use domain::trading::journal::command::Selection;
use domain::trading::journal::{Books, JournalAction};
use domain::trading::{PositionKey, SwitchResult};
use domain::{AccountId, Audit, Serial, State};
use tonic::{Request, Response, Status};
use wire::Method;
use wire::v1::{self, account_service_server::AccountService};

use self::selection::{Search, Selected};
use crate::call::{has_applied, local_header, propose_trading, read_state, reused_request_id};
use crate::cluster::WallClock;
use crate::faults::RequestErrors;
use crate::refusal::{Reason, from_read, unknown_name};
use crate::risk::named;
use crate::write_id::WriteId;

pub(crate) mod assignment;
mod balance;
mod figures;
pub(crate) mod finding;
mod journal;
mod limit_use;
mod overview;
pub(crate) mod position;
mod report;
mod sampler;
mod selection;
mod series;
mod statement;

pub use sampler::Sampler;

#[derive(Clone)]
pub struct Accounts {
    replica: Replica,
    wall_ms: WallClock,
}

impl Accounts {
    /// Creates the service. `wall_ms` is the clock for audit records.
    pub fn new(replica: Replica, wall_ms: WallClock) -> Self {
        Self { replica, wall_ms }
    }

    /// Reads the state after a quorum round. `show` also gets the leader's term.
    async fn read<T>(
        &self,
        show: impl FnOnce(&State, u64) -> Result<T, Status>,
    ) -> Result<(Option<v1::ReplyHeader>, T), Status> {
        let reading = self.replica.read().await.map_err(from_read)?;
        let (header, shown) = read_state(&self.replica, &reading, |state, _| show(state, reading.term));
        Ok((Some(header), shown?))
    }

    /// Reads the trades that these orders have in a position.
    async fn select(&self, position: PositionKey, order_ids: &[u64]) -> Result<Selected, Status> {
        let (_, search) = self.read(|state, _| Ok(Search::new(state, position, order_ids))).await?;
        search.run(&self.replica).await
    }

    /// Returns the audit record of a change. Refuses a change without a reason.
    fn audit(&self, action: &str, subject: String, reason: Option<v1::Reason>) -> Result<Box<Audit>, Status> {
        let v1::Reason { actor, text } = reason.unwrap_or_default();
        if text.trim().is_empty() {
            return Err(Reason::Invalid.status("reason: missing; say why, for the audit history"));
        }
        Ok(Box::new(Audit { wall_ms: (self.wall_ms)(), actor, action: action.into(), subject, reason: text }))
    }
}

/// Parses the filter for an account.
fn account_filter(name: &str) -> Result<Option<AccountId>, Status> {
    let mut faults = RequestErrors::default();
    let account = faults.filter("account", name);
    faults.into_result(Reason::Invalid).map(|()| account)
}

/// Returns the accounts that the leader reconciles: all, or the wanted one.
fn followed<'a>(state: &'a State, wanted: Option<&AccountId>) -> Result<Vec<&'a AccountId>, Status> {
    let configuration = &state.trading().configuration;
    let Some(id) = wanted else {
        let reconciled = configuration.accounts().filter(|account| account.is_followed());
        return Ok(reconciled.map(|account| &account.id).collect());
    };
    match configuration.account(id) {
        Some(account) if account.is_followed() => Ok(vec![&account.id]),
        Some(_) => Err(Reason::Refused
            .status(format!("account {id} is direct and not watched: set watch = true in the desk file"))),
        None => Err(unknown_name("account", id)),
    }
}

/// Returns the books of an account, or the reason why it has none.
fn books_of<'a>(state: &'a State, account: &AccountId) -> Result<&'a Books, Status> {
    followed(state, Some(account))?;
    state.trading().books().journal_of(account).ok_or_else(|| {
        let message = format!("account {account} has no journal before its first comparison with its exchange; see tenure status");
        Reason::Refused.status(message)
    })
}

fn just_changed() -> Status {
    Reason::Refused.status("the desk has just changed; try again")
}

/// Returns the caller's scope, which the check of its permissions has added to the request.
fn read_scope_of<T>(request: &Request<T>) -> ReadScope {
    request.extensions().get().cloned().unwrap_or(ReadScope::Nothing)
}

pub(crate) fn unknown_finding(id: u64) -> Status {
    Reason::NotFound
        .status(format!("there is no finding {id}: it has ended, or its amount and its id have changed"))
}

#[tonic::async_trait]
impl AccountService for Accounts {
    async fn positions(
        &self,
        request: Request<v1::PositionsRequest>,
    ) -> Result<Response<v1::PositionsResponse>, Status> {
        let filter = position::Filter::try_from(request.get_ref())?;
        let list =
            |state: &State| filter.list(state).map(|positions| position::all_to_wire(state, positions));
        if !request.get_ref().last_known {
            let (header, positions) = self.read(|state, _| list(state)).await?;
            return Ok(Response::new(v1::PositionsResponse { header, positions, age_ms: None }));
        }

        let header = Some(local_header(&self.replica));
        let state = self.replica.local();
        let age_ms = state.wall_ms().map(|applied_ms| (self.wall_ms)().abs_diff(applied_ms));
        Ok(Response::new(v1::PositionsResponse { header, positions: list(&state)?, age_ms }))
    }

    async fn adjust_position(
        &self,
        request: Request<v1::AdjustPositionRequest>,
    ) -> Result<Response<v1::AdjustPositionResponse>, Status> {
        let id = WriteId::of(Method::AccountAdjustPosition, &request);
        let request = request.into_inner();
        let (adjustment, key) = position::adjustment(&request)?;
        let audit = self.audit("position adjust", position::audit_subject(&adjustment), request.reason)?;
        self.read(|state, _| position::check(state, &adjustment)).await?;

        let action =
            TradingAction::AdjustPosition { adjustment: adjustment.clone(), key: key.clone(), audit };
        let (header, answer) = propose_trading(&self.replica, &id, action).await?;

        // The reply shows the positions from the local state, which should have the adjustment by then.
        has_applied(&self.replica, Serial(header.serial)).await;
        let state = self.replica.local();
        let positions = position::in_symbol(&state, &adjustment.account, &adjustment.symbol);
        match answer {
            TradingAnswer::Switched(_) => {
                let positions = position::all_to_wire(&state, positions);
                Ok(Response::new(v1::AdjustPositionResponse { header: Some(header), positions }))
            }
            TradingAnswer::Stale => {
                let taken_key = key.and_then(|key| position::taken_key(&state, &key, &adjustment));
                Err(taken_key.unwrap_or_else(|| position::not_held(&adjustment, &positions)))
            }
            TradingAnswer::Unknown => {
                Err(Reason::UnknownName.status("the account or the strategy was just removed"))
            }
            _ => Err(reused_request_id()),
        }
    }

    async fn acknowledge_lost_stop(
        &self,
        request: Request<v1::AcknowledgeLostStopRequest>,
    ) -> Result<Response<v1::PositionsResponse>, Status> {
        let id = WriteId::of(Method::AccountAcknowledgeLostStop, &request);
        let request = request.into_inner();
        let key = position::acknowledged(&request)?;
        let audit = self.audit("position acknowledge", named(&key), request.reason)?;

        let action = TradingAction::AcknowledgeLostStop { position: key.clone(), audit };
        let (header, answer) = propose_trading(&self.replica, &id, action).await?;
        has_applied(&self.replica, Serial(header.serial)).await;

        match answer {
            TradingAnswer::Switched(SwitchResult::Changed) => {
                let state = self.replica.local();
                let positions =
                    position::all_to_wire(&state, position::in_symbol(&state, &key.account, &key.symbol));
                Ok(Response::new(v1::PositionsResponse { header: Some(header), positions, age_ms: None }))
            }
            TradingAnswer::Unknown => Err(Reason::NotFound
                .status(format!("{} has no lost stop; in hedge mode, name the position side", named(&key)))),
            _ => Err(reused_request_id()),
        }
    }

    async fn balances(
        &self,
        request: Request<v1::BalancesRequest>,
    ) -> Result<Response<v1::BalancesResponse>, Status> {
        let account = account_filter(&request.get_ref().account)?;
        let (header, shown) = self
            .read(|state, _| {
                Ok(balance::list(state.trading(), &followed(state, account.as_ref())?, (self.wall_ms)()))
            })
            .await?;
        Ok(Response::new(v1::BalancesResponse { header, ..shown }))
    }

    async fn accept_finding(
        &self,
        request: Request<v1::AcceptFindingRequest>,
    ) -> Result<Response<v1::AcceptFindingResponse>, Status> {
        let id = WriteId::of(Method::AccountAcceptFinding, &request);
        let v1::AcceptFindingRequest { id: finding, reason, request_id: _ } = request.into_inner();
        let audit = self.audit("reconcile accept", String::new(), reason)?;
        self.read(|state, _| finding::require_current(state, Serial(finding))).await?;

        let accept = TradingAction::AcceptFinding { id: Serial(finding), audit };
        let (header, answer) = propose_trading(&self.replica, &id, accept).await?;
        has_applied(&self.replica, Serial(header.serial)).await;

        match answer {
            TradingAnswer::Switched(SwitchResult::Changed) => {
                Ok(Response::new(v1::AcceptFindingResponse { header: Some(header) }))
            }
            TradingAnswer::Unknown => Err(unknown_finding(finding)),
            _ => Err(reused_request_id()),
        }
    }

    async fn report(
        &self,
        request: Request<v1::ReconciliationRequest>,
    ) -> Result<Response<v1::ReconciliationResponse>, Status> {
        let account = account_filter(&request.get_ref().account)?;
        let reports = |state: &State, term| {
            Ok(report::of(state, term, (self.wall_ms)(), &followed(state, account.as_ref())?))
        };
        let (header, accounts) = self.read(reports).await?;
        Ok(Response::new(v1::ReconciliationResponse { header, accounts }))
    }

    async fn journal(
        &self,
        request: Request<v1::JournalRequest>,
    ) -> Result<Response<v1::JournalResponse>, Status> {
        let page = journal::Page::of(request.get_ref())?;
        let extent_of = |state: &State, _| {
            followed(state, page.account.as_ref())?;
            Ok(JournalExtent::of(state))
        };
        let (header, extent) = self.read(extent_of).await?;
        Ok(Response::new(v1::JournalResponse { header, ..page.read(self.replica.archive(), &extent).await? }))
    }

    async fn statement(
        &self,
        request: Request<v1::StatementRequest>,
    ) -> Result<Response<v1::StatementResponse>, Status> {
        let (header, request) =
            self.read(|state, _| statement::Request::of(state, request.get_ref(), (self.wall_ms)())).await?;
        let statement = Some(request.answer(self.replica.archive()).await?);
        Ok(Response::new(v1::StatementResponse { header, statement }))
    }

    async fn verify(
        &self,
        request: Request<v1::VerifyRequest>,
    ) -> Result<Response<v1::VerifyResponse>, Status> {
        let id = WriteId::of(Method::AccountVerify, &request);
        let v1::VerifyRequest { account, from_ms, reason, request_id: _ } = request.into_inner();
        let account = account_filter(&account)?.ok_or_else(|| Reason::Invalid.status("account: missing"))?;

        if from_ms > Some((self.wall_ms)()) {
            return Err(Reason::Invalid.status("from: must not be after now"));
        }

        // A run changes nothing by the operator's word, so it needs no reason.
        let v1::Reason { actor, text } = reason.unwrap_or_default();
        let subject = format!("account {account}");
        let audit =
            Audit { wall_ms: (self.wall_ms)(), actor, action: "reconcile run".into(), subject, reason: text };
        let action = JournalAction::Run { from_ms, audit: Box::new(audit) };

        let (header, answer) =
            propose_trading(&self.replica, &id, TradingAction::Journal { account: account.clone(), action })
                .await?;
        match answer {
            TradingAnswer::Switched(_) => Ok(Response::new(v1::VerifyResponse { header: Some(header) })),
            TradingAnswer::Unknown => {
                Err(books_of(&self.replica.local(), &account).err().unwrap_or_else(just_changed))
            }
            _ => Err(reused_request_id()),
        }
    }

    async fn assign(
        &self,
        request: Request<v1::AssignRequest>,
    ) -> Result<Response<v1::AssignResponse>, Status> {
        let id = WriteId::of(Method::AccountAssign, &request);
        let request = request.into_inner();
        let (account, mut assignment) = assignment::parse(&request)?;
        let mut without_trades = BTreeSet::new();
        if !request.order_ids.is_empty() {
            let selected =
                self.select(assignment::source_of(&account, &assignment), &request.order_ids).await?;
            (assignment.selection, without_trades) = (Some(selected.selection), selected.without_trades);
        }

        let (header, preview) = self
            .read(|state, _| Ok(assignment::preview(state, &account, &assignment, &without_trades)))
            .await?;
        if request.dry_run {
            return Ok(Response::new(v1::AssignResponse { header, ..preview? }));
        }

        // The command is proposed even if the preview has failed, because a retry must get its first outcome.
        // It selects no trade then, so a new request changes nothing.
        if preview.is_err() {
            assignment.selection = Some(Selection { read_at: Serial(0), trades: Vec::new() });
        }

        let audit =
            self.audit("journal assign", assignment::audit_subject(&account, &assignment), request.reason)?;
        let action = JournalAction::Assign { assignment, audit };
        let (header, answer) =
            propose_trading(&self.replica, &id, TradingAction::Journal { account, action }).await?;
        match answer {
            TradingAnswer::Switched(_) => {
                Ok(Response::new(v1::AssignResponse { header: Some(header), ..preview.unwrap_or_default() }))
            }
            TradingAnswer::Stale | TradingAnswer::Unknown => {
                Err(preview.err().unwrap_or_else(assignment::outdated))
            }
            _ => Err(reused_request_id()),
        }
    }

    async fn overview(
        &self,
        request: Request<v1::OverviewRequest>,
    ) -> Result<Response<v1::OverviewResponse>, Status> {
        self.overview_in(&read_scope_of(&request)).await.map(Response::new)
    }

    async fn series(
        &self,
        request: Request<v1::SeriesRequest>,
    ) -> Result<Response<v1::SeriesResponse>, Status> {
        self.series_in(request.get_ref(), &read_scope_of(&request)).await.map(Response::new)
    }
}
