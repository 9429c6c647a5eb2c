//! State machine under test, and the translation of the events of a futures run into its commands.
//!
//! The checker names an order or an amendment by a *label*, and the state machine by an id. A *finding* is a
//! difference from the exchange, a liquidation or auto-deleveraging, or a loss of trades. An operator must
//! accept it.

use std::collections::BTreeMap;

use domain::orders::amendment::AmendOutcome;
use domain::orders::command::{Adoption, Amend, Cancel, Close, OrderAction, OrderAnswer, Submit};
use domain::orders::fill::Commission;
use domain::orders::options::Options;
use domain::orders::order::Sender;
use domain::orders::report::{OrderName, Rejection, ReportSource, Terms, Text, VenueStatus};
use domain::orders::{self, Fill, FillKey, Intent, OrderType, Reason, Tag, TimeInForce};
use domain::trading::balance::{BalanceEntry, Difference};
use domain::trading::command::TradingAction;
use domain::trading::flatten::{Residual, ResidualKind};
use domain::trading::futures::books::{FindingKind, FuturesEntry, PositionDifference, ShownPosition};
use domain::trading::futures::income;
use domain::trading::futures::settings::{FuturesSettings, MarginSettings, MarginType, PositionMode};
use domain::trading::mass_cancel::Stage;
use domain::trading::{Day, Draft, MarketPrice, PositionKey};
use domain::{Action, Answer, FeatureLevel, Serial, VenueKind, VenueOrderId};

use super::model::{Model, first_desk_file};
use super::step::{
    EXPIRY_MS, Event, Extra, Fact, Finding, NOTIONAL_MIN, Origin, Position, Report, Request, TRAILING_BPS,
    owner_of,
};
use crate::cluster::{self, TERM, acquire, audit, authority, release, token};
use crate::desk_file::{DeskFile, Edit};
use crate::names::{NAMES, decimal, draft, money, parsed, price, side, symbol_of, total};
use crate::terms::{Account, DAY_MS, Label, START_MS, Symbol};

pub(super) struct Cluster {
    pub(super) log: cluster::Cluster,
    /// Serial of each amendment that was authorised.
    pub(super) amendments: BTreeMap<Label, Serial>,
}

impl Cluster {
    pub(super) fn new(level: FeatureLevel) -> Self {
        Self { log: cluster::Cluster::new(level), amendments: BTreeMap::new() }
    }

    /// Applies an event at the model's time. The model must not have followed the event yet.
    pub(super) fn perform(&mut self, event: &Event, model: &Model) -> Answer {
        let mut action = self.action(event, model);
        action.resolve_wall_clock(model.wall_ms());
        let answer = self.log.apply(model.now_ms, action);

        // Later events need the id of a new order or amendment. An external order gets its id at its first
        // report.
        let Answer::Order(about_order) = &answer else { return answer };
        match (event, &**about_order) {
            (
                Event::Submit(request) | Event::Close { request, .. },
                OrderAnswer::Authorized { order, .. },
            )
            | (Event::Report(Report { order: request, .. }), OrderAnswer::Reported { order }) => {
                self.log.ids.entry(request.label).or_insert(*order);
            }
            (Event::Amend(amendment), OrderAnswer::Amending { attempt, .. }) => {
                self.amendments.insert(amendment.label, *attempt);
            }
            _ => {}
        }
        answer
    }

    /// Returns the reasons of the pre-trade check against a new order, and changes nothing.
    pub(super) fn check(&self, request: &Request, model: &Model) -> Vec<Reason> {
        let intent = intent(request, NAMES.probe_key.clone(), model);
        self.log.check_submission(intent, model.wall_ms())
    }

    /// Returns the id by which an operator accepts an open finding.
    pub(super) fn finding_id(&self, wanted: Finding) -> Serial {
        let (id, _) =
            self.findings().find(|(_, finding)| *finding == wanted).expect("the findings were compared");
        id
    }

    /// Returns the open findings with their ids.
    pub(super) fn findings(&self) -> impl Iterator<Item = (Serial, Finding)> {
        let findings = self.log.state.trading().books().futures().values().flat_map(|books| &books.findings);
        findings.map(|(id, finding)| {
            let symbol = symbol_of(&finding.symbol);
            let finding = match finding.kind {
                FindingKind::Position(side, _) => Finding::Difference(Position { symbol, side }),
                FindingKind::Forced { .. } => Finding::Forced(symbol),
                FindingKind::TradesLost { .. } => Finding::TradesLost(symbol),
            };
            (*id, finding)
        })
    }

    /// Translates an event into the command that a node would propose for it.
    fn action(&self, event: &Event, model: &Model) -> Action {
        let order = match *event {
            Event::Tick => return Action::Tick,
            Event::Acquire { lease, ttl_ms } => return acquire(lease, ttl_ms),
            Event::Release(lease) => return release(lease, false),
            Event::Submit(request) => {
                let intent = intent(&request, parsed(&format!("o{}", request.label)), model);
                OrderAction::Submit(Submit {
                    intent,
                    sender: Sender::Cluster,
                    hold_ms: 0,
                    wall_ms: None,
                    state: Default::default(),
                })
            }
            Event::Amend(amendment) => {
                let lease = model.orders[&amendment.order].request.position.lease();
                OrderAction::Amend(Amend {
                    order: self.log.ids[&amendment.order],
                    account: NAMES.account(Account::Main),
                    quantity: Some(decimal(amendment.quantity)),
                    price: Some(price(amendment.price)),
                    lease: NAMES.lease(lease),
                    token: token(lease, false, &model.leases),
                    wall_ms: None,
                })
            }
            Event::Cancel(label, by) => {
                let place = model.orders[&label].request.position.place();
                let by = authority(by, place, &model.leases, model.wall_ms());
                OrderAction::Cancel(Cancel {
                    order: self.log.ids[&label],
                    sender: Sender::Cluster,
                    by,
                    wall_ms: None,
                })
            }
            Event::Close { scope, request, round } => OrderAction::Close(Close {
                subject: NAMES.subject(scope),
                position: position_key(request.position),
                side: side(request.side),
                quantity: decimal(request.quantity),
                round,
                wall_ms: None,
            }),
            Event::Adopt(label) => {
                let adoption = Adoption {
                    account: NAMES.account(Account::Main),
                    strategy: NAMES.strategy(owner_of(model.orders[&label].request.position.symbol)),
                    orders: [self.log.ids[&label]].into(),
                };
                OrderAction::Adopt { adoption, audit: audit(model.wall_ms()) }
            }
            Event::Report(report) => OrderAction::Report(self.report(&report)),
            _ => return Action::Trading(Box::new(self.trading_action(event, model))),
        };
        Action::Order(Box::new(order))
    }

    /// Returns a report as an adapter makes it: it names our own order by its client order id, and has one id
    /// of the exchange.
    fn report(&self, report: &Report) -> orders::Report {
        let Report { order, has_stop_id, at_ms, fact } = *report;
        let venue_id = match has_stop_id {
            true => VenueOrderId::of_stop(&order.label.to_string()).expect("a number is a valid id"),
            false => parsed(&order.label.to_string()),
        };
        let name = match order.origin {
            Origin::External => OrderName::Venue(venue_id.clone()),
            Origin::Bot | Origin::Flatten => OrderName::Client(self.log.client_order_id(order.label)),
        };

        // A refusal or a conclusion of the leader has no id, time or terms from the exchange.
        let shows_order = report.shows_order();
        orders::Report {
            account: NAMES.account(Account::Main),
            symbol: NAMES.symbol(order.position.symbol),
            order: name,
            by: ReportSource::Venue,
            venue_ms: shows_order.then_some(START_MS + at_ms),
            fact: self.fact(fact, &venue_id, START_MS + at_ms),
            venue_order_id: shows_order.then_some(venue_id),
            client_id: None,
            created_ms: None,
            terms: shows_order.then(|| terms(&order)),
        }
    }

    /// Translates a reported fact. `venue_id` and `venue_ms` are the exchange's id of the order and its time
    /// of the fact.
    fn fact(&self, fact: Fact, venue_id: &VenueOrderId, venue_ms: i64) -> orders::Fact {
        let status = |status, filled| orders::Fact::Status { status, cumulative: decimal(filled) };
        let reason = || Text::new("reason");

        match fact {
            Fact::Acknowledged => orders::Fact::Acknowledged,
            Fact::Filled { filled } => status(VenueStatus::Filled, filled),
            Fact::Canceled { filled } => status(VenueStatus::Canceled, filled),
            Fact::Expired { filled } => status(VenueStatus::Expired(reason()), filled),
            Fact::Ended => orders::Fact::Ended,
            Fact::Rejected => orders::Fact::Refused(Rejection::default()),
            Fact::NotSent => orders::Fact::NotSent,
            Fact::Triggered => orders::Fact::Triggered,
            Fact::TriggerFailed => orders::Fact::TriggerFailed(reason()),
            Fact::Forced(cause) => orders::Fact::Forced(cause),
            Fact::Amended { amendment, is_applied } => {
                let outcome = match is_applied {
                    None => AmendOutcome::Unknown,
                    Some(false) => AmendOutcome::NotApplied(reason()),
                    Some(true) => AmendOutcome::Applied,
                };
                orders::Fact::Amend { amendment: self.amendments[&amendment], outcome }
            }
            Fact::Trade(trade) => {
                let key = FillKey { trade: parsed(&trade.id.to_string()), venue_order_id: venue_id.clone() };
                let fill = Fill {
                    quantity: decimal(trade.quantity),
                    price: price(trade.price),
                    quote_quantity: None,
                    realized_profit: Some(money(trade.realized)),
                    is_bust: false,
                    commission: Some(Commission { amount: money(trade.fee), asset: NAMES.quote.clone() }),
                    maker: None,
                    venue_ms: Some(venue_ms),
                };
                orders::Fact::Trades(vec![(key, fill)])
            }
        }
    }

    /// Translates an event of the leader or the operator that is about no single order.
    fn trading_action(&self, event: &Event, model: &Model) -> TradingAction {
        let account = NAMES.account(Account::Main);
        let wall_ms = model.wall_ms();
        let audit = || audit(wall_ms);
        let configure = |file: &DeskFile, mode, protects_positions| {
            let tag = Tag::parse("desk").expect("it has four characters");
            let draft = futures_draft(file, mode, protects_positions);
            TradingAction::Configure { draft, expected: None, tag, audit: audit() }
        };

        match *event {
            Event::Configure { mode, cancel_after_ms, protects_positions } => {
                configure(&first_desk_file(cancel_after_ms), mode, protects_positions)
            }
            Event::SetLimits(table, limits) => {
                let mode = model.mode.expect("the first desk file comes first");
                configure(&model.desk.edited(Edit::SetLimits(table, limits)), mode, model.protects_positions)
            }
            Event::Reconcile => TradingAction::RecordReconciled { account, term: TERM },
            Event::Mark(symbol, mark) => {
                let price = MarketPrice { price: price(mark), venue_ms: wall_ms };
                TradingAction::RecordPrice { venue: NAMES.venue.clone(), symbol: NAMES.symbol(symbol), price }
            }
            Event::RollDay(days) => TradingAction::RollDay(Day(START_MS / DAY_MS + days)),
            Event::OpenWallet(amount) => {
                let assets = [(NAMES.quote.clone(), money(amount).into())].into();
                let entry = BalanceEntry::Opening { opened_ms: wall_ms, is_provisional: false, assets };
                TradingAction::RecordBalance { account, entry }
            }
            Event::Accept(finding) => {
                TradingAction::AcceptFinding { id: self.finding_id(finding), audit: audit() }
            }

            Event::Kill(scope) | Event::Unkill(scope) => {
                let engaged = matches!(event, Event::Kill(_));
                TradingAction::SetKillSwitch { subject: NAMES.subject(scope), engaged, audit: audit() }
            }
            Event::MassCancel { scope, flatten } => TradingAction::KillAndCancel {
                subject: NAMES.subject(scope),
                keep_stops: false,
                all_stops: false,
                flatten,
                audit: audit(),
            },
            Event::Drain(scope) => TradingAction::AdvanceMassCancel {
                subject: NAMES.subject(scope),
                stage: Stage::Drained,
                audit: audit(),
            },
            Event::EndFlatten { scope, residual } => {
                let left = |position: Position| Residual {
                    kind: ResidualKind::Final,
                    symbol: NAMES.symbol(position.symbol),
                    position_side: position.side,
                    quantity: total(model.books.quantity(position)),
                    cause: Text::new("cause"),
                };
                let residuals = Vec::from_iter(residual.map(left));
                TradingAction::EndFlatten {
                    subject: NAMES.subject(scope),
                    account,
                    residuals,
                    audit: audit(),
                }
            }
            Event::Mode(scope, mode) => {
                TradingAction::SetMode { subject: NAMES.subject(scope), mode, audit: audit() }
            }
            _ => TradingAction::RecordFutures { account, entry: futures_entry(event, model) },
        }
    }
}

pub(super) fn position_key(position: Position) -> PositionKey {
    PositionKey { position_side: position.side, ..NAMES.position(position.place()) }
}

/// Translates a fact that the leader has read from the exchange about the account: a position, income or a
/// setting.
fn futures_entry(event: &Event, model: &Model) -> FuturesEntry {
    let venue_ms = model.wall_ms();
    let name = |position: Position| (NAMES.symbol(position.symbol), position.side);

    match *event {
        Event::OpenPosition { position, quantity, entry_price } => {
            let mark = model.books.mark(position.symbol).expect("the mark prices come first");
            let shown = ShownPosition {
                quantity: decimal(quantity),
                entry_price: price(entry_price),
                mark_price: price(mark),
            };
            FuturesEntry::Opening { venue_ms, positions: [(name(position), shown)].into() }
        }
        Event::Income(income) => FuturesEntry::Income(income::Income {
            venue_ms: START_MS + income.at_ms,
            id: parsed(&income.name()),
            kind: income.kind,
            asset: NAMES.quote.clone(),
            amount: money(income.amount).into(),
            symbol: Some(NAMES.symbol(income.symbol)),
        }),
        Event::IncomeReadTo(at_ms) => FuturesEntry::IncomeReadTo(START_MS + at_ms),
        Event::Difference(position, actual) => {
            let expected = total(model.books.quantity(position));
            let difference =
                actual.map(|actual| Difference { expected, actual: total(actual), since_ms: venue_ms });
            let found = difference.map(|difference| PositionDifference { difference, entry_price: None });
            FuturesEntry::PositionDifference(name(position), found)
        }
        Event::TradesLost(symbol) => {
            FuturesEntry::TradesLost { symbol: NAMES.symbol(symbol), from_ms: START_MS, to_ms: venue_ms }
        }
        Event::SettingDiffers(symbol, differs) => FuturesEntry::SettingDifference(
            symbol.map(|symbol| NAMES.symbol(symbol)),
            differs.then(|| Text::new("leverage")),
        ),
        _ => unreachable!("{event:?} is no fact about a futures account"),
    }
}

/// Returns a desk file whose account is a futures account, and whose strategies own one symbol each.
fn futures_draft(file: &DeskFile, position_mode: PositionMode, protects_positions: bool) -> Draft {
    let mut draft = draft(file);

    let venue = &mut draft.venues[0];
    venue.kind = parsed(VenueKind::BINANCE_USDM);
    venue.symbols.values_mut().for_each(|instrument| instrument.notional_min = money(NOTIONAL_MIN));

    draft.accounts[0].futures = Some(FuturesSettings {
        position_mode,
        margin: MarginSettings { leverage: 5, margin_type: MarginType::Cross },
        symbols: BTreeMap::new(),
        countdown_ms: None,
        liquidation_distance_min_bps: 500,
    });

    for strategy in &mut draft.strategies {
        let owned =
            Symbol::TRADED.into_iter().filter(|symbol| NAMES.strategy(owner_of(*symbol)) == strategy.id);
        strategy.symbols = owned.map(|symbol| NAMES.symbol(symbol)).collect();
        strategy.protect_positions = protects_positions;
    }
    draft
}

/// Returns the order that a request asks for, with the given idempotency key, in the name of the strategy
/// that owns its symbol.
fn intent(request: &Request, key: domain::OrderKey, model: &Model) -> Intent {
    let Request { position, close_position, extra, .. } = *request;
    let order_type = order_type(request);
    let options = Options {
        position_side: position.side,
        close_position,
        trailing_delta_bps: matches!(extra, Some(Extra::Trails | Extra::TrailsFromPrice))
            .then_some(TRAILING_BPS),
        price_protect: extra == Some(Extra::PriceProtect),
        expires_with_position: extra == Some(Extra::ExpiresWithPosition),
        expires_at_ms: (extra == Some(Extra::ExpiresAtDate)).then_some(EXPIRY_MS),
        ..Options::default()
    };

    Intent {
        key,
        account: NAMES.account(Account::Main),
        strategy: NAMES.strategy(owner_of(position.symbol)),
        algorithm: NAMES.algorithm.clone(),
        trader: NAMES.trader.clone(),
        symbol: NAMES.symbol(position.symbol),
        side: side(request.side),
        order_type,
        time_in_force: order_type.has_time_in_force().then_some(TimeInForce::Gtc),
        quantity: decimal(request.quantity),
        price: request.price.map(price),
        stop_price: request.stop_price.filter(|_| extra != Some(Extra::Trails)).map(price),
        reduce_only: request.reduce_only,
        options,
        lease: NAMES.lease(position.lease()),
        token: token(position.lease(), request.is_fenced, &model.leases),
    }
}

/// Returns the terms of an order as the exchange shows them. A stop that closes the whole position has no
/// quantity.
fn terms(order: &Request) -> Terms {
    Terms {
        side: side(order.side),
        order_type: Some(order_type(order)),
        time_in_force: None,
        quantity: (order.quantity > 0).then(|| decimal(order.quantity)),
        price: order.price.map(price),
        position_side: order.position.side,
        conditions: Default::default(),
    }
}

fn order_type(request: &Request) -> OrderType {
    match (request.is_stop(), request.price.is_some()) {
        (false, false) => OrderType::Market,
        (false, true) => OrderType::Limit,
        (true, false) if request.extra == Some(Extra::TrailsFromPrice) => OrderType::TakeProfit,
        (true, false) => OrderType::StopLoss,
        (true, true) => OrderType::StopLossLimit,
    }
}
