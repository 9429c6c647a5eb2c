//! Faults that take a node out of service, whichever node leads.
//!
//! Permanent faults are stored in the data directory, and read at every start. A wrong state is found at a
//! checkpoint. A node with a fault serves no clients and never leads. If the stored fault cannot be read, the
//! node does not start.

use std::fmt;

use store::{Disk, Error, Note};

/// A fault of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// Its state differs from that of a majority. A restart reads the state anew.
    Differs,
    /// Its cluster was recovered without it, and now grants greater tokens.
    Replaced,
    /// Its log ends before entries that it had reported as durable.
    WentBack,
    /// It was a member and was removed.
    Removed,
}

impl Fault {
    const PERMANENT: [Self; 3] = [Self::Replaced, Self::WentBack, Self::Removed];

    /// Whether the fault remains after a restart. The node then takes no part in the group, because its votes
    /// cannot be relied on.
    pub(crate) fn is_for_good(self) -> bool {
        Self::PERMANENT.contains(&self)
    }

    /// Finds the fault by its message in the data directory: a changed message of a permanent fault is not
    /// recognized there.
    pub(crate) fn read(disk: &dyn Disk) -> Result<Option<Self>, Error> {
        let Some(text) = Note::Withdrawn.read(disk)? else { return Ok(None) };
        Ok(Self::PERMANENT.into_iter().find(|fault| text.trim() == fault.to_string()))
    }

    pub(crate) fn write(self, disk: &dyn Disk) -> Result<(), Error> {
        Note::Withdrawn.write(disk, &format!("{self}\n"))
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Differs => "its state differs from that of the majority",
            Self::Replaced => "its cluster was recovered without it",
            Self::Removed => "it was removed from the cluster",
            Self::WentBack => {
                "its data is older than what it has confirmed: a copy was put back, or the disk lost writes"
            }
        })
    }
}
