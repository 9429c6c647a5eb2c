//! Tests of damaged orders: the error names the field.
//!
//! Each test begins with a valid message, and damages one field at a time. `bad_field` decodes the damaged
//! message, and returns the field that the error names.

use bytes::Bytes;
use domain::Image;
use domain::orders::Evidence;
use domain::orders::command::OrderAnswer;
use domain::orders::order::Denial;
use domain::orders::reason::Reason;
use lean_string::LeanString;
use proptest::prelude::*;
use proptest::sample::Index;
use prost::Message;
use wire::log::command::Action;
use wire::log::row::Row;
use wire::{DecodeError, log};

use crate::damage::{bad_action_field, decode_rows, named_field};
use crate::{any, desk};

proptest! {
    /// Decodes a history record that is truncated, and one with a changed byte. Either can still be valid,
    /// and must then survive a round trip.
    #[test]
    fn damaged_order_never_panics(
        record in any::history_record(), cut in any::<Index>(), at in any::<Index>(), flip in 1_u8..=255,
    ) {
        let bytes = wire::encode_history_record(&record);
        let mut flipped = bytes.to_vec();
        flipped[at.index(bytes.len())] ^= flip;
        for damaged in [&bytes[..cut.index(bytes.len())], &flipped] {
            if let Ok(other) = wire::decode_history_record(damaged) {
                let again = wire::encode_history_record(&other);
                prop_assert_eq!(wire::decode_history_record(&again).unwrap(), other);
            }
        }
    }

    /// Decodes an outcome that is truncated, and one with a changed byte. Either can still be valid, and must
    /// then survive a round trip.
    #[test]
    fn damaged_outcome_never_panics(
        outcome in any::outcome(), cut in any::<Index>(), at in any::<Index>(), flip in 1_u8..=255,
    ) {
        let bytes = log::Outcome::from(&outcome).encode_to_vec();
        let decode = |bytes: &[u8]| log::Outcome::decode(bytes).ok().map(domain::Outcome::try_from);
        let mut flipped = bytes.clone();
        if !bytes.is_empty() {
            flipped[at.index(bytes.len())] ^= flip;
        }
        for damaged in [&bytes[..cut.index(bytes.len() + 1)], &flipped] {
            if let Some(Ok(other)) = decode(damaged) {
                let again = log::Outcome::from(&other).encode_to_vec();
                prop_assert_eq!(decode(&again), Some(Ok(other)));
            }
        }
    }
}

/// A name must not contain a space.
pub(crate) const INVALID_NAME: &str = "a b";
/// A stored decimal has no exponent.
pub(crate) const INVALID_NUMBER: &str = "1e3";
/// A number that no protobuf enumeration has.
pub(crate) const UNKNOWN_VARIANT: i32 = 99;

/// Applies `change` to a copy of a valid message, decodes it as `D`, and returns the field that the error
/// names.
pub(crate) fn bad_field_after<L: Clone, D: TryFrom<L, Error = DecodeError> + std::fmt::Debug>(
    valid: &L,
    change: impl FnOnce(&mut L),
) -> &'static str {
    let mut changed = valid.clone();
    change(&mut changed);
    named_field(D::try_from(changed))
}

#[test]
fn invalid_intent_field_is_named() {
    use domain::orders::Intent;
    let valid = log::Intent::from(&desk::intent());
    let bad_field = |change: fn(&mut log::Intent)| bad_field_after::<_, Intent>(&valid, change);
    assert_eq!(bad_field(|intent| intent.key = INVALID_NAME.into()), "Intent.key");
    assert_eq!(bad_field(|intent| intent.account.clear()), "Intent.account");
    assert_eq!(bad_field(|intent| intent.strategy = "x".repeat(65).into()), "Intent.strategy");
    assert_eq!(bad_field(|intent| intent.algorithm = INVALID_NAME.into()), "Intent.algorithm");
    assert_eq!(bad_field(|intent| intent.trader = INVALID_NAME.into()), "Intent.trader");
    assert_eq!(bad_field(|intent| intent.symbol = INVALID_NAME.into()), "Intent.symbol");
    assert_eq!(bad_field(|intent| intent.side = UNKNOWN_VARIANT), "Intent.side");
    assert_eq!(bad_field(|intent| intent.side = 0), "OrderSide");
    assert_eq!(bad_field(|intent| intent.order_type = UNKNOWN_VARIANT), "Intent.order_type");
    assert_eq!(bad_field(|intent| intent.order_type = 0), "OrderType");
    assert_eq!(bad_field(|intent| intent.time_in_force = UNKNOWN_VARIANT), "Intent.time_in_force");
    assert_eq!(bad_field(|intent| intent.quantity = INVALID_NUMBER.into()), "Intent.quantity");
    assert_eq!(bad_field(|intent| intent.quantity.clear()), "Intent.quantity");
    assert_eq!(bad_field(|intent| intent.quantity = "9".repeat(30).into()), "Intent.quantity");
    assert_eq!(bad_field(|intent| intent.price = Some(INVALID_NUMBER.into())), "Intent.price");
    assert_eq!(bad_field(|intent| intent.stop_price = Some(INVALID_NUMBER.into())), "Intent.stop_price");
    assert_eq!(bad_field(|intent| intent.lease.clear()), "Intent.lease");
    assert_eq!(bad_field(|intent| intent.token = 1 << 53), "Intent.token");
}

#[test]
fn invalid_order_command_is_named() {
    let intent = || Some(log::Intent::from(&desk::intent()));
    let submit = |intent, sender| log::SubmitOrder { intent, sender, ..Default::default() };
    assert_eq!(bad_action_field(Some(Action::SubmitOrder(submit(None, 1)))), "SubmitOrder.intent");
    assert_eq!(
        bad_action_field(Some(Action::SubmitOrder(submit(intent(), UNKNOWN_VARIANT)))),
        "SubmitOrder.sender"
    );
    assert_eq!(bad_action_field(Some(Action::SubmitOrder(submit(intent(), 0)))), "Sender");
    assert_eq!(
        bad_action_field(Some(Action::ReplaceOrder(log::ReplaceOrder::default()))),
        "ReplaceOrder.submit"
    );

    use log::cancel_order::By;
    let cancel =
        |by, sender| Some(Action::CancelOrder(log::CancelOrder { by, sender, ..Default::default() }));
    let lease = |lease: &str, token| Some(By::Lease(log::LeaseAuthority { lease: lease.into(), token }));
    assert_eq!(bad_action_field(cancel(None, 1)), "CancelOrder.by");
    assert_eq!(bad_action_field(cancel(lease("l", 1), UNKNOWN_VARIANT)), "CancelOrder.sender");
    assert_eq!(bad_action_field(cancel(lease("", 1), 1)), "LeaseAuthority.lease");
    assert_eq!(bad_action_field(cancel(lease("l", 1 << 53), 1)), "LeaseAuthority.token");
}

#[test]
fn invalid_report_field_is_named() {
    use log::report::{Fact, Order};
    let valid = log::Report {
        account: "acc".into(),
        symbol: "BTC".into(),
        order: Some(Order::Id(1)),
        by: 1,
        fact: Some(Fact::Absent(log::Absent {})),
        ..Default::default()
    };
    let bad_field = |change: &dyn Fn(&mut log::Report)| {
        let mut report = valid.clone();
        change(&mut report);
        bad_action_field(Some(Action::ReportOrder(report)))
    };
    assert_eq!(bad_field(&|message| message.account.clear()), "Report.account");
    assert_eq!(bad_field(&|message| message.symbol = INVALID_NAME.into()), "Report.symbol");
    assert_eq!(bad_field(&|message| message.order = None), "Report.order");
    let foreign = || LeanString::from("xab01001000000003");
    assert_eq!(
        bad_field(&|message| message.order = Some(Order::ClientOrderId(foreign()))),
        "Report.client_order_id"
    );
    assert_eq!(
        bad_field(&|message| message.order = Some(Order::VenueName(INVALID_NAME.into()))),
        "Report.venue_name"
    );
    assert_eq!(bad_field(&|message| message.by = UNKNOWN_VARIANT), "Report.by");
    assert_eq!(bad_field(&|message| message.by = 0), "Witness");
    assert_eq!(
        bad_field(&|message| message.venue_order_id = Some(INVALID_NAME.into())),
        "Report.venue_order_id"
    );
    assert_eq!(bad_field(&|message| message.fact = None), "Report.fact");
    assert_eq!(bad_field(&|message| message.fact = Some(Fact::Unknown(UNKNOWN_VARIANT))), "Report.unknown");
    assert_eq!(bad_field(&|message| message.fact = Some(Fact::Unknown(0))), "UnknownCause");

    let status =
        |status, cumulative: &str| Fact::Status(log::Status { status, cumulative: cumulative.into() });
    let open = || Some(log::status::Status::Open(log::Open {}));
    assert_eq!(bad_field(&|message| message.fact = Some(status(None, "1"))), "Status.status");
    assert_eq!(bad_field(&|message| message.fact = Some(status(open(), ""))), "Status.cumulative");
    let cancel = || Fact::Cancel(log::CancelFact { cancel: 1, outcome: None });
    assert_eq!(bad_field(&|message| message.fact = Some(cancel())), "CancelFact.outcome");

    let terms = log::Terms::from(&desk::terms());
    let bad_terms_field =
        |change: fn(&mut log::Terms)| bad_field(&|message| change(message.terms.insert(terms.clone())));
    assert_eq!(bad_terms_field(|message| message.side = UNKNOWN_VARIANT), "Terms.side");
    assert_eq!(bad_terms_field(|message| message.order_type = UNKNOWN_VARIANT), "Terms.order_type");
    assert_eq!(bad_terms_field(|message| message.time_in_force = UNKNOWN_VARIANT), "Terms.time_in_force");
    assert_eq!(bad_terms_field(|message| message.quantity = Some(INVALID_NUMBER.into())), "Terms.quantity");
    assert_eq!(bad_terms_field(|message| message.price = Some(INVALID_NUMBER.into())), "Terms.price");

    let trade = log::Evidence::from(&desk::evidence()).fills.remove(0);
    let bad_trade_field = |change: fn(&mut log::Trade)| {
        let mut trade = trade.clone();
        change(&mut trade);
        bad_field(&|message| message.fact = Some(Fact::Trades(log::Trades { trades: vec![trade.clone()] })))
    };
    fn commission(trade: &mut log::Trade) -> &mut log::Commission {
        trade.commission.as_mut().expect("it is there")
    }
    assert_eq!(bad_trade_field(|message| message.trade.clear()), "Trade.trade");
    assert_eq!(bad_trade_field(|message| message.venue_order_id.clear()), "Trade.venue_order_id");
    assert_eq!(bad_trade_field(|message| message.quantity.clear()), "Trade.quantity");
    assert_eq!(bad_trade_field(|message| message.price = INVALID_NUMBER.into()), "Trade.price");
    assert_eq!(bad_trade_field(|message| commission(message).amount.clear()), "Commission.amount");
    assert_eq!(bad_trade_field(|message| commission(message).asset.clear()), "Commission.asset");
}

#[test]
fn unsorted_evidence_is_named() {
    let valid = log::Evidence::from(&desk::evidence());
    let bad_field = |change: fn(&mut log::Evidence)| bad_field_after::<_, Evidence>(&valid, change);
    assert_eq!(bad_field(|evidence| evidence.venue_order_ids.reverse()), "Evidence.venue_order_ids");
    assert_eq!(bad_field(|evidence| evidence.venue_order_ids[1] = "v1".into()), "Evidence.venue_order_ids");
    assert_eq!(bad_field(|evidence| evidence.venue_order_ids[0].clear()), "Evidence.venue_order_ids");
    assert_eq!(bad_field(|evidence| evidence.unknown.reverse()), "Evidence.unknown");
    assert_eq!(bad_field(|evidence| evidence.unknown = vec![1, 1]), "Evidence.unknown");
    assert_eq!(bad_field(|evidence| evidence.unknown = vec![UNKNOWN_VARIANT]), "Evidence.unknown");
    assert_eq!(bad_field(|evidence| evidence.fills.push(evidence.fills[0].clone())), "Evidence.fills");
    assert_eq!(bad_field(|evidence| evidence.cancels.push(evidence.cancels[0].clone())), "Evidence.cancels");
    assert_eq!(bad_field(|evidence| evidence.cumulative = Some(LeanString::new())), "Evidence.cumulative");
    assert_eq!(
        bad_field(|evidence| evidence.final_quantity = Some(INVALID_NUMBER.into())),
        "Evidence.final_quantity"
    );
    let without_terms = |evidence: &mut log::Evidence| evidence.terms = None;
    assert_eq!(bad_field(without_terms), "Evidence.terms_venue_ms");
}

#[test]
fn invalid_order_field_is_named() {
    use domain::orders::Order;
    let valid = log::OrderRow::from(&desk::order());
    let bad_field = |change: fn(&mut log::OrderRow)| bad_field_after::<_, Order>(&valid, change);
    assert_eq!(bad_field(|row| row.origin = None), "OrderRow.origin");

    fn external(account: &str, symbol: &str) -> Option<log::order_row::Origin> {
        let external =
            log::ExternalOrder { account: account.into(), symbol: symbol.into(), ..Default::default() };
        Some(log::order_row::Origin::External(external))
    }
    assert_eq!(bad_field(|row| row.origin = external("", "BTC")), "ExternalOrder.account");
    assert_eq!(bad_field(|row| row.origin = external("acc", "")), "ExternalOrder.symbol");
    assert_eq!(
        bad_field(|row| row.authorization.as_mut().unwrap().sender = UNKNOWN_VARIANT),
        "Authorization.sender"
    );
    assert_eq!(bad_field(|row| row.denial = Some(log::Denial { denial: None })), "Denial.denial");
    assert_eq!(bad_field(|row| row.cancels = vec![6, 5]), "OrderRow.cancels");
    assert_eq!(bad_field(|row| row.cancels = vec![5, 5]), "OrderRow.cancels");

    // The greatest epoch is 511.
    assert_eq!(bad_field(|row| row.epoch = 512), "OrderRow.epoch");
    assert_eq!(bad_field(|row| row.epoch = 1 << 16), "OrderRow.epoch");

    fn valuation(row: &mut log::OrderRow) -> &mut log::Valuation {
        row.valuation.as_mut().unwrap()
    }
    assert_eq!(bad_field(|row| valuation(row).price.clear()), "Valuation.price");
    assert_eq!(bad_field(|row| valuation(row).contract_size.clear()), "Valuation.contract_size");
    assert_eq!(bad_field(|row| valuation(row).quote.clear()), "Valuation.quote");

    let nested = |row: &mut log::OrderRow| {
        row.hints = Some(log::Evidence { unknown: vec![2, 1], ..Default::default() })
    };
    assert_eq!(bad_field(nested), "Evidence.unknown");
}

#[test]
fn invalid_reason_field_is_named() {
    use log::invalid_field::Fault;
    use log::reason::Reason as Kind;
    let bad_field = |reason| named_field(Reason::try_from(log::Reason { reason }));
    assert_eq!(bad_field(None), "Reason.reason");
    let invalid = |field, fault| Some(Kind::Invalid(log::InvalidField { field, fault }));
    assert_eq!(bad_field(invalid(UNKNOWN_VARIANT, Some(Fault::Missing(log::Plain {})))), "Reason.field");
    assert_eq!(bad_field(invalid(0, Some(Fault::Missing(log::Plain {})))), "OrderField");
    assert_eq!(bad_field(invalid(1, None)), "InvalidField.fault");
    assert_eq!(bad_field(invalid(1, Some(Fault::Precision(LeanString::new())))), "Fault.precision");
    assert_eq!(bad_field(invalid(1, Some(Fault::BelowMinimum(LeanString::new())))), "Fault.below_minimum");
    assert_eq!(bad_field(invalid(1, Some(Fault::AboveMaximum(LeanString::new())))), "Fault.above_maximum");
    assert_eq!(bad_field(Some(Kind::Unknown(UNKNOWN_VARIANT))), "Reason.field");
    assert_eq!(bad_field(Some(Kind::WrongLease(LeanString::new()))), "Reason.wrong_lease");
    assert_eq!(bad_field(Some(Kind::Fenced(1 << 53))), "Reason.fenced");
    assert_eq!(bad_field(Some(Kind::Killed(UNKNOWN_VARIANT))), "Reason.scope");
    assert_eq!(bad_field(Some(Kind::Killed(0))), "SwitchScope");
    assert_eq!(
        bad_field(Some(Kind::Mode(log::ModeReason { scope: 1, mode: UNKNOWN_VARIANT }))),
        "ModeReason.mode"
    );
    assert_eq!(bad_field(Some(Kind::Mode(log::ModeReason { scope: 1, mode: 0 }))), "TradingMode");

    let limit = |limit, scope, allowed: &str, found: &str| {
        let (allowed, found) = (allowed.into(), found.into());
        Some(Kind::Limit(log::LimitReason { limit, scope, allowed, found }))
    };
    assert_eq!(bad_field(limit(UNKNOWN_VARIANT, 1, "1", "2")), "LimitReason.limit");
    assert_eq!(bad_field(limit(0, 1, "1", "2")), "LimitName");
    assert_eq!(bad_field(limit(1, UNKNOWN_VARIANT, "1", "2")), "Reason.scope");
    assert_eq!(bad_field(limit(1, 0, "1", "2")), "LimitScope");
    assert_eq!(bad_field(limit(1, 1, "", "2")), "LimitReason.allowed");
    assert_eq!(bad_field(limit(1, 1, "1", "")), "LimitReason.found");

    let bad_collar_field = |change: fn(&mut log::CollarReason)| {
        let [allowed, found, reference] = ["1", "2", "3"].map(LeanString::from);
        let mut valid = log::CollarReason { scope: 1, allowed, found, reference, source: 1, age_ms: None };
        change(&mut valid);
        bad_field(Some(Kind::Collar(valid)))
    };
    assert_eq!(bad_collar_field(|collar| collar.scope = 0), "LimitScope");
    assert_eq!(bad_collar_field(|collar| collar.allowed.clear()), "CollarReason.allowed");
    assert_eq!(bad_collar_field(|collar| collar.found.clear()), "CollarReason.found");
    assert_eq!(bad_collar_field(|collar| collar.reference.clear()), "CollarReason.reference");
    assert_eq!(bad_collar_field(|collar| collar.source = UNKNOWN_VARIANT), "CollarReason.source");
    assert_eq!(bad_collar_field(|collar| collar.source = 0), "PriceSource");

    let denial = log::denial::Denial::Refused(log::Reasons { reasons: vec![log::Reason::default()] });
    assert_eq!(named_field(Denial::try_from(log::Denial { denial: Some(denial) })), "Reason.reason");
}

#[test]
fn invalid_answer_field_is_named() {
    use log::order_answer::Answer;
    let bad_field = |answer| named_field(OrderAnswer::try_from(log::OrderAnswer { answer }));
    assert_eq!(bad_field(None), "OrderAnswer.answer");
    assert_eq!(bad_field(Some(Answer::Authorized(log::Authorized::default()))), "OrderAnswer.signing");
    assert_eq!(bad_field(Some(Answer::Canceling(log::Canceling::default()))), "OrderAnswer.signing");
    assert_eq!(bad_field(Some(Answer::Replacing(log::Replacing::default()))), "OrderAnswer.signing");
    let signing = Some(log::Signing { client_order_id: "web_1".into(), ..Default::default() });
    assert_eq!(
        bad_field(Some(Answer::Authorized(log::Authorized { order: 1, signing }))),
        "Signing.client_order_id"
    );
    let reasons = || vec![log::Reason::default()];
    assert_eq!(bad_field(Some(Answer::Held(log::Held { order: 1, reasons: reasons() }))), "Reason.reason");
    assert_eq!(bad_field(Some(Answer::Refused(log::Reasons { reasons: reasons() }))), "Reason.reason");
}

/// Returns the head of a snapshot that announces only orders and tombstones.
pub(crate) fn head(orders: u64, tombstones: u64) -> Row {
    let zero = Bytes::from_static(&[0; 16]);
    let counts = log::RowCounts { orders, tombstones, ..Default::default() };
    Row::Head(log::Head {
        digest: zero.clone(),
        history_chain: zero,
        counts: Some(counts),
        ..Default::default()
    })
}

/// Returns the rows of an image without its head.
pub(crate) fn rows_of(image: &Image) -> Vec<Row> {
    let blocks: Vec<Bytes> = wire::encode_state(image, domain::Digest(0)).collect();
    let bytes = blocks.concat();
    let mut rest = &bytes[..];
    let mut rows = Vec::new();
    while !rest.is_empty() {
        rows.extend(log::Row::decode_length_delimited(&mut rest).expect("whole rows").row);
    }
    rows.split_off(1)
}

/// Orders, the configuration and the trading records are *long rows*: a snapshot stores each in numbered
/// parts. The decoder must reject parts that are missing, repeated or out of order.
#[test]
fn misplaced_parts_are_errors() {
    use log::LongRowKind::{Configuration, Order, Trading, Unspecified};
    let bytes = |id| {
        let origin = log::ExternalOrder { account: "acc".into(), symbol: "BTC".into(), ..Default::default() };
        let origin = Some(log::order_row::Origin::External(origin));
        Bytes::from(log::OrderRow { id, origin, ..Default::default() }.encode_to_vec())
    };

    // The pair is the number of the part, from 0, and the number of parts of its row.
    let part = |kind: log::LongRowKind, id, (part, parts), bytes| {
        Row::Long(log::LongRow { kind: kind.into(), id, part, parts, bytes })
    };

    // An order in one part, and one half of an order in two parts.
    let order = |id| part(Order, id, (0, 1), bytes(id));
    let half = |id, number| {
        let whole = bytes(id);
        let half = if number == 0 { whole.slice(..5) } else { whole.slice(5..) };
        part(Order, id, (number, 2), half)
    };
    let trading = || part(Trading, 0, (0, 1), Bytes::new());

    // Decodes the rows after a head that announces `order_count` orders.
    let decode_snapshot = |order_count, long: Vec<Row>| {
        decode_rows(std::iter::once(head(order_count, 0)).chain(long).collect())
    };
    assert!(decode_snapshot(2, vec![trading(), order(1), half(2, 0), half(2, 1)]).is_ok());

    let out_of_place = [
        (vec![half(1, 1)], "the first part is missing"),
        (vec![half(1, 0), half(1, 0)], "a part twice"),
        (vec![half(1, 0), half(2, 1)], "the parts of two orders"),
        (vec![half(1, 0), part(Order, 1, (1, 3), Bytes::new())], "another number of parts"),
        (vec![half(1, 0), part(Trading, 1, (1, 2), Bytes::new())], "a part of another kind"),
        (vec![half(1, 0), order(1)], "a whole row inside another"),
        (vec![part(Order, 1, (0, 0), Bytes::new())], "no part at all"),
        (vec![part(Order, 1, (2, 2), Bytes::new())], "a part too many"),
        (vec![order(1), trading()], "counters after an order"),
        (vec![trading(), part(Configuration, 0, (0, 1), Bytes::new())], "a configuration after counters"),
        (vec![trading(), trading()], "counters twice"),
    ];
    for (long, why) in out_of_place {
        assert_eq!(named_field(decode_snapshot(1, long)), "LongRow", "{why}");
    }
    assert_eq!(named_field(decode_snapshot(1, vec![half(1, 0)])), "LongRow", "the last part is missing");

    assert_eq!(
        named_field(decode_snapshot(1, vec![part(Unspecified, 0, (0, 1), Bytes::new())])),
        "LongRow.kind"
    );
    let unknown = log::LongRow { kind: UNKNOWN_VARIANT, parts: 1, ..Default::default() };
    assert_eq!(named_field(decode_snapshot(1, vec![Row::Long(unknown)])), "LongRow.kind");

    assert_eq!(named_field(decode_snapshot(1, vec![part(Order, 2, (0, 1), bytes(1))])), "OrderRow.id");
    assert_eq!(named_field(decode_snapshot(2, vec![order(2), order(1)])), "OrderRow.id", "out of order");
    assert_eq!(named_field(decode_snapshot(2, vec![order(1), order(1)])), "OrderRow.id", "an order twice");
    assert_eq!(named_field(decode_snapshot(2, vec![order(1)])), "Head.counts", "an order too few");

    let key = Row::Key(log::KeyRow::default());
    assert_eq!(named_field(decode_snapshot(1, vec![order(1), key])), "Row", "a key after an order");
    let unreadable = decode_snapshot(1, vec![part(Order, 1, (0, 1), Bytes::from_static(&[0xff]))]);
    assert!(matches!(unreadable, Err(DecodeError::Unreadable { what: "OrderRow", .. })), "{unreadable:?}");
}

/// Two orders with different ids have the same strategy and idempotency key.
#[test]
fn duplicate_order_key_is_an_error() {
    let other = domain::orders::Order { id: domain::orders::OrderId(domain::Serial(9)), ..desk::order() };
    let orders = vec![desk::order().into(), other.into()];
    let image = Image { orders, ..Image::default() };
    assert_eq!(
        named_field(decode_rows(std::iter::once(head(2, 0)).chain(rows_of(&image)).collect())),
        "OrderRow.intent"
    );
}
