//! Redis commands: one table, one file per command family.
//!
//! A handler takes its arguments and returns a [`Plan`]. It changes nothing but the session. For an invalid
//! request it returns an [`Error`], and the connection stays open.
//!
//! Read in this order: [`table`] (all commands), [`strings`], [`ranges`], [`hashes`], [`lists`],
//! [`list_moves`], [`sets`], [`sorted_sets`] and [`scores`], [`elements`], [`expiry`], [`keys`], [`listing`],
//! [`leases`], [`transactions`], [`scripts`], [`pubsub`], [`connection`], [`client`], [`server`], [`info`],
//! [`config`], [`introspection`], [`acl`].

mod acl;
pub(crate) mod client;
mod config;
pub(crate) mod connection;
mod elements;
mod expiry;
pub(crate) mod glob;
mod hashes;
pub(crate) mod info;
pub(crate) mod introspection;
mod keys;
mod leases;
mod list_moves;
mod listing;
mod lists;
pub(crate) mod pubsub;
mod ranges;
mod scores;
mod scripts;
mod server;
mod sets;
mod sorted_sets;
mod strings;
pub(crate) mod table;
mod transactions;

pub(crate) use expiry::seconds;
pub use keys::kind as type_named;
pub(crate) use scripts::is_kept_from_scripts;
pub(crate) use table::{COMMANDS, Table};

use crate::Error;
use bytes::Bytes;
use domain::Permission;

use crate::error::echo;
use crate::node::Node;
use crate::plan::Plan;
use crate::request::Arguments;
use crate::session::Session;

/// Input of a command handler.
pub(crate) struct Call<'a> {
    /// Command name in lower case, as error replies have it.
    pub(crate) name: &'static str,
    pub(crate) arguments: Arguments,
    pub(crate) session: &'a mut Session,
    pub(crate) node: &'a Node,
}

pub(crate) type Handler = fn(&mut Call<'_>) -> Result<Plan, Error>;

/// Specification of a command, one entry of the table.
pub(crate) struct Spec {
    pub(crate) name: &'static str,
    pub(crate) arity: Arity,
    pub(crate) kind: Kind,
    pub(crate) keys: Keys,
    /// Permission that a client needs. With subcommands, each of them has its own.
    pub(crate) needs: Permission,
    /// Allowed before the client has logged in.
    pub(crate) open_to_strangers: bool,
    /// Executed immediately even between `MULTI` and `EXEC`, instead of being queued.
    pub(crate) is_never_queued: bool,
    /// Changes the connection or the node, not the group. This could not be undone when `EXEC` does nothing,
    /// so the command is refused between `MULTI` and `EXEC`.
    pub(crate) changes_session: bool,
    /// Scripts can call it.
    pub(crate) is_for_scripts: bool,
    /// Allowed for a RESP2 client with subscriptions.
    pub(crate) is_for_listeners: bool,
    pub(crate) handler: Handler,
    /// Subcommands, if the first argument selects one.
    pub(crate) subcommands: &'static [Subcommand],
}

impl Spec {
    /// Returns the subcommand that the first argument selects, or `None` if the command has no subcommands.
    pub(crate) fn subcommand(&self, arguments: &Arguments) -> Result<Option<&'static Subcommand>, Error> {
        if self.subcommands.is_empty() {
            return Ok(None);
        }
        let Some(name) = arguments.peek() else { return Ok(None) };
        let Some(found) = self.subcommand_named(name) else {
            let container = self.name.to_ascii_uppercase();
            return Err(Error::UnknownSubcommand { container, name: echo(name) });
        };
        if !found.arity.fits(arguments.len() + 1) {
            return Err(Error::Arity(format!("{}|{}", self.name, found.name)));
        }
        Ok(Some(found))
    }

    pub(crate) fn subcommand_named(&self, name: &[u8]) -> Option<&'static Subcommand> {
        self.subcommands.iter().find(|subcommand| name.eq_ignore_ascii_case(subcommand.name.as_bytes()))
    }
}

/// Number of arguments as Redis counts them: with the command name, and `-n` means at least n.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Arity(pub(crate) i32);

impl Arity {
    pub(crate) fn fits(self, arguments: usize) -> bool {
        let Ok(arguments) = i32::try_from(arguments) else { return false };
        if self.0 < 0 { arguments >= -self.0 } else { arguments == self.0 }
    }
}

/// Kind of access of a command, for transactions, scripts and `COMMAND INFO`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Read,
    /// Reads a whole database.
    Listing,
    Write,
    /// Does not go through the log.
    Server,
    /// Depends on the script.
    Script,
}

/// Positions of the keys among the arguments, as in Redis: first, last (negative counts from the end), step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Keys {
    pub(crate) first: i32,
    pub(crate) last: i32,
    pub(crate) step: i32,
}

impl Keys {
    /// Returns the keys among the arguments, which do not include the command name.
    pub(crate) fn among(self, arguments: &[Bytes]) -> impl Iterator<Item = &Bytes> {
        let Self { first, last, step } = self;

        // Positions count the command name as 0. So a `first` of 0 means no keys, and a positive `last` is
        // the exclusive end among the arguments.
        let start = usize::try_from(first).ok().and_then(|first| first.checked_sub(1));
        let end = match usize::try_from(last) {
            Ok(last) => last.min(arguments.len()),
            // -1 is the last argument, -2 the one before it.
            Err(_) => arguments.len().saturating_sub((last + 1).unsigned_abs() as usize),
        };

        let keys = start.and_then(|start| arguments.get(start..end)).unwrap_or_default();
        keys.iter().step_by(usize::try_from(step).unwrap_or_default().max(1))
    }
}

/// A subcommand of a command such as `CLIENT`.
pub(crate) struct Subcommand {
    pub(crate) name: &'static str,
    /// Counts both names.
    pub(crate) arity: Arity,
    pub(crate) needs: Permission,
    pub(crate) handler: Handler,
}

impl Call<'_> {
    /// Takes the name of the subcommand and calls its handler.
    fn subcommand(&mut self) -> Result<Plan, Error> {
        let table = self.node.commands;
        let place = table.find(self.name.as_bytes()).ok_or(Error::Syntax)?;
        let found = table.0[place].subcommand(&self.arguments)?.ok_or(Error::Syntax)?;
        self.arguments.take()?;
        (found.handler)(self)
    }

    /// Returns an error that contains the next argument.
    pub(crate) fn repeat_next(&mut self, error: fn(String) -> Error) -> Error {
        match self.arguments.take() {
            Ok(argument) => error(echo(&argument)),
            Err(syntax) => syntax,
        }
    }
}
