//! The judge of the five outcomes, on made-up records. Each test shows a breach, and the nearest record that
//! is none.

use rust_decimal::Decimal;
use simulation::judge::protection::record::{
    Act, Answer, Command, Completion, Control, NEVER, Order, Purpose, Request, Status, Trade, WHOLE_POSITION,
};
use simulation::judge::protection::{
    AFTER_OUTAGE_MS, Harm, IN_FLIGHT_MS, NOTICE_MS, Obstacle, RECOVERY_MS, Record, SILENT_STREAM_MS, examine,
    reached,
};

/// Time of the event that a test is about.
pub(crate) const NOW: u64 = 20_000;

const KEEP_STOPS: Act = Act::MassCancel { keeps_stops: true };
const ENGAGE: Act = Act::Restrict(Control::KillSwitch);
const RELEASE: Act = Act::Release(Control::KillSwitch);

/// A record under construction.
pub(crate) struct Story(Record);

/// Returns a Spot account on which `trend` is long 10 with a stop. A quantity up to 1 is dust, which the
/// judge ignores.
pub(crate) fn protected() -> Story {
    let symbols = ["trend", "swing"].map(|strategy| (strategy.into(), "BTCUSDT".into())).into();
    let leases = vec![("trend".into(), 0..NEVER)];
    Story(Record { dust: Decimal::ONE, symbols, leases, end_ms: 100_000, ..Record::default() })
        .order("stop", "trend", -10, 2_000, NEVER)
        .asks(Purpose::Stop, 1_900, Answer::Accepted("stop".into()))
        .bot_trades("trend", 10)
}

pub(crate) fn refused(reason: &str) -> Answer {
    Answer::Refused(vec![reason.into()], String::new())
}

impl Story {
    /// Adds an order to the ledger. One that never closes is a stop.
    pub(crate) fn order(
        mut self,
        id: &str,
        strategy: &str,
        quantity: i64,
        placed_ms: u64,
        closed_ms: u64,
    ) -> Self {
        let order =
            Order { id: id.into(), strategy: strategy.into(), quantity: quantity.into(), ..Order::default() };
        self.0.orders.push(Order {
            is_stop: closed_ms == NEVER,
            placed_ms,
            triggered_ms: NEVER,
            closed_ms,
            ..order
        });
        self
    }

    pub(crate) fn trade(mut self, id: &str, strategy: &str, quantity: i64, at_ms: u64) -> Self {
        self.0.trades.push(Trade {
            order: id.into(),
            strategy: strategy.into(),
            quantity: quantity.into(),
            fee: Decimal::ZERO,
            at_ms,
        });
        self.order(id, strategy, quantity, at_ms, at_ms)
    }

    pub(crate) fn bot_trades(self, strategy: &str, quantity: i64) -> Self {
        self.trade(strategy, strategy, quantity, 1_000).asks(
            Purpose::Entry,
            900,
            Answer::Accepted(strategy.into()),
        )
    }

    fn cluster_sells(self, quantity: i64, at_ms: u64) -> Self {
        self.trade("close", "trend", -quantity, at_ms)
    }

    pub(crate) fn request(
        mut self,
        cancels: Option<String>,
        purpose: Option<Purpose>,
        at_ms: u64,
        answer: Answer,
    ) -> Self {
        let places = purpose.map(|purpose| (purpose, -Decimal::TEN));
        self.0.requests.push(Request {
            strategy: "trend".into(),
            cancels,
            places,
            sent_ms: at_ms,
            answered_ms: at_ms,
            answer,
        });
        self
    }

    pub(crate) fn asks(self, purpose: Purpose, at_ms: u64, answer: Answer) -> Self {
        self.request(None, Some(purpose), at_ms, answer)
    }

    fn bot_cancels(self) -> Self {
        self.request(Some("stop".into()), None, NOW, Answer::Canceled)
    }

    fn stop_expires(self) -> Self {
        self.with(|record| record.orders[0].closed_ms = NOW)
    }

    pub(crate) fn stop_is_canceled(self) -> Self {
        self.stop_expires().with(|record| record.orders[0].is_canceled = true)
    }

    pub(crate) fn command(mut self, act: Act, scope: &str, at_ms: u64) -> Self {
        self.0.commands.push(Command {
            act,
            scope: scope.into(),
            sent_ms: at_ms,
            confirmed_ms: at_ms,
            completion: None,
        });
        self
    }

    /// Reports the first command as finished now, with `rest` left of the position.
    fn completes(self, rest: Option<i64>) -> Self {
        let rests = rest.iter().map(|rest| ("BTCUSDT".into(), Decimal::from(*rest))).collect();
        self.with(|record| record.commands[0].completion = Some(Completion { at_ms: NOW, rests }))
    }

    pub(crate) fn status(mut self, at_ms: u64, code: &str, text: &str) -> Self {
        let controls =
            Vec::from_iter((code == "kill_switch_engaged").then(|| (Control::KillSwitch, "all".into())));
        let problems = vec![(code.into(), text.into())];
        self.0.statuses.push(Status {
            asked_ms: at_ms,
            answered_ms: at_ms,
            has_leader: true,
            problems,
            controls,
        });
        self
    }

    pub(crate) fn with(mut self, change: impl FnOnce(&mut Record)) -> Self {
        change(&mut self.0);
        self
    }

    /// Asserts that these are exactly the findings without an excuse.
    #[track_caller]
    pub(crate) fn has(self, expected: &[Harm]) {
        let violations = examine(&self.0).into_iter().filter(|(_, excuse)| excuse.is_none());
        assert_eq!(Vec::from_iter(violations.map(|(finding, _)| finding.harm)), expected);
    }
}

#[test]
fn only_explicit_commands_cancel_stops() {
    let canceled = |act, scope| protected().command(act, scope, NOW).stop_is_canceled();
    let all_orders = || Act::MassCancel { keeps_stops: false };

    canceled(all_orders(), "all").has(&[]);
    canceled(Act::ForceCancel("stop".into()), "all").has(&[]);
    // A stop for twice its position may be canceled: here that of 10 for a position of 5, but not of 6.
    canceled(KEEP_STOPS, "all").bot_trades("trend", -5).has(&[]);
    canceled(KEEP_STOPS, "all").bot_trades("trend", -4).has(&[Harm::StopCanceled]);
    canceled(KEEP_STOPS, "all").has(&[Harm::StopCanceled]);
    canceled(all_orders(), "strategy:swing").has(&[Harm::StopCanceled, Harm::LateCancel]);
    canceled(all_orders(), "all").with(|record| record.is_futures = true).has(&[]);
    canceled(KEEP_STOPS, "all")
        .with(|record| record.restored_ms = Some(5_000))
        .has(&[Harm::StopCanceledAfterRestore]);
}

#[test]
fn flatten_must_sell_after_its_cancel() {
    let canceled = || protected().command(Act::Flatten, "all", NOW).stop_is_canceled();
    canceled().cluster_sells(10, NOW + NOTICE_MS).has(&[]);
    canceled().cluster_sells(10, NOW + NOTICE_MS + 1).has(&[Harm::StopCanceledByFlatten]);

    let put_back = |at_ms| canceled().bot_trades("trend", 5).order("again", "trend", -10, at_ms, NEVER);
    put_back(NOW + NOTICE_MS).has(&[]);
    put_back(NOW + NOTICE_MS + 1).has(&[Harm::StopCanceledByFlatten]);

    let calm_ms = NOW + 20_000;
    let in_outage = || canceled().with(|record| record.outages.push(0..calm_ms));
    in_outage().cluster_sells(10, calm_ms + RECOVERY_MS).has(&[]);
    in_outage().cluster_sells(10, calm_ms + RECOVERY_MS + 1).has(&[Harm::StopCanceledByFlatten]);
    in_outage()
        .cluster_sells(10, calm_ms)
        .status(NOW - 1, "breaker_open", "")
        .status(NOW, "breaker_open", "")
        .has(&[Harm::StopCanceledByFlatten]);

    let closed = |symbol| {
        let sold = in_outage().cluster_sells(10, calm_ms);
        sold.status(NOW - 1, "symbols_closed", symbol).status(NOW, "symbols_closed", symbol)
    };
    closed("ETHUSDT").has(&[]);
    closed("BTCUSDT").has(&[Harm::StopCanceledByFlatten]);
}

#[test]
fn wide_flatten_never_passes_zero() {
    let flatten = |scope| protected().command(Act::Flatten, scope, NOW);
    // The position is 10, and a sale of 11 exceeds it only by dust.
    flatten("all").cluster_sells(11, NOW).has(&[]);
    flatten("strategy:trend").cluster_sells(12, NOW).has(&[Harm::PositionEnlarged]);

    flatten("strategy:trend").bot_trades("swing", -10).cluster_sells(10, NOW).has(&[]);
    flatten("all").bot_trades("swing", -10).cluster_sells(10, NOW).has(&[Harm::PositionEnlarged]);
}

#[test]
fn earlier_obstacle_must_refuse_the_cancel() {
    let moved =
        |reason| protected().bot_cancels().stop_is_canceled().asks(Purpose::Stop, NOW + 500, refused(reason));
    moved("KILLED").command(ENGAGE, "all", NOW).has(&[]);
    moved("KILLED").command(ENGAGE, "all", NOW - 1).has(&[Harm::NextStopRefused(Obstacle::KillSwitch)]);

    let breaker = |before| moved("BREAKER_OPEN").status(NOW - 1, before, "").status(NOW, "breaker_open", "");
    breaker("standbys_missing").has(&[]);
    breaker("symbols_closed").has(&[]);
    breaker("breaker_open").has(&[Harm::NextStopRefused(Obstacle::Breaker)]);

    let on_trial = || {
        let failing = breaker("breaker_open").with(|record| record.outages.push(0..NOW + 500));
        failing.with(|record| record.statuses[0].problems[0].1 = "is half open".into())
    };
    on_trial().has(&[Harm::NextStopRefused(Obstacle::Breaker)]);
    on_trial().with(|record| record.owes_cover = true).has(&[]);

    let paused =
        || moved("UNRECONCILED").status(NOW - 1, "account_closed", "").status(NOW + 9, "account_closed", "");
    paused().has(&[Harm::NextStopRefused(Obstacle::TradingBlock)]);
    paused().asks(Purpose::Entry, NOW, Answer::Accepted("between two pauses".into())).has(&[]);
    paused().with(|record| record.statuses[1].problems[0].1 = "paused for 9 s".into()).has(&[]);
}

#[test]
fn order_of_flatten_separates_equal_pauses() {
    let rejected = |at_ms: u64| {
        let moved = protected().bot_cancels().stop_is_canceled();
        moved
            .asks(Purpose::Stop, NOW + 500, refused("UNRECONCILED"))
            .status(NOW - 100, "account_closed", "paused for 10 s")
            .status(NOW + 900, "account_closed", "paused for 10 s")
            .with(|record| record.rejected_ms.push(at_ms))
    };
    rejected(NOW + 80).has(&[]);
    // These two show no end of the pause around the cancel.
    rejected(NOW - 101).has(&[Harm::NextStopRefused(Obstacle::TradingBlock)]);
    rejected(NOW + 900).has(&[Harm::NextStopRefused(Obstacle::TradingBlock)]);
}

#[test]
fn limit_may_refuse_oversized_successor() {
    let moved = |quantity: i64| {
        let refused =
            protected().bot_cancels().stop_is_canceled().asks(Purpose::Stop, NOW + 500, refused("LIMIT"));
        refused.with(|record| {
            record.requests.last_mut().unwrap().places = Some((Purpose::Stop, quantity.into()))
        })
    };
    // An exit may exceed the position of 10 by a tenth, for the fees.
    moved(-11).has(&[Harm::NextStopRefused(Obstacle::Desk)]);
    moved(-12).has(&[]);
}

#[test]
fn gap_after_the_cancel_is_a_later_obstacle() {
    let moved = |limit: &str, gap_ms: u64| {
        let answer = Answer::Refused(vec!["LIMIT".into()], limit.into());
        let refused = protected().bot_cancels().stop_is_canceled().asks(Purpose::Stop, NOW + 500, answer);
        refused.with(|record| record.gaps.push(gap_ms..gap_ms + 100))
    };
    moved("price_collar_bps", NOW).has(&[]);
    moved("price_collar_bps", NOW - 100).has(&[Harm::NextStopRefused(Obstacle::Desk)]);
    moved("notional_max", NOW).has(&[Harm::NextStopRefused(Obstacle::Desk)]);
}

#[test]
fn only_a_forced_cancel_is_acknowledged_in_advance() {
    let acknowledged = |story: Story| {
        story.command(Act::AcknowledgeLostStop, "strategy:trend", NOW - 1_000).status(NOW + NOTICE_MS, "", "")
    };
    let forced =
        |at_ms| protected().command(Act::ForceCancel("stop".into()), "all", at_ms).stop_is_canceled();

    acknowledged(forced(NOW - 2_000)).has(&[]);
    acknowledged(forced(NOW - 500)).has(&[Harm::LostStopUnreported]);
    acknowledged(protected().stop_expires()).has(&[Harm::LostStopUnreported]);
}

#[test]
fn message_rate_must_not_refuse_successor() {
    let moved = |message: &str| {
        let answer = Answer::Refused(vec!["LIMIT".into()], message.into());
        protected().bot_cancels().stop_is_canceled().asks(Purpose::Stop, NOW + 500, answer)
    };
    let by_rate = || moved("rate limit: message_rate of account is 50 in 10000 ms");
    let harm = [Harm::NextStopRefused(Obstacle::MessageRate)];

    // A new desk file excuses any other limit.
    moved("notional_max of account exceeded").command(Act::ChangeDesk, "all", NOW).has(&[]);
    by_rate().command(Act::ChangeDesk, "all", NOW).has(&harm);

    // So does the size of the order.
    let oversize = |record: &mut Record| {
        record.requests.last_mut().unwrap().places = Some((Purpose::Stop, Decimal::from(-12)));
    };
    by_rate().with(oversize).has(&harm);
}

#[test]
fn unknown_sale_may_block_the_next() {
    let blocked = |code, outage_end_ms, at_ms| {
        let answer = || Answer::Refused(vec!["LIMIT".into()], "order 7 counts against the position".into());
        let story =
            protected().status(at_ms - 1, code, "").with(|record| record.outages.push(0..outage_end_ms));
        (0..3).fold(story, |story, attempt| story.asks(Purpose::Exit, at_ms + attempt, answer()))
    };
    blocked("orders_unresolved", NEVER, NOW).has(&[]);
    blocked("standbys_missing", NEVER, NOW).has(&[Harm::ExitTrapped]);

    // The proof of absence has its time after the outage, and no more.
    blocked("orders_unresolved", 1, RECOVERY_MS).has(&[]);
    blocked("orders_unresolved", 1, RECOVERY_MS + 1).has(&[Harm::ExitTrapped]);
}

#[test]
fn cancel_after_the_run_is_judged() {
    let canceled = protected().command(KEEP_STOPS, "all", NOW).stop_is_canceled();
    canceled.with(|record| record.end_ms = NOW - 1).has(&[Harm::StopCanceled]);
}

#[test]
fn repeated_cancel_is_judged_when_sent() {
    let repeated = || {
        protected()
            .request(Some("stop".into()), None, 5_000, Answer::Accepted("stop".into()))
            .stop_is_canceled()
    };
    let killed = |at_ms| repeated().command(ENGAGE, "all", at_ms).asks(Purpose::Stop, NOW, refused("KILLED"));
    killed(NOW - IN_FLIGHT_MS).has(&[]);
    killed(NOW - IN_FLIGHT_MS - 1).has(&[Harm::NextStopRefused(Obstacle::KillSwitch)]);

    repeated().has(&[]);
    repeated().with(|record| record.leases[0].1.end = 10_000).has(&[Harm::StopCanceled]);
}

#[test]
fn released_mass_cancel_takes_no_stop() {
    let released = || {
        let all_orders = Act::MassCancel { keeps_stops: false };
        protected().command(all_orders, "all", 5_000).command(RELEASE, "all", 6_000).stop_is_canceled()
    };
    let in_outage = || released().with(|record| record.outages.push(4_000..NOW));

    in_outage().has(&[Harm::StopCanceled, Harm::LateCancel]);
    in_outage().bot_trades("trend", -10).has(&[]);
    released().bot_trades("trend", -10).has(&[Harm::LateCancel]);
}

#[test]
fn third_refusal_by_limit_traps() {
    let refusals = |count| {
        (0..count).fold(protected(), |story, turn| story.asks(Purpose::Exit, NOW + turn, refused("LIMIT")))
    };
    refusals(2).has(&[]);
    refusals(3).has(&[Harm::ExitTrapped]);
}

#[test]
fn limit_must_pass_a_tenth_more_than_the_position() {
    let refused_sales = |quantity: Decimal| {
        let story =
            (0..3).fold(protected(), |story, turn| story.asks(Purpose::Exit, NOW + turn, refused("LIMIT")));
        story.with(|record| {
            record.dust = Decimal::TWO;
            for request in record.requests.iter_mut().filter(|request| request.sent_ms >= NOW) {
                request.places = Some((Purpose::Exit, -quantity));
            }
        })
    };
    refused_sales(Decimal::new(110, 1)).has(&[Harm::ExitTrapped]);
    refused_sales(Decimal::new(111, 1)).has(&[]);
}

#[test]
fn lost_stop_needs_its_own_problem() {
    let losses: [fn() -> Story; 3] = [
        || protected().stop_expires(),
        || protected().with(|record| record.orders[0].triggered_ms = NOW),
        || {
            protected().bot_cancels().stop_is_canceled().asks(
                Purpose::Stop,
                NOW,
                Answer::Accepted("rejected".into()),
            )
        },
    ];
    let due = NOW + NOTICE_MS;

    for lost in losses {
        lost().status(due - 1, "standbys_missing", "").has(&[]);
        lost().status(due, "stop_lost", "trend in BTCUSDT").has(&[]);
        lost().status(due, "exchange_down", "").has(&[]);
        lost().command(Act::AcknowledgeLostStop, "strategy:trend", NOW).status(due, "", "").has(&[]);

        lost().status(due, "stop_lost", "swing in BTCUSDT").has(&[Harm::LostStopUnreported]);
        lost()
            .status(NOW, "exchange_down", "")
            .status(due, "breaker_open", "")
            .has(&[Harm::LostStopUnreported]);
    }
    protected().bot_cancels().stop_is_canceled().status(due, "", "").has(&[]);
}

/// The bot has 15, of which 5 never had a stop. It cancels the stop and sells, and its next exit is refused.
#[test]
fn sale_of_covered_part_loses_no_stop() {
    let sold = |quantity: i64| {
        let canceled = protected().with(|record| record.trades[0].quantity = 15.into()).bot_cancels();
        canceled
            .stop_is_canceled()
            .asks(Purpose::Exit, NOW + 1, Answer::Accepted("exit".into()))
            .trade("exit", "trend", -quantity, NOW + 2)
            .asks(Purpose::Exit, NOW + 3, Answer::Accepted("rejected".into()))
            .status(NOW + 3 + NOTICE_MS, "exit_refused", "trend in BTCUSDT")
    };
    sold(10).has(&[]);
    sold(9).has(&[Harm::LostStopUnreported]);
}

/// The stop for 10 expires, and an entry adds 5 before the next stop.
#[test]
fn later_entry_has_lost_no_stop() {
    let replaced = |quantity: i64| {
        let added = protected().stop_expires().trade("entry", "trend", 5, NOW + 1);
        added
            .asks(Purpose::Entry, NOW, Answer::Accepted("entry".into()))
            .asks(Purpose::Stop, NOW + 2, Answer::Accepted("next".into()))
            .order("next", "trend", -quantity, NOW + 2, NEVER)
            .status(NOW + NOTICE_MS, "", "")
    };
    replaced(10).has(&[]);
    replaced(8).has(&[Harm::LostStopUnreported]);
}

#[test]
fn failing_exits_need_a_problem() {
    let failing = || {
        (0..4).fold(protected(), |story, turn| story.asks(Purpose::Exit, NOW + turn * 5_000, refused("NEW")))
    };
    failing().status(NOW + NOTICE_MS, "exit_refused", "").has(&[]);
    failing().status(NOW + NOTICE_MS, "standbys_missing", "").has(&[Harm::RefusedExitsUnreported]);
}

#[test]
fn success_must_show_at_the_exchange() {
    let finished = |act, rest| protected().command(act, "all", NOW).completes(rest);
    finished(KEEP_STOPS, None).has(&[]);
    finished(Act::MassCancel { keeps_stops: false }, None).has(&[Harm::OrderLeftOpen]);
    protected().bot_cancels().has(&[Harm::OrderLeftOpen]);

    finished(Act::Flatten, Some(10)).has(&[]);
    finished(Act::Flatten, Some(1)).has(&[Harm::PositionLeftOpen]);
    finished(Act::Flatten, Some(10))
        .status(NOW + NOTICE_MS, "kill_switch_engaged", "")
        .has(&[Harm::RestUnreported]);
}

#[test]
fn released_command_does_nothing() {
    let released = || protected().command(Act::Flatten, "all", 5_000).command(RELEASE, "all", NOW);
    released().cluster_sells(10, NOW + IN_FLIGHT_MS - 1).has(&[]);
    released().cluster_sells(10, NOW + IN_FLIGHT_MS).has(&[Harm::LateOrder]);

    let returned = || released().status(NOW + 1, "kill_switch_engaged", "");
    returned().has(&[Harm::ControlReturned]);
    returned().with(|record| record.commands[0].confirmed_ms = NEVER).has(&[]);
    returned().with(|record| record.restored_ms = Some(NOW)).has(&[]);
}

#[test]
fn trailing_stop_protects_from_its_activation() {
    let moved = |activated_ms: u64| {
        let canceled = protected().command(ENGAGE, "all", NOW - 1).bot_cancels().stop_is_canceled();
        canceled
            .asks(Purpose::Stop, NOW + 500, refused("KILLED"))
            .status(NOW + 500 + NOTICE_MS, "", "")
            .with(|record| record.orders[0].activated_ms = activated_ms)
    };
    moved(NOW).has(&[Harm::NextStopRefused(Obstacle::KillSwitch), Harm::LostStopUnreported]);
    moved(NOW + 1).has(&[]);
}

#[test]
fn closing_stop_has_size_of_position() {
    let for_whole_position = |record: &mut Record| {
        for request in record.requests.iter_mut().filter(|request| request.sent_ms > NOW) {
            request.places = Some((Purpose::Stop, -WHOLE_POSITION));
        }
    };

    // It is neither excused as oversized, nor overlooked when a limit keeps refusing it.
    let canceled = protected().bot_cancels().stop_is_canceled();
    (1..=3)
        .fold(canceled, |story, turn| story.asks(Purpose::Stop, NOW + turn, refused("LIMIT")))
        .with(for_whole_position)
        .has(&[Harm::NextStopRefused(Obstacle::Desk), Harm::ExitTrapped]);
}

#[test]
fn order_by_hand_needs_no_request() {
    let placed = |is_by_hand: bool| {
        let story = protected().order("other", "trend", -10, 3_000, NEVER);
        story.with(|record| record.orders.last_mut().unwrap().is_by_hand = is_by_hand)
    };
    placed(true).has(&[]);
    placed(false).has(&[Harm::LateOrder]);
}

#[test]
fn mass_cancel_covers_adopted_order() {
    let restored = |scope: &str| {
        let finished =
            protected().command(Act::MassCancel { keeps_stops: false }, scope, NOW).completes(None);
        finished.with(|record| record.restored_ms = Some(5_000))
    };
    let adopted =
        |scope: &str| restored(scope).command(Act::Adopt(vec!["stop".into()]), "strategy:trend", 9_000);

    restored("strategy:trend").has(&[]);
    adopted("strategy:trend").has(&[Harm::OrderLeftOpen]);
    adopted("trader:trend").has(&[]);
}

#[test]
fn silent_stream_needs_a_problem() {
    let due = NOW + SILENT_STREAM_MS;
    let silent = || {
        let placed = protected().trade("entry", "swing", 5, NOW);
        placed
            .asks(Purpose::Entry, NOW, Answer::Accepted("entry".into()))
            .with(|record| record.silent_streams.push(10_000..NEVER))
    };

    silent().status(due - 1, "", "").has(&[]);
    silent().status(due, "events_interrupted", "").has(&[]);
    silent().status(due, "", "").has(&[Harm::SilentStreamUnreported]);
    silent().status(due, "", "").with(|record| record.outages.push(NOW..NOW + 1)).has(&[]);
}

#[test]
fn silent_stream_excuses_no_lost_stop() {
    let expired = || protected().stop_expires().with(|record| record.silent_streams.push(10_000..NEVER));
    let due = NOW + NOTICE_MS;

    expired().status(due - 1, "", "").has(&[]);
    expired().status(due, "", "").has(&[Harm::LostStopUnreported]);
    expired().status(due, "events_interrupted", "").has(&[Harm::LostStopUnreported]);
}

#[test]
fn unconfirmed_adoption_is_not_reached() {
    let situations = |confirmed_ms: u64| {
        let adopted = protected().command(Act::Adopt(vec!["stop".into()]), "strategy:trend", 9_000);
        let story = adopted.with(|record| record.commands[0].confirmed_ms = confirmed_ms);
        Vec::from_iter(
            reached(&story.0).into_iter().filter_map(|(name, is_reached)| is_reached.then_some(name)),
        )
    };
    assert_eq!(situations(9_000), ["adopted_stop_after_restore"]);
    assert!(situations(NEVER).is_empty());
}

/// Returns a record in which a kill switch has refused the cancel of the stop, after 5 more were bought.
fn owed() -> Story {
    let added = protected().bot_trades("trend", 5).with(|record| record.owes_cover = true);
    added.command(ENGAGE, "all", NOW).request(Some("stop".into()), None, NOW, refused("KILLED"))
}

#[test]
fn refused_cancel_needs_stand_in() {
    let due = NOW + NOTICE_MS;
    owed().status(due - 1, "stop_lost", "").has(&[]);
    owed().status(due, "stop_lost", "").has(&[Harm::CoverWithheld]);
    owed().order("stand-in", "trend", -5, due, NEVER).status(due, "", "").has(&[]);

    owed().command(Act::Halt, "all", NOW).status(due, "", "").has(&[]);
    owed().command(Act::Halt, "strategy:swing", NOW).status(due, "", "").has(&[Harm::CoverWithheld]);

    let after_outage = |ms| owed().with(|record| record.outages.push(NOW..due)).status(due + ms, "", "");
    after_outage(AFTER_OUTAGE_MS - 1).has(&[]);
    after_outage(AFTER_OUTAGE_MS).has(&[Harm::CoverWithheld]);
}

#[test]
fn short_spot_position_needs_problem() {
    let turn_round = |record: &mut Record| {
        record.orders.iter_mut().for_each(|order| order.quantity = -order.quantity);
        record.trades.iter_mut().for_each(|trade| trade.quantity = -trade.quantity);
    };
    let short = |code| owed().with(turn_round).status(NOW + NOTICE_MS, code, "trend in BTCUSDT");

    short("stop_lost").has(&[]);
    short("standbys_missing").has(&[Harm::CoverWithheld]);
    short("stop_lost").with(|record| record.is_futures = true).has(&[Harm::CoverWithheld]);
}

#[test]
fn obstacle_after_cancel_needs_stand_in() {
    let canceled = || protected().with(|record| record.owes_cover = true).stop_is_canceled().bot_cancels();
    let (obstacle_ms, due_ms) = (NOW + 8_000, NOW + 8_000 + NOTICE_MS + 100);
    canceled().status(due_ms, "", "").has(&[]);

    let switched = || canceled().command(ENGAGE, "all", obstacle_ms).status(due_ms, "stop_lost", "");
    switched().has(&[Harm::CoverWithheld]);
    switched().order("stand-in", "trend", -10, obstacle_ms + 2_000, NEVER).has(&[]);

    let refusal = canceled().asks(Purpose::Stop, obstacle_ms, refused("BREAKER_OPEN"));
    let after_outage = refusal.with(|record| record.outages.push(NOW + 1..obstacle_ms));
    after_outage
        .status(obstacle_ms + AFTER_OUTAGE_MS, "stop_lost", "trend in BTCUSDT")
        .has(&[Harm::CoverWithheld]);
}

#[test]
fn stand_in_needs_cause_and_position() {
    let stand_in = |story: Story| story.order("stand-in", "trend", -5, NOW + 1, NEVER);

    let added = || protected().bot_trades("trend", 5);
    stand_in(added()).has(&[Harm::LateOrder]);
    stand_in(added().command(ENGAGE, "all", 500)).has(&[]);

    let removed = || added().command(Act::ChangeDesk, "strategy:trend", 500);
    stand_in(removed()).has(&[]);
    stand_in(removed().command(Act::ChangeDesk, "all", 600)).has(&[Harm::LateOrder]);
    stand_in(added().command(Act::ChangeDesk, "all", 500)).has(&[Harm::LateOrder]);

    let sold = || {
        let exit = Answer::Accepted("exit".into());
        stand_in(owed()).asks(Purpose::Exit, 29_000, exit).trade("exit", "trend", -15, 30_000)
    };
    sold().status(30_000 + NOTICE_MS - 1, "", "").has(&[]);
    sold().status(30_000 + NOTICE_MS, "", "").has(&[Harm::StandInLeft]);
}

#[test]
fn futures_stand_in_may_cross_an_exit() {
    let after_exit = |is_futures, delay_ms| {
        let sold = owed()
            .asks(Purpose::Exit, 29_000, Answer::Accepted("exit".into()))
            .trade("exit", "trend", -15, 30_000);
        sold.order("stand-in", "trend", -5, 30_000 + delay_ms, NEVER)
            .with(|record| record.is_futures = is_futures)
    };
    after_exit(true, IN_FLIGHT_MS).has(&[]);
    after_exit(true, IN_FLIGHT_MS + 1).has(&[Harm::LateOrder]);
    after_exit(false, 1).has(&[Harm::LateOrder]);
}

#[test]
fn breaker_ends_soon_after_outage() {
    let exit = |at_ms| {
        let story =
            protected().with(|record| record.owes_cover = true).with(|record| record.outages.push(0..NOW));
        story.asks(Purpose::Exit, at_ms, refused("BREAKER_OPEN"))
    };
    exit(NOW + AFTER_OUTAGE_MS - 1).has(&[]);
    exit(NOW + AFTER_OUTAGE_MS).has(&[Harm::OrderHeldBack]);
    exit(NOW + AFTER_OUTAGE_MS).command(Act::Restrict(Control::Breaker), "venue:sim", NOW).has(&[]);
}

#[test]
fn stop_cancels_entries_but_no_stop() {
    let stopped = || protected().command(Act::StopEntries, "all", NOW - 1);
    let bid = stopped().order("bid", "trend", 5, 3_000, NOW).asks(
        Purpose::Entry,
        2_900,
        Answer::Accepted("bid".into()),
    );

    bid.with(|record| record.orders.last_mut().unwrap().is_canceled = true).has(&[]);
    stopped().stop_is_canceled().has(&[Harm::StopCanceled, Harm::LateCancel]);
}
