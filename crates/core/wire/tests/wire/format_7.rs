//! Tests of what needs format version 7.

use domain::access::Issuer;
use domain::orders::command::{Adoption, OrderAction, Submit};
use domain::orders::options::Options;
use domain::orders::order::Sender;
use domain::orders::report::{Fact, Report, ReportSource};
use domain::trading::LedgerEntry;
use domain::trading::command::TradingAction;
use domain::{
    AccessAction, Action, Command, Credential, Decision, FeatureLevel, Job, JobKind, LogTime, Rights,
    RightsChange, Role, Safeguard, Serial, Stamp, TokenHash,
};
use proptest::prelude::*;
use wire::{Payload, decode_payload, encode_payload, required_level};

use crate::desk::{audit, intent, name, order, terms};
use crate::format_6::configure;

/// Returns the submission of the example order after `change`.
fn submit(change: fn(&mut Options)) -> Action {
    let mut intent = intent();
    change(&mut intent.options);
    let submit =
        Submit { intent, sender: Sender::Cluster, hold_ms: 0, wall_ms: None, state: Default::default() };
    Action::Order(Box::new(OrderAction::Submit(submit)))
}

#[test]
fn new_fields_need_level_7() {
    let acknowledge = TradingAction::AcknowledgeLostStop { position: order().position_key(), audit: audit() };
    let renumber = LedgerEntry::Renumber { former: name("7"), number: name("8") };
    let adoption = Adoption { account: name("main"), strategy: name("mm"), orders: [order().id].into() };
    for action in [
        Action::Order(Box::new(OrderAction::Adopt { adoption, audit: audit() })),
        configure(|draft| draft.strategies[0].protect_positions = true),
        configure(|draft| draft.strategies[0].stop_required = Some(true)),
        Action::Trading(Box::new(acknowledge)),
        Action::Trading(Box::new(TradingAction::RecordLedger { account: name("main"), entry: renumber })),
        submit(|options| options.price_protect = true),
        submit(|options| options.expires_with_position = true),
        submit(|options| options.expires_at_ms = Some(0)),
    ] {
        assert_eq!(required_level(&action), FeatureLevel(7), "{action:?}");
    }
}

#[test]
fn least_privilege_needs_level_7() {
    let change = RightsChange { role: Some(Role::Backup), ..RightsChange::default() };
    let issuer = Some(Issuer { user: name("ann"), added: Serial(1) });
    let credential = Credential::Token { hash: TokenHash([1; 32]), expires_ms: None, issuer };
    for action in [
        AccessAction::AddUser { user: name("puller"), rights: Rights::new(Role::Backup), audit: audit() },
        AccessAction::ChangeRights { user: name("puller"), change, audit: audit() },
        AccessAction::SetCredential { user: name("puller"), credential, audit: audit() },
    ] {
        let action = Action::Access(Box::new(action));
        assert_eq!(required_level(&action), FeatureLevel(7), "{action:?}");
    }
}

#[test]
fn decisions_and_warnings_need_level_7() {
    let decision = Box::new(Decision::AcceptAbsence(Safeguard::Backups));
    let warning = "the disk fills".to_owned();
    let job = Job {
        kind: JobKind::Backup,
        passed: true,
        duration_ms: 1,
        summary: String::new(),
        warning,
        wall_ms: 2,
    };
    for action in [
        Action::RecordDecision { decision, audit: audit() },
        Action::RecordJob { job: Box::new(job), audit: None },
    ] {
        assert_eq!(required_level(&action), FeatureLevel(7), "{action:?}");
    }
}

/// A report of the exchange must be recorded at any level. So `fit_to` removes its conditions, here
/// `reduce_only`, which only format 7 has.
#[test]
fn report_drops_conditions_below_level_7() {
    let level_of =
        |report: &Report| required_level(&Action::Order(Box::new(OrderAction::Report(report.clone()))));
    let mut terms = terms();
    terms.conditions.reduce_only = true;
    let mut report =
        Report { terms: Some(terms), ..Report::of(&order(), ReportSource::Venue, Fact::Acknowledged) };
    assert_eq!(level_of(&report), FeatureLevel(7));

    report.fit_to(FeatureLevel(6));
    assert!(level_of(&report) <= FeatureLevel(6));
}

#[test]
fn report_drops_client_id_below_level_7() {
    let unnamed = Report::of(&order(), ReportSource::Venue, Fact::Acknowledged);
    let mut report = Report { client_id: Some(name("x-1")), ..unnamed.clone() };
    let action = Action::Order(Box::new(OrderAction::Report(report.clone())));
    assert_eq!(required_level(&action), FeatureLevel(7));

    report.fit_to(FeatureLevel(6));
    assert_eq!(report, unnamed);
}

proptest! {
    #[test]
    fn flatten_commands_round_trip(action in crate::any::futures::protecting_action()) {
        prop_assert_eq!(required_level(&action), FeatureLevel(7));

        let stamp = Stamp { term: 1, time: LogTime::ZERO };
        let batch = Payload::Batch { stamp, commands: vec![Command::harmless(action)] };
        prop_assert_eq!(decode_payload(&encode_payload(&batch)).expect("it was just encoded"), batch);
    }
}
