//! `tenure context`: names the clusters of this user. It connects to none of them, and never prints a token.

use std::path::PathBuf;

use anyhow::Result;
use clap::Subcommand;
use cli_common::contexts::{self, Context, Contexts, NONE, Store};
use cli_common::failure::{Exit, Failure};
use cli_common::output::{Format, Table, or_dash, warn};
use cli_common::target::{Target, TargetFlags, implicit_context};
use serde::Serialize;
use tenure_client::UNIX;

#[derive(Subcommand, Debug)]
pub enum ContextCommand {
    /// Save --endpoints, the TLS flags and --token-file under a name. The context refers to the files, and is
    /// not selected yet.
    Add {
        /// Name of the context.
        name: String,
        /// Replace a context of this name that has other settings.
        #[arg(long)]
        replace: bool,
    },
    /// List the contexts.
    List,
    /// Show the endpoints and the files of a context.
    Show {
        /// Name of the context. Default: the one that other commands would use.
        name: Option<String>,
    },
    /// Select the context of all commands that name neither a context nor endpoints.
    Use {
        /// Name of the context, or `none`.
        name: String,
    },
    /// Remove a context. Its files stay, and its token stays valid.
    Remove {
        /// Name of the context.
        name: String,
    },
}

#[derive(Serialize)]
struct View {
    name: String,
    selected: bool,
    #[serde(flatten)]
    context: Context,
}

pub fn run(command: &ContextCommand, flags: &TargetFlags, format: Format) -> Result<()> {
    let store = Store::of_user()?;
    match command {
        ContextCommand::Add { name, replace } => {
            let view = add(&store, name, context_of(name, flags)?, *replace)?;
            Ok(format
                .one(&view, |_| format!("saved context {name}\nnext: tenure --context {name} status"))?)
        }
        ContextCommand::List => {
            let all = store.read()?;
            let views = all.contexts.keys().map(|name| view(&all, name)).collect::<Result<Vec<_>, _>>()?;
            Ok(format.many(&views, list)?)
        }
        ContextCommand::Show { name } => {
            let name = if name.is_some() { name.clone() } else { flags.resolve()?.context };
            let unnamed = || {
                Failure::new(Exit::NotFound, "UNKNOWN_CONTEXT", "no context applies", "tenure context list")
            };
            let all = store.read()?;
            let name = name.ok_or_else(unnamed)?;
            Ok(format.one(&view(&all, &name)?, details)?)
        }
        ContextCommand::Use { name } => select(&store, name, format),
        ContextCommand::Remove { name } => {
            let view = remove(&store, name)?;
            let selection = if view.selected { "; no context is selected now" } else { "" };
            Ok(format.one(&view, |_| format!("removed context {name}{selection}"))?)
        }
    }
}

/// Returns the context that the flags describe, if a command could use it. Variables do not count: they may
/// be another cluster's.
fn context_of(name: &str, flags: &TargetFlags) -> Result<Context, Failure> {
    contexts::check_name(name)?;
    if flags.endpoints.is_empty() {
        return Err(Failure::usage("a context needs --endpoints".into()));
    }
    if let Some(wrong) = flags.endpoints.iter().find(|endpoint| !is_endpoint(endpoint)) {
        return Err(Failure::usage(format!("--endpoints: {wrong:?} is neither HOST:PORT nor unix:/PATH")));
    }

    let absolute = |file: &Option<PathBuf>| {
        let file = file.as_ref().map(std::path::absolute).transpose();
        file.map_err(|error| Failure::usage(format!("a relative path cannot be resolved: {error}")))
    };
    let context = Context {
        endpoints: flags.endpoints.clone(),
        tls_authority: absolute(&flags.tls.tls_authority)?,
        tls_certificate: absolute(&flags.tls.tls_certificate)?,
        tls_key: absolute(&flags.tls.tls_key)?,
        token_file: absolute(&flags.token_file)?,
    };

    // Build the options once, so that an unusable file is found now and not by a later command.
    Target::of_context(name, &context).options()?;
    Ok(context)
}

fn is_endpoint(endpoint: &str) -> bool {
    if let Some(path) = endpoint.strip_prefix(UNIX) {
        return path.starts_with('/');
    }
    let authority = endpoint.parse::<tonic::codegen::http::uri::Authority>();
    authority.is_ok_and(|authority| {
        !authority.host().is_empty() && authority.port_u16().is_some_and(|port| port > 0)
    })
}

fn add(store: &Store, name: &str, context: Context, replace: bool) -> Result<View, Failure> {
    store.update(|all| {
        if !replace && all.contexts.get(name).is_some_and(|present| *present != context) {
            let message = format!("context {name} exists with other settings; nothing was changed");
            let next = format!("see `tenure context show {name}`; pass --replace, or choose another name");
            return Err(Failure::new(Exit::Conflict, "CONTEXT_EXISTS", message, &next));
        }
        all.contexts.insert(name.to_owned(), context);
        view(all, name)
    })
}

fn select(store: &Store, name: &str, format: Format) -> Result<()> {
    let selected = (name != NONE).then(|| name.to_owned());
    store.update(|all| {
        if selected.is_some() {
            all.get(name, Exit::NotFound)?;
        }
        all.selected.clone_from(&selected);
        Ok(())
    })?;

    if implicit_context()? != selected {
        warn("TENURE_CONTEXT overrules the selection in this shell; unset it");
    } else if selected.is_some()
        && TargetFlags::default().resolve().is_ok_and(|target| target.context.is_none())
    {
        warn("TENURE_ENDPOINTS overrules the selection in this shell; unset it");
    }
    let json = serde_json::json!({ "selected": selected });
    Ok(format.one(&json, |_| format!("selected context: {name}"))?)
}

fn remove(store: &Store, name: &str) -> Result<View, Failure> {
    store.update(|all| {
        let removed = view(all, name)?;
        all.contexts.remove(name);
        all.selected.take_if(|selected| selected == name);
        Ok(removed)
    })
}

fn view(all: &Contexts, name: &str) -> Result<View, Failure> {
    let context = all.get(name, Exit::NotFound)?.clone();
    Ok(View { name: name.to_owned(), selected: all.selected.as_deref() == Some(name), context })
}

fn list(views: &[View]) -> Table {
    let mut table = Table::with_head(&["name", "selected", "tls", "login", "endpoints"]);
    for View { name, selected, context } in views {
        let login = match (&context.token_file, &context.tls_certificate) {
            (Some(_), _) => "token",
            (None, Some(_)) => "certificate",
            (None, None) => "-",
        };
        let tls = yes_or_no(context.tls_authority.is_some());
        table.row([name.as_str(), yes_or_no(*selected), tls, login, &context.endpoints.join(",")]);
    }
    table
}

fn details(View { name, selected, context }: &View) -> Table {
    let Context { endpoints, tls_authority, tls_certificate, tls_key, token_file } = context;
    let mut table = Table::default();
    table.row(["name", name]);
    table.row(["selected", yes_or_no(*selected)]);
    table.row(["endpoints", &endpoints.join(",")]);

    let files = [
        ("tls_authority", tls_authority),
        ("tls_certificate", tls_certificate),
        ("tls_key", tls_key),
        ("token_file", token_file),
    ];
    for (setting, file) in files {
        table.row([setting, &or_dash(file.as_ref().map(|file| file.display()))]);
    }
    table
}

fn yes_or_no(is_so: bool) -> &'static str {
    if is_so { "yes" } else { "no" }
}
