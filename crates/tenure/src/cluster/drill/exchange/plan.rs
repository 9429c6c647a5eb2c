//! Finds the account, the symbol and a strategy in the desk, and takes the strategy's lease. Each failure
//! refuses the drill.

use cli_common::failure::{Exit, Failure};
use cli_common::requests::show_desk;
use tenure_client::{Acquisition, Client, LeaseOptions};
use wire::v1;

use super::super::limits::{DISTANCE_BPS_MAX, LEASE_TTL};
use super::super::lock::holder;
use super::Exchange;
use super::answers::number;
use super::prices::Rules;
use super::trader::Trader;
use super::witness::Witness;

pub struct Plan {
    /// The symbol as the desk has it.
    pub instrument: v1::Instrument,
    pub rules: Rules,
    /// The feature level of the cluster.
    pub level: u32,
    /// The position that the drill's orders change on a futures account: BOTH, or LONG in hedge mode. `None`
    /// on Spot.
    pub position_side: Option<v1::PositionSide>,
}

impl Plan {
    pub fn is_futures(&self) -> bool {
        self.position_side.is_some()
    }
}

pub async fn make(
    client: &Client,
    exchange: &Exchange,
    level: u32,
    witness: &mut Witness,
) -> Result<(Plan, Trader), Failure> {
    let venue = exchange.venue.as_str();
    let name = exchange.account.as_str();
    let symbol = exchange.symbol.as_str();
    let desk = show_desk(client).await?.configuration.unwrap_or_default();

    let is_wanted = |account: &&v1::Account| {
        account.id == name && account.venue == venue && account.mode() == v1::AccountMode::Gateway
    };
    let account = desk.accounts.iter().find(is_wanted);
    let account = account.ok_or_else(|| missing(format!("gateway account {name} at {venue}")))?;

    let mut symbols =
        desk.venues.iter().filter(|listed| listed.id == venue).flat_map(|listed| &listed.symbols);
    let instrument = symbols.find(|instrument| instrument.symbol == symbol);
    let instrument = instrument.ok_or_else(|| missing(format!("symbol {symbol} at {venue}")))?;

    // The exchange's own rules can be stricter than those in the desk.
    let request = v1::SymbolsRequest { venue: venue.into(), symbols: vec![symbol.into()] };
    let listed = client.call(async |node| Client::venues(node).symbols(request.clone()).await).await?;
    let listed = listed.symbols.into_iter().find_map(|listed| listed.instrument).unwrap_or_default();

    let position_side = account.futures.as_ref().map(|futures| match futures.position_mode() {
        v1::PositionMode::Hedge => v1::PositionSide::Long,
        _ => v1::PositionSide::Both,
    });
    if position_side.is_some() {
        require_no_position(witness, exchange).await?;
    }

    // The first strategy whose lease is free is used.
    let mut held = Vec::new();
    for strategy in strategies(&desk, exchange) {
        match client.try_acquire(&LeaseOptions::new(&strategy.lease, holder(), LEASE_TTL)).await? {
            Acquisition::Held(lease) => held.push(format!("{} holds {}", lease.holder(), strategy.lease)),
            Acquisition::Granted(lease) => {
                let rules = rules(instrument, &listed, account, strategy);
                let trader = Trader::new(client, lease, name, &strategy.id, symbol, position_side);
                return Ok((Plan { instrument: instrument.clone(), rules, level, position_side }, trader));
            }
        }
    }

    if held.is_empty() {
        let which = exchange
            .strategy
            .as_ref()
            .map_or("whose lease serves only this venue,".into(), ToString::to_string);
        return Err(missing(format!("strategy {which} for {symbol} on account {name}")));
    }
    let message = format!("no strategy of account {name} is free: {}; nothing was changed", held.join(", "));
    Err(Failure::new(
        Exit::Conflict,
        "HELD",
        message,
        "stop the bot, or add a strategy for the drill to the desk",
    ))
}

/// The exchange keeps one position for the account, so the drill's orders would change one that is there.
async fn require_no_position(witness: &mut Witness, exchange: &Exchange) -> Result<(), Failure> {
    let Some((side, quantity)) = witness.positions().await?.pop_first() else { return Ok(()) };
    let Exchange { account, symbol, .. } = exchange;
    let message =
        format!("account {account} has a position of {quantity} {symbol} ({side}); nothing was changed");
    Err(Failure::new(Exit::Conflict, "CONFLICT", message, "close it, or choose another symbol"))
}

/// Returns the strategies that the drill may use. Unasked, it takes no lease that a bot needs for another
/// venue, which may be live.
fn strategies<'a>(desk: &'a v1::Configuration, exchange: &Exchange) -> Vec<&'a v1::Strategy> {
    let is_here = |id: &String| {
        desk.accounts.iter().any(|account| account.id == *id && account.venue == exchange.venue.as_str())
    };

    let mut usable = Vec::new();
    for strategy in &desk.strategies {
        let has_account = strategy.accounts.contains(&exchange.account.to_string());
        let has_symbol =
            strategy.symbols.is_empty() || strategy.symbols.contains(&exchange.symbol.to_string());
        let under_same_lease = desk.strategies.iter().filter(|other| other.lease == strategy.lease);
        let is_chosen = match &exchange.strategy {
            Some(named) => strategy.id == named.as_str(),
            None => under_same_lease.flat_map(|other| &other.accounts).all(is_here),
        };
        if has_account && has_symbol && is_chosen {
            usable.push(strategy);
        }
    }
    usable
}

/// Returns how far from the market an order rests: at most half of the narrowest collar, whose own price is
/// some seconds old.
fn distance_bps(account: &v1::Account, strategy: &v1::Strategy, symbol: &str) -> u32 {
    let by_symbol = account.symbol_limits.iter().chain(&strategy.symbol_limits);
    let of_symbol = by_symbol.filter(|limits| limits.symbol == symbol).map(|limits| &limits.limits);
    let all = [&account.limits, &strategy.limits].into_iter().chain(of_symbol).flatten();
    let collars_bps = all.filter_map(|limits| limits.price_collar_bps);
    collars_bps.map(|collar| collar / 2).fold(DISTANCE_BPS_MAX, u32::min)
}

/// Returns the stricter of the desk's and the exchange's rules: an order must pass both.
fn rules(
    desk: &v1::Instrument,
    exchange: &v1::Instrument,
    account: &v1::Account,
    strategy: &v1::Strategy,
) -> Rules {
    let stricter = |ours: &str, theirs: &str| number(ours).max(number(theirs));
    Rules {
        tick: stricter(&desk.tick, &exchange.tick),
        step: stricter(&desk.step, &exchange.step),
        quantity_min: stricter(&desk.quantity_min, &exchange.quantity_min),
        notional_min: stricter(&desk.notional_min, &exchange.notional_min),
        order_types: desk
            .order_types()
            .filter(|kind| exchange.order_types().any(|other| other == *kind))
            .collect(),
        distance_bps: distance_bps(account, strategy, &desk.symbol),
        has_fee_in_base: account.futures.is_none(),
    }
}

fn missing(what: String) -> Failure {
    let message = format!("the desk has no {what}; nothing was changed");
    Failure::new(Exit::NotFound, "UNKNOWN_NAME", message, "tenure desk show")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::Why;

    #[test]
    fn lease_of_other_venue_needs_naming() {
        let account =
            |id: &str, venue: &str| v1::Account { id: id.into(), venue: venue.into(), ..Default::default() };
        let strategy = |id: &str, lease: &str, account: &str| v1::Strategy {
            id: id.into(),
            lease: lease.into(),
            accounts: vec![account.into()],
            ..Default::default()
        };
        let desk = v1::Configuration {
            accounts: vec![account("paper", "test"), account("money", "real")],
            strategies: vec![
                strategy("a", "shared", "paper"),
                strategy("b", "shared", "money"),
                strategy("c", "own", "paper"),
            ],
            ..Default::default()
        };
        let chosen = |named: Option<&str>| {
            let exchange = Exchange {
                venue: "test".parse().unwrap(),
                account: "paper".parse().unwrap(),
                symbol: "BTCUSDT".parse().unwrap(),
                strategy: named.map(|name| name.parse().unwrap()),
                report: None,
                why: Why { reason: String::new(), yes: true },
            };
            String::from_iter(strategies(&desk, &exchange).iter().map(|strategy| strategy.id.as_str()))
        };
        assert_eq!([None, Some("a"), Some("b")].map(chosen), ["c", "a", ""]);
    }
}
