//! Rights to the desk, for `tenure.v1.ConfigService`. Switches of one account need a right to it; all others,
//! and the audit history, need a right to all accounts.

use access::Caller;
use domain::access::Subject;
use tonic::{Request, Response, Status};
use wire::v1::{self, config_service_server::ConfigService};

use super::guard::{Guarded, guarded};

guarded! {
    ConfigService {
        apply(ApplyRequest, signs reason) -> ApplyResponse = |_, _| Ok(());
        stop(StopRequest, signs reason) -> StopResponse = |guard, request| guard.switch(request.subject.as_ref());
        set_kill_switch(SetKillSwitchRequest, signs reason) -> SetKillSwitchResponse = |guard, request| guard.switch(request.subject.as_ref());
        plan_flatten(PlanFlattenRequest) -> PlanFlattenResponse = |guard, request| guard.switch(request.subject.as_ref());
        set_mode(SetModeRequest, signs reason) -> SetModeResponse = |guard, request| guard.switch(request.subject.as_ref());
        set_breaker(SetBreakerRequest, signs reason) -> SetBreakerResponse = |guard, _| guard.switch(None);
        set_day(SetDayRequest, signs reason) -> SetDayResponse = |guard, _| guard.switch(None);
        audits(AuditsRequest) -> AuditsResponse = |guard, _| {
            guard.check(Subject::AllLeases)?;
            guard.check(Subject::AllAccounts)
        };
    }

    async fn resume(&self, request: Request<v1::ResumeRequest>) -> Result<Response<v1::ResumeResponse>, Status> {
        self.switch(request.get_ref().subject.as_ref())?;
        let mut resumed = self.service.resume(self.sign(request, |request| &mut request.reason)).await?;

        let v1::ResumeResponse { kill_switches, modes, .. } = resumed.get_mut();
        retain_visible(&self.gate.read_scope(&Caller::current()), &self.replica, [kill_switches, modes]);
        Ok(resumed)
    }

    async fn show(&self, request: Request<v1::ShowRequest>) -> Result<Response<v1::ShowResponse>, Status> {
        // A caller with limited accounts sees only those, and the strategies that trade on them.
        let mut shown = self.service.show(request).await?;
        let read_scope = self.gate.read_scope(&Caller::current());
        if let Some(desk) = &mut shown.get_mut().configuration
            && !read_scope.has_all_accounts()
        {
            let is_own = |account: &str| account.parse().is_ok_and(|account| read_scope.has_account(&account));
            desk.accounts.retain(|account| is_own(&account.id));
            for strategy in &mut desk.strategies {
                strategy.accounts.retain(|account| is_own(account));
            }
            desk.strategies.retain(|strategy| !strategy.accounts.is_empty());
        }
        Ok(shown)
    }

    async fn switches(
        &self,
        request: Request<v1::SwitchesRequest>,
    ) -> Result<Response<v1::SwitchesResponse>, Status> {
        let mut shown = self.service.switches(request).await?;
        let v1::SwitchesResponse { kill_switches, modes, .. } = shown.get_mut();
        retain_visible(&self.gate.read_scope(&Caller::current()), &self.replica, [kill_switches, modes]);
        Ok(shown)
    }
}

impl<S> Guarded<S> {
    /// Checks the right to set a switch. Without an account it can stop any account.
    fn switch(&self, subject: Option<&v1::Subject>) -> Result<(), Status> {
        match subject.filter(|subject| subject.scope() == v1::Scope::Account) {
            Some(subject) => self.account(&subject.name),
            None => self.check(Subject::AllAccounts),
        }
    }
}

/// Removes the switches of foreign accounts, of strategies that trade only on those, and of traders, which
/// may belong to one.
pub(super) fn retain_visible<const N: usize>(
    read_scope: &access::ReadScope,
    replica: &consensus::Replica,
    switches: [&mut Vec<v1::Switch>; N],
) {
    if read_scope.has_all_accounts() {
        return;
    }

    let is_visible = |switch: &v1::Switch| {
        let subject = switch.subject.clone().unwrap_or_default();
        match subject.scope() {
            v1::Scope::All | v1::Scope::Venue | v1::Scope::Symbol => true,
            v1::Scope::Account => subject.name.parse().is_ok_and(|account| read_scope.has_account(&account)),
            v1::Scope::Strategy => subject.name.parse().is_ok_and(|id| {
                let state = replica.local();
                let strategy = state.trading().configuration.strategy(&id);
                strategy.is_some_and(|strategy| {
                    strategy.accounts.iter().any(|account| read_scope.has_account(account))
                })
            }),
            v1::Scope::Trader | v1::Scope::Unspecified => false,
        }
    };

    for list in switches {
        list.retain(is_visible);

        // The mass cancel of a scope wider than one account also counts the orders of foreign accounts.
        for switch in list.iter_mut() {
            let is_wider =
                switch.subject.as_ref().is_none_or(|subject| subject.scope() != v1::Scope::Account);
            if is_wider {
                switch.mass_cancel = None;
                switch.entries = None;
            }
        }
    }
}
