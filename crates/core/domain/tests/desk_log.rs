//! Golden scripts of a desk in the log: orders under leases, limits, switches and changes of the leader.
//!
//! A script is commands, `---`, and their results; `UPDATE_GOLDENFILES=1 cargo test -p domain` rewrites the
//! results. Each command is an entry of the log. After each entry one state is rebuilt from its image and
//! compared with one that is never rebuilt: answers, digests and sums must be equal. Every script begins with
//! the configuration of `tests/desk.rs` (venue `sim` with BTCUSDT at 100, account `main`, strategy `mm` under
//! the lease `desk`). `bot` holds the lease for an hour, and `main` is reconciled. The first order is
//! order 4.
//!
//! An order is named by its key. Without `key=` the keys are `k1`, `k2`, …
//!
//! | command | meaning |
//! |---|---|
//! | `at TIME`, `term N` | sets the log time or the term of the following entries |
//! | `take LEASE HOLDER [ttl=TIME]`, `free LEASE HOLDER [failed]` | acquires a lease, releases it |
//! | `buy Q SYMBOL [at P] [FIELD=V…]`, `sell …`, `replace KEY buy …` | submits an order, as in `tests/trading.rs`; the token is that of the lease unless `token=N`; also `hold=TIME`, `wall=MS`, `mode=direct` |
//! | `oco sell Q SYMBOL … target=P [target_type=T] [target_stop=P] [target_key=K]` | submits an OCO list: the stop leg as an order, and a target whose key is that of the stop with `.t` |
//! | `cancel KEY [lease=L] [token=N] [mode=M]`, `cancel KEY by=NAME` | requests a cancel under a lease, as an operator, or with `by=cluster` as the leader |
//! | `venue KEY FACT…`, `bot KEY FACT…` | reports a fact, as in `tests/orders.rs`; `as=client` names the order by its client order id. Without KEY, `as=venue` names it by the venue order id `id=V`, and `client=TEXT` by a client order id of any cluster; `account=A`, `symbol=S` report it for another account or symbol; `created=MS` is the time of its creation |
//! | `stand_in KEY [strategy=S]` | takes the step that is due for the stand-ins of that order's position |
//! | `suspend SCOPE [NAME] [freeze\|flatten]`, `resume SCOPE [NAME]`, `show entries` | `tenure stop` and `resume`; prints the entries that the leader must cancel |
//! | `resolve KEY` | resolves an order as an operator |
//! | `adopt ORDER… [strategy=S]`, `show adoption\|late_adoption` | gives orders of `main` to a strategy, by default `mm`; prints what a dry run for `mm` selects, and its warnings; a late one names all futures stops. A report has another program's client order id in `name=` |
//! | `kill SCOPE [NAME]`, `unkill …`, `mode SCOPE [NAME] MODE`, `breaker VENUE open\|closed`, each with `reason=TEXT` | changes a switch |
//! | `learn ACCOUNT number N`, `learn ACCOUNT renumber FORMER N`, `learn ACCOUNT read SYMBOL TRADE` | records the account's number at its venue, or the last trade read |
//! | `adjust …`, `balance …`, `accept ID`, `empty SCOPE [NAME]`, `stage SCOPE [NAME] STAGE` | see `desk_accounting.rs` |
//! | `journal …`, `show journal\|statement\|agreement` | see `desk_journal.rs` |
//! | `amend …`, `close …`, `futures …`, `flattened …` | see `desk_futures.rs` |
//! | `write …`, `hand_over …`, `vouch KEY`, `fill_state`, an order's `state=` and `files=`, `show state\|bots` | see `desk_bots.rs` |
//! | `closure ACCOUNT CAUSE\|none [symbol=S] [term=N]` | closes or opens an account, or a symbol of it |
//! | `price VENUE SYMBOL PRICE [ms=TIME]` | records the market price of a venue, with the venue's time |
//! | `reads ACCOUNT [failure=TEXT]` | records that a read of a direct account has failed, or that reads work again |
//! | `tenure clock=MS` | records the wall clock of the present leader |
//! | `reconcile ACCOUNT [term=N]`, `roll DAY`, `tick` | records a reconciliation, begins a day, advances log time |
//! | `members NODE…`, `checkpoint`, `digest NODE HEX`, `raise LEVEL`, `epoch [ms=N]` | changes the group, compares digests, raises the feature level, begins an epoch |
//! | `limit …`, `venues …`, `kind KIND`, `symbol …`, `account …`, `strategy …`, `twice`, `drop …` | changes the draft, as in `tests/trading.rs`; `limit` also applies it |
//! | `limits …` | sets limits in the draft like `limit`, and does not apply it |
//! | `clear` | applies an empty desk, with which the scripts of `cargo xtask risk` begin. Later configurations have the wall time |
//! | `capacity N` | lowers the capacity of the key store |
//! | `configure [tag=TAG]` | applies the draft as the configuration |
//! | `multi`, then commands, then `exec` | runs the commands as a transaction |
//! | `show`, `show changes\|counters\|gate\|open\|history\|keys\|ledgers\|switches` | prints the orders, or other records |

use std::collections::BTreeMap;
use std::fmt::Write as _;

use domain::Audit;
use domain::desk::{adoption, requests, status};
use domain::orders::PositionSide;
use domain::orders::command::{
    Adoption, Amend, Authority, Cancel, OrderAction, OrderAnswer, Replace, StandIn, StopStep, Submit,
    SubmitOco,
};
use domain::orders::id::{ClientOrderId, Tag};
use domain::orders::oco::{Oco, Target};
use domain::orders::order::{Denial, Sender};
use domain::orders::reason::{Mode, Reason};
use domain::orders::report::{OrderName, ReportSource, Text};
use domain::orders::{Fact, Order, OrderId, Report, TermAndTime, TimeInForce};
use domain::trading::Subject;
use domain::trading::account::AccountMode;
use domain::trading::command::{TradingAction, TradingAnswer};
use domain::trading::{
    BlockCause, Breaker, BreakerTransition, Day, Holder, Ledger, LedgerEntry, LimitKey, MarketPrice, Owner,
    Phase, PositionKey, Revision, TradingBlock,
};
use domain::{
    Action, Answer, BotAction, Cause, Command, Epoch, EpochShare, FeatureLevel, HistoryEvent, Lease, LogTime,
    NodeId, Outcome, Position, Serial, Stamp, State, Tenure,
};
use goldenscript::{ArgumentConsumer, Runner};

use crate::desk::{TestDesk, lease_name, name, token};
use crate::words::{Result, milliseconds, number, seconds, text, time, words};
use crate::{desk_accounting, desk_bots, desk_futures, desk_journal, orders, trading};

scripts! { Script, "tests/desk_log",
    absent_then_shown
    acknowledged_stop_is_kept
    acknowledgement_ends_repeated_cancel
    acknowledgement_hides_no_later_loss
    adjustment_key_counts_once
    adjustment_states_restored_loss
    adjustment_takes_restored_loss
    adopted_list_stays_whole
    adopted_orders_lose_their_lease
    adopted_stop_covers_its_strategy
    adopted_stop_is_lost
    adopted_stop_is_moved
    adoption_is_refused
    adoption_leaves_owners_orders
    adoption_moves_no_fill
    adoption_uncovers_other_strategy
    adoption_under_mass_cancel
    all_stops_takes_futures_stops
    all_stops_takes_over_a_lift
    archive
    assigned
    assigned_sale_is_no_old_fee
    assigned_sale_keeps_its_proceeds
    assigned_sale_keeps_no_profit
    assignment_charges_todays_share
    balances
    batches
    blind_limit_refuses_entries
    blocks
    bot_is_missing
    breaker
    cancels
    change_of_leader
    coins_missing
    configure
    crash_loop
    crashing_bot
    daily_loss
    dead_bot_is_missing
    denied
    direct_breaker
    direct_breaker_needs_evidence
    direct_stop_stays
    disowned_order_is_unclaimed
    doubt_ends_with_its_stop
    doubt_spares_later_purchase
    excess_sales_are_a_problem
    exchange_overrules_bot
    exit_and_shared_position
    exit_and_years_of_fees
    exit_has_allowance
    exit_names_orders_in_its_way
    exit_needs_no_price
    exit_passes_collar
    exit_passes_failed_breaker
    exit_passes_limits
    exits
    exits_exceed_the_position
    exits_keep_failing
    external
    fee_is_priced_outside_desk
    fees_in_third_asset
    finding_in_foreign_asset
    flatten_futures
    flatten_half_open
    flatten_lifts_stop
    flatten_nets_account
    flatten_rest_follows_late_entry
    flatten_retries_rest
    flatten_spot
    flatten_two_symbols
    found_covered_sale
    found_day_offset
    found_full_key_store
    found_gateway_report
    found_overfill
    found_replacement
    full_state_spares_exits
    futures_account
    futures_adopted_stop_triggers
    futures_amendment
    futures_countdown
    futures_dated_stop_is_lost
    futures_ended
    futures_exit_is_made_reducing
    futures_expiry_terms
    futures_external_order_follows_symbol
    futures_external_stops_only_reduce
    futures_failed_stop
    futures_findings
    futures_funding_first
    futures_kept_stop_is_adopted
    futures_liquidation
    futures_mark_price
    futures_new_owner
    futures_reducing
    futures_reversal
    futures_reversal_is_limited
    futures_sides
    futures_stop
    futures_stop_awaits_successor
    futures_stop_ends_with_position
    futures_stop_outlasts_replacement
    futures_stop_without_reduce_only
    futures_stops_stay
    futures_trailing_activation
    futures_trailing_passes_switch
    futures_trailing_stop_is_kept
    futures_trailing_stop_stays
    futures_trailing_terms
    futures_triggered_stop_brings_its_trade
    futures_unknown_stop_is_kept
    futures_unknown_stop_is_not_adopted
    futures_unknown_stop_is_not_given_up
    futures_unseen_exit_is_counted
    futures_wallet
    hand_over
    held_trailing_stop_is_withdrawn
    holds
    inherited_stop_gives_way
    journal_assigns_closed_trades
    journal_assigns_orders
    journal_is_compared_after_restore
    journal_keeps_cost_of_contracts
    journal_opens_at_upgrade
    journal_rows
    journal_suspense
    journal_waits_for_totals
    kept_stop_is_confirmed
    kept_stop_loss
    kept_stops
    keys
    late_sale_by_hand_spares_later_coins
    leases
    ledger_is_renumbered
    ledgers
    lifted_stop_gets_lost
    lifted_stop_is_abandoned
    long_only
    market_price
    mass_cancel
    message_rate
    misnamed_asset
    misnamed_asset_refuses_entries
    narrowest_long_only_decides
    nodes_differ
    oco_counts_once
    oco_is_canceled_whole
    oco_is_held_whole
    oco_is_one_stop
    oco_keys
    oco_leg_is_replaced
    old_fees_are_added_back
    order_by_amount
    order_by_amount_without_price
    orphaned
    oversized_stop_is_kept
    oversized_stop_is_replaced
    oversized_stop_leaves_short_position
    oversized_successor_has_allowance
    passed_stop_stays_lost
    positions
    reference_price
    reinstated_stop_follows_market
    removed_strategy_keeps_stop
    renamed_futures_strategy_keeps_stop
    renamed_spot_strategy_gets_fill
    renamed_spot_strategy_keeps_stop
    renamed_strategy_keeps_its_loss
    replace
    reported_cancel_frees_own_coins
    reported_prices
    reports
    resized_stop_outlasts_mass_cancel
    resolve_fills
    resolve_forgotten
    resolve_quarantined
    resolve_unknown
    restore_ends_flatten
    restore_invents_no_loss
    restore_keeps_final_revision
    restore_refuses_lost_keys
    restore_reports_outgrown_stop
    restore_skips_lost_revisions
    restored
    restored_gain_stays_in_its_day
    restored_loss_counts_for_candidates
    restored_loss_outlasts_holdings
    restored_low_counts_third_fees
    restored_position_lacks_stop
    restored_purchase_can_be_sold
    restored_sale_hides_no_low
    restored_stop_comes_first
    restored_stop_covers_part
    restored_stop_gives_way
    restored_stop_has_any_trader
    restored_stop_is_adopted
    restored_stop_is_kept
    restored_stop_keeps_strategy
    restored_trades_return
    restored_trades_show_the_low
    restored_trailing_stop_hides_no_loss
    restored_trailing_stop_is_a_stop
    restored_trailing_stop_is_successor
    restored_twin_refuses_partial_exit
    restored_twin_refuses_untimed_key
    reused_id_makes_another_order
    reversal_passes_without_stop
    rounded_amounts
    sale_by_hand
    sale_by_hand_casts_doubt
    sale_by_hand_spares_order_in_flight
    sale_is_cut_by_fees
    short_seller_buys_back_its_fees
    short_seller_buys_back_old_fees
    spot_has_no_expiry
    stand_in_covers_added_coins
    stand_in_covers_own_coins
    stand_in_follows_canceled_exit
    stand_in_follows_failed_bot
    stand_in_follows_failed_first_stop
    stand_in_follows_failed_stop
    stand_in_follows_first_stop
    stand_in_follows_late_obstacle
    stand_in_follows_long_lease
    stand_in_follows_lost_quorum
    stand_in_follows_moved_position
    stand_in_follows_new_owner
    stand_in_follows_overtaking_stop
    stand_in_follows_recent_fill
    stand_in_follows_refused_read
    stand_in_follows_refused_stop
    stand_in_follows_renaming
    stand_in_follows_resized_stop
    stand_in_follows_trailing_stop
    stand_in_gives_way_to_replacement
    stand_in_hides_no_failed_exit
    stand_in_is_adopted
    stand_in_is_adopted_before_position
    stand_in_is_adopted_on_futures
    stand_in_is_no_successor
    stand_in_leaves_remainder
    stand_in_leaves_with_position
    stand_in_moves_passed_stop
    stand_in_moves_passed_stop_in_doubt
    stand_in_never_buys_on_spot
    stand_in_obeys_operator
    stand_in_of_unknown_trader
    stand_in_outlasts_all_stops
    stand_in_outlasts_brief_all_stops
    stand_in_outlasts_filled_target
    stand_in_outlasts_flatten
    stand_in_outlasts_given_up_stop
    stand_in_outlasts_its_strategy
    stand_in_outlasts_last_strategy
    stand_in_outlasts_other_stop
    stand_in_respects_partial_cover
    stand_in_sells_before_it_gives_way
    stand_in_spares_later_trade
    stand_in_spares_unactivated_stop
    stand_in_waits_only_briefly
    stand_ins_are_limited
    state_goes_with_order
    stop_fill_keeps_sale_unassigned
    stop_for_part_of_position
    stop_habit_is_learned
    stop_habit_outlasts_resting_exit
    stop_is_lost
    stop_is_lost_with_its_bot
    stop_is_lost_with_its_exit
    stop_is_moved
    stop_is_moved_again
    stop_is_required
    stop_is_resized_under_flatten
    stop_outlasts_assigned_sale
    stop_outlasts_sale_by_hand
    stop_outlasts_unsent_replacement
    stop_passes_kill_switch
    stop_stays_beside_given_up_stop
    stop_stays_under_obstacles
    stop_stays_when_kept
    stop_stays_without_allowance
    stop_with_fills_is_not_moved
    stop_without_assignment_stays
    stranded
    stranded_stop_follows_assigned_sale
    stray_reports
    sums
    suspension_cancels_entries
    suspension_ends_with_restore
    suspension_keeps_doubtful_stops
    suspension_keeps_list
    suspension_loosens_nothing
    switches
    trades_follow_their_quantity
    trading_day
    trailing_stops
    trial_admits_cancel
    trusted_bots
    two_claims
    unclaimed_order
    unclaimed_stop_gives_way
    undated_fills
    unsaved_state
    untrusted_reports
    upgrade_writes_safe_defaults
    wall_time_of_changes
}

/// Wall time at the beginning of the log.
pub(crate) const WALL_MS: i64 = 1_764_500_000_000;

pub(crate) struct Script {
    /// Rebuilt from its image after each command.
    pub(crate) state: State,
    /// Never rebuilt.
    twin: State,
    /// Parses drafts and intents.
    parser: trading::Script,
    at: Position,
    now: LogTime,
    /// Id of each order, by the key with which scripts name it.
    by_key: BTreeMap<String, OrderId>,
    /// Number of keys generated for orders without `key=`.
    keys: u64,
    /// The actions since `multi`.
    queue: Option<Vec<Action>>,
    /// Capacity of the key store, if the script has lowered it. It is in no image.
    key_capacity: Option<usize>,
    is_cleared: bool,
}

impl Default for Script {
    fn default() -> Self {
        let mut script = Self {
            state: State::default(),
            twin: State::default(),
            parser: trading::Script(TestDesk::standard()),
            at: Position { index: 0, offset: 0, term: 1, stamp: None },
            now: LogTime::ZERO,
            by_key: BTreeMap::new(),
            keys: 0,
            queue: None,
            key_capacity: None,
            is_cleared: false,
        };
        for action in [
            script.configuration("desk", None),
            acquire("desk", "bot", 3_600_000),
            Action::Trading(Box::new(TradingAction::RecordReconciled { account: name("main"), term: 1 })),
        ] {
            script.apply(action);
        }
        script
    }
}

impl Runner for Script {
    type Command = goldenscript::Command;

    fn run(&mut self, command: &goldenscript::Command, _: &goldenscript::Context) -> Result<String> {
        let mut args = command.consume_args();
        let output = match command.name.as_str() {
            "at" => {
                self.now = time(args.next_pos().ok_or("at what time?")?)?;
                String::new()
            }
            "term" => {
                self.at.term = number(args.next_pos().ok_or("which term?")?)?;
                String::new()
            }
            "multi" => {
                self.queue = Some(Vec::new());
                String::new()
            }
            "venues" | "kind" | "symbol" | "account" | "strategy" | "twice" | "drop" | "offset" => {
                let what = if command.name == "venues" { "venue" } else { &command.name };
                self.parser.draft(what, &mut args)?;
                String::new()
            }
            "limits" => {
                self.parser.limit(&mut args)?;
                String::new()
            }
            "clear" => {
                self.clear();
                String::new()
            }
            "capacity" => {
                self.key_capacity = Some(next(&mut args)?.parse()?);
                String::new()
            }
            "fill_state" => {
                self.fill_state();
                String::new()
            }
            "show" => self.show(args.next_pos())?,
            _ => self.command(command, &mut args)?,
        };
        args.reject_next()?;
        Ok(output)
    }
}

impl Script {
    /// Parses a command of the log, and applies it or queues it for a transaction. Returns its line of
    /// output.
    fn command(
        &mut self,
        command: &goldenscript::Command,
        args: &mut ArgumentConsumer<'_>,
    ) -> Result<String> {
        // Set the times as a leader would. The wall clock runs with the log time, unless the command has
        // `wall=`.
        let wall_ms = args.take_key("wall").map(str::parse).transpose()?;
        let wall_ms = wall_ms.unwrap_or(WALL_MS + i64::try_from(self.now.as_ns() / 1_000_000)?);
        let mut action = self.action(&command.name, args)?;
        action.resolve_wall_clock(wall_ms);
        // The scripts of earlier levels begin their days themselves.
        if self.state.level() >= domain::level::RISK_RULES || self.is_cleared {
            action.resolve_signing_clock(wall_ms, &|_| None);
        }

        if let Some(queue) = &mut self.queue {
            queue.push(action);
            return Ok(String::new());
        }
        let outcome = self.apply(action.clone());
        Ok(format!("{command} → {}\n", self.in_words(&action, &outcome.answer)?))
    }

    /// Applies an action in its own entry, and compares both states.
    fn apply(&mut self, action: Action) -> Outcome {
        self.at.index += 1;
        self.at.stamp = Some(Stamp { term: self.at.term, time: self.now });
        if let Some(capacity) = self.key_capacity {
            self.state.limit_tombstones_for_test(capacity);
            self.twin.limit_tombstones_for_test(capacity);
        }

        let command = Command::harmless(action);
        pinned_logs::record_with_key_capacity(self.at, &command, self.key_capacity);
        let outcome = self.state.apply(self.at, command.clone());
        assert_eq!(self.twin.apply(self.at, command), outcome);

        // A restart must change nothing, so `state` goes through a snapshot after every entry.
        let image = self.state.image();
        assert_eq!(self.twin.image(), image);
        let rebuilt = State::from_image(image, self.twin.digest()).expect("it is its own digest");
        assert_eq!(rebuilt.desk().exposures, self.twin.desk().exposures);
        assert_eq!(rebuilt.next_end(), self.twin.next_end());
        self.state = rebuilt;
        outcome
    }

    /// Fills the state of the lease `desk` to its limit, in one entry.
    fn fill_state(&mut self) {
        let token = self.lease("desk").expect("the lease is held").token;
        self.at.index += 1;
        for action in desk_bots::filling(token) {
            self.state.apply(self.at, Command::harmless(action.clone()));
            self.twin.apply(self.at, Command::harmless(action));
        }
    }

    /// Removes all accounts, strategies and symbols.
    fn clear(&mut self) {
        let draft = &mut self.parser.0.draft;
        draft.accounts.clear();
        draft.strategies.clear();
        draft.venues[0].symbols.clear();

        self.apply(self.configuration("desk", None));
        self.is_cleared = true;
    }

    /// Returns the action that applies the present draft.
    fn configuration(&self, tag: &str, expected: Option<Revision>) -> Action {
        let draft = self.parser.0.draft.clone();
        let tag = Tag::parse(tag).expect("four characters");
        let audit = audit("ann", "configure", "", "drill");
        Action::Trading(Box::new(TradingAction::Configure { draft, expected, tag, audit }))
    }

    /// Parses the key or the number of an order.
    fn order(&self, args: &mut ArgumentConsumer<'_>) -> Result<OrderId> {
        let word = args.next_pos().ok_or("which order?")?;
        match word.parse() {
            Ok(number) => Ok(OrderId(Serial(number))),
            Err(_) => self.by_key.get(word).copied().ok_or_else(|| format!("no order {word}").into()),
        }
    }

    fn lease(&self, name: &str) -> Option<Lease> {
        self.state.lease(&lease_name(name).key(), self.state.now()).unwrap_or_default()
    }
}

fn acquire(lease: &str, holder: &str, ttl_ms: u64) -> Action {
    Action::Acquire { key: lease_name(lease).key(), holder: text(holder), ttl_ms, take_over: false }
}

/// Returns an adoption on `main` without any orders.
fn adoption_by(strategy: &str) -> Adoption {
    Adoption { account: name("main"), strategy: name(strategy), orders: [].into() }
}

fn audit(actor: &str, action: &str, subject: &str, reason: &str) -> Box<Audit> {
    let [actor, action, subject, reason] = [actor, action, subject, reason].map(str::to_owned);
    Box::new(Audit { wall_ms: 0, actor, action, subject, reason })
}

// Parsing of commands.
impl Script {
    /// Parses a command of the table at the top of this file.
    fn action(&mut self, command: &str, args: &mut ArgumentConsumer<'_>) -> Result<Action> {
        Ok(match command {
            "tick" => Action::Tick,
            "members" => {
                let voters = std::iter::from_fn(|| args.next_pos()).map(|node| Ok(NodeId(number(node)?)));
                Action::Members { voters: voters.collect::<Result<_>>()?, learners: vec![] }
            }
            "checkpoint" => Action::Checkpoint,
            "tenure" => Action::RecordTenure(Box::new(Tenure {
                term: self.at.term,
                node: NodeId(1),
                from: None,
                cause: Cause::Start,
                detected_ms: 0,
                elected_ms: 0,
                applied_ms: 0,
                reconciled_ms: 0,
                active_ms: 0,
                wall_ms: args.take_key("clock").ok_or("what time is it?")?.parse()?,
            })),
            "raise" => {
                let audit = audit("ann", command, "", "all nodes are new");
                Action::RaiseLevel { level: FeatureLevel(next(args)?.parse()?), audit }
            }
            "epoch" => {
                let mut audit = audit("ann", command, "", "recovered");
                audit.wall_ms = args.take_key("ms").map_or(Ok(0), str::parse)?;
                Action::BeginEpoch { after: Epoch::default(), share: EpochShare::ALL, audit }
            }
            "digest" => {
                let node = NodeId(number(next(args)?)?);
                let digest = u128::from_str_radix(next(args)?, 16)?;
                Action::ReportDigest { node, checkpoint: self.state.checkpoint().index, digest }
            }
            "exec" => Action::Transaction { guards: vec![], actions: self.queue.take().ok_or("no multi")? },
            "take" => {
                let (lease, holder) = (next(args)?, next(args)?);
                let ttl_ms = milliseconds(args.take_key("ttl").unwrap_or("3600s"))?;
                acquire(lease, holder, u64::try_from(ttl_ms)?)
            }
            "free" => {
                let key = lease_name(next(args)?).key();
                let holder = text(next(args)?);
                Action::Release { key, holder, token: None, is_failure: args.next_pos() == Some("failed") }
            }
            "buy" | "sell" => {
                let submit = self.submit(command, args)?;
                Action::Order(Box::new(OrderAction::Submit(submit)))
            }
            "oco" => Action::Order(Box::new(OrderAction::SubmitOco(self.oco(args)?))),
            "replace" => {
                let cancel = self.order(args)?;
                let submit = self.submit(next(args)?, args)?;
                Action::Order(Box::new(OrderAction::Replace(Replace { cancel, submit })))
            }
            "cancel" => Action::Order(Box::new(OrderAction::Cancel(self.cancel(args)?))),
            "amend" => Action::Order(Box::new(OrderAction::Amend(self.amend(args)?))),
            "close" => Action::Order(Box::new(OrderAction::Close(desk_futures::close(args)?))),
            "write" | "hand_over" => {
                let present = self.lease("desk").map_or(token(0), |lease| lease.token);
                Action::Bot(Box::new(desk_bots::action(
                    command,
                    args,
                    present,
                    audit("ann", command, "", "drill"),
                )?))
            }
            "vouch" => {
                let order = self.order(args)?;
                let audit = audit("ann", command, &order.to_string(), "checked");
                Action::Bot(Box::new(BotAction::Acknowledge { order, audit }))
            }
            "lift" | "reinstate" => {
                let stop = self.order(args)?;
                let position = self.state.orders().get(stop).ok_or("no such order")?.position_key();
                let lift_for = (command == "lift").then_some(Subject::All);
                Action::Order(Box::new(OrderAction::StopStep(StopStep {
                    stop,
                    position,
                    lift_for,
                    wall_ms: None,
                })))
            }
            "stand_in" => {
                let order = self.order(args)?;
                let mut position = self.state.orders().get(order).ok_or("no such order")?.position_key();
                if let Some(strategy) = args.take_key("strategy") {
                    position.holder = Holder::Strategy(name(strategy));
                }
                Action::Order(Box::new(OrderAction::StandIn(StandIn {
                    position,
                    decision: None,
                    wall_ms: None,
                })))
            }
            "resolve" => {
                let order = self.order(args)?;
                let audit = audit("ann", command, &order.to_string(), "checked");
                Action::Order(Box::new(OrderAction::Resolve { order, audit }))
            }
            "adopt" => {
                let mut adoption = adoption_by(args.take_key("strategy").unwrap_or("mm"));
                while let Some(order) = args.next_pos() {
                    adoption.orders.insert(OrderId(Serial(number(order)?)));
                }
                Action::Order(Box::new(OrderAction::Adopt {
                    adoption,
                    audit: audit("ann", command, "", "moved"),
                }))
            }
            "venue" => Action::Order(Box::new(OrderAction::Report(self.report(ReportSource::Venue, args)?))),
            "bot" => Action::Order(Box::new(OrderAction::Report(self.report(ReportSource::Bot, args)?))),
            "limit" => {
                self.parser.limit(args)?;
                self.configuration("desk", None)
            }
            "configure" => {
                let now = self.state.trading().configuration.revision();
                let expected = args.take_key("expected").map(|which| match which {
                    "now" => now,
                    _ => Revision(!now.0),
                });
                self.configuration(args.take_key("tag").unwrap_or("desk"), expected)
            }
            _ => Action::Trading(Box::new(self.trading(command, args)?)),
        })
    }

    /// Parses an order. Its key is by default the next of `k1`, `k2`, …, and its token the present one of its
    /// lease, or 0 if that is free.
    fn submit(&mut self, side: &str, args: &mut ArgumentConsumer<'_>) -> Result<Submit> {
        let (key, explicit_token) = (args.take_key("key"), args.take_key("token"));
        let hold_ms = args.take_key("hold").map(milliseconds).transpose()?.unwrap_or_default();
        let state = desk_bots::order_state(args)?;
        let mut intent = self.parser.intent(side, args)?;

        self.keys += u64::from(key.is_none());
        intent.key = key.map_or_else(|| name(&format!("k{}", self.keys)), name);
        intent.token = match explicit_token {
            Some(explicit_token) => token(number(explicit_token)?),
            None => self.lease(intent.lease.as_str()).map_or(token(0), |lease| lease.token),
        };
        Ok(Submit { intent, sender: sender(args)?, hold_ms: u64::try_from(hold_ms)?, wall_ms: None, state })
    }

    /// Parses an OCO list: its stop leg like any order, and its target leg from the arguments `target…=`.
    fn oco(&mut self, args: &mut ArgumentConsumer<'_>) -> Result<SubmitOco> {
        let stop = self.submit(next(args)?, args)?;
        let order_type = trading::order_type(args.take_key("target_type").unwrap_or("LIMIT_MAKER"))?;
        let target = Target {
            key: args.take_key("target_key").map_or_else(|| name(&format!("{}.t", stop.intent.key)), name),
            order_type,
            time_in_force: order_type.has_time_in_force().then_some(TimeInForce::Gtc),
            price: args.take_key("target").map(str::parse).transpose()?,
            stop_price: args.take_key("target_stop").map(str::parse).transpose()?,
            trailing_delta_bps: None,
            venue_strategy_id: None,
            venue_strategy_type: None,
        };
        Ok(SubmitOco { stop, target, name: name("list") })
    }

    /// Parses a cancel. It is made under the present token of the lease `desk`, unless `by=`, `lease=` or
    /// `token=` is given.
    fn cancel(&mut self, args: &mut ArgumentConsumer<'_>) -> Result<Cancel> {
        let order = self.order(args)?;
        let by = match args.take_key("by") {
            Some("cluster") => Authority::Cluster,
            Some(actor) => Authority::Operator(audit(actor, "cancel", &order.to_string(), "drill")),
            None => {
                let lease = args.take_key("lease").unwrap_or("desk");
                let token = match args.take_key("token") {
                    Some(given) => token(number(given)?),
                    None => self.lease(lease).map_or(token(0), |lease| lease.token),
                };
                Authority::Lease { lease: lease_name(lease), token }
            }
        };
        Ok(Cancel { order, sender: sender(args)?, by, wall_ms: None })
    }

    /// Parses an amendment: the order, its new quantity and its new price. `same` keeps either.
    fn amend(&self, args: &mut ArgumentConsumer<'_>) -> Result<Amend> {
        let order = self.order(args)?;
        let mut new_value =
            || next(args).and_then(|text| Ok((text != "same").then(|| text.parse()).transpose()?));
        let (quantity, price) = (new_value()?, new_value()?);
        let lease = args.take_key("lease").unwrap_or("desk");
        let token = match args.take_key("token") {
            Some(given) => token(number(given)?),
            None => self.lease(lease).map_or(token(0), |lease| lease.token),
        };
        Ok(Amend {
            order,
            account: name("main"),
            quantity,
            price,
            lease: lease_name(lease),
            token,
            wall_ms: None,
        })
    }

    /// Parses a report about an order, of the venue or of a bot.
    fn report(&self, by: ReportSource, args: &mut ArgumentConsumer<'_>) -> Result<Report> {
        let venue_ms = args.take_key("ms").map(str::parse).transpose()?;
        let venue_order_id: Option<domain::VenueOrderId> = args.take_key("id").map(str::parse).transpose()?;

        // A report can name its order in several ways: see `client=` and `as=` at the top of this file.
        let client = args.take_key("client").map(|text| ClientOrderId::parse(text).ok_or("not one of ours"));
        let order = match (client.transpose()?, args.take_key("as")) {
            (Some(client), _) => OrderName::Client(client),
            (None, Some("venue")) => OrderName::Venue(venue_order_id.clone().ok_or("which id?")?),
            (None, Some("client")) => {
                let id = self.order(args)?;
                let row = self.state.orders().get(id).ok_or("it is not there")?;
                OrderName::Client(self.state.desk().client_order_id(row).ok_or("it has no client order id")?)
            }
            (None, _) => OrderName::Id(self.order(args)?),
        };

        let client_id = args.take_key("name").map(name);
        let created_ms = args.take_key("created").map(str::parse).transpose()?;
        let terms = args.take_key("terms").map(orders::terms).transpose()?;
        let account = name(args.take_key("account").unwrap_or("main"));
        let symbol = name(args.take_key("symbol").unwrap_or("BTCUSDT"));
        let mut fact = orders::fact(args, venue_order_id.as_ref())?;
        if let Fact::Trades(trades) = &mut fact {
            trades.iter_mut().for_each(|(_, fill)| fill.venue_ms = venue_ms);
        }
        Ok(Report {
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
        })
    }

    /// Parses a command on the trading records. Passes those that it does not know to `desk_accounting.rs`.
    fn trading(&self, command: &str, args: &mut ArgumentConsumer<'_>) -> Result<TradingAction> {
        let audit = audit("ann", command, "", args.take_key("reason").unwrap_or("drill"));
        Ok(match command {
            "kill" | "unkill" => {
                let subject = trading::subject(args)?;
                TradingAction::SetKillSwitch { subject, engaged: command == "kill", audit }
            }
            "mode" => {
                let subject = trading::subject(args)?;
                let word = next(args)?;
                let mode = Mode::ALL.into_iter().find(|mode| mode.as_str() == word).ok_or("no mode")?;
                TradingAction::SetMode { subject, mode, audit }
            }
            "breaker" => {
                let venue = name(next(args)?);
                TradingAction::SetBreaker { venue, forced_open: next(args)? == "open", audit }
            }
            // turn VENUE PHASE [pause=MS] [after=SERIAL]: by default after the last turn.
            "turn" => {
                let venue = name(next(args)?);
                let word = next(args)?;
                let phase = Phase::ALL.into_iter().find(|phase| phase.as_str() == word).ok_or("no phase")?;
                let pause_ms = args.take_key("pause").map(number).transpose()?.unwrap_or_default();
                let openings = args.take_key("openings").map_or(Ok(1), str::parse)?;
                let last = self
                    .state
                    .trading()
                    .controls()
                    .breaker(&venue)
                    .map_or(Serial(0), |breaker| breaker.note.serial);
                let expected = args.take_key("after").map(number).transpose()?.map_or(last, Serial);
                TradingAction::TurnBreaker {
                    venue,
                    expected,
                    turn: BreakerTransition { phase, pause_ms, openings },
                    audit,
                }
            }
            "learn" => {
                let account = name(next(args)?);
                let entry = match next(args)? {
                    "number" => LedgerEntry::Number(name(next(args)?)),
                    "renumber" => {
                        LedgerEntry::Renumber { former: name(next(args)?), number: name(next(args)?) }
                    }
                    "read" => LedgerEntry::ReadTo { symbol: name(next(args)?), cursor: name(next(args)?) },
                    other => return Err(format!("unknown argument: {other}").into()),
                };
                TradingAction::RecordLedger { account, entry }
            }
            "price" => {
                let (venue, symbol, price) = (name(next(args)?), name(next(args)?), next(args)?.parse()?);
                let venue_ms = args.take_key("ms").map(str::parse).transpose()?.unwrap_or(WALL_MS);
                TradingAction::RecordPrice { venue, symbol, price: MarketPrice { price, venue_ms } }
            }
            "reads" => {
                let account = name(next(args)?);
                TradingAction::RecordReads { account, failure: args.take_key("failure").map(Text::new) }
            }
            "reconcile" => {
                let account = name(next(args)?);
                let term = args.take_key("term").map(number).transpose()?.unwrap_or(self.at.term);
                TradingAction::RecordReconciled { account, term }
            }
            "closure" => {
                let (account, word) = (name(next(args)?), next(args)?);
                let cause = BlockCause::ALL.into_iter().find(|cause| cause.as_str() == word);
                let block = cause.map(|cause| TradingBlock::new(cause, "detail"));
                let term = args.take_key("term").map(number).transpose()?.unwrap_or(self.at.term);
                TradingAction::SetBlock { account, symbol: args.take_key("symbol").map(name), block, term }
            }
            "roll" => TradingAction::RollDay(Day(next(args)?.parse()?)),
            "journal" => desk_journal::action(&self.state, args, audit)?,
            other => desk_accounting::action(other, args, audit)?,
        })
    }
}

/// Returns the next positional argument.
pub(crate) fn next<'a>(args: &mut ArgumentConsumer<'a>) -> Result<&'a str> {
    args.next_pos().ok_or_else(|| "an argument is missing".into())
}

/// Parses `mode=`: the cluster sends the orders of a gateway account, and the bot those of a direct one.
fn sender(args: &mut ArgumentConsumer<'_>) -> Result<Sender> {
    Ok(match trading::account_mode(args)? {
        AccountMode::Gateway => Sender::Cluster,
        AccountMode::Direct => Sender::Bot,
    })
}

// Printing of results.
impl Script {
    /// Formats the answer to an action for the golden file.
    fn in_words(&mut self, action: &Action, answer: &Answer) -> Result<String> {
        Ok(match (action, answer) {
            (Action::Order(action), Answer::Order(answer)) => match &**action {
                OrderAction::Adopt { adoption, .. } => {
                    format!(
                        "refused: {}",
                        adoption::obstacle_to_adoption(self.state.desk(), adoption).ok_or("no obstacle")?
                    )
                }
                _ => self.describe_order_answer(action, answer) + &self.advice(action, answer),
            },
            (_, Answer::Trading(answer)) => match &**answer {
                TradingAnswer::Configured { changes, revision: _ } => {
                    format!("configured, {changes} changes")
                }
                TradingAnswer::Misconfigured { problems } => {
                    problems.iter().fold("misconfigured".to_owned(), |all, it| format!("{all}\n    ! {it}"))
                }
                TradingAnswer::Switched(switched) => format!("{switched:?}").to_lowercase(),
                TradingAnswer::Unknown => "unknown".to_owned(),
                TradingAnswer::Stale => "stale".to_owned(),
                TradingAnswer::Unexplained => "unexplained".to_owned(),
            },
            (Action::Transaction { actions, .. }, Answer::All(answers)) => {
                let mut lines = "done".to_owned();
                for (action, answer) in actions.iter().zip(answers) {
                    write!(lines, "\n  {}", self.in_words(action, answer)?)?;
                }
                lines
            }
            (_, Answer::Lease { granted, lease }) => {
                let held = lease.as_ref().map_or("free".to_owned(), |lease| {
                    format!("{} holds it under token {}", words(&lease.holder), lease.token)
                });
                format!("{}, {held}", if *granted { "done" } else { "not done" })
            }
            (_, answer) => format!("{answer:?}").to_lowercase(),
        })
    }

    /// Formats the answer to a command on an order. Also records the key of a new order, so that later
    /// commands can name it.
    fn describe_order_answer(&mut self, action: &OrderAction, answer: &OrderAnswer) -> String {
        let submitted = action.submit().map(|submit| submit.intent.key.to_string());
        let known = match answer {
            OrderAnswer::Authorized { order, .. }
            | OrderAnswer::Held { order, .. }
            | OrderAnswer::Replacing { order, .. }
            | OrderAnswer::Reported { order } => Some(*order),
            _ => None,
        };
        if let (Some(key), Some(order)) = (submitted, known) {
            self.by_key.insert(key, order);
        }
        if let (OrderAction::SubmitOco(list), Some(stop)) = (action, known) {
            self.by_key.insert(list.target.key.to_string(), Oco { stop }.target());
        }

        let with_reasons = |what: String, reasons: &[Reason]| {
            let line = |reason: &Reason| format!("\n    {}: {reason}", reason.code());
            reasons.iter().map(line).fold(what, |all, line| all + &line)
        };
        let signed = |signing: &domain::orders::command::Signing| {
            let client = signing.client_order_id.map_or("no client order id".to_owned(), |id| id.to_string());
            format!("{client}, {} ms from {}", signing.window_ms, signing.wall_ms)
        };

        match answer {
            OrderAnswer::Authorized { order, signing } => {
                format!("order {order} is authorized: {}", signed(signing))
            }
            OrderAnswer::Held { order, reasons } => with_reasons(format!("order {order} is held"), reasons),
            OrderAnswer::Existing { order } => format!("existing order {order}"),
            OrderAnswer::Canceling { order, attempt, signing } => {
                format!("cancel {attempt} of order {order} is authorized: {}", signed(signing))
            }
            OrderAnswer::Amending { order, attempt, signing } => {
                format!("amendment {attempt} of order {order} is authorized: {}", signed(signing))
            }
            OrderAnswer::Withdrawn { order } => format!("order {order} is withdrawn"),
            OrderAnswer::Replacing { canceled, order, signing } => {
                format!("order {order} is authorized to replace {canceled}: {}", signed(signing))
            }
            OrderAnswer::Denied { order, reasons } => {
                with_reasons(format!("order {order} is denied"), reasons)
            }
            OrderAnswer::Refused { reasons } => with_reasons("refused".to_owned(), reasons),
            OrderAnswer::Reported { order } => self.state.orders().get(*order).map_or_else(
                || format!("order {order}, archived"),
                |row| format!("order {order}: {}", self.summary(row)),
            ),
        }
    }

    /// Formats the advice for a refused or denied order, one line each; empty for any other answer.
    fn advice(&self, action: &OrderAction, answer: &OrderAnswer) -> String {
        let (intent, replaced) = match action {
            OrderAction::Submit(submit) => (&submit.intent, None),
            OrderAction::Replace(Replace { cancel, submit }) => (&submit.intent, Some(*cancel)),
            _ => return String::new(),
        };
        let (OrderAnswer::Denied { reasons, .. } | OrderAnswer::Refused { reasons }) = answer else {
            return String::new();
        };
        status::advice(self.state.desk(), intent, replaced, reasons)
            .iter()
            .fold(String::new(), |all, advice| format!("{all}\n    ({advice})"))
    }

    /// Formats an order in one line: status, fills, flags and contradictions.
    fn summary(&self, order: &Order) -> String {
        let evidence = order.evidence();
        let quantity = order.quantity(&evidence).map_or("?".to_owned(), |quantity| quantity.to_string());
        let status = order.status(TermAndTime { term: self.at.term, now: self.state.now() });
        let mut text = format!("{status}, filled {} of {quantity}", order.filled_quantity());
        order.flags().words().for_each(|word| text += &format!(", {word}"));
        if let Some((strategy, former_id)) = order.strategy().zip(order.former_id()) {
            text += &format!(", adopted by {strategy} as {former_id}");
        }
        for why in order.contradictions() {
            text += &format!(", {}", why.as_str());
        }
        text + if order.settled_at.is_some() { ", settled" } else { "" }
    }

    /// Returns the output of `show WHAT`, or without `what` the list of orders.
    fn show(&self, what: Option<&str>) -> Result<String> {
        let mut lines: Vec<String> = Vec::new();
        match what {
            None => {
                for order in self.state.orders().iter() {
                    let key = order.intent().map_or("external", |intent| intent.key.as_str());
                    lines.push(format!("order {} {key}: {}", order.id, self.summary(order)));
                }
            }
            Some("changes") => {
                for order in self.state.orders().iter() {
                    let (at, wall_ms) = (seconds(order.updated_at), order.updated_ms);
                    lines.push(format!("order {} changed at {at}, wall time {wall_ms:?}", order.id));
                }
            }
            Some("counters") => {
                let shown = trading::Script(TestDesk {
                    trading: self.state.trading().clone(),
                    ..TestDesk::default()
                });
                lines.push(shown.show()?);
            }
            Some("adoption" | "late_adoption") => {
                let mut adoption = adoption_by("mm");
                let left_out = adoption::select_for_adoption(self.state.desk(), &mut adoption, None);
                if what == Some("late_adoption") {
                    let stops = self.state.orders().iter().filter(|order| order.venue_stop_id().is_some());
                    adoption.orders = stops.map(|stop| stop.id).collect();
                    adoption::add_filled_orders(self.state.desk(), &mut adoption);
                }
                lines.push(format!(
                    "orders [{}]",
                    Vec::from_iter(adoption.orders.iter().map(ToString::to_string)).join(", ")
                ));

                // The warnings are those of an operator who names the rest too.
                lines.extend(left_out.doubtful.iter().map(|order| format!("order {order} must be named")));
                adoption.orders.extend(left_out.doubtful);
                lines.extend(
                    adoption::adoption_warnings(self.state.desk(), &adoption)
                        .iter()
                        .map(|warning| format!("! {warning}")),
                );
            }
            Some("state") => lines = desk_bots::state_lines(&self.state),
            Some("bots") => lines = desk_bots::bot_lines(&self.state),
            Some("gate") => self.gate(&mut lines),
            Some("open") => self.open(&mut lines),
            Some("history") => {
                // Without the first configuration, which is the same in each script.
                lines.extend(self.state.history().tail().iter().skip(1).map(|record| {
                    let (serial, at) = (record.serial, seconds(record.time));
                    format!(
                        "serial {serial}, term {}, at {at}: {}",
                        record.term,
                        self.recorded(&record.event)
                    )
                }));
            }
            Some("keys") => {
                for ((strategy, key), tombstone) in self.state.image().tombstones {
                    let until =
                        tombstone.until.map_or("forever".to_owned(), |at| format!("until {}", seconds(at)));
                    lines.push(format!(
                        "{key} of {strategy}: order {}, filled {}, {until}",
                        tombstone.order, tombstone.filled
                    ));
                }
            }
            Some("ledgers") => {
                for (account, Ledger { number, read_to }) in &self.state.trading().books().ledgers().0 {
                    lines.push(format!("{account}: number {number:?}, read to {read_to:?}"));
                }
            }
            Some("switches") => {
                let switches = self.state.trading().controls().switches();
                for (subject, note) in &switches.kills {
                    lines.push(format!("{subject} is killed by {}: {}", note.actor, note.reason));
                }
                for (subject, (mode, note)) in &switches.modes {
                    lines.push(format!("{subject} is {mode} by {}: {}", note.actor, note.reason));
                }
                for (venue, note) in &switches.breakers {
                    lines.push(format!("{venue} is open by {}: {}", note.actor, note.reason));
                }
                for (venue, Breaker { phase, until, trials, .. }) in
                    self.state.trading().controls().breakers()
                {
                    let (phase, until) = (phase.as_str(), seconds(*until));
                    lines.push(format!("{venue} is {phase} until {until}, trials {trials}"));
                }
                for (account, breaker) in &self.state.trading().to_records().direct_breakers {
                    let (phase, until) = (breaker.phase.as_str(), seconds(breaker.until));
                    lines.push(format!("{account} is {phase} until {until}, failures {}", breaker.failures));
                }
            }
            Some(other) => {
                lines = desk_accounting::show(
                    &self.state,
                    other,
                    WALL_MS + i64::try_from(self.now.as_ns() / 1_000_000)?,
                )?
            }
        }
        Ok(if lines.is_empty() { "nothing".to_owned() } else { lines.join("\n") })
    }

    /// Prints the reasons against each order and each amendment that the cluster has yet to send.
    fn gate(&self, lines: &mut Vec<String>) {
        let present = TermAndTime { term: self.at.term, now: self.state.now() };
        for order in self.state.orders().iter().filter(|order| order.is_open()) {
            let reasons = match order.pending_amendment() {
                Some(_) => requests::reasons_against_amending(self.state.desk(), order, present),
                None if order.venue.is_alive() => continue,
                None => requests::reasons_against_sending(self.state.desk(), order, present),
            };
            let codes: Vec<&str> = reasons.iter().map(Reason::code).collect();
            lines.push(format!("order {}: [{}]", order.id, codes.join(", ")));
        }
    }

    /// Prints the sums of the open orders: of the account `main`, of the strategy `mm`, and of those placed
    /// by hand.
    fn open(&self, lines: &mut Vec<String>) {
        let exposures = self.state.desk().exposures;
        for owner in [Owner::Account(name("main")), Owner::Strategy(name("mm"))] {
            let key = LimitKey { owner, symbol: None };
            let open = exposures.open(&key);
            let notional = exposures.notional(&key, &name("USDT"));
            let (scope, orders) = (key.scope(), open.orders);
            lines.push(format!(
                "{scope}: {orders} orders, buy {}, sell {}, {notional} USDT",
                open.buy, open.sell
            ));
        }
        let by_hand = PositionKey {
            account: name("main"),
            symbol: name("BTCUSDT"),
            holder: Holder::ByHand,
            position_side: PositionSide::Both,
        };
        let external = exposures.own(&by_hand);
        lines.push(format!(
            "external: {} orders, buy {}, sell {}",
            external.orders, external.buy, external.sell
        ));
    }

    /// Formats a record of the history in one line.
    fn recorded(&self, what: &HistoryEvent) -> String {
        match what {
            HistoryEvent::Audit(Audit { actor, action, subject, reason, .. }) => {
                let subject = subject.replace('\n', " | ");
                format!("{actor} did {action} to [{subject}], because {reason}")
            }
            HistoryEvent::Journal(entries) => format!("{} journal entries", entries.len()),
            HistoryEvent::Order(order) => {
                let why = match &order.denial {
                    Some(Denial::Refused(reasons)) => {
                        let codes: Vec<&str> = reasons.iter().map(Reason::code).collect();
                        format!(", denied for {}", codes.join(", "))
                    }
                    Some(Denial::Withdrawn) => ", withdrawn".to_owned(),
                    Some(Denial::Expired) => ", hold expired".to_owned(),
                    None => String::new(),
                };
                format!("order {}: {}{why}", order.id, self.summary(order))
            }
        }
    }
}
