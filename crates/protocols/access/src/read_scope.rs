//! [`ReadScope`]: the part of a list or a stream that a caller may see.

use std::sync::Arc;

use domain::access::allows;
use domain::{Access, AccountId, Permission, ReservedKeys, Rights, Role, UserName};

/// Leases and accounts that a caller may see.
#[derive(Clone, Debug)]
pub enum ReadScope {
    Everything,
    Limited(Arc<Access>, UserName, Arc<ReservedKeys>),
    /// All keys but the leases of the desk, for the role `client`.
    BesideDesk(Arc<ReservedKeys>),
    Nothing,
}

impl ReadScope {
    pub fn is_everything(&self) -> bool {
        matches!(self, Self::Everything)
    }

    /// Returns the rights of a caller whose scope is a list of names.
    pub fn rights(&self) -> Option<&Rights> {
        match self {
            Self::Limited(access, user, _) => access.users.get(user).map(|user| &user.rights),
            Self::Everything | Self::BesideDesk(_) | Self::Nothing => None,
        }
    }

    /// Whether the caller may see a lease or key of this name.
    pub fn has_lease(&self, name: &[u8]) -> bool {
        let covers = |rights: &Rights, reserved: &ReservedKeys| {
            allows(rights, Permission::Connect, reserved.subject(rights.role, name)).is_ok()
        };
        match self {
            Self::Everything => true,
            Self::BesideDesk(reserved) => covers(&Rights::new(Role::Client), reserved),
            Self::Limited(.., reserved) => self.rights().is_some_and(|rights| covers(rights, reserved)),
            Self::Nothing => false,
        }
    }

    pub fn has_account(&self, account: &AccountId) -> bool {
        self.is_everything() || self.rights().is_some_and(|rights| rights.covers_account(account))
    }

    pub fn has_all_accounts(&self) -> bool {
        self.is_everything() || self.rights().is_some_and(Rights::covers_all_accounts)
    }

    pub fn has_all_leases(&self) -> bool {
        self.is_everything() || self.rights().is_some_and(Rights::covers_all_leases)
    }
}
