//! State machine under test, and the translation of the checker's events into its commands.
//!
//! There is no Raft here: each event becomes one log entry, which is applied at once. The checker names an
//! order by a *label*, and the state machine by an id. `Account::Main` is the *gateway* account, whose orders
//! the cluster sends; on the others the bots send them. The *gate* is the leader's last check before it sends
//! an authorised order.

use std::collections::BTreeMap;
use std::sync::Arc;

use domain::desk::requests;
use domain::orders::command::{
    Authority, Cancel, Close, OrderAction, OrderAnswer, Replace, Submit, SubmitOco,
};
use domain::orders::fill::Commission;
use domain::orders::oco::{Oco, Target};
use domain::orders::options::Options;
use domain::orders::order::{Sender, TermAndTime};
use domain::orders::report::{OrderName, Rejection, ReportSource, Terms, VenueStatus};
use domain::orders::table::Row;
use domain::orders::{
    self, ClientOrderId, Fill, FillKey, Intent, OrderId, OrderType, PositionSide, Reason, Tag, TimeInForce,
};
use domain::trading::account::AccountMode;
use domain::trading::balance::{BalanceEntry, Transfer};
use domain::trading::command::{Adjustment, TradingAction};
use domain::trading::mass_cancel::Stage;
use domain::trading::{CheckContext, Day, MarketPrice, Subject, TradingBlock, Unassigned};
use domain::{
    Action, Answer, Audit, Cause, Command, FeatureLevel, LogTime, NodeId, Position, Stamp, State, Tenure,
    Token,
};

use crate::model::Model;
use crate::model::leases::Leases;
use crate::names::{NAMES, decimal, draft, money, parsed, price, side, total};
use crate::step::{Canceler, Event, Fact, FeeAsset, Pricing, Report, Request, Source, TRAILING_PERCENT};
use crate::terms::{Account, DAY_MS, Label, Lease, Place, START_MS, Symbol};

/// Term of every entry: a run has one leader.
pub(crate) const TERM: u64 = 1;

/// Holder of every lease.
const HOLDER: &[u8] = b"bot";

/// Token of a fenced bot. It is older than any grant of a run.
pub(crate) const FENCED_TOKEN: u64 = 1;

#[derive(Clone)]
pub(crate) struct Cluster {
    pub(crate) state: State,
    /// Position of the last entry that was applied.
    pub(crate) at: Position,
    /// Id that the state machine has given to each order that was placed.
    pub(crate) ids: BTreeMap<Label, OrderId>,
}

impl Cluster {
    /// Creates an empty state at a feature level, in which node 1 has become the leader. A `Tenure` is the
    /// log's record of a new leader.
    pub(crate) fn new(level: FeatureLevel) -> Self {
        let at = Position { index: 0, offset: 0, term: TERM, stamp: None };
        let mut cluster = Self { state: State::default(), at, ids: BTreeMap::new() };

        let tenure = Tenure {
            term: TERM,
            node: NodeId(1),
            from: None,
            cause: Cause::Start,
            detected_ms: 0,
            elected_ms: 0,
            applied_ms: 0,
            reconciled_ms: 0,
            active_ms: 0,
            wall_ms: START_MS,
        };
        cluster.apply(0, Action::RaiseLevel { level, audit: audit(START_MS) });
        cluster.apply(0, Action::RecordTenure(Box::new(tenure)));
        cluster
    }

    /// Applies an event at the model's time. The model must not have followed the event yet.
    pub(crate) fn perform(&mut self, event: &Event, model: &Model) -> Answer {
        if let Event::LimitKeys(capacity) = event {
            self.state.limit_tombstones_for_test(*capacity);
        }
        let mut action = self.action(event, model);
        action.resolve_wall_clock(model.wall_ms());
        let answer = self.apply(model.now_ms, action);

        // Later events need the id of a new order, and of both legs of an OCO list. The legs have consecutive
        // ids. For a single order, `zip` ends after the first.
        if let (Event::Submit(request) | Event::ByHand(request), Answer::Order(answer)) = (event, &answer)
            && let OrderAnswer::Authorized { order, .. }
            | OrderAnswer::Replacing { order, .. }
            | OrderAnswer::Reported { order } = **answer
        {
            self.ids.extend(request.legs().map(|leg| leg.label).zip(Oco { stop: order }.legs()));
        }
        answer
    }

    /// Returns an order; `None` if it was never placed, or has gone to the history.
    pub(crate) fn order(&self, label: Label) -> Option<&Row> {
        self.state.orders().get(*self.ids.get(&label)?)
    }

    /// Returns the reasons of the pre-trade check against a new order, and changes nothing.
    pub(crate) fn check(&self, request: &Request, model: &Model) -> Vec<Reason> {
        let intent = self.intent_under(request, NAMES.probe_key.clone(), model);
        let mode =
            if request.place.account == Account::Main { AccountMode::Gateway } else { AccountMode::Direct };
        self.check_intent(&intent, mode, model.wall_ms())
    }

    /// Returns the reasons against a gateway order as the cluster would send it, which can add `reduce_only`.
    pub(crate) fn check_submission(&self, intent: Intent, wall_ms: i64) -> Vec<Reason> {
        let present = TermAndTime { term: TERM, now: self.state.now() };
        requests::reasons_against(self.state.desk(), intent, Sender::Cluster, present, wall_ms)
    }

    /// Runs the pre-trade check on the present state. Returns its reasons; none if the order would pass.
    fn check_intent(&self, intent: &Intent, mode: AccountMode, wall_ms: i64) -> Vec<Reason> {
        let now = self.state.now();
        let lease = self.state.lease(&intent.lease.key(), now).unwrap_or_default();

        let context = CheckContext {
            waivers: Default::default(),
            mode,
            lease: lease.as_ref(),
            now,
            term: TERM,
            wall_ms,
        };
        self.state.desk().risk().submit(intent, &context).err().unwrap_or_default()
    }

    pub(crate) fn client_order_id(&self, label: Label) -> ClientOrderId {
        let id = self.order(label).and_then(|order| self.state.desk().client_order_id(order));
        id.expect("the order was authorised here")
    }

    /// Rebuilds the state from its image, as a node does from a snapshot, and returns whether it is the same.
    pub(crate) fn equals_its_image(&self) -> bool {
        let state = &self.state;
        let rebuilt = State::from_image(state.image(), state.digest());
        rebuilt.is_ok_and(|rebuilt| {
            rebuilt.desk().exposures == state.desk().exposures && rebuilt.trading() == state.trading()
        })
    }

    /// Returns the reasons of the gate against sending an order.
    pub(crate) fn gate(&self, label: Label) -> Vec<Reason> {
        let reasons = |order: &Row| {
            requests::reasons_against_sending(
                self.state.desk(),
                order,
                TermAndTime { term: TERM, now: self.state.now() },
            )
        };
        self.order(label).map(reasons).unwrap_or_default()
    }

    /// Returns the order that a request asks for. Its idempotency key is made from its label.
    pub(crate) fn intent(&self, request: &Request, model: &Model) -> Intent {
        self.intent_under(request, parsed(&format!("o{}", request.label)), model)
    }

    /// Applies an action as the next log entry, at the log time `now_ms`.
    pub(crate) fn apply(&mut self, now_ms: i64, action: Action) -> Answer {
        self.at.index += 1;
        self.at.stamp = Some(Stamp { term: TERM, time: LogTime::from_ms(now_ms.cast_unsigned()) });

        let command = Command::harmless(action);
        pinned_logs::record(self.at, &command);
        self.state.apply(self.at, command).answer
    }

    /// Translates an event into the command that a node would propose for it.
    fn action(&self, event: &Event, model: &Model) -> Action {
        let order = |action| Action::Order(Box::new(action));

        match *event {
            Event::Tick | Event::LimitKeys(_) => Action::Tick,
            Event::Acquire { lease, ttl_ms } => acquire(lease, ttl_ms),
            Event::Release { lease, is_failure } => release(lease, is_failure),
            Event::Submit(request) => order(self.submit(&request, model)),
            Event::Cancel(label, by) => order(OrderAction::Cancel(self.cancel(label, by, model))),
            Event::Close(place, quantity) => order(OrderAction::Close(Close {
                subject: Subject::All,
                position: NAMES.position(place),
                side: orders::Side::Sell,
                quantity: decimal(quantity),
                round: 1,
                wall_ms: None,
            })),
            Event::ByHand(request) => order(OrderAction::Report(shown_by_hand(&request))),
            Event::Report(report) => order(OrderAction::Report(self.report(&report, model))),
            _ => Action::Trading(Box::new(trading_action(event, model))),
        }
    }

    /// Returns the command for a request: a replacement, a single order or an OCO list.
    fn submit(&self, request: &Request, model: &Model) -> OrderAction {
        let intent = self.intent(request, model);
        let submit = Submit {
            intent,
            sender: sender(request.place),
            hold_ms: 0,
            wall_ms: None,
            state: Default::default(),
        };

        if let Some(old) = request.replaces {
            return OrderAction::Replace(Replace { cancel: self.ids[&old], submit });
        }

        // Only a list has a second leg.
        let Some(target) = request.legs().nth(1) else { return OrderAction::Submit(submit) };

        let Intent { key, order_type, price, .. } = self.intent(&target, model);
        let target = Target {
            key,
            order_type,
            time_in_force: None,
            price,
            stop_price: None,
            trailing_delta_bps: None,
            venue_strategy_id: None,
            venue_strategy_type: None,
        };
        OrderAction::SubmitOco(SubmitOco { stop: submit, target, name: parsed("list") })
    }

    /// Returns the order that a request asks for, with the given idempotency key.
    fn intent_under(&self, request: &Request, key: domain::OrderKey, model: &Model) -> Intent {
        let Request { place, quantity, pricing, reduce_only, is_fenced, .. } = *request;
        let (order_type, limit_price, stop_price) = match pricing {
            Pricing::Market | Pricing::Amount(_) => (OrderType::Market, None, None),
            Pricing::Limit(limit_price) => (OrderType::Limit, Some(limit_price), None),
            Pricing::Stop(stop_price) => (OrderType::StopLoss, None, Some(stop_price)),
            Pricing::Trailing => (OrderType::StopLoss, None, None),
            Pricing::Maker(limit_price) => (OrderType::LimitMaker, Some(limit_price), None),
        };
        let options = match pricing {
            Pricing::Trailing => {
                Options { trailing_delta_bps: Some(100 * TRAILING_PERCENT as u32), ..Options::default() }
            }
            Pricing::Amount(amount) => Options { quote_quantity: Some(money(amount)), ..Options::default() },
            _ => Options::default(),
        };

        Intent {
            key,
            account: NAMES.account(place.account),
            strategy: NAMES.strategy(place.strategy.expect("only a strategy submits orders")),
            algorithm: NAMES.algorithm.clone(),
            trader: NAMES.trader.clone(),
            symbol: NAMES.symbol(place.symbol),
            side: side(request.side),
            order_type,
            time_in_force: order_type.has_time_in_force().then_some(TimeInForce::Gtc),
            quantity: decimal(quantity),
            price: limit_price.map(price),
            stop_price: stop_price.map(price),
            reduce_only,
            options,
            lease: NAMES.lease(lease_of(place)),
            token: token(lease_of(place), is_fenced, &model.leases),
        }
    }

    fn cancel(&self, label: Label, by: Canceler, model: &Model) -> Cancel {
        let place = model.orders[label].place;
        let by = authority(by, place, &model.leases, model.wall_ms());
        Cancel { order: self.ids[&label], sender: sender(place), by, wall_ms: None }
    }

    /// Translates a report about an order that the log has. The exchange's id of the order is made from its
    /// label.
    fn report(&self, report: &Report, model: &Model) -> orders::Report {
        let order = &model.orders[report.order];
        let symbol = if report.has_wrong_symbol { order.place.symbol.other() } else { order.place.symbol };
        let venue_order_id: domain::VenueOrderId = parsed(&format!("v{}", report.order));
        let status = |status, filled| orders::Fact::Status { status, cumulative: decimal(filled) };

        let mut venue_ms = None;
        let fact = match report.fact {
            Fact::Acknowledged => orders::Fact::Acknowledged,
            Fact::Filled { filled } => status(VenueStatus::Filled, filled),
            Fact::Canceled { filled } => status(VenueStatus::Canceled, filled),
            Fact::Rejected => orders::Fact::Refused(Rejection::default()),
            Fact::NotSent => orders::Fact::NotSent,
            Fact::Trade(trade) => {
                venue_ms = Some(START_MS + trade.at_ms);
                let key = FillKey {
                    trade: parsed(&trade.at_ms.to_string()),
                    venue_order_id: venue_order_id.clone(),
                };

                // A fee in USDT is a sum of money, which has a finer unit than a quantity of coins.
                let amount =
                    if trade.fee_asset == FeeAsset::Quote { money(trade.fee) } else { decimal(trade.fee) };
                let fee = Commission { amount, asset: parsed(trade.fee_asset.name(symbol)) };

                let fill = Fill {
                    quantity: decimal(trade.quantity),
                    price: price(trade.price),
                    quote_quantity: trade.amount.map(money),
                    realized_profit: None,
                    is_bust: false,
                    commission: (trade.fee != 0).then_some(fee),
                    maker: None,
                    venue_ms,
                };
                orders::Fact::Trades(vec![(key, fill)])
            }
        };

        // The exchange has no id for an order that it never accepted.
        let has_venue_id = !matches!(report.fact, Fact::Rejected | Fact::NotSent);
        orders::Report {
            account: NAMES.account(order.place.account),
            symbol: NAMES.symbol(symbol),
            order: OrderName::Id(self.ids[&report.order]),
            by: if report.source == Source::Bot { ReportSource::Bot } else { ReportSource::Venue },
            venue_ms,
            venue_order_id: has_venue_id.then_some(venue_order_id),
            client_id: None,
            created_ms: None,
            terms: None,
            fact,
        }
    }
}

/// Translates an event of the leader or the operator that is about no single order.
fn trading_action(event: &Event, model: &Model) -> TradingAction {
    let wall_ms = model.wall_ms();
    let audit = || audit(wall_ms);
    let main = NAMES.account(Account::Main);

    match *event {
        Event::Reconcile => TradingAction::RecordReconciled { account: main, term: TERM },
        Event::Price(symbol, quoted) => {
            let price = MarketPrice { price: price(quoted), venue_ms: wall_ms };
            TradingAction::RecordPrice { venue: NAMES.venue.clone(), symbol: NAMES.symbol(symbol), price }
        }
        Event::RollDay { clock_ahead_days } => {
            TradingAction::RollDay(Day(model.day_at(wall_ms + clock_ahead_days * DAY_MS)))
        }
        Event::SetDay => TradingAction::SetDay { day: Day(model.day_at(wall_ms)), audit: audit() },
        Event::TradingBlock(symbol, cause) => {
            let block = cause.map(|cause| TradingBlock::new(cause, "detail"));
            TradingAction::SetBlock { account: main, symbol: Some(NAMES.symbol(symbol)), block, term: TERM }
        }
        Event::Opening(coins) => {
            let assets = [(parsed(Symbol::Btc.base()), total(coins))].into();
            TradingAction::RecordBalance {
                account: main,
                entry: BalanceEntry::Opening { opened_ms: 0, is_provisional: false, assets },
            }
        }
        Event::Transfer(symbol, coins) => {
            let transfer = Transfer { venue_ms: wall_ms, asset: parsed(symbol.base()), amount: total(coins) };
            TradingAction::RecordBalance { account: main, entry: BalanceEntry::Transfer(transfer) }
        }
        Event::Edit(edit) => {
            let tag = Tag::parse("desk").expect("it has four characters");

            // The node that gets a desk file writes the safe values into it.
            let mut draft = draft(&model.file.edited(edit));
            if model.has_safe_defaults {
                draft = draft.with_safe_defaults();
            }
            TradingAction::Configure { draft, expected: None, tag, audit: audit() }
        }
        Event::Kill(scope) | Event::Unkill(scope) => {
            let engaged = matches!(event, Event::Kill(_));
            TradingAction::SetKillSwitch { subject: NAMES.subject(scope), engaged, audit: audit() }
        }
        Event::MassCancel { scope, keep_stops } => TradingAction::KillAndCancel {
            subject: NAMES.subject(scope),
            keep_stops,
            all_stops: false,
            flatten: false,
            audit: audit(),
        },
        Event::Flatten => TradingAction::KillAndCancel {
            subject: Subject::All,
            keep_stops: false,
            all_stops: false,
            flatten: true,
            audit: audit(),
        },
        Event::Drain => {
            TradingAction::AdvanceMassCancel { subject: Subject::All, stage: Stage::Drained, audit: audit() }
        }
        Event::Mode(scope, mode) => {
            TradingAction::SetMode { subject: NAMES.subject(scope), mode, audit: audit() }
        }
        Event::Breaker { is_open } => {
            TradingAction::SetBreaker { venue: NAMES.venue.clone(), forced_open: is_open, audit: audit() }
        }
        Event::Adjust { place, quantity, is_from_hand } => {
            let adjustment = Adjustment {
                account: NAMES.account(place.account),
                symbol: NAMES.symbol(place.symbol),
                position_side: PositionSide::Both,
                from: is_from_hand.then_some(Unassigned::ByHand),
                to: place.strategy.map(|strategy| NAMES.strategy(strategy)),
                quantity: decimal(quantity),
                price: None,
            };
            TradingAction::AdjustPosition { adjustment, key: None, audit: audit() }
        }
        _ => unreachable!("{event:?} is no command on the trading records"),
    }
}

/// Returns the exchange's first report about an order that a trader has placed there. It has the terms,
/// because the log does not know the order yet.
fn shown_by_hand(request: &Request) -> orders::Report {
    let id: domain::VenueOrderId = parsed(&format!("v{}", request.label));
    let quantity = Some(decimal(request.quantity));
    orders::Report {
        account: NAMES.account(request.place.account),
        symbol: NAMES.symbol(request.place.symbol),
        order: OrderName::Venue(id.clone()),
        by: ReportSource::Venue,
        venue_ms: None,
        venue_order_id: Some(id),
        client_id: None,
        created_ms: None,
        terms: Some(Terms {
            side: side(request.side),
            order_type: None,
            time_in_force: None,
            quantity,
            price: None,
            position_side: PositionSide::Both,
            conditions: Default::default(),
        }),
        fact: orders::Fact::Acknowledged,
    }
}

fn lease_of(place: Place) -> Lease {
    place.strategy.expect("only a strategy has a lease").lease()
}

pub(crate) fn acquire(lease: Lease, ttl_ms: i64) -> Action {
    let key = NAMES.lease_key(lease);
    let holder = Arc::from(HOLDER);
    Action::Acquire { key, holder, ttl_ms: ttl_ms.cast_unsigned(), take_over: false }
}

pub(crate) fn release(lease: Lease, is_failure: bool) -> Action {
    Action::Release { key: NAMES.lease_key(lease), holder: Arc::from(HOLDER), token: None, is_failure }
}

/// Returns the authority with which a bot, the operator or the cluster asks for a cancel.
pub(crate) fn authority(by: Canceler, place: Place, leases: &Leases, wall_ms: i64) -> Authority {
    match by {
        Canceler::Bot => Authority::Lease {
            lease: NAMES.lease(lease_of(place)),
            token: token(lease_of(place), false, leases),
        },
        Canceler::Operator => Authority::Operator(audit(wall_ms)),
        Canceler::Cluster => Authority::Cluster,
    }
}

/// Returns the fencing token that a bot sends: that of the present grant, or a stale one if the bot is fenced
/// or the lease is free.
pub(crate) fn token(lease: Lease, is_fenced: bool, leases: &Leases) -> Token {
    let grant = leases.grant(lease).filter(|_| !is_fenced);
    Token::from_u64(grant.map_or(FENCED_TOKEN, |grant| grant.token)).expect("it was a token")
}

fn sender(place: Place) -> Sender {
    if place.account == Account::Main { Sender::Cluster } else { Sender::Bot }
}

/// Returns an audit record for a command of the operator. No probe reads its texts.
pub(crate) fn audit(wall_ms: i64) -> Box<Audit> {
    let [actor, action, subject, reason] = ["ann", "change", "", "drill"].map(str::to_owned);
    Box::new(Audit { wall_ms, actor, action, subject, reason })
}
