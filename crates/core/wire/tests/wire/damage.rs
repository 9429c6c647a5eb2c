//! Tests of damaged input: bytes that are damaged, unknown or out of order give an error that names the
//! field, never a panic or a default.
//!
//! A snapshot is a *head* with the number of rows of each kind, and then those rows in a fixed order.

use bytes::Bytes;
use domain::{Command, Digest, Image, State};
use proptest::prelude::*;
use proptest::sample::Index;
use prost::Message;
use wire::log::command::Action;
use wire::log::row::Row;
use wire::{DecodeError, FORMAT_VERSION, Payload, StateDecoder, log};

use crate::any;

proptest! {
    /// Truncation between two fields can leave another valid message. Decoding must not panic, and the result
    /// must be encodable again.
    #[test]
    fn damaged_payload_never_panics(
        payload in any::payload(), cut in any::<Index>(), at in any::<Index>(), flip in 1_u8..=255,
    ) {
        let bytes = wire::encode_payload(&payload);
        let mut flipped = bytes.to_vec();
        flipped[at.index(bytes.len())] ^= flip;
        for damaged in [&bytes[..cut.index(bytes.len())], &flipped] {
            if let Ok(other) = wire::decode_payload(damaged) {
                prop_assert_eq!(wire::decode_payload(&wire::encode_payload(&other)).unwrap(), other);
            }
        }
    }

    #[test]
    fn random_bytes_never_panic(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
        let _ = wire::decode_payload(&bytes);
        let _ = wire::payload_kind(&bytes);
        let _ = wire::decode_history_record(&bytes);
        let _ = log::Outcome::decode(&bytes[..]).map(domain::Outcome::try_from);
        let _ = StateDecoder::new().push(&bytes);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// Truncation of a snapshot is always detected, because the head has the number of rows.
    #[test]
    fn truncated_snapshot_is_an_error(image in any::image(), cut in any::<Index>()) {
        let bytes = snapshot_bytes(&image);
        prop_assert!(decode_blocks(&[&bytes[..cut.index(bytes.len())]]).is_err());
    }

    /// A changed byte must fail the decoder or the check of the digest, or else leave the state as it was.
    #[test]
    fn flipped_snapshot_byte_is_detected(
        image in any::image(), at in any::<Index>(), flip in 1_u8..=255,
    ) {
        let mut bytes = snapshot_bytes(&image);
        let at = at.index(bytes.len());
        bytes[at] ^= flip;
        if let Ok((decoded, digest)) = decode_blocks(&[&bytes])
            && let Ok(state) = State::from_image(decoded, digest)
        {
            prop_assert_eq!(state.image(), image);
        }
    }
}

/// Returns all blocks of the snapshot of an image as one.
fn snapshot_bytes(image: &Image) -> Vec<u8> {
    wire::encode_state(image, any::digest_of(image)).collect::<Vec<Bytes>>().concat()
}

fn decode_blocks(blocks: &[&[u8]]) -> Result<(Image, Digest), DecodeError> {
    let mut decoder = StateDecoder::new();
    for block in blocks {
        decoder.push(block)?;
    }
    decoder.finish()
}

/// Decodes an entry with this format version, which names the release 9.8.7 as the one that can read it. Also
/// checks that `payload_kind` rejects the same versions as `decode_payload`.
fn decode_entry(version: u32, payload: Option<log::entry::Payload>) -> Result<Payload, DecodeError> {
    let needs = "9.8.7".into();
    let bytes = log::Entry { version, payload, needs }.encode_to_vec();
    let decoded = wire::decode_payload(&bytes);
    if !(1..=FORMAT_VERSION).contains(&version) && !bytes.is_empty() {
        assert_eq!(wire::payload_kind(&bytes).err(), decoded.clone().err());
    }
    decoded
}

#[test]
fn newer_format_has_its_own_error() {
    let blank = Some(log::entry::Payload::Blank(log::Blank {}));
    assert_eq!(decode_entry(1, blank.clone()), Ok(Payload::Blank));
    assert_eq!(decode_entry(FORMAT_VERSION, blank.clone()), Ok(Payload::Blank));

    let newer = decode_entry(FORMAT_VERSION + 1, blank.clone()).unwrap_err();
    assert_eq!(newer, DecodeError::NewerFormat { found: FORMAT_VERSION + 1, needs: "9.8.7".to_owned() });
    assert!(newer.to_string().ends_with("start tenure 9.8.7 or later"), "{newer}");

    // Version 0 is no format: it is what a missing field decodes as.
    assert!(matches!(decode_entry(0, blank), Err(DecodeError::Malformed { what: "Entry.version", .. })));
    assert_eq!(wire::decode_payload(&[]).unwrap_err().to_string(), "Entry.version: missing");
}

/// Returns the field that the error names when `action` is decoded.
pub(crate) fn bad_action_field(action: Option<Action>) -> &'static str {
    named_field(Command::try_from(log::Command { once: None, action }))
}

/// Returns the field that a decoding error names. Panics if decoding has succeeded, or has failed otherwise.
pub(crate) fn named_field<T: std::fmt::Debug>(result: Result<T, DecodeError>) -> &'static str {
    match result {
        Err(DecodeError::Malformed { what, .. }) => what,
        other => panic!("{other:?}"),
    }
}

/// Each message lacks one required field, and the error must name that one.
#[test]
fn missing_field_is_named() {
    let key = || Some(log::Key::default());
    let expiry = || Some(domain::Expiry::Keep.into());
    assert_eq!(named_field(decode_entry(1, None)), "Entry.payload");
    assert_eq!(
        named_field(decode_entry(1, Some(log::entry::Payload::Batch(log::Batch::default())))),
        "Batch.stamp"
    );
    assert_eq!(bad_action_field(None), "Command.action");
    assert_eq!(
        bad_action_field(Some(Action::Set(log::Set { expiry: expiry(), ..Default::default() }))),
        "Set.key"
    );
    assert_eq!(
        bad_action_field(Some(Action::Set(log::Set { key: key(), ..Default::default() }))),
        "Set.expiry"
    );
    assert_eq!(bad_action_field(Some(Action::Take(log::Take::default()))), "Take.key");
    assert_eq!(
        bad_action_field(Some(Action::Touch(log::Touch { key: key(), expiry: None }))),
        "Touch.expiry"
    );
    assert_eq!(bad_action_field(Some(Action::Flush(log::Flush::default()))), "Flush.audit");
    assert_eq!(bad_action_field(Some(Action::ReserveNode(log::ReserveNode::default()))), "ReserveNode.audit");
    let pair = log::Pair { key: None, value: Bytes::new() };
    assert_eq!(
        bad_action_field(Some(Action::SetMany(log::SetMany { pairs: vec![pair], if_none_exist: false }))),
        "Pair.key"
    );

    let empty_guard = log::Transaction { guards: vec![log::Guard::default()], actions: vec![] };
    assert_eq!(bad_action_field(Some(Action::Transaction(empty_guard))), "Guard.scope");
    let empty_action = log::Transaction { guards: vec![], actions: vec![log::Command::default()] };
    assert_eq!(bad_action_field(Some(Action::Transaction(empty_action))), "Transaction.actions");

    assert_eq!(bad_action_field(Some(Action::Alter(log::Alter::default()))), "Alter.key");
    assert_eq!(
        bad_action_field(Some(Action::Alter(log::Alter { key: key(), alteration: None }))),
        "Alter.alteration"
    );

    let without_id = log::Once { id: None, valid_until_ns: 0, fingerprint: 0 };
    assert_eq!(named_field(domain::IdempotencyKey::try_from(without_id)), "Once.id");
    assert_eq!(named_field(domain::Outcome::try_from(log::Outcome::default())), "Outcome.answer");
    assert_eq!(named_field(domain::Answer::try_from(log::Answer::default())), "Answer.answer");
    assert_eq!(named_field(wire::decode_history_record(&[])), "HistoryRecord.what");
}

/// Each message has one field with an impossible value, and the error must name that one.
#[test]
fn invalid_field_is_named() {
    let key = || Some(log::Key::default());
    let expiry = || Some(domain::Expiry::Keep.into());

    // Conditions that do not exist, and an operand for a condition that takes none.
    let set = log::Set { key: key(), expiry: expiry(), ..Default::default() };
    assert_eq!(
        bad_action_field(Some(Action::Set(log::Set { condition: 5, ..set.clone() }))),
        "Set.condition"
    );
    let operand = Bytes::from_static(b"idle");
    assert_eq!(bad_action_field(Some(Action::Set(log::Set { operand, ..set }))), "Set.operand");
    let expire = log::Expire { key: key(), expiry: expiry(), condition: 7, holder: None };
    assert_eq!(bad_action_field(Some(Action::Expire(expire))), "Expire.condition");

    // A database number must fit a byte, a token 53 bits, and a digest has 16 bytes.
    let out_of_range = log::Key { database: 256, name: Bytes::new() };
    assert_eq!(bad_action_field(Some(Action::Take(log::Take { key: Some(out_of_range) }))), "Key.database");
    let unset_flag = log::Expiry { kind: Some(log::expiry::Kind::Keep(false)) };
    assert_eq!(
        bad_action_field(Some(Action::Touch(log::Touch { key: key(), expiry: Some(unset_flag) }))),
        "Expiry.kind"
    );
    let flush = log::Flush { database: Some(256), audit: Some(log::Audit::default()) };
    assert_eq!(bad_action_field(Some(Action::Flush(flush))), "Flush.database");
    let release = log::Release { key: key(), token: Some(1 << 53), ..Default::default() };
    assert_eq!(bad_action_field(Some(Action::Release(release))), "Release.token");
    let report = log::ReportDigest { digest: vec![0; 15].into(), ..Default::default() };
    assert_eq!(bad_action_field(Some(Action::ReportDigest(report))), "ReportDigest.digest");
    let tenure = log::Tenure { cause: 5, ..Default::default() };
    assert_eq!(bad_action_field(Some(Action::RecordTenure(tenure))), "Tenure.cause");
    let out_of_range = log::Guard { scope: Some(log::guard::Scope::Database(256)), as_of: 0 };
    let transaction = log::Transaction { guards: vec![out_of_range], actions: vec![] };
    assert_eq!(bad_action_field(Some(Action::Transaction(transaction))), "Guard.database");

    // An action of a transaction must have no request id, and must not be a transaction.
    let with_request_id =
        log::Command { once: Some(log::Once::default()), action: Some(Action::Tick(log::Tick {})) };
    let nested = log::Command { once: None, action: Some(Action::Transaction(log::Transaction::default())) };
    for part in [with_request_id, nested] {
        let transaction = log::Transaction { guards: vec![], actions: vec![part] };
        assert_eq!(bad_action_field(Some(Action::Transaction(transaction))), "Transaction.actions");
    }

    // A list has only the sides 0 and 1, and a range of scores needs its bounds.
    let push = log::alter::Alteration::ListPush(log::ListPush { side: 2, ..Default::default() });
    assert_eq!(
        bad_action_field(Some(Action::Alter(log::Alter { key: key(), alteration: Some(push) }))),
        "ListPush.side"
    );
    let range = log::alter::Alteration::SortedSetRemoveByScore(log::SortedSetRemoveByScore::default());
    let alter = log::Alter { key: key(), alteration: Some(range) };
    assert_eq!(bad_action_field(Some(Action::Alter(alter))), "SortedSetRemoveByScore.min");

    // Answers and request ids: values of an absent key, an id of 17 bytes, and refusals that do not exist.
    let values = log::ValuesAnswer { absent: true, values: vec![Bytes::new()] };
    let answer = log::Answer { answer: Some(log::answer::Answer::Values(values)) };
    assert_eq!(named_field(domain::Answer::try_from(answer)), "ValuesAnswer.values");
    let too_long = log::RequestId { id: Some(log::request_id::Id::Client(vec![0; 17].into())) };
    assert_eq!(named_field(domain::RequestId::try_from(too_long)), "RequestId.client");
    for refusal in [log::Refusal::Unspecified.into(), 1000] {
        let answer = log::Answer { answer: Some(log::answer::Answer::Refused(refusal)) };
        assert_eq!(named_field(domain::Answer::try_from(answer)), "Answer.refused");
    }
}

/// The command has a kind that a later version could add: field 2000.
#[test]
fn unknown_command_is_an_error() {
    assert_eq!(
        named_field(Command::try_from(log::Command::decode(&[0x82, 0x7d, 0x00][..]).unwrap())),
        "Command.action"
    );
}

/// Decodes a snapshot that consists of exactly these rows.
pub(crate) fn decode_rows(rows: Vec<Row>) -> Result<(Image, Digest), DecodeError> {
    let bytes = |row| log::Row { row: Some(row) }.encode_length_delimited_to_vec();
    decode_blocks(&[&rows.into_iter().flat_map(bytes).collect::<Vec<u8>>()])
}

/// Returns the head of a snapshot that announces these numbers of rows.
fn head(counts: log::RowCounts) -> Row {
    let zero = Bytes::from_static(&[0; 16]);
    Row::Head(log::Head {
        digest: zero.clone(),
        history_chain: zero,
        counts: Some(counts),
        ..Default::default()
    })
}

fn no_rows() -> log::RowCounts {
    log::RowCounts::default()
}

fn key_row(name: &'static str) -> Row {
    Row::Key(log::KeyRow { key: Some(log::Key { database: 0, name: name.into() }), ..Default::default() })
}

#[test]
fn rows_out_of_place_are_errors() {
    let tenure = || Row::Tenure(log::Tenure::default());

    assert!(decode_rows(vec![head(no_rows())]).is_ok());
    assert!(
        decode_rows(vec![head(log::RowCounts { keys: 2, ..no_rows() }), key_row("a"), key_row("b")]).is_ok()
    );

    assert_eq!(named_field(decode_rows(vec![])), "Head");
    assert_eq!(named_field(decode_rows(vec![key_row("a")])), "Row", "a row before the head");
    assert_eq!(named_field(decode_rows(vec![head(no_rows()), head(no_rows())])), "Row", "two heads");
    assert_eq!(
        named_field(decode_rows(vec![head(no_rows()), tenure(), key_row("a")])),
        "Row",
        "a key after a tenure"
    );
    assert_eq!(
        named_field(decode_rows(vec![head(no_rows()), key_row("b"), key_row("a")])),
        "KeyRow.key",
        "keys out of order"
    );
    assert_eq!(
        named_field(decode_rows(vec![head(no_rows()), key_row("a"), key_row("a")])),
        "KeyRow.key",
        "a key twice"
    );
    assert_eq!(
        named_field(decode_rows(vec![head(no_rows()), key_row("a")])),
        "Head.counts",
        "a row too many"
    );
    assert_eq!(
        named_field(decode_rows(vec![head(log::RowCounts { keys: 1, ..no_rows() })])),
        "Head.counts",
        "a row too few"
    );
}

#[test]
fn scripts_out_of_place_are_errors() {
    let script = |source: &'static str| Row::Script(log::ScriptRow { source: source.into() });
    let two_scripts = || head(log::RowCounts { scripts: 2, ..no_rows() });

    assert!(
        decode_rows(vec![two_scripts(), script("return 2"), script("return 1")]).is_ok(),
        "in the order of their SHA-1"
    );
    assert_eq!(
        named_field(decode_rows(vec![two_scripts(), script("return 1"), script("return 2")])),
        "ScriptRow",
        "out of order"
    );
    assert_eq!(
        named_field(decode_rows(vec![two_scripts(), script("return 1"), script("return 1")])),
        "ScriptRow",
        "a script twice"
    );
    assert_eq!(
        named_field(decode_rows(vec![two_scripts(), script("return 1"), key_row("a")])),
        "Row",
        "a key after a script"
    );
}

/// The head keeps the last removal in each bucket of keys. A bucket must occur once, and its number must fit
/// 16 bits.
#[test]
fn invalid_trace_is_an_error() {
    let trace = |place| log::Trace { place, serial: 1 };
    for removals in [vec![trace(2), trace(2)], vec![trace(1 << 16)]] {
        let Row::Head(plain) = head(no_rows()) else { unreachable!("it makes a head") };
        let traces = Some(log::Traces { removals, ..Default::default() });
        assert_eq!(
            named_field(decode_rows(vec![Row::Head(log::Head { traces, ..plain })])),
            "Traces.removals"
        );
    }
}

#[test]
fn invalid_collection_is_an_error() {
    use log::key_row::Collection;
    let field = || log::Field { name: "f".into(), value: Bytes::new() };
    let key_with = |value: &'static str, collection| {
        let key = Some(log::Key { database: 0, name: "k".into() });
        Row::Key(log::KeyRow { key, value: value.into(), collection: Some(collection), ..Default::default() })
    };
    let hash = |fields| Collection::Hash(log::Hash { fields });
    let list = |elements| Collection::List(log::List { elements });
    let scored = |score, member: &'static str| log::ScoredMember { score, member: member.into() };
    let sorted_set = |members| Collection::SortedSet(log::SortedSet { members });
    assert_eq!(
        named_field(decode_rows(vec![
            head(no_rows()),
            key_with("", sorted_set(vec![scored(f64::NAN, "a")]))
        ])),
        "score"
    );

    let one_key = || head(log::RowCounts { keys: 1, ..no_rows() });
    assert!(decode_rows(vec![one_key(), key_with("", hash(vec![field()]))]).is_ok());

    // Empty, with a repeated element, beside a string, or not in the order of the scores.
    for row in [
        key_with("", hash(vec![])),
        key_with("", list(vec![])),
        key_with("", hash(vec![field(), field()])),
        key_with("text", list(vec![Bytes::new()])),
        key_with("", Collection::Set(log::Members { members: vec!["a".into(), "a".into()] })),
        key_with("", sorted_set(vec![])),
        key_with("", sorted_set(vec![scored(2.0, "a"), scored(1.0, "b")])),
        key_with("", sorted_set(vec![scored(1.0, "a"), scored(2.0, "a")])),
    ] {
        assert_eq!(named_field(decode_rows(vec![one_key(), row])), "KeyRow.collection");
    }
}

#[test]
fn row_without_kind_is_an_error() {
    let mut decoder = StateDecoder::new();
    assert_eq!(
        named_field(decoder.push(&log::Row { row: None }.encode_length_delimited_to_vec())),
        "Row.row"
    );
}
