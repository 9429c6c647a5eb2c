//! The check of the forms of a futures account's event stream.

use cli_common::failure::Failure;
use wire::v1::probe_request::Probe;
use wire::v1::{self, PlainProbe};

use super::answers::deviation;
use super::{Trial, Verdict};

impl Trial {
    /// Finds out which forms of the stream's URL have delivered the events of the drill's orders.
    pub(super) async fn check_stream(&mut self) -> Result<Verdict, Failure> {
        let streams = self.witness.ask(Probe::Events(PlainProbe {})).await?.streams;
        if self.witness.has_reconnected {
            return Ok(Verdict::NotTried(
                "the subscriptions were lost with the connection to their node".into(),
            ));
        }
        judge_streams(&streams)
    }
}

/// Judges the forms of a stream. A new leader tries the first.
fn judge_streams(streams: &[v1::ProbedStream]) -> Result<Verdict, Failure> {
    let Some(first) = streams.first() else {
        return Ok(Verdict::NotTried("the node has tried no form".into()));
    };

    let describe = |v1::ProbedStream { form, events, failure }: &v1::ProbedStream| match failure {
        Some(cause) => format!("{form} failed after {events} events: {cause}"),
        None if *events == 0 => format!("{form} is silent"),
        None => format!("{form} delivers"),
    };
    let found = Vec::from_iter(streams.iter().map(describe)).join("; ");

    if first.events > 0 {
        Ok(Verdict::Holds(found))
    } else if streams.iter().any(|stream| stream.events > 0) {
        Ok(Verdict::Caution(
            found,
            "a node that begins to lead can get its first fills 10 s late; send us the report",
        ))
    } else {
        Err(deviation(found))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn silent_first_form_needs_attention() {
        let judge = |counts: [u64; 2]| {
            judge_streams(&counts.map(|events| v1::ProbedStream { events, ..Default::default() }))
        };
        assert!(matches!(judge([9, 0]), Ok(Verdict::Holds(_))));
        assert!(matches!(judge([0, 9]), Ok(Verdict::Caution(..))));
        assert!(judge([0, 0]).is_err());
    }
}
