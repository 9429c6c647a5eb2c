//! Tests of three notifiers together, in paused time.

mod delivery;
mod incidents;
mod seeded;
mod world;

use std::time::Duration;

use wire::v1;

use self::world::World;

async fn pass(seconds: u64) {
    tokio::time::sleep(Duration::from_secs(seconds)).await;
}

fn engage_kill_switch(world: &World, account: &str) {
    let subject = v1::Subject { scope: v1::Scope::Account.into(), name: account.into() };
    let switch = v1::Switch { subject: Some(subject), ..Default::default() };
    world.facts().desk.kill_switches.push(switch);
}

fn lose_standby(world: &World, strategy: &str) {
    let (code, subject) = ("standbys_missing".into(), strategy.into());
    world.facts().desk.risk_notes.push(v1::TradingNote {
        is_warning: true,
        code,
        subject,
        ..Default::default()
    });
}

/// No node reaches the exchange: its breaker opens, and its account is not reconciled.
fn lose_exchange(world: &World) {
    let desk = &mut world.facts().desk;
    let (venue, account) = ("sim".to_owned(), "main".to_owned());
    desk.ways = vec![v1::Way { venue: venue.clone(), fault: Some("refused".into()), ..Default::default() }];
    desk.verdicts =
        vec![v1::Verdict { account: account.clone(), venue: venue.clone(), ..Default::default() }];
    desk.breakers =
        vec![v1::StandingBreaker { venue, state: v1::BreakerState::Open.into(), reason: String::new() }];
    desk.accounts = vec![v1::GatewayAccount { account, ..Default::default() }];
}
