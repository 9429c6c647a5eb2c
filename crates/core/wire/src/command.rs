//! Encoding of commands. There is no other one: log entries and forwarded commands use it.
//!
//! Invalid data is a [`DecodeError`].
//!
//! `kind::Action` is the protobuf `oneof` of all commands. It is flat, while `domain` groups the commands on
//! orders, trading, bots and users. `once` is the idempotency key by which a retried command runs only once.
//!
//! A *tenure* is the record of one change of the leader.

use domain::orders::OrderId;
use domain::orders::command::OrderAction;
use domain::trading::command::TradingAction;
use domain::trading::configuration::{Day, Revision};
use domain::{AccessAction, Action, EpochShare, NodeId, Published, Script, Serial};

use crate::error::{enum_of, required_field, u128_of};
use crate::image::epoch_of;
use crate::key::{bytes_of, database_of, key_of, set_condition_of, set_condition_parts, token_of, value_of};
use crate::level::recorded;
use crate::log::command as kind;
use crate::order::{parse_stored, tag_of};
use crate::record::{audit_of, report_digest};
use crate::trading::action::trading_kind;
use crate::trading::records::{mode_of, subject_of};
use crate::trading::{balance, block, breaker, ledger, market, mass_cancel, position, protection};
use crate::{DecodeError, access, bot, decisions, elections, log};

impl From<&domain::Command> for log::Command {
    fn from(command: &domain::Command) -> Self {
        Self { once: command.once.map(Into::into), action: Some((&command.action).into()) }
    }
}

impl TryFrom<log::Command> for domain::Command {
    type Error = DecodeError;

    fn try_from(command: log::Command) -> Result<Self, DecodeError> {
        Ok(Self {
            once: command.once.map(TryInto::try_into).transpose()?,
            action: required_field("Command.action", command.action)?.try_into()?,
        })
    }
}

impl From<&Action> for kind::Action {
    /// Encodes a command.
    ///
    /// # Panics
    ///
    /// On [`Action::Members`], which nodes create from a membership payload and which is never proposed as a
    /// command.
    fn from(action: &Action) -> Self {
        match action {
            Action::Tick => Self::Tick(log::Tick {}),

            Action::Set { key, value, condition, expiry, previous } => {
                let (condition, operand) = set_condition_parts(condition);
                Self::Set(log::Set {
                    key: Some(key.into()),
                    value: bytes_of(value),
                    condition: condition.into(),
                    operand,
                    expiry: Some((*expiry).into()),
                    previous: *previous,
                })
            }
            Action::SetMany { pairs, if_none_exist } => Self::SetMany(log::SetMany {
                pairs: pairs
                    .iter()
                    .map(|(key, value)| log::Pair { key: Some(key.into()), value: bytes_of(value) })
                    .collect(),
                if_none_exist: *if_none_exist,
            }),
            Action::Remove { keys, holder } => Self::Remove(log::Remove {
                keys: keys.iter().map(Into::into).collect(),
                holder: holder.as_deref().map(bytes_of),
            }),
            Action::Take { key } => Self::Take(log::Take { key: Some(key.into()) }),
            Action::Expire { key, expiry, condition, holder } => Self::Expire(log::Expire {
                key: Some(key.into()),
                expiry: Some((*expiry).into()),
                condition: log::ExpireCondition::from(*condition).into(),
                holder: holder.as_deref().map(bytes_of),
            }),
            Action::Touch { key, expiry } => {
                Self::Touch(log::Touch { key: Some(key.into()), expiry: Some((*expiry).into()) })
            }
            Action::Increment { key, by } => {
                Self::Increment(log::Increment { key: Some(key.into()), by: *by })
            }
            Action::Copy { from, to, if_absent, moves } => Self::Copy(log::Copy {
                from: Some(from.into()),
                to: Some(to.into()),
                if_absent: *if_absent,
                moves: *moves,
            }),
            Action::Alter { key, alteration } => {
                Self::Alter(log::Alter { key: Some(key.into()), alteration: Some(alteration.into()) })
            }
            Action::MoveElement { from, from_side, to, to_side } => Self::MoveElement(log::MoveElement {
                from: Some(from.into()),
                from_side: log::Side::from(*from_side).into(),
                to: Some(to.into()),
                to_side: log::Side::from(*to_side).into(),
            }),
            Action::Flush { database, audit } => {
                Self::Flush(log::Flush { database: database.map(Into::into), audit: Some((&**audit).into()) })
            }

            Action::Acquire { key, holder, ttl_ms, take_over } => Self::Acquire(log::Acquire {
                key: Some(key.into()),
                holder: bytes_of(holder),
                ttl_ms: *ttl_ms,
                take_over: *take_over,
            }),
            Action::Renew { key, holder, token, ttl_ms } => Self::Renew(log::Renew {
                key: Some(key.into()),
                holder: bytes_of(holder),
                token: token.map(|token| token.as_u64()),
                ttl_ms: *ttl_ms,
            }),
            Action::Release { key, holder, token, is_failure } => Self::Release(log::Release {
                is_failure: *is_failure,
                key: Some(key.into()),
                holder: bytes_of(holder),
                token: token.map(|token| token.as_u64()),
            }),

            Action::Publish(Published { channel, message, sharded }) => Self::Publish(log::Publish {
                channel: bytes_of(channel),
                message: bytes_of(message),
                sharded: *sharded,
            }),

            Action::LoadScript(script) => {
                Self::LoadScript(log::LoadScript { source: bytes_of(script.source()) })
            }
            Action::FlushScripts => Self::FlushScripts(log::FlushScripts {}),

            Action::Transaction { guards, actions } => Self::Transaction(log::Transaction {
                guards: guards.iter().map(Into::into).collect(),
                actions: actions
                    .iter()
                    .map(|action| log::Command { once: None, action: Some(action.into()) })
                    .collect(),
            }),

            Action::Order(action) => order_kind(action),
            Action::Trading(action) => trading_kind(action),
            Action::Bot(action) => bot::message(action),
            Action::Access(action) => access::message(action),

            Action::Members { .. } => {
                panic!("members are encoded as a membership payload, not as a command")
            }
            Action::ReserveNode { audit } => {
                Self::ReserveNode(log::ReserveNode { audit: Some((&**audit).into()) })
            }
            Action::RecordTenure(tenure) => Self::RecordTenure((&**tenure).into()),
            Action::AcceptFewerVoters { audit } => Self::AcceptFewerVoters((&**audit).into()),
            Action::RecordDiskLow(is_low) => Self::RecordDiskLow(*is_low),
            Action::RecordClock(reading) => Self::RecordClock((&**reading).into()),
            Action::RecordJob { job, audit } => Self::RecordJob(log::RecordJob {
                job: Some((&**job).into()),
                audit: audit.as_deref().map(Into::into),
            }),
            Action::RecordDecision { decision, audit } => {
                Self::RecordDecision(decisions::command(decision, audit))
            }
            Action::Election(action) => Self::ChangeElection(elections::command(action)),
            Action::Checkpoint => Self::Checkpoint(log::Checkpoint {}),
            Action::ReportDigest { node, checkpoint, digest } => {
                Self::ReportDigest(report_digest(*node, *checkpoint, *digest))
            }
            Action::Audit(audit) => Self::Audit((&**audit).into()),
            Action::RaiseLevel { level, audit } => {
                Self::RaiseLevel(log::RaiseLevel { level: level.0, audit: Some((&**audit).into()) })
            }
            Action::BeginEpoch { after, share, audit } => Self::BeginEpoch(log::BeginEpoch {
                after: after.get().into(),
                number: share.number.into(),
                of: share.of.into(),
                audit: Some((&**audit).into()),
            }),
        }
    }
}

impl TryFrom<kind::Action> for Action {
    type Error = DecodeError;

    fn try_from(action: kind::Action) -> Result<Self, DecodeError> {
        Ok(match action {
            kind::Action::Tick(log::Tick {}) => Self::Tick,

            kind::Action::Set(log::Set { key, value, condition, operand, expiry, previous }) => Self::Set {
                key: key_of("Set.key", key)?,
                value: value_of(&value),
                condition: set_condition_of(condition, &operand)?,
                expiry: required_field("Set.expiry", expiry)?.try_into()?,
                previous,
            },
            kind::Action::SetMany(log::SetMany { pairs, if_none_exist }) => Self::SetMany {
                pairs: pairs
                    .into_iter()
                    .map(|pair| Ok((key_of("Pair.key", pair.key)?, value_of(&pair.value))))
                    .collect::<Result<_, DecodeError>>()?,
                if_none_exist,
            },
            kind::Action::Remove(log::Remove { keys, holder }) => Self::Remove {
                keys: keys.into_iter().map(TryInto::try_into).collect::<Result<_, _>>()?,
                holder: holder.as_ref().map(value_of),
            },
            kind::Action::Take(log::Take { key }) => Self::Take { key: key_of("Take.key", key)? },
            kind::Action::Expire(log::Expire { key, expiry, condition, holder }) => Self::Expire {
                key: key_of("Expire.key", key)?,
                expiry: required_field("Expire.expiry", expiry)?.try_into()?,
                condition: enum_of::<log::ExpireCondition>("Expire.condition", condition)?.into(),
                holder: holder.as_ref().map(value_of),
            },
            kind::Action::Touch(log::Touch { key, expiry }) => Self::Touch {
                key: key_of("Touch.key", key)?,
                expiry: required_field("Touch.expiry", expiry)?.try_into()?,
            },
            kind::Action::Increment(log::Increment { key, by }) => {
                Self::Increment { key: key_of("Increment.key", key)?, by }
            }
            kind::Action::Copy(log::Copy { from, to, if_absent, moves }) => {
                Self::Copy { from: key_of("Copy.from", from)?, to: key_of("Copy.to", to)?, if_absent, moves }
            }
            kind::Action::Alter(log::Alter { key, alteration }) => Self::Alter {
                key: key_of("Alter.key", key)?,
                alteration: required_field("Alter.alteration", alteration)?.try_into()?,
            },
            kind::Action::MoveElement(log::MoveElement { from, from_side, to, to_side }) => {
                Self::MoveElement {
                    from: key_of("MoveElement.from", from)?,
                    from_side: enum_of::<log::Side>("MoveElement.from_side", from_side)?.into(),
                    to: key_of("MoveElement.to", to)?,
                    to_side: enum_of::<log::Side>("MoveElement.to_side", to_side)?.into(),
                }
            }
            kind::Action::Flush(log::Flush { database, audit }) => Self::Flush {
                database: database.map(|database| database_of("Flush.database", database)).transpose()?,
                audit: audit_of("Flush.audit", audit)?,
            },

            kind::Action::Acquire(log::Acquire { key, holder, ttl_ms, take_over }) => Self::Acquire {
                key: key_of("Acquire.key", key)?,
                holder: value_of(&holder),
                ttl_ms,
                take_over,
            },
            kind::Action::Renew(log::Renew { key, holder, token, ttl_ms }) => Self::Renew {
                key: key_of("Renew.key", key)?,
                holder: value_of(&holder),
                token: token.map(|token| token_of("Renew.token", token)).transpose()?,
                ttl_ms,
            },
            kind::Action::Release(log::Release { key, holder, token, is_failure }) => Self::Release {
                is_failure,
                key: key_of("Release.key", key)?,
                holder: value_of(&holder),
                token: token.map(|token| token_of("Release.token", token)).transpose()?,
            },

            kind::Action::Publish(log::Publish { channel, message, sharded }) => {
                Self::Publish(Published { channel: value_of(&channel), message: value_of(&message), sharded })
            }

            kind::Action::LoadScript(log::LoadScript { source }) => {
                Self::LoadScript(Script::new(value_of(&source)))
            }
            kind::Action::FlushScripts(log::FlushScripts {}) => Self::FlushScripts,

            kind::Action::Transaction(log::Transaction { guards, actions }) => Self::Transaction {
                guards: guards.into_iter().map(TryInto::try_into).collect::<Result<_, _>>()?,
                actions: actions.into_iter().map(transaction_action_of).collect::<Result<_, _>>()?,
            },

            kind::Action::SubmitOrder(submit) => order(OrderAction::Submit(submit.try_into()?)),
            kind::Action::SubmitOco(oco) => order(OrderAction::SubmitOco(oco.try_into()?)),
            kind::Action::CancelOrder(cancel) => order(OrderAction::Cancel(cancel.try_into()?)),
            kind::Action::ReplaceOrder(replace) => order(OrderAction::Replace(replace.try_into()?)),
            kind::Action::AmendOrder(amend) => order(OrderAction::Amend(amend.try_into()?)),
            kind::Action::StopStep(step) => order(OrderAction::StopStep(step.try_into()?)),
            kind::Action::StandIn(request) => order(OrderAction::StandIn(request.try_into()?)),
            kind::Action::ClosePosition(close) => order(OrderAction::Close(close.try_into()?)),
            kind::Action::ReportOrder(report) => order(OrderAction::Report(report.try_into()?)),
            kind::Action::ResolveOrder(resolve) => order(resolve.try_into()?),
            kind::Action::AdoptOrders(adopt) => order(adopt.try_into()?),

            kind::Action::WriteState(write) => bot::write_of(write)?,
            kind::Action::HandOver(hand_over) => bot::hand_over_of(hand_over)?,
            kind::Action::AcknowledgeOrder(acknowledgement) => bot::acknowledgement_of(acknowledgement)?,
            kind::Action::DisownOrder(message) => bot::disowning_of(&message)?,
            kind::Action::NoteHeldBack(message) => bot::holding_back_of(&message)?,
            kind::Action::NoteProgress(note) => bot::progress_note_of(&note)?,

            kind::Action::Configure(log::Configure { configuration, tag, audit, expected }) => {
                trading(TradingAction::Configure {
                    draft: required_field("Configure.configuration", configuration)?.try_into()?,
                    expected: expected
                        .map(|bytes| u128_of("Configure.expected", &bytes).map(Revision))
                        .transpose()?,
                    tag: tag_of("Configure.tag", &tag)?,
                    audit: audit_of("Configure.audit", audit)?,
                })
            }
            kind::Action::SetKillSwitch(log::SetKillSwitch { subject, engaged, audit }) => {
                trading(TradingAction::SetKillSwitch {
                    subject: subject_of("SetKillSwitch.subject", subject)?,
                    engaged,
                    audit: audit_of("SetKillSwitch.audit", audit)?,
                })
            }
            kind::Action::SetMode(log::SetMode { subject, mode, audit }) => trading(TradingAction::SetMode {
                subject: subject_of("SetMode.subject", subject)?,
                mode: mode_of(mode)?,
                audit: audit_of("SetMode.audit", audit)?,
            }),
            kind::Action::SetBreaker(log::SetBreaker { venue, forced_open, audit }) => {
                trading(TradingAction::SetBreaker {
                    venue: parse_stored("SetBreaker.venue", &venue)?,
                    forced_open,
                    audit: audit_of("SetBreaker.audit", audit)?,
                })
            }
            kind::Action::Suspend(suspend) => trading(crate::trading::suspension::beginning_of(suspend)?),
            kind::Action::Resume(resume) => trading(crate::trading::suspension::end_of(resume)?),
            kind::Action::RecordReads(reads) => trading(breaker::reads_of(reads)?),
            kind::Action::TurnBreaker(turn) => trading(breaker::action_of(turn)?),
            kind::Action::RecordLedger(record) => trading(ledger::action_of(record)?),
            kind::Action::SetBlock(set) => trading(block::action_of(set)?),
            kind::Action::KillAndCancel(kill) => trading(mass_cancel::beginning_of(kill)?),
            kind::Action::AdvanceMassCancel(advance) => trading(mass_cancel::advance_of(advance)?),
            kind::Action::AdjustPosition(adjust) => trading(position::action_of(adjust)?),
            kind::Action::AcknowledgeLostStop(acknowledge) => trading(protection::action_of(acknowledge)?),
            kind::Action::RecordBalance(record) => trading(balance::action_of(record)?),
            kind::Action::AcceptFinding(accept) => trading(balance::acceptance_of(accept)?),
            kind::Action::RecordPrice(price) => trading(market::action_of(price)?),
            kind::Action::RecordReconciled(log::RecordReconciled { account, term }) => {
                let account = parse_stored("RecordReconciled.account", &account)?;
                trading(TradingAction::RecordReconciled { account, term })
            }
            kind::Action::EndFlatten(end) => trading(crate::trading::flatten::end_of(end)?),
            kind::Action::Journal(command) => trading(crate::trading::journal::action_of(command)?),
            kind::Action::RecordFutures(record) => trading(crate::trading::futures::action_of(record)?),
            kind::Action::EngageDelayed(switch) => trading(TradingAction::EngageDelayed(switch.try_into()?)),
            kind::Action::RecordPrices(reading) => trading(market::reading_of(reading)?),
            kind::Action::RecordGaps(record) => trading(crate::trading::gaps::action_of(record)?),
            kind::Action::RecordLoss(record) => trading(crate::trading::gaps::loss_of(record)?),
            kind::Action::CountRejection(order) => {
                trading(TradingAction::CountRejection(OrderId(Serial(order))))
            }
            kind::Action::RollDay(log::RollDay { day }) => trading(TradingAction::RollDay(Day(day))),
            kind::Action::SetDay(log::SetDay { day, audit }) => {
                trading(TradingAction::SetDay { day: Day(day), audit: audit_of("SetDay.audit", audit)? })
            }

            kind::Action::AddUser(add) => access(add.try_into()?),
            kind::Action::ChangeRights(change) => access(change.try_into()?),
            kind::Action::RemoveUser(remove) => access(remove.try_into()?),
            kind::Action::SetCredential(set) => access(set.try_into()?),
            kind::Action::RevokeToken(revoke) => access(revoke.try_into()?),
            kind::Action::Enforce(enforce) => access(enforce.try_into()?),

            kind::Action::ReserveNode(log::ReserveNode { audit }) => {
                Self::ReserveNode { audit: audit_of("ReserveNode.audit", audit)? }
            }
            kind::Action::RecordTenure(tenure) => Self::RecordTenure(Box::new(tenure.try_into()?)),
            kind::Action::AcceptFewerVoters(audit) => {
                Self::AcceptFewerVoters { audit: Box::new(audit.into()) }
            }
            kind::Action::RecordDiskLow(is_low) => Self::RecordDiskLow(is_low),
            kind::Action::RecordClock(reading) => Self::RecordClock(Box::new(reading.try_into()?)),
            kind::Action::RecordJob(log::RecordJob { job, audit }) => Self::RecordJob {
                job: Box::new(required_field("RecordJob.job", job)?.try_into()?),
                audit: audit.map(|audit| Box::new(audit.into())),
            },
            kind::Action::RecordDecision(command) => decisions::action_of(command)?,
            kind::Action::ChangeElection(command) => elections::action_of(command)?,
            kind::Action::Checkpoint(log::Checkpoint {}) => Self::Checkpoint,
            kind::Action::ReportDigest(log::ReportDigest { node, checkpoint, digest }) => {
                Self::ReportDigest {
                    node: NodeId(node),
                    checkpoint,
                    digest: u128_of("ReportDigest.digest", &digest)?,
                }
            }
            kind::Action::Audit(audit) => Self::Audit(Box::new(audit.into())),
            kind::Action::RaiseLevel(log::RaiseLevel { level, audit }) => Self::RaiseLevel {
                level: recorded("RaiseLevel.level", level)?,
                audit: audit_of("RaiseLevel.audit", audit)?,
            },
            // An epoch is the upper bits of fencing tokens. Each survivor of a cluster has a share, every
            // `of`-th epoch, so that two separate recoveries never grant the same token.
            kind::Action::BeginEpoch(log::BeginEpoch { after, number, of, audit }) => Self::BeginEpoch {
                after: epoch_of("BeginEpoch.after", after)?,
                share: EpochShare {
                    number: epoch_of("BeginEpoch.number", number)?.get(),
                    of: epoch_of("BeginEpoch.of", of)?.get(),
                },
                audit: audit_of("BeginEpoch.audit", audit)?,
            },
        })
    }
}

fn order(action: OrderAction) -> Action {
    Action::Order(Box::new(action))
}

fn access(action: AccessAction) -> Action {
    Action::Access(Box::new(action))
}

fn trading(action: TradingAction) -> Action {
    Action::Trading(Box::new(action))
}

/// Encodes a command on an order.
fn order_kind(action: &OrderAction) -> kind::Action {
    match action {
        OrderAction::Submit(submit) => kind::Action::SubmitOrder(submit.into()),
        OrderAction::SubmitOco(oco) => kind::Action::SubmitOco(oco.into()),
        OrderAction::Cancel(cancel) => kind::Action::CancelOrder(cancel.into()),
        OrderAction::Replace(replace) => kind::Action::ReplaceOrder(replace.into()),
        OrderAction::Amend(amend) => kind::Action::AmendOrder(amend.into()),
        OrderAction::StopStep(step) => kind::Action::StopStep(step.into()),
        OrderAction::StandIn(request) => kind::Action::StandIn(request.into()),
        OrderAction::Close(close) => kind::Action::ClosePosition(close.into()),
        OrderAction::Report(report) => kind::Action::ReportOrder(report.into()),
        OrderAction::Adopt { adoption, audit } => {
            kind::Action::AdoptOrders(crate::order::adoption::message(adoption, audit))
        }
        OrderAction::Resolve { order, audit } => {
            kind::Action::ResolveOrder(log::ResolveOrder { order: order.0.0, audit: Some((&**audit).into()) })
        }
    }
}

/// Decodes an action of a transaction. It must have no request id, which only the transaction has, and must
/// not be a transaction, which could be nested without end. Other actions that are not allowed are refused by
/// `domain`.
fn transaction_action_of(command: log::Command) -> Result<Action, DecodeError> {
    match command {
        log::Command { once: Some(_), .. } => {
            Err(DecodeError::new("Transaction.actions", "an action has a request id"))
        }
        log::Command { action: Some(kind::Action::Transaction(_)), .. } => {
            Err(DecodeError::new("Transaction.actions", "an action is a transaction"))
        }
        log::Command { once: None, action } => required_field("Transaction.actions", action)?.try_into(),
    }
}
