//! Keeps the coins of a resting Spot exit protected. They are locked, so the position's safety stop must give
//! way, and Freqtrade lets such an exit wait for ten minutes.
//!
//! So the port first tries the exit as the target of an OCO list, whose other leg is the safety stop. The
//! bot sees a plain limit order. If the list is refused, as when the exit would trade at once, the exit goes
//! alone.

use std::sync::Arc;

use tenure_client::Client;
use tenure_client::v1::{self, OrderType, Side, TimeInForce};
use venue::Adapter;

use crate::cluster::Deadline;
use crate::key::random_order_id;
use crate::limits::SAFETY_PRICE_WAIT;
use crate::order::{Order, decimal};
use crate::place::Outcome;
use crate::placement::{Kind, Placement};
use crate::{Port, Preset};

impl Port {
    /// Places an order, with a safety stop beside it if that is wanted and possible.
    pub(crate) async fn place_guarded(self: &Arc<Self>, placement: Placement) -> Outcome {
        if let Some(guarded) = self.guarded(&placement).await
            && let outcome @ (Outcome::Accepted(_) | Outcome::Unknown) = self.place(guarded).await
        {
            return outcome;
        }
        self.place(placement).await
    }

    /// Returns the placement with a safety stop beside it, if it is an exit that needs one.
    async fn guarded(&self, placement: &Placement) -> Option<Placement> {
        let terms = &placement.order.terms;
        let can_rest = matches!(placement.kind, Kind::Order)
            && (terms.side, terms.kind, terms.time_in_force)
                == (Side::Sell, OrderType::Limit, TimeInForce::Gtc);
        let has_safety_stops =
            self.settings.preset == Some(Preset::Freqtrade) || self.last_desk().has_safety_stops;
        if self.dialect.adapter != Adapter::BinanceSpot || !can_rest || !has_safety_stops {
            return None;
        }

        // Binance allows five stops in a symbol, and a grid has more exits.
        let is_guard = |order: &Arc<Order>| order.is_beside_exit && order.terms.symbol == terms.symbol;
        if self.view.unclosed().iter().any(is_guard) {
            return None;
        }

        let stop_price =
            self.safety_price(&terms.symbol).await.filter(|it| Some(decimal(it)) < terms.price)?;
        let kind = Kind::GuardedExit { stop_client_id: random_order_id(), stop_price };
        Some(Placement { kind, ..placement.clone() })
    }

    async fn safety_price(&self, symbol: &str) -> Option<String> {
        let request = &v1::PositionsRequest {
            account: self.settings.account.clone(),
            strategy: self.settings.strategy.clone(),
            symbol: symbol.to_owned(),
            // The exit must not wait for a quorum round.
            last_known: true,
        };
        let read = |node| async move { Client::accounts(node).positions(request.clone()).await };

        let Deadline { retry_deadline, limit } = Deadline::at_most(SAFETY_PRICE_WAIT);
        let reply = self.client.call_until(retry_deadline, limit, read).await.ok()?;
        reply.positions.into_iter().find_map(|position| position.safety_stop_price)
    }
}
