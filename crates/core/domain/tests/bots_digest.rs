//! The state of leases and the records about their bots, for the tests of `digest.rs`.

use domain::lease_state::StateValue;
use domain::orders::{OrderId, PositionSide};
use domain::trading::bots::{Bots, Grants, UnsavedOrder};
use domain::trading::lease_loss::Grant;
use domain::trading::{Holder, PositionKey};
use domain::{Image, LogTime, Serial};

use crate::desk::{lease_name, name, token};
use crate::digest::Change;

/// Adds one of each record about bots to an image: a value of a lease's state, a strategy's grants, an
/// unsaved order and a request to hand over.
pub(crate) fn fill(image: &mut Image) {
    let value = StateValue { bytes: (*b"3").into(), revision: Serial(1), written_at: LogTime::from_ms(2) };
    image.lease_states = vec![((lease_name("desk"), "level".into()), value)];

    let grants = Grants {
        present: Some(Grant { token: token(3), at: LogTime::from_ms(4) }),
        ended_at: LogTime::from_ms(5),
        failures: vec![LogTime::from_ms(6)],
        looping_until: Some(LogTime::from_ms(7)),
    };
    let position = PositionKey {
        account: name("main"),
        symbol: name("BTCUSDT"),
        holder: Holder::Strategy(name("mm")),
        position_side: PositionSide::Both,
    };
    image.trading.bots = Bots {
        grants: [(name("mm"), grants)].into(),
        unsaved: [(OrderId(Serial(8)), UnsavedOrder { position, token: token(9) })].into(),
        hand_overs: [(lease_name("desk"), token(10))].into(),
    };
}

/// One change of each field that [`fill`] sets. Each must give the image another digest.
pub(crate) const CHANGES: &[Change] = &[
    ("state, none", |image| image.lease_states.clear()),
    ("state, lease", |image| image.lease_states[0].0.0 = lease_name("grid")),
    ("state, key", |image| image.lease_states[0].0.1 = "step".into()),
    ("state.bytes", |image| image.lease_states[0].1.bytes = (*b"4").into()),
    ("state.revision", |image| image.lease_states[0].1.revision = Serial(2)),
    ("state.written_at", |image| image.lease_states[0].1.written_at = LogTime::ZERO),
    ("grants, none", |image| image.trading.bots.grants.clear()),
    ("grants, strategy", |image| image.trading.bots.grants = [(name("grid"), grants(image).clone())].into()),
    ("grants.present, none", |image| grants(image).present = None),
    ("grants.present.token", |image| grant(image).token = token(4)),
    ("grants.present.at", |image| grant(image).at = LogTime::ZERO),
    ("grants.ended_at", |image| grants(image).ended_at = LogTime::ZERO),
    ("grants.failures, none", |image| grants(image).failures.clear()),
    ("grants.failures", |image| grants(image).failures[0] = LogTime::ZERO),
    ("grants.looping_until, none", |image| grants(image).looping_until = None),
    ("grants.looping_until", |image| grants(image).looping_until = Some(LogTime::ZERO)),
    ("unsaved, none", |image| image.trading.bots.unsaved.clear()),
    ("unsaved, order", |image| {
        image.trading.bots.unsaved = [(OrderId(Serial(9)), unsaved(image).clone())].into()
    }),
    ("unsaved.position", |image| unsaved(image).position.symbol = name("ETHUSDT")),
    ("unsaved.token", |image| unsaved(image).token = token(10)),
    ("hand-over, none", |image| image.trading.bots.hand_overs.clear()),
    ("hand-over, lease", |image| image.trading.bots.hand_overs = [(lease_name("grid"), token(10))].into()),
    ("hand-over, token", |image| image.trading.bots.hand_overs = [(lease_name("desk"), token(11))].into()),
];

fn grants(image: &mut Image) -> &mut Grants {
    image.trading.bots.grants.values_mut().next().expect("the example has them")
}

fn grant(image: &mut Image) -> &mut Grant {
    grants(image).present.as_mut().expect("the example has it")
}

fn unsaved(image: &mut Image) -> &mut UnsavedOrder {
    image.trading.bots.unsaved.values_mut().next().expect("the example has it")
}
