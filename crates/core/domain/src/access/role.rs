//! Roles of users, and the permissions that a request can need.
//!
//! Each role includes those before it. The table of all requests in the crate `access` gives each request a
//! permission. An unknown name of a role is refused where it is parsed.

use std::fmt;

/// Role of a user. Each one includes the roles before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Role {
    /// Reads leases, keys, orders and the state of the cluster.
    Viewer,
    /// Also acquires leases, writes keys, and submits and cancels orders.
    Trader,
    /// Also stops and resumes trading, and drains nodes.
    Operator,
    /// Also changes the desk, the members, the users and the feature level. Has all leases and accounts.
    Admin,
}

impl Role {
    pub const ALL: [Self; 4] = [Self::Viewer, Self::Trader, Self::Operator, Self::Admin];

    pub fn name(self) -> &'static str {
        match self {
            Self::Viewer => "viewer",
            Self::Trader => "trader",
            Self::Operator => "operator",
            Self::Admin => "admin",
        }
    }

    pub fn has(self, permission: Permission) -> bool {
        permission.least_role().is_none_or(|least| self >= least)
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// Permission that a request needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Permission {
    /// None: also clients that did not log in may send it.
    Open,
    /// A login, of any user.
    Connect,
    Read,
    Trade,
    Operate,
    Administer,
}

impl Permission {
    /// Returns the first role that has the permission, or `None` if no role is needed.
    pub fn least_role(self) -> Option<Role> {
        match self {
            Self::Open | Self::Connect => None,
            Self::Read => Some(Role::Viewer),
            Self::Trade => Some(Role::Trader),
            Self::Operate => Some(Role::Operator),
            Self::Administer => Some(Role::Admin),
        }
    }

    /// Whether a request with this permission is an administrative act. The audit history records its denial.
    pub fn is_administrative(self) -> bool {
        matches!(self, Self::Operate | Self::Administer)
    }
}
