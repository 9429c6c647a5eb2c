//! The servers of all routes for one build, and their bots. They stay up for one turn.

use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use serde_json::{Value, json};
use tests::desk::orders::{Orders, asset};
use tests::desk::{Desk, Setup, Size};
use tests::grpc;
use wire::v1;

use super::route::{GRPC, GrpcBot, PYTHON, PythonBot, Route, Sender};
use super::tap::Tap;
use crate::bot::Bot;
use crate::compare::etcd::{Etcd, EtcdClient};
use crate::rest::Login;

/// One symbol for the timed orders, and one for the load.
const SIZE: Size = Size { accounts: 1, symbols: 2, pairs: 2, round_trip_ms: 0 };
pub(super) const TIMED_SYMBOL: &str = "A0003USDT";
pub(super) const LOAD_SYMBOL: &str = "A0004USDT";

/// The exchange has one more account than the desk, for the bots that send by themselves.
const WITH_DIRECT_ACCOUNT: Size = Size { accounts: SIZE.accounts + 1, ..SIZE };

/// Amount of each base asset with which an account begins. The fees of buys are taken from it.
const HOLDINGS: &str = "10000";

const RATE_LIMITS: [&str; 4] =
    ["weight_per_minute", "requests_per_5_minutes", "orders_per_10_seconds", "orders_per_day"];

pub(super) struct Stage {
    pub(super) tap: Tap,
    desk: Desk,
    /// Index of Tenure's leader.
    leader: usize,
    python: OsString,
    /// Token of the gRPC bots.
    token: u64,
    port: Bot,
    /// Only one build has the baselines.
    etcd: Option<Etcd>,
    direct: Login,
}

impl Stage {
    /// Starts all servers in `data`.
    pub(super) async fn start(
        program: PathBuf,
        etcd: Option<Etcd>,
        python: &OsStr,
        data: &Path,
    ) -> Result<Self> {
        let tap = Tap::start(TIMED_SYMBOL)?;
        let desk = start_desk(program, &tap, data).await?;
        let leader = desk.leader().await?;

        Ok(Self {
            leader,
            python: python.into(),
            token: desk.acquire(GRPC).await?,
            port: Bot::start(&desk, desk.exchange.address().parse()?).await?,
            direct: direct_login(&desk, &tap).await?,
            etcd,
            tap,
            desk,
        })
    }

    /// Connects a new bot to the leader of a route. Only a timed one waits for its fills. The load of the
    /// Python route is sent by gRPC.
    pub(super) async fn sender(&self, route: Route, is_timed: bool) -> Result<Sender> {
        Ok(match route {
            Route::Direct => Sender::Rest(self.direct.connect().await?),
            Route::Port => Sender::Rest(self.port.login.connect().await?),
            Route::Etcd => {
                let etcd = self.etcd.as_ref().context("etcd was not started")?;
                let channel = grpc::channel(etcd.client_port(etcd.leader().await?.0))?;
                Sender::Etcd(Box::new(EtcdClient::new(channel, 0)), self.direct.connect().await?)
            }
            Route::Python if is_timed => {
                let mut endpoints = self.desk.endpoints();
                // The client begins at its first endpoint.
                endpoints.swap(0, self.leader);
                Sender::Python(Box::new(PythonBot::start(
                    &self.python,
                    &endpoints,
                    &Orders::accounts(SIZE)[0],
                )?))
            }
            Route::Grpc | Route::Python => {
                let mut client = grpc::orders(self.desk.nodes[self.leader].file.first_port)?;
                let own = v1::WatchOrdersRequest { strategy: GRPC.into(), ..Default::default() };
                let changes = if is_timed { Some(client.watch(own).await?.into_inner()) } else { None };
                Sender::Grpc(Box::new(GrpcBot {
                    client,
                    orders: self.desk.orders().clone(),
                    token: self.token,
                    changes,
                }))
            }
        })
    }
}

/// Starts a desk whose nodes reach the exchange through the tap, with a strategy for each of its routes.
async fn start_desk(program: PathBuf, tap: &Tap, data: &Path) -> Result<Desk> {
    let mut setup = Setup {
        program,
        data: Some(data.into()),
        exchange_address: Some(tap.address),
        ..Setup::generated(SIZE)
    };
    setup.exchange_flags = Setup::generated(WITH_DIRECT_ACCOUNT).exchange_flags;

    // The desk starts without its file. It gets it below, once the tap leads to the exchange.
    let mut desk_file = setup.desk_file.take().context("a generated desk has a file")?;
    for name in [GRPC, PYTHON] {
        desk_file += &format!("[strategies.{name}]\naccounts = {:?}\nlease = '{name}'\n", setup.accounts);
    }

    let mut desk = Desk::start(setup).await?;
    for limit in RATE_LIMITS {
        desk.control("/settings", json!({limit: 1_000_000_000})).await?;
    }
    for account in Orders::accounts(WITH_DIRECT_ACCOUNT) {
        for asset in (0..SIZE.symbols).map(asset) {
            desk.control("/deposit", json!({"account": account, "asset": asset, "amount": HOLDINGS})).await?;
        }
    }
    tap.lead_to(desk.exchange.address());

    desk.apply(&desk_file).await?;
    desk.wait_open().await?;
    Ok(desk)
}

async fn direct_login(desk: &Desk, tap: &Tap) -> Result<Login> {
    let identity: Value = desk.exchange.control().get("/identity").await?;
    let account = identity["accounts"]
        .as_array()
        .and_then(|accounts| accounts.last())
        .context("the exchange has no account")?;
    let part = |name: &str| account[name].as_str().map(str::to_owned).context("the account has no key");
    Ok(Login { address: tap.address.to_string(), api_key: part("api_key")?, secret: part("secret")? })
}
