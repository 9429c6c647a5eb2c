//! Checks published messages: subscribers receive them in log order and once, and a connection that stays
//! open misses none.
//!
//! Clients do not learn the serial of a message, so subscribers are compared with each other and with the
//! times at which publishers called.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// Message, and the answer to its publisher.
#[derive(Clone, Debug)]
pub struct PublishedMessage {
    pub text: String,
    pub invoked_ns: u64,
    pub told: PublishOutcome,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PublishOutcome {
    Published {
        at_ns: u64,
    },
    /// Certainly not published.
    Refused,
    Unknown,
}

/// Messages that one connection received after its subscription was acknowledged.
#[derive(Clone, Debug)]
pub struct ReceivedMessages {
    pub node: u64,
    pub since_ns: u64,
    pub texts: Vec<String>,
}

#[derive(Clone, Debug, Default)]
pub struct MessageRecord {
    pub said: Vec<PublishedMessage>,
    pub heard: Vec<ReceivedMessages>,
}

/// Violations. Connections are indices into [`MessageRecord::heard`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MessageViolation {
    /// No client published the message, or its publication was refused.
    Unsaid {
        connection: usize,
        text: String,
    },
    Twice {
        connection: usize,
        text: String,
    },
    /// The earlier message was published before the later one was requested, but arrived after it.
    AgainstTime {
        connection: usize,
        later: String,
        earlier: String,
    },
    /// A message was missed that was published after the subscription and before one that was received.
    Missed {
        connection: usize,
        text: String,
        heard: String,
    },
    /// Two connections received different messages, or another order, between the same two messages.
    Different {
        connections: [usize; 2],
        after: String,
    },
}

/// Checks each connection against the published messages, and against every other connection.
pub fn examine(record: &MessageRecord) -> Vec<MessageViolation> {
    let by_text: BTreeMap<&str, &PublishedMessage> =
        record.said.iter().map(|message| (message.text.as_str(), message)).collect();

    let mut violations = Vec::new();
    for (connection, received) in record.heard.iter().enumerate() {
        violations.extend(check_received(connection, received, &by_text));
        violations.extend(first_missed(connection, received, record, &by_text));

        for (other, other_received) in record.heard.iter().enumerate().skip(connection + 1) {
            if let Some(after) = divergence(received, other_received) {
                let connections = [connection, other];
                violations.push(MessageViolation::Different { connections, after: after.to_owned() });
            }
        }
    }
    violations
}

/// Checks that a connection received only published messages, each once, in an order that real time allows.
fn check_received(
    connection: usize,
    received: &ReceivedMessages,
    by_text: &BTreeMap<&str, &PublishedMessage>,
) -> Vec<MessageViolation> {
    let mut violations = Vec::new();
    let mut seen = BTreeSet::new();
    // Of the messages so far, the one whose publisher called last.
    let mut newest: Option<&PublishedMessage> = None;

    for text in &received.texts {
        if !seen.insert(text) {
            violations.push(MessageViolation::Twice { connection, text: text.clone() });
        }

        let published = by_text.get(text.as_str()).filter(|message| message.told != PublishOutcome::Refused);
        let Some(&message) = published else {
            violations.push(MessageViolation::Unsaid { connection, text: text.clone() });
            continue;
        };

        // A message that was acknowledged before another one was requested is earlier in the log.
        if let Some(newest) = newest
            && let PublishOutcome::Published { at_ns } = message.told
            && at_ns < newest.invoked_ns
        {
            let later = newest.text.clone();
            violations.push(MessageViolation::AgainstTime { connection, later, earlier: text.clone() });
        }
        if newest.is_none_or(|newest| newest.invoked_ns < message.invoked_ns) {
            newest = Some(message);
        }
    }
    violations
}

/// Returns the first message that a connection must have received, but did not.
fn first_missed(
    connection: usize,
    received: &ReceivedMessages,
    record: &MessageRecord,
    by_text: &BTreeMap<&str, &PublishedMessage>,
) -> Option<MessageViolation> {
    // The connection may have closed at any time after its last message. So it is owed only the messages that
    // were requested after its subscription, and acknowledged before that last one was requested.
    let messages = received.texts.iter().filter_map(|text| by_text.get(text.as_str()));
    let last = messages.max_by_key(|message| message.invoked_ns)?;
    let is_owed = |message: &&PublishedMessage| match message.told {
        PublishOutcome::Published { at_ns } => {
            message.invoked_ns > received.since_ns && at_ns < last.invoked_ns
        }
        PublishOutcome::Refused | PublishOutcome::Unknown => false,
    };

    let texts: BTreeSet<&str> = received.texts.iter().map(String::as_str).collect();
    let missed = record.said.iter().filter(is_owed).find(|message| !texts.contains(message.text.as_str()))?;
    Some(MessageViolation::Missed { connection, text: missed.text.clone(), heard: last.text.clone() })
}

/// Returns the message after which two connections differ; `None` if they agree.
fn divergence<'a>(one: &'a ReceivedMessages, other: &'a ReceivedMessages) -> Option<&'a str> {
    // Connections begin and end at different times, so only their overlap can be compared.
    let one_texts = overlap(one, other)?;
    let other_texts = overlap(other, one)?;
    if one_texts == other_texts {
        return None;
    }

    // If even the first messages differ, the first of `one` is returned.
    let equal_count = one_texts.iter().zip(other_texts).take_while(|(left, right)| left == right).count();
    Some(one_texts[equal_count.saturating_sub(1)].as_str())
}

/// Returns the messages of `received` from the first to the last that `other` has received too.
fn overlap<'a>(received: &'a ReceivedMessages, other: &ReceivedMessages) -> Option<&'a [String]> {
    let other_texts: BTreeSet<&str> = other.texts.iter().map(String::as_str).collect();
    let is_common = |text: &String| other_texts.contains(text.as_str());

    let first = received.texts.iter().position(is_common)?;
    let last = received.texts.iter().rposition(is_common)?;
    Some(&received.texts[first..=last])
}

impl fmt::Display for MessageViolation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unsaid { connection, text } => {
                write!(f, "message never published: connection {connection} received {text}")
            }
            Self::Twice { connection, text } => {
                write!(f, "duplicate message: connection {connection} received {text} again")
            }
            Self::AgainstTime { connection, later, earlier } => write!(
                f,
                "messages out of order: connection {connection} received {earlier} after {later}, but {earlier} was published \
                 before {later} was requested"
            ),
            Self::Missed { connection, text, heard } => write!(
                f,
                "message missed: connection {connection} received {heard} but not {text}, which was published before it and \
                 after the subscription"
            ),
            Self::Different { connections: [one, other], after } => {
                write!(
                    f,
                    "messages differ: connections {one} and {other} received different messages after {after}"
                )
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds messages from `name:invoked:published`; `?` and `!` as the last part mean unknown and refused.
    /// Each entry of `heard` is a connection: the time of its subscription, and the names that it received.
    fn record_of(published: &str, heard: &[(u64, &str)]) -> MessageRecord {
        let words = |text: &str| text.split_whitespace().map(str::to_owned).collect::<Vec<_>>();
        let publication = |word: String| {
            let parts: Vec<&str> = word.split(':').collect();
            let told = match parts[2] {
                "?" => PublishOutcome::Unknown,
                "!" => PublishOutcome::Refused,
                at => PublishOutcome::Published { at_ns: at.parse().unwrap() },
            };
            PublishedMessage { text: parts[0].into(), invoked_ns: parts[1].parse().unwrap(), told }
        };
        let connection = |(since_ns, texts): &(u64, &str)| ReceivedMessages {
            node: 1,
            since_ns: *since_ns,
            texts: words(texts),
        };
        MessageRecord {
            said: words(published).into_iter().map(publication).collect(),
            heard: heard.iter().map(connection).collect(),
        }
    }

    fn violations(published: &str, heard: &[(u64, &str)]) -> Vec<MessageViolation> {
        examine(&record_of(published, heard))
    }

    #[test]
    fn correct_messages_pass() {
        // b and c overlap; d is unknown and came late; e was refused; f came before the subscription or after
        // the last.
        let published = "a:10:20 b:30:60 c:40:50 d:45:? e:70:! f:80:90 g:100:110";
        assert_eq!(
            violations(published, &[(0, "a c b d f"), (0, "a c b d f g"), (75, "f g"), (5, ""), (95, "g")]),
            []
        );
        assert_eq!(violations(published, &[(0, "a b c f d"), (0, "a b c f d")]), [], "d ran after f");
        assert_eq!(
            violations(published, &[(0, "a b"), (0, "f g")]),
            [MessageViolation::Missed { connection: 1, text: "a".into(), heard: "g".into() }]
        );
    }

    #[test]
    fn unpublished_message_is_reported() {
        let found = violations("a:1:2", &[(0, "a x")]);
        assert!(matches!(&found[..], [MessageViolation::Unsaid { text, .. }] if text == "x"));

        // The publication of e was refused.
        let found = violations("a:1:2 e:3:!", &[(0, "a e")]);
        assert!(matches!(&found[..], [MessageViolation::Unsaid { text, .. }] if text == "e"));
    }

    #[test]
    fn duplicate_or_reordered_message_is_reported() {
        assert!(matches!(
            &violations("a:1:2 b:3:4", &[(0, "a b a")])[..],
            [MessageViolation::Twice { .. }, MessageViolation::AgainstTime { .. }]
        ));
        assert!(matches!(
            &violations("a:1:2 b:3:4", &[(0, "b a")])[..],
            [MessageViolation::AgainstTime { .. }]
        ));
    }

    #[test]
    fn missed_message_is_reported() {
        assert!(matches!(
            &violations("a:1:2 b:3:4 c:5:6", &[(0, "a c")])[..],
            [MessageViolation::Missed { .. }]
        ));
        // The time at which b was published is unknown, but one connection received it.
        let found = violations("a:1:2 b:3:? c:5:6", &[(0, "a c"), (0, "a b c")]);
        assert_eq!(found, [MessageViolation::Different { connections: [0, 1], after: "a".into() }]);
        assert_eq!(
            violations("a:1:2 b:3:? c:4:?", &[(0, "a b c"), (0, "a c b")]),
            [MessageViolation::Different { connections: [0, 1], after: "a".into() }]
        );
    }
}
