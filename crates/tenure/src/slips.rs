//! Warns of arguments that are valid but probably not meant: names that match nothing, and durations in
//! months.
//!
//! A warning changes neither the effect nor the exit code. Names are looked up after the command has run, so
//! that no order and no kill switch waits for it.

use std::time::Duration;

use anyhow::Result;
use clap::ArgMatches;
use cli_common::failure::{Exit, Failure};
use cli_common::{output, requests};
use tenure_client::Client;
use tokio::time::timeout;
use wire::switch::Scope;
use wire::v1;

/// Timeout for the list of known names. Without it there is no warning.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

/// Commands whose names are those of the desk and of its users.
const WITH_NAMES: [&str; 9] =
    ["order", "position", "balance", "reconcile", "kill-switch", "mode", "breaker", "user", "token"];

/// Subcommands that succeed only with known names, or warn by themselves.
const STRICT: [&str; 7] = ["submit", "authorize", "engage", "release", "set", "revoke", "remove"];

/// The names in a command line, each with its kind: `account`, `strategy`, `symbol`, `venue` or `user`.
#[derive(Default)]
pub struct Names {
    named: Vec<(String, String)>,
    /// The subcommand is one of [`STRICT`], so a success needs no look-up.
    is_strict: bool,
}

/// Warns of each duration such as `5M`, which is five months.
pub fn warn_of_months(matches: &ArgMatches) {
    let (_, arguments) = innermost(matches);

    // An argument for a point in time is an `i64`, and also accepts an age such as `24h`.
    let is_span =
        |id: &&str| arguments.try_get_one::<Duration>(id).is_ok() || arguments.try_get_one::<i64>(id).is_ok();
    // Backups are often kept for months.
    for id in arguments.ids().map(clap::Id::as_str).filter(is_span).filter(|id| *id != "keep_for") {
        for value in values(arguments, id).filter(|value| has_months(value)) {
            let flag = id.replace('_', "-");
            output::warn(format_args!("--{flag} {value}: M means months; write m for minutes"));
        }
    }
}

fn has_months(duration: &str) -> bool {
    duration.split(|character: char| !character.is_alphabetic()).any(|unit| unit == "M")
}

impl Names {
    pub fn of(matches: &ArgMatches) -> Self {
        let Some(command) = matches.subcommand_name().filter(|name| WITH_NAMES.contains(name)) else {
            return Self::default();
        };
        let (subcommand, arguments) = innermost(matches);
        let mut named = Vec::new();
        for kind in ["account", "strategy", "symbol", "venue", "user"] {
            // `tenure user` takes the user as its argument `name`.
            let id = if (kind, command) == ("user", "user") { "name" } else { kind };
            named.extend(values(arguments, id).map(|name| (kind.to_owned(), name)));
        }
        if let Ok(Some(scope)) = arguments.try_get_one::<Scope>("scope") {
            named.extend(scope.to_string().split_once(':').map(|(kind, name)| (kind.into(), name.into())));
        }
        Self { named, is_strict: STRICT.contains(&subcommand) }
    }

    /// Warns of unknown names after a success. Adds the nearest ones to the message of a failure.
    pub async fn explain(&self, client: &Client, result: Result<()>) -> Result<()> {
        let Err(error) = result else {
            if !self.is_strict {
                self.unknown(client).await.into_iter().for_each(output::warn);
            }
            return Ok(());
        };
        let mut failure: Failure = Failure::wrap(error).downcast()?;
        if failure.exit == Exit::NotFound {
            failure.message = [vec![failure.message], self.unknown(client).await].concat().join("; ");
        }
        Err(failure.into())
    }

    /// Returns a message for each name that matches nothing. Each kind is looked up once.
    async fn unknown(&self, client: &Client) -> Vec<String> {
        let mut unknown = Vec::new();
        for same_kind in self.named.chunk_by(|one, other| one.0 == other.0) {
            let (kind, _) = &same_kind[0];
            let Ok(Some(known)) = timeout(LOOKUP_TIMEOUT, known(client, kind)).await else { continue };
            unknown.extend(same_kind.iter().filter_map(|(_, name)| unmatched(kind, name, &known)));
        }
        unknown
    }
}

/// Returns a message with the nearest name, if `name` is none of the known ones.
pub fn unmatched(kind: &str, name: &str, known: &[String]) -> Option<String> {
    if known.iter().any(|known| known == name) {
        return None;
    }
    let nearest = text::nearest(name, known.iter().map(String::as_str));
    let nearest = nearest.map(|nearest| format!("; the nearest is {nearest:?}")).unwrap_or_default();
    Some(format!("{name:?} matches no {kind}{nearest}"))
}

/// Returns the names of a kind, if the cluster lists them for this caller.
async fn known(client: &Client, kind: &str) -> Option<Vec<String>> {
    if kind == "user" {
        let users = client.call_any(async |c| Client::access(c).list_users(v1::ListUsersRequest {}).await);
        return Some(users.await.ok()?.users.into_iter().map(|user| user.name).collect());
    }
    let v1::Configuration { venues, accounts, strategies, .. } =
        requests::show_desk(client).await.ok()?.configuration?;
    Some(match kind {
        "account" => accounts.into_iter().map(|account| account.id).collect(),
        "strategy" => strategies.into_iter().map(|strategy| strategy.id).collect(),
        "venue" => venues.into_iter().map(|venue| venue.id).collect(),
        "symbol" => {
            venues.into_iter().flat_map(|venue| venue.symbols).map(|instrument| instrument.symbol).collect()
        }
        _ => return None,
    })
}

/// Returns the name and the arguments of the last subcommand.
fn innermost(matches: &ArgMatches) -> (&str, &ArgMatches) {
    let commands = std::iter::successors(Some(("", matches)), |(_, matches)| matches.subcommand());
    commands.last().expect("there is a first one")
}

fn values(arguments: &ArgMatches, id: &str) -> impl Iterator<Item = String> {
    let values = arguments.try_get_raw(id).ok().flatten().into_iter().flatten();
    values.filter(|value| !value.is_empty()).map(|value| value.to_string_lossy().into_owned())
}
