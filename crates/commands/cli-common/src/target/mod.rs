//! The cluster that a command addresses, and its login: from flags, variables and contexts.
//!
//! The *variables* are those of the environment.
//!
//! The first source with a value wins: a flag, the context of `--context`, a variable, the context of
//! `TENURE_CONTEXT` or else the selected one. The token and the client certificate of a context are one
//! value.
//!
//! The login of a context goes only to its own endpoints, unless one command line has both `--context` and
//! `--endpoints`.

#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};

use tenure_client::ConnectOptions;

use crate::connection::{GLOBAL, TlsFlags};
use crate::contexts::{Context, Contexts, NONE, Store};
use crate::failure::{Exit, Failure};

/// The nodes of `tenure dev`.
const DEFAULT_ENDPOINTS: [&str; 3] = ["127.0.0.1:7101", "127.0.0.1:7201", "127.0.0.1:7301"];

const CONTEXT: &str = "TENURE_CONTEXT";
const ENDPOINTS: &str = "TENURE_ENDPOINTS";
const TLS_AUTHORITY: &str = "TENURE_TLS_AUTHORITY";

/// The variables that can hold a login.
pub const LOGIN_VARIABLES: [&str; 4] =
    ["TENURE_TOKEN", "TENURE_TOKEN_FILE", "TENURE_TLS_CERTIFICATE", "TENURE_TLS_KEY"];

/// Flags that every command has. clap does not read their variables, because `--context` ranks between flags
/// and variables.
#[derive(clap::Args, Debug, Clone, Default)]
pub struct TargetFlags {
    /// Take endpoints, CA and login from this context, or from `none`. Default: TENURE_CONTEXT, else the one
    /// of `tenure context use`.
    #[arg(long, global = true, help_heading = GLOBAL, value_name = "NAME")]
    pub context: Option<String>,
    /// gRPC addresses of nodes, separated by commas: HOST:PORT, or unix:PATH on the machine of a node. One
    /// that answers is enough. Default: TENURE_ENDPOINTS, else those of the context, else the cluster of
    /// `tenure dev`.
    #[arg(long, global = true, help_heading = GLOBAL, value_delimiter = ',')]
    pub endpoints: Vec<String>,
    #[command(flatten)]
    pub tls: TlsFlags,
    /// File with the access token. Default: the token in TENURE_TOKEN, or the file in TENURE_TOKEN_FILE.
    #[arg(long, global = true, help_heading = GLOBAL, value_name = "FILE")]
    pub token_file: Option<PathBuf>,
}

/// The variables that stand for the flags.
#[derive(Clone, Default)]
struct Variables {
    context: Option<String>,
    endpoints: Option<Vec<String>>,
    tls: TlsFlags,
    has_token: bool,
}

/// A cluster, and the login at it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target {
    /// The context that applies.
    pub context: Option<String>,
    pub endpoints: Vec<String>,
    pub tls: TlsFlags,
    token: Option<Token>,
    /// The variables that `--context` has overruled.
    pub ignored: Vec<&'static str>,
}

/// Location of the access token.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Token {
    Variables,
    File(PathBuf),
}

impl TargetFlags {
    /// Returns the target. Reads the contexts only if one can apply.
    pub fn resolve(&self) -> Result<Target, Failure> {
        self.resolve_from(&Variables::of_process(), read_contexts)
    }

    /// Returns the target by flags and variables alone, for a command that needs no cluster.
    pub fn without_context(&self) -> Target {
        self.merge(&Variables::of_process(), &Context::default())
    }

    /// Returns the flags with which another command addresses the same cluster, if a context could lead it
    /// elsewhere.
    pub fn for_hints(&self) -> Option<String> {
        let variable = Variables::of_process().context.filter(|name| name != NONE);
        let context = self.context.clone().or(variable);

        // Without a named context, a hint needs flags only if `--endpoints` has overruled a selected one.
        let overrules_selection = || !self.endpoints.is_empty() && matches!(implicit_context(), Ok(Some(_)));
        if context.is_none() && !overrules_selection() {
            return None;
        }

        let endpoints = (!self.endpoints.is_empty()).then(|| self.endpoints.join(","));
        let text = |path: &Option<PathBuf>| path.as_deref().map(Path::to_string_lossy).map(String::from);
        let flags = [
            ("--context", context),
            ("--endpoints", endpoints),
            ("--tls-authority", text(&self.tls.tls_authority)),
            ("--tls-certificate", text(&self.tls.tls_certificate)),
            ("--tls-key", text(&self.tls.tls_key)),
            ("--token-file", text(&self.token_file)),
        ];
        let given = flags.into_iter().filter_map(|(flag, value)| Some(format!("{flag} {}", quoted(&value?))));
        Some(Vec::from_iter(given).join(" "))
    }

    /// Applies the precedence of the module's header. `read` returns the user's contexts, and is called only
    /// if one can apply.
    fn resolve_from(
        &self,
        variables: &Variables,
        read: impl FnOnce() -> Result<Contexts, Failure>,
    ) -> Result<Target, Failure> {
        let without_context = self.merge(variables, &Context::default());

        // A context that is only selected must not lend its login to endpoints from a flag or a variable.
        let has_endpoints = !self.endpoints.is_empty() || variables.endpoints.is_some();
        let named = self.context.as_ref().or(variables.context.as_ref());
        let skips_contexts = match named {
            Some(name) => name == NONE,
            None => has_endpoints,
        };
        if skips_contexts {
            return Ok(without_context);
        }

        let contexts = read()?;
        let Some(name) = named.or(contexts.selected.as_ref()) else { return Ok(without_context) };
        let context = contexts.get(name, Exit::Usage)?;

        // The flag `--context` ranks above the variables.
        if self.context.is_some() {
            let (variables, ignored) = variables.overruled_by(context);
            return Ok(Target { context: Some(name.clone()), ignored, ..self.merge(&variables, context) });
        }

        // Otherwise all endpoints must belong to the context. A variable outlives the command for which it
        // was set, so either the context or a foreign endpoint can be stale, and the user must choose.
        let target = Target { context: Some(name.clone()), ..self.merge(variables, context) };
        match target.endpoints.iter().find(|endpoint| !context.endpoints.contains(endpoint)) {
            None => Ok(target),
            Some(foreign) => {
                let source = if self.endpoints.is_empty() { ENDPOINTS } else { "--endpoints" };
                let message = format!(
                    "{CONTEXT} is {name}, but {source} has {foreign}, which is no endpoint of that context"
                );
                let next =
                    format!("pass --context {name} to use the context, or --context {NONE} to do without it");
                Err(Failure::new(Exit::Usage, "USAGE", message, &next))
            }
        }
    }

    /// Takes each value from the flags, else from the variables, else from the context.
    fn merge(&self, variables: &Variables, context: &Context) -> Target {
        let sources =
            [&self.endpoints[..], variables.endpoints.as_deref().unwrap_or_default(), &context.endpoints];
        let endpoints = match sources.into_iter().find(|endpoints| !endpoints.is_empty()) {
            Some(endpoints) => endpoints.to_vec(),
            None => DEFAULT_ENDPOINTS.map(String::from).into(),
        };

        let mut tls = self.tls.clone().or(variables.tls.clone());
        tls.tls_authority = tls.tls_authority.or(context.tls_authority.clone());
        let mut token =
            self.token_file.clone().map(Token::File).or(variables.has_token.then_some(Token::Variables));

        // The context's login is taken whole or not at all. A node tries the token and then the certificate,
        // so a mixed login could act as the context's user although another was given.
        if token.is_none() && !tls.has_login() {
            token = context.token_file.clone().map(Token::File);
            tls.tls_certificate.clone_from(&context.tls_certificate);
            tls.tls_key.clone_from(&context.tls_key);
        }
        Target { context: None, endpoints, tls, token, ignored: Vec::new() }
    }
}

impl Variables {
    fn of_process() -> Self {
        let text = |name| std::env::var_os(name).map(|value| value.to_string_lossy().into_owned());
        let path = |name| std::env::var_os(name).map(PathBuf::from);
        Self {
            context: text(CONTEXT).filter(|name| !name.is_empty()),
            endpoints: text(ENDPOINTS).map(|list| list.split(',').map(String::from).collect()),
            tls: TlsFlags {
                tls_authority: path(TLS_AUTHORITY),
                tls_certificate: path("TENURE_TLS_CERTIFICATE"),
                tls_key: path("TENURE_TLS_KEY"),
            },
            has_token: text("TENURE_TOKEN").or(text("TENURE_TOKEN_FILE")).is_some(),
        }
    }

    /// Returns the variables that still count beside `--context`, and the names of those whose endpoints or
    /// login it ignores.
    fn overruled_by(&self, context: &Context) -> (Self, Vec<&'static str>) {
        let mut ignored = Vec::new();
        if self.endpoints.as_ref().is_some_and(|endpoints| *endpoints != context.endpoints) {
            ignored.push(ENDPOINTS);
        }

        // The user of a context without a login keeps the token elsewhere, so the login of the variables
        // stays. But if they name other endpoints, their login is that of another cluster.
        let context_has_login = context.token_file.is_some() || context.tls_certificate.is_some();
        if !context_has_login && ignored.is_empty() {
            // The CA is no part of the login, so the context's applies.
            let tls = TlsFlags { tls_authority: None, ..self.tls.clone() };
            return (Self { tls, has_token: self.has_token, ..Self::default() }, ignored);
        }

        ignored.extend(self.has_token.then_some("TENURE_TOKEN or TENURE_TOKEN_FILE"));
        ignored.extend(self.tls.has_login().then_some("TENURE_TLS_CERTIFICATE"));
        (Self::default(), ignored)
    }
}

impl Target {
    /// Returns the target of one context, whatever the variables are.
    pub fn of_context(name: &str, context: &Context) -> Self {
        Self {
            context: Some(name.to_owned()),
            ..TargetFlags::default().merge(&Variables::default(), context)
        }
    }

    /// Reads the certificates and the access token.
    pub fn options(&self) -> Result<ConnectOptions, Failure> {
        self.tls.secure(self.login()?)
    }

    /// Reads the access token. The options have no TLS.
    pub fn login(&self) -> Result<ConnectOptions, Failure> {
        let file = match &self.token {
            None => return Ok(ConnectOptions::default()),
            Some(Token::File(file)) => file.clone(),
            // The client library reads a file too, but names no misleading character in it.
            Some(Token::Variables) => match std::env::var_os("TENURE_TOKEN_FILE") {
                Some(file) if std::env::var("TENURE_TOKEN").is_err() => PathBuf::from(file),
                _ => return Ok(ConnectOptions::login_from_env()?),
            },
        };

        let wrong = |why: String| Failure::usage(format!("the token file {} {why}", file.display()));
        let token =
            text::file::read_value(&file).map_err(|error| wrong(format!("cannot be read: {error}")))?;

        // A unit can name an empty file until permissions are enforced.
        if token.is_empty() && self.token != Some(Token::Variables) {
            return Err(wrong("is empty".into()));
        }
        ConnectOptions::default().with_token(&token).map_err(|_| wrong("has no access token".into()))
    }

    /// Returns the variables for a program that this command starts. It uses no context, and never gets the
    /// login of one. But it must not take its lease to another cluster, so it gets the endpoints and the CA.
    /// `None` removes a variable.
    pub fn variables_for_child(&self) -> Vec<(&'static str, Option<String>)> {
        let mut variables = vec![(CONTEXT, Some(NONE.to_owned()))];
        if self.context.is_some() {
            let authority = self.tls.tls_authority.as_ref().map(|file| file.to_string_lossy().into_owned());
            variables.extend([(ENDPOINTS, Some(self.endpoints.join(","))), (TLS_AUTHORITY, authority)]);
        }

        // A login that `--context` has overruled may be that of another cluster.
        if !self.ignored.is_empty() {
            variables.extend(LOGIN_VARIABLES.map(|name| (name, None)));
        }
        variables
    }

    /// Names the context in a failure that its settings can cause. The usual advice is about variables.
    pub fn explain(&self, failure: Failure) -> Failure {
        let Some(name) = &self.context else { return failure };
        let next = match failure.reason.as_str() {
            "LOGIN_REQUIRED" if self.token == Some(Token::Variables) => {
                format!("unset TENURE_TOKEN and TENURE_TOKEN_FILE: they replace the login of context {name}")
            }
            "LOGIN_REQUIRED" => {
                format!("check the login in `tenure context show {name}`, or pass --token-file")
            }
            "UNREACHABLE" => format!(
                "check that the nodes are running, and `tenure context show {name}`; `tenure explain \
                 no_quorum` has the steps for a cluster that is down"
            ),
            _ => return failure,
        };
        Failure { next, ..failure }
    }
}

/// Returns the context of a command without flags and endpoints.
pub fn implicit_context() -> Result<Option<String>, Failure> {
    let name = match Variables::of_process().context {
        Some(name) => Some(name),
        None => read_contexts()?.selected,
    };
    Ok(name.filter(|name| name != NONE))
}

/// Reads the contexts of the user. A process without a home directory has none.
fn read_contexts() -> Result<Contexts, Failure> {
    Store::of_user().map_or_else(|_| Ok(Contexts::default()), |store| store.read())
}

/// Returns a value as one word of a shell.
fn quoted(value: &str) -> String {
    let is_plain = value.chars().all(|letter| letter.is_ascii_alphanumeric() || "._-/:,".contains(letter));
    if is_plain && !value.is_empty() {
        value.to_owned()
    } else {
        format!("'{}'", value.replace('\'', r"'\''"))
    }
}
