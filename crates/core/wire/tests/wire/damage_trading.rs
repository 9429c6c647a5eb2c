//! Tests of damaged trading controls: the error names the field.
//!
//! Each test begins with a valid message, and damages one field at a time. `bad_field` decodes the damaged
//! message, and returns the field that the error names. For a number that an enumeration does not have
//! (`UNKNOWN_VARIANT`), or for its 0, the error can name the enumeration instead.

use bytes::Bytes;
use domain::Image;
use domain::trading::command::TradingAnswer;
use lean_string::LeanString;
use prost::Message;
use wire::log;
use wire::log::command::Action;
use wire::log::record_ledger::Entry;
use wire::log::row::Row;

use crate::damage::{bad_action_field, decode_rows, named_field};
use crate::damage_orders::{INVALID_NAME, INVALID_NUMBER, UNKNOWN_VARIANT, bad_field_after, head, rows_of};
use crate::desk;

#[test]
fn invalid_configuration_field_is_named() {
    use domain::trading::configuration::Draft;
    let valid = log::Configuration::from(&desk::draft());
    let bad_field = |change: fn(&mut log::Configuration)| bad_field_after::<_, Draft>(&valid, change);
    assert_eq!(bad_field(|config| config.venues[0].id.clear()), "Venue.id");
    assert_eq!(bad_field(|config| config.venues[0].kind.clear()), "Venue.kind");

    fn instrument(config: &mut log::Configuration) -> &mut log::Instrument {
        &mut config.venues[0].instruments[0]
    }
    assert_eq!(bad_field(|config| instrument(config).symbol.clear()), "Instrument.symbol");
    assert_eq!(bad_field(|config| instrument(config).base.clear()), "Instrument.base");
    assert_eq!(bad_field(|config| instrument(config).quote.clear()), "Instrument.quote");
    assert_eq!(bad_field(|config| instrument(config).tick.clear()), "Instrument.tick");
    assert_eq!(bad_field(|config| instrument(config).step.clear()), "Instrument.step");
    assert_eq!(bad_field(|config| instrument(config).quantity_min.clear()), "Instrument.quantity_min");
    assert_eq!(bad_field(|config| instrument(config).quantity_max.clear()), "Instrument.quantity_max");
    assert_eq!(bad_field(|config| instrument(config).notional_min.clear()), "Instrument.notional_min");
    assert_eq!(bad_field(|config| instrument(config).contract_size.clear()), "Instrument.contract_size");
    assert_eq!(
        bad_field(|config| instrument(config).reference_price = Some(LeanString::new())),
        "Instrument.reference_price"
    );
    assert_eq!(
        bad_field(|config| instrument(config).order_types = vec![UNKNOWN_VARIANT]),
        "Instrument.order_types"
    );
    assert_eq!(bad_field(|config| instrument(config).order_types = vec![1, 1]), "Instrument.order_types");
    let twice = |config: &mut log::Configuration| {
        let again = instrument(config).clone();
        config.venues[0].instruments.push(again);
    };
    assert_eq!(bad_field(twice), "Venue.instruments");

    assert_eq!(bad_field(|config| config.accounts[0].id.clear()), "Account.id");
    assert_eq!(bad_field(|config| config.accounts[0].venue.clear()), "Account.venue");
    assert_eq!(bad_field(|config| config.accounts[0].mode = UNKNOWN_VARIANT), "Account.mode");
    assert_eq!(bad_field(|config| config.accounts[0].mode = 0), "AccountMode");
    assert_eq!(bad_field(|config| config.accounts[0].lease = Some(LeanString::new())), "Account.lease");
    assert_eq!(bad_field(|config| config.accounts[0].bot_reports = UNKNOWN_VARIANT), "Account.bot_reports");
    assert_eq!(bad_field(|config| config.accounts[0].limits = None), "Account.limits");
    assert_eq!(bad_field(|config| config.accounts[0].symbol_limits[0].limits = None), "SymbolLimits.limits");
    assert_eq!(bad_field(|config| config.accounts[0].symbol_limits[0].symbol.clear()), "SymbolLimits.symbol");
    let twice = |config: &mut log::Configuration| {
        let again = config.strategies[0].symbol_limits[0].clone();
        config.strategies[0].symbol_limits.push(again);
    };
    assert_eq!(bad_field(twice), "Strategy.symbol_limits");

    assert_eq!(bad_field(|config| config.strategies[0].id.clear()), "Strategy.id");
    assert_eq!(bad_field(|config| config.strategies[0].lease.clear()), "Strategy.lease");
    assert_eq!(bad_field(|config| config.strategies[0].accounts[0].clear()), "Strategy.accounts");
    assert_eq!(bad_field(|config| config.strategies[0].accounts.push("acc".into())), "Strategy.accounts");
    assert_eq!(bad_field(|config| config.strategies[0].symbols[0].clear()), "Strategy.symbols");
    assert_eq!(bad_field(|config| config.strategies[0].symbols.push("BTC".into())), "Strategy.symbols");
    assert_eq!(bad_field(|config| config.strategies[0].limits = None), "Strategy.limits");

    fn limits(config: &mut log::Configuration) -> &mut log::Limits {
        config.accounts[0].limits.as_mut().unwrap()
    }
    assert_eq!(
        bad_field(|config| limits(config).quantity_max = Some(LeanString::new())),
        "Limits.quantity_max"
    );
    assert_eq!(
        bad_field(|config| limits(config).notional_max = Some(LeanString::new())),
        "Limits.notional_max"
    );
    assert_eq!(
        bad_field(|config| limits(config).position_max = Some(LeanString::new())),
        "Limits.position_max"
    );
    assert_eq!(
        bad_field(|config| limits(config).daily_notional_max = Some(LeanString::new())),
        "Limits.daily_notional_max"
    );
}

#[test]
fn invalid_trading_answer_is_named() {
    use log::trading_answer::Answer;
    let bad_field = |answer| named_field(TradingAnswer::try_from(log::TradingAnswer { answer }));
    assert_eq!(bad_field(None), "TradingAnswer.answer");
    let configured = log::Configured { changes: 1, revision: Bytes::from_static(&[0; 15]) };
    assert_eq!(bad_field(Some(Answer::Configured(configured))), "Configured.revision");
    assert_eq!(bad_field(Some(Answer::Switched(0))), "TradingAnswer.switched");
    assert_eq!(bad_field(Some(Answer::Switched(UNKNOWN_VARIANT))), "TradingAnswer.switched");
}

/// Each closure builds one kind of command from its arguments, decodes it, and returns the field that the
/// error names.
#[test]
fn invalid_trading_command_is_named() {
    let audit = || Some(log::Audit::default());
    let all = || Some(log::Subject { scope: 1, name: LeanString::new() });

    let configure_if = |configuration, tag: &str, audit, expected| {
        let tag = tag.into();
        bad_action_field(Some(Action::Configure(log::Configure { configuration, tag, audit, expected })))
    };
    let configure = |configuration, tag, audit| configure_if(configuration, tag, audit, None);
    let empty = || Some(log::Configuration::default());
    assert_eq!(configure(None, "ab01", audit()), "Configure.configuration");
    assert_eq!(configure(empty(), "AB01", audit()), "Configure.tag");
    assert_eq!(configure(empty(), "ab01", None), "Configure.audit");
    let short = Some(Bytes::from_static(&[0; 15]));
    assert_eq!(configure_if(empty(), "ab01", audit(), short), "Configure.expected");

    let kill = |subject, audit| {
        bad_action_field(Some(Action::SetKillSwitch(log::SetKillSwitch { subject, engaged: true, audit })))
    };
    assert_eq!(kill(None, audit()), "SetKillSwitch.subject");
    assert_eq!(kill(all(), None), "SetKillSwitch.audit");

    // Scope 1 is `all`, which has no name. The scopes 2 to 6 need a valid one.
    let subject = |scope, name: &str| kill(Some(log::Subject { scope, name: name.into() }), audit());
    assert_eq!(subject(0, ""), "Subject.scope");
    assert_eq!(subject(UNKNOWN_VARIANT, "a"), "Subject.scope");
    assert_eq!(subject(1, "a"), "Subject.name");
    for scope in 2..=6 {
        assert_eq!(subject(scope, INVALID_NAME), "Subject.name");
    }

    let mode =
        |subject, mode, audit| bad_action_field(Some(Action::SetMode(log::SetMode { subject, mode, audit })));
    assert_eq!(mode(None, 1, audit()), "SetMode.subject");
    assert_eq!(mode(all(), UNKNOWN_VARIANT, audit()), "TradingMode");
    assert_eq!(mode(all(), 0, audit()), "TradingMode");
    assert_eq!(mode(all(), 1, None), "SetMode.audit");

    let breaker = |venue: &str, audit| {
        bad_action_field(Some(Action::SetBreaker(log::SetBreaker {
            venue: venue.into(),
            forced_open: true,
            audit,
        })))
    };
    assert_eq!(breaker(INVALID_NAME, audit()), "SetBreaker.venue");
    assert_eq!(breaker("sim", None), "SetBreaker.audit");

    let turn = |change: fn(&mut log::TurnBreaker)| {
        let mut valid =
            log::TurnBreaker { venue: "sim".into(), phase: 1, audit: audit(), ..Default::default() };
        change(&mut valid);
        bad_action_field(Some(Action::TurnBreaker(valid)))
    };
    assert_eq!(turn(|message| message.venue.clear()), "TurnBreaker.venue");
    assert_eq!(turn(|message| message.phase = 0), "BreakerPhase");
    assert_eq!(turn(|message| message.phase = UNKNOWN_VARIANT), "BreakerPhase");
    assert_eq!(turn(|message| message.audit = None), "TurnBreaker.audit");

    let ledger = |account: &str, entry| {
        bad_action_field(Some(Action::RecordLedger(log::RecordLedger { account: account.into(), entry })))
    };
    let read_to = |symbol: &str, trade: &str| {
        Some(Entry::ReadTo(log::ReadTo { symbol: symbol.into(), cursor: trade.into() }))
    };
    assert_eq!(ledger("main", None), "RecordLedger.entry");
    assert_eq!(ledger(INVALID_NAME, read_to("BTCUSDT", "1")), "RecordLedger.account");
    assert_eq!(ledger("main", Some(Entry::Number(INVALID_NAME.into()))), "RecordLedger.number");
    assert_eq!(ledger("main", read_to(INVALID_NAME, "1")), "ReadTo.symbol");
    assert_eq!(ledger("main", read_to("BTCUSDT", INVALID_NAME)), "ReadTo.cursor");

    let price =
        |change: fn(&mut log::MarketPrice)| bad_action_field(Some(Action::RecordPrice(market_price(change))));
    assert_eq!(price(|message| message.venue.clear()), "MarketPrice.venue");
    assert_eq!(price(|message| message.symbol.clear()), "MarketPrice.symbol");
    assert_eq!(price(|message| message.price.clear()), "MarketPrice.price");

    let reconciled = log::RecordReconciled::default();
    assert_eq!(bad_action_field(Some(Action::RecordReconciled(reconciled))), "RecordReconciled.account");
}

/// Returns a valid market price after `change`.
fn market_price(change: fn(&mut log::MarketPrice)) -> log::MarketPrice {
    let [venue, symbol, price] = ["sim", "BTCUSDT", "1"].map(LeanString::from);
    let mut valid = log::MarketPrice { venue, symbol, price, venue_ms: 1 };
    change(&mut valid);
    valid
}

/// Returns a ledger row in which the same symbol occurs `repetitions` times.
fn ledger(number: Option<&str>, repetitions: usize) -> log::LedgerRow {
    let read_to = vec![log::ReadTo { symbol: "BTCUSDT".into(), cursor: "1".into() }; repetitions];
    log::LedgerRow { account: "main".into(), number: number.map(LeanString::from), read_to }
}

/// Adds the record of an automatic circuit breaker: a valid one after `change`.
fn add_turned_breaker(row: &mut log::TradingRow, change: fn(&mut log::TurnedBreakerRow)) {
    let note = row.breakers[0].note.clone();
    let mut turned = log::TurnedBreakerRow { venue: "sim".into(), phase: 1, note, ..Default::default() };
    change(&mut turned);
    row.turned_breakers.push(turned);
}

/// The trading records of the fixture are one row of a snapshot. A table with a repeated or misplaced entry
/// is named as a whole.
#[test]
fn invalid_trading_record_is_named() {
    let image = Image { trading: desk::trading(), ..Image::default() };
    let [Row::Long(part)] = &rows_of(&image)[..] else { panic!("it is short") };
    let valid = log::TradingRow::decode(&part.bytes[..]).unwrap();
    let bad_field = |change: fn(&mut log::TradingRow)| {
        let mut row = valid.clone();
        change(&mut row);
        let part = log::LongRow { bytes: row.encode_to_vec().into(), ..part.clone() };
        named_field(decode_rows(vec![head(0, 0), Row::Long(part)]))
    };

    assert_eq!(bad_field(|records| records.kills.reverse()), "TradingRow.kills");
    assert_eq!(bad_field(|records| records.kills[0].subject = None), "KillRow.subject");
    assert_eq!(bad_field(|records| records.kills[0].note = None), "KillRow.note");
    assert_eq!(bad_field(|records| records.modes.push(records.modes[0].clone())), "TradingRow.modes");
    assert_eq!(bad_field(|records| records.modes[0].subject = None), "ModeRow.subject");
    assert_eq!(bad_field(|records| records.modes[0].mode = UNKNOWN_VARIANT), "TradingMode");
    assert_eq!(bad_field(|records| records.modes[0].note = None), "ModeRow.note");
    assert_eq!(
        bad_field(|records| records.breakers.push(records.breakers[0].clone())),
        "TradingRow.breakers"
    );
    assert_eq!(bad_field(|records| records.breakers[0].venue.clear()), "BreakerRow.venue");
    assert_eq!(
        bad_field(|records| add_turned_breaker(records, |row| row.venue.clear())),
        "TurnedBreakerRow.venue"
    );
    assert_eq!(bad_field(|records| add_turned_breaker(records, |row| row.phase = 0)), "BreakerPhase");
    assert_eq!(
        bad_field(|records| add_turned_breaker(records, |row| row.note = None)),
        "TurnedBreakerRow.note"
    );

    assert_eq!(bad_field(|records| records.ledgers = vec![log::LedgerRow::default()]), "LedgerRow.account");
    assert_eq!(bad_field(|records| records.ledgers = vec![ledger(None, 1); 2]), "TradingRow.ledgers");
    assert_eq!(bad_field(|records| records.ledgers = vec![ledger(Some(""), 1)]), "LedgerRow.number");
    assert_eq!(bad_field(|records| records.ledgers = vec![ledger(None, 2)]), "LedgerRow.read_to");
    assert_eq!(
        bad_field(|records| records.market_prices = vec![market_price(|_| ()); 2]),
        "TradingRow.market_prices"
    );
    assert_eq!(
        bad_field(|records| records.reconciled.push(records.reconciled[0].clone())),
        "TradingRow.reconciled"
    );
    assert_eq!(bad_field(|records| records.reconciled[0].account.clear()), "RecordReconciled.account");

    assert_eq!(
        bad_field(|records| records.positions.push(records.positions[0].clone())),
        "TradingRow.positions"
    );
    assert_eq!(bad_field(|records| records.positions[0].account.clear()), "PositionRow.account");
    assert_eq!(bad_field(|records| records.positions[0].symbol.clear()), "PositionRow.symbol");
    assert_eq!(
        bad_field(|records| records.positions[0].strategy = Some(LeanString::new())),
        "PositionRow.strategy"
    );
    assert_eq!(
        bad_field(|records| records.positions[0].position = INVALID_NUMBER.into()),
        "PositionRow.position"
    );
    assert_eq!(bad_field(|records| records.clocks.push(records.clocks[0].clone())), "TradingRow.clocks");
    assert_eq!(bad_field(|records| records.clocks[0].limit = None), "ClockRow.limit");
    assert_eq!(bad_field(|records| records.clocks[0].limit.as_mut().unwrap().owner = None), "LimitKey.owner");
    assert_eq!(
        bad_field(|records| records.clocks[0].limit.as_mut().unwrap().symbol = Some(LeanString::new())),
        "LimitKey.symbol"
    );
    assert_eq!(
        bad_field(|records| records.notionals.push(records.notionals[0].clone())),
        "TradingRow.notionals"
    );
    assert_eq!(bad_field(|records| records.notionals[0].quote.clear()), "NotionalRow.quote");
    assert_eq!(bad_field(|records| records.notionals[0].notional.clear()), "NotionalRow.notional");
    assert_eq!(
        bad_field(|records| records.last_trades.push(records.last_trades[0].clone())),
        "TradingRow.last_trades"
    );
    assert_eq!(bad_field(|records| records.last_trades[0].venue.clear()), "LastTradeRow.venue");
    assert_eq!(bad_field(|records| records.last_trades[0].symbol.clear()), "LastTradeRow.symbol");
    assert_eq!(bad_field(|records| records.last_trades[0].trade.clear()), "LastTradeRow.trade");
    assert_eq!(bad_field(|records| records.last_trades[0].price.clear()), "LastTradeRow.price");
}

#[test]
fn invalid_configuration_row_is_named() {
    let image = Image { configured: Some(desk::configured()), ..Image::default() };
    let [Row::Long(part)] = &rows_of(&image)[..] else { panic!("it is short") };
    let valid = log::ConfigurationRow::decode(&part.bytes[..]).unwrap();
    let decode_changed = |change: fn(&mut log::ConfigurationRow)| {
        let mut row = valid.clone();
        change(&mut row);
        let part = log::LongRow { bytes: row.encode_to_vec().into(), ..part.clone() };
        decode_rows(vec![head(0, 0), Row::Long(part)])
    };
    assert_eq!(named_field(decode_changed(|row| row.tag.clear())), "ConfigurationRow.tag");
    assert_eq!(named_field(decode_changed(|row| row.configuration = None)), "ConfigurationRow.configuration");

    // The configuration is validated again: its strategy trades on an account that is gone.
    let without_accounts = decode_changed(|row| row.configuration.as_mut().unwrap().accounts.clear());
    assert_eq!(
        without_accounts.unwrap_err().to_string(),
        "ConfigurationRow.configuration: strategies.str.accounts: there is no account acc"
    );
}

#[test]
fn invalid_tombstone_field_is_named() {
    let image = Image { tombstones: vec![desk::tombstone()], ..Image::default() };
    let [Row::Tombstone(valid)] = &rows_of(&image)[..] else { panic!("it is one row") };
    let bad_field = |change: fn(&mut log::TombstoneRow)| {
        let mut row = valid.clone();
        change(&mut row);
        named_field(decode_rows(vec![head(0, 1), Row::Tombstone(row)]))
    };
    assert_eq!(bad_field(|row| row.strategy.clear()), "TombstoneRow.strategy");
    assert_eq!(bad_field(|row| row.key.clear()), "TombstoneRow.key");
    assert_eq!(bad_field(|row| row.payload = Bytes::new()), "TombstoneRow.payload");
    assert_eq!(bad_field(|row| row.filled = INVALID_NUMBER.into()), "TombstoneRow.filled");
    assert_eq!(bad_field(|row| row.fills = Bytes::new()), "TombstoneRow.fills");
    let twice = vec![head(0, 2), Row::Tombstone(valid.clone()), Row::Tombstone(valid.clone())];
    assert_eq!(named_field(decode_rows(twice)), "TombstoneRow.key");
}
