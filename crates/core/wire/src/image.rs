//! Encoding of the state in a snapshot: a head and rows, each preceded by its length, packed into blocks.
//!
//! The rows come in this order: keys, outcomes, tenures, sealed history files, records of the open history
//! file, scripts, the configuration, the trading records, orders, users, stops of trading, tombstones,
//! outages, watermarks and the state of leases. The decoder rejects rows that are missing, repeated or out of
//! order. [`domain::State::from_image`] then verifies the digest. Snapshots and the state store both use this
//! format.
//!
//! An *image* is the content of the state as plain data. The *head* is the first row: it has the single
//! values, the digest, and the number of rows of each kind. A *long* row is stored in several parts. A
//! *tenure* records a change of the leader. A *tombstone* keeps the idempotency key of an archived order, and
//! a *watermark* stands for the evicted keys of a strategy.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use domain::deduplication::StoredOutcome;
use domain::image::TradingRecords;
use domain::orders::Order;
use domain::orders::tombstone::StrategyKey;
use domain::{
    Access, Checkpoint, Digest, Entry, Epoch, FeatureLevel, Image, Key, LogTime, Members, NodeId, Outcome,
    Reliability, RequestId, RowCounts, Script, Serial, TermClock, WallClockOffset,
};
use prost::Message;

use crate::bot::{state_of, state_row};
use crate::error::{required_field, u128_of};
use crate::key::{bytes_of, key_of, token_of, value_of};
use crate::level::recorded;
use crate::log::row::Row;
use crate::long_rows::{
    CompleteRow, LongDecoder, access_parts, configuration_parts, elections_parts, halts_parts, order_parts,
    trading_parts,
};
use crate::order::row::{tombstone_of, tombstone_row, watermark_of, watermark_row};
use crate::outcome::outcome_parts;
use crate::record::{report_digest, u128_bytes};
use crate::request_id::{fingerprint_of, fingerprint_to_wire};
use crate::sorted_rows::{ascending, ascending_set};
use crate::trading::configuration::configured_of;
use crate::trading::records::trading_of;
use crate::value::{value_from, value_parts};
use crate::{DecodeError, log};

/// Block size. A block is longer only if a single row is. Large enough that the overhead of a block does not
/// matter, and small enough for one message.
pub const BLOCK_BYTES: usize = 256 * 1024;

/// Encodes an image as the blocks of a snapshot, one at a time.
pub fn encode_state(image: &Image, digest: Digest) -> impl Iterator<Item = Bytes> + Send + '_ {
    let head = std::iter::once_with(move || Row::Head(head(image, image.into(), digest)));
    let keys = image.keys.iter().map(|(key, entry)| Row::Key(key_row(key, entry)));
    let outcomes = image.outcomes.iter().map(|(id, row)| Row::Outcome(outcome_row(*id, row)));
    let tenures = image.tenures.iter().map(|tenure| Row::Tenure(tenure.into()));
    let sealed = image.sealed.iter().map(|sealed| Row::Sealed(sealed.into()));
    // The tail is the open history file.
    let records = image.tail.iter().map(|record| Row::Record(record.into()));
    let scripts = image.scripts.iter().map(|script| Row::Script(script_row(script)));
    let first_rows =
        head.chain(keys).chain(outcomes).chain(tenures).chain(sealed).chain(records).chain(scripts);

    // The long rows. Empty records get no row, so that a state without them keeps the bytes of older formats.
    let configured = image.configured.iter().flat_map(configuration_parts);
    let trading = Some(&image.trading).filter(|records| **records != TradingRecords::default());
    let trading = trading.into_iter().flat_map(trading_parts);
    let orders = image.orders.iter().flat_map(|order| order_parts(order));
    let access = Some(&*image.access).filter(|access| **access != Access::default());
    let access = access.into_iter().flat_map(access_parts);
    let stops = halts_parts(&image.reliability);
    let elections = elections_parts(&image.elections);
    let long =
        configured.chain(trading).chain(orders).chain(access).chain(stops).chain(elections).map(Row::Long);

    let tombstones = image.tombstones.iter().map(|(key, row)| Row::Tombstone(tombstone_row(key, row)));
    let reliability = (!image.reliability.is_empty()).then(|| Row::Reliability((&*image.reliability).into()));
    let watermarks = image.watermarks.iter().map(|(id, row)| Row::Watermark(watermark_row(id, row)));
    let states = image.lease_states.iter().map(|(key, value)| Row::State(state_row(key, value)));

    pack(first_rows.chain(long).chain(tombstones).chain(reliability).chain(watermarks).chain(states))
}

/// Packs whole rows into blocks of at most [`BLOCK_BYTES`], each row after its length. A block is encoded
/// only when it is requested.
fn pack(rows: impl Iterator<Item = Row> + Send) -> impl Iterator<Item = Bytes> + Send {
    let mut rows = rows.map(|row| log::Row { row: Some(row) }).peekable();
    std::iter::from_fn(move || {
        let mut block = BytesMut::new();

        // An empty block takes any row, or one that is longer than a block would never be written.
        while let Some(row) =
            rows.next_if(|row| block.is_empty() || block.len() + framed_len(row) <= BLOCK_BYTES)
        {
            row.encode_length_delimited(&mut block).expect("a BytesMut grows as needed");
        }
        (!block.is_empty()).then(|| block.freeze())
    })
}

/// Returns the bytes that a row takes in a block, with its length before it.
fn framed_len(row: &log::Row) -> usize {
    let length = row.encoded_len();
    length + prost::length_delimiter_len(length)
}

/// Encodes the first row of a snapshot. `counts` is an argument because the caller can have an image without
/// its rows.
pub(crate) fn head(image: &Image, counts: RowCounts, digest: Digest) -> log::Head {
    let Members { voters, learners, known, durable } = &image.members;
    let Checkpoint { index, reports } = &image.checkpoint;
    let ids = |nodes: &BTreeSet<NodeId>| nodes.iter().map(|node| node.0).collect();
    log::Head {
        epoch: image.epoch.get().into(),
        serial: image.serial.0,
        now_ns: image.now.as_ns(),
        digest: u128_bytes(digest.0),
        voters: ids(voters),
        learners: ids(learners),
        // Every id that was ever a member or reserved, so that none is reused.
        known: ids(known),
        checkpoint_index: *index,
        reports: reports.iter().map(|(node, digest)| report_digest(*node, *index, *digest)).collect(),
        history_chain: u128_bytes(image.chain),
        counts: Some(row_counts(counts)),
        traces: image.traces.as_ref().map(Into::into),
        scripts_flushed: image.scripts_flushed.0,
        // Protobuf leaves out a 0, so a state that never raised its level has no such field.
        level: if image.level.is_recorded() { image.level.0 } else { 0 },
        durable: durable
            .iter()
            .map(|(node, index)| log::DurableLog { node: node.0, index: *index })
            .collect(),
        term_clock: image
            .term_clock
            .map(|TermClock { term, wall_zero }| log::TermClock { term, wall_zero_ns: wall_zero.as_ns() }),
    }
}

fn row_counts(counts: RowCounts) -> log::RowCounts {
    let RowCounts {
        keys,
        outcomes,
        tenures,
        sealed,
        audits,
        scripts,
        orders,
        tombstones,
        watermarks,
        lease_states,
    } = counts;
    log::RowCounts {
        keys: keys as u64,
        outcomes: outcomes as u64,
        tenures: tenures as u64,
        sealed: sealed as u64,
        audits: audits as u64,
        scripts: scripts as u64,
        orders: orders as u64,
        tombstones: tombstones as u64,
        watermarks: watermarks as u64,
        lease_states: lease_states as u64,
    }
}

/// Encodes a key with its value and its expiry.
pub(crate) fn key_row(key: &Key, entry: &Entry) -> log::KeyRow {
    let Entry { value, token, revision, expires_at, ttl_ms, is_acquired } = entry;
    let (value, collection) = value_parts(value);
    log::KeyRow {
        key: Some(key.into()),
        value,
        token: token.as_u64(),
        revision: revision.0,
        end_ns: expires_at.map(LogTime::as_ns),
        ttl_ms: *ttl_ms,
        collection,
        acquired: *is_acquired,
    }
}

/// Encodes a deduplication entry: the outcome that a retry of the request `id` gets.
pub(crate) fn outcome_row(id: RequestId, row: &StoredOutcome) -> log::OutcomeRow {
    let StoredOutcome { made, answer, until, fingerprint, is_lasting } = row;
    // `made` is the position at which the command ran. `false`: the stored outcome is not a repeated one.
    let outcome = Some(outcome_parts(*made, false, answer));
    let fingerprint = fingerprint_to_wire(*fingerprint);
    log::OutcomeRow {
        id: Some(id.into()),
        outcome,
        until_ns: until.as_ns(),
        fingerprint,
        lasting: *is_lasting,
    }
}

pub(crate) fn script_row(script: &Script) -> log::ScriptRow {
    log::ScriptRow { source: bytes_of(script.source()) }
}

/// Decoder of a snapshot, block by block. After an error it must not be used any more.
///
/// Invariants:
/// * The head comes first, and once. The other kinds of rows follow in their order.
/// * Keys, the ids of outcomes and orders, the hashes of scripts and the keys of tombstones are strictly
///   ascending, so that none has two rows.
/// * No two orders have one key.
#[derive(Debug, Default)]
pub struct StateDecoder {
    /// Digest and row counts from the head; `None` before it.
    head: Option<(Digest, log::RowCounts)>,
    /// Position of the last row's kind in the order of a snapshot. It must never decrease.
    rank: u8,
    long: LongDecoder,
    /// Idempotency keys of the orders so far, to detect two orders with one key.
    order_keys: BTreeSet<StrategyKey>,
    image: Image,
}

impl StateDecoder {
    pub fn new() -> Self {
        Self::default()
    }

    /// Decodes the next block, which must contain complete rows, as [`encode_state`] writes them.
    pub fn push(&mut self, block: &[u8]) -> Result<(), DecodeError> {
        // `Bytes`, so that the rows use the same build of the decoders as `decode_message`.
        let mut block = Bytes::copy_from_slice(block);
        while !block.is_empty() {
            let row = log::Row::decode_length_delimited(&mut block)
                .map_err(|source| DecodeError::Unreadable { what: "Row", source })?;
            self.add_row(required_field("Row.row", row.row)?)?;
        }
        Ok(())
    }

    /// Returns the image and the digest that it must have. Fails if the rows are not as many as the head has
    /// announced, which is how a truncated snapshot shows.
    pub fn finish(self) -> Result<(Image, Digest), DecodeError> {
        let (digest, announced) = required_field("Head", self.head)?;
        self.long.finish()?;

        let found = row_counts((&self.image).into());
        if found != announced {
            return Err(DecodeError::new(
                "Head.counts",
                format!("the head announces {announced:?}, found {found:?}"),
            ));
        }
        Ok((self.image, digest))
    }

    /// Checks that a row is in its place, and adds it to the image.
    fn add_row(&mut self, row: Row) -> Result<(), DecodeError> {
        let rank = rank(&row);
        let is_first_row = self.head.is_none();
        let is_head = matches!(row, Row::Head(_));
        if is_first_row != is_head || rank < self.rank {
            return Err(DecodeError::new("Row", "out of order"));
        }
        self.rank = rank;

        match row {
            Row::Head(head) => self.add_head(head)?,
            Row::Key(row) => {
                let (key, entry) = key_row_of(row)?;
                ascending("KeyRow.key", self.image.keys.last().map(|(key, _)| key), &key)?;
                self.image.keys.push((key, entry));
            }
            Row::Outcome(row) => {
                let (id, stored) = outcome_row_of(row)?;
                ascending("OutcomeRow.id", self.image.outcomes.last().map(|(id, _)| id), &id)?;
                self.image.outcomes.push((id, stored));
            }
            Row::Tenure(tenure) => self.image.tenures.push(tenure.try_into()?),
            Row::Sealed(sealed) => self.image.sealed.push(sealed.try_into()?),
            Row::Record(record) => self.image.tail.push(record.try_into()?),
            Row::Script(log::ScriptRow { source }) => {
                let script = Script::new(value_of(&source));
                ascending("ScriptRow", self.image.scripts.last().map(Script::sha).as_ref(), &script.sha())?;
                self.image.scripts.push(script);
            }
            Row::Long(part) => {
                if let Some(whole) = self.long.push(part)? {
                    self.add_long_row(whole)?;
                }
            }
            Row::Tombstone(row) => {
                let (key, tombstone) = tombstone_of(row)?;
                ascending("TombstoneRow.key", self.image.tombstones.last().map(|(key, _)| key), &key)?;
                self.image.tombstones.push((key, tombstone));
            }
            Row::Reliability(row) => {
                // These parts of the same records have come before, as a long row. They are taken out and put
                // back below. Anything that is left comes from an earlier row of this kind.
                let earlier = Arc::make_mut(&mut self.image.reliability);
                let halts = std::mem::take(&mut earlier.halts);
                let bot_gaps = std::mem::take(&mut earlier.bot_gaps);
                let totals = std::mem::take(&mut earlier.totals);
                let audits = std::mem::take(&mut earlier.audits);
                if !self.image.reliability.is_empty() {
                    return Err(DecodeError::new("ReliabilityRow", "repeated"));
                }
                self.image.reliability =
                    Arc::new(Reliability { halts, bot_gaps, totals, audits, ..row.try_into()? });
            }
            Row::Watermark(row) => {
                let (strategy, watermark) = watermark_of(row)?;
                ascending("WatermarkRow.strategy", self.image.watermarks.keys().next_back(), &strategy)?;
                self.image.watermarks.insert(strategy, watermark);
            }
            Row::State(row) => {
                let (key, value) = state_of(row)?;
                ascending("StateRow.key", self.image.lease_states.last().map(|(key, _)| key), &key)?;
                self.image.lease_states.push((key, value));
            }
        }
        Ok(())
    }

    /// Adds a long row, all of whose parts have arrived, to the image.
    fn add_long_row(&mut self, whole: CompleteRow) -> Result<(), DecodeError> {
        match whole {
            CompleteRow::Configuration(row) => self.image.configured = Some(configured_of(row)?),
            CompleteRow::Trading(row) => self.image.trading = trading_of(*row)?,
            CompleteRow::Access(row) => self.image.access = Arc::new(row.try_into()?),
            CompleteRow::Stops(row) => self.image.reliability = Arc::new(row.try_into()?),
            CompleteRow::Elections(row) => self.image.elections = Arc::new(row.try_into()?),
            CompleteRow::Order(row) => {
                let order = Order::try_from(*row)?;
                let last = self.image.orders.last().map(|order| order.id);
                ascending("OrderRow.id", last.as_ref(), &order.id)?;

                // An order that the cluster only found at the exchange has no key.
                if order.strategy_key().is_some_and(|key| !self.order_keys.insert(key)) {
                    return Err(DecodeError::new("OrderRow.intent", "another order has the same key"));
                }
                self.image.orders.push(Arc::new(order));
            }
        }
        Ok(())
    }

    /// Begins the image with the single values of the head, and keeps its digest and row counts for
    /// [`Self::finish`].
    fn add_head(&mut self, head: log::Head) -> Result<(), DecodeError> {
        // The digests that the nodes have reported for the last checkpoint.
        let mut reports = BTreeMap::new();
        for log::ReportDigest { node, checkpoint, digest } in head.reports {
            if checkpoint != head.checkpoint_index {
                return Err(DecodeError::new("Head.reports", "a report belongs to another checkpoint"));
            }
            ascending("Head.reports", reports.last_key_value().map(|(node, _)| node), &NodeId(node))?;
            reports.insert(NodeId(node), u128_of("ReportDigest.digest", &digest)?);
        }

        // The log index up to which each voter last reported its log as durable.
        let mut durable = BTreeMap::new();
        for log::DurableLog { node, index } in head.durable {
            ascending("Head.durable", durable.last_key_value().map(|(node, _)| node), &NodeId(node))?;
            durable.insert(NodeId(node), index);
        }

        let digest = Digest(u128_of("Head.digest", &head.digest)?);
        let counts = required_field("Head.counts", head.counts)?;
        self.head = Some((digest, counts));

        self.image = Image {
            epoch: epoch_of("Head.epoch", head.epoch)?,
            level: match head.level {
                0 => FeatureLevel::UNRECORDED,
                level => recorded("Head.level", level)?,
            },
            serial: Serial(head.serial),
            now: LogTime::from_ns(head.now_ns),
            term_clock: head.term_clock.map(|log::TermClock { term, wall_zero_ns }| TermClock {
                term,
                wall_zero: WallClockOffset::from_ns(wall_zero_ns),
            }),
            traces: head.traces.map(TryInto::try_into).transpose()?,
            scripts_flushed: Serial(head.scripts_flushed),
            members: Members {
                voters: node_set_of("Head.voters", head.voters)?,
                learners: node_set_of("Head.learners", head.learners)?,
                known: node_set_of("Head.known", head.known)?,
                durable,
            },
            checkpoint: Checkpoint { index: head.checkpoint_index, reports },
            chain: u128_of("Head.history_chain", &head.history_chain)?,
            ..Image::default()
        };
        Ok(())
    }
}

/// Decodes an epoch, the upper bits of fencing tokens. `what` names the field for the error.
pub(crate) fn epoch_of(what: &'static str, epoch: u32) -> Result<Epoch, DecodeError> {
    let known = u16::try_from(epoch).ok().and_then(Epoch::new);
    known.ok_or_else(|| DecodeError::new(what, format!("{epoch} exceeds the greatest epoch")))
}

/// Returns the position of a row's kind in a snapshot. The kinds of long rows share one.
fn rank(row: &Row) -> u8 {
    match row {
        Row::Head(_) => 0,
        Row::Key(_) => 1,
        Row::Outcome(_) => 2,
        Row::Tenure(_) => 3,
        Row::Sealed(_) => 4,
        Row::Record(_) => 5,
        Row::Script(_) => 6,
        Row::Long(_) => 7,
        Row::Tombstone(_) => 8,
        Row::Reliability(_) => 9,
        Row::Watermark(_) => 10,
        Row::State(_) => 11,
    }
}

fn node_set_of(what: &'static str, ids: Vec<u64>) -> Result<BTreeSet<NodeId>, DecodeError> {
    ascending_set(what, ids.into_iter().map(|id| Ok(NodeId(id))))
}

fn key_row_of(row: log::KeyRow) -> Result<(Key, Entry), DecodeError> {
    let log::KeyRow { key, value, token, revision, end_ns, ttl_ms, collection, acquired } = row;
    let entry = Entry {
        value: value_from(&value, collection)?,
        token: token_of("KeyRow.token", token)?,
        revision: Serial(revision),
        expires_at: end_ns.map(LogTime::from_ns),
        ttl_ms,
        is_acquired: acquired,
    };
    Ok((key_of("KeyRow.key", key)?, entry))
}

/// Decodes a deduplication entry. It holds the first outcome of its request: only the answer to a retry is
/// marked as repeated.
fn outcome_row_of(row: log::OutcomeRow) -> Result<(RequestId, StoredOutcome), DecodeError> {
    let log::OutcomeRow { id, outcome, until_ns, fingerprint, lasting } = row;
    let Outcome { made, repeated, answer } = required_field("OutcomeRow.outcome", outcome)?.try_into()?;
    if repeated {
        return Err(DecodeError::new("OutcomeRow.outcome", "a stored outcome must not be a repeated one"));
    }

    let fingerprint = fingerprint_of(fingerprint);
    let stored =
        StoredOutcome { made, answer, until: LogTime::from_ns(until_ns), fingerprint, is_lasting: lasting };
    Ok((required_field("OutcomeRow.id", id)?.try_into()?, stored))
}
