//! Permissions of the user who runs the doctor: whether it may lock, and whether it may delete every lock at
//! once.
//!
//! `FLUSHALL` and `FLUSHDB` are never sent, not even with wrong arguments or inside `MULTI`: a server or a
//! proxy that differs from Redis could execute them. If the server does not say whether they are allowed, the
//! report calls that unknown.

use std::io;

use crate::report::Remarks;
use crate::resp::{Connection, Login, ServerError, Value};
use crate::server::{self, Server};

/// First major version of Redis with ACLs. Before it, every client may run every command.
const ACL_VERSION_MIN: u32 = 6;

enum Permission {
    Allowed,
    Denied,
    /// With the server's answer.
    Unknown(Value),
}

/// Checks that the user may lock the keys of the test. Otherwise every library would seem to fail.
pub(crate) async fn check_locking(server: &Server, login: &Login) -> Result<(), ServerError> {
    let grant = if server.is_tenure() {
        "tenure user grant NAME --role trader --lease-prefix tenure-doctor:"
    } else {
        "allow the keys and channels of the test: ACL SETUSER NAME +del ~tenure-doctor:* &tenure-doctor:*"
    };

    let key = format!("tenure-doctor:{}:rights", uuid::Uuid::now_v7().simple());
    let mut connection = Connection::open(&server.address, login).await?;
    // The key does not exist, so this tests the permission to write and changes nothing.
    match connection.call(&["DEL", &key]).await? {
        Value::Error(error) if server::is_refusal(&error) => {
            Err(ServerError::TooFewRights { said: error, grant })
        }
        _ => Ok(()),
    }
}

/// Warns if the user may run `FLUSHALL` or `FLUSHDB`, which would release every lock.
pub(crate) async fn examine_flush(
    server: &Server,
    login: &Login,
    remarks: &mut Remarks,
) -> Result<(), ServerError> {
    let address = &server.address;
    let next = if server.is_tenure() {
        "set redis.allow_flush = false in each config file"
    } else {
        "forbid it for the users that lock: ACL SETUSER NAME -flushall -flushdb"
    };

    // Both have the same remedy, so the first remark is enough.
    let mut connection = Connection::open(address, login).await?;
    for command in ["FLUSHALL", "FLUSHDB"] {
        match permission(&mut connection, server, login, command).await? {
            Permission::Denied => continue,
            Permission::Allowed => {
                remarks.warn(
                    address,
                    &format!("{command} is allowed: one typing error releases every lock"),
                    next,
                );
            }
            Permission::Unknown(answer) => {
                let next = "ask as an administrator: ACL GETUSER NAME";
                remarks.unknown(address, "whether this user may run FLUSHALL or FLUSHDB", answer, next);
            }
        }
        break;
    }
    Ok(())
}

/// Finds out whether the user may run a command, without sending it.
async fn permission(
    connection: &mut Connection,
    server: &Server,
    login: &Login,
    command: &str,
) -> io::Result<Permission> {
    if server.is_tenure() {
        return Ok(match server::setting(connection, "tenure-allow-flush").await? {
            Ok(value) if value == "no" => Permission::Denied,
            Ok(_) => Permission::Allowed,
            Err(answer) => Permission::Unknown(answer),
        });
    }

    // `rename-command` removes a command for all users.
    let description = connection.call(&["COMMAND", "INFO", command]).await?;
    if description == Value::Array(vec![Value::Null]) {
        return Ok(Permission::Denied);
    }

    let major = server.version.split('.').next().and_then(|major| major.parse::<u32>().ok());
    if server.server == "redis" && major.is_some_and(|major| major < ACL_VERSION_MIN) {
        return Ok(Permission::Allowed);
    }

    // Without a password the doctor does not log in, whatever `--user` says.
    let user = login.user.as_deref().filter(|_| login.password.is_some()).unwrap_or("default");

    // `ACL DRYRUN` answers OK, or a string with the reason for the refusal.
    Ok(match connection.call(&["ACL", "DRYRUN", user, command]).await? {
        Value::Simple(answer) if answer == "OK" => Permission::Allowed,
        Value::Text(_) => Permission::Denied,
        answer => Permission::Unknown(answer),
    })
}
