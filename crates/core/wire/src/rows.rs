//! Row-by-row encoding of state changes, for a key-value store that keeps the state up to date.
//!
//! Each row of a snapshot has a key of its own. Read back in the order of [`TABLES`] and of the keys, the
//! values form a snapshot again: [`StateDecoder`](crate::StateDecoder) takes them as blocks. The rows are
//! written while a node runs, and read when it starts. Encoding cannot fail.

use domain::orders::tombstone::StrategyKey;
use domain::{Changes, Digest, Key, RequestId, StateKey};
use prost::Message;

use crate::bot::state_row;
use crate::image::{head, key_row, outcome_row, script_row};
use crate::log;
use crate::log::row::Row;
use crate::long_rows::{
    PARTS_MAX, access_parts, configuration_parts, elections_parts, halts_parts, order_parts, order_parts_max,
    trading_parts,
};
use crate::order::row::{tombstone_row, watermark_row};

const HEAD: &str = "head";
const KEYS: &str = "keys";
const OUTCOMES: &str = "outcomes";
const TENURES: &str = "tenures";
const SEALED: &str = "sealed";
const AUDITS: &str = "audits";
const SCRIPTS: &str = "scripts";
const CONFIGURATION: &str = "configuration";
const TRADING: &str = "trading";
const ORDERS: &str = "orders";
const ACCESS: &str = "access";
const STOPS: &str = "stops";
const ELECTIONS: &str = "elections";
const TOMBSTONES: &str = "tombstones";
const RELIABILITY: &str = "reliability";
const WATERMARKS: &str = "watermarks";
const LEASE_STATES: &str = "lease states";

/// Names of the tables, in the order of the rows of a snapshot.
pub const TABLES: [&str; 17] = [
    HEAD,
    KEYS,
    OUTCOMES,
    TENURES,
    SEALED,
    AUDITS,
    SCRIPTS,
    CONFIGURATION,
    TRADING,
    ORDERS,
    ACCESS,
    STOPS,
    ELECTIONS,
    TOMBSTONES,
    RELIABILITY,
    WATERMARKS,
    LEASE_STATES,
];

/// Row to write or delete in one of the [`TABLES`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredRow {
    pub table: &'static str,
    pub key: Vec<u8>,
    /// `None` deletes the row.
    pub value: Option<Vec<u8>>,
}

/// Encodes the changed rows, and the head, which always changes: it contains the digest of the resulting
/// state. A row that is `None` in `changes` becomes a deletion.
pub fn encode_changes(changes: &Changes, digest: Digest) -> impl Iterator<Item = StoredRow> + '_ {
    // `single` is the state without its rows, so their counts come separately.
    let head = Row::Head(head(&changes.single, changes.counts, digest));
    let keys = changes.keys.iter().map(|(key, entry)| {
        stored_row(KEYS, key_bytes(key), entry.as_ref().map(|entry| Row::Key(key_row(key, entry))))
    });
    let outcomes = changes.outcomes.iter().map(|(id, row)| {
        stored_row(OUTCOMES, id_bytes(*id), row.as_ref().map(|row| Row::Outcome(outcome_row(*id, row))))
    });
    let tenures = changes.tenures.iter().map(|(term, tenure)| {
        stored_row(TENURES, number_key(*term), tenure.as_ref().map(|tenure| Row::Tenure(tenure.into())))
    });
    let sealed = changes.sealed.iter().map(|(number, file)| {
        stored_row(SEALED, number_key(*number), file.as_ref().map(|file| Row::Sealed(file.into())))
    });
    let audits = changes.audits.iter().map(|(serial, record)| {
        stored_row(AUDITS, number_key(serial.0), record.as_ref().map(|record| Row::Record(record.into())))
    });
    let scripts = changes.scripts.iter().map(|(sha, script)| {
        stored_row(
            SCRIPTS,
            sha.as_bytes().into(),
            script.as_ref().map(|script| Row::Script(script_row(script))),
        )
    });

    // A long row is stored in parts, and its new version can have fewer than the old one, whose number is not
    // known here. So all further parts that could exist are deleted. There are none if everything is written
    // from scratch.
    let old_parts = if changes.everything { 0 } else { PARTS_MAX };
    let configured = changes.configured.iter();
    let configured = configured.flat_map(move |configured| {
        long_row_writes(CONFIGURATION, 0, configuration_parts(configured), old_parts)
    });
    let trading = changes.trading.iter();
    let trading =
        trading.flat_map(move |records| long_row_writes(TRADING, 0, trading_parts(records), old_parts));
    let orders = changes.orders.iter().flat_map(|(id, order)| match order {
        Some(order) => long_row_writes(ORDERS, id.0.0, order_parts(order), order_parts_max(order.bytes())),
        // The size of a removed order is not known here. The largest removed one bounds its parts.
        None => long_row_writes(
            ORDERS,
            id.0.0,
            std::iter::empty(),
            order_parts_max(changes.removed_order_bytes_max),
        ),
    });
    let access = changes
        .access
        .iter()
        .flat_map(move |access| long_row_writes(ACCESS, 0, access_parts(access), old_parts));
    // `changes.reliability` becomes two rows: the periods without trading here, and all else below.
    let stops = changes
        .reliability
        .iter()
        .flat_map(move |records| long_row_writes(STOPS, 0, halts_parts(records), old_parts));
    let elections = changes
        .elections
        .iter()
        .flat_map(move |elections| long_row_writes(ELECTIONS, 0, elections_parts(elections), old_parts));

    let tombstones = changes.tombstones.iter().map(|(key, row)| {
        let row = row.as_ref().map(|row| Row::Tombstone(tombstone_row(key, row)));
        stored_row(TOMBSTONES, strategy_key_bytes(key), row)
    });
    let reliability = changes.reliability.iter();
    let reliability = reliability
        .map(|records| stored_row(RELIABILITY, Vec::new(), Some(Row::Reliability((&**records).into()))));
    let watermarks = changes.watermarks.iter().map(|(strategy, row)| {
        let row = row.as_ref().map(|row| Row::Watermark(watermark_row(strategy, row)));
        stored_row(WATERMARKS, strategy.as_str().into(), row)
    });
    let states = changes.lease_states.iter().map(|(key, value)| {
        stored_row(
            LEASE_STATES,
            state_key_bytes(key),
            value.as_ref().map(|value| Row::State(state_row(key, value))),
        )
    });

    std::iter::once(stored_row(HEAD, Vec::new(), Some(head)))
        .chain(keys)
        .chain(outcomes)
        .chain(tenures)
        .chain(sealed)
        .chain(audits)
        .chain(scripts)
        .chain(configured)
        .chain(trading)
        .chain(orders)
        .chain(access)
        .chain(stops)
        .chain(elections)
        .chain(tombstones)
        .chain(reliability)
        .chain(watermarks)
        .chain(states)
}

/// Returns the writes for the parts of a long row, and deletions for all further part numbers below
/// `old_parts`, which its previous version may have had. `id` is that of an order, and 0 for a row that
/// exists only once.
fn long_row_writes(
    table: &'static str,
    id: u64,
    parts: impl Iterator<Item = log::LongRow>,
    old_parts: u32,
) -> Vec<StoredRow> {
    let rows = parts.map(|part| stored_row(table, part_key(id, part.part), Some(Row::Long(part))));
    let mut rows: Vec<StoredRow> = rows.collect();

    let written = u32::try_from(rows.len()).expect("a row is no longer than memory");
    rows.extend((written..old_parts).map(|part| stored_row(table, part_key(id, part), None)));
    rows
}

/// Encodes the key of one part of a long row, so that the parts of a row follow each other in their order.
fn part_key(id: u64, part: u32) -> Vec<u8> {
    [&id.to_be_bytes()[..], &part.to_be_bytes()].concat()
}

/// Returns the write of a row, or its deletion if `row` is `None`. The value has its length before it, as in
/// a snapshot.
fn stored_row(table: &'static str, key: Vec<u8>, row: Option<Row>) -> StoredRow {
    let value = row.map(|row| log::Row { row: Some(row) }.encode_length_delimited_to_vec());
    StoredRow { table, key, value }
}

// Keys are compared as bytes, so their encoding must keep the order of their values.

fn key_bytes(key: &Key) -> Vec<u8> {
    [&[key.database], &key.name[..]].concat()
}

/// Encodes a request id. The first byte sorts the ids of clients before those of nodes, as `RequestId` does.
fn id_bytes(id: RequestId) -> Vec<u8> {
    match id {
        RequestId::Client(id) => [&[0], &id[..]].concat(),
        RequestId::Node { incarnation, sequence } => {
            [&[1], &incarnation.to_be_bytes()[..], &sequence.to_be_bytes()].concat()
        }
    }
}

/// Encodes strategy and key with a separator byte that no name contains.
fn strategy_key_bytes((strategy, key): &StrategyKey) -> Vec<u8> {
    [strategy.as_str().as_bytes(), &[0], key.as_str().as_bytes()].concat()
}

/// Encodes lease and key. A lease's name can contain any character, so each of its bytes is raised by one,
/// which UTF-8 leaves room for, and a zero ends it.
fn state_key_bytes((lease, key): &StateKey) -> Vec<u8> {
    lease.as_str().bytes().map(|byte| byte + 1).chain([0]).chain(key.bytes()).collect()
}

/// Encodes a number big-endian, so that its bytes sort as it does.
fn number_key(number: u64) -> Vec<u8> {
    number.to_be_bytes().into()
}
