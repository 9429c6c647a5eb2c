//! The decision whether a user may do something: one pure function, [`allows`].
//!
//! The crate `access` calls it for each request on every edge. It must never depend on anything but its
//! arguments. A denial says what is missing, and names nothing that the user may not see.

use std::fmt;

use crate::{AccountId, Permission, Rights, Role};

/// Object of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Subject<'a> {
    /// The cluster itself, or nothing that belongs to a lease or an account.
    Cluster,
    /// A lease, a key, or a channel, by its name.
    Lease(&'a [u8]),
    /// A name that the desk has as the lease of a strategy.
    DeskLease(&'a [u8]),
    AllLeases,
    Account(&'a AccountId),
    AllAccounts,
}

/// Reason why a user must not do something.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Denial {
    /// The request needs at least the role `needs`.
    Role {
        has: Role,
        needs: Role,
    },
    /// The name begins with none of the user's lease prefixes.
    Lease {
        name: String,
    },
    DeskLease,
    /// The lease of a strategy begins with a prefix of the user that ends within a word.
    OtherStrategy {
        name: String,
    },
    AllLeases,
    Account(AccountId),
    AllAccounts,
}

/// Returns whether a user with these rights has the permission for the subject.
pub fn allows(rights: &Rights, permission: Permission, subject: Subject<'_>) -> Result<(), Denial> {
    if !rights.role.has(permission) {
        return Err(Denial::Role { has: rights.role, needs: permission.least_role() });
    }

    let text = |name| String::from_utf8_lossy(name).into_owned();

    // The role is enough, so the user's scope of leases and accounts decides.
    match subject {
        Subject::Cluster => Ok(()),
        Subject::DeskLease(_) if rights.role == Role::Client => Err(Denial::DeskLease),
        Subject::DeskLease(name) if rights.covers_desk_lease(name) => Ok(()),
        Subject::DeskLease(name) if rights.covers_lease(name) => {
            Err(Denial::OtherStrategy { name: text(name) })
        }
        Subject::Lease(name) if rights.covers_lease(name) => Ok(()),
        Subject::Lease(name) | Subject::DeskLease(name) => Err(Denial::Lease { name: text(name) }),
        Subject::AllLeases if rights.covers_all_leases() => Ok(()),
        Subject::AllLeases => Err(Denial::AllLeases),
        Subject::Account(account) if rights.covers_account(account) => Ok(()),
        Subject::Account(account) => Err(Denial::Account(account.clone())),
        Subject::AllAccounts if rights.covers_all_accounts() => Ok(()),
        Subject::AllAccounts => Err(Denial::AllAccounts),
    }
}

impl fmt::Display for Denial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Role { has, needs } => write!(f, "this needs the role {needs}, and the user has {has}"),
            Self::Lease { name } => write!(f, "{name:?} begins with none of the user's lease prefixes"),
            Self::DeskLease => {
                write!(f, "this is the lease of a strategy, which the role client must not use")
            }
            Self::OtherStrategy { name } => write!(
                f,
                "{name:?} is the lease of a strategy, which needs its whole name as a lease prefix, or a prefix that \
                 ends with a separator"
            ),
            Self::AllLeases => write!(f, "this needs a right to all leases"),
            Self::Account(account) => write!(f, "the user has no right to the account {account}"),
            Self::AllAccounts => write!(f, "this needs a right to all accounts"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access::DRILL_LEASE;
    use crate::{Accounts, LeasePrefix};

    /// Returns the rights of a user with the lease prefix `desk/` and the account `main`.
    fn rights(role: Role) -> Rights {
        let leases = [LeasePrefix::new("desk/").unwrap()].into();
        Rights { role, leases, accounts: Accounts::Named(["main".parse().unwrap()].into()) }
    }

    /// From viewer to admin, each role has the permissions of the one before it, and two more.
    #[test]
    fn each_role_has_its_permissions() {
        use Permission::{Administer, BackUp, Connect, HoldLease, Open, Operate, Read, RecordJob, Trade};
        let all = [Open, Connect, Read, HoldLease, Trade, RecordJob, Operate, BackUp, Administer];
        let allowed = |role| -> Vec<Permission> {
            let is_allowed =
                |permission: &Permission| allows(&rights(role), *permission, Subject::Cluster).is_ok();
            all.into_iter().filter(is_allowed).collect()
        };

        for (role, count) in [(Role::Viewer, 3), (Role::Trader, 5), (Role::Operator, 7), (Role::Admin, 9)] {
            assert_eq!(allowed(role), &all[..count], "{role}");
        }
        assert_eq!(allowed(Role::Backup), [Open, Connect, HoldLease, RecordJob, BackUp]);
    }

    #[test]
    fn scope_limits_every_role_but_admin() {
        let (main, other) = ("main".parse().unwrap(), "other".parse().unwrap());
        let subjects = [
            (Subject::Lease(b"desk/a"), true),
            (Subject::Lease(b"desk"), false),
            (Subject::Lease(b""), false),
            (Subject::AllLeases, false),
            (Subject::Account(&main), true),
            (Subject::Account(&other), false),
            (Subject::AllAccounts, false),
        ];
        for role in [Role::Viewer, Role::Trader, Role::Operator, Role::Admin] {
            for (subject, is_in_scope) in subjects {
                let allowed = allows(&rights(role), Permission::Read, subject).is_ok();
                assert_eq!(allowed, is_in_scope || role == Role::Admin, "{role} {subject:?}");
            }
        }
    }

    /// A user keeps its scope when it gets another role.
    #[test]
    fn backup_has_only_the_drill_lease() {
        let leases = [LeasePrefix::new("").unwrap()].into();
        let backup = Rights { role: Role::Backup, leases, accounts: Accounts::All };
        let is_allowed = |subject: Subject<'_>| allows(&backup, Permission::HoldLease, subject).is_ok();
        assert!(is_allowed(Subject::Lease(DRILL_LEASE.as_bytes())));

        let account = "main".parse().unwrap();
        for subject in [
            Subject::Lease(b"desk/a"),
            Subject::Lease(b"tenure-drill/a"),
            Subject::AllLeases,
            Subject::Account(&account),
            Subject::AllAccounts,
        ] {
            assert!(!is_allowed(subject), "{subject:?}");
        }
    }

    #[test]
    fn client_has_nothing_of_the_desk() {
        let client = Rights { role: Role::Client, accounts: Accounts::All, ..rights(Role::Client) };
        let is_allowed = |subject: Subject<'_>| allows(&client, Permission::Trade, subject).is_ok();
        assert!(is_allowed(Subject::Lease(b"leader")));

        let account = "main".parse().unwrap();
        for subject in [
            Subject::DeskLease(b"desk/a"),
            Subject::Lease(DRILL_LEASE.as_bytes()),
            Subject::AllLeases,
            Subject::Account(&account),
            Subject::AllAccounts,
        ] {
            assert!(!is_allowed(subject), "{subject:?}");
        }
    }

    #[test]
    fn user_without_scope_has_no_lease_and_no_account() {
        let nothing = Rights::new(Role::Operator);
        let account = "main".parse().unwrap();
        for subject in
            [Subject::Lease(b"k"), Subject::AllLeases, Subject::Account(&account), Subject::AllAccounts]
        {
            assert!(allows(&nothing, Permission::Read, subject).is_err(), "{subject:?}");
        }
    }
}
