//! Changes to the data directory of a stopped node: disaster recovery, and new addresses of members.

pub(crate) mod address_overrides;
pub(crate) mod recovery;
pub(crate) mod stopped;
