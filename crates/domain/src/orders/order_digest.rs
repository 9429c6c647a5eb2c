//! The digest of an order: a hash of every field. Nodes compare the digests of their states, and a snapshot is read only if its
//! digest matches.
//!
//! An order from before a field existed must keep its digest, so a new field is hashed only if it is set.
//!
//! `table.rs` computes it whenever an order changes, and `history.rs` when an order is archived. Nothing can fail here.

use crate::digest::{Digest, Hasher};
use crate::orders::order::{Authorization, Chain, Denial, Order, Origin};
use crate::orders::reason_digest::feed_reasons;
use crate::orders::resolution::Presence;
use crate::time::LogTime;

impl Order {
    /// Returns the digest of every field.
    pub fn digest(&self) -> Digest {
        // Every field is named, so that a new one does not compile until it is hashed.
        let Self {
            id,
            origin,
            authorization,
            denial,
            cancels,
            chain,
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
        match origin {
            Origin::Intent(intent) => {
                hasher.u64(0).u128(intent.payload());
                hasher.bytes(intent.key.as_str().as_bytes());
                hasher.bytes(intent.lease.as_str().as_bytes()).u64(intent.token.as_u64());
            }
            Origin::External { account, symbol, restored, list } => {
                hasher.u64(1).bytes(account.as_str().as_bytes()).bytes(symbol.as_str().as_bytes());
                if let Some(id) = restored {
                    hasher.bytes(b"restored").bytes(id.to_string().as_bytes());
                }
                if let Some(id) = list {
                    hasher.bytes(b"list").bytes(id.as_str().as_bytes());
                }
            }
        }
        hasher.u64(authorization.is_some().into());
        if let Some(Authorization { serial, term, at, sender, wall_ms, window_ms }) = *authorization {
            hasher.u64(serial.0).u64(term).u64(at.as_ns()).u64(sender as u64);
            hasher.i64(wall_ms).u64(window_ms);
        }
        match denial {
            None => _ = hasher.u64(0),
            Some(Denial::Withdrawn) => _ = hasher.u64(1),
            Some(Denial::Expired) => _ = hasher.u64(3),
            Some(Denial::Refused(reasons)) => {
                hasher.u64(2);
                feed_reasons(reasons, &mut hasher);
            }
        }
        hasher.u64(cancels.len() as u64);
        for cancel in cancels {
            hasher.u64(cancel.0);
        }
        hasher.option(held_until.map(LogTime::as_ns)).u64(epoch.get().into());
        hasher.u64(valuation.is_some().into());
        if let Some(valuation) = valuation {
            valuation.feed(&mut hasher);
        }
        // An order from before these fields existed keeps its digest.
        let noted = [("recorded", *recorded_ms), ("updated", *updated_ms)];
        for (name, ms) in noted.into_iter().filter_map(|(name, ms)| Some((name, ms?))) {
            hasher.bytes(name.as_bytes()).i64(ms);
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
        Digest(hasher.u128(venue.digest().0).u128(hints.digest().0).finish())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::limits::{CANCEL_BYTES, FILL_BYTES, ORDER_BYTES};
    use crate::orders::evidence::CancelEvidence;
    use crate::orders::fill::{Commission, Fill, FillKey};
    use crate::orders::fills::{KeptFill, Layout, Overflow};
    use crate::orders::order::Sender;
    use crate::orders::report::{Rejection, Terms, Text, UnknownCause};
    use crate::orders::resolution::Resolution;
    use crate::orders::{Contradiction, Intent, OrderId, Reason, Side};
    use crate::{Decimal, Serial};

    fn external() -> Order {
        let origin = Origin::External {
            account: "a".parse().unwrap(),
            symbol: "BTCUSDT".parse().unwrap(),
            restored: None,
            list: None,
        };
        Order::new(OrderId(Serial(1)), origin, LogTime::ZERO)
    }

    fn rejection() -> Option<Rejection> {
        Some(Rejection { code: Text::new("1"), message: Text::new("no") })
    }

    fn commission() -> Commission {
        Commission { amount: Decimal::ONE, asset: "BNB".parse().unwrap() }
    }

    fn terms() -> Terms {
        Terms { side: Side::Buy, order_type: None, time_in_force: None, quantity: None, price: None }
    }

    fn fill(order: &mut Order, layout: Layout, change: fn(&mut KeptFill)) {
        let key = FillKey { trade: "t".parse().unwrap(), venue_order_id: "v".parse().unwrap() };
        let (quantity, price) = (Decimal::ONE, Decimal::ONE);
        let mut kept =
            Fill { quantity, price, is_bust: false, commission: None, maker: None, venue_ms: None }.into();
        change(&mut kept);
        order.venue.fills = [(key, kept)].into_iter().collect();
        order.venue.fills.layout = layout;
    }

    fn overflow(order: &mut Order) -> &mut Overflow {
        let overflow = Overflow { last: "1".parse().unwrap(), traded: Decimal::ZERO, busted: Decimal::ZERO };
        order.venue.fills.overflow.insert(Box::new(overflow))
    }

    fn resolution(order: &mut Order) -> &mut Resolution {
        order.resolution.get_or_insert_default()
    }

    fn cancel(order: &mut Order) -> &mut CancelEvidence {
        order.venue.cancels.entry(Serial(2)).or_default()
    }

    fn authorization() -> Authorization {
        let (at, sender) = (LogTime::ZERO, Sender::Cluster);
        Authorization { serial: Serial(2), term: 1, at, sender, wall_ms: 0, window_ms: 1 }
    }

    #[test]
    fn every_change_changes_digest() {
        let changes: [fn(&mut Order); _] = [
            |_| (),
            |it| it.id.0.0 += 1,
            |it| it.revision.0 += 1,
            |it| it.updated_at = LogTime::MAX,
            |it| it.settled_at = Some(LogTime::ZERO),
            |it| it.recorded_ms = Some(0),
            |it| it.recorded_ms = Some(1),
            |it| it.updated_ms = Some(0),
            |it| it.updated_ms = Some(1),
            |it| it.denial = Some(Denial::Withdrawn),
            |it| it.denial = Some(Denial::Refused(vec![])),
            |it| it.denial = Some(Denial::Refused(vec![Reason::Full])),
            |it| _ = it.cancels.insert(Serial(2)),
            |it| it.chain = Some(Box::new(Chain { first: it.id, replaces: None })),
            |it| it.chain = Some(Box::new(Chain { first: it.id, replaces: Some(it.id) })),
            |it| it.chain = Some(Box::new(Chain { first: OrderId(Serial(0)), replaces: None })),
            |it| it.authorization = Some(authorization()),
            |it| it.authorization = Some(Authorization { serial: Serial(3), ..authorization() }),
            |it| it.authorization = Some(Authorization { term: 2, ..authorization() }),
            |it| it.authorization = Some(Authorization { at: LogTime::MAX, ..authorization() }),
            |it| it.authorization = Some(Authorization { sender: Sender::Bot, ..authorization() }),
            |it| it.authorization = Some(Authorization { wall_ms: 1, ..authorization() }),
            |it| it.authorization = Some(Authorization { window_ms: 2, ..authorization() }),
            |it| it.hints.acknowledged = true,
            |it| it.venue.acknowledged = true,
            |it| _ = it.venue.venue_order_ids.insert("v".parse().unwrap()),
            |it| it.venue.refused = rejection(),
            |it| it.venue.ends.rejected = rejection(),
            |it| _ = it.venue.unknown.insert(UnknownCause::Timeout),
            |it| _ = it.venue.unknown.insert(UnknownCause::Reset),
            |it| it.venue.absent = true,
            |it| it.venue.not_sent = true,
            |it| it.venue.ends.filled = true,
            |it| it.venue.ends.canceled = true,
            |it| it.venue.ends.expired = Some(Text::default()),
            |it| it.venue.cumulative = Some(Decimal::ZERO),
            |it| it.venue.final_quantity = Some(Decimal::ZERO),
            |it| it.venue.venue_ms = Some(0),
            |it| it.venue.terms = Some((None, terms())),
            |it| it.venue.terms = Some((Some(0), terms())),
            |it| it.venue.terms = Some((None, Terms { side: Side::Sell, ..terms() })),
            |it| it.venue.terms = Some((None, Terms { price: Some(Decimal::ONE), ..terms() })),
            |it| it.venue.fills.conflict = true,
            |it| fill(it, Layout::Listed, |_| ()),
            |it| fill(it, Layout::Listed, |kept| kept.fill.is_bust = true),
            |it| fill(it, Layout::Listed, |kept| kept.fill.maker = Some(false)),
            |it| fill(it, Layout::Listed, |kept| kept.fill.venue_ms = Some(0)),
            |it| fill(it, Layout::Listed, |kept| kept.fill.commission = Some(commission())),
            |it| fill(it, Layout::Summed, |_| ()),
            |it| fill(it, Layout::Summed, |kept| kept.fill.is_bust = true),
            |it| fill(it, Layout::Summed, |kept| kept.is_disputed = true),
            |it| _ = overflow(it),
            |it| overflow(it).last = "2".parse().unwrap(),
            |it| overflow(it).traded = Decimal::ONE,
            |it| overflow(it).busted = Decimal::ONE,
            |it| it.venue.withheld = Some(Text::default()),
            |it| it.presence = Presence::Forgotten,
            |it| it.presence = Presence::Gone,
            |it| _ = resolution(it),
            |it| resolution(it).reason = Text::new("reset"),
            |it| resolution(it).missing = Decimal::ONE,
            |it| resolution(it).is_closed = true,
            |it| resolution(it).accepted = [(Contradiction::FillsDiffer, 1)].into(),
            |it| resolution(it).accepted = [(Contradiction::FillsDiffer, 2)].into(),
            |it| resolution(it).accepted = [(Contradiction::OtherSide, 1)].into(),
            |it| _ = cancel(it),
            |it| cancel(it).unknown = true,
            |it| cancel(it).done = true,
            |it| cancel(it).refused = rejection(),
        ];
        let digests: BTreeSet<Digest> = changes
            .iter()
            .map(|change| {
                let mut order = external();
                change(&mut order);
                order.digest()
            })
            .collect();
        assert_eq!(digests.len(), changes.len());
    }

    #[test]
    fn estimated_bytes_cover_real_size() {
        let row = |bytes: usize| bytes * 3 / 2;
        let head = 2 * size_of::<usize>();
        assert!(ORDER_BYTES >= size_of::<(Order, Intent)>() + 8 * head);
        assert!(FILL_BYTES >= row(size_of::<(FillKey, Fill)>()) + 3 * head);
        assert!(CANCEL_BYTES >= row(size_of::<Serial>()) + 2 * row(size_of::<(Serial, CancelEvidence)>()));

        let mut order = external();
        let before = order.bytes();
        fill(&mut order, Layout::Summed, |_| ());
        assert_eq!(order.bytes(), before + FILL_BYTES + "t".len() + "v".len());
        order.cancels.insert(Serial(2));
        assert_eq!(order.bytes(), before + FILL_BYTES + 2 + CANCEL_BYTES);
    }
}
