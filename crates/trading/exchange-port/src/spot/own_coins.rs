//! Narrows the account's balances to the strategy's *own coins*, for a strategy with `long_only` or under
//! `--own-balances`.
//!
//! These are the assets that the strategy trades. Their balance is the quantity that it certainly has, so a
//! bot notices a flatten, and sells neither holdings nor the coins of another strategy. It never exceeds the
//! account's balance. An asset that the strategy can also pay with is its own only while it has a position in
//! it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rust_decimal::Decimal;
use serde_json::Value;
use tenure_client::{Error, v1};
use tokio::time::sleep;

use super::routes::ACCOUNT;
use super::wallet::{ALL_COINS, USER_ASSETS};
use crate::Port;
use crate::cluster::Deadline;
use crate::desk::Desk;
use crate::json::parsed;
use crate::limits::BACKGROUND_PAUSE;
use crate::order::decimal;
use crate::refusal::Refusal;
use crate::routes::Reply;

/// The names of the asset, the free amount and the locked amount in a row of balances.
pub(super) type Fields = [&'static str; 3];

const OF_ACCOUNT: Fields = ["asset", "free", "locked"];
const OF_WALLET: Fields = ["coin", "free", "locked"];
const OF_EVENT: Fields = ["a", "f", "l"];

/// The strategy's share of each own coin, by asset.
#[derive(PartialEq, Eq)]
struct OwnCoins(BTreeMap<String, Own>);

#[derive(Default, PartialEq, Eq)]
struct Own {
    /// The part of the strategy's position that it certainly has.
    held: Decimal,
    /// Whether the position is large enough to be sold.
    is_open: bool,
    /// The quantity in its open sales.
    on_sale: Decimal,
}

impl OwnCoins {
    /// Adds up the strategy's positions by base asset. An own coin without a position is listed with zero.
    fn from_positions(desk: &Desk, positions: &[v1::Position]) -> Self {
        let mut coins = BTreeMap::<String, Own>::new();
        for instrument in desk.own_symbols.iter().filter_map(|symbol| desk.rules.get(symbol)) {
            let own = coins.entry(instrument.base.clone()).or_default();
            for position in positions.iter().filter(|position| position.symbol == instrument.symbol) {
                let held = decimal(position.own_quantity.as_ref().unwrap_or(&position.quantity));
                own.held += held;
                own.on_sale += decimal(&position.open_sell);
                own.is_open |= decimal(&position.quantity) >= decimal(&instrument.quantity_min);
            }
        }

        let traded = desk.symbols.iter().filter_map(|symbol| desk.rules.get(symbol));
        let paid_with = BTreeSet::from_iter(traded.map(|instrument| &instrument.quote));
        coins.retain(|asset, own| own.is_open || !paid_with.contains(asset));
        Self(coins)
    }

    /// Replaces the free and the locked amount of each own coin in a JSON list of balances. Other assets
    /// stay.
    fn narrow(&self, rows: &mut Value, [asset, free, locked]: Fields) {
        for row in rows.as_array_mut().into_iter().flatten() {
            let Some(own) = row[asset].as_str().and_then(|asset| self.0.get(asset)) else { continue };
            let amount = |field: &str| decimal(row[field].as_str().unwrap_or_default());

            // The strategy has no more than the account has. Its open sales lock a part of that.
            let total = own.held.min(amount(free) + amount(locked)).max(Decimal::ZERO);
            let own_locked = own.on_sale.min(total);

            row[free] = format!("{:.8}", total - own_locked).into();
            row[locked] = format!("{own_locked:.8}").into();
        }
    }
}

impl Port {
    /// Narrows the balances in the answer to a signed read, if the desk asks for that, and frees the
    /// coins of the cluster's stops.
    pub(super) async fn narrowed(
        &self,
        path: &str,
        reply: Reply,
        deadline: Deadline,
    ) -> Result<Reply, Refusal> {
        // `pointer` is the JSON pointer to the list of balances. It is empty if the answer is that list.
        let (pointer, fields) = match path {
            _ if !self.changes_balances() => return Ok(reply),
            ACCOUNT => ("/balances", OF_ACCOUNT),
            USER_ASSETS => ("", OF_ACCOUNT),
            ALL_COINS => ("", OF_WALLET),
            _ => return Ok(reply),
        };
        let answer = match &reply {
            Reply::Json(answer) => Some(answer.clone()),
            Reply::Raw(answer) => parsed(answer),
            Reply::Nothing => None,
        };
        let Some(mut answer) = answer else { return Ok(reply) };

        let coins = self.own_coins(deadline).await?;
        if let Some(rows) = answer.pointer_mut(pointer) {
            coins.narrow(rows, fields);
            self.stand_in_coins().show_as_free(rows, fields);
        }
        Ok(answer.into())
    }

    /// Returns whether the bot sees other balances than the exchange has.
    pub(crate) fn changes_balances(&self) -> bool {
        !self.last_desk().own_symbols.is_empty() || !self.stand_in_coins().is_empty()
    }

    /// Narrows a balance event. A deposit or a withdrawal of an own coin changes no position, so it has no
    /// event.
    pub(crate) async fn narrowed_event(&self, event: &str) -> Result<Option<String>, Error> {
        let Ok(mut event) = serde_json::from_str::<Value>(event) else { return Ok(None) };
        let coins = self.own_coins(Deadline::from_now()).await?;

        // Only the event of a deposit or a withdrawal names one asset, in `a`. That of new balances lists
        // them in `B`.
        if event["a"].as_str().is_some_and(|asset| coins.0.contains_key(asset)) {
            return Ok(None);
        }
        if let Some(rows) = event.get_mut("B") {
            coins.narrow(rows, OF_EVENT);
            self.stand_in_coins().show_as_free(rows, OF_EVENT);
        }
        Ok(Some(event.to_string()))
    }

    /// Publishes all balances after each change of the own coins. The exchange's event can precede the fill
    /// in the log, and an adjustment of the position has none.
    pub(crate) async fn follow_own_coins(self: Arc<Self>) {
        let mut published = None;
        loop {
            sleep(BACKGROUND_PAUSE).await;
            if !self.view.events.are_wanted() {
                continue;
            }

            if let Ok(coins) = self.own_coins(Deadline::from_now()).await
                && published.as_ref() != Some(&coins)
            {
                self.publish_balances().await;
                published = Some(coins);
            }
        }
    }

    /// Reads the strategy's positions from the cluster, and returns its own coins.
    async fn own_coins(&self, deadline: Deadline) -> Result<OwnCoins, Error> {
        if self.last_desk().own_symbols.is_empty() {
            return Ok(OwnCoins(BTreeMap::new()));
        }

        let positions = self.own_positions(deadline).await?;
        Ok(OwnCoins::from_positions(&self.last_desk(), &positions))
    }
}
