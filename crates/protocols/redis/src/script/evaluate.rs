//! Evaluates the syntax tree of a script on one simulated key. It is limited to [`SCRIPT_STEPS_MAX`] steps
//! and changes nothing but the simulated key.
//!
//! At each call, a script is evaluated once for each state that the key can be in. If the script exceeds the
//! limit or does something unsupported, the Lua engine runs it instead.
//!
//! Two values are symbolic. `Value::Unknown` is the key's value if it differs from the text that the script
//! compares it with. `Value::Remaining` is the key's remaining time, of which only a lower bound is known.

use bytes::Bytes;

use super::assumed_key::{SimulatedKey, Stop, unsupported};
use super::parser::{Block, Expression, Operator, Statement};
use super::value::{Remaining, Value};
use super::{Inputs, lexer};
use crate::limits::SCRIPT_STEPS_MAX;

/// Runs the script, which changes `simulated_key`, and returns its result.
pub(super) fn run(body: &Block, inputs: &Inputs, simulated_key: &mut SimulatedKey) -> Result<Value, Stop> {
    let mut evaluator = Evaluator { inputs, simulated_key, locals: Vec::new(), steps: 0 };
    match evaluator.block(body)? {
        Flow::Return(value) => Ok(value),
        Flow::Next | Flow::Break => Ok(Value::Nil),
    }
}

struct Evaluator<'a> {
    inputs: &'a Inputs,
    simulated_key: &'a mut SimulatedKey,
    /// Local variables, innermost last. The end of a block removes its own.
    locals: Vec<(&'a str, Value)>,
    steps: usize,
}

/// How execution continues after a statement.
enum Flow {
    Next,
    Break,
    Return(Value),
}

// Statements.
impl<'a> Evaluator<'a> {
    fn block(&mut self, block: &'a Block) -> Result<Flow, Stop> {
        let outer = self.locals.len();
        let mut flow = Flow::Next;
        for statement in block {
            flow = self.statement(statement)?;
            if !matches!(flow, Flow::Next) {
                break;
            }
        }
        self.locals.truncate(outer);
        Ok(flow)
    }

    fn statement(&mut self, statement: &'a Statement) -> Result<Flow, Stop> {
        self.step()?;
        match statement {
            Statement::Local(names, values) => {
                let values = self.values(values, names.len())?;
                self.locals.extend(names.iter().map(String::as_str).zip(values));
            }
            Statement::Assign(names, values) => {
                let values = self.values(values, names.len())?;
                for (name, value) in names.iter().zip(values) {
                    let Some((_, local)) = self.locals.iter_mut().rev().find(|(local, _)| local == name)
                    else {
                        return unsupported(format!("it assigns to the global '{name}'"));
                    };
                    *local = value;
                }
            }
            Statement::Call(call) => drop(self.value(call)?),
            Statement::Do(body) => return self.block(body),
            Statement::Break => return Ok(Flow::Break),
            Statement::Return(values) => {
                // All values are evaluated, but Redis returns only the first.
                return Ok(Flow::Return(self.values(values, 1)?.swap_remove(0)));
            }
            Statement::If(arms, otherwise) => {
                for (condition, body) in arms {
                    if self.value(condition)?.truth() {
                        return self.block(body);
                    }
                }
                return self.block(otherwise);
            }
            Statement::ForEach { names, list, body } => return self.for_each(names, list, body),
            Statement::ForNumber { name, from, to, step, body } => {
                return self.for_number(name, from, to, step.as_ref(), body);
            }
        }
        Ok(Flow::Next)
    }

    /// Runs `for name = from, to, step do body end`. As in Lua, the three numbers are evaluated only once.
    fn for_number(
        &mut self,
        name: &'a str,
        from: &'a Expression,
        to: &'a Expression,
        step: Option<&'a Expression>,
        body: &'a Block,
    ) -> Result<Flow, Stop> {
        let from = self.number(from)?;
        let to = self.number(to)?;
        let step = match step {
            Some(step) => self.number(step)?,
            None => 1.0,
        };
        if step == 0.0 {
            return unsupported("it has a loop that never ends or never begins");
        }

        let is_in_range = |number: f64| if step > 0.0 { number <= to } else { number >= to };
        let mut number = from;
        while is_in_range(number) {
            self.step()?;
            if let Some(flow) = self.iterate(vec![(name, Value::Number(number))], body)? {
                return Ok(flow);
            }
            number += step;
        }
        Ok(Flow::Next)
    }

    /// Runs `for index, item in ipairs(list) do body end`.
    fn for_each(&mut self, names: &'a [String], list: &'a Expression, body: &'a Block) -> Result<Flow, Stop> {
        let Value::List(items) = self.value(list)? else {
            return unsupported("it iterates over something other than a list");
        };

        // `ipairs` stops at a nil, but `pairs` goes on.
        if items.contains(&Value::Nil) {
            return unsupported("it iterates over a list with a nil in it");
        }

        for (index, item) in items.into_iter().enumerate() {
            self.step()?;
            let values = [Value::Number((index + 1) as f64), item];
            if let Some(flow) = self.iterate(names.iter().map(String::as_str).zip(values).collect(), body)? {
                return Ok(flow);
            }
        }
        Ok(Flow::Next)
    }

    /// Runs the body of a loop once. Returns `Some` if that ends the loop.
    fn iterate(&mut self, locals: Vec<(&'a str, Value)>, body: &'a Block) -> Result<Option<Flow>, Stop> {
        let outer = self.locals.len();
        self.locals.extend(locals);
        let flow = self.block(body)?;
        self.locals.truncate(outer);
        Ok(match flow {
            Flow::Next => None,
            Flow::Break => Some(Flow::Next),
            Flow::Return(value) => Some(Flow::Return(value)),
        })
    }

    /// Evaluates expressions, and adds nil up to `count` values.
    fn values(&mut self, expressions: &'a [Expression], count: usize) -> Result<Vec<Value>, Stop> {
        let mut values =
            expressions.iter().map(|expression| self.value(expression)).collect::<Result<Vec<_>, _>>()?;
        values.resize(count.max(values.len()), Value::Nil);
        Ok(values)
    }

    /// Counts one step against [`SCRIPT_STEPS_MAX`].
    fn step(&mut self) -> Result<(), Stop> {
        self.steps += 1;
        if self.steps > SCRIPT_STEPS_MAX { unsupported("it takes too many steps") } else { Ok(()) }
    }
}

// Expressions.
impl<'a> Evaluator<'a> {
    fn value(&mut self, expression: &'a Expression) -> Result<Value, Stop> {
        self.step()?;
        Ok(match expression {
            Expression::Nil => Value::Nil,
            Expression::Bool(truth) => Value::Bool(*truth),
            Expression::Number(number) => Value::Number(*number),
            Expression::Text(text) => Value::Text(text.clone()),
            Expression::Name(name) => self.name(name)?,
            Expression::Index(target, index) => {
                let target = self.value(target)?;
                let index = self.value(index)?;
                indexed(&target, &index)?
            }
            Expression::Call(function, arguments) => self.call(function, arguments)?,
            Expression::Not(inner) => Value::Bool(!self.value(inner)?.truth()),
            Expression::Negative(inner) => Value::Number(-self.number(inner)?),
            Expression::Length(inner) => match self.value(inner)? {
                Value::Text(text) => Value::Number(text.len() as f64),
                Value::List(items) if !items.contains(&Value::Nil) => Value::Number(items.len() as f64),
                _ => {
                    return unsupported(
                        "it takes the length of something other than a text or a list without nil",
                    );
                }
            },
            Expression::Binary(operator, left, right) => self.binary(*operator, left, right)?,
            Expression::Table(items, fields) => self.table(items, fields)?,
        })
    }

    /// Returns the value of a variable: the innermost local one, or `KEYS` or `ARGV`.
    fn name(&mut self, name: &str) -> Result<Value, Stop> {
        if let Some((_, value)) = self.locals.iter().rev().find(|(local, _)| *local == name) {
            return Ok(value.clone());
        }
        let list = |texts: &[Bytes]| Value::List(texts.iter().cloned().map(Value::Text).collect());
        match name {
            "KEYS" => Ok(list(&self.inputs.keys)),
            "ARGV" => Ok(list(&self.inputs.arguments)),
            _ => unsupported(format!("it uses the global '{name}'")),
        }
    }

    /// Calls one of the known functions.
    fn call(&mut self, function: &'a Expression, arguments: &'a [Expression]) -> Result<Value, Stop> {
        let name = function_name(function);
        if self.locals.iter().any(|(local, _)| *local == name || *local == "redis") {
            return unsupported("it gives a local variable the name of a function");
        }

        let values = self.values(arguments, 0)?;
        let first = values.first().cloned().unwrap_or(Value::Nil);
        // Builds a status or an error from the only argument.
        let of_text = |make: fn(&Bytes) -> Value| match &values[..] {
            [Value::Text(text)] => Ok(make(text)),
            _ => unsupported("it makes a reply of something other than a text"),
        };

        match name {
            // `pcall` catches the error for a key that is no string, and none of the simulated states covers
            // that.
            "redis.pcall" if matches!(&first, Value::Text(name) if name.eq_ignore_ascii_case(b"get")) => {
                unsupported("it asks for the value in redis.pcall")
            }
            "redis.call" | "redis.pcall" => self.simulated_key.call(&values),
            "redis.error_reply" => of_text(|text| Value::Error(error_text(text))),
            "redis.status_reply" => of_text(|text| Value::Status(text.clone())),
            "redis.replicate_commands" => Ok(Value::Bool(true)),
            "tonumber" | "tostring" if values.is_empty() => unsupported("it converts nothing"),
            "tonumber" if values.len() > 1 => unsupported("it reads a number with a base"),
            "tonumber" => match first {
                known @ Value::Remaining(_) => Ok(known),
                Value::Unknown => unsupported("it converts the value to a number"),
                Value::Text(text) if lexer::is_odd_number(&text) => unsupported("it reads an odd number"),
                other => Ok(other.number().map_or(Value::Nil, Value::Number)),
            },
            "tostring" => match first {
                Value::Nil => Ok(Value::text("nil")),
                Value::Bool(true) => Ok(Value::text("true")),
                Value::Bool(false) => Ok(Value::text("false")),
                Value::Unknown => Ok(Value::Unknown),
                other => Ok(Value::Text(text_of(&other)?)),
            },
            _ => unsupported("it calls a function other than redis.call, tonumber and tostring"),
        }
    }

    /// Evaluates a table: a list, `{ok = text}` or `{err = text}`.
    fn table(&mut self, items: &'a [Expression], fields: &'a [(String, Expression)]) -> Result<Value, Stop> {
        if fields.is_empty() {
            return Ok(Value::List(self.values(items, 0)?));
        }

        // For any other field, or a value that is no text, Redis's reply differs.
        let ([], [(name, value)]) = (items, fields) else {
            return unsupported("it makes a table with several fields");
        };
        match (name.as_str(), self.value(value)?) {
            ("ok", Value::Text(text)) => Ok(Value::Status(text)),
            ("err", Value::Text(text)) => Ok(Value::Error(text)),
            _ => unsupported(format!("it makes a table with the field '{name}'")),
        }
    }

    fn binary(
        &mut self,
        operator: Operator,
        left: &'a Expression,
        right: &'a Expression,
    ) -> Result<Value, Stop> {
        let left = self.value(left)?;

        // `and` and `or` return one of their operands, and evaluate the right one only if they need it.
        match operator {
            Operator::And if !left.truth() => return Ok(left),
            Operator::Or if left.truth() => return Ok(left),
            Operator::And | Operator::Or => return self.value(right),
            _ => {}
        }

        let right = self.value(right)?;
        Ok(match operator {
            Operator::Equal => Value::Bool(self.equal(&left, &right)?),
            Operator::NotEqual => Value::Bool(!self.equal(&left, &right)?),
            Operator::Less => Value::Bool(less(&left, &right)?),
            Operator::Greater => Value::Bool(less(&right, &left)?),
            Operator::LessOrEqual => Value::Bool(less_or_equal(&left, &right)?),
            Operator::GreaterOrEqual => Value::Bool(less_or_equal(&right, &left)?),
            Operator::Concat => Value::Text([text_of(&left)?, text_of(&right)?].concat().into()),
            _ => arithmetic(operator, &left, &right)?,
        })
    }

    /// Evaluates `==`. A comparison with the key's unknown value is false, and records the other text as the
    /// value of the lock's holder.
    fn equal(&mut self, left: &Value, right: &Value) -> Result<bool, Stop> {
        match (left, right) {
            (Value::Unknown, Value::Unknown) => Ok(true),
            (Value::Unknown, Value::Text(text)) | (Value::Text(text), Value::Unknown) => {
                self.simulated_key.compare(text)
            }
            // They certainly differ only if the remaining time is always greater than the number. `compare`
            // returns the results of `<` and `<=`, each `None` if it depends on the time.
            (Value::Remaining(left), Value::Number(right))
            | (Value::Number(right), Value::Remaining(left)) => match left.compare(*right) {
                (_, Some(false)) => Ok(false),
                _ => time_depends(),
            },
            (Value::Remaining(_), Value::Remaining(_)) => time_depends(),
            (left, right) if left.is_table() && right.is_table() => unsupported("it compares tables"),
            (left, right) => Ok(left == right),
        }
    }

    fn number(&mut self, expression: &'a Expression) -> Result<f64, Stop> {
        match self.value(expression)?.number() {
            Some(number) => Ok(number),
            None => unsupported("it calculates with something other than a number"),
        }
    }
}

/// Returns the name of a called function, such as `redis.call`. It is empty if no supported function can be
/// meant.
fn function_name(function: &Expression) -> &str {
    match function {
        Expression::Name(name) => name.as_str(),
        Expression::Index(target, field) => match (&**target, &**field) {
            (Expression::Name(module), Expression::Text(field)) if module == "redis" => match &field[..] {
                b"call" => "redis.call",
                b"pcall" => "redis.pcall",
                b"error_reply" => "redis.error_reply",
                b"status_reply" => "redis.status_reply",
                b"replicate_commands" => "redis.replicate_commands",
                _ => "",
            },
            _ => "",
        },
        _ => "",
    }
}

/// Returns `target[index]`. As in Lua, lists begin at 1, and a missing element is nil.
fn indexed(target: &Value, index: &Value) -> Result<Value, Stop> {
    match (target, index) {
        (Value::List(items), Value::Number(index)) => {
            let place = (*index >= 1.0 && index.fract() == 0.0).then(|| *index as usize - 1);
            Ok(place.and_then(|place| items.get(place)).cloned().unwrap_or(Value::Nil))
        }
        (Value::Status(text), Value::Text(field)) if field == "ok" => Ok(Value::Text(text.clone())),
        (Value::Error(text), Value::Text(field)) if field == "err" => Ok(Value::Text(text.clone())),
        (_, Value::Unknown | Value::Remaining(_)) => unsupported("it uses the value or its time as an index"),
        (target, _) if target.is_table() => Ok(Value::Nil),
        _ => unsupported("it indexes something other than a list"),
    }
}

fn less(left: &Value, right: &Value) -> Result<bool, Stop> {
    match (left, right) {
        (Value::Number(left), Value::Number(right)) => Ok(left < right),
        (Value::Text(left), Value::Text(right)) => Ok(left < right),
        (Value::Remaining(left), Value::Number(right)) => {
            let (is_less, _) = left.compare(*right);
            is_less.map_or_else(time_depends, Ok)
        }
        // `left < right` is the opposite of `right <= left`.
        (Value::Number(left), Value::Remaining(right)) => {
            let (_, is_at_most) = right.compare(*left);
            is_at_most.map_or_else(time_depends, |is_at_most| Ok(!is_at_most))
        }
        _ => incomparable(left, right),
    }
}

fn less_or_equal(left: &Value, right: &Value) -> Result<bool, Stop> {
    match (left, right) {
        (Value::Number(left), Value::Number(right)) => Ok(left <= right),
        (Value::Text(left), Value::Text(right)) => Ok(left <= right),
        (Value::Remaining(left), Value::Number(right)) => {
            let (_, is_at_most) = left.compare(*right);
            is_at_most.map_or_else(time_depends, Ok)
        }
        // `left <= right` is the opposite of `right < left`.
        (Value::Number(left), Value::Remaining(right)) => {
            let (is_less, _) = right.compare(*left);
            is_less.map_or_else(time_depends, |is_less| Ok(!is_less))
        }
        _ => incomparable(left, right),
    }
}

fn incomparable(left: &Value, right: &Value) -> Result<bool, Stop> {
    let unknown = |value: &Value| matches!(value, Value::Unknown | Value::Remaining(_));
    if unknown(left) || unknown(right) {
        return unsupported("it orders the value; only a comparison for equality is supported");
    }
    unsupported("it orders values of different types")
}

fn time_depends<T>() -> Result<T, Stop> {
    unsupported("what it does depends on how much time is left")
}

fn arithmetic(operator: Operator, left: &Value, right: &Value) -> Result<Value, Stop> {
    // The unknown remaining time stays symbolic, so that `pttl + n` can become an extension of the expiry.
    match (operator, left, right) {
        (Operator::Add, Value::Remaining(time), other) | (Operator::Add, other, Value::Remaining(time)) => {
            return shifted(*time, other.number());
        }
        (Operator::Subtract, Value::Remaining(time), other) => {
            return shifted(*time, other.number().map(|number| -number));
        }
        _ => {}
    }

    let (Some(left), Some(right)) = (left.number(), right.number()) else {
        return unsupported("it calculates with something other than a number");
    };
    Ok(Value::Number(match operator {
        Operator::Add => left + right,
        Operator::Subtract => left - right,
        Operator::Multiply => left * right,
        Operator::Divide => left / right,
        // Lua's definition: unlike with Rust's `%`, the result has the sign of the divisor.
        Operator::Modulo => left - (left / right).floor() * right,
        _ => return unsupported("an operator that is not known"),
    }))
}

/// Adds a number to the unknown remaining time.
fn shifted(time: Remaining, by: Option<f64>) -> Result<Value, Stop> {
    match by {
        Some(by) => Ok(Value::Remaining(Remaining { plus: time.plus + by, ..time })),
        None => unsupported("it calculates with something other than a number"),
    }
}

fn text_of(value: &Value) -> Result<Bytes, Stop> {
    match value.printed() {
        Some(text) => Ok(text),
        None => unsupported("it converts something other than a text or a number to a text"),
    }
}

/// Returns the text of an error reply. As in Redis, a single word gets the code `ERR` in front, and a leading
/// `-` and line ends at the end are removed.
fn error_text(text: &Bytes) -> Bytes {
    let text = text.strip_prefix(b"-").unwrap_or(text);
    let end = text.iter().rposition(|byte| !matches!(byte, b'\r' | b'\n')).map_or(0, |last| last + 1);
    let text = &text[..end];
    if text.contains(&b' ') { Bytes::copy_from_slice(text) } else { [b"ERR ", text].concat().into() }
}
