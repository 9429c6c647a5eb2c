//! Commands of the scripts in `tests/desk_log` on positions, balances and mass cancels.
//!
//! | command | meaning |
//! |---|---|
//! | `adjust Q [to=STRATEGY] [from=by_hand\|restored] [price=P]` | moves a quantity of BTCUSDT on `main`, or with `symbol=S` and `account=A` of another position |
//! | `balance opening ASSET AMOUNT [provisional]`, `balance confirmed`, `balance transfer ASSET AMOUNT MS` | records a fact about `main` |
//! | `balance difference ASSET [EXPECTED ACTUAL]`, `accept ID` | opens or ends a finding, accepts it |
//! | `empty SCOPE [NAME] [keep_stops\|all_stops\|flatten]`, `stage SCOPE [NAME] STAGE` | engages a kill switch that cancels, records its stage |
//! | `acknowledge` | accepts that `mm` has lost its stop in BTCUSDT |
//! | `gaps [unpriced=SYMBOL] [misnamed=SYMBOL]`, `reading SYMBOL PRICE`, `loss AMOUNT DAY` | records the gaps of `sim`, a reading of its prices, a loss of `mm` |
//! | `day N` | sets the trading day as an operator |
//! | `show positions\|cover\|balances\|cancels\|repetitions\|overtaken\|orphans\|problems\|day\|lows` | prints the records |

use domain::desk::protection::{Cover, LostStop};
use domain::desk::status::{self, RiskProblem, Stranded};
use domain::desk::{books, kill_switch, requests};
use domain::orders::{PositionSide, TermAndTime};
use domain::trading::balance::{BalanceEntry, Difference, Transfer};
use domain::trading::command::{Adjustment, TradingAction};
use domain::trading::counters::NotionalKey;
use domain::trading::journal::lows;
use domain::trading::mass_cancel::Stage;
use domain::trading::position::Position;
use domain::trading::reconciled::Gaps;
use domain::trading::suspension::Severity;
use domain::trading::{Day, LimitKey, Owner, PositionKey, Total, Unassigned};
use domain::{Audit, Decimal, Serial, State};
use goldenscript::ArgumentConsumer;

use crate::desk::{intent, name};
use crate::desk_log::next;
use crate::words::Result;
use crate::{desk_futures, desk_journal, trading};

/// Parses a command of the table above. Passes any other to `desk_futures.rs`.
pub(crate) fn action(
    command: &str,
    args: &mut ArgumentConsumer<'_>,
    audit: Box<Audit>,
) -> Result<TradingAction> {
    Ok(match command {
        "adjust" => {
            let holder = |word| if word == "restored" { Unassigned::Restored } else { Unassigned::ByHand };
            let adjustment = Adjustment {
                account: name(args.take_key("account").unwrap_or("main")),
                symbol: name(args.take_key("symbol").unwrap_or("BTCUSDT")),
                quantity: next(args)?.parse()?,
                from: args.take_key("from").map(holder),
                to: args.take_key("to").map(name),
                price: args.take_key("price").map(str::parse).transpose()?,
                position_side: desk_futures::position_side(args.take_key("side").unwrap_or("BOTH"))?,
            };
            TradingAction::AdjustPosition { adjustment, key: args.take_key("key").map(name), audit }
        }
        "balance" => TradingAction::RecordBalance { account: name("main"), entry: balance_entry(args)? },
        "accept" => TradingAction::AcceptFinding { id: Serial(next(args)?.parse()?), audit },
        "empty" => {
            let subject = trading::subject(args)?;
            let option = args.next_pos();
            let (keep_stops, flatten) = (option == Some("keep_stops"), option == Some("flatten"));
            TradingAction::KillAndCancel {
                subject,
                keep_stops,
                all_stops: option == Some("all_stops"),
                flatten,
                audit,
            }
        }
        "suspend" => {
            let subject = trading::subject(args)?;
            let severity = match args.next_pos() {
                Some("freeze") => Severity::Freeze,
                Some("flatten") => Severity::Flatten,
                _ => Severity::Entries,
            };
            TradingAction::Suspend { subject, severity, audit }
        }
        "resume" => TradingAction::Resume { subject: trading::subject(args)?, audit },
        "acknowledge" => TradingAction::AcknowledgeLostStop { position: PositionKey::of(&intent()), audit },
        "gaps" => {
            let mut symbols = |key| args.take_key(key).map(name).into_iter().collect();
            let gaps = Gaps { unpriced: symbols("unpriced"), misnamed: symbols("misnamed") };
            TradingAction::RecordGaps { venue: name("sim"), gaps, term: 1 }
        }
        "reading" => {
            let prices = [(name(next(args)?), next(args)?.parse()?)].into();
            TradingAction::RecordPrices { venue: name("sim"), venue_ms: 1_764_500_000_000, prices }
        }
        "loss" => {
            let limit = LimitKey { owner: Owner::Strategy(name("mm")), symbol: None };
            let loss = next(args)?.parse::<Decimal>()?.into();
            TradingAction::RecordLoss {
                key: NotionalKey { limit, quote: name("USDT") },
                day: Day(next(args)?.parse()?),
                loss,
            }
        }
        "day" => TradingAction::SetDay { day: Day(next(args)?.parse()?), audit },
        "stage" => {
            let (subject, word) = (trading::subject(args)?, next(args)?);
            let stage = Stage::ALL.into_iter().find(|stage| stage.as_str() == word).ok_or("no stage")?;
            TradingAction::AdvanceMassCancel { subject, stage, audit }
        }
        other => desk_futures::action(other, args, audit)?,
    })
}

/// Parses the arguments of the command `balance`.
fn balance_entry(args: &mut ArgumentConsumer<'_>) -> Result<BalanceEntry> {
    let total = |text: &str| text.parse::<Decimal>().map(Total::from);
    Ok(match next(args)? {
        "opening" => BalanceEntry::Opening {
            opened_ms: 1000,
            assets: [(name(next(args)?), total(next(args)?)?)].into(),
            is_provisional: args.next_pos().is_some(),
        },
        "confirmed" => BalanceEntry::Confirmed,
        "transfer" => BalanceEntry::Transfer(Transfer {
            asset: name(next(args)?),
            amount: total(next(args)?)?,
            venue_ms: next(args)?.parse()?,
        }),
        "difference" => {
            let asset = name(next(args)?);
            let Some(expected) = args.next_pos() else { return Ok(BalanceEntry::Difference(asset, None)) };
            let difference =
                Difference { expected: total(expected)?, actual: total(next(args)?)?, since_ms: 2000 };
            BalanceEntry::Difference(asset, Some(difference))
        }
        other => return Err(format!("unknown argument: {other}").into()),
    })
}

/// Returns the lines of `show WHAT`. `wall_ms` is the present time, on which some problems depend.
pub(crate) fn show(state: &State, what: &str, wall_ms: i64) -> Result<Vec<String>> {
    let mut lines = Vec::new();
    match what {
        "cover" => {
            lines.extend(state.desk().risk().positions(|_, _| true).iter().map(|row| cover(state, row)))
        }
        "positions" => lines.extend(state.desk().risk().positions(|_, _| true).iter().map(position)),
        "balances" => {
            for balances in state.trading().books().balances().values() {
                lines.extend(
                    balances.assets.iter().map(|(asset, balance)| format!("{asset}: {}", balance.expected())),
                );
                for (asset, balance) in
                    balances.assets.iter().filter(|(_, balance)| balance.unrounded_fills > 0)
                {
                    lines.push(format!("{asset} may differ by {}", balance.tolerance()));
                }
                for (asset, finding) in &balances.findings {
                    lines.push(format!("finding {}: {} {asset}", finding.id, finding.difference.amount()));
                }
            }
        }
        "lows" => {
            let entries = Vec::from_iter(desk_journal::entries(state).map(|(_, entry)| entry.clone()));
            let losses = lows::restored_losses(state.trading(), &entries).into_iter();
            let of_owners = losses.filter(|(key, _)| key.limit.symbol.is_none());
            lines.extend(of_owners.map(|(key, loss)| format!("{}: greatest loss {loss}", key.limit)));
        }
        "journal" => lines = desk_journal::rows(state),
        "statement" => lines = desk_journal::statement(state, None),
        "agreement" => lines.extend(desk_journal::agreement(state)),
        "first_revision" => lines = desk_journal::statement(state, Some(1)),
        "problems" => lines.extend(status::risk_problems(state.desk(), wall_ms).iter().map(problem)),
        "unresolved" => {
            let accounts = status::gateway_accounts(state.desk(), TermAndTime { term: 1, now: state.now() });
            lines.extend(accounts.iter().map(|account| format!("{}: {}", account.id, account.unresolved)));
        }
        "day" => {
            lines.push(format!("day {}", state.trading().figures().day().0));
            for (key, day) in
                state.trading().figures().day_profits().iter().filter(|(key, _)| key.limit.symbol.is_none())
            {
                lines.push(format!("{}: profit {}, greatest loss {}", key.limit, day.now, day.loss()));
            }
        }
        "orphans" => {
            let orphans = state.orders().iter().filter(|order| books::is_orphaned(state.desk(), order));
            lines.extend(orphans.map(|order| format!("order {}", order.id)));
        }
        "repetitions" => {
            let present = TermAndTime { term: 1, now: state.now() };
            for order in state.orders().pending(&name("main")).filter(|it| state.desk().has_firm_cancel(it)) {
                let repetition = requests::cancel_repetition(state.desk(), order, present);
                let is_repeated = repetition != requests::CancelRepetition::Deferred;
                lines.push(format!("the cancel of {} is repeated: {is_repeated}", order.id));
            }
        }
        "overtaken" => {
            for sale in state.orders().iter().filter(|order| order.is_open()) {
                let stop = kill_switch::stop_that_sold_first(state.desk(), sale, None);
                lines.extend(stop.map(|stop| format!("stop {stop} has sold coins of order {}", sale.id)));
            }
        }
        "entries" => {
            let entries = kill_switch::suspended_entries(state.desk());
            lines.push(format!(
                "to cancel: [{}]",
                Vec::from_iter(entries.map(|it| it.id.to_string())).join(", ")
            ));
        }
        "cancels" => {
            for (subject, mass_cancel) in state.trading().controls().mass_cancels() {
                let open: Vec<_> = mass_cancel.open.values().flatten().map(ToString::to_string).collect();
                let counts = format!(
                    "{} canceled, {} filled, {} never placed",
                    mass_cancel.canceled, mass_cancel.filled, mass_cancel.never_placed
                );
                lines.push(format!(
                    "{subject} is {}: open [{}], {counts}",
                    mass_cancel.stage.as_str(),
                    open.join(", ")
                ));
                if !mass_cancel.kept_stops.is_empty() || mass_cancel.canceled_stops > 0 {
                    let kept: Vec<_> = mass_cancel.kept_stops.iter().map(ToString::to_string).collect();
                    lines.push(format!(
                        "stops: kept [{}], {} to cancel",
                        kept.join(", "),
                        mass_cancel.canceled_stops
                    ));
                }
                lines.extend(desk_futures::flatten_lines(mass_cancel));
            }
        }
        other => lines = desk_futures::show(state, other)?,
    }
    Ok(lines)
}

/// Formats a position in one line, without the amounts that are zero.
fn position(row: &Position) -> String {
    let holder = row.strategy.as_ref().map_or(row.account.as_str(), |id| id.as_str());
    let mut parts = vec![format!("{holder}: {} {}", row.quantity, row.symbol)];
    parts.extend((row.position_side != PositionSide::Both).then(|| row.position_side.to_string()));

    let amounts = [
        ("income", row.income),
        ("by hand", row.by_hand),
        ("restored", row.restored),
        ("buying", row.open.buy),
        ("selling", row.open.sell),
    ];
    parts.extend(
        amounts
            .iter()
            .filter(|(_, amount)| !amount.is_zero())
            .map(|(what, amount)| format!("{what} {amount}")),
    );

    parts.extend(row.fees.iter().map(|(asset, fee)| format!("fee {fee} {asset}")));
    parts.extend(
        row.value.map(|value| format!("cost {}, profit {} at {}", value.cost, value.profit, value.price)),
    );
    parts.extend(
        row.limits.iter().map(|usage| format!("{} {} of {}", usage.limit, usage.used, usage.allowed)),
    );
    parts.join(", ")
}

/// Formats how much of a position its confirmed stops would close, and at which stop price.
fn cover(state: &State, row: &Position) -> String {
    let Cover { quantity, uncovered, stop_price } = Cover::of_row(state.desk(), row);
    let holder = row.strategy.as_ref().map_or(row.account.as_str(), |strategy| strategy.as_str());
    let stop = stop_price.map(|price| format!(" at {price}")).unwrap_or_default();
    format!("{holder}: {quantity} covered{stop}, {uncovered} not")
}

/// Formats a problem in one line, for `show problems`.
fn problem(problem: &RiskProblem) -> String {
    match problem {
        RiskProblem::ExitRefused { limit, limits, .. } => format!("exit refused by {limit} of {limits}"),
        RiskProblem::PriceIgnored { price, .. } => {
            format!("price {} ignored for {}", price.reported, price.exchange)
        }
        RiskProblem::ExcessSales { .. } => "sales exceed the position".into(),
        RiskProblem::ExitsFailing { cause, .. } => format!("exits fail: {cause}"),
        RiskProblem::StopLost { cause: LostStop::Ended(order, end), .. } => {
            format!("stop {order} lost: {end:?}")
        }
        RiskProblem::StopLost { cause: LostStop::Passed(order), .. } => format!("stop {order} passed"),
        RiskProblem::StopTooLarge { order, .. } => format!("stop {order} too large"),
        RiskProblem::StopLost { cause: LostStop::Unknown, .. } => "stop unknown since the restore".into(),
        RiskProblem::StopLost { cause: LostStop::Owed, .. } => "stand-in stop missing".into(),
        RiskProblem::StopLost { cause: LostStop::Missing, .. } => "required stop missing".into(),
        RiskProblem::StopLost { cause: LostStop::Abandoned(order), .. } => format!("stop {order} canceled"),
        RiskProblem::StopLost { cause: LostStop::Failed(order), .. }
        | RiskProblem::EntryStopFailed { order, .. } => format!("stop {order} failed"),
        RiskProblem::NearLiquidation {
            position_side, mark_price, liquidation_price, distance_bps, ..
        } => {
            format!(
                "{position_side} is {distance_bps} bps from liquidation: {mark_price} to {liquidation_price}"
            )
        }
        RiskProblem::Restricted { block, .. } => block.to_string(),
        RiskProblem::Unassigned { quantity, .. } => format!("{quantity} by hand is unassigned"),
        RiskProblem::CoinsMissing { asset, positions, balance, .. } => {
            format!("long {positions} {asset}, balance {balance}")
        }
        RiskProblem::Stranded(Stranded { missing, quantity, open_orders, .. }) => {
            format!("{quantity} and {open_orders} orders stranded by their {missing}")
        }
        RiskProblem::DayAhead { day, today } => format!("day {} is ahead of {}", day.0, today.0),
        RiskProblem::FeesLeftOut { asset, amount, .. } => format!("{amount} {asset} of fees left out"),
    }
}
