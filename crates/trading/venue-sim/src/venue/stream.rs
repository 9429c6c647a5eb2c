//! The user data stream: sends the events of an account in order, unless a fault drops, repeats or delays
//! them.
//!
//! Each account event arrives after the command that caused it. The server closes the connection of a client
//! that does not read.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::api::{futures, wire};
use crate::engine::{Engine, Event, Product};
use crate::fault::{EventAct, EventFacts, Faults};

/// The connections that are subscribed to accounts.
pub(crate) trait Listeners {
    /// Sends an event to the connections that are subscribed to an account.
    fn send(&mut self, account: &str, event: &Value);
    /// Closes the connections that are subscribed to an account.
    fn close(&mut self, account: &str);
}

/// The events of one product that a fault holds back.
#[derive(Clone, Debug)]
pub(crate) struct UserStream {
    product: Product,
    /// Events that are sent right after the next one.
    held: Vec<(String, Value)>,
    /// Delayed events by their time, then by number.
    delayed: BTreeMap<(i64, u64), (String, Value)>,
    numbers: u64,
}

impl UserStream {
    pub(crate) fn new(product: Product) -> UserStream {
        UserStream { product, held: Vec::new(), delayed: BTreeMap::new(), numbers: 0 }
    }

    /// Formats an event and sends it to the subscribers of its account. An event that Binance's stream does
    /// not have is skipped.
    pub(crate) fn send(
        &mut self,
        now_ms: i64,
        event: &Event,
        engine: &Engine,
        faults: &mut Faults,
        listeners: &mut dyn Listeners,
    ) {
        let messages = match self.product {
            Product::Spot => [wire::event(event, now_ms), None],
            Product::Futures => {
                let lite = if engine.rules.trade_lite { futures::trade_lite(event, now_ms) } else { None };
                [lite, futures::event(event, now_ms, engine)]
            }
        };
        for value in messages.into_iter().flatten() {
            self.deliver(now_ms, event, value, faults, listeners);
        }
    }

    /// Sends one message of an event, unless a fault drops, repeats, delays or changes it.
    fn deliver(
        &mut self,
        now_ms: i64,
        event: &Event,
        mut value: Value,
        faults: &mut Faults,
        listeners: &mut dyn Listeners,
    ) {
        let Some(account) = event.account().map(str::to_owned) else { return };

        match faults.effect_on_event(&facts(event, &value)) {
            None => self.send_now(listeners, &account, &value),
            Some(EventAct::Lose) => {}
            Some(EventAct::Duplicate) => {
                self.send_now(listeners, &account, &value);
                self.send_now(listeners, &account, &value);
            }
            Some(EventAct::Reorder) => self.held.push((account, value)),
            Some(EventAct::Delay(delay)) => {
                self.numbers += 1;
                let due_ms = now_ms.saturating_add(i64::try_from(delay.ms).unwrap_or(i64::MAX));
                self.delayed.insert((due_ms, self.numbers), (account, value));
            }
            Some(EventAct::CloseStream) => listeners.close(&account),
            Some(EventAct::Rewrite(rewrite)) => {
                rewrite.apply(&mut value);
                self.send_now(listeners, &account, &value);
            }
        }
    }

    /// Sends an event, and after it those that the fault `reorder` has held back.
    fn send_now(&mut self, listeners: &mut dyn Listeners, account: &str, value: &Value) {
        listeners.send(account, value);
        for (account, value) in std::mem::take(&mut self.held) {
            listeners.send(&account, &value);
        }
    }

    /// Sends the delayed events that are due.
    pub(crate) fn send_due(&mut self, now_ms: i64, listeners: &mut dyn Listeners) {
        while let Some(first) = self.delayed.first_entry() {
            let (due_ms, _) = *first.key();
            if due_ms > now_ms {
                return;
            }
            let (account, value) = first.remove();
            self.send_now(listeners, &account, &value);
        }
    }
}

/// Returns the properties of an event that a fault can match, as they are on the wire.
fn facts<'a>(event: &'a Event, value: &'a Value) -> EventFacts<'a> {
    let kind = value["e"].as_str().unwrap_or_default();
    let (symbol, client_order_id) = match event {
        Event::Report(report) => (&report.order.symbol, &report.order.client_order_id),
        Event::List(list) => (&list.symbol, &list.client_id),
        Event::Algo(algo) => (&algo.stop.symbol, &algo.stop.client_order_id),
        _ => return EventFacts { event: kind, ..EventFacts::default() },
    };
    EventFacts {
        event: kind,
        // Spot has the execution type in `x`, and futures in `o.x`. An algo order has only its status, in
        // `o.X`.
        execution: value["x"].as_str().or(value["o"]["x"].as_str()).or(value["o"]["X"].as_str()),
        symbol: Some(symbol),
        client_order_id: Some(client_order_id),
    }
}
