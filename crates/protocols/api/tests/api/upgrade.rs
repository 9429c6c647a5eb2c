//! The effects that `upgrade plan` and a restore list for a desk of release 0.6.0.

use domain::{Action, FeatureLevel};
use testing::desk::{audit, draft, name};

use crate::advice::adjust;
use crate::fixture::Fixture;

const RELEASED: FeatureLevel = FeatureLevel(8);

fn effects(fixture: &Fixture) -> Vec<String> {
    api::risk::upgrade_effects(&fixture.replica.local())
}

#[tokio::test]
async fn plan_names_each_change_and_step() {
    let fixture = Fixture::at_level(RELEASED).await;
    let mut desk = draft("desk");
    desk.strategies[0].limits.quantity_max = Some(name("1"));
    desk.strategies.push(desk.strategies[0].clone());

    // Set-up gives the strategy for orders by hand on futures the name of its account.
    desk.strategies[1].id = name("desk");
    desk.strategies[1].cancel_after_lease_loss_ms = Some(60_000);
    fixture.configure(desk).await;
    adjust(&fixture, "-0.4").await;

    let effects = effects(&fixture);
    for (start, part) in [
        ("desk: + accounts.desk.limits", "long_only true"),
        ("desk: ~ strategies.mm.limits.limit_exits", "none -> false"),
        ("strategy mm: ", "it can no longer sell the holdings"),
        ("strategy mm: ", "its exits pass the limits on size"),
        ("strategy desk: ", "the loss of its lease leaves its stops"),
        ("strategies.desk.cancel_after_lease_loss_ms", "after 60 s"),
        ("", "--strategy mm --by 0.4 --reason WHY"),
    ] {
        let is_listed = effects.iter().any(|effect| effect.starts_with(start) && effect.contains(part));
        assert!(is_listed, "{start}…{part}: {effects:#?}");
    }
}

#[tokio::test]
async fn finished_upgrade_has_no_effects() {
    let fixture = Fixture::at_level(RELEASED).await;
    assert_ne!(effects(&fixture), [""; 0]);

    fixture.run(Action::RaiseLevel { level: FeatureLevel::NEWEST, audit: audit() }).await;
    assert_eq!(effects(&fixture), [""; 0]);
}
