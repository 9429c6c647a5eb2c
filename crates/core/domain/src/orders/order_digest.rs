//! The digest of an order: a hash of every field. Nodes compare the digests of their states, and a snapshot
//! is read only if its digest matches.
//!
//! The digest of an existing order must never change between builds. So the order of the fields and the
//! numbers of variants are fixed, and a new field is hashed only if it is set.

use crate::digest::{Digest, Hasher};
use crate::orders::order::{Chain, Denial, Order, Origin};
use crate::orders::reason_digest::feed_reasons;
use crate::orders::resolution::Presence;
use crate::time::LogTime;
use crate::trading::venue::Market;

impl Order {
    /// Returns the digest of every field.
    pub fn digest(&self) -> Digest {
        // Every field is named, so that a new one does not compile until it is hashed.
        let Self {
            id,
            origin,
            market,
            is_closing,
            is_activated,
            amendment,
            authorization,
            denial,
            cancels,
            chain,
            oco,
            venue,
            hints,
            joined_fills: _,
            presence,
            resolution,
            revision,
            updated_at,
            settled_at,
            held_until,
            valuation,
            epoch,
            recorded_ms,
            updated_ms,
        } = self;

        let mut hasher = Hasher::new("order");
        hasher.u64(id.0.0).u64(revision.0).u64(updated_at.as_ns());
        hasher.option(settled_at.map(LogTime::as_ns));
        feed_origin(origin, &mut hasher);

        hasher.u64(authorization.is_some().into());
        if let Some(authorization) = authorization {
            authorization.feed(&mut hasher);
        }
        feed_denial(denial.as_ref(), &mut hasher);

        hasher.u64(cancels.len() as u64);
        for cancel in cancels {
            hasher.u64(cancel.0);
        }

        hasher.option(held_until.map(LogTime::as_ns)).u64(epoch.get().into());
        hasher.u64(valuation.is_some().into());
        if let Some(valuation) = valuation {
            valuation.feed(&mut hasher);
        }

        // These are hashed only if they are set, so that an order from before they existed keeps its digest.
        if let Some(recorded_ms) = recorded_ms {
            hasher.bytes(b"recorded").i64(*recorded_ms);
        }
        if let Some(updated_ms) = updated_ms {
            hasher.bytes(b"updated").i64(*updated_ms);
        }
        if *presence != Presence::AsReported {
            hasher.bytes(b"presence").u64(*presence as u64);
        }
        if let Some(resolution) = resolution {
            resolution.feed(&mut hasher);
        }
        if let Some(Chain { first, replaces }) = chain.as_deref() {
            hasher.bytes(b"chain").u64(first.0.0).option(replaces.map(|order| order.0.0));
        }
        if let Some(oco) = oco {
            hasher.bytes(b"oco").u64(oco.stop.0.0);
        }
        if *market != Market::Spot {
            hasher.bytes(b"market").u64(*market as u64);
        }
        if self.intent().is_some_and(|intent| intent.options.made_reducing) {
            hasher.bytes(b"made reducing");
        }
        if let Some(intent) = self.intent().filter(|intent| intent.options.asked_quantity.is_some()) {
            intent.quantity.feed(hasher.bytes(b"cut"));
        }
        if let Some(id) = self.intent().and_then(|intent| intent.options.former_id) {
            hasher.bytes(b"former id").u64(id);
        }
        if *is_closing {
            hasher.bytes(b"closing");
        }
        if *is_activated {
            hasher.bytes(b"activated");
        }
        if let Some(amendment) = amendment {
            amendment.feed(&mut hasher);
        }

        Digest(hasher.u128(venue.digest().0).u128(hints.digest().0).finish())
    }
}

/// Adds the intent of an order to its digest, or the names of an external order.
fn feed_origin(origin: &Origin, hasher: &mut Hasher) {
    match origin {
        Origin::Intent(intent) => {
            hasher.u64(0).u128(intent.payload());
            hasher.bytes(intent.key.as_str().as_bytes());
            // The payload leaves out lease and token.
            hasher.bytes(intent.lease.as_str().as_bytes()).u64(intent.token.as_u64());

            // It also leaves out an estimated quantity.
            if intent.is_by_amount() {
                intent.quantity.feed(hasher);
            }
        }
        Origin::External(external) => external.feed(hasher.u64(1)),
    }
}

/// Adds to a digest whether the order was denied, and why.
fn feed_denial(denial: Option<&Denial>, hasher: &mut Hasher) {
    match denial {
        None => _ = hasher.u64(0),
        Some(Denial::Withdrawn) => _ = hasher.u64(1),
        Some(Denial::Expired) => _ = hasher.u64(3),
        Some(Denial::Refused(reasons)) => {
            hasher.u64(2);
            feed_reasons(reasons, hasher);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::limits::{CANCEL_BYTES, FILL_BYTES, ORDER_BYTES};
    use crate::orders::amendment::Amendment;
    use crate::orders::evidence::CancelEvidence;
    use crate::orders::external::{External, ForcedCause};
    use crate::orders::fill::{Commission, Fill, FillKey};
    use crate::orders::fills::{KeptFill, Layout, Overflow};
    use crate::orders::oco::Oco;
    use crate::orders::options::Options;
    use crate::orders::order::Authorization;
    use crate::orders::order::Sender;
    use crate::orders::report::{Rejection, Terms, Text, UnknownCause};
    use crate::orders::resolution::Resolution;
    use crate::orders::{Contradiction, Intent, OrderId, PositionSide, Reason, Side};
    use crate::{Decimal, ExternalClientId, Serial, StrategyId};

    /// Returns an external order without any evidence.
    fn bare_order() -> Order {
        let external = External::new("a".parse().unwrap(), "BTCUSDT".parse().unwrap());
        Order::new(OrderId(Serial(1)), Origin::External(external.into()), LogTime::ZERO)
    }

    fn rejection() -> Option<Box<Rejection>> {
        Some(Box::new(Rejection { code: Text::new("1"), message: Text::new("no") }))
    }

    fn commission() -> Commission {
        Commission { amount: Decimal::ONE, asset: "BNB".parse().unwrap() }
    }

    fn terms() -> Terms {
        Terms {
            side: Side::Buy,
            order_type: None,
            time_in_force: None,
            quantity: None,
            price: None,
            position_side: PositionSide::Both,
            conditions: Default::default(),
        }
    }

    /// Gives the order a single fill of 1 at 1, after `change` has modified that fill.
    fn set_fill(order: &mut Order, layout: Layout, change: fn(&mut KeptFill)) {
        let key = FillKey { trade: "t".parse().unwrap(), venue_order_id: "v".parse().unwrap() };
        let quantity = Decimal::ONE;
        let price = Decimal::ONE;
        let mut kept = Fill {
            quantity,
            price,
            quote_quantity: None,
            is_bust: false,
            commission: None,
            maker: None,
            venue_ms: None,
            realized_profit: None,
        }
        .into();
        change(&mut kept);
        order.venue.fills = [(key, kept)].into_iter().collect();
        order.venue.fills.layout = layout;
    }

    /// Gives the order an empty overflow of fills, and returns it for a change.
    fn overflow(order: &mut Order) -> &mut Overflow {
        let overflow = Overflow { last: "1".parse().unwrap(), traded: Decimal::ZERO, busted: Decimal::ZERO };
        order.venue.fills.overflow.insert(Box::new(overflow))
    }

    /// Gives the order an empty resolution, and returns it for a change.
    fn resolution(order: &mut Order) -> &mut Resolution {
        order.resolution.get_or_insert_default()
    }

    /// Gives the order empty evidence about one cancel, and returns it for a change.
    fn cancel(order: &mut Order) -> &mut CancelEvidence {
        order.venue.cancels.get_or_insert(Serial(2))
    }

    fn authorization() -> Authorization {
        let at = LogTime::ZERO;
        let sender = Sender::Cluster;
        Authorization { serial: Serial(2), term: 1, at, sender, wall_ms: 0, window_ms: 1 }
    }

    /// Each closure changes a bare order in one way, and the first not at all. Two equal digests would mean
    /// that a field is not hashed, so that nodes could differ in it unnoticed.
    #[test]
    fn every_change_changes_digest() {
        let changes: [fn(&mut Order); _] = [
            |_| (),
            |order| order.id.0.0 += 1,
            |order| order.revision.0 += 1,
            |order| order.updated_at = LogTime::MAX,
            |order| order.settled_at = Some(LogTime::ZERO),
            |order| order.recorded_ms = Some(0),
            |order| order.recorded_ms = Some(1),
            |order| order.updated_ms = Some(0),
            |order| order.updated_ms = Some(1),
            |order| order.denial = Some(Denial::Withdrawn),
            |order| order.denial = Some(Denial::Refused(vec![])),
            |order| order.denial = Some(Denial::Refused(vec![Reason::Full])),
            |order| order.cancels.push(Serial(2)),
            |order| order.chain = Some(Box::new(Chain { first: order.id, replaces: None })),
            |order| order.chain = Some(Box::new(Chain { first: order.id, replaces: Some(order.id) })),
            |order| order.chain = Some(Box::new(Chain { first: OrderId(Serial(0)), replaces: None })),
            |order| order.oco = Some(Oco { stop: order.id }),
            |order| order.authorization = Some(authorization()),
            |order| order.authorization = Some(Authorization { serial: Serial(3), ..authorization() }),
            |order| order.authorization = Some(Authorization { term: 2, ..authorization() }),
            |order| order.authorization = Some(Authorization { at: LogTime::MAX, ..authorization() }),
            |order| order.authorization = Some(Authorization { sender: Sender::Bot, ..authorization() }),
            |order| order.authorization = Some(Authorization { wall_ms: 1, ..authorization() }),
            |order| order.authorization = Some(Authorization { window_ms: 2, ..authorization() }),
            |order| order.hints.acknowledged = true,
            |order| order.venue.acknowledged = true,
            |order| _ = order.venue.venue_order_ids.insert("v".parse().unwrap()),
            |order| order.venue.refused = rejection(),
            |order| order.venue.ends.rejected = rejection(),
            |order| order.venue.unknown = UnknownCause::Timeout.into(),
            |order| order.venue.unknown = UnknownCause::Reset.into(),
            |order| order.venue.absent = true,
            |order| order.venue.not_sent = true,
            |order| order.venue.ends.filled = true,
            |order| order.venue.ends.canceled = true,
            |order| order.venue.ends.expired = Some(Text::default()),
            |order| order.venue.cumulative = Some(Decimal::ZERO),
            |order| order.venue.final_quantity = Some(Decimal::ZERO),
            |order| order.venue.venue_ms = Some(0),
            |order| order.venue.terms = Some((None, terms())),
            |order| order.venue.terms = Some((Some(0), terms())),
            |order| order.venue.terms = Some((None, Terms { side: Side::Sell, ..terms() })),
            |order| order.venue.terms = Some((None, Terms { price: Some(Decimal::ONE), ..terms() })),
            |order| order.venue.fills.conflict = true,
            |order| set_fill(order, Layout::Listed, |_| ()),
            |order| set_fill(order, Layout::Listed, |kept| kept.fill.is_bust = true),
            |order| set_fill(order, Layout::Listed, |kept| kept.fill.quote_quantity = Some(Decimal::ONE)),
            |order| set_fill(order, Layout::Listed, |kept| kept.fill.maker = Some(false)),
            |order| set_fill(order, Layout::Listed, |kept| kept.fill.venue_ms = Some(0)),
            |order| set_fill(order, Layout::Listed, |kept| kept.fill.commission = Some(commission())),
            |order| set_fill(order, Layout::Summed, |_| ()),
            |order| set_fill(order, Layout::Summed, |kept| kept.fill.is_bust = true),
            |order| set_fill(order, Layout::Summed, |kept| kept.is_disputed = true),
            |order| _ = overflow(order),
            |order| overflow(order).last = "2".parse().unwrap(),
            |order| overflow(order).traded = Decimal::ONE,
            |order| overflow(order).busted = Decimal::ONE,
            |order| order.venue.withheld = Some(Text::default()),
            |order| order.presence = Presence::Forgotten,
            |order| order.presence = Presence::Gone,
            |order| _ = resolution(order),
            |order| resolution(order).reason = Text::new("reset"),
            |order| resolution(order).missing = Decimal::ONE,
            |order| resolution(order).is_closed = true,
            |order| resolution(order).accepted = [(Contradiction::FillsDiffer, 1)].into(),
            |order| resolution(order).accepted = [(Contradiction::FillsDiffer, 2)].into(),
            |order| resolution(order).accepted = [(Contradiction::OtherSide, 1)].into(),
            |order| _ = cancel(order),
            |order| cancel(order).unknown = true,
            |order| cancel(order).done = true,
            |order| cancel(order).refused = rejection(),
        ];

        let digests: BTreeSet<Digest> = changes
            .iter()
            .map(|change| {
                let mut order = bare_order();
                change(&mut order);
                order.digest()
            })
            .collect();
        assert_eq!(digests.len(), changes.len());
    }

    #[test]
    fn estimated_bytes_cover_real_size() {
        // A map is two thirds full, and each shared text has a header of two reference counts.
        let in_map = |bytes: usize| bytes * 3 / 2;
        let text_header = 2 * size_of::<usize>();

        // The estimates must be the same in all builds. They leave out the fields of options, lists,
        // futures, adoption and conditions. An order has two sets of evidence, each with its own conditions.
        let of_futures =
            size_of::<(Option<Box<Amendment>>, Market, Option<StrategyId>, Option<ForcedCause>)>();
        let of_conditions =
            2 * size_of::<crate::orders::report::Conditions>().next_multiple_of(align_of::<Order>());
        let of_adoption = size_of::<(Option<ExternalClientId>, Option<LogTime>)>();
        let newer = size_of::<(Options, Option<Oco>)>() + of_futures + of_conditions + of_adoption;
        let newer_in_fill = size_of::<Option<Decimal>>();

        assert!(ORDER_BYTES + newer >= size_of::<(Order, Intent)>() + 8 * text_header);
        // The three texts of a fill are its trade id, the venue's order id, and the asset of its commission.
        assert!(FILL_BYTES >= in_map(size_of::<(FillKey, Fill)>() - newer_in_fill) + 3 * text_header);
        // A cancel is in the order's set, and in both sets of evidence.
        assert!(
            CANCEL_BYTES >= in_map(size_of::<Serial>()) + 2 * in_map(size_of::<(Serial, CancelEvidence)>())
        );
    }

    /// A node keeps 100,000 closed orders, and each change of an order copies it. Box a field that few have.
    #[test]
    fn order_stays_within_size_class() {
        // A row is an order behind two reference counts. mimalloc's next size class has 768 bytes.
        const ROW_BYTES_MAX: usize = 640;

        let row_bytes = size_of::<Order>() + 2 * size_of::<usize>();
        assert!(row_bytes <= ROW_BYTES_MAX, "a row has {row_bytes} bytes, the limit is {ROW_BYTES_MAX}");
    }

    #[test]
    fn fills_and_cancels_add_to_estimate() {
        let mut order = bare_order();
        let before = order.bytes();

        // The texts of the fill are its trade id and the venue's order id.
        set_fill(&mut order, Layout::Summed, |_| ());
        assert_eq!(order.bytes(), before + FILL_BYTES + "t".len() + "v".len());

        order.cancels.push(Serial(2));
        assert_eq!(order.bytes(), before + FILL_BYTES + 2 + CANCEL_BYTES);
    }
}
