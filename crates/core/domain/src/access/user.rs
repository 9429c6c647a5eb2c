//! Users: their role, the leases and accounts in their scope, and the hash of their password.
//!
//! A user without a scope may use no lease and no account. The roles `admin`, `backup` and `client` ignore
//! the scope. Invalid texts are refused where they are parsed; a change that exceeds a limit is refused by
//! `State::apply`.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use super::DRILL_LEASE;
use crate::digest::Hasher;
use crate::limits::{
    ELEMENT_BYTES, LEASE_PREFIX_BYTES_MAX, PASSWORD_HASH_BYTES_MAX, USER_ACCOUNTS_MAX,
    USER_LEASE_PREFIXES_MAX,
};
use crate::{AccountId, Role, Serial};

/// Name of the user as which the password in a node's config file logs in.
pub const DEFAULT_USER: &str = "default";

/// Beginning of the names of leases and keys that a user may use. The empty one stands for all names.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct LeasePrefix(Arc<str>);

impl LeasePrefix {
    /// Returns `None` if the prefix exceeds [`LEASE_PREFIX_BYTES_MAX`].
    pub fn new(prefix: &str) -> Option<Self> {
        (prefix.len() <= LEASE_PREFIX_BYTES_MAX).then(|| Self(prefix.into()))
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    pub fn covers(&self, name: &[u8]) -> bool {
        name.starts_with(self.0.as_bytes())
    }

    /// Whether the prefix covers the lease of a strategy. `grid` must not cover the neighbour `grid-eth`, but
    /// `grid-` and the empty prefix are meant to.
    fn covers_strategy(&self, lease: &[u8]) -> bool {
        let ends_within_word = self.0.ends_with(char::is_alphanumeric);
        lease == self.0.as_bytes() || (self.covers(lease) && !ends_within_word)
    }
}

impl fmt::Debug for LeasePrefix {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", &*self.0)
    }
}

/// Accounts that a user may use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Accounts {
    All,
    Named(BTreeSet<AccountId>),
}

impl Default for Accounts {
    fn default() -> Self {
        Self::Named(BTreeSet::new())
    }
}

/// Hash of a password in the PHC string format. It is made by the crate `access`, and never printed.
#[derive(Clone, PartialEq, Eq)]
pub struct PasswordHash(Arc<str>);

impl PasswordHash {
    /// Returns `None` if the text exceeds [`PASSWORD_HASH_BYTES_MAX`].
    pub fn new(text: &str) -> Option<Self> {
        (text.len() <= PASSWORD_HASH_BYTES_MAX).then(|| Self(text.into()))
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for PasswordHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PasswordHash(…)")
    }
}

/// Rights of a user: a role, and the leases and accounts for which it holds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rights {
    pub role: Role,
    pub leases: BTreeSet<LeasePrefix>,
    pub accounts: Accounts,
}

/// A user, which is a person or a program.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct User {
    pub rights: Rights,
    /// `None`: the user cannot log in with a password.
    pub password: Option<PasswordHash>,
    /// Serial of the command that added the user. A login ends when a user of the same name is added again.
    pub added: Serial,
}

/// Change of a user's rights. A right that is both revoked and granted is granted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RightsChange {
    /// `None` keeps the role.
    pub role: Option<Role>,
    pub revoked_leases: BTreeSet<LeasePrefix>,
    pub revoked_accounts: Accounts,
    pub granted_leases: BTreeSet<LeasePrefix>,
    pub granted_accounts: Accounts,
}

impl Rights {
    /// Returns the rights of a user with this role and without a scope.
    pub fn new(role: Role) -> Self {
        Self { role, leases: BTreeSet::new(), accounts: Accounts::default() }
    }

    /// Whether the scope has this name. The role `client` has it only while the desk does not use it.
    pub fn covers_lease(&self, name: &[u8]) -> bool {
        match self.role {
            Role::Admin => true,
            Role::Backup => name == DRILL_LEASE.as_bytes(),
            Role::Client => name != DRILL_LEASE.as_bytes(),
            Role::Viewer | Role::Trader | Role::Operator => {
                self.leases.iter().any(|prefix| prefix.covers(name))
            }
        }
    }

    /// Whether the scope has this lease of a strategy.
    pub fn covers_desk_lease(&self, name: &[u8]) -> bool {
        let is_named = || self.leases.iter().any(|prefix| prefix.covers_strategy(name));
        self.role == Role::Admin || (self.role.has_scope() && is_named())
    }

    pub fn covers_all_leases(&self) -> bool {
        self.role != Role::Client && self.covers_lease(b"")
    }

    pub fn covers_account(&self, account: &AccountId) -> bool {
        match (self.role, &self.accounts) {
            (Role::Backup | Role::Client, _) => false,
            (Role::Admin, _) | (_, Accounts::All) => true,
            (_, Accounts::Named(accounts)) => accounts.contains(account),
        }
    }

    pub fn covers_all_accounts(&self) -> bool {
        match self.role {
            Role::Admin => true,
            Role::Backup | Role::Client => false,
            Role::Viewer | Role::Trader | Role::Operator => self.accounts == Accounts::All,
        }
    }

    /// Returns the rights after a change.
    pub(crate) fn changed(&self, change: RightsChange) -> Self {
        let RightsChange { role, revoked_leases, revoked_accounts, granted_leases, granted_accounts } =
            change;

        // The empty prefix stands for all names, so revoking it revokes every prefix.
        let is_revoked = |prefix: &LeasePrefix| {
            revoked_leases.contains(prefix)
                || revoked_leases.iter().any(|revoked| revoked.as_str().is_empty())
        };
        let mut leases: BTreeSet<_> =
            self.leases.iter().filter(|prefix| !is_revoked(prefix)).cloned().collect();
        leases.extend(granted_leases);

        // Single accounts cannot be taken from the right to all.
        let kept = match (&self.accounts, revoked_accounts) {
            (_, Accounts::All) => Accounts::default(),
            (Accounts::All, Accounts::Named(_)) => Accounts::All,
            (Accounts::Named(own), Accounts::Named(revoked)) => Accounts::Named(own - &revoked),
        };
        let accounts = match (kept, granted_accounts) {
            (Accounts::All, _) | (_, Accounts::All) => Accounts::All,
            (Accounts::Named(own), Accounts::Named(granted)) => Accounts::Named(&own | &granted),
        };
        Self { role: role.unwrap_or(self.role), leases, accounts }
    }

    /// Whether the rights are within the limits of one user.
    pub(crate) fn fits(&self) -> bool {
        let accounts = match &self.accounts {
            Accounts::All => 0,
            Accounts::Named(accounts) => accounts.len(),
        };
        self.leases.len() <= USER_LEASE_PREFIXES_MAX && accounts <= USER_ACCOUNTS_MAX
    }

    pub(crate) fn bytes(&self) -> usize {
        bytes_of(&self.leases, &self.accounts)
    }

    fn feed(&self, hasher: &mut Hasher) {
        hasher.u64(self.role as u64).u64(self.leases.len() as u64);
        for prefix in &self.leases {
            hasher.bytes(prefix.as_str().as_bytes());
        }
        match &self.accounts {
            Accounts::All => _ = hasher.option(None),
            Accounts::Named(accounts) => {
                hasher.option(Some(accounts.len() as u64));
                for account in accounts {
                    hasher.bytes(account.as_str().as_bytes());
                }
            }
        }
    }
}

impl RightsChange {
    pub(crate) fn bytes(&self) -> usize {
        bytes_of(&self.granted_leases, &self.granted_accounts)
            + bytes_of(&self.revoked_leases, &self.revoked_accounts)
    }
}

/// Returns the size that a scope counts for: its names, each with the overhead of an element.
fn bytes_of(leases: &BTreeSet<LeasePrefix>, accounts: &Accounts) -> usize {
    let leases: usize = leases.iter().map(|prefix| ELEMENT_BYTES + prefix.as_str().len()).sum();
    let accounts = match accounts {
        Accounts::All => 0,
        Accounts::Named(accounts) => accounts.iter().map(|id| ELEMENT_BYTES + id.as_str().len()).sum(),
    };
    leases + accounts
}

/// Shows the rights as the audit history has them: `trader, leases "desk/", accounts main`.
impl fmt::Display for Rights {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { role, leases, accounts } = self;
        write!(f, "{role}")?;
        // These roles ignore the scope.
        if matches!(role, Role::Admin | Role::Backup | Role::Client) {
            return Ok(());
        }

        // `all`: the scope covers every name, so none is listed.
        let list = |all: bool, names: Vec<String>| match all {
            true => "all".to_owned(),
            false if names.is_empty() => "none".to_owned(),
            false => names.join(" "),
        };
        let prefixes = leases.iter().map(|prefix| format!("{prefix:?}")).collect();
        let accounts = match accounts {
            Accounts::All => "all".to_owned(),
            Accounts::Named(names) => list(false, names.iter().map(ToString::to_string).collect()),
        };
        write!(f, ", leases {}, accounts {accounts}", list(self.covers_all_leases(), prefixes))
    }
}

impl User {
    pub(crate) fn bytes(&self) -> usize {
        4 * ELEMENT_BYTES + self.rights.bytes() + self.password.as_ref().map_or(0, |hash| hash.as_str().len())
    }

    pub(crate) fn feed(&self, hasher: &mut Hasher) {
        let Self { rights, password, added } = self;
        rights.feed(hasher);
        hasher.bytes(password.as_ref().map_or("", |hash| hash.as_str()).as_bytes()).u64(added.0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn accounts(names: &[&str]) -> Accounts {
        Accounts::Named(names.iter().map(|name| name.parse().unwrap()).collect())
    }

    #[test]
    fn revoking_all_accounts_leaves_the_granted_ones() {
        let rights = Rights { accounts: accounts(&["a", "b"]), ..Rights::new(Role::Trader) };
        let change = RightsChange {
            revoked_accounts: Accounts::All,
            granted_accounts: accounts(&["c"]),
            ..RightsChange::default()
        };
        assert_eq!(rights.changed(change).accounts, accounts(&["c"]));
    }

    #[test]
    fn revoking_all_leases_leaves_the_granted_ones() {
        let prefixes = |names: &[&str]| names.iter().map(|name| LeasePrefix::new(name).unwrap()).collect();
        let rights = Rights { leases: prefixes(&["a/", "b/"]), ..Rights::new(Role::Trader) };
        let change = RightsChange {
            revoked_leases: prefixes(&[""]),
            granted_leases: prefixes(&["c/"]),
            ..RightsChange::default()
        };
        assert_eq!(rights.changed(change).leases, prefixes(&["c/"]));
    }

    #[test]
    fn password_hash_is_never_printed() {
        let hash = PasswordHash::new("$argon2id$secret").unwrap();
        assert!(!format!("{hash:?}").contains("secret"));
    }
}
