//! [`Prefixes`]: finds the records of a stream that each begin with their length, as the frames of HTTP/2 and
//! the messages of gRPC do. The stream can arrive in any pieces.

/// Position in a stream whose records have a prefix of `N` bytes.
pub(crate) struct Prefixes<const N: usize> {
    prefix: [u8; N],
    prefix_bytes: usize,
    /// The part of the present record that has not arrived yet.
    missing_bytes: usize,
}

impl<const N: usize> Prefixes<N> {
    /// The first record begins after this many bytes.
    pub(crate) fn after(bytes: usize) -> Self {
        Self { prefix: [0; N], prefix_bytes: 0, missing_bytes: bytes }
    }

    /// Follows the next piece. `length_of` gets each prefix, and returns the bytes left in its record.
    pub(crate) fn follow(&mut self, mut piece: &[u8], mut length_of: impl FnMut([u8; N]) -> usize) {
        loop {
            let skipped = self.missing_bytes.min(piece.len());
            self.missing_bytes -= skipped;
            let Some((byte, rest)) = piece[skipped..].split_first() else { return };
            piece = rest;

            self.prefix[self.prefix_bytes] = *byte;
            self.prefix_bytes += 1;
            if self.prefix_bytes == N {
                self.prefix_bytes = 0;
                self.missing_bytes = length_of(self.prefix);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefixes_do_not_depend_on_cuts() {
        let stream = b"--a\x02xxb\x00c\x01x";
        for cut in 0..=stream.len() {
            let (mut prefixes, mut names) = (Prefixes::after(2), Vec::new());
            for piece in [&stream[..cut], &stream[cut..]] {
                prefixes.follow(piece, |[name, length]| {
                    names.push(name);
                    length.into()
                });
            }
            assert_eq!(names, b"abc", "cut at {cut}");
        }
    }
}
