//! Finds the keys and the commands of a server that would not fit into Tenure.
//!
//! The limits, types and commands are those of the crates `domain` and `redis`: the doctor has no list of its
//! own. Each misfit is a warning and never a failure, because queues and caches can stay in Redis while the
//! locks move.
//!
//! Read in this order: `commands`, `scan` (the walk over the keys, with its bounds), `size` (the judgement of
//! some keys).

mod commands;
mod scan;
mod size;

use std::collections::BTreeMap;
use std::fmt;

use domain::limits::{DATABASES, KEYS_MAX};
use serde::Serialize;

use self::scan::Scan;
use crate::report::Remarks;
use crate::resp::{Connection, Login, ServerError, Value};
use crate::server;

/// The remedy for most misfits.
const LEAVE: &str = "leave their clients on Redis; move only locks and elections";

/// Summary for one server. The details are warnings.
#[derive(Serialize)]
pub(crate) struct Fit {
    /// `None`: no misfit was found, but not everything could be examined.
    fits: Option<bool>,
    /// Keys in all databases, if the server reports them.
    keys: Option<usize>,
    keys_examined: usize,
}

/// Examines the commands in use and the keys. Only reads.
pub(crate) async fn examine(address: &str, login: &Login, remarks: &mut Remarks) -> Result<Fit, ServerError> {
    // Kept apart at first, so that the remarks of other tests do not decide whether the server fits.
    let mut fit_remarks = Remarks::default();
    let mut connection = Connection::open(address, login).await?;
    commands::examine(&mut connection, address, &mut fit_remarks).await?;

    let mut scan = Scan::default();
    let mut keys = None;
    match connection.call(&["INFO", "keyspace"]).await? {
        Value::Text(info) => {
            let databases = databases(&info);
            keys = Some(total(&databases));
            judge_databases(&databases, address, &mut fit_remarks);
            scan.run(&mut connection, &databases).await;
            scan.report(address, &mut fit_remarks);
        }
        answer => fit_remarks.unknown(address, "its keys", answer, "enable the command INFO"),
    }

    let fits = if fit_remarks.warnings.is_empty() {
        fit_remarks.unexamined.is_empty().then_some(true)
    } else {
        Some(false)
    };
    remarks.warnings.extend(fit_remarks.warnings);
    remarks.unexamined.extend(fit_remarks.unexamined);
    Ok(Fit { fits, keys, keys_examined: scan.keys_examined })
}

/// Returns the number of keys in each database that has some, from lines such as `db0:keys=3,expires=0`.
fn databases(info: &str) -> BTreeMap<usize, usize> {
    let database = |(name, counts): (String, String)| {
        Some((name.strip_prefix("db")?.parse().ok()?, counter(&counts, "keys")?))
    };
    server::fields(info).into_iter().filter_map(database).collect()
}

/// Returns one number of a field of `INFO` such as `calls=3,usec=20`.
fn counter(field: &str, name: &str) -> Option<usize> {
    field.split(',').find_map(|pair| pair.strip_prefix(name)?.strip_prefix('=')?.parse().ok())
}

fn total(databases: &BTreeMap<usize, usize>) -> usize {
    databases.values().copied().fold(0, usize::saturating_add)
}

fn judge_databases(databases: &BTreeMap<usize, usize>, address: &str, remarks: &mut Remarks) {
    let keys = total(databases);
    if keys > KEYS_MAX {
        remarks.warn(
            address,
            &format!("it has {keys} keys; Tenure's limit is {KEYS_MAX}"),
            "leave caches and queues on Redis",
        );
    }

    let beyond: Vec<_> =
        databases.range(usize::from(DATABASES)..).map(|(number, _)| number.to_string()).collect();
    if !beyond.is_empty() {
        let what =
            format!("it has keys in database {}; Tenure's last is {}", beyond.join(", "), DATABASES - 1);
        remarks.warn(address, &what, "select database 0 in the clients that move");
    }
}

impl fmt::Display for Fit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verdict = match self.fits {
            Some(true) => "yes",
            Some(false) => "no",
            None => "unknown",
        };
        write!(f, "all keys and commands fit into Tenure: {verdict}")?;
        match self.keys {
            Some(keys) => write!(f, " ({} of {keys} keys examined)", self.keys_examined),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn warnings(info: &str) -> Vec<String> {
        let mut remarks = Remarks::default();
        judge_databases(&databases(info), "host:1", &mut remarks);
        remarks.warnings.into_iter().map(|warning| warning.what).collect()
    }

    #[test]
    fn keys_of_all_databases_count_together() {
        assert!(warnings("# Keyspace\r\ndb0:keys=99999,expires=7\r\ndb15:keys=1,expires=0\r\n").is_empty());
        let one_more = warnings("db0:keys=99999,expires=7\r\ndb15:keys=2,expires=0\r\n");
        assert_eq!(one_more, ["it has 100001 keys; Tenure's limit is 100000"]);
    }

    #[test]
    fn database_16_is_reported() {
        assert_eq!(warnings("db16:keys=1,expires=0"), ["it has keys in database 16; Tenure's last is 15"]);
    }
}
