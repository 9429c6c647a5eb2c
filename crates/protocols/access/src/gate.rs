//! [`Gate`]: decides whether a request may pass. One for each node; all edges share it.
//!
//! An edge first calls [`Gate::admit`] with the permission of a request, and then [`Gate::check`] for each
//! lease or account in it. Answers that list something are filtered with [`Gate::read_scope`]. While rights
//! are not enforced, everything passes, and what would be refused is counted. Without users nothing is
//! counted either.
//!
//! An *edge* is one of the servers for gRPC, HTTP and Redis.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use consensus::environment::Identity;
use consensus::{Environment, Replica};
use domain::access::{Subject, allows};
use domain::{
    Access, Action, Audit, Denial, Permission, ReservedKeys, Rights, Role, Serial, TokenHash, UserName,
};
use tokio::sync::watch;

use crate::limits::DENIED_NAME_BYTES_MAX;
use crate::password::{BlockingSpawner, PasswordCheck, Passwords, Verdict};
use crate::refusals::{Refusals, WouldBeRefused};
use crate::token_uses::{TokenUse, TokenUses};
use crate::{Caller, Endpoint, Login, Proof, ReadScope, table, token};

/// Writes a record to the audit history in the background.
type Recorder = Box<dyn Fn(Audit) + Send + Sync>;

type WallClock = Box<dyn Fn() -> i64 + Send + Sync>;

#[derive(Clone)]
pub struct Gate(Arc<Inner>);

struct Inner {
    access: watch::Receiver<Arc<Access>>,
    reserved_keys: watch::Receiver<Arc<ReservedKeys>>,
    wall_ms: WallClock,
    passwords: Passwords,
    refusals: Refusals,
    token_uses: TokenUses,
    record: Recorder,
    /// Endpoints that need no login.
    open: BTreeSet<Endpoint>,
}

/// Reason why a request may not pass.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refused {
    /// The client did not log in.
    LoginRequired,
    /// The user, its token or its password has been removed.
    LoginEnded,
    /// The request needs a cluster, and the login is only that of a first user at a node that has not joined
    /// one.
    NotJoined,
    Denied(Denial),
}

impl Refused {
    /// Returns the reason code that all ports answer with.
    pub fn reason(&self) -> wire::Reason {
        match self {
            Self::LoginRequired | Self::LoginEnded => wire::Reason::LoginRequired,
            Self::NotJoined => wire::Reason::NoQuorum,
            Self::Denied(_) => wire::Reason::AccessDenied,
        }
    }
}

impl fmt::Display for Refused {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::LoginRequired => {
                write!(
                    f,
                    "this needs a login: there is no access token, or it is unknown, revoked or expired"
                )
            }
            Self::LoginEnded => {
                write!(f, "the user, its password or its access token was removed or has expired")
            }
            Self::NotJoined => write!(f, "this node has not joined a cluster yet"),
            Self::Denied(denial) => denial.fmt(f),
        }
    }
}

impl fmt::Debug for Gate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Gate").field("enforced", &self.is_enforced()).finish_non_exhaustive()
    }
}

impl Default for Gate {
    /// Returns a gate without users, which lets every request pass. For listeners that need no users.
    fn default() -> Self {
        Access::default().into()
    }
}

impl From<Access> for Gate {
    /// Returns a gate for users that never change, with a clock that stands still. For tests.
    fn from(access: Access) -> Self {
        Self::fixed(access, Endpoint::open_by_default())
    }
}

impl Gate {
    /// Does the same as `from`, and only these endpoints need no login.
    pub fn fixed(access: Access, open: BTreeSet<Endpoint>) -> Self {
        let spawn_blocking: BlockingSpawner = Arc::new(|work| work());
        let access = watch::channel(Arc::new(access)).1;
        Self::with_parts(
            access,
            watch::channel(Arc::default()).1,
            Box::new(|| 0),
            [0; 32],
            spawn_blocking,
            Box::new(drop),
            open,
        )
    }

    /// Creates the gate of a node. The endpoints that are not `open` need a login.
    pub fn new(replica: &Replica, environment: &Environment, open: BTreeSet<Endpoint>) -> Self {
        // The key of the password cache.
        let random = environment.random.clone();
        let key: Vec<u8> = (0..4).flat_map(|_| random.u64().to_le_bytes()).collect();
        let key = key.try_into().expect("four numbers have 32 bytes");

        let spawn = environment.spawn.clone();
        let spawn_blocking: BlockingSpawner = Arc::new(move |work| spawn.blocking("password", work));

        // The refusal does not wait for its audit record, and a record that cannot be committed is lost.
        let tasks = environment.spawn.clone();
        let writer = replica.clone();
        let record = move |audit| {
            let writer = writer.clone();
            let write = async move { drop(writer.propose(vec![Action::Audit(Box::new(audit))]).await) };
            tasks.task("audit of a denial", Box::pin(write));
        };

        let clock = environment.clock.clone();
        Self::with_parts(
            replica.access(),
            replica.reserved_keys(),
            Box::new(move || clock.wall_ms()),
            key,
            spawn_blocking,
            Box::new(record),
            open,
        )
    }

    fn with_parts(
        access: watch::Receiver<Arc<Access>>,
        reserved_keys: watch::Receiver<Arc<ReservedKeys>>,
        wall_ms: WallClock,
        key: [u8; 32],
        spawn_blocking: BlockingSpawner,
        record: Recorder,
        open: BTreeSet<Endpoint>,
    ) -> Self {
        let passwords = Passwords::new(key, spawn_blocking);
        let refusals = Refusals::default();
        let token_uses = TokenUses::default();
        Self(Arc::new(Inner {
            access,
            reserved_keys,
            wall_ms,
            passwords,
            refusals,
            token_uses,
            record,
            open,
        }))
    }

    /// Returns the users and their rights, as this node has applied them.
    pub fn access(&self) -> Arc<Access> {
        self.0.access.borrow().clone()
    }

    /// Whether this node refuses requests without the necessary rights.
    pub fn is_enforced(&self) -> bool {
        self.0.access.borrow().enforced
    }

    /// Whether there are any users. Without them every request passes, and none is counted.
    pub fn has_users(&self) -> bool {
        !self.0.access.borrow().users.is_empty()
    }

    /// Whether this node has first users and does not know the users of its cluster yet.
    pub fn is_provisional(&self) -> bool {
        is_provisional(&self.0.access.borrow())
    }

    /// Returns a watch that wakes when users, rights or tokens have changed on this node.
    pub fn changes(&self) -> watch::Receiver<Arc<Access>> {
        self.0.access.clone()
    }

    /// Returns the requests that would have been refused, and whether some are missing.
    pub fn dry_run(&self) -> (Vec<WouldBeRefused>, bool) {
        self.0.refusals.list()
    }

    /// Returns when clients have presented each token at this node, by its id.
    pub fn token_uses(&self) -> BTreeMap<Serial, TokenUse> {
        self.0.token_uses.list(&self.access(), (self.0.wall_ms)())
    }

    /// Adds the use of a token from before this node's start.
    pub fn recall_token_use(&self, id: Serial, used: TokenUse) {
        self.0.token_uses.note(id, used.first_ms);
        self.0.token_uses.note(id, used.last_ms);
    }
}

// Decisions.
impl Gate {
    /// Checks whether the caller has the permission for a request, whatever its subject.
    pub fn admit(&self, caller: &Caller, permission: Permission) -> Result<(), Refused> {
        if permission == Permission::Open {
            return Ok(());
        }
        let access = self.0.access.borrow();
        let decided = self
            .rights(&access, caller)
            .and_then(|rights| allows(rights, permission, Subject::Cluster).map_err(Refused::Denied));
        self.conclude(&access, caller, permission, Subject::Cluster, decided)?;

        // A first admin must not stop trading here: the node would keep that command until it has a quorum,
        // and deliver it to a cluster that may have revoked the token. Status, init, restore and a backup
        // that waits for init need one of these permissions, and no such command does.
        let precedes_init =
            matches!(permission, Permission::Connect | Permission::BackUp | Permission::Administer);
        if !precedes_init && is_provisional(&access) {
            return Err(Refused::NotJoined);
        }
        Ok(())
    }

    /// Checks whether the caller may read a health check or the metrics of this node.
    pub fn admit_to(&self, caller: &Caller, endpoint: Endpoint) -> Result<(), Refused> {
        if self.0.open.contains(&endpoint) {
            return Ok(());
        }
        self.admit(caller, table::CLOSED_ENDPOINT)
    }

    /// Checks whether the rights of the caller cover a subject of a request that was admitted.
    pub fn check(&self, caller: &Caller, subject: Subject<'_>) -> Result<(), Refused> {
        let access = self.0.access.borrow();
        let rights = match self.rights(&access, caller) {
            Ok(rights) => rights,
            // It was counted when the request was admitted.
            Err(_) if !access.enforced => return Ok(()),
            Err(refused) => return Err(refused),
        };

        let subject = match subject {
            Subject::Lease(name) => self.0.reserved_keys.borrow().subject(rights.role, name),
            other => other,
        };

        // `admit` has checked the role. Every role may connect, so only the subject can be denied here.
        let decided = allows(rights, Permission::Connect, subject).map_err(Refused::Denied);

        // The permission of the request decides whether a denial enters the audit history.
        let permission = caller.admitted.unwrap_or(Permission::Connect);
        self.conclude(&access, caller, permission, subject, decided)
    }

    /// Returns what the caller may see in an answer.
    pub fn read_scope(&self, caller: &Caller) -> ReadScope {
        let access = self.0.access.borrow();
        if !access.enforced {
            return ReadScope::Everything;
        }
        match self.rights(&access, caller) {
            Ok(rights) if rights.covers_all_leases() && rights.covers_all_accounts() => ReadScope::Everything,
            Ok(Rights { role: Role::Client, .. }) => {
                ReadScope::BesideDesk(self.0.reserved_keys.borrow().clone())
            }
            Ok(_) => match &caller.login {
                Some(login) => ReadScope::Limited(
                    access.clone(),
                    login.user.clone(),
                    self.0.reserved_keys.borrow().clone(),
                ),
                None => ReadScope::Nothing,
            },
            Err(_) => ReadScope::Nothing,
        }
    }

    /// Whether the caller is logged in and has no right to all accounts, also while rights are not enforced.
    pub fn has_limited_accounts(&self, caller: &Caller) -> bool {
        let access = self.0.access.borrow();
        self.rights(&access, caller).is_ok_and(|rights| !rights.covers_all_accounts())
    }

    /// Whether the caller is logged in and has no right to all leases, also while rights are not enforced.
    pub fn has_limited_leases(&self, caller: &Caller) -> bool {
        let access = self.0.access.borrow();
        self.rights(&access, caller).is_ok_and(|rights| !rights.covers_all_leases())
    }

    /// Returns the role of the caller, also while rights are not enforced.
    pub fn role(&self, caller: &Caller) -> Option<Role> {
        let access = self.0.access.borrow();
        self.rights(&access, caller).ok().map(|rights| rights.role)
    }

    /// Whether the login of the caller is still valid, or none is needed.
    ///
    /// An open stream asks every few seconds, so this counts as a use of the caller's token.
    pub fn is_valid(&self, caller: &Caller) -> bool {
        if let Some(Login { proof: Proof::Token { id, .. }, .. }) = &caller.login {
            self.0.token_uses.note(*id, (self.0.wall_ms)());
        }

        let access = self.0.access.borrow();
        !access.enforced || self.rights(&access, caller).is_ok()
    }

    /// Returns the caller's rights. Validates its login again, because a connection can outlive its
    /// token or its user.
    fn rights<'a>(&self, access: &'a Access, caller: &Caller) -> Result<&'a Rights, Refused> {
        let Login { user, proof } = caller.login.as_ref().ok_or(Refused::LoginRequired)?;
        let found = access.users.get(user).ok_or(Refused::LoginEnded)?;

        let is_valid = match proof {
            // These proofs are not in the log, so they hold as long as the user exists.
            Proof::Certificate | Proof::NodePassword => true,
            Proof::Token { hash, .. } => {
                access.tokens.get(hash).is_some_and(|token| !token.is_expired((self.0.wall_ms)()))
            }
            Proof::Password(hash) => found.password.as_ref() == Some(hash),
        };
        if is_valid { Ok(&found.rights) } else { Err(Refused::LoginEnded) }
    }

    /// Returns the decision if permissions are enforced, and audits a denied administrative request.
    /// Otherwise lets the request pass, and counts the refusal for the dry run.
    fn conclude(
        &self,
        access: &Access,
        caller: &Caller,
        permission: Permission,
        subject: Subject<'_>,
        decided: Result<(), Refused>,
    ) -> Result<(), Refused> {
        let Err(refused) = decided else { return Ok(()) };
        let now_ms = (self.0.wall_ms)();

        if access.enforced {
            let denied = || denied_act(caller, subject);
            // `is_recorded` is a rate limit: it allows one record a minute for the same denial.
            if permission.is_administrative() && self.0.refusals.is_recorded(caller, denied(), now_ms) {
                (self.0.record)(denial_record(caller, denied(), &refused, now_ms));
            }
            return Err(refused);
        }

        if !access.users.is_empty() {
            self.0.refusals.count(caller, &refused.to_string(), now_ms);
        }
        Ok(())
    }
}

/// Whether the users are only the first users of a node's config file. No command has added them, so their
/// serial is 0.
fn is_provisional(access: &Access) -> bool {
    access.enforced && access.users.values().all(|user| user.added == Serial(0))
}

/// Returns the request with its subject, as the audit history names it.
fn denied_act(caller: &Caller, subject: Subject<'_>) -> String {
    let request = &caller.request;
    match subject {
        Subject::Cluster => request.to_string(),
        Subject::Lease(name) | Subject::DeskLease(name) => {
            // A key of the Redis port can be longer than a text of the audit history.
            let name = &name[..name.len().min(DENIED_NAME_BYTES_MAX)];
            format!("{request} lease {}", String::from_utf8_lossy(name))
        }
        Subject::AllLeases => format!("{request} all leases"),
        Subject::Account(account) => format!("{request} account {account}"),
        Subject::AllAccounts => format!("{request} all accounts"),
    }
}

fn denial_record(caller: &Caller, subject: String, refused: &Refused, wall_ms: i64) -> Audit {
    let address = || caller.address.map_or_else(|| "unknown".to_owned(), |address| address.to_string());
    Audit {
        wall_ms,
        actor: caller.actor().unwrap_or_else(|| format!("not logged in, from {}", address())),
        action: "access denied".to_owned(),
        subject,
        reason: refused.to_string(),
    }
}

// Logins.
impl Gate {
    /// Returns the login of a connection or request: that of the access token if there is one, else that of
    /// the certificate. An unknown token is no login, because a proxy may have added it.
    pub fn login(&self, identity: Option<&Identity>, authorization: Option<&str>) -> Option<Login> {
        if let Some(secret) = authorization.and_then(token::in_header)
            && let Some(login) = self.token_login(token::hash_of(secret))
        {
            return Some(login);
        }

        match identity {
            Some(Identity::User(user)) => Some(Login { user: user.parse().ok()?, proof: Proof::Certificate }),
            Some(Identity::Node(_)) | None => None,
        }
    }

    /// Returns the login of an access token, unless the token is unknown or has expired.
    fn token_login(&self, hash: TokenHash) -> Option<Login> {
        let access = self.0.access.borrow();
        let token = access.tokens.get(&hash)?;

        // An expired token counts as used too: its client is locked out, and an operator must learn of that.
        let now_ms = (self.0.wall_ms)();
        self.0.token_uses.note(token.id, now_ms);
        if token.is_expired(now_ms) {
            return None;
        }
        Some(Login { user: token.user.clone(), proof: Proof::Token { id: token.id, hash } })
    }

    /// Returns the login of a user who has a password. It is valid only if [`Gate::check_password`] finds the
    /// password right.
    pub fn password_login(&self, user: &str) -> Option<Login> {
        let access = self.0.access.borrow();
        let user: UserName = user.parse().ok()?;
        let hash = access.users.get(&user)?.password.clone()?;
        Some(Login { proof: Proof::Password(hash), user })
    }

    /// Checks a password without blocking. If the result is not cached, the caller gets a verification to
    /// await.
    pub fn check_password(&self, login: &Login, password: &[u8], address: Option<IpAddr>) -> PasswordCheck {
        let access = self.0.access.borrow();
        match access.users.get(&login.user).and_then(|user| user.password.as_ref()) {
            Some(hash) => self.0.passwords.check(&login.user, hash, password, address, (self.0.wall_ms)()),
            None => PasswordCheck::Known(Verdict::Wrong),
        }
    }

    /// Notes whether a password was right. An address that keeps failing has to pause before it tries this
    /// user again.
    pub fn note_login(&self, user: &UserName, address: Option<IpAddr>, verdict: Verdict) {
        match verdict {
            Verdict::Right => self.0.passwords.succeeded(user, address),
            Verdict::Wrong => self.0.passwords.failed(user, address, (self.0.wall_ms)()),
        }
    }
}

#[cfg(test)]
mod tests {
    use domain::{AccessToken, AccountId, LeasePrefix, Role, User};
    use parking_lot::Mutex;

    use super::*;

    struct Fixture {
        gate: Gate,
        access: watch::Sender<Arc<Access>>,
        records: Arc<Mutex<Vec<Audit>>>,
    }

    /// Returns a gate with the trader `bot`, which has the leases under `desk/`, and its token `secret`.
    fn fixture(enforced: bool) -> Fixture {
        let user: UserName = "bot".parse().unwrap();
        let rights =
            Rights { leases: [LeasePrefix::new("desk/").unwrap()].into(), ..Rights::new(Role::Trader) };
        let users = [(user.clone(), User { rights, password: None, added: Serial(1) })].into();
        let token = AccessToken { id: Serial(2), user, issued_ms: 0, expires_ms: Some(100), issuer: None };
        let tokens = [(token::hash_of("secret"), token)].into();
        let (access, watched) = watch::channel(Arc::new(Access { users, tokens, enforced }));
        let records = Arc::new(Mutex::new(Vec::new()));
        let written = records.clone();
        let record = Box::new(move |audit| written.lock().push(audit));
        let open = [Endpoint::Livez].into();
        let gate = Gate::with_parts(
            watched,
            watch::channel(Arc::default()).1,
            Box::new(|| 99),
            [0; 32],
            Arc::new(|work| work()),
            record,
            open,
        );
        Fixture { gate, access, records }
    }

    fn bot(gate: &Gate) -> Caller {
        let login = gate.login(None, Some("Bearer secret"));
        assert!(login.is_some());
        Caller { login, request: "Get".into(), ..Caller::default() }
    }

    #[test]
    fn unenforced_gate_counts_what_it_would_refuse() {
        let Fixture { gate, .. } = fixture(false);
        let bot = bot(&gate);
        assert_eq!(gate.admit(&bot, Permission::Trade), Ok(()));
        assert_eq!(gate.check(&bot, Subject::Lease(b"desk/a")), Ok(()));
        assert!(gate.dry_run().0.is_empty());
        assert_eq!(gate.check(&bot, Subject::Lease(b"other")), Ok(()));
        assert_eq!(gate.admit(&Caller::default(), Permission::Read), Ok(()));
        assert_eq!(gate.check(&Caller::default(), Subject::Lease(b"other")), Ok(()));
        // One request without a login and one of the bot were counted. The former counts only at its
        // admission.
        let counts: Vec<_> =
            gate.dry_run().0.into_iter().map(|row| (row.user.is_some(), row.count)).collect();
        assert_eq!(counts, [(false, 1), (true, 1)]);
        assert!(gate.read_scope(&bot).is_everything());
    }

    #[test]
    fn enforced_gate_refuses_without_rights() {
        let Fixture { gate, records, .. } = fixture(true);
        let bot = bot(&gate);
        assert_eq!(gate.admit(&bot, Permission::Trade), Ok(()));
        assert_eq!(gate.admit(&Caller::default(), Permission::Open), Ok(()));
        assert_eq!(gate.admit(&Caller::default(), Permission::Connect), Err(Refused::LoginRequired));
        assert!(matches!(gate.check(&bot, Subject::Lease(b"other")), Err(Refused::Denied(_))));
        assert!(records.lock().is_empty());
        assert!(matches!(gate.admit(&bot, Permission::Administer), Err(Refused::Denied(_))));
        assert!(gate.admit(&bot, Permission::Administer).is_err());
        assert_eq!(records.lock().len(), 1, "the same denial is recorded once");
        let read_scope = gate.read_scope(&bot);
        assert!(
            read_scope.has_lease(b"desk/a")
                && !read_scope.has_lease(b"other")
                && !read_scope.has_all_accounts()
        );
    }

    #[test]
    fn denied_subject_of_administrative_act_is_recorded() {
        let Fixture { gate, records, .. } = fixture(true);
        let operator = Caller { admitted: Some(Permission::Operate), ..bot(&gate) };
        let accounts: [AccountId; 2] = ["main", "other"].map(|name| name.parse().unwrap());
        for account in accounts.iter().chain(&accounts) {
            assert!(gate.check(&operator, Subject::Account(account)).is_err());
        }
        let subjects: Vec<_> = records.lock().iter().map(|record| record.subject.clone()).collect();
        assert_eq!(subjects, ["Get account main", "Get account other"]);
    }

    #[test]
    fn closed_endpoint_needs_login_under_enforced_rights() {
        let (prepared, enforced) = (fixture(false).gate, fixture(true).gate);
        let anyone = Caller::default();
        assert_eq!(prepared.admit_to(&anyone, Endpoint::Metrics), Ok(()));
        assert_eq!(prepared.dry_run().0.len(), 1, "the dry run shows it");
        assert_eq!(enforced.admit_to(&anyone, Endpoint::Livez), Ok(()));
        assert_eq!(enforced.admit_to(&anyone, Endpoint::Metrics), Err(Refused::LoginRequired));
        assert_eq!(enforced.admit_to(&bot(&enforced), Endpoint::Metrics), Ok(()));
    }

    #[test]
    fn login_ends_with_its_token() {
        let Fixture { gate, access, .. } = fixture(true);
        let bot = bot(&gate);
        access.send_modify(|access| Arc::make_mut(access).tokens.clear());
        assert_eq!(gate.admit(&bot, Permission::Read), Err(Refused::LoginEnded));
        assert!(!gate.is_valid(&bot));
        assert_eq!(gate.login(None, Some("Bearer secret")), None);
    }

    /// The clock of the gate shows 99.
    #[test]
    fn logins_and_streams_use_their_token() {
        let used = |first_ms, last_ms| BTreeMap::from([(Serial(2), TokenUse { first_ms, last_ms })]);
        let Fixture { gate, access, .. } = fixture(true);
        gate.recall_token_use(Serial(2), TokenUse { first_ms: 1, last_ms: 2 });
        assert_eq!(gate.token_uses(), used(1, 2));
        let bot = bot(&gate);
        assert_eq!(gate.token_uses(), used(1, 99));

        let with_stream = fixture(false).gate;
        assert!(with_stream.is_valid(&bot));
        assert_eq!(with_stream.token_uses(), used(99, 99));

        gate.recall_token_use(Serial(2), TokenUse { first_ms: 1, last_ms: 500 });
        assert_eq!(gate.token_uses(), used(1, 99), "a clock was ahead");
        access.send_modify(|access| Arc::make_mut(access).tokens.clear());
        assert!(gate.token_uses().is_empty());
    }

    #[test]
    fn expired_token_counts_as_used() {
        let Fixture { gate, access, .. } = fixture(true);
        access.send_modify(|access| {
            Arc::make_mut(access).tokens.values_mut().for_each(|token| token.expires_ms = Some(99))
        });
        assert_eq!(gate.login(None, Some("Bearer unknown")), None);
        assert!(gate.token_uses().is_empty());
        assert_eq!(gate.login(None, Some("Bearer secret")), None);
        assert_eq!(gate.token_uses().len(), 1);
    }

    #[test]
    fn first_admin_cannot_trade_before_joining() {
        let Fixture { gate, access, .. } = fixture(true);
        let admin = User { rights: Rights::new(Role::Admin), password: None, added: Serial(0) };
        access.send_modify(|access| {
            Arc::make_mut(access).users.values_mut().for_each(|user| *user = admin.clone())
        });

        for permission in [Permission::Connect, Permission::BackUp, Permission::Administer] {
            assert_eq!(gate.admit(&bot(&gate), permission), Ok(()));
        }
        for permission in [Permission::Read, Permission::HoldLease, Permission::Trade, Permission::Operate] {
            assert_eq!(gate.admit(&bot(&gate), permission), Err(Refused::NotJoined));
            assert_eq!(gate.admit(&Caller::default(), permission), Err(Refused::LoginRequired));
        }
    }

    #[test]
    fn gate_without_users_counts_nothing() {
        let gate = Gate::default();
        assert_eq!(gate.admit(&Caller::default(), Permission::Administer), Ok(()));
        assert!(gate.dry_run().0.is_empty() && gate.is_valid(&Caller::default()));
    }
}
