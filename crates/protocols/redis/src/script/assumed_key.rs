//! Simulated key in one assumed state, and the commands that a script can call on it.
//!
//! Each state of the key has a simulation of its own. A command that cannot be simulated stops the script as
//! unsupported, and the engine runs it instead.

use bytes::Bytes;
use domain::limits::TTL_MS_MAX;

use super::Unsupported;
use super::value::{Remaining, Value};
use crate::Error;
use crate::codec::decode;
use crate::command;
use crate::command::seconds;

/// State of the key when the script starts.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Case {
    Absent,
    /// A `value` of `None` is the *unknown* value: any other than the one that the script compares with.
    Holding {
        value: Option<Bytes>,
        /// The key has an expiry.
        ending: bool,
    },
    /// The real key.
    Actual {
        /// `None` if it is no string.
        value: Option<Bytes>,
        remaining_ms: Option<u64>,
    },
}

#[derive(Clone, Debug, PartialEq)]
pub(super) struct SimulatedKey {
    /// The key that the script uses.
    pub(super) key: Option<Bytes>,
    /// The text that the unknown value was compared with.
    pub(super) compared: Option<Bytes>,
    /// The script has read the value of an existing key, which Redis refuses if it is no string.
    pub(super) asked: bool,
    /// Current content; `None` if the key is absent.
    held: Option<Held>,
    wrote: bool,
    /// Content when the script started.
    before: Option<Held>,
}

#[derive(Clone, Debug, PartialEq)]
struct Held {
    /// A text, or unknown; `None` if it is no string.
    value: Option<Value>,
    end: End,
}

/// Expiry of the key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum End {
    Never,
    /// The unknown expiry that it had when the script started.
    Had,
    /// The same, with the remaining milliseconds, for the real key.
    Left(u64),
    InMs(i64),
    /// The expiry that it had, extended by this.
    LaterByMs(i64),
}

/// Effect of the script on the key.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Change {
    Same,
    Gone,
    /// `value` is `None` if it was kept.
    Becomes {
        value: Option<Bytes>,
        end: End,
    },
}

/// Reason why a script stops early.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Stop {
    /// The script cannot be simulated.
    Unsupported(Unsupported),
    /// Redis would return the same error.
    Error(Error),
}

impl From<Unsupported> for Stop {
    fn from(unsupported: Unsupported) -> Self {
        Self::Unsupported(unsupported)
    }
}

pub(super) fn unsupported<T>(reason: impl Into<String>) -> Result<T, Stop> {
    Err(Unsupported::new(reason).into())
}

impl SimulatedKey {
    pub(super) fn new(case: Case) -> Self {
        let held = match case {
            Case::Absent => None,
            Case::Holding { value, ending } => {
                let end = if ending { End::Had } else { End::Never };
                Some(Held { value: Some(value.map_or(Value::Unknown, Value::Text)), end })
            }
            Case::Actual { value, remaining_ms } => {
                Some(Held { value: value.map(Value::Text), end: remaining_ms.map_or(End::Never, End::Left) })
            }
        };
        Self { key: None, compared: None, asked: false, before: held.clone(), held, wrote: false }
    }

    /// Returns the difference between the key at the start of the script and now.
    pub(super) fn change(&self) -> Change {
        match (&self.before, &self.held) {
            _ if !self.wrote => Change::Same,
            (None, None) => Change::Same,
            (Some(_), None) => Change::Gone,
            (before, Some(held)) => {
                let kept = before.as_ref().is_some_and(|before| before.value == held.value);
                // Only a new text is reported: `None` stands for a value that was kept.
                let value = match &held.value {
                    Some(Value::Text(value)) if !kept => Some(value.clone()),
                    _ => None,
                };
                Change::Becomes { value, end: held.end }
            }
        }
    }

    /// Compares the unknown value with `text`. They differ by definition of the unknown value. A second text
    /// is unsupported.
    pub(super) fn compare(&mut self, text: &Bytes) -> Result<bool, Stop> {
        match &self.compared {
            Some(compared) if compared != text => {
                unsupported("it compares the value with more than one text")
            }
            _ => {
                self.compared = Some(text.clone());
                Ok(false)
            }
        }
    }

    /// Executes `redis.call`.
    pub(super) fn call(&mut self, arguments: &[Value]) -> Result<Value, Stop> {
        let Some((name, arguments)) = arguments.split_first() else {
            return Err(script_error("ERR Please specify at least one argument for this redis lib call"));
        };
        let Some(name) = name.bytes() else { return unsupported("a command's name is not a text") };
        let name = String::from_utf8_lossy(&name).to_ascii_lowercase();

        match name.as_str() {
            "get" => {
                // Only the unknown value could be of another type. One that the script itself has set is a
                // string.
                self.asked |= self.held.as_ref().is_some_and(|held| held.value == Some(Value::Unknown));
                self.read(arguments, |held| match held {
                    // A script sees a null reply as `false`.
                    None => Ok(Value::Bool(false)),
                    Some(held) => {
                        held.value.clone().ok_or_else(|| script_error(&Error::WrongKind.to_string()))
                    }
                })
            }
            "exists" => self.read(arguments, |held| Ok(flag(held.is_some()))),
            "pttl" => self.read(arguments, |held| remaining(held, false)),
            "ttl" => self.read(arguments, |held| remaining(held, true)),
            "del" | "unlink" => self.remove(arguments),
            "expire" => self.expire(arguments, 1000, "expire"),
            "pexpire" => self.expire(arguments, 1, "pexpire"),
            "persist" => self.persist(arguments),
            "set" => self.set(arguments),
            "setnx" => self.setnx(arguments),
            "setex" => self.setex(arguments, 1000, "setex"),
            "psetex" => self.setex(arguments, 1, "psetex"),
            // The engine runs every other command that exists, or gives Redis's error for it.
            _ if command::COMMANDS.find(name.as_bytes()).is_some()
                || command::is_kept_from_scripts(name.as_bytes()) =>
            {
                unsupported(format!("it calls '{name}', which no supported script does"))
            }
            _ => Err(script_error("ERR Unknown Redis command called from script")),
        }
    }
}

// The commands.
impl SimulatedKey {
    fn read(
        &mut self,
        arguments: &[Value],
        look: fn(Option<&Held>) -> Result<Value, Stop>,
    ) -> Result<Value, Stop> {
        let [key] = arguments else { return Err(wrong_count()) };
        self.name(key)?;
        look(self.held.as_ref())
    }

    fn remove(&mut self, arguments: &[Value]) -> Result<Value, Stop> {
        let [key] = arguments else { return Err(wrong_count()) };
        self.name(key)?;
        let held = self.held.take().is_some();
        self.wrote |= held;
        Ok(flag(held))
    }

    fn expire(&mut self, arguments: &[Value], unit_ms: i64, command: &'static str) -> Result<Value, Stop> {
        let [key, duration] = arguments else { return Err(wrong_count()) };
        self.name(key)?;
        let end = match duration {
            // `PEXPIRE key (pttl + n)` extends the expiry by n, whatever time is left.
            Value::Remaining(Remaining { seconds: false, plus }) if unit_ms == 1 => {
                End::LaterByMs(whole(*plus).ok_or_else(not_an_integer)?)
            }
            duration => End::InMs(milliseconds(duration, unit_ms, command)?),
        };

        // As in Redis, the duration is checked even for an absent key, and one of 0 or less deletes the key.
        let Some(held) = &mut self.held else { return Ok(flag(false)) };
        self.wrote = true;
        held.end = end;
        if matches!(end, End::InMs(ms) if ms <= 0) {
            self.held = None;
        }
        Ok(flag(true))
    }

    fn persist(&mut self, arguments: &[Value]) -> Result<Value, Stop> {
        let [key] = arguments else { return Err(wrong_count()) };
        self.name(key)?;
        match &mut self.held {
            Some(held) if held.end != End::Never => {
                held.end = End::Never;
                self.wrote = true;
                Ok(flag(true))
            }
            _ => Ok(flag(false)),
        }
    }

    fn setnx(&mut self, arguments: &[Value]) -> Result<Value, Stop> {
        let [key, value] = arguments else { return Err(wrong_count()) };
        self.name(key)?;
        let free = self.held.is_none();
        if free {
            self.write(value, End::Never)?;
        }
        Ok(flag(free))
    }

    fn setex(&mut self, arguments: &[Value], unit_ms: i64, command: &'static str) -> Result<Value, Stop> {
        let [key, duration, value] = arguments else { return Err(wrong_count()) };
        self.name(key)?;
        let ms = milliseconds(duration, unit_ms, command)?;
        if ms <= 0 {
            return Err(script_error(&Error::InvalidExpire(command).to_string()));
        }
        self.write(value, End::InMs(ms))?;
        Ok(Value::Status(Bytes::from_static(b"OK")))
    }

    /// `SET key value [NX | XX] [EX seconds | PX milliseconds | KEEPTTL]`. A repeated or contradicting option
    /// is left to the engine.
    fn set(&mut self, arguments: &[Value]) -> Result<Value, Stop> {
        let [key, value, options @ ..] = arguments else { return Err(wrong_count()) };
        self.name(key)?;

        let mut options = options.iter();
        let mut must_exist = None;
        let mut end = None;
        while let Some(option) = options.next() {
            let option = option.bytes().unwrap_or_default().to_ascii_lowercase();
            match option.as_slice() {
                b"nx" if must_exist.is_none() => must_exist = Some(false),
                b"xx" if must_exist.is_none() => must_exist = Some(true),
                b"keepttl" if end.is_none() => {
                    end = Some(self.held.as_ref().map_or(End::Never, |held| held.end));
                }
                b"ex" | b"px" if end.is_none() => {
                    let unit_ms = if option == b"ex" { 1000 } else { 1 };
                    let duration = options.next().ok_or_else(|| script_error("ERR syntax error"))?;
                    let ms = milliseconds(duration, unit_ms, "set")?;
                    if ms <= 0 {
                        return Err(script_error(&Error::InvalidExpire("set").to_string()));
                    }
                    end = Some(End::InMs(ms));
                }
                _ => return unsupported("it uses an option of 'set' other than NX, XX, EX, PX and KEEPTTL"),
            }
        }

        // A condition that does not hold gives a null reply, which a script sees as `false`.
        if must_exist.is_some_and(|present| present != self.held.is_some()) {
            return Ok(Value::Bool(false));
        }
        self.write(value, end.unwrap_or(End::Never))?;
        Ok(Value::Status(Bytes::from_static(b"OK")))
    }

    fn write(&mut self, value: &Value, end: End) -> Result<(), Stop> {
        let Some(value) = value.bytes() else { return unsupported("it writes a value that is not a text") };
        self.held = Some(Held { value: Some(Value::Text(value)), end });
        self.wrote = true;
        Ok(())
    }

    /// Records the key. A second key is unsupported.
    fn name(&mut self, key: &Value) -> Result<(), Stop> {
        let Some(key) = key.bytes() else { return unsupported("a key is not a text") };
        match &self.key {
            Some(named) if *named != key => unsupported("it uses more than one key"),
            _ => {
                self.key = Some(key);
                Ok(())
            }
        }
    }
}

fn flag(flag: bool) -> Value {
    Value::Number(if flag { 1.0 } else { 0.0 })
}

/// Returns the result of `PTTL` or `TTL`: -2 for an absent key, and -1 for a key without expiry.
fn remaining(held: Option<&Held>, in_seconds: bool) -> Result<Value, Stop> {
    let in_unit = |ms: i64| Value::Number(if in_seconds { seconds(ms) } else { ms } as f64);
    Ok(match held.map(|held| held.end) {
        None => Value::Number(-2.0),
        Some(End::Never) => Value::Number(-1.0),
        Some(End::Had) => Value::Remaining(Remaining { seconds: in_seconds, plus: 0.0 }),
        Some(End::Left(ms)) => in_unit(i64::try_from(ms).unwrap_or(i64::MAX)),
        Some(End::InMs(ms)) => in_unit(ms),
        Some(End::LaterByMs(ms)) if !in_seconds => {
            Value::Remaining(Remaining { seconds: false, plus: ms as f64 })
        }
        Some(End::LaterByMs(_)) => return unsupported("it asks for the seconds left after adding to them"),
    })
}

/// Parses a duration and returns it in milliseconds. Beyond the limit the command is refused.
fn milliseconds(duration: &Value, unit_ms: i64, command: &'static str) -> Result<i64, Stop> {
    let Some(text) = duration.bytes() else {
        return unsupported(
            "it computes a duration from the remaining time in another way than by adding to it",
        );
    };
    let number = decode::integer(&text).ok_or_else(not_an_integer)?;
    let ms = number.checked_mul(unit_ms).filter(|ms| *ms <= TTL_MS_MAX);
    ms.ok_or_else(|| script_error(&Error::InvalidExpire(command).to_string()))
}

/// Returns an integer, or `None` for a fraction and for a number that a double cannot hold exactly.
fn whole(number: f64) -> Option<i64> {
    // 9e15 is just below 2^53.
    (number.fract() == 0.0 && number.abs() < 9e15).then_some(number as i64)
}

fn not_an_integer() -> Stop {
    script_error(&Error::NotAnInteger.to_string())
}

fn wrong_count() -> Stop {
    script_error("ERR Wrong number of args calling Redis command from script")
}

/// Returns an error that Redis would raise too. The caller adds the script's SHA-1.
fn script_error(message: &str) -> Stop {
    Stop::Error(Error::InScript { message: message.to_owned(), sha: String::new() })
}
