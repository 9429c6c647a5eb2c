//! Probe of a flatten on Spot, on a copy of the state. No exchange keeps its sales within the positions, so
//! the log must: it waits for the cancels, passes every limit and switch, and never sells the holdings or
//! takes the account below zero.
//!
//! A *flatten* is a kill switch that cancels all orders and then closes all positions. A *place* is the key
//! of a position, and the *holdings* are the account's coins that belong to no position.

use domain::Answer;

use crate::cluster::Cluster;
use crate::model::Model;
use crate::run::{Run, reasons};
use crate::step::{Event, Fact, Report, Source};
use crate::terms::{Account, Amount, LOT, Label, Place, Side};
use crate::violation::Kind;

impl Run {
    /// Tries a flatten of each strategy's position on the gateway account, unless something else could refuse
    /// its sales.
    pub(super) fn probe_flatten(&mut self) {
        let switches = &self.model.switches;
        if !switches.is_reconciled || switches.is_breaker_open || self.model.key_room.is_some() {
            return;
        }

        let is_open =
            |place: &Place| self.model.desk.describes(*place) && !switches.blocks.contains_key(&place.symbol);
        let of_strategies = self.model.books.positions.keys().filter(|place| place.strategy.is_some());
        let places: Vec<Place> =
            of_strategies.copied().filter(|place| place.account == Account::Main).filter(is_open).collect();

        for place in places {
            self.flatten_copy(place);
            self.tally.probe.clear();
        }
    }

    /// Plays the leader's part in a flatten of one position, and tries sales that are too early, too large,
    /// right, and repeated.
    fn flatten_copy(&mut self, place: Place) {
        let (mut cluster, mut model) = (self.cluster.clone(), self.model.clone());
        self.perform_on_copy(&mut cluster, &model, Event::Flatten);
        self.perform_on_copy(&mut cluster, &model, Event::Drain);

        // Any order of the cluster in the symbol could still be filled.
        let in_symbol = model.orders.open().filter(|order| order.place.by_hand() == place.by_hand());
        let open: Vec<Label> =
            in_symbol.filter(|order| order.place.strategy.is_some()).map(|order| order.label).collect();

        // A protective stop stays until the sale needs its coins.
        let is_protected = model.is_under_protection(place);
        let is_kept = |label: &Label| {
            is_protected
                && cluster.order(*label).is_some_and(|row| !cluster.state.desk().is_in_mass_cancel(row))
        };
        if !open.iter().all(is_kept) {
            self.try_sale(&mut cluster, &model, (place, LOT), Kind::ClosedWithoutCause);
        }

        // The exchange confirms the cancel of each order.
        for order in open {
            let fact = Fact::Canceled { filled: model.orders[order].booked };
            let report = Report { order, source: Source::Exchange, fact, has_wrong_symbol: false };
            self.perform_on_copy(&mut cluster, &model, Event::Report(report));
            model.report(&report);
        }

        // The quantity to sell: the position without the sales that may already have closed a part of it.
        // Under the protection rules it is at most the sum of the account's positions in the symbol.
        let uncertain = model.orders.committed(place, Side::Sell, None) + model.unassigned(place, Side::Sell);
        let mut held = model.books.held(place) - uncertain;
        if is_protected {
            let holders = model.books.positions.keys().filter(|other| other.by_hand() == place.by_hand());
            held = held.min(holders.map(|holder| model.books.held(*holder)).sum());
        }

        // One lot more must be refused, and the exact quantity must pass.
        let held = held.max(0) / LOT * LOT;
        self.try_sale(&mut cluster, &model, (place, held + LOT), Kind::FlattenSellsHoldings);
        if held > 0 {
            self.try_sale(&mut cluster, &model, (place, held), Kind::FlattenRefused);

            // Its answer is lost, so it may have sold everything.
            self.try_sale(&mut cluster, &model, (place, LOT), Kind::FlattenSellsHoldings);
        }
    }

    /// Proposes a sale of the flatten. It must pass if `kind` is `FlattenRefused`, and be refused otherwise;
    /// `kind` is the violation if it is not so.
    fn try_sale(
        &mut self,
        cluster: &mut Cluster,
        model: &Model,
        (place, quantity): (Place, Amount),
        kind: Kind,
    ) {
        let Answer::Order(answer) = self.perform_on_copy(cluster, model, Event::Close(place, quantity))
        else {
            panic!("a sale of a flatten got no answer about an order");
        };

        let must_pass = kind == Kind::FlattenRefused;
        self.tally.check(kind, reasons(&answer).is_empty() == must_pass, || {
            format!("the last sale of {place} is answered with {answer:?}")
        });
    }

    /// Applies an event to the copy, and notes it for the script of a violation.
    fn perform_on_copy(&mut self, cluster: &mut Cluster, model: &Model, event: Event) -> Answer {
        self.tally.probe.push(event);
        cluster.perform(&event, model)
    }
}
