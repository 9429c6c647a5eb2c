//! Proptest strategies for orders: commands, reports, evidence and answers.
//!
//! The values must only be encodable: the fields of an order need not agree with each other.

use std::str::FromStr;
use std::sync::Arc;

use domain::orders::Contradiction;
use domain::orders::command::{
    Adoption, Authority, Cancel, OrderAction, OrderAnswer, Replace, Signing, Submit, SubmitOco,
};
use domain::orders::evidence::{CancelEvidence, Ends, Evidence};
use domain::orders::external::External;
use domain::orders::fill::{Commission, Fill, FillKey};
use domain::orders::fills::{Fills, JoinedFills, KeptFill, Layout, Overflow};
use domain::orders::id::{ClientOrderId, OrderId, Tag};
use domain::orders::intent::{Intent, OrderType, Side, TimeInForce};
use domain::orders::oco::{Oco, Target};
use domain::orders::options::{Options, SelfTradePrevention};
use domain::orders::order::{Authorization, Chain, Denial, Order, Origin, Sender};
use domain::orders::reason::{
    Fault, Field, Limit, LimitScope, Mode, PriceSource, Reason, ReferencePrice, Scope,
};
use domain::orders::report::{
    CancelOutcome, Conditions, Fact, OrderName, Rejection, Report, ReportSource, Terms, Text, UnknownCause,
    VenueStatus,
};
use domain::orders::resolution::{Presence, Resolution};
use domain::orders::tombstone::{StrategyKey, Tombstone};
use domain::orders::venue_ids::VenueIds;
use domain::trading::Market;
use domain::trading::venue::Valuation;
use domain::{Decimal, Digest, Epoch, LeaseName, Serial};
use proptest::collection::{btree_map, btree_set, vec};
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;

use super::{audit, futures, time, token};

/// Generates a name of any type: mostly a short one, and sometimes one of the maximum length.
pub(super) fn name<T: FromStr<Err: std::fmt::Debug> + std::fmt::Debug>() -> impl Strategy<Value = T> {
    let text = prop_oneof![9 => "[a-zA-Z0-9._:/-]{1,6}", 1 => "[a-z]{64}"];
    text.prop_map(|text| text.parse().expect("it is a name"))
}

/// Generates decimals: mostly within the limits of a request, and some longer ones, like computed sums.
pub(super) fn decimal() -> impl Strategy<Value = Decimal> {
    let short = (-1_000_000_i128..1_000_000, 0_usize..5);
    let long = (-(1_i128 << 96) + 1..1_i128 << 96, 0_usize..=28);
    prop_oneof![9 => short, 1 => long].prop_map(|(mantissa, scale)| {
        // `scale` is the number of digits after the point. Leading zeros give at least one before it.
        let digits = format!("{:0width$}", mantissa.unsigned_abs(), width = scale + 1);
        let (whole, fraction) = digits.split_at(digits.len() - scale);
        let sign = if mantissa < 0 { "-" } else { "" };
        let point = if scale == 0 { "" } else { "." };
        Decimal::exact(&format!("{sign}{whole}{point}{fraction}")).expect("96 bits hold it")
    })
}

pub(super) fn lease_name() -> impl Strategy<Value = LeaseName> {
    "\\PC{1,8}".prop_map(|text| LeaseName::new(&text).expect("it is neither empty nor long"))
}

pub(super) fn tag() -> impl Strategy<Value = Tag> {
    any::<u128>().prop_map(Tag::of)
}

pub(super) fn serial() -> impl Strategy<Value = Serial> {
    any::<u64>().prop_map(Serial)
}

pub(super) fn order_id() -> impl Strategy<Value = OrderId> {
    serial().prop_map(OrderId)
}

fn epoch() -> impl Strategy<Value = Epoch> {
    (0_u16..512).prop_map(|epoch| Epoch::new(epoch).expect("below 512"))
}

fn client_order_id() -> impl Strategy<Value = ClientOrderId> {
    (tag(), epoch(), 0..1_u64 << 44).prop_map(|(tag, epoch, serial)| ClientOrderId {
        tag,
        epoch,
        order: OrderId(Serial(serial)),
    })
}

pub(super) fn text() -> impl Strategy<Value = Text> {
    prop_oneof![9 => "\\PC{0,8}", 1 => "[ -~]{300}"].prop_map(|text| Text::new(&text))
}

pub(super) fn side() -> impl Strategy<Value = Side> {
    select(Side::ALL.to_vec())
}

pub(super) fn order_type() -> impl Strategy<Value = OrderType> {
    select(OrderType::ALL.to_vec())
}

fn time_in_force() -> impl Strategy<Value = Option<TimeInForce>> {
    option::of(select(TimeInForce::ALL.to_vec()))
}

fn sender() -> impl Strategy<Value = Sender> {
    select(vec![Sender::Cluster, Sender::Bot])
}

pub(crate) fn intent() -> BoxedStrategy<Intent> {
    let names = (name(), name(), name(), name(), name(), name());
    let kind = (side(), order_type(), time_in_force(), any::<bool>());
    let numbers = (decimal(), option::of(decimal()), option::of(decimal()));
    (names, kind, numbers, prop_oneof![Just(Options::default()), options()], lease_name(), token())
        .prop_map(|(names, kind, numbers, options, lease, token)| {
            let (key, account, strategy, algorithm, trader, symbol) = names;
            let (side, order_type, time_in_force, reduce_only) = kind;
            let (quantity, price, stop_price) = numbers;
            Intent {
                key,
                account,
                strategy,
                algorithm,
                trader,
                symbol,
                side,
                order_type,
                time_in_force,
                quantity,
                price,
                stop_price,
                reduce_only,
                options,
                lease,
                token,
            }
        })
        .boxed()
}

fn options() -> BoxedStrategy<Options> {
    let prevention = option::of(select(SelfTradePrevention::ALL.to_vec()));
    (
        any::<(Option<u32>, Option<i64>, Option<i32>)>(),
        prevention,
        option::of(decimal()),
        option::of(name()),
        futures::options(),
        any::<(bool, bool, Option<i64>)>(),
        (option::of(decimal()), any::<Option<u64>>()),
    )
        .prop_map(
            |(
                numbers,
                self_trade_prevention,
                quote_quantity,
                list_name,
                of_futures,
                of_level_7,
                (asked_quantity, former_id),
            )| {
                let (price_protect, expires_with_position, expires_at_ms) = of_level_7;
                let (trailing_delta_bps, venue_strategy_id, venue_strategy_type) = numbers;
                Options {
                    trailing_delta_bps,
                    self_trade_prevention,
                    venue_strategy_id,
                    venue_strategy_type,
                    quote_quantity,
                    list_name,
                    price_protect,
                    expires_with_position,
                    expires_at_ms,
                    asked_quantity,
                    former_id,
                    ..of_futures
                }
            },
        )
        .boxed()
}

/// Generates the take-profit leg of an OCO list, from the fields of an arbitrary order.
fn target() -> impl Strategy<Value = Target> {
    intent().prop_map(|Intent { key, order_type, time_in_force, price, stop_price, options, .. }| {
        let Options { trailing_delta_bps, venue_strategy_id, venue_strategy_type, .. } = options;
        Target {
            key,
            order_type,
            time_in_force,
            price,
            stop_price,
            trailing_delta_bps,
            venue_strategy_id,
            venue_strategy_type,
        }
    })
}

pub(crate) fn order_action() -> BoxedStrategy<OrderAction> {
    let submit = || {
        (intent(), sender(), any::<u64>(), option::of(any::<i64>()), super::bots::bot_state()).prop_map(
            |(intent, sender, hold_ms, wall_ms, state)| Submit { intent, sender, hold_ms, wall_ms, state },
        )
    };
    let authority = prop_oneof![
        (lease_name(), token()).prop_map(|(lease, token)| Authority::Lease { lease, token }),
        audit().prop_map(|audit| Authority::Operator(Box::new(audit))),
    ];
    let cancel = (order_id(), sender(), authority, option::of(any::<i64>()))
        .prop_map(|(order, sender, by, wall_ms)| Cancel { order, sender, by, wall_ms });
    let adoption = (name(), name(), btree_set(order_id(), 0..4))
        .prop_map(|(account, strategy, orders)| Adoption { account, strategy, orders });
    prop_oneof![
        1 => (adoption, audit()).prop_map(|(adoption, audit)| OrderAction::Adopt { adoption, audit: Box::new(audit) }),
        2 => submit().prop_map(OrderAction::Submit),
        1 => (submit(), target(), name())
            .prop_map(|(stop, target, name)| OrderAction::SubmitOco(SubmitOco { stop, target, name })),
        1 => cancel.prop_map(OrderAction::Cancel),
        1 => (order_id(), submit())
            .prop_map(|(cancel, submit)| OrderAction::Replace(Replace { cancel, submit })),
        3 => report().prop_map(OrderAction::Report),
        2 => futures::order_action(),
        1 => (order_id(), audit()).prop_map(|(order, audit)| OrderAction::Resolve { order, audit: Box::new(audit) }),
    ]
    .boxed()
}

fn report() -> BoxedStrategy<Report> {
    let order = prop_oneof![
        order_id().prop_map(OrderName::Id),
        client_order_id().prop_map(OrderName::Client),
        name().prop_map(OrderName::Venue),
    ];
    let by = select(vec![ReportSource::Venue, ReportSource::Bot]);
    let content =
        (any::<[Option<i64>; 2]>(), option::of(name()), option::of(name()), option::of(terms()), fact());
    (name(), name(), order, by, content)
        .prop_map(|(account, symbol, order, by, content)| {
            let ([venue_ms, created_ms], venue_order_id, client_id, terms, fact) = content;
            Report {
                account,
                symbol,
                order,
                by,
                venue_ms,
                venue_order_id,
                client_id,
                created_ms,
                terms,
                fact,
            }
        })
        .boxed()
}

fn terms() -> BoxedStrategy<Terms> {
    let numbers = (option::of(decimal()), option::of(decimal()));
    let conditions =
        (option::of(decimal()), any::<(Option<u32>, bool, bool)>(), any::<(bool, bool, Option<i64>)>())
            .prop_map(
                |(
                    stop_price,
                    (trailing_delta_bps, reduce_only, close_position),
                    (price_protect, expires_with_position, expires_at_ms),
                )| Conditions {
                    stop_price,
                    trailing_delta_bps,
                    reduce_only,
                    close_position,
                    price_protect,
                    expires_with_position,
                    expires_at_ms,
                },
            );
    (side(), option::of(order_type()), time_in_force(), numbers, futures::position_side(), conditions)
        .prop_map(|(side, order_type, time_in_force, (quantity, price), position_side, conditions)| Terms {
            side,
            order_type,
            time_in_force,
            quantity,
            price,
            position_side,
            conditions,
        })
        .boxed()
}

fn rejection() -> impl Strategy<Value = Rejection> {
    (text(), text()).prop_map(|(code, message)| Rejection { code, message })
}

fn unknown_cause() -> impl Strategy<Value = UnknownCause> {
    select(UnknownCause::ALL.to_vec())
}

fn fact() -> BoxedStrategy<Fact> {
    let status = prop_oneof![
        Just(VenueStatus::Open),
        Just(VenueStatus::Filled),
        Just(VenueStatus::Canceled),
        text().prop_map(VenueStatus::Expired),
        rejection().prop_map(VenueStatus::Rejected),
    ];
    let outcome = prop_oneof![
        Just(CancelOutcome::Unknown),
        rejection().prop_map(CancelOutcome::Refused),
        Just(CancelOutcome::Done),
    ];
    prop_oneof![
        Just(Fact::Acknowledged),
        (status, decimal()).prop_map(|(status, cumulative)| Fact::Status { status, cumulative }),
        vec((fill_key(), fill()), 0..4).prop_map(Fact::Trades),
        rejection().prop_map(Fact::Refused),
        unknown_cause().prop_map(Fact::Unknown),
        Just(Fact::Absent),
        Just(Fact::NotSent),
        text().prop_map(Fact::Withheld),
        select(vec![Fact::Forgotten, Fact::Activated]),
        futures::fact(),
        (serial(), outcome).prop_map(|(cancel, outcome)| Fact::Cancel { cancel, outcome }),
    ]
    .boxed()
}

fn fill_key() -> impl Strategy<Value = FillKey> {
    (name(), name()).prop_map(|(trade, venue_order_id)| FillKey { trade, venue_order_id })
}

fn fill() -> BoxedStrategy<Fill> {
    let commission = (decimal(), name()).prop_map(|(amount, asset)| Commission { amount, asset });
    let numbers = (decimal(), decimal(), option::of(decimal()), option::of(decimal()), any::<bool>());
    (numbers, option::of(commission), option::of(any::<bool>()), option::of(any::<i64>()))
        .prop_map(
            |((quantity, price, quote_quantity, realized_profit, is_bust), commission, maker, venue_ms)| {
                Fill {
                    quote_quantity,
                    quantity,
                    price,
                    is_bust,
                    commission,
                    maker,
                    venue_ms,
                    realized_profit,
                }
            },
        )
        .boxed()
}

/// Generates fills in either layout. Only the summed one can have disputed fills and an overflow.
fn fills() -> BoxedStrategy<Fills> {
    let overflow =
        (name(), decimal(), decimal()).prop_map(|(last, traded, busted)| Overflow { last, traded, busted });
    (btree_map(fill_key(), (fill(), any::<bool>()), 0..8), any::<[bool; 2]>(), option::of(overflow))
        .prop_map(|(rows, [conflict, is_summed], overflow)| {
            let kept = |(fill, is_disputed)| KeptFill { fill, is_disputed: is_disputed && is_summed };
            let mut fills: Fills = rows.into_iter().map(|(key, row)| (key, kept(row))).collect();
            fills.conflict = conflict;
            if is_summed {
                (fills.layout, fills.overflow) = (Layout::Summed, overflow.map(Box::new));
            }
            fills
        })
        .boxed()
}

fn resolution() -> BoxedStrategy<Box<Resolution>> {
    (text(), decimal(), any::<bool>(), btree_map(select(Contradiction::ALL.to_vec()), any::<u64>(), 0..4))
        .prop_map(|(reason, missing, is_closed, accepted)| {
            Box::new(Resolution { reason, missing, is_closed, accepted })
        })
        .boxed()
}

/// Generates the joined reports about an order.
pub(crate) fn evidence() -> BoxedStrategy<Evidence> {
    let kept_rejection = || option::of(rejection().prop_map(Box::new));
    let ends = (any::<bool>(), any::<bool>(), option::of(text()), kept_rejection())
        .prop_map(|(filled, canceled, expired, rejected)| Ends { filled, canceled, expired, rejected });
    let cancel = (any::<bool>(), kept_rejection(), any::<bool>())
        .prop_map(|(unknown, refused, done)| CancelEvidence { unknown, refused, done });
    let submission = (any::<[bool; 3]>(), kept_rejection(), btree_set(unknown_cause(), 0..3));
    let numbers = (option::of(decimal()), option::of(decimal()), option::of(any::<i64>()));
    let terms_with_time = option::of((option::of(any::<i64>()), terms()));
    let rows = (btree_set(name(), 0..3), fills(), btree_map(serial(), cancel, 0..3));
    (submission, ends, numbers, terms_with_time, rows, option::of(text()))
        .prop_map(|(submission, ends, numbers, terms, rows, withheld)| {
            let ([acknowledged, absent, not_sent], refused, unknown) = submission;
            let (cumulative, final_quantity, venue_ms) = numbers;
            let (venue_order_ids, fills, cancels) = rows;
            Evidence {
                acknowledged,
                venue_order_ids: VenueIds::from(venue_order_ids),
                refused,
                unknown: unknown.into_iter().collect(),
                absent,
                not_sent,
                withheld,
                ends,
                cumulative,
                final_quantity,
                terms,
                venue_ms,
                fills,
                cancels: cancels.into(),
            }
        })
        .boxed()
}

/// Generates the origin of an order that the cluster has only found at the exchange.
fn external() -> impl Strategy<Value = External> {
    (
        name(),
        name(),
        option::of(client_order_id()),
        option::of(name()),
        option::of(name()),
        option::of(futures::forced_cause()),
        option::of(name()),
        option::of(time()),
    )
        .prop_map(|(account, symbol, restored, list, owner, forced, client_id, adopted_at)| External {
            account,
            symbol,
            restored,
            list,
            owner,
            forced,
            client_id,
            adopted_at,
        })
}

pub(super) fn authorization() -> impl Strategy<Value = Authorization> {
    (serial(), time(), sender(), any::<(u64, i64, u64)>()).prop_map(
        |(serial, at, sender, (term, wall_ms, window_ms))| Authorization {
            serial,
            term,
            at,
            sender,
            wall_ms,
            window_ms,
        },
    )
}

pub(crate) fn order() -> BoxedStrategy<Order> {
    let origin = prop_oneof![
        3 => intent().prop_map(|intent| Origin::Intent(Arc::new(intent))),
        1 => external().prop_map(|external| Origin::External(Box::new(external))),
    ];
    let denial = prop_oneof![
        Just(Denial::Withdrawn),
        Just(Denial::Expired),
        vec(reason(), 0..3).prop_map(Denial::Refused),
    ];
    let valuation = (decimal(), decimal(), name()).prop_map(|(price, contract_size, quote)| Valuation {
        price,
        contract_size,
        quote,
    });
    let identity = (order_id(), origin, option::of(authorization()), option::of(denial), epoch());
    let venue_evidence = prop_oneof![1 => Just(Evidence::default()), 3 => evidence()];
    let hints = prop_oneof![2 => Just(Evidence::default()), 1 => evidence()];
    let bookkeeping = (serial(), time(), option::of(time()), option::of(time()), option::of(valuation));
    let wall = (option::of(any::<i64>()), option::of(any::<i64>()));
    let chain = (order_id(), option::of(order_id()))
        .prop_map(|(first, replaces)| Box::new(Chain { first, replaces }));
    let presence = select(vec![Presence::AsReported, Presence::Forgotten, Presence::Gone, Presence::Ended]);
    (
        identity,
        btree_set(serial(), 0..3),
        venue_evidence,
        hints,
        bookkeeping,
        wall,
        (presence, option::of(resolution()), option::of(chain), option::of(order_id())),
        (select(&Market::ALL), any::<(bool, bool)>(), option::of(futures::amendment())),
    )
        .prop_map(
            |(
                identity,
                cancels,
                venue,
                hints,
                bookkeeping,
                (recorded_ms, updated_ms),
                resolved,
                of_futures,
            )| {
                let (market, (is_closing, is_activated), amendment) = of_futures;
                let (presence, resolution, chain, stop) = resolved;
                let (id, origin, authorization, denial, epoch) = identity;
                let (revision, updated_at, settled_at, held_until, valuation) = bookkeeping;
                Order {
                    id,
                    origin,
                    authorization,
                    denial,
                    cancels: cancels.into_iter().collect(),
                    chain,
                    oco: stop.map(|stop| Oco { stop }),
                    venue,
                    hints: hints.into(),
                    joined_fills: JoinedFills::default(),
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
                    amendment,
                    is_closing,
                    is_activated,
                    market,
                }
            },
        )
        .boxed()
}

pub(super) fn tombstone() -> impl Strategy<Value = (StrategyKey, Tombstone)> {
    let row = (any::<u128>(), order_id(), decimal(), any::<u128>(), option::of(time())).prop_map(
        |(payload, order, filled, fills, until)| Tombstone {
            payload,
            order,
            filled,
            fills: Digest(fills),
            until,
        },
    );
    ((name(), name()), row)
}

fn fault() -> impl Strategy<Value = Fault> {
    let plain = [
        Fault::Missing,
        Fault::NotOfThisType,
        Fault::NotPositive,
        Fault::Negative,
        Fault::InTheFuture,
        Fault::NotOfThisVenue,
        Fault::WouldNotReduce,
        Fault::NotAsReplaced,
        Fault::OnlyForBuys,
        Fault::NotOfThisLeg,
        Fault::AsOtherLeg,
        Fault::NotInPositionMode,
        Fault::NotWithClosePosition,
        Fault::NotAmendable,
        Fault::SecondTimeInForce,
        Fault::NotIsolated,
    ];
    prop_oneof![
        4 => select(plain.to_vec()),
        1 => decimal().prop_map(|step| Fault::Precision { step }),
        1 => decimal().prop_map(|minimum| Fault::BelowMinimum { minimum }),
        1 => decimal().prop_map(|maximum| Fault::AboveMaximum { maximum }),
    ]
}

pub(crate) fn reason() -> BoxedStrategy<Reason> {
    let field = || select(Field::ALL.to_vec());
    let scope = || select(Scope::ALL.to_vec());
    let limit_scope = || select(LimitScope::ALL.to_vec());
    let plain = [
        Reason::AccountMode,
        Reason::LeaseFree,
        Reason::BreakerOpen,
        Reason::Unreconciled,
        Reason::NoReferencePrice,
        Reason::KeyExpired,
        Reason::KeyTooOld { watermark_ms: 1_764_500_000_000 },
        Reason::LongOnly { scope: LimitScope::Strategy, sellable: Decimal::ONE },
        Reason::NotInState,
        Reason::Full,
        Reason::NodesDiffer,
    ];
    let limit = (select(Limit::ALL.to_vec()), limit_scope(), decimal(), decimal());
    let source = (select(PriceSource::ALL.to_vec()), option::of(any::<u64>()));
    let collar = (limit_scope(), decimal(), decimal(), decimal(), source);
    let rate = (limit_scope(), any::<u32>(), any::<u64>(), any::<u64>());
    prop_oneof![
        4 => (field(), fault()).prop_map(|(field, fault)| Reason::Invalid(field, fault)),
        1 => field().prop_map(Reason::Unknown),
        1 => field().prop_map(Reason::NotPermitted),
        4 => select(plain.to_vec()),
        1 => lease_name().prop_map(|expected| Reason::WrongLease { expected }),
        1 => token().prop_map(|current| Reason::Fenced { current }),
        1 => super::trading::block().prop_map(Reason::Closed),
        1 => scope().prop_map(Reason::Killed),
        1 => (scope(), select(Mode::ALL.to_vec())).prop_map(|(scope, mode)| Reason::Mode(scope, mode)),
        2 => limit.prop_map(|(limit, scope, allowed, found)| Reason::Limit { limit, scope, allowed, found }),
        1 => collar.prop_map(|(scope, allowed, found, price, (source, age_ms))| Reason::Collar {
            scope,
            allowed,
            found,
            reference: ReferencePrice { price, source, age_ms }
        }),
        1 => rate.prop_map(|(scope, count, per_ms, retry_ms)| Reason::MessageRate {
            scope,
            count,
            per_ms,
            retry_ms
        }),
        1 => (limit_scope(), any::<u64>(), any::<u64>())
            .prop_map(|(scope, window_ms, age_ms)| Reason::Duplicate { scope, window_ms, age_ms }),
        1 => order_id().prop_map(Reason::DuplicateKey),
        1 => prop_oneof![order_id().prop_map(Reason::Unclaimed), select(vec![Reason::StateUnsaved, Reason::StateFull])],
    ]
    .boxed()
}

pub(super) fn order_answer() -> BoxedStrategy<OrderAnswer> {
    let signing = || {
        (option::of(client_order_id()), any::<i64>(), any::<u64>(), option::of(decimal())).prop_map(
            |(client_order_id, wall_ms, window_ms, cut_quantity)| Signing {
                client_order_id,
                wall_ms,
                window_ms,
                cut_quantity,
            },
        )
    };
    let reasons = || vec(reason(), 0..4);
    prop_oneof![
        (order_id(), signing()).prop_map(|(order, signing)| OrderAnswer::Authorized { order, signing }),
        (order_id(), reasons()).prop_map(|(order, reasons)| OrderAnswer::Held { order, reasons }),
        order_id().prop_map(|order| OrderAnswer::Existing { order }),
        (order_id(), serial(), signing()).prop_map(|(order, attempt, signing)| OrderAnswer::Canceling {
            order,
            attempt,
            signing
        }),
        (order_id(), serial(), signing()).prop_map(|(order, attempt, signing)| OrderAnswer::Amending {
            order,
            attempt,
            signing
        }),
        order_id().prop_map(|order| OrderAnswer::Withdrawn { order }),
        (order_id(), order_id(), signing()).prop_map(|(canceled, order, signing)| OrderAnswer::Replacing {
            canceled,
            order,
            signing
        }),
        (order_id(), reasons()).prop_map(|(order, reasons)| OrderAnswer::Denied { order, reasons }),
        reasons().prop_map(|reasons| OrderAnswer::Refused { reasons }),
        order_id().prop_map(|order| OrderAnswer::Reported { order }),
    ]
    .boxed()
}
