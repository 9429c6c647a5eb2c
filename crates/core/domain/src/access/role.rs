//! Roles of users, and the permissions that a request can need.
//!
//! From viewer to admin, each role includes those before it. The roles `backup` and `client` stand beside
//! them, so roles have no order. The table of all requests in the crate `access` gives each request a
//! permission. An unknown name of a role is refused where it is parsed.

use std::fmt;

/// Name of the lease that a drill holds, to keep a second drill out. It is the only lease of
/// [`Role::Backup`].
pub const DRILL_LEASE: &str = "tenure-drill";

/// Role of a user.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Role {
    /// Reads leases, keys, orders and the state of the cluster.
    Viewer = 0,
    /// Also acquires leases, writes keys, and submits and cancels orders.
    Trader = 1,
    /// Also stops and resumes trading, and drains nodes.
    Operator = 2,
    /// Also changes the desk, the members, the users and the feature level. Has all leases and accounts.
    Admin = 3,
    /// Only makes backups and restore drills, and reports them. Has [`DRILL_LEASE`], and no account.
    Backup = 4,
    /// Reads and writes all keys and leases but those of the desk. Has no account.
    Client = 5,
}

impl Role {
    pub const ALL: [Self; 6] =
        [Self::Viewer, Self::Trader, Self::Operator, Self::Admin, Self::Backup, Self::Client];

    /// Whether lease prefixes and accounts limit a user with this role.
    pub fn has_scope(self) -> bool {
        matches!(self, Self::Viewer | Self::Trader | Self::Operator)
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::Viewer => "viewer",
            Self::Trader => "trader",
            Self::Operator => "operator",
            Self::Admin => "admin",
            Self::Backup => "backup",
            Self::Client => "client",
        }
    }

    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|role| role.name() == name)
    }

    pub fn has(self, permission: Permission) -> bool {
        permission.roles().contains(&self)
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
    /// Acquire, renew and release a lease. Whatever else its holder does needs [`Self::Trade`].
    HoldLease,
    Trade,
    /// Record a backup or a restore drill.
    RecordJob,
    Operate,
    /// Copy all data of the cluster, with the hashes of passwords and access tokens.
    BackUp,
    Administer,
}

impl Permission {
    /// Returns the role that a denial names: the least one that has the permission for any subject.
    pub fn least_role(self) -> Role {
        self.roles()[0]
    }

    /// Whether a request with this permission is an administrative act. The audit history records its denial.
    pub fn is_administrative(self) -> bool {
        matches!(self, Self::RecordJob | Self::Operate | Self::BackUp | Self::Administer)
    }

    /// Returns the roles that have the permission, beginning with [`Self::least_role`].
    fn roles(self) -> &'static [Role] {
        use Role::{Admin, Backup, Client, Operator, Trader, Viewer};
        match self {
            Self::Open | Self::Connect => &[Viewer, Trader, Operator, Admin, Backup, Client],
            Self::Read => &[Viewer, Trader, Operator, Admin, Client],
            Self::HoldLease => &[Trader, Operator, Admin, Backup, Client],
            Self::Trade => &[Trader, Operator, Admin, Client],
            Self::RecordJob => &[Operator, Admin, Backup],
            Self::Operate => &[Operator, Admin],
            Self::BackUp => &[Backup, Admin],
            Self::Administer => &[Admin],
        }
    }
}
