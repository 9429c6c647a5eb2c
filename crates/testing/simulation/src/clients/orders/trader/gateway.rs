//! Requests of a trader for the gateway account, whose orders the elected node sends. The trader never talks
//! to the exchange about them.

use rand::RngExt;
use rand::seq::IndexedRandom;
use wire::v1;
use wire::v1::order_service_client::OrderServiceClient;

use super::Trader;
use super::requests::{HOLD_MS, answered};
use crate::clients::orders::Alive;
use crate::clients::orders::convert::{gateway, new_order};
use crate::clock::now_ns;
use crate::judge::orders::record::{CallOutcome, Order, OrderRequest, OrderTerms, OrderView};

/// A request is repeated at once with a probability of one in this number, as by a client that missed the
/// answer.
pub(super) const REPEATED_ONE_IN: u32 = 5;

/// Maximum number of orders remembered for a cancel or a fill.
const SENT_MAX: usize = 60;

impl Trader {
    pub(super) async fn use_gateway(&mut self, token: u64) {
        match self.random.random_range(0..20) {
            0..=1 => self.submit_oco(token).await,
            2..=8 => {
                let wanted = self.want(gateway(&self.load.plan), token);
                self.submit(wanted).await;
            }
            9..=10 => self.submit_again(token).await,
            11..=13 => {
                if let Some(sent) = self.an_order_sent() {
                    self.ask_to_cancel(&sent, token).await;
                }
            }
            14..=15 => {
                if let Some(sent) = self.an_order_sent() {
                    let (wanted, got) = self.ask_to_replace(&sent, gateway(&self.load.plan), token).await;
                    self.remember(&wanted, &got);
                }
            }
            _ => self.batch(token).await,
        }
    }

    /// Repeats an earlier request by its key, under the current token.
    async fn submit_again(&mut self, token: u64) {
        let account = gateway(&self.load.plan);
        let wanted: Vec<&OrderTerms> =
            self.wanted.iter().filter(|wanted| wanted.account == account).collect();
        if let Some(wanted) = wanted.choose(&mut self.random).map(|wanted| (*wanted).clone()) {
            self.submit(OrderTerms { token, ..wanted }).await;
        }
    }

    async fn submit(&mut self, wanted: OrderTerms) {
        let hold_ms = if self.random.random_ratio(1, 8) { HOLD_MS } else { 0 };
        let order = Some(new_order(&wanted, hold_ms));
        let request_id = self.caller.request_id();
        let request = v1::SubmitRequest { order, request_id: request_id.into() };

        let invoked_ns = now_ns();
        let submit = async |channel| OrderServiceClient::new(channel).submit(request.clone()).await;
        let (node, got) = self.caller.call(submit).await;
        if self.random.random_ratio(1, REPEATED_ONE_IN) {
            self.caller.call(submit).await;
        }

        let got = got.map(|response| answered(response.order, response.existing));
        self.remember(&wanted, &got);
        self.note(OrderRequest { node, invoked_ns, wanted, replaces: None, got });
    }

    fn an_order_sent(&mut self) -> Option<Alive> {
        let sent = self.load.sent.lock();
        let own: Vec<&Alive> = sent.iter().filter(|sent| sent.strategy == self.strategy).collect();
        own.choose(&mut self.random).map(|sent| (*sent).clone())
    }

    /// Remembers a new order that the elected node sends. It ignores a request that authorised nothing new,
    /// and orders of the traders' own account.
    pub(super) fn remember(&self, wanted: &OrderTerms, got: &CallOutcome<Order>) {
        let CallOutcome::Answer { value: Order { shown, existing: false }, .. } = got else { return };
        let OrderView { strategy, symbol, client_order_id, authorized_serial: Some(_), .. } = shown.clone()
        else {
            return;
        };
        if wanted.account == gateway(&self.load.plan) {
            let mut sent = self.load.sent.lock();
            sent.push(Alive { strategy, symbol, client_order_id });
            if sent.len() > SENT_MAX {
                sent.remove(0);
            }
        }
    }
}
