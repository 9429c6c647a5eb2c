//! Rights of Redis clients: the permission of each command, and the keys and channels of the user.
//!
//! Each command is checked before its handler runs, also in transactions and scripts. Listings and messages
//! are filtered. The decision is made by the crate `access`; errors have the texts of Redis 7.2.
//!
//! A lease is a key, so that crate calls every key a lease. A user's prefixes for keys apply to channels too.
//! The *virtual* keys under `tenure:` are read-only, and report on the cluster.

use access::{Caller, Login, Proof, ReadScope, Refused};
use bytes::Bytes;
use domain::access::DEFAULT_USER;
use domain::access::Subject;
use domain::{AccountId, Permission, Published};

use crate::Error;
use crate::clients::Client;
use crate::command::{Kind, Spec};
use crate::node::Node;
use crate::passwords::{Mark, Standing};
use crate::plan::VIRTUAL_PREFIX;
use crate::session::Session;

const KEYSPACE: &[u8] = b"__keyspace@";
const KEYEVENT: &[u8] = b"__keyevent@";

impl Session {
    /// Checks the rights to a command and its keys.
    pub(crate) fn permit(&self, node: &Node, spec: &Spec, arguments: &[Bytes]) -> Result<(), Error> {
        if !node.options.gate.has_users() {
            return Ok(());
        }

        // A subcommand has its own permission, and Redis names it `command|subcommand` in errors.
        let subcommand = arguments.first().and_then(|name| spec.subcommand_named(name));
        let (needs, name) = match subcommand {
            Some(subcommand) => (subcommand.needs, format!("{}|{}", spec.name, subcommand.name).into()),
            None => (spec.needs, spec.name.into()),
        };
        // The request's name and permission are for errors and for the audit history.
        let caller = Caller { request: name, admitted: Some(needs), ..self.caller() };
        let refused = |refused| error(&caller, refused);
        node.options.gate.admit(&caller, needs).map_err(refused)?;

        // The keys of a script follow their count, so its handler checks them.
        if spec.kind != Kind::Script {
            for key in spec.keys.among(arguments) {
                permit_key(node, &caller, key)?;
            }
        }
        Ok(())
    }

    /// Checks the right to a key that is not at a fixed position among the arguments.
    pub(crate) fn permit_key(&self, node: &Node, command: &'static str, key: &[u8]) -> Result<(), Error> {
        permit_key(node, &Caller { request: command.into(), ..self.caller() }, key)
    }

    /// Checks a permission that depends on what a script does.
    pub(crate) fn permit_effect(
        &self,
        node: &Node,
        command: &'static str,
        needs: Permission,
    ) -> Result<(), Error> {
        let caller = Caller { request: command.into(), ..self.caller() };
        node.options.gate.admit(&caller, needs).map_err(|refused| error(&caller, refused))
    }

    /// Checks the right to the keys of all users, for a command that concerns them. `needs` is the permission
    /// of the command.
    pub(crate) fn permit_all_keys(
        &self,
        node: &Node,
        command: &'static str,
        needs: Permission,
    ) -> Result<(), Error> {
        let caller = Caller { request: command.into(), admitted: Some(needs), ..self.caller() };
        let decision = node.options.gate.check(&caller, Subject::AllLeases);
        decision.map_err(|refused| error(&caller, refused))
    }

    /// Checks the right to subscribe to a channel.
    pub(crate) fn permit_channel(
        &self,
        node: &Node,
        command: &'static str,
        channel: &[u8],
    ) -> Result<(), Error> {
        scope_of(channel).map_or(Ok(()), |name| self.permit_name(node, command, name))
    }

    /// Checks the right to publish a message. On a keyevent channel it is the name of a key.
    pub(crate) fn permit_message(
        &self,
        node: &Node,
        command: &'static str,
        channel: &[u8],
        message: &[u8],
    ) -> Result<(), Error> {
        self.permit_name(node, command, scope_of(channel).unwrap_or(message))
    }

    fn permit_name(&self, node: &Node, command: &'static str, name: &[u8]) -> Result<(), Error> {
        let caller = Caller { request: command.into(), ..self.caller() };
        let decision = node.options.gate.check(&caller, Subject::Lease(name));
        decision.map_err(|refused| match refused {
            Refused::Denied(_) => Error::NoChannelPermission,
            refused => error(&caller, refused),
        })
    }

    /// Returns the keys that the client may see.
    pub(crate) fn read_scope(&self, node: &Node) -> ReadScope {
        node.options.gate.read_scope(&self.caller())
    }

    /// Whether the client has logged in, or need not.
    pub(crate) fn is_logged_in(&self, node: &Node) -> bool {
        self.authenticated && node.options.gate.is_valid(&self.caller())
    }

    /// Logs the client in. `None` is the default user, who has no rights of its own.
    pub(crate) fn log_in(&mut self, login: Option<Login>) {
        self.authenticated = true;
        self.client.login.lock().clone_from(&login);
        *self.client.password.lock() = None;
        self.login = login;
        self.announced_password = None;
    }

    pub(crate) fn log_in_by_node_password(&mut self, mark: Mark) {
        self.log_in(DEFAULT_USER.parse().ok().map(|user| Login { user, proof: Proof::NodePassword }));
        *self.client.password.lock() = Some(mark);
    }

    /// Keeps a client logged in whose password has moved from the cluster into this node's file.
    pub(crate) fn follow_announced_password(&mut self, node: &Node) {
        let is_in_file = |mark: &Mark| node.options.passwords.standing_of(*mark) != Standing::Withdrawn;
        if let Some(mark) = self.announced_password.filter(is_in_file) {
            self.log_in_by_node_password(mark);
        }
    }

    pub(crate) fn log_in_by_certificate(&mut self, login: Login) {
        self.certificate = Some(login.clone());
        self.log_in(Some(login));
    }

    /// Returns the name of the user, as `ACL WHOAMI` has it.
    pub(crate) fn user(&self) -> String {
        self.login.as_ref().map_or_else(|| DEFAULT_USER.to_owned(), |login| login.user.to_string())
    }

    /// Returns the identity for the audit history.
    pub(crate) fn actor(&self) -> String {
        self.caller().actor().unwrap_or_else(|| format!("redis client {}", self.client.address))
    }

    fn caller(&self) -> Caller {
        caller(&self.client, self.login.clone())
    }
}

/// Checks the right of a client to take from a key for which it has waited.
pub(crate) fn permit_waiting(
    node: &Node,
    client: &Client,
    command: &'static str,
    key: &[u8],
) -> Result<(), Error> {
    let login = client.login.lock().clone();
    let caller = Caller { request: command.into(), ..caller(client, login) };
    node.options.gate.admit(&caller, Permission::Trade).map_err(|refused| error(&caller, refused))?;
    permit_key(node, &caller, key)
}

fn caller(client: &Client, login: Option<Login>) -> Caller {
    Caller { login, address: Some(client.address.ip()), ..Caller::default() }
}

/// Checks the right to a key. A virtual key needs one only if it shows the mode of an account.
fn permit_key(node: &Node, caller: &Caller, key: &[u8]) -> Result<(), Error> {
    let gate = &node.options.gate;
    let decision = match key.strip_prefix(VIRTUAL_PREFIX) {
        None => gate.check(caller, Subject::Lease(key)),
        Some(name) => match account_in(name) {
            Some(account) => gate.check(caller, Subject::Account(&account)),
            None => Ok(()),
        },
    };
    decision.map_err(|refused| match refused {
        Refused::Denied(_) => Error::NoKeyPermission,
        refused => error(caller, refused),
    })
}

/// Returns the account whose mode a virtual key shows.
fn account_in(name: &[u8]) -> Option<AccountId> {
    std::str::from_utf8(name.strip_prefix(b"mode:")?).ok()?.parse().ok()
}

fn error(caller: &Caller, refused: Refused) -> Error {
    let has_node_password = matches!(caller.login, Some(Login { proof: Proof::NodePassword, .. }));
    match refused {
        Refused::LoginEnded if has_node_password => Error::NoDefaultUser,
        Refused::LoginRequired | Refused::LoginEnded | Refused::NotJoined => Error::AuthenticationRequired,
        Refused::Denied(_) => Error::NoCommandPermission {
            user: caller.login.as_ref().map(|login| login.user.to_string()).unwrap_or_default(),
            command: caller.request.to_string(),
        },
    }
}

/// Returns the name that must be in the scope of a subscriber: the key of a keyspace channel, else the
/// channel itself. Returns `None` for a keyevent channel: every user may subscribe to it, and its messages
/// are filtered.
fn scope_of(channel: &[u8]) -> Option<&[u8]> {
    if channel.starts_with(KEYEVENT) {
        return None;
    }
    let Some(rest) = channel.strip_prefix(KEYSPACE) else { return Some(channel) };

    // `rest` is `DATABASE__:KEY`.
    match rest.iter().position(|byte| *byte == b':') {
        Some(colon) => Some(&rest[colon + 1..]),
        None => Some(channel),
    }
}

/// Whether a subscriber may get a message. Disconnects it if its login has ended.
pub(crate) fn may_hear(gate: &access::Gate, client: &Client, published: &Published) -> bool {
    if !gate.is_enforced() {
        return true;
    }

    let caller = caller(client, client.login.lock().clone());
    if !gate.is_valid(&caller) {
        client.killed.notify_one();
        return false;
    }

    // On a keyevent channel the message is the name of the key.
    gate.read_scope(&caller).has_lease(scope_of(&published.channel).unwrap_or(&published.message))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scope_of_keyspace_channel_is_its_key() {
        assert_eq!(scope_of(b"__keyspace@0__:desk/a:b"), Some(&b"desk/a:b"[..]));
        assert_eq!(scope_of(b"__keyspace@"), Some(&b"__keyspace@"[..]));
        assert_eq!(scope_of(b"__keyevent@0__:set"), None);
        assert_eq!(scope_of(b"news"), Some(&b"news"[..]));
    }
}
