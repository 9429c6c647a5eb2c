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
    AllLeases,
    Account(AccountId),
    AllAccounts,
}

/// Returns whether a user with these rights has the permission for the subject.
pub fn allows(rights: &Rights, permission: Permission, subject: Subject<'_>) -> Result<(), Denial> {
    if let Some(needs) = permission.least_role()
        && rights.role < needs
    {
        return Err(Denial::Role { has: rights.role, needs });
    }

    // The role is enough, so the user's scope of leases and accounts decides.
    match subject {
        Subject::Cluster => Ok(()),
        Subject::Lease(name) if rights.covers_lease(name) => Ok(()),
        Subject::Lease(name) => Err(Denial::Lease { name: String::from_utf8_lossy(name).into_owned() }),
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
            Self::AllLeases => write!(f, "this needs a right to all leases"),
            Self::Account(account) => write!(f, "the user has no right to the account {account}"),
            Self::AllAccounts => write!(f, "this needs a right to all accounts"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Accounts, LeasePrefix};

    /// Returns the rights of a user with the lease prefix `desk/` and the account `main`.
    fn rights(role: Role) -> Rights {
        let leases = [LeasePrefix::new("desk/").unwrap()].into();
        Rights { role, leases, accounts: Accounts::Named(["main".parse().unwrap()].into()) }
    }

    /// A viewer has the first three permissions, and each further role one more.
    #[test]
    fn each_role_has_its_permissions() {
        use Permission::{Administer, Connect, Open, Operate, Read, Trade};
        let allowed = |role| {
            let all = [Open, Connect, Read, Trade, Operate, Administer];
            all.into_iter()
                .filter(|permission| allows(&rights(role), *permission, Subject::Cluster).is_ok())
                .count()
        };
        assert_eq!(Role::ALL.map(allowed), [3, 4, 5, 6]);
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
        for role in Role::ALL {
            for (subject, is_in_scope) in subjects {
                let allowed = allows(&rights(role), Permission::Read, subject).is_ok();
                assert_eq!(allowed, is_in_scope || role == Role::Admin, "{role} {subject:?}");
            }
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
