//! Glob patterns of Redis: `*`, `?`, `[a-z]`, `[^a]`, `\x`.
//!
//! `KEYS`, the `SCAN` commands, `CONFIG GET`, `PUBSUB` and `SENTINEL` match names here. Each published
//! message is matched with the subscribed patterns. An unclosed class ends with the pattern.
//!
//! The matcher backtracks only to the last `*`: a later one can match whatever an earlier one left. So a
//! match costs at most key × pattern, and no pattern takes exponential time.

/// Whether the pattern matches the whole `text`.
pub(crate) fn matches(pattern: &[u8], text: &[u8]) -> bool {
    let mut pattern = pattern;
    let mut text = text;
    // The pattern after the last `*`, and the text that this `*` has not consumed.
    let mut last_star: Option<(&[u8], &[u8])> = None;
    loop {
        // A `*` first matches nothing.
        if let Some((b'*', after)) = pattern.split_first() {
            pattern = after;
            last_star = Some((after, text));
            continue;
        }

        let Some((&byte, rest)) = text.split_first() else { return pattern.is_empty() };
        if let Some(after) = match_element(pattern, byte) {
            pattern = after;
            text = rest;
            continue;
        }

        // After a mismatch the last `*` consumes one more byte, and the match starts again behind it.
        let Some((after_star, [_, unconsumed @ ..])) = last_star else { return false };
        last_star = Some((after_star, unconsumed));
        pattern = after_star;
        text = unconsumed;
    }
}

/// Returns the rest of the pattern if its first element matches `byte`. That element must not be `*`.
fn match_element(pattern: &[u8], byte: u8) -> Option<&[u8]> {
    match pattern {
        [b'?', after @ ..] => Some(after),
        [b'[', class @ ..] => {
            let (found, after) = in_class(class, byte);
            found.then_some(after)
        }
        [b'\\', literal, after @ ..] | [literal, after @ ..] => (*literal == byte).then_some(after),
        [] => None,
    }
}

/// Returns whether the class contains `byte`, and the rest of the pattern. An unclosed class ends with the
/// pattern, as in Redis.
fn in_class(class: &[u8], byte: u8) -> (bool, &[u8]) {
    let (negated, mut class) = match class {
        [b'^', rest @ ..] => (true, rest),
        rest => (false, rest),
    };

    let mut found = false;
    loop {
        class = match class {
            [] => return (found != negated, class),
            [b']', after @ ..] => return (found != negated, after),
            [b'\\', literal, after @ ..] => {
                found |= *literal == byte;
                after
            }
            // As in Redis, the ends of a range can be in either order.
            [low, b'-', high, after @ ..] => {
                found |= (*low.min(high)..=*low.max(high)).contains(&byte);
                after
            }
            [literal, after @ ..] => {
                found |= *literal == byte;
                after
            }
        };
    }
}

#[cfg(test)]
mod tests {
    use super::matches;

    #[test]
    fn glob_matches_as_in_redis() {
        let matching = [
            ("*", ""),
            ("*", "abc"),
            ("a*c", "abbbc"),
            ("a*b*c", "axbxbc"),
            ("a?c", "abc"),
            ("a[bx]c", "abc"),
            ("a[^x]c", "abc"),
            ("a[a-c]c", "abc"),
            ("a[c-a]c", "abc"),
            (r"a\*c", "a*c"),
            (r"a[\]]c", "a]c"),
            ("**a**", "bab"),
            ("lock:*", "lock:x"),
            ("a[b", "ab"),
        ];
        let not_matching = [
            ("", "a"),
            ("a", ""),
            ("a*c", "abb"),
            ("a?c", "ac"),
            ("a[^b]c", "abc"),
            (r"a\*c", "abc"),
            ("a*b*c", "axc"),
            ("?", ""),
            ("A", "a"),
        ];
        for (pattern, text) in matching {
            assert!(matches(pattern.as_bytes(), text.as_bytes()), "{pattern} should match {text}");
        }
        for (pattern, text) in not_matching {
            assert!(!matches(pattern.as_bytes(), text.as_bytes()), "{pattern} should not match {text}");
        }
    }

    #[test]
    fn hostile_pattern_ends() {
        let pattern = "a*".repeat(500) + "b";
        assert!(!matches(pattern.as_bytes(), "a".repeat(1024).as_bytes()));
    }
}
