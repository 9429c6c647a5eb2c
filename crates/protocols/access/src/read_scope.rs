//! [`ReadScope`]: the part of a list or a stream that a caller may see.

use std::sync::Arc;

use domain::{Access, AccountId, Key, ReservedKeys, Rights, Role, UserName};

/// Leases and accounts that a caller may see.
#[derive(Clone, Debug)]
pub enum ReadScope {
    Everything,
    Limited(Arc<Access>, UserName),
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
            Self::Limited(access, user) => access.users.get(user).map(|user| &user.rights),
            Self::Everything | Self::BesideDesk(_) | Self::Nothing => None,
        }
    }

    /// Whether the caller may see a lease or key of this name.
    pub fn has_lease(&self, name: &[u8]) -> bool {
        match self {
            Self::Everything => true,
            Self::BesideDesk(reserved) => {
                Rights::new(Role::Client).covers_lease(name) && !reserved.is_desk_lease(&Key::new(0, name))
            }
            Self::Limited(..) | Self::Nothing => {
                self.rights().is_some_and(|rights| rights.covers_lease(name))
            }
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
