//! The drill's position on a futures account: the checks of it, and its close at the end.
//!
//! A leveraged position must never be left in silence, and never be moved to the holdings as unsold coins
//! are.

use cli_common::failure::Failure;
use rust_decimal::Decimal;
use wire::v1::probe_request::Probe;
use wire::v1::{self, OrderStatus, OrderType, PlainProbe, Side, TimeInForce};

use super::super::limits::CHECK_ATTEMPTS_MAX;
use super::super::steps::failed;
use super::answers::{deviation, number};
use super::trader::describe;
use super::trades::nothing_traded;
use super::{Trial, Verdict};

impl Trial {
    /// The exchange takes no reducing order without a position. Such orders pass the limits of the desk only
    /// for that reason.
    pub(super) async fn check_reducing(&mut self) -> Result<Verdict, Failure> {
        if !self.position().is_zero() {
            return Ok(Verdict::NotTried("the market has reached an order of the drill".into()));
        }

        // Above the market, so that it opens no position if the exchange takes it after all.
        let prices = self.prices().await?;
        let sale = self.trader.limit(Side::Sell, TimeInForce::Gtc, prices.quantity, prices.stop);
        let key = sale.key.clone();
        let placed = self.trader.place(sale).await;

        // `place` fails for a rejected order, which is the expected result here. So the log decides.
        match self.trader.read(&key).await {
            Ok(order) if matches!(order.status(), OrderStatus::Rejected | OrderStatus::Expired) => {
                Ok(Verdict::Holds(format!("without a position, reducing {}", describe(&order))))
            }
            _ => Err(deviation(format!("without a position, reducing {}", describe(&placed?)))),
        }
    }

    /// The exchange's position is the sum of the fills, on the side that the orders named.
    pub(super) async fn check_position(&mut self) -> Result<Verdict, Failure> {
        let position = self.position();
        if position.is_zero() {
            return Ok(nothing_traded());
        }

        let side = self.trader.template.position_side().as_str_name().trim_start_matches("POSITION_SIDE_");
        let what = format!("the position of {position} ({side}), and no other");
        let is_shown = |answer: v1::ProbeResponse| {
            let shown = answer.positions.get(side).map(|quantity| number(quantity));
            (answer.positions.len() == 1 && shown == Some(position)).then_some(())
        };
        self.witness.until(&what, Probe::Balances(PlainProbe {}), is_shown).await?;
        Ok(Verdict::Holds(format!("the exchange shows {what}")))
    }

    /// Sells what the checks have left with reducing market orders, which have no minimum notional.
    pub(super) async fn close_position(&mut self) {
        for _ in 0..CHECK_ATTEMPTS_MAX {
            let position = self.position();
            if position <= Decimal::ZERO {
                return;
            }
            // `limit` supplies the key and the shared fields. Its type and its price are replaced.
            let sale = v1::NewOrder {
                r#type: OrderType::Market.into(),
                price: None,
                ..self.trader.limit(Side::Sell, TimeInForce::Unspecified, position, Decimal::ZERO)
            };
            // The cleanup reports a position that is left.
            let Ok(order) = self.trader.place(sale).await else { return };
            let _ = self.trader.closed(&order.key).await;
        }
    }

    /// Waits until the exchange shows no position in the symbol.
    pub(super) async fn wait_flat(&mut self) -> Result<String, Failure> {
        let is_flat = |answer: v1::ProbeResponse| answer.positions.is_empty().then_some(());
        self.witness.until("the symbol without a position", Probe::Balances(PlainProbe {}), is_flat).await?;
        Ok("the account has no position in the symbol".into())
    }

    /// Returns the failure of a drill that cannot show that its position is closed.
    pub(super) fn position_left(&self, cause: &str) -> Failure {
        let v1::NewOrder { account, symbol, .. } = &self.trader.template;
        let message =
            format!("account {account} may keep {} {symbol} of the drill: {cause}", self.position());
        failed(message, "see `tenure position list`, and close the position")
    }
}
