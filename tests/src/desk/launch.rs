//! The directory and the nodes of a new desk.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use futures_util::future::try_join_all;
use serde_json::Value;

use super::Setup;
use crate::exchange::Exchange;
use crate::links::Links;
use crate::node::{Node, NodeFile};
use crate::ports::Ports;
use crate::suite;

/// Creates the desk's directory. One below [`Setup::data`] stays until the desk removes it; a temporary one
/// only if the test fails.
pub(super) fn directory(setup: &Setup) -> Result<PathBuf> {
    if let Some(data) = &setup.data {
        return Ok(tempfile::Builder::new().prefix("desk-").tempdir_in(data)?.keep());
    }

    let directory = tempfile::Builder::new().prefix("tenure-e2e-").tempdir()?;
    let path = directory.path().to_owned();
    suite::keep_on_failure(directory);
    Ok(path)
}

/// Starts the nodes, which form no cluster yet, and their links if the setup has any.
pub(super) async fn nodes(
    setup: &Setup,
    directory: &Path,
    ports: &Ports,
    exchange: &Exchange,
) -> Result<(Vec<Node>, Option<Links>)> {
    let mut files = Vec::new();
    for id in 1..=setup.node_count {
        files.push(NodeFile {
            binary: setup.program.clone(),
            settings: setup.settings.clone(),
            environment: setup.environment.clone(),
            ..NodeFile::numbered(id, directory, ports.base)
        });
    }

    let links = if setup.has_links {
        Some(Links::start(directory, &files, &exchange.address()).await?)
    } else {
        None
    };

    let keys = api_keys(setup, directory, exchange).await?;
    let kind = if setup.is_futures { "kind = \"binance-usdm\"\n" } else { "" };
    for file in &mut files {
        // A node reaches the exchange through its link, through the test's relay, or directly.
        let address = match &links {
            Some(links) => links.attach(file),
            None => setup.exchange_address.map_or_else(|| exchange.address(), |relay| relay.to_string()),
        };
        file.settings += &format!("[venues.{}]\n{kind}url = \"http://{address}\"\n{keys}", setup.venue);
    }

    Ok((try_join_all(files.into_iter().map(NodeFile::start)).await?, links))
}

/// Writes the API keys of the accounts into files, and returns the settings that name them.
async fn api_keys(setup: &Setup, directory: &Path, exchange: &Exchange) -> Result<String> {
    let identity: Value = exchange.control().get("/identity").await?;
    let accounts = identity["accounts"].as_array().context("the exchange lists no accounts")?;

    let mut settings = String::new();
    for name in &setup.accounts {
        let account = accounts.iter().find(|account| account["account"] == *name);
        let account = account.with_context(|| format!("the exchange has no account {name}"))?;

        settings += &format!("[accounts.{name}]\nvenue = {:?}\n", setup.venue);
        for part in ["api_key", "secret"] {
            let file = directory.join(format!("{part}.{name}"));
            crate::node::write_secret(&file, account[part].as_str().context("the account has no key")?)?;
            settings += &format!("{part} = {{ file = {file:?} }}\n");
        }
    }
    Ok(settings)
}
