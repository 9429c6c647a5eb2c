//! Random scripts such as Redis clients send: they compare, write or delete one key, and convert between
//! numbers and strings.
//!
//! The tests of the `redis` crate include this file too, so it uses only `std`.

/// Arguments of a script besides its key: numbers as clients write them, and strings that resemble numbers.
pub(crate) const ARGUMENTS: [&str; 40] = [
    "0",
    "7",
    "-3",
    "10",
    "010",
    "1797619695123",
    "1797619695.123",
    "99999999999999",
    "123456789012345678",
    "9223372036854775807",
    "-9223372036854775808",
    "0.1",
    "-2.5",
    ".5",
    "5.",
    "1e3",
    "1E-7",
    "1e15",
    "1e400",
    "+5",
    " 7 ",
    "\t7\x0b",
    "7\n",
    "1 2",
    "0x10",
    "-0x10",
    "0xg",
    "0x",
    "0x+5",
    "0x1p4",
    "0b11",
    "1_000",
    "ff",
    "zz",
    "inf",
    "nan",
    "",
    "-",
    "me",
    "a text of some length\r\nwith an end of line",
];

/// Returns the source of a script for one key and two [`ARGUMENTS`]. `below` draws a number from 0 on, its
/// argument excluded.
pub(crate) fn short_script(below: &mut dyn FnMut(usize) -> usize) -> String {
    ScriptGenerator { below, depth: 0 }.script()
}

/// Draws Lua source. Most methods return the text of one expression, built from others.
struct ScriptGenerator<'a> {
    below: &'a mut dyn FnMut(usize) -> usize,
    /// Nesting of the expression that is being drawn.
    depth: usize,
}

const NUMBERS: [&str; 16] = [
    "1",
    "2",
    "3",
    "10",
    "16",
    "1000",
    "0.1",
    "0.5",
    ".25",
    "3.",
    "0x1F",
    "1e3",
    "1e15",
    "1e300",
    "123456789012345",
    "9007199254740993",
];

const TEXTS: [&str; 12] = [
    "''",
    "'me'",
    "\"10\"",
    "'0.1'",
    "' 7 '",
    "[[me]]",
    "'a b'",
    "'-x'",
    "'\\049\\48'",
    "'a\\nb'",
    "'0x1F'",
    "'1e15'",
];

impl ScriptGenerator<'_> {
    /// Returns one of the words at random.
    fn choose(&mut self, words: &[&str]) -> String {
        words[(self.below)(words.len())].to_owned()
    }

    /// Returns a whole script of one line, in one of several shapes: plain returns, conditions, loops, and
    /// calls of Redis.
    fn script(&mut self) -> String {
        match (self.below)(16) {
            0..4 => format!("return {}", self.any_expression()),
            4 => format!(
                "return {{{}, {}, {}}}",
                self.any_expression(),
                self.any_expression(),
                self.any_expression()
            ),
            5 => format!("return {}, {}", self.any_expression(), self.call()),
            6 => format!(
                "if {} then return {} end return {}",
                self.condition(),
                self.any_expression(),
                self.any_expression()
            ),
            7 => format!(
                "local a, b = {}, {} a = {} return tostring(a) .. tostring(b)",
                self.scalar(),
                self.scalar(),
                self.scalar()
            ),
            8 => format!(
                "local a = {} return {{a, #ARGV, type(a) == 'number', a == {}}}",
                self.any_expression(),
                self.any_expression()
            ),
            9 => {
                let step = self.choose(&["", "", ", 2", ", -1", ", 0.5", ", '1'"]);
                format!(
                    "local s = '' for i = {}, 3{step} do s = s .. i if #s > 40 then break end end return s",
                    self.choose(&["1", "5", "0.5", "#ARGV", "'2'"])
                )
            }
            10 => {
                let walk = self.choose(&["ipairs", "ipairs", "pairs"]);
                format!(
                    "local s = '' for i, v in {walk}({{{}, {}, {}}}) do s = s .. i .. tostring(v) end return s",
                    self.scalar(),
                    self.scalar(),
                    self.scalar()
                )
            }
            11 => format!("{} return {}", self.call(), self.call()),
            12 => format!(
                "local v = redis.call('get', KEYS[1]) if v == {} then return {} end return {}",
                self.text(),
                self.call(),
                self.any_expression()
            ),
            13 => format!(
                "if redis.call('exists', KEYS[1]) == {} then return {} else return {} end",
                self.choose(&["0", "1"]),
                self.call(),
                self.any_expression()
            ),
            14 => {
                let reply = self.choose(&[
                    "{ok = %}",
                    "{err = %}",
                    "{ok = %, err = 'MY x'}",
                    "redis.status_reply(%)",
                    "redis.error_reply(%)",
                ]);
                format!("return {}", reply.replace('%', &self.any_expression()))
            }
            _ => format!(
                "return redis.call('get', KEYS[1]) == {} and {} or {}",
                self.text(),
                self.call(),
                self.any_expression()
            ),
        }
    }

    /// Returns a command on the key.
    fn call(&mut self) -> String {
        let command = match (self.below)(10) {
            0..3 => format!("'set', KEYS[1], {}", self.any_expression()),
            3 => format!("'set', KEYS[1], {}, 'PX', 100000000", self.text()),
            4 => {
                format!("'set', KEYS[1], {}, {}", self.number(), self.choose(&["'NX'", "'xx'", "'KEEPTTL'"]))
            }
            5 => format!("'setnx', KEYS[1], {}", self.number()),
            6 => "'del', KEYS[1]".to_owned(),
            7 => {
                format!(
                    "'pexpire', KEYS[1], {}",
                    self.choose(&["1e8", "100000000", "'100000000'", "-1", "0.5"])
                )
            }
            8 => "'persist', KEYS[1]".to_owned(),
            _ => format!("{}, KEYS[1]", self.choose(&["'get'", "'GET'", "'exists'"])),
        };
        format!("redis.{}({command})", if (self.below)(8) == 0 { "pcall" } else { "call" })
    }

    /// Whether the next expression is a leaf. Deep ones always are, so that a script stays short.
    fn is_leaf(&mut self) -> bool {
        self.depth > 3 || (self.below)(3) == 0
    }

    /// Returns an expression of any type, now and then a table.
    fn any_expression(&mut self) -> String {
        if (self.below)(16) == 0 {
            self.choose(&["{}", "KEYS", "{1, nil, 3}", "{ok = 'a'}"])
        } else {
            self.scalar()
        }
    }

    /// Returns an expression that is no table: `tostring` would show a table's address in memory.
    fn scalar(&mut self) -> String {
        match (self.below)(12) {
            0..5 => self.number(),
            5..9 => self.text(),
            9 => self.condition(),
            10 => self.choose(&["nil", "false", "true", "redis.call('get', KEYS[1])", "tonumber('x')"]),
            _ => format!("({} and {} or {})", self.condition(), self.number(), self.text()),
        }
    }

    /// Returns an expression that gives a number, or fails where Lua cannot convert its operand.
    fn number(&mut self) -> String {
        if self.is_leaf() {
            return self.choose(&NUMBERS);
        }
        self.depth += 1;
        let number = match (self.below)(12) {
            0..3 => format!("(tonumber({}) or 0)", self.text()),
            3..5 => {
                let base = self.choose(&["10", "16", "16", "2", "36", "8", "1", "37", "'16'", "10.5"]);
                format!("(tonumber({}, {base}) or 0)", self.text())
            }
            5 => format!("#{}", self.choose(&["ARGV", "KEYS", "ARGV[1]", "'abc'", "KEYS[1]"])),
            6 => format!("-{}", self.number()),
            7 => format!("ARGV[1] {} {}", self.choose(&["+", "-", "*", "/", "%"]), self.number()),
            // The first operand is no constant: Lua 5.1 mixes up the constants 0 and -0.
            _ => {
                let operator = self.choose(&["+", "-", "*", "/", "%"]);
                format!("((tonumber(ARGV[2]) or 3) {operator} {})", self.number())
            }
        };
        self.depth -= 1;
        number
    }

    /// Returns an expression that gives a string.
    fn text(&mut self) -> String {
        if self.is_leaf() {
            return if (self.below)(3) == 0 {
                self.choose(&TEXTS)
            } else {
                self.choose(&["ARGV[1]", "ARGV[2]"])
            };
        }
        self.depth += 1;
        let text = match (self.below)(5) {
            0..2 => format!("tostring({})", self.scalar()),
            2..4 => {
                let (left, right) = (self.number(), self.text());
                if (self.below)(2) == 0 {
                    format!("({left} .. {right})")
                } else {
                    format!("({right} .. {left})")
                }
            }
            _ => format!("({} or {})", self.choose(&["ARGV[1]", "ARGV[3]", "KEYS[2]", "nil"]), self.text()),
        };
        self.depth -= 1;
        text
    }

    /// Returns an expression that gives a boolean.
    fn condition(&mut self) -> String {
        if self.depth > 3 {
            return "true".to_owned();
        }
        self.depth += 1;
        let condition = match (self.below)(6) {
            0..2 => {
                let order = self.choose(&["<", "<=", ">", ">=", "==", "~="]);
                format!("({} {order} {})", self.number(), self.number())
            }
            2 => format!("({} {} {})", self.text(), self.choose(&["<", ">=", "==", "~="]), self.text()),
            3 => format!("({} == {})", self.any_expression(), self.any_expression()),
            4 => format!("not {}", self.any_expression()),
            _ => format!("({} {} {})", self.condition(), self.choose(&["and", "or"]), self.condition()),
        };
        self.depth -= 1;
        condition
    }
}
