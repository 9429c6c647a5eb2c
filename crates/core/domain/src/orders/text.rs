//! Free text in the state, such as a venue's reason for a rejection. Its length is limited.

use std::fmt;

use lean_string::LeanStr;

use crate::limits::REPORT_TEXT_BYTES_MAX;

/// Text from a venue, of at most [`REPORT_TEXT_BYTES_MAX`] bytes.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Text(LeanStr);

impl Text {
    /// Keeps the beginning of a text that is longer than the limit.
    pub fn new(text: &str) -> Self {
        Self(text[..text.floor_char_boundary(REPORT_TEXT_BYTES_MAX)].into())
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl Default for Text {
    fn default() -> Self {
        Self::new("")
    }
}

impl fmt::Display for Text {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Debug for Text {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self.as_str(), f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_text_is_cut_between_characters() {
        let long = "é".repeat(REPORT_TEXT_BYTES_MAX);
        assert_eq!(Text::new(&long).as_str().len(), REPORT_TEXT_BYTES_MAX);
        let odd = format!("x{long}");
        assert_eq!(Text::new(&odd).as_str().len(), REPORT_TEXT_BYTES_MAX - 1);
    }
}
