//! Golden tests of format version 4, which adds feature levels, automatic circuit breakers, account ledgers,
//! market prices, the wall-clock time of changes, token epochs, and users.
//!
//! The examples are encoded, and compared with a text file that has one line for each. It is the format on
//! disks, and must never change.

use std::sync::Arc;

use domain::image::TradingRecords;
use domain::orders::Order;
use domain::orders::order::Denial;
use domain::orders::reason::{LimitScope, PriceSource, Reason, ReferencePrice};
use domain::trading::command::TradingAction;
use domain::trading::{
    Breaker, BreakerTransition, Ledger, LedgerEntry, Ledgers, MarketPrice, MarketPrices, Phase, SwitchNote,
};
use domain::{
    Access, AccessAction, AccessToken, Accounts, Action, Command, Credential, Digest, Epoch, EpochShare,
    FeatureLevel, Image, LeasePrefix, LogTime, PasswordHash, Rights, RightsChange, Role, Serial, TermClock,
    TokenHash, User, UserName, WallClockOffset,
};
use wire::FORMAT_VERSION;

use crate::desk::{self, audit, name, number};
use crate::format::{batch, entry_line, hex, state_lines};

fn raise_level(level: u32) -> Action {
    Action::RaiseLevel { level: FeatureLevel(level), audit: audit() }
}

fn turn_breaker() -> Action {
    let turn = BreakerTransition { phase: Phase::Open, pause_ms: 2, openings: 3 };
    Action::Trading(Box::new(TradingAction::TurnBreaker {
        venue: name("sim"),
        expected: Serial(1),
        turn,
        audit: audit(),
    }))
}

fn begin_epoch() -> Action {
    let share = EpochShare { number: 2, of: 3 };
    Action::BeginEpoch { after: Epoch::new(1).expect("small"), share, audit: audit() }
}

fn record_ledger(entry: LedgerEntry) -> Action {
    Action::Trading(Box::new(TradingAction::RecordLedger { account: name("main"), entry }))
}

fn market_price() -> MarketPrice {
    MarketPrice { price: number("20.5"), venue_ms: -7 }
}

fn record_price() -> Action {
    Action::Trading(Box::new(TradingAction::RecordPrice {
        venue: name("sim"),
        symbol: name("BTC"),
        price: market_price(),
    }))
}

fn collar() -> Reason {
    let reference = ReferencePrice { price: number("20.5"), source: PriceSource::Venue, age_ms: Some(8) };
    Reason::Collar { scope: LimitScope::Strategy, allowed: number("21"), found: number("22"), reference }
}

fn ledgers() -> Ledgers {
    let ledger = Ledger { number: Some(name("7")), read_to: [(name("BTC"), name("8"))].into() };
    Ledgers([(name("main"), ledger)].into())
}

fn breaker() -> Breaker {
    Breaker {
        phase: Phase::HalfOpen,
        since: LogTime::from_ms(1),
        until: LogTime::from_ms(2),
        openings: 3,
        trials: 4,
        note: SwitchNote { actor: "a".into(), reason: "b".into(), serial: Serial(5), wall_ms: -6 },
    }
}

#[test]
fn version_4_encoding_is_unchanged() {
    let mut encoded = entry_line("raise-level", raise_level(4));
    encoded.push_str(&entry_line("turn-breaker", turn_breaker()));
    for entry in
        [LedgerEntry::Number(name("7")), LedgerEntry::ReadTo { symbol: name("BTC"), cursor: name("8") }]
    {
        encoded.push_str(&entry_line("record-ledger", record_ledger(entry)));
    }
    encoded.push_str(&entry_line("record-price", record_price()));

    // A state with every record that version 4 adds, but for the users.
    let breakers = [(name("sim"), breaker())].into();
    let market_prices = MarketPrices([((name("sim"), name("BTC")), market_price())].into());
    let trading = TradingRecords { breakers, ledgers: ledgers(), market_prices, ..TradingRecords::default() };
    let term_clock = Some(TermClock { term: 2, wall_zero: WallClockOffset::from_ns(-3) });
    let denial = Some(Denial::Refused(vec![collar()]));
    let order = Order { denial, updated_ms: Some(-4), ..desk::order() };
    let orders = vec![Arc::new(order)];
    let image = Image { level: FeatureLevel(4), trading, term_clock, orders, ..Image::default() };
    encoded.push_str(&state_lines(&image, Digest(0xab)));

    encoded.push_str(&entry_line("begin-epoch", begin_epoch()));
    crate::format::assert_golden(&encoded, include_str!("format_4.txt"));
}

/// Returns a user with a token, each with everything that it can have.
fn access() -> Access {
    let leases = ["a", "b"].map(|prefix| LeasePrefix::new(prefix).expect("short")).into();
    let rights = Rights { role: Role::Trader, leases, accounts: Accounts::Named([name("main")].into()) };
    let user = User { rights, password: PasswordHash::new("hash"), added: Serial(1) };
    let token =
        AccessToken { id: Serial(2), user: name("bot"), issued_ms: -3, expires_ms: Some(4), issuer: None };
    Access {
        users: [(name("bot"), user)].into(),
        tokens: [(TokenHash([5; 32]), token)].into(),
        enforced: true,
    }
}

/// Returns one example of each command on users and tokens.
fn access_actions() -> Vec<AccessAction> {
    let (user, rights) = (name::<UserName>("bot"), access().users[&name("bot")].rights.clone());
    let change = RightsChange {
        role: Some(Role::Admin),
        revoked_leases: rights.leases.clone(),
        revoked_accounts: Accounts::All,
        ..RightsChange::default()
    };
    let password = Credential::Password(PasswordHash::new("hash"));
    let token = Credential::Token { hash: TokenHash([6; 32]), expires_ms: Some(-7), issuer: None };
    vec![
        AccessAction::AddUser { user: user.clone(), rights, audit: audit() },
        AccessAction::ChangeRights { user: user.clone(), change, audit: audit() },
        AccessAction::RemoveUser { user: user.clone(), audit: audit() },
        AccessAction::SetCredential { user: user.clone(), credential: password, audit: audit() },
        AccessAction::SetCredential { user, credential: token, audit: audit() },
        AccessAction::RevokeToken { id: Serial(8), audit: audit() },
        AccessAction::Enforce { enforced: true, audit: audit() },
    ]
}

#[test]
fn encoding_of_users_is_unchanged() {
    let mut encoded = String::new();
    for action in access_actions() {
        let action = Action::Access(Box::new(action));
        encoded
            .push_str(&format!("{}\n", hex(&wire::encode_payload(&batch(vec![Command::harmless(action)])))));
    }
    let image = Image { level: FeatureLevel(4), access: Arc::new(access()), ..Image::default() };
    encoded.push_str(&state_lines(&image, Digest(0xab)));
    crate::format::assert_golden(&encoded, include_str!("format_4_users.txt"));
}

/// An older build must stop at the entry that raises the level. Here this build is the older one.
#[test]
fn raise_has_the_format_of_its_level() {
    let entry = wire::encode_payload(&batch(vec![Command::harmless(raise_level(FORMAT_VERSION + 1))]));
    let refused = wire::decode_payload(&entry).unwrap_err();
    assert!(matches!(refused, wire::DecodeError::NewerFormat { found, .. } if found == FORMAT_VERSION + 1));
}
