//! Random requests for the differential test, drawn from a weighted table (`requests.txt`) by a seed.

use std::sync::LazyLock;

use super::rule::Rule;
use super::short_scripts::{ARGUMENTS, short_script};
use crate::rng::Rng;

/// Request, and the rule that compares the replies to it.
#[derive(Clone, Debug)]
pub struct Request {
    pub words: Vec<Vec<u8>>,
    pub rule: Rule,
}

impl Request {
    /// Returns a request whose replies must be equal byte by byte.
    pub fn of(words: &[&str]) -> Self {
        Self { words: words.iter().map(|word| word.as_bytes().to_vec()).collect(), rule: Rule::Same }
    }

    /// Returns the request in readable form.
    pub fn shown(&self) -> String {
        let words = self.words.iter().map(|word| word.escape_ascii().to_string());
        words.collect::<Vec<_>>().join(" ")
    }
}

/// Returns the scripts that requests run by their source or their hash.
pub fn scripts() -> impl Iterator<Item = &'static str> {
    include_str!("scripts.txt").lines().filter(|line| !line.is_empty() && !line.starts_with('#'))
}

/// Line of the table: a template for requests, and how often it is drawn.
struct Kind {
    weight: i64,
    rule: Rule,
    /// No mistake is made in it, because the reply to the altered request would be random.
    forbids_mistakes: bool,
    words: Vec<&'static str>,
}

static KINDS: LazyLock<Vec<Kind>> = LazyLock::new(|| {
    let lines =
        include_str!("requests.txt").lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines.map(kind).collect()
});

/// Parses a line of `requests.txt`, such as `4 SET {k} {v} {EX|PX} {t}`. The head of that file explains the
/// signs in and after the weight.
fn kind(line: &'static str) -> Kind {
    let (head, words) = line.split_once(' ').expect("a weight and a request");
    let forbids_mistakes = head.ends_with('=');
    let head = head.trim_end_matches('=');

    let number = |text: &str| text.parse().expect("a number");
    let (weight, rule) = if head == "%" {
        (1, Rule::AnyOrder)
    } else if head == "&" {
        (1, Rule::Each(vec![Rule::Same, Rule::AnyOrder]))
    } else if let Some(near) = head.strip_prefix('~') {
        (2, Rule::Near(number(near)))
    } else if let Some(weight) = head.strip_suffix('!') {
        (number(weight), Rule::OwnWords)
    } else {
        (number(head), Rule::Same)
    };
    Kind { weight, rule, forbids_mistakes, words: words.split(' ').collect() }
}

/// Number of keys. They are few, so that requests meet each other's values.
const KEYS: u64 = 8;

/// Values of keys. Those at the indices 1 to 8 are numbers, or resemble them.
const VALUES: [&[u8]; 14] = [
    b"",
    b"0",
    b"7",
    b"-3",
    b"10",
    b"010",
    b"3.5",
    b"9223372036854775807",
    b"-9223372036854775808",
    b"abc",
    b"a b\r\nc",
    b"\x01\x7f\xc3\xa9",
    b"k1",
    b"a value of some length, longer than what is kept together with its header",
];

/// Random requests that depend only on the seed and the hashes of the scripts.
pub struct Stream {
    rng: Rng,
    hashes: Vec<Vec<u8>>,
    /// Requests that were drawn already and come before new ones.
    ahead: std::collections::VecDeque<Request>,
}

impl Stream {
    pub fn new(seed: u64, hashes: Vec<Vec<u8>>) -> Self {
        Self { rng: Rng::new(seed), hashes, ahead: std::collections::VecDeque::new() }
    }

    /// Returns the next request. One draw in 25 begins a transaction, whose requests then follow in order.
    pub fn take(&mut self) -> Request {
        if let Some(next) = self.ahead.pop_front() {
            return next;
        }
        if self.rng.one_in(25) {
            self.draw_transaction();
            return self.ahead.pop_front().expect("it has a beginning");
        }
        self.draw_request()
    }

    /// Returns how many requests are sent in one batch.
    pub fn together(&mut self) -> u64 {
        1 + self.rng.below(64)
    }

    /// Draws a transaction. It watches only keys that exist: for a missing key `WATCH` may report a change
    /// that did not happen.
    fn draw_transaction(&mut self) {
        if self.rng.one_in(3) {
            let key = self.key();
            let key = String::from_utf8_lossy(&key).into_owned();
            self.ahead.extend([Request::of(&["SET", &key, "7"]), Request::of(&["WATCH", &key])]);
            for _ in 0..self.rng.below(2) {
                let between = self.draw_request();
                self.ahead.push_back(between);
            }
        }

        // A queued request only gets `QUEUED`. Its real reply is an element of the reply to `EXEC`, so its
        // rule moves there.
        self.ahead.push_back(Request::of(&["MULTI"]));
        let mut rules = Vec::new();
        for _ in 0..self.rng.below(6) {
            let queued = self.draw_request();
            rules.push(queued.rule.clone());
            self.ahead.push_back(Request { rule: Rule::Same, ..queued });
        }
        let end = if self.rng.one_in(10) { "DISCARD" } else { "EXEC" };
        self.ahead.push_back(Request { rule: Rule::Each(rules), ..Request::of(&[end]) });
    }

    /// Draws a line of the table by weight and fills in its placeholders. One request in 40 then gets a
    /// mistake.
    fn draw_request(&mut self) -> Request {
        let total_weight: i64 = KINDS.iter().map(|kind| kind.weight).sum();
        let mut remaining =
            i64::try_from(self.rng.below(total_weight.unsigned_abs())).expect("below the sum");
        let kind = KINDS.iter().find(|kind| {
            remaining -= kind.weight;
            remaining < 0
        });
        let kind = kind.expect("the place is below the sum");

        let words = kind.words.iter().filter_map(|word| self.word(word)).collect();
        let mut request = Request { words, rule: kind.rule.clone() };
        if self.rng.one_in(40) && !kind.forbids_mistakes {
            self.add_mistake(&mut request);
        }
        request
    }

    /// Returns a word of a template, with a random value for a placeholder in braces. Returns `None` for the
    /// empty choice of `{A|B|}`.
    fn word(&mut self, word: &str) -> Option<Vec<u8>> {
        let Some(inner) = word.strip_prefix('{').and_then(|word| word.strip_suffix('}')) else {
            return Some(word.into());
        };
        Some(match inner {
            // A key, any value, and an integer.
            "k" => self.key(),
            "v" => VALUES[self.draw_index(VALUES.len())].to_vec(),
            "i" => VALUES[1 + self.draw_index(8)].to_vec(),
            // A small integer, from -6 to 17.
            "o" => (i64::try_from(self.rng.below(24)).expect("few") - 6).to_string().into(),
            // A long time to live: at least 1,000 s, even if the command takes milliseconds.
            "t" => (1_000_000 + self.rng.below(400_000_000)).to_string().into(),
            // A time to live that has passed.
            "z" => ["0", "-1", "-1000"][self.draw_index(3)].into(),
            // The source of a script of `scripts.txt`.
            "s" => {
                let index = self.draw_index(self.hashes.len());
                scripts().nth(index)?.into()
            }
            // A generated script, and an argument for it.
            "short" => short_script(&mut |end| self.draw_index(end)).into(),
            "n" => ARGUMENTS[self.draw_index(ARGUMENTS.len())].into(),
            // The hash of a loaded script.
            "sha" => {
                let index = self.draw_index(self.hashes.len());
                self.hashes[index].clone()
            }
            words => {
                let words: Vec<&str> = words.split('|').collect();
                let word = words[self.draw_index(words.len())];
                return (!word.is_empty()).then(|| word.into());
            }
        })
    }

    /// Makes a typical mistake in a request: a word is missing, repeated, in lower case, or replaced by a
    /// value.
    fn add_mistake(&mut self, request: &mut Request) {
        let index = self.draw_index(request.words.len());
        match self.rng.below(4) {
            0 => drop(request.words.pop()),
            1 => request.words.push(request.words[index].clone()),
            2 => request.words[index].make_ascii_lowercase(),
            // Numbers stay as they are: one may be a time, and must not expire between the two replies.
            _ if index > 0 && !is_number(&request.words[index]) => {
                request.words[index] = VALUES[self.draw_index(VALUES.len())].to_vec()
            }
            _ => request.words[0].make_ascii_lowercase(),
        }

        // An empty request would get no reply.
        if request.words.is_empty() {
            request.words.push(b"PING".into());
        }
    }

    fn key(&mut self) -> Vec<u8> {
        format!("k{}", self.rng.below(KEYS)).into()
    }

    /// Returns a random index into a list of `count` items.
    fn draw_index(&mut self, count: usize) -> usize {
        usize::try_from(self.rng.below(count as u64)).expect("it is below a length")
    }
}

fn is_number(word: &[u8]) -> bool {
    str::from_utf8(word).is_ok_and(|text| text.parse::<i64>().is_ok())
}
