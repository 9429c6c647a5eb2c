//! Rights to accounts, for `tenure.v1.AccountService`. A finding of a foreign account looks like one that
//! does not exist.

use access::Caller;
use domain::access::Subject;
use tonic::{Request, Response, Status};
use wire::v1::{self, account_service_server::AccountService};

use super::guard::{Guarded, guarded};
use crate::account::unknown_finding;

guarded! {
    AccountService {
        adjust_position(AdjustPositionRequest, signs reason) -> AdjustPositionResponse = |guard, request| guard.account(&request.account);
        acknowledge_lost_stop(AcknowledgeLostStopRequest, signs reason) -> PositionsResponse = |guard, request| guard.account(&request.account);
        verify(VerifyRequest, signs reason) -> VerifyResponse = |guard, request| guard.account(&request.account);
        assign(AssignRequest, signs reason) -> AssignResponse = |guard, request| guard.account(&request.account);
    }

    async fn positions(&self, request: Request<v1::PositionsRequest>) -> Result<Response<v1::PositionsResponse>, Status> {
        self.account(&request.get_ref().account)?;
        let mut shown = self.service.positions(request).await?;
        self.retain_own(&mut shown.get_mut().positions, |row| &row.account);
        Ok(shown)
    }

    async fn balances(&self, request: Request<v1::BalancesRequest>) -> Result<Response<v1::BalancesResponse>, Status> {
        self.account(&request.get_ref().account)?;
        let mut shown = self.service.balances(request).await?;
        let v1::BalancesResponse { header: _, balances, findings, transfers, margins } = shown.get_mut();
        self.retain_own(balances, |row| &row.account);
        self.retain_own(findings, |row| &row.account);
        self.retain_own(transfers, |row| &row.account);
        self.retain_own(margins, |row| &row.account);
        Ok(shown)
    }

    async fn accept_finding(
        &self,
        request: Request<v1::AcceptFindingRequest>,
    ) -> Result<Response<v1::AcceptFindingResponse>, Status> {
        let id = request.get_ref().id;

        // The request names no account, so the finding is looked up. The balances list all findings.
        if self.gate.has_limited_accounts(&Caller::current()) {
            let shown = self.service.balances(Request::new(v1::BalancesRequest::default())).await?.into_inner();
            let finding = shown.findings.iter().find(|finding| finding.id == id);
            let account = finding.and_then(|finding| finding.account.parse().ok());
            let account = account.ok_or_else(|| unknown_finding(id))?;
            self.check(Subject::Account(&account)).map_err(|_| unknown_finding(id))?;
        }

        let request = self.sign(request, |message| &mut message.reason);
        self.service.accept_finding(request).await
    }

    async fn report(
        &self,
        request: Request<v1::ReconciliationRequest>,
    ) -> Result<Response<v1::ReconciliationResponse>, Status> {
        self.account(&request.get_ref().account)?;
        let mut shown = self.service.report(request).await?;
        self.retain_own(&mut shown.get_mut().accounts, |row| &row.account);
        Ok(shown)
    }

    async fn journal(&self, request: Request<v1::JournalRequest>) -> Result<Response<v1::JournalResponse>, Status> {
        self.account(&request.get_ref().account)?;
        let mut shown = self.service.journal(request).await?;
        self.retain_own(&mut shown.get_mut().rows, |row| &row.account);
        Ok(shown)
    }

    async fn statement(&self, request: Request<v1::StatementRequest>) -> Result<Response<v1::StatementResponse>, Status> {
        self.account(&request.get_ref().account)?;
        self.service.statement(request).await
    }

    async fn overview(&self, request: Request<v1::OverviewRequest>) -> Result<Response<v1::OverviewResponse>, Status> {
        self.service.overview(self.with_sight(request)).await
    }

    async fn series(&self, request: Request<v1::SeriesRequest>) -> Result<Response<v1::SeriesResponse>, Status> {
        self.account(&request.get_ref().account)?;
        self.service.series(self.with_sight(request)).await
    }
}

impl<S> Guarded<S> {
    /// Passes the caller's scope to a service that sums accounts: foreign ones cannot be taken out of a sum
    /// afterwards.
    fn with_sight<T>(&self, mut request: Request<T>) -> Request<T> {
        request.extensions_mut().insert(self.gate.read_scope(&Caller::current()));
        request
    }

    /// Removes the rows of foreign accounts.
    fn retain_own<T>(&self, rows: &mut Vec<T>, account: impl Fn(&T) -> &String) {
        let read_scope = self.gate.read_scope(&Caller::current());
        rows.retain(|row| account(row).parse().is_ok_and(|account| read_scope.has_account(&account)));
    }
}
