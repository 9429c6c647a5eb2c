//! `tenure venue-sim`: runs the simulated exchange as a program, with an optional journal on disk.
//!
//! It ends with an error if a port is in use, or if the journal cannot be read or written.

use std::future::pending;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, Result, bail};
use clap::{Args, value_parser};
use cli_common::output::say;
use futures_util::stream::{self, BoxStream, Stream, StreamExt};
use node::host;
use store::{Disk, DiskFile, OpenMode, RealDisk};
use tokio::net::TcpListener;
use tokio::sync::watch;
use venue_sim::engine::{LEVERAGE_MAX, MarginType, Symbol};
use venue_sim::identity::{self, ACCOUNT, API_KEY, HEDGE, SECRET};
use venue_sim::limits::ACCOUNTS_MAX;
use venue_sim::{Connection, FuturesAccount, Journal, Network, Options, Quoting, Storage, Venue};

/// Run a simulated exchange with the wire format of Binance Spot and USD-M futures.
#[derive(Args, Debug)]
pub struct VenueSim {
    /// Address for clients: REST, the WebSocket API at /ws-api/v3, streams at /ws and /stream, and those of
    /// futures below /public, /market and /private.
    #[arg(long, default_value = "127.0.0.1:7900")]
    listen: String,
    /// Address for control: ledger, faults and fills. It has no authentication: any client that can connect
    /// controls the exchange.
    #[arg(long, default_value = "127.0.0.1:7901")]
    control: String,
    /// Seed of random prices, names and faults.
    #[arg(long, default_value_t = 0)]
    seed: u64,
    /// Number of spot symbols, and of futures contracts: BTCUSDT, ETHUSDT, then A0003USDT, A0004USDT and so
    /// on.
    #[arg(long, value_name = "COUNT", default_value_t = 2, value_parser = value_parser!(u16).range(2..))]
    symbols: u16,
    /// Also list this asset against USDT. Can be repeated.
    #[arg(long = "asset", value_name = "NAME", value_parser = parse_asset)]
    assets: Vec<Symbol>,
    /// Also list ETHBTC, whose quote amounts are rounded to eight decimal places.
    #[arg(long)]
    ethbtc: bool,
    /// Also list BTCUSDT_991225, a futures contract with a delivery date.
    #[arg(long)]
    dated_contract: bool,
    /// Futures settings of a new account: its name, then any of ,hedge ,isolated and ,leverage=N. Can be
    /// repeated. The name hedge adds an account.
    #[arg(long = "futures-account", value_name = "SETTINGS", value_parser = parse_futures_account)]
    futures_accounts: Vec<(String, FuturesAccount)>,
    /// Serve only the REST paths below /api, as Binance's test network does.
    #[arg(long)]
    test_network: bool,
    /// Number of accounts: sim, main, then account3, account4 and so on.
    #[arg(long, value_name = "COUNT", default_value_t = 2, value_parser = value_parser!(u16).range(2..=ACCOUNTS_MAX as i64))]
    accounts: u16,
    /// Simulated round-trip time of the network.
    #[arg(long, value_name = "MS", default_value_t = 0)]
    round_trip_ms: u32,
    /// Run without a market maker, so that nobody quotes.
    #[arg(long)]
    no_quotes: bool,
    /// Quote around a price that only the control API moves.
    #[arg(long, conflicts_with = "no_quotes")]
    no_random_walk: bool,
    /// Keep orders, trades, balances and ids in this directory across restarts. Default: start empty each
    /// time.
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
    /// Exit when the process with this id exits.
    #[arg(long, hide = true)]
    end_with: Option<u32>,
}

impl VenueSim {
    fn options(&self) -> Result<Options> {
        let quoting =
            if self.no_random_walk { Quoting { step: 0, ..Quoting::default() } } else { Quoting::default() };
        let mut options = Options {
            seed: self.seed,
            accounts: identity::accounts(self.accounts.into()),
            round_trip_ms: self.round_trip_ms,
            quoting: (!self.no_quotes).then_some(quoting),
            test_network: self.test_network,
            futures_accounts: self.futures_accounts.iter().cloned().collect(),
            ..Options::default()
        };
        // Of two symbols with one name the later counts, so `--asset BTC` leaves BTCUSDT as it is.
        options.spot.symbols = [self.assets.clone(), Symbol::many(self.symbols.into())].concat();
        options.spot.symbols.extend(self.ethbtc.then(Symbol::ethbtc));
        options.futures.symbols = Symbol::many_futures(self.symbols.into());
        options.futures.symbols.extend(self.dated_contract.then(Symbol::dated));

        options.accounts.extend(options.futures_accounts.contains_key(HEDGE.account).then_some(HEDGE));
        for name in options.futures_accounts.keys() {
            if options.accounts.iter().all(|identity| identity.account != name) {
                bail!(
                    "--futures-account names the unknown account {name}; use sim, main or hedge, or raise --accounts"
                );
            }
        }
        Ok(options)
    }
}

fn parse_asset(name: &str) -> Result<Symbol, &'static str> {
    if name.is_empty() || name == "USDT" || !name.chars().all(char::is_alphanumeric) {
        return Err("the name must consist of letters and digits of any script, and must not be USDT");
    }
    Ok(Symbol::of_asset(name))
}

fn parse_futures_account(text: &str) -> Result<(String, FuturesAccount), String> {
    let mut words = text.split(',');
    let name = words.next().unwrap_or_default();
    let mut settings = FuturesAccount::default();
    for word in words {
        match (word, word.strip_prefix("leverage=")) {
            ("hedge", _) => settings.hedge_mode = true,
            ("isolated", _) => settings.margin_type = MarginType::Isolated,
            (_, Some(number)) => {
                let leverage = number.parse().ok().filter(|leverage| (1..=LEVERAGE_MAX).contains(leverage));
                settings.leverage =
                    leverage.ok_or(format!("leverage {number} must be from 1 to {LEVERAGE_MAX}"))?;
            }
            _ => return Err(format!("unknown setting {word:?}; use hedge, isolated or leverage=N")),
        }
    }
    Ok((name.into(), settings))
}

pub fn run(args: &VenueSim) -> Result<()> {
    if let Some(parent) = args.end_with {
        host::end_with_parent(parent)?;
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(serve(args))
}

async fn serve(args: &VenueSim) -> Result<()> {
    let bind = async |address: &str| {
        TcpListener::bind(address).await.with_context(|| format!("cannot listen on {address}"))
    };
    let exchange = bind(&args.listen).await?;
    let control = bind(&args.control).await?;
    let options = args.options()?;
    let (venue, journal) = match &args.data {
        Some(data) => open(data, options)?,
        None => (Venue::new(options, host::wall_ms()), None),
    };

    for line in announcement(&exchange.local_addr()?.to_string(), &control.local_addr()?.to_string()) {
        say(&line);
    }
    say("ready");

    let stop = async {
        if let Err(error) = host::wait_for_signal().await {
            tracing::warn!(%error, "cannot receive signals; stop this process with SIGKILL");
            pending::<()>().await;
        }
    };
    let clock = Arc::new(host::wall_ms);
    let clients = accept_unless_refused(exchange, venue.network())?;
    let served = venue_sim::serve_venue(venue, journal, clock, clients, accept(control), stop).await;
    served.with_context(|| match &args.data {
        Some(data) => format!("the simulated exchange stopped; its data is in {}", data.display()),
        None => "the simulated exchange stopped".into(),
    })
}

/// Opens an exchange with the state of its journal, also after a crash.
fn open(data: &Path, options: Options) -> Result<(Venue, Option<Journal>)> {
    let storage = JournalFile::open(data)?;
    let opened = Journal::open(Box::new(storage), options, host::wall_ms());
    let (journal, venue) = opened.with_context(|| {
        let file = data.join(JOURNAL);
        format!(
            "{} cannot be used; choose another --data, or move the file away to start empty",
            file.display()
        )
    })?;
    Ok((venue, Some(journal)))
}

/// The journal's file, and the temporary file that replaces it.
const JOURNAL: &str = "exchange.journal";
const NEW_JOURNAL: &str = "exchange.journal.new";

/// The journal of an exchange. Its directory is locked for other processes.
struct JournalFile {
    disk: RealDisk,
    file: Arc<dyn DiskFile>,
    length: u64,
}

impl JournalFile {
    fn open(data: &Path) -> Result<JournalFile> {
        let disk = RealDisk::open(data)?;
        let file = disk.open(JOURNAL, OpenMode::Create);
        let file = file.with_context(|| format!("{} cannot be opened", disk.locate(JOURNAL)))?;
        Ok(JournalFile { length: file.len()?, disk, file })
    }
}

impl Storage for JournalFile {
    fn read(&mut self) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; usize::try_from(self.length).map_err(io::Error::other)?];
        self.file.read_at(&mut bytes, 0)?;
        Ok(bytes)
    }

    /// Appends without a sync: data survives `kill -9`, but not a power cut. A simulation does not need a
    /// sync for each order.
    fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.file.write_at(bytes, self.length)?;
        self.length += bytes.len() as u64;
        Ok(())
    }

    /// Syncs a new file and renames it over the journal, so that a crash leaves the old or the new one whole.
    fn replace(&mut self, bytes: &[u8]) -> io::Result<()> {
        let file = self.disk.open(NEW_JOURNAL, OpenMode::Truncate)?;
        file.write_at(bytes, 0)?;
        file.sync()?;
        self.disk.rename(NEW_JOURNAL, JOURNAL)?;
        self.disk.sync_dir("")?;

        self.file = file;
        self.length = bytes.len() as u64;
        Ok(())
    }
}

/// Returns the lines with the addresses of the exchange and the API key of its account.
pub fn announcement(listen: &str, control: &str) -> [String; 2] {
    let symbols: Vec<String> =
        Options::default().spot.symbols.into_iter().map(|symbol| symbol.name).collect();
    [
        format!("exchange: http://{listen}  ws://{listen}/ws-api/v3  control http://{control}"),
        format!(
            "  account {ACCOUNT}, symbols {}, API key {API_KEY}, secret {SECRET}; account main and Ed25519 keys: http://{control}/identity",
            symbols.join(" and ")
        ),
    ]
}

/// Accepts clients. Closes the port while the network refuses all connections, and fails if it cannot open it
/// again.
fn accept_unless_refused(
    listener: TcpListener,
    network: watch::Receiver<Network>,
) -> io::Result<impl Stream<Item = io::Result<Connection>> + Send + Unpin> {
    let address = listener.local_addr()?;
    let next = move |(mut clients, mut network): (
        BoxStream<'static, io::Result<Connection>>,
        watch::Receiver<Network>,
    )| async move {
        loop {
            let accepted = tokio::select! {
                client = clients.next() => client,
                _ = network.wait_for(Network::refuses_all) => None,
            };
            if let Some(client) = accepted {
                return Ok(Some((client?, (clients, network))));
            }

            // This closes the listener, so that the kernel refuses connections until the fault ends.
            drop(clients);
            network.wait_for(|network| !network.refuses_all()).await.map_err(io::Error::other)?;
            clients = accept(TcpListener::bind(address).await?).boxed();
        }
    };
    Ok(Box::pin(stream::try_unfold((accept(listener).boxed(), network), next)))
}

/// Accepts connections, each with the client's IP address.
fn accept(listener: TcpListener) -> impl Stream<Item = io::Result<Connection>> + Send + Unpin {
    host::accept(listener).map(|socket| {
        let socket = socket?;
        let address = socket.peer_addr().map(|peer| peer.ip().to_string()).unwrap_or_default();
        Ok(Connection { address, socket: Box::new(socket) })
    })
}
