//! Commands of the scripts in `tests/desk_log` on futures accounts and on closing positions. All concern
//! `main`, and BTCUSDT unless they have `symbol=S`.
//!
//! | command | meaning |
//! |---|---|
//! | `account main futures=hedge\|one-way [leverage=N] [countdown=MS]` | makes it a futures account in the draft |
//! | `buy … LONG\|SHORT`, `… close`, `… mark` | names the position side, closes the position, triggers at the mark price |
//! | `amend KEY QUANTITY PRICE [lease=L] [token=N]` | requests an amendment |
//! | `venue KEY activated\|triggered\|ended\|failed WHY\|forced CAUSE\|amended SERIAL yes\|no\|unknown` | reports a fact; `terms=SELL/1:LONG` has a position side, a trade `profit=P` |
//! | `futures opening [SIDE QUANTITY ENTRY MARK]`, `futures difference SIDE [EXPECTED ACTUAL]` | records positions at the venue |
//! | `futures income ID KIND AMOUNT MS`, `futures read MS`, `futures lost` | records income, its end, and lost trades |
//! | `futures settings [TEXT]`, `futures margin SIDE MARK LIQUIDATION` | records a differing setting (`symbol=none`: of the account), and margin figures |
//! | `close buy\|sell QUANTITY [side=SIDE] [round=N] [strategy=S] [scope=NAME]` | requests a closing order, by default for `mm` |
//! | `flattened [SIDE QUANTITY] [scope=NAME]` | ends the flatten of `main`, with a residual |
//! | `show findings` | prints the findings of symbols |

use domain::limits::LIQUIDATION_DISTANCE_BPS_DEFAULT;
use domain::orders::amendment::AmendOutcome;
use domain::orders::command::Close;
use domain::orders::external::ForcedCause;
use domain::orders::report::Text;
use domain::orders::{Fact, PositionSide, Side};
use domain::trading::account::Account;
use domain::trading::balance::Difference;
use domain::trading::command::TradingAction;
use domain::trading::flatten::{Residual, ResidualKind};
use domain::trading::futures::PositionName;
use domain::trading::futures::books::{FuturesEntry, PositionDifference, ShownPosition};
use domain::trading::futures::income::{Income, IncomeKind};
use domain::trading::futures::margin::{Margins, PositionMargin};
use domain::trading::futures::settings::{FuturesSettings, MarginSettings, MarginType, PositionMode};
use domain::trading::mass_cancel::MassCancel;
use domain::trading::{Holder, PositionKey, Subject};
use domain::{Audit, Decimal, Serial, State, Symbol};
use goldenscript::ArgumentConsumer;

use crate::desk::name;
use crate::desk_log::{WALL_MS, next};
use crate::words::Result;

/// Makes an account a futures account, if the command has `futures=MODE`.
pub(crate) fn configure(account: &mut Account, args: &mut ArgumentConsumer<'_>) -> Result<()> {
    let Some(mode) = args.take_key("futures") else { return Ok(()) };
    let leverage = args.take_key("leverage").unwrap_or("5").parse()?;

    account.futures = Some(FuturesSettings {
        position_mode: named(PositionMode::ALL, PositionMode::as_str, mode)?,
        margin: MarginSettings { leverage, margin_type: MarginType::Cross },
        symbols: [].into(),
        countdown_ms: args.take_key("countdown").map(str::parse).transpose()?,
        liquidation_distance_min_bps: LIQUIDATION_DISTANCE_BPS_DEFAULT,
    });
    Ok(())
}

/// Parses the commands `futures` and `flattened`.
pub(crate) fn action(
    command: &str,
    args: &mut ArgumentConsumer<'_>,
    audit: Box<Audit>,
) -> Result<TradingAction> {
    let account = name("main");
    Ok(match command {
        "futures" => TradingAction::RecordFutures { account, entry: entry(args)? },
        "flattened" => {
            let symbol = symbol(args);
            let kind = if args.take_key("kind") == Some("retried") {
                ResidualKind::Retried
            } else {
                ResidualKind::Final
            };
            let mut residuals = Vec::new();
            while let Some(side) = args.next_pos() {
                residuals.push(Residual {
                    symbol: symbol.clone(),
                    position_side: position_side(side)?,
                    quantity: next(args)?.parse()?,
                    cause: Text::new("halted"),
                    kind,
                });
            }
            TradingAction::EndFlatten { subject: scope(args), account, residuals, audit }
        }
        other => return Err(format!("there is no command {other}").into()),
    })
}

/// Parses the arguments of the command `futures`: a fact that the leader has read at the venue.
fn entry(args: &mut ArgumentConsumer<'_>) -> Result<FuturesEntry> {
    let symbol = symbol(args);
    let position_name = |side: &str| -> Result<PositionName> { Ok((symbol.clone(), position_side(side)?)) };

    Ok(match next(args)? {
        "opening" => {
            let mut positions = std::collections::BTreeMap::new();
            while let Some(side) = args.next_pos() {
                let [quantity, entry_price, mark_price] = decimals(args)?;
                positions.insert(position_name(side)?, ShownPosition { quantity, entry_price, mark_price });
            }
            FuturesEntry::Opening { venue_ms: WALL_MS, positions }
        }
        "difference" => {
            let position = position_name(next(args)?)?;
            let Some(expected) = args.next_pos() else {
                return Ok(FuturesEntry::PositionDifference(position, None));
            };
            let difference =
                Difference { expected: expected.parse()?, actual: next(args)?.parse()?, since_ms: 2000 };
            let entry_price = args.take_key("entry").map(str::parse).transpose()?;
            FuturesEntry::PositionDifference(position, Some(PositionDifference { difference, entry_price }))
        }
        "income" => FuturesEntry::Income(Income {
            id: name(next(args)?),
            kind: named(IncomeKind::ALL, IncomeKind::as_str, next(args)?)?,
            amount: next(args)?.parse()?,
            venue_ms: next(args)?.parse()?,
            asset: name("USDT"),
            symbol: Some(symbol),
        }),
        "read" => FuturesEntry::IncomeReadTo(next(args)?.parse()?),
        "lost" => FuturesEntry::TradesLost { symbol, from_ms: 0, to_ms: 10 * 86_400_000 },
        "settings" => FuturesEntry::SettingDifference(
            (symbol.as_str() != "none").then_some(symbol),
            args.next_pos().map(Text::new),
        ),
        "margin" => {
            let position = position_name(next(args)?)?;
            let [mark_price, liquidation_price] = decimals(args)?;
            let figures = PositionMargin {
                entry_price: mark_price,
                mark_price,
                margin: Decimal::ONE,
                maintenance_margin: Decimal::ONE,
                liquidation_price: Some(liquidation_price),
            };
            FuturesEntry::Margins(Margins {
                venue_ms: WALL_MS,
                assets: [].into(),
                positions: [(position, figures)].into(),
            })
        }
        other => return Err(format!("unknown argument: {other}").into()),
    })
}

/// Parses the command `close`: a closing order of a kill switch that flattens.
pub(crate) fn close(args: &mut ArgumentConsumer<'_>) -> Result<Close> {
    Ok(Close {
        subject: scope(args),
        position: PositionKey {
            account: name("main"),
            symbol: symbol(args),
            position_side: position_side(args.take_key("side").unwrap_or("BOTH"))?,
            holder: Holder::Strategy(name(args.take_key("strategy").unwrap_or("mm"))),
        },
        side: if next(args)? == "buy" { Side::Buy } else { Side::Sell },
        quantity: next(args)?.parse()?,
        round: args.take_key("round").unwrap_or("1").parse()?,
        wall_ms: None,
    })
}

/// Parses a fact that only futures orders have. Any other `word` stands for `amended`.
pub(crate) fn fact(word: &str, args: &mut ArgumentConsumer<'_>) -> Result<Fact> {
    Ok(match word {
        "ended" => Fact::Ended,
        "activated" => Fact::Activated,
        "triggered" => Fact::Triggered,
        "failed" => Fact::TriggerFailed(Text::new(next(args)?)),
        "forced" => Fact::Forced(named(ForcedCause::ALL, ForcedCause::as_str, next(args)?)?),
        _ => {
            let amendment = Serial(next(args)?.parse()?);
            let outcome = match next(args)? {
                "yes" => AmendOutcome::Applied,
                "no" => AmendOutcome::NotApplied(Text::new("refused")),
                _ => AmendOutcome::Unknown,
            };
            Fact::Amend { amendment, outcome }
        }
    })
}

/// Returns the lines of `show findings`. Any other `what` is an error.
pub(crate) fn show(state: &State, what: &str) -> Result<Vec<String>> {
    if what != "findings" {
        return Err(format!("unknown argument: {what}").into());
    }

    let findings = state.trading().books().futures().values().flat_map(|books| &books.findings);
    Ok(findings.map(|(id, finding)| format!("finding {id}: {finding}")).collect())
}

/// Formats the progress of a mass cancel's flatten and its residual positions; nothing if it has no flatten.
pub(crate) fn flatten_lines(mass_cancel: &MassCancel) -> Vec<String> {
    let Some(flatten) = &mass_cancel.flatten else { return Vec::new() };
    let finished = if mass_cancel.is_finished() { ", finished" } else { "" };

    let mut lines =
        vec![format!("flatten: {} orders, pending {:?}{finished}", flatten.orders, flatten.pending)];
    for residual in flatten.residuals.values().flatten() {
        lines.push(format!("rest: {} {} {}", residual.quantity, residual.symbol, residual.position_side));
    }
    lines
}

pub(crate) fn position_side(word: &str) -> Result<PositionSide> {
    named(PositionSide::ALL, PositionSide::as_str, word)
}

fn symbol(args: &mut ArgumentConsumer<'_>) -> Symbol {
    name(args.take_key("symbol").unwrap_or("BTCUSDT"))
}

/// Parses the scope of a kill switch: by default all, or else the account, a symbol or a strategy by its
/// name.
fn scope(args: &mut ArgumentConsumer<'_>) -> Subject {
    match args.take_key("scope") {
        None => Subject::All,
        Some("main") => Subject::Account(name("main")),
        Some(symbol) if symbol.ends_with("USDT") => Subject::Symbol(name(symbol)),
        Some(strategy) => Subject::Strategy(name(strategy)),
    }
}

/// Returns the variant of an enum that has this name.
fn named<T: Copy, const N: usize>(all: [T; N], name_of: fn(T) -> &'static str, word: &str) -> Result<T> {
    all.into_iter()
        .find(|value| name_of(*value) == word)
        .ok_or_else(|| format!("unknown word: {word}").into())
}

/// Parses the next `N` arguments as decimals.
fn decimals<const N: usize>(args: &mut ArgumentConsumer<'_>) -> Result<[Decimal; N]> {
    let mut numbers = [Decimal::ZERO; N];
    for number in &mut numbers {
        *number = next(args)?.parse()?;
    }
    Ok(numbers)
}
