//! Operation of a cluster: status, leadership, members, backups and recovery.

mod backup;
mod checks;
mod crashes;
mod dev;
mod diagnosis;
mod drills;
pub(crate) mod faults;
mod leadership;
mod leads_last;
mod members;
mod mistakes;
mod notifications;
mod operations;
mod recovery;
mod report;
mod snapshot;
pub(crate) mod status;
