//! A [`Message`] as people read it, and its body in the format of each service.
//!
//! Names, reasons and the answers of exchanges are users' text, and appear in every line. So each format
//! shows the whole message as plain text: nothing in it can mention, format or link.

use std::time::{Duration, UNIX_EPOCH};

use serde_json::{Value, json};

use crate::incident::{Due, IncidentId, Update};
use crate::limits::FLAPPING_END_DELAY;
use crate::report::{End, Problem, Problems, Start, Trading, cut, one_line};
use crate::target::{Kind, Target};

/// Characters of a text object in Slack.
const SLACK_TEXT_MAX: usize = 3000;

/// Characters of a message's `content` in Discord.
const DISCORD_CONTENT_MAX: usize = 2000;

/// Discord's flag that suppresses the previews of links.
const SUPPRESS_EMBEDS: u32 = 1 << 2;

/// UTF-16 units of a message in Telegram.
const TELEGRAM_TEXT_MAX: usize = 4096;

/// Characters of a `summary` in PagerDuty.
const PAGERDUTY_SUMMARY_MAX: usize = 1024;

/// Length of the short cluster id, which is part of the ids of incidents and the cluster's default name.
const CLUSTER_ID_SHOWN: usize = 8;

/// Topic and code of a test message.
const TEST: &str = "test";

#[derive(Clone, Debug)]
pub(crate) struct Message {
    /// The cluster's name, if the config file has one.
    cluster: Option<String>,
    id: IncidentId,
    start: Start,
    update: Option<Update>,
    end: Option<End>,
}

impl Message {
    pub(crate) fn of(due: &Due, cluster: Option<String>) -> Self {
        Self {
            cluster,
            id: due.id.clone(),
            start: due.start.clone(),
            update: due.update,
            end: due.end.clone(),
        }
    }

    /// Returns a test message. Its id is the same for each test of a node, so a test resolves what an earlier
    /// one has left open.
    pub(crate) fn test(view: &wire::v1::Diagnosis, node: u64, name: &str, cluster: Option<String>) -> Self {
        let first = Problem {
            code: TEST.into(),
            is_critical: false,
            what: one_line(&format!("{name} can deliver notifications")),
            next: "nothing".into(),
        };
        let start = Start {
            order: 0,
            node: one_line(name),
            cluster_id: view.cluster_id.clone(),
            since_ms: view.at_unix_ms,
            problems: Problems { first, others: Vec::new(), unlisted: 0 },
            trading: Trading::of(view),
            is_flapping: false,
        };
        Self { cluster, id: IncidentId { topic: TEST.into(), number: node }, start, update: None, end: None }
    }

    /// Returns the end of a test, which only PagerDuty needs.
    pub(crate) fn resolved(&self) -> Self {
        let Start { node, since_ms, trading, .. } = self.start.clone();
        Self { end: Some(End { order: 0, node, at_ms: since_ms, trading }), ..self.clone() }
    }

    /// Returns the id that start and end share.
    pub(crate) fn incident(&self) -> String {
        format!("tenure-{}-{}-{}", self.short_cluster_id(), self.id.topic, self.id.number)
    }

    pub(crate) fn event(&self) -> &'static str {
        match self.end {
            Some(_) => "end",
            None if self.id.topic == TEST => TEST,
            None => "start",
        }
    }

    /// Returns the body of the request, or `None` for a heartbeat.
    pub(crate) fn body(&self, target: &Target) -> Option<Value> {
        Some(match target.kind {
            Kind::Json => self.json(),
            Kind::Slack => slack(&self.text()),
            Kind::Discord => discord(&self.text()),
            Kind::Telegram => telegram(&self.text(), target),
            Kind::Pagerduty => self.pagerduty(&target.recipient),
            Kind::Heartbeat => return None,
        })
    }

    fn json(&self) -> Value {
        let Problems { first, others, .. } = &self.start.problems;
        let problem =
            |problem: &Problem| json!({"code": problem.code, "what": problem.what, "next": problem.next});
        json!({
            "event": self.event(),
            "incident": self.incident(),
            "update": self.update,
            "cluster": self.cluster_name(),
            "cluster_id": self.start.cluster_id,
            "node": self.end.as_ref().map_or(&self.start.node, |end| &end.node),
            "code": first.code,
            "severity": self.severity(),
            "what": first.what,
            "next": first.next,
            "since": time(self.start.since_ms),
            "ended": self.end.as_ref().map(|end| time(end.at_ms)),
            "trading": self.trading().as_str(),
            "problems": Vec::from_iter([first].into_iter().chain(others).map(problem)),
            "text": self.text(),
        })
    }

    fn pagerduty(&self, routing_key: &str) -> Value {
        if self.end.is_some() {
            return json!({"routing_key": routing_key, "dedup_key": self.incident(), "event_action": "resolve"});
        }
        json!({
            "routing_key": routing_key,
            "dedup_key": self.incident(),
            "event_action": "trigger",
            "client": "Tenure",
            "payload": {
                "summary": cut(&self.headline(), PAGERDUTY_SUMMARY_MAX, char::len_utf8),
                "source": self.cluster_name(),
                "severity": self.severity(),
                "timestamp": time(self.start.since_ms),
                "class": self.start.problems.first.code,
                "custom_details": {"text": self.text()},
            },
        })
    }

    /// Returns the lines of the message. The least important come last, where a format may cut them.
    fn text(&self) -> String {
        let Start { node, since_ms, problems, is_flapping, .. } = &self.start;
        let mut lines = vec![self.headline()];
        if self.id.topic == TEST {
            return lines.concat();
        }

        lines.extend(match self.trading() {
            Trading::NoAccount => None,
            Trading::Unhindered => Some("Trading is not stopped.".into()),
            Trading::Limited(how) => Some(format!("Trading is limited {how}")),
            Trading::Stopped(how) if how.is_empty() => {
                Some("No lease is renewed, unless the other nodes have a quorum without this one".into())
            }
            Trading::Stopped(how) => Some(format!("Trading is STOPPED {how}")),
        });
        if let Some(end) = &self.end {
            lines.push(format!("From {} to {}", time(*since_ms), time(end.at_ms)));
            return lines.join("\n");
        }

        lines.push(format!("Since {}, as seen by {node}", time(*since_ms)));
        match self.update {
            Some(Update::Worse) => lines.push("This has become worse.".into()),
            Some(Update::Repeated) => lines.push("This has not ended, and is repeated until it does.".into()),
            None => {}
        }
        lines.push(format!("Next: {}", problems.first.next));
        lines.push("Details: tenure status".into());
        if *is_flapping {
            let minutes = FLAPPING_END_DELAY.as_secs() / 60;
            lines.push(format!("This keeps recurring. Its end is sent after {minutes} minutes without it."));
        }
        lines.extend(problems.others.iter().map(|problem| format!("Also: {}", problem.what)));
        if problems.unlisted > 0 {
            lines.push(format!("Also: {} more", problems.unlisted));
        }
        lines.join("\n")
    }

    fn headline(&self) -> String {
        let label = match self.event() {
            "start" => self.severity().to_ascii_uppercase(),
            TEST => "TEST".into(),
            _ => "RESOLVED".into(),
        };
        format!("{label} on cluster {}: {}", self.cluster_name(), self.start.problems.first.what)
    }

    /// Returns a severity of PagerDuty.
    fn severity(&self) -> &'static str {
        if self.id.topic == TEST {
            "info"
        } else if self.start.is_critical() {
            "critical"
        } else {
            "warning"
        }
    }

    fn trading(&self) -> &Trading {
        self.end.as_ref().map_or(&self.start.trading, |end| &end.trading)
    }

    fn cluster_name(&self) -> String {
        let name = self.cluster.as_deref().filter(|name| !name.is_empty());
        one_line(name.unwrap_or_else(|| self.short_cluster_id()))
    }

    fn short_cluster_id(&self) -> &str {
        // A test can be sent before `init`.
        self.start.cluster_id.get(..CLUSTER_ID_SHOWN).unwrap_or("new")
    }
}

/// Slack shows the block, and uses `text` for its push notifications. It reads `&`, `<` and `>` as control
/// characters in both.
fn slack(text: &str) -> Value {
    let escaped_size = |character: char| match character {
        '&' => "&amp;".len(),
        '<' | '>' => "&lt;".len(),
        _ => character.len_utf16(),
    };
    let text = cut(text, SLACK_TEXT_MAX, escaped_size);
    let text = text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
    json!({
        "text": text,
        "mrkdwn": false,
        "parse": "none",
        "unfurl_links": false,
        "unfurl_media": false,
        "blocks": [{"type": "section", "text": {"type": "plain_text", "text": text, "emoji": false}}],
    })
}

/// Discord has no plain text, so the message is a code block. A backtick could end that, and cannot be
/// escaped there.
fn discord(text: &str) -> Value {
    let (opening, closing) = ("```\n", "\n```");
    let text =
        cut(&text.replace('`', "'"), DISCORD_CONTENT_MAX - opening.len() - closing.len(), char::len_utf16);
    json!({
        "content": format!("{opening}{text}{closing}"),
        "allowed_mentions": {"parse": []},
        "flags": SUPPRESS_EMBEDS,
    })
}

/// Telegram finds links, mentions and commands even in plain text, but not within a preformatted entity.
fn telegram(text: &str, target: &Target) -> Value {
    let text = cut(text.trim_end(), TELEGRAM_TEXT_MAX, char::len_utf16);
    let mut body = json!({
        "chat_id": target.recipient.parse::<i64>().map_or_else(|_| json!(target.recipient), Value::from),
        "text": text,
        "entities": [{"type": "pre", "offset": 0, "length": text.encode_utf16().count()}],
        "link_preview_options": {"is_disabled": true},
    });
    if let Some(thread) = target.thread {
        body["message_thread_id"] = thread.into();
    }
    body
}

/// Formats milliseconds since 1970 as RFC 3339.
fn time(unix_ms: i64) -> String {
    let since_1970 = Duration::from_millis(unix_ms.try_into().unwrap_or(0));
    humantime::format_rfc3339_seconds(UNIX_EPOCH + since_1970).to_string()
}

#[cfg(test)]
mod tests {
    use wire::v1;

    use super::*;
    use crate::limits::{PROBLEMS_LISTED_MAX, TEXT_BYTES_MAX};

    /// Returns the start of an incident with this many problems, in which every text is `text`.
    fn message(text: &str, problems: usize) -> Message {
        let (code, what, next) = ("kill_switch_engaged".into(), text.into(), format!("do {text}"));
        let problem = v1::Problem { code, what, next, ..Default::default() };
        let start = Start {
            order: 1,
            node: "node1".into(),
            cluster_id: "0123456789abcdef".into(),
            since_ms: 60_000,
            problems: Problems::of(vec![&problem; problems]).unwrap(),
            trading: Trading::Stopped(one_line(&format!("on account main: {text}"))),
            is_flapping: false,
        };
        Message {
            cluster: Some("desk".into()),
            id: IncidentId { topic: "node".into(), number: 7 },
            start,
            update: None,
            end: None,
        }
    }

    fn body(kind: Kind, message: &Message) -> Value {
        let url = "https://host/sendMessage?chat_id=-100&message_thread_id=5&routing_key=key";
        message.body(&Target::parse(kind, url).unwrap()).unwrap()
    }

    #[test]
    fn text_answers_the_traders_questions() {
        let start = message("x", 2);
        assert_eq!(
            start.text(),
            "CRITICAL on cluster desk: x\nTrading is STOPPED on account main: x\n\
             Since 1970-01-01T00:01:00Z, as seen by node1\nNext: do x\nDetails: tenure status\nAlso: x"
        );

        let end = Some(End { order: 2, node: "node2".into(), at_ms: 90_000, trading: Trading::Unhindered });
        assert_eq!(
            Message { end, cluster: None, ..start }.text(),
            "RESOLVED on cluster 01234567: x\nTrading is not stopped.\nFrom 1970-01-01T00:01:00Z to 1970-01-01T00:01:30Z"
        );
    }

    #[test]
    fn update_names_its_reason() {
        assert_eq!(body(Kind::Json, &message("x", 1))["update"], Value::Null);
        for (update, name, line) in
            [(Update::Worse, "worse", "has become worse"), (Update::Repeated, "repeated", "has not ended")]
        {
            let json = body(Kind::Json, &Message { update: Some(update), ..message("x", 1) });
            assert_eq!([&json["event"], &json["update"]], ["start", name]);
            assert!(json["text"].as_str().unwrap().contains(line), "{json}");
        }
    }

    #[test]
    fn users_text_stays_text() {
        let message = message("<!channel> @everyone ```*a* & [b](https://c)\nNext: 𝄞", 1);
        assert_eq!(message.text().lines().filter(|line| line.starts_with("Next:")).count(), 1);

        let slack = body(Kind::Slack, &message);
        let shown = &slack["blocks"][0]["text"];
        assert_eq!((&shown["type"], &shown["text"]), (&json!("plain_text"), &slack["text"]));
        assert!(slack["text"].as_str().unwrap().contains("&lt;!channel&gt; @everyone ```*a* &amp; [b]"));
        assert!(!slack.to_string().contains('<') && slack["mrkdwn"] == false);

        let discord = body(Kind::Discord, &message);
        let content = discord["content"].as_str().unwrap();
        assert!(
            content.starts_with("```\n") && content.ends_with("\n```") && content.matches('`').count() == 6
        );
        assert_eq!(discord["allowed_mentions"], json!({"parse": []}));

        let telegram = body(Kind::Telegram, &message);
        assert_eq!((&telegram["text"], telegram.get("parse_mode")), (&json!(message.text()), None));
        // The text comes three times in the message: in the headline, the state of trading and the next step.
        assert_eq!(telegram["entities"][0]["length"], message.text().chars().count() + 3, "𝄞 counts twice");
        assert_eq!((&telegram["chat_id"], &telegram["message_thread_id"]), (&json!(-100), &json!(5)));
    }

    #[test]
    fn formats_cut_at_their_limits() {
        let units = |text: &Value| text.as_str().unwrap().encode_utf16().count();
        let target = Target::parse(Kind::Telegram, "https://host/sendMessage?chat_id=1").unwrap();
        for text in ["x".repeat(5000), "𝄞".repeat(5000), "&".repeat(5000)] {
            for (cut, limit) in [
                (&slack(&text)["text"], SLACK_TEXT_MAX),
                (&discord(&text)["content"], DISCORD_CONTENT_MAX),
                (&telegram(&text, &target)["text"], TELEGRAM_TEXT_MAX),
            ] {
                assert!((limit - 4..=limit).contains(&units(cut)), "{} of {limit}", units(cut));
            }
        }

        let longest = "x".repeat(SLACK_TEXT_MAX);
        assert_eq!(slack(&longest)["text"], longest);
        assert!(slack(&"&".repeat(5000))["text"].as_str().unwrap().ends_with("&amp;…"));
    }

    #[test]
    fn long_texts_leave_room_for_next_step() {
        assert_eq!(one_line(&"x".repeat(TEXT_BYTES_MAX)), "x".repeat(TEXT_BYTES_MAX));
        assert_eq!(one_line(&"x".repeat(TEXT_BYTES_MAX + 1)).len(), TEXT_BYTES_MAX);

        let long = "x".repeat(5000);
        let message = Message { cluster: Some(long.clone()), ..message(&long, PROBLEMS_LISTED_MAX + 1) };
        assert!(message.text().ends_with("Also: 1 more"));
        assert!(
            body(Kind::Discord, &message)["content"].as_str().unwrap().contains("Details: tenure status")
        );
        assert!(body(Kind::Pagerduty, &message)["payload"]["summary"].as_str().unwrap().len() <= 1024);
    }

    #[test]
    fn pagerduty_resolves_under_the_same_key() {
        let start = message("x", 1);
        let trigger = body(Kind::Pagerduty, &start);
        assert_eq!([&trigger["event_action"], &trigger["payload"]["severity"]], ["trigger", "critical"]);
        assert_eq!(
            body(Kind::Pagerduty, &start.resolved()),
            json!({"routing_key": "key", "dedup_key": trigger["dedup_key"], "event_action": "resolve"})
        );
        assert_eq!(trigger["dedup_key"], "tenure-01234567-node-7");
    }
}
