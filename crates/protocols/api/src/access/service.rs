//! `tenure.v1.AccessService`: shows and changes users, their rights and their access tokens.
//!
//! Secrets never reach it: clients send hashes. Each change is written to the audit history with the rights
//! before and after it.

use access::{Caller, Gate, WouldBeRefused, password};
use consensus::{ChainCheck, Replica};
use domain::access::{DEFAULT_USER, Issuer};
use domain::{
    Access, AccessAction, AccessAnswer, AccessToken, Action, Answer, Audit, Credential, Role, Serial,
    UserName,
};
use tonic::{Request, Response, Status};
use wire::Method;
use wire::v1::{self, access_service_server::AccessService};

use super::request::{self, show_tokens, show_user, token_hash};
use crate::call::{header, local_header, propose, read_state, reused_request_id};
use crate::cluster::WallClock;
use crate::faults::RequestErrors;
use crate::refusal::{Reason, from_archive, from_read};
use crate::write_id::WriteId;

#[derive(Clone)]
pub struct AccessControl {
    replica: Replica,
    gate: Gate,
    wall_ms: WallClock,
}

impl AccessControl {
    pub fn new(replica: Replica, gate: Gate, wall_ms: WallClock) -> Self {
        Self { replica, gate, wall_ms }
    }

    async fn read<T>(&self, show: impl FnOnce(&Access) -> T) -> Result<(v1::ReplyHeader, T), Status> {
        let reading = self.replica.read().await.map_err(from_read)?;
        Ok(read_state(&self.replica, &reading, |state, _| show(state.access())))
    }

    /// Executes a command. Returns its answer, or a rejection as an error, once this node has applied it: the
    /// caller's next request may log in with a new token.
    async fn execute(
        &self,
        id: &WriteId,
        action: AccessAction,
    ) -> Result<(v1::ReplyHeader, AccessAnswer), Status> {
        let outcome = propose(&self.replica, id, Action::Access(Box::new(action))).await?;

        // A read waits until this node has applied the command. The outcome holds even if the quorum is lost
        // now.
        let _ = self.replica.read().await;

        let header = header(&self.replica, &outcome);
        // An answer of another kind is that of an earlier request under the same `request_id`.
        let Answer::Access(answer) = outcome.answer else { return Err(reused_request_id()) };
        match answer {
            AccessAnswer::Changed(_) | AccessAnswer::Issued(_) => Ok((header, answer)),
            AccessAnswer::Exists => Err(user_exists()),
            AccessAnswer::Unknown => Err(Reason::UnknownUser.status("there is no such user or access token")),
            AccessAnswer::NoAdmin => {
                Err(Reason::Refused
                    .status("the cluster needs an admin; give another user the role admin first"))
            }
            AccessAnswer::Full => Err(Reason::Full.status(
                "a limit of users, tokens or scopes is reached; remove some that are not used any more",
            )),
        }
    }

    /// Executes a command, and returns whether it changed anything.
    async fn change(&self, id: &WriteId, action: AccessAction) -> Result<(v1::ReplyHeader, bool), Status> {
        match self.execute(id, action).await? {
            (header, AccessAnswer::Changed(changed)) => Ok((header, changed)),
            _ => Err(reused_request_id()),
        }
    }

    /// Returns the audit record, with the proven identity of the caller, or its address. `apply` fills in the
    /// subject.
    fn audit(&self, action: &str, reason: Option<v1::Reason>) -> Box<Audit> {
        let v1::Reason { actor, text } = reason.unwrap_or_default();
        let actor = Caller::current().author(actor);
        let wall_ms = (self.wall_ms)();
        let action = action.to_owned();
        Box::new(Audit { wall_ms, actor, action, subject: String::new(), reason: text })
    }

    /// Returns the caller as the issuer of a token; `None` without a login.
    fn issuer(&self) -> Option<Issuer> {
        self.gate.access().issuer(&Caller::current().login?.user)
    }

    /// Returns the valid tokens that a removed user has issued for others. `removed` is that user as an
    /// issuer. A repeated request finds it gone, and gets the tokens of every user who had the name.
    fn tokens_issued_by(&self, name: &UserName, removed: Option<&Issuer>) -> Vec<v1::AccessToken> {
        let now_ms = (self.wall_ms)();
        let is_removed_user =
            |issuer: &Issuer| removed.map_or(issuer.user == *name, |removed| removed == issuer);
        let is_left = |token: &AccessToken| {
            token.issuer.as_ref().is_some_and(is_removed_user)
                && token.user != *name
                && !token.is_expired(now_ms)
        };

        let access = self.replica.local().access().clone();
        show_tokens(&access, is_left)
    }
}

fn name(name: &str) -> Result<UserName, Status> {
    let mut faults = RequestErrors::default();
    let name = faults.parse("user", name);
    faults.into_result(Reason::Invalid)?;
    Ok(name.expect("the request has no errors"))
}

fn show_refusal(refusal: WouldBeRefused) -> v1::WouldBeRefused {
    let WouldBeRefused { user, address, request, reason, count, last_ms } = refusal;
    v1::WouldBeRefused {
        user: user.map(|user| user.to_string()).unwrap_or_default(),
        address: address.map(|address| address.to_string()).unwrap_or_default(),
        call: request,
        reason,
        count,
        last_ms,
    }
}

#[tonic::async_trait]
impl AccessService for AccessControl {
    async fn who_am_i(&self, _: Request<v1::WhoAmIRequest>) -> Result<Response<v1::WhoAmIResponse>, Status> {
        let caller = Caller::current();
        let access = self.gate.access();

        // The user may have been removed since the login.
        let login = caller.login.filter(|login| access.users.contains_key(&login.user));
        Ok(Response::new(v1::WhoAmIResponse {
            header: Some(local_header(&self.replica)),
            user: login.as_ref().map(|login| show_user(&access, &login.user, &access.users[&login.user])),
            proof: login.map(|login| login.proof.to_string()).unwrap_or_default(),
            enforced: access.enforced,
        }))
    }

    async fn list_users(
        &self,
        _: Request<v1::ListUsersRequest>,
    ) -> Result<Response<v1::ListUsersResponse>, Status> {
        let show = |access: &Access| {
            let users = access.users.iter().map(|(name, user)| show_user(access, name, user));
            (users.collect(), access.enforced)
        };
        let (header, (users, enforced)) = self.read(show).await?;
        Ok(Response::new(v1::ListUsersResponse { header: Some(header), users, enforced }))
    }

    async fn add_user(
        &self,
        request: Request<v1::AddUserRequest>,
    ) -> Result<Response<v1::AddUserResponse>, Status> {
        let id = WriteId::of(Method::AccessAddUser, &request);
        let v1::AddUserRequest { user, reason, request_id: _ } = request.into_inner();
        let mut faults = RequestErrors::default();
        let user = request::user(user, &mut faults);
        faults.into_result(Reason::Invalid)?;
        let (user, rights) = user.expect("the request has no errors");

        // The log would replace a client of this name, and delete its tokens.
        if user.as_str() == DEFAULT_USER {
            let (_, present) =
                self.read(|access| access.users.get(&user).map(|old| old.rights.clone())).await?;
            if present.is_some_and(|present| present != rights) {
                return Err(user_exists());
            }
        }

        let action = AccessAction::AddUser { user, rights, audit: self.audit("user add", reason) };
        let (header, _) = self.change(&id, action).await?;
        Ok(Response::new(v1::AddUserResponse { header: Some(header) }))
    }

    async fn change_rights(
        &self,
        request: Request<v1::ChangeRightsRequest>,
    ) -> Result<Response<v1::ChangeRightsResponse>, Status> {
        let id = WriteId::of(Method::AccessChangeRights, &request);
        let mut request = request.into_inner();
        let mut faults = RequestErrors::default();
        let change = request::change(&mut request, &mut faults);
        faults.into_result(Reason::Invalid)?;
        let user = name(&request.user)?;

        let (_, present) = self.read(|access| access.users.get(&user).map(|user| user.rights.role)).await?;
        if let Some(role) = change.role.or(present) {
            let mut faults = RequestErrors::default();
            request::check_scope_holds(
                role,
                &change.granted_leases,
                &change.granted_accounts,
                "granted",
                &mut faults,
            );
            faults.into_result(Reason::Invalid)?;
        }

        let audit = self.audit("user rights", request.reason);
        let action = AccessAction::ChangeRights { user, change, audit };
        let (header, changed) = self.change(&id, action).await?;
        Ok(Response::new(v1::ChangeRightsResponse { header: Some(header), changed }))
    }

    async fn remove_user(
        &self,
        request: Request<v1::RemoveUserRequest>,
    ) -> Result<Response<v1::RemoveUserResponse>, Status> {
        let id = WriteId::of(Method::AccessRemoveUser, &request);
        let v1::RemoveUserRequest { user, reason, request_id: _ } = request.into_inner();
        let user = name(&user)?;
        let (_, removed) = self.read(|access| access.issuer(&user)).await?;

        let action =
            AccessAction::RemoveUser { user: user.clone(), audit: self.audit("user remove", reason) };
        let (header, _) = self.change(&id, action).await?;

        // Listed after the removal, so that the list has a token that the user issued at the last moment.
        let issued_tokens = self.tokens_issued_by(&user, removed.as_ref());
        Ok(Response::new(v1::RemoveUserResponse { header: Some(header), issued_tokens }))
    }

    async fn set_password(
        &self,
        request: Request<v1::SetPasswordRequest>,
    ) -> Result<Response<v1::SetPasswordResponse>, Status> {
        let id = WriteId::of(Method::AccessSetPassword, &request);
        let v1::SetPasswordRequest { user, password_hash, reason, request_id: _ } = request.into_inner();

        // An empty hash removes the password.
        let hash = if password_hash.is_empty() {
            None
        } else {
            let parsed = password::parse_hash(&password_hash);
            Some(parsed.map_err(|error| Reason::Invalid.status(format!("password_hash: {error}")))?)
        };

        let credential = Credential::Password(hash);
        let audit = self.audit("user password", reason);
        let action = AccessAction::SetCredential { user: name(&user)?, credential, audit };
        let (header, _) = self.change(&id, action).await?;
        Ok(Response::new(v1::SetPasswordResponse { header: Some(header) }))
    }

    async fn list_tokens(
        &self,
        _: Request<v1::ListTokensRequest>,
    ) -> Result<Response<v1::ListTokensResponse>, Status> {
        let (header, tokens) = self.read(|access| show_tokens(access, |_| true)).await?;
        Ok(Response::new(v1::ListTokensResponse { header: Some(header), tokens }))
    }

    async fn issue_token(
        &self,
        request: Request<v1::IssueTokenRequest>,
    ) -> Result<Response<v1::IssueTokenResponse>, Status> {
        let id = WriteId::of(Method::AccessIssueToken, &request);
        let v1::IssueTokenRequest { user, hash, expires_ms, reason, request_id: _ } = request.into_inner();
        let mut faults = RequestErrors::default();
        let hash = token_hash(&hash, &mut faults);
        if expires_ms.is_some_and(|end| end <= (self.wall_ms)()) {
            faults.add_error("expires_ms", "is in the past");
        }
        faults.into_result(Reason::Invalid)?;

        let credential = Credential::Token { hash, expires_ms, issuer: self.issuer() };
        let audit = self.audit("token issue", reason);
        let action = AccessAction::SetCredential { user: name(&user)?, credential, audit };

        // The state answers `Full` both for a full table and for a hash that it already has.
        let name_duplicate = |refusal: Status| match wire::reason_of(&refusal) {
            Some(Reason::Full) if self.replica.local().access().tokens.contains_key(&hash) => {
                Reason::Refused.status("a token with this hash exists already; create a new token")
            }
            _ => refusal,
        };
        match self.execute(&id, action).await.map_err(name_duplicate)? {
            (header, AccessAnswer::Issued(id)) => {
                Ok(Response::new(v1::IssueTokenResponse { header: Some(header), id: id.0 }))
            }
            _ => Err(reused_request_id()),
        }
    }

    async fn revoke_token(
        &self,
        request: Request<v1::RevokeTokenRequest>,
    ) -> Result<Response<v1::RevokeTokenResponse>, Status> {
        let id = WriteId::of(Method::AccessRevokeToken, &request);
        let v1::RevokeTokenRequest { id: token, reason, request_id: _ } = request.into_inner();
        let action =
            AccessAction::RevokeToken { id: Serial(token), audit: self.audit("token revoke", reason) };
        let (header, _) = self.change(&id, action).await?;
        Ok(Response::new(v1::RevokeTokenResponse { header: Some(header) }))
    }

    async fn enforce(
        &self,
        request: Request<v1::EnforceRequest>,
    ) -> Result<Response<v1::EnforceResponse>, Status> {
        let id = WriteId::of(Method::AccessEnforce, &request);
        let v1::EnforceRequest { enforced, reason, request_id: _ } = request.into_inner();

        // The caller must prove that an admin's login works. Otherwise the desk could lock itself out.
        if self.gate.has_users() && self.gate.role(&Caller::current()) != Some(Role::Admin) {
            return Err(Reason::LoginRequired.status(
                "log in as an admin in this very command, so that you are not locked out: set TENURE_TOKEN",
            ));
        }

        let action = AccessAction::Enforce { enforced, audit: self.audit("user enforce", reason) };
        let (header, changed) = self.change(&id, action).await?;
        Ok(Response::new(v1::EnforceResponse { header: Some(header), changed }))
    }

    async fn verify_audits(
        &self,
        _: Request<v1::VerifyAuditsRequest>,
    ) -> Result<Response<v1::VerifyAuditsResponse>, Status> {
        // The read ensures that the check covers every acknowledged record.
        let (header, ()) = self.read(|_| ()).await?;
        let check = self.replica.archive().check_chain().await.map_err(|error| from_archive(&error))?;
        let ChainCheck { files, records, broken } = check;
        let header = Some(header);
        Ok(Response::new(v1::VerifyAuditsResponse { header, files, records, broken_file: broken }))
    }

    async fn dry_run(&self, _: Request<v1::DryRunRequest>) -> Result<Response<v1::DryRunResponse>, Status> {
        let (refusals, truncated) = self.gate.dry_run();
        let refusals = refusals.into_iter().map(show_refusal).collect();
        let header = Some(local_header(&self.replica));
        Ok(Response::new(v1::DryRunResponse { header, refusals, truncated }))
    }
}

fn user_exists() -> Status {
    Reason::Refused.status("there is a user of this name already")
}
