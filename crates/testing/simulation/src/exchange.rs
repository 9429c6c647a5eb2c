//! The simulated exchange `venue-sim` on a turmoil host of its own, served over its real endpoints.
//!
//! No fault of the cluster concerns this host. It has failures of its own, which its simulated operator sets.

use std::io;
use std::sync::Arc;

use futures_util::{StreamExt, stream};
use turmoil::Sim;
use turmoil::net::TcpStream;
use venue_sim::engine::{MarginType, Rounding, Symbol};
use venue_sim::{Connection, FuturesAccount, Options, Quoting};

use crate::clock::true_ms;
use crate::gateway::IDENTITY;
use crate::nodes::{accept, listen, place};
use crate::plan::protection::{Market, Protection};
use crate::plan::{Exchange, Futures, Plan};

pub(crate) const HOST: &str = "exchange";
pub(crate) const PORT: u16 = 7900;
pub(crate) const CONTROL_PORT: u16 = 7901;
pub(crate) const FALLBACK_PORT: u16 = 7902;

/// Order limit of an account. Only an incident reaches it.
pub(crate) const ORDERS_PER_10_SECONDS: u32 = 1000;

/// Order limit of a Spot account whose desk has no `message_rate`. A bot that runs away reaches it.
const SCARCE_ORDERS_PER_10_SECONDS: u32 = 50;

/// Maximum price move a second, in basis points: enough that the price reaches orders that rest near it.
const PRICE_STEP: u32 = 5;

/// Greatest notional of a quote. It is a part of what a seed means.
const QUOTE_VALUE_MAX: u32 = 50_000;

/// Leverage of a futures account. No move of a run comes near its liquidation price.
pub(crate) const LEVERAGE: u32 = 5;

/// The symbol in which price × quantity has more decimal places than a balance, and its quote asset.
pub(crate) const ROUNDED_SYMBOL: &str = "ETHBTC";
pub(crate) const ROUNDED_ASSET: &str = "BTC";

/// Returns the symbols of the exchange, which are also those of the desk.
pub(crate) fn symbols(plan: &Exchange) -> Vec<Symbol> {
    [Symbol::many(plan.symbols), vec![Symbol::ethbtc()]].concat()
}

/// Returns the symbols of a run that is judged by the outcomes for positions.
pub(crate) fn protected_symbols(market: Market) -> Vec<Symbol> {
    let many = if market == Market::Spot { Symbol::many } else { Symbol::many_futures };
    // The numbered symbols follow BTCUSDT and ETHUSDT.
    many(2 + Protection::SYMBOLS.len()).split_off(2)
}

/// Adds a host for the exchange and starts it, in a run that trades.
pub(crate) fn install(sim: &mut Sim<'_>, plan: &Plan) {
    let quoting =
        Some(Quoting { levels: 3, step: PRICE_STEP, value_max: QUOTE_VALUE_MAX, ..Quoting::default() });
    let options = Options { seed: plan.seed, quoting, ..Options::default() };

    let options = match (plan.trading, plan.futures, &plan.protection) {
        (Some(trading), ..) => with_spot(options, &trading.exchange),
        (_, Some(futures), _) => with_futures(options, &futures),
        (.., Some(protection)) => with_protection(options, protection),
        (None, None, None) => return,
    };
    sim.host(HOST, move || live(options.clone()));
}

fn with_spot(mut options: Options, plan: &Exchange) -> Options {
    options.round_trip_ms = plan.round_trip_ms;
    options.spot.symbols = symbols(plan);
    options.quote_rounding = [Rounding::Down, Rounding::Up, Rounding::Nearest][(options.seed % 3) as usize];

    // A banned client would stop trading and prove nothing, so the request limits are never reached.
    options.spot.allowance.weight_per_minute = u32::MAX;
    options.spot.allowance.orders_per_10_seconds = ORDERS_PER_10_SECONDS;
    options
}

fn with_futures(mut options: Options, plan: &Futures) -> Options {
    options.round_trip_ms = plan.round_trip_ms;
    options.futures.allowance.weight_per_minute = u32::MAX;

    let margin_type = if plan.is_isolated { MarginType::Isolated } else { MarginType::Crossed };
    let account = FuturesAccount { hedge_mode: plan.is_hedge, leverage: LEVERAGE, margin_type };
    options.futures_accounts.insert(IDENTITY.account.into(), account);
    options
}

fn with_protection(mut options: Options, plan: &Protection) -> Options {
    // Only the run moves the price, so that its bots know it.
    options.quoting = Some(Quoting {
        levels: 1,
        step: 0,
        interval_ms: 60_000,
        value_max: QUOTE_VALUE_MAX,
        ..Quoting::default()
    });
    options.spot.symbols = protected_symbols(Market::Spot);
    options.futures.symbols = protected_symbols(Market::OneWay);
    if plan.has_minimal_desk {
        options.spot.allowance.orders_per_10_seconds = SCARCE_ORDERS_PER_10_SECONDS;
    }

    let account = FuturesAccount {
        hedge_mode: plan.market == Market::Hedge,
        leverage: LEVERAGE,
        margin_type: MarginType::Crossed,
    };
    options.futures_accounts.insert(IDENTITY.account.into(), account);
    options
}

async fn live(options: Options) -> turmoil::Result {
    let exchange =
        stream::select(accept(listen(PORT).await?), accept(listen(FALLBACK_PORT).await?)).map(connection);
    let control = accept(listen(CONTROL_PORT).await?).map(connection);
    venue_sim::serve(options, Arc::new(true_ms), exchange, control, std::future::pending()).await?;
    Ok(())
}

/// Names the connection by its host for a node, and `trader` for all other clients.
fn connection(socket: io::Result<TcpStream>) -> io::Result<Connection> {
    let socket = socket?;
    let host = turmoil::reverse_lookup(socket.peer_addr()?.ip());
    let address = host.filter(|host| place(host).is_some()).unwrap_or_else(|| "trader".into());
    Ok(Connection { address, socket: Box::new(socket) })
}
