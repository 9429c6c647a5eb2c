//! Finds the commands that a server has executed and that Tenure lacks.
//!
//! `INFO commandstats` counts since the last start or `CONFIG RESETSTAT`, and includes the commands that
//! scripts call.

use std::cmp::Reverse;
use std::io;

use super::{LEAVE, counter};
use crate::report::Remarks;
use crate::resp::{Connection, Value};
use crate::server;

/// The command that an earlier run of the doctor has left in the statistics, as Redis 6 and Redis 7 name it.
const OWN: [&str; 2] = ["memory", "memory|usage"];

pub(super) async fn examine(
    connection: &mut Connection,
    address: &str,
    remarks: &mut Remarks,
) -> io::Result<()> {
    let answer = connection.call(&["INFO", "commandstats"]).await?;

    // The doctor's own commands are counted, so a server with statistics has at least one line.
    let statistics = match answer {
        Value::Text(info) if info.contains("cmdstat_") => info,
        answer => {
            remarks.unknown(address, "the commands in use", answer, "enable INFO commandstats");
            return Ok(());
        }
    };

    let mut listed = Vec::new();
    for (name, calls) in lacking(&statistics) {
        if !is_administrative(connection, &name).await? {
            listed.push(format!("{} ({calls})", name.replace('|', " ").to_uppercase()));
        }
    }
    if !listed.is_empty() {
        remarks.warn(
            address,
            &format!("commands in use that Tenure lacks, with their calls: {}", listed.join(", ")),
            LEAVE,
        );
    }
    Ok(())
}

/// Returns the executed commands that Tenure lacks, with their numbers of calls, the most frequent first.
fn lacking(statistics: &str) -> Vec<(String, usize)> {
    let mut commands = Vec::new();
    for (field, counts) in server::fields(statistics) {
        let Some(name) = field.strip_prefix("cmdstat_") else { continue };
        let calls = counter(&counts, "calls").unwrap_or_default();
        if calls > 0 && !redis::serves(name) && !OWN.contains(&name) {
            commands.push((name.to_owned(), calls));
        }
    }
    commands.sort_by_key(|(_, calls)| Reverse(*calls));
    commands
}

/// Whether the server flags a command as `admin`. Replicas, Sentinels and exporters send those, and do not
/// move to Tenure.
async fn is_administrative(connection: &mut Connection, name: &str) -> io::Result<bool> {
    let Value::Array(commands) = connection.call(&["COMMAND", "INFO", name]).await? else { return Ok(false) };
    let [Value::Array(description)] = commands.as_slice() else { return Ok(false) };
    let [_name, _arity, Value::Array(flags), ..] = description.as_slice() else { return Ok(false) };
    Ok(flags.contains(&Value::Simple("admin".into())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_executed_unknown_commands_are_listed() {
        let statistics = "# Commandstats\r\ncmdstat_set:calls=9,usec=1\r\ncmdstat_xadd:calls=7,usec=1\r\n\
                          cmdstat_client|tracking:calls=2,usec=1\r\ncmdstat_client|setname:calls=2,usec=1\r\n\
                          cmdstat_sort:calls=0,usec=0,rejected_calls=4\r\ncmdstat_memory|usage:calls=5,usec=1\r\n";
        assert_eq!(lacking(statistics), [("xadd".to_owned(), 7), ("client|tracking".to_owned(), 2)]);
    }
}
