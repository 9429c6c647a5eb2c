//! The *twin*: a copy of the user's bot that trades alone, directly against a second simulated exchange.
//!
//! That exchange has the prices of the first, and each of its faults. Nothing else reaches the twin, so a
//! difference between the two is the cost of the cluster, or the effect of an operator.
//!
//! [`record`] reads what became of a bot's positions from a ledger, and [`difference`] compares two records.

pub(crate) mod difference;
mod record;

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, Result, bail};
use clap::ValueEnum;
use exchange_port::Access;
use lease_exec::Bot as Preset;
use local_cluster::{Environment, Layout, Ports, Process};
use serde::Deserialize;
use serde_json::{Value, json};
use venue_sim::identity::ACCOUNTS;
use wire::v1;

use crate::bot::{self, BotCopy, Start};
use crate::exchange::Exchange;
use crate::plan::{Bot, Plan};

/// The table `[twin]` of the file.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Settings {
    /// Default: the bot's command after its `--`.
    command: Option<Vec<String>>,
    /// Variables beside those of `[bot]`.
    #[serde(default)]
    environment: BTreeMap<String, String>,
}

impl Settings {
    pub(crate) fn check(&self, bot: &Bot) -> Result<(), String> {
        if !bot.own_directories {
            return Err("a twin needs bot.own_directories = true, or it would share the bot's files".into());
        }
        if self.command(bot).first().is_none_or(String::is_empty) {
            return Err(
                "the twin has no command; set twin.command, or run the bot with `tenure run … --`".into()
            );
        }
        bot::check_texts(self.command(bot), &self.environment)
    }

    fn command<'a>(&'a self, bot: &'a Bot) -> &'a [String] {
        let program = bot.command.splitn(2, |word| word == "--").nth(1);
        self.command.as_deref().or(program).unwrap_or_default()
    }

    /// Returns the preset that the bot gets from `tenure run` or `tenure lease exec`.
    fn preset(&self, bot: &Bot) -> Option<Preset> {
        let flags = bot.command.iter().take_while(|word| *word != "--").flat_map(|word| word.split('='));
        let named = flags.skip_while(|word| *word != "--preset").nth(1);
        named
            .and_then(|name| Preset::from_str(name, true).ok())
            .or_else(|| Preset::recognise(self.command(bot)))
    }
}

/// Dropping it ends its bot and its exchange.
pub(crate) struct Twin {
    pub bot: BotCopy,
    venue: Process,
    /// It reserves the ports of that exchange.
    _layout: Layout,
    pub exchange: Exchange,
    /// The body of `POST /settings` that this exchange needs before the bot starts.
    pub exchange_settings: Value,
    /// The account of the bot, which the twin has at its own exchange.
    pub account: String,
}

impl Twin {
    /// Starts its exchange, and prepares its bot. `desk` is the one that the cluster has.
    pub(crate) fn open(
        plan: &Plan,
        settings: &Settings,
        desk: &v1::Configuration,
        logs: &Path,
    ) -> Result<Twin> {
        let layout = Layout {
            data: logs.join("twin-exchange"),
            ports: Ports::free(0)?,
            environment: Environment::Cleared,
        };
        std::fs::create_dir(&layout.data)?;
        let [listen, control] = layout.ports.exchange().context("no port for the twin's exchange")?;
        let mut venue = plan.exchange(&layout)?;
        venue.start()?;

        let account = account_of(desk, &plan.bot.lease);
        let identity = plan
            .desk
            .accounts()
            .map(|(_, identity)| identity)
            .chain(ACCOUNTS)
            .find(|it| it.account == account.id);
        let identity = identity.with_context(|| format!("the exchange has no account {}", account.id))?;

        // The addresses of the cluster are empty, so that the twin cannot take the bot's lease.
        let mut variables = bot::variables(0, 1, &std::path::absolute(&plan.directory)?);
        variables.extend(bot::CLUSTER_VARIABLES.map(|name| (name, String::new())));
        variables.extend([
            ("TENURE_EXCHANGE_URL", format!("http://{listen}")),
            ("TENURE_EXCHANGE_CONTROL_URL", format!("http://{control}")),
            ("TENURE_EXCHANGE_API_KEY", identity.api_key.into()),
            ("TENURE_EXCHANGE_SECRET", identity.secret.into()),
        ]);

        // As behind a port, the variables of the preset override the user's.
        let access = Access::direct(listen, &account, identity.api_key, identity.secret);
        let preset = settings.preset(&plan.bot);
        let mut environment = plan.bot.environment.clone();
        environment.extend(settings.environment.clone());
        environment.extend(access.environment(preset.map(Into::into)));

        // At any address but Binance's, Freqtrade would miss its emergency exits, and the twin would fare
        // worse than a bot that really trades alone.
        let exchange_settings = match preset {
            Some(Preset::Freqtrade) => json!({"reworded_refusals": access.refusals_for_ccxt()}),
            _ => json!({}),
        };

        let start = Start { name: "twin", command: settings.command(&plan.bot), environment: &environment };
        let bot = BotCopy::new(plan, &start, &variables, logs)?;
        Ok(Twin {
            bot,
            venue,
            _layout: layout,
            exchange: Exchange(control),
            exchange_settings,
            account: account.id,
        })
    }

    /// Fails if its bot or its exchange has exited: there is nothing to compare with then.
    pub(crate) fn check_running(&mut self) -> Result<()> {
        if let Some(exit) = self.bot.exited()? {
            bail!("the twin {exit}");
        }
        if let Some(exit) = self.venue.exited()? {
            bail!("for the twin, {exit}");
        }
        Ok(())
    }
}

/// Returns the first account of the strategy that has this lease, or else `sim`.
fn account_of(desk: &v1::Configuration, lease: &str) -> v1::Account {
    let strategy = desk.strategies.iter().find(|strategy| strategy.lease == lease);
    let name = strategy.and_then(|strategy| strategy.accounts.first());
    let listed = desk.accounts.iter().find(|account| Some(&account.id) == name).cloned();
    listed.unwrap_or_else(|| v1::Account { id: ACCOUNTS[0].account.into(), ..Default::default() })
}
