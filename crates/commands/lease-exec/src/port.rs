//! The exchange port of `lease exec`: its flags, and its start. The crate `exchange-port` serves it.
//!
//! The address is bound and the names are checked before the lease is requested, so that a standby fails at
//! once and not at the failover.

use std::net::{Ipv4Addr, TcpListener};
use std::path::PathBuf;
use std::sync::Arc;

use clap::Args;
use cli_common::audit::user;
use cli_common::failure::{Exit, Failure};
use exchange_port::{Grant, Settings, StartError};
use node::config::exchange::Secret;
use tenure_client::{Client, ConnectOptions};
use venue::{Connect, Endpoint};

use crate::Bot;

#[derive(Args, Debug)]
#[command(next_help_heading = "Exchange port")]
pub(crate) struct PortFlags {
    /// Serve Binance's API, Spot or USD-M futures by the account, to the program at 127.0.0.1:PORT, and send
    /// its orders through the cluster. 0 takes a free port.
    #[arg(long, value_name = "PORT", requires_all = ["strategy", "account"])]
    exchange_port: Option<u16>,
    /// Strategy of the program's orders.
    #[arg(long, requires = "exchange_port")]
    strategy: Option<String>,
    /// Gateway account of the program's orders.
    #[arg(long, requires = "exchange_port")]
    account: Option<String>,
    /// Also set the variables that this bot needs.
    #[arg(long, ignore_case = true, requires = "exchange_port")]
    preset: Option<Bot>,
    /// On Spot, show the program only its strategy's own coins, even if that has `long_only = false`.
    #[arg(long, requires = "exchange_port")]
    own_balances: bool,
    /// Algorithm that decides on the orders. Default: the name of the strategy.
    #[arg(long, requires = "exchange_port")]
    algorithm: Option<String>,
    /// Person responsible for the orders. Default: $TENURE_TRADER, else $USER, else the name of the strategy.
    #[arg(long, requires = "exchange_port")]
    trader: Option<String>,
    /// Source of market data, as https://HOST. Default: the URL that the nodes use.
    #[arg(long, value_name = "URL", requires = "exchange_port")]
    exchange_url: Option<Endpoint>,
    /// Proxy for market data, as http://HOST:PORT.
    #[arg(long, value_name = "URL", requires = "exchange_port")]
    exchange_proxy: Option<String>,
    /// File with USER:PASSWORD for that proxy.
    #[arg(long, value_name = "FILE", requires = "exchange_proxy")]
    exchange_proxy_login: Option<PathBuf>,
}

/// A port that has its address, and waits for the grant.
pub(crate) struct BoundPort {
    listener: TcpListener,
    settings: Settings,
}

impl PortFlags {
    /// Binds the port, if the flags ask for one.
    pub(crate) fn bind(
        &self,
        lease: &str,
        endpoints: &[String],
        options: &ConnectOptions,
    ) -> Result<Option<BoundPort>, Failure> {
        let (Some(port), Some(strategy), Some(account)) = (self.exchange_port, &self.strategy, &self.account)
        else {
            return Ok(None);
        };

        let trader = self.trader.clone().or_else(|| std::env::var("TENURE_TRADER").ok()).or_else(user);
        let [algorithm, trader] =
            [self.algorithm.clone(), trader].map(|name| name.unwrap_or_else(|| strategy.clone()));
        // All three names are checked by the rules for a strategy's name.
        for (flag, name) in [("--strategy", strategy), ("--algorithm", &algorithm), ("--trader", &trader)] {
            name.parse::<domain::StrategyId>()
                .map_err(|error| Failure::usage(format!("{flag} {name:?}: {error}")))?;
        }

        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).map_err(|error| {
            let message = format!("the exchange port cannot listen on 127.0.0.1:{port}: {error}");
            Failure::new(Exit::Error, "LISTEN", message, "pass another --exchange-port, or 0 for a free one")
        })?;

        let settings = Settings {
            lease: lease.to_owned(),
            strategy: strategy.clone(),
            account: account.clone(),
            algorithm,
            trader,
            own_balances: self.own_balances,
            preset: self.preset.map(Into::into),
            endpoints: endpoints.to_vec(),
            options: options.clone(),
            exchange: self.exchange_url.clone(),
            connect: self.network()?,
        };
        Ok(Some(BoundPort { listener, settings }))
    }

    pub(crate) fn is_for_freqtrade(&self) -> bool {
        matches!(self.preset, Some(Bot::Freqtrade))
    }

    /// Returns the variable that makes the bot of the preset send signs of life.
    pub(crate) fn watchdog_variable(&self) -> Option<(String, String)> {
        self.is_for_freqtrade().then(|| ("FREQTRADE__INTERNALS__SD_NOTIFY".to_owned(), "true".to_owned()))
    }

    /// Returns the connections for market data.
    fn network(&self) -> Result<Arc<dyn Connect>, Failure> {
        let Some(url) = &self.exchange_proxy else { return Ok(node::exchanges::network()) };

        // The message does not repeat the URL, which may contain a password.
        let Some(proxy) = url.parse().ok().filter(|proxy: &Endpoint| !proxy.is_encrypted) else {
            return Err(Failure::usage(
                "--exchange-proxy must be http://HOST:PORT; a user and password belong in the file of --exchange-proxy-login".into(),
            ));
        };

        let login = self.exchange_proxy_login.clone().map(Secret::File);
        if let Some(login) = &login {
            login.read().map_err(|error| Failure::usage(format!("--exchange-proxy-login {error}")))?;
        }
        Ok(node::exchanges::network_behind(proxy, login))
    }
}

impl BoundPort {
    pub(crate) fn settings(&self) -> &Settings {
        &self.settings
    }

    /// Checks the names against the desk. A cluster that does not answer is no fault yet: the start checks
    /// them again.
    pub(crate) async fn check(&self, client: &Client) -> Result<(), Failure> {
        match self.settings.check(client).await {
            Err(StartError::Cluster(error)) if !error.is_permanent() => Ok(()),
            checked => checked.map_err(failure),
        }
    }

    /// Starts the port, and returns the variables for the bot.
    pub(crate) async fn start(self, grant: Grant) -> Result<Vec<(String, String)>, Failure> {
        let preset = self.settings.preset;
        let access = self.settings.start(self.listener, grant).await.map_err(failure)?;
        Ok(access.environment(preset))
    }
}

fn failure(error: StartError) -> Failure {
    let message = format!("the exchange port cannot start: {error}");
    match error {
        StartError::Desk(_) => Failure::new(Exit::Usage, "USAGE", message, "tenure desk show"),
        StartError::NoExchange(_) => {
            Failure::new(Exit::Error, "NO_EXCHANGE", message, "tenure venue check, or pass --exchange-url")
        }
        StartError::Cluster(error) => error.into(),
        StartError::Io(_) => {
            Failure::new(Exit::Error, "IO", message, "check the limits of open files and of threads")
        }
    }
}
