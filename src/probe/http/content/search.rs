//! Searches a stream for a byte string, in linear time and without keeping any input.

/// A search with the Knuth-Morris-Pratt algorithm.
pub(super) struct StreamSearch {
    pattern: Vec<u8>,
    /// For each prefix of the pattern, the length of its longest proper suffix that is also a prefix.
    fallbacks: Vec<usize>,
    /// The length of the longest prefix of the pattern that matches the end of the input so far.
    matched: usize,
}

impl StreamSearch {
    pub(super) fn new(pattern: Vec<u8>) -> StreamSearch {
        let mut search = StreamSearch { pattern, fallbacks: vec![0], matched: 0 };
        let mut matched = 0;
        for index in 1..search.pattern.len() {
            matched = search.advance(matched, search.pattern[index]);
            search.fallbacks.push(matched);
        }
        search
    }

    pub(super) fn is_found(&self) -> bool {
        self.matched == self.pattern.len()
    }

    /// Continues the search in the next piece of the stream.
    pub(super) fn feed(&mut self, piece: &[u8]) {
        for &byte in piece {
            if self.is_found() {
                return;
            }
            self.matched = self.advance(self.matched, byte);
        }
    }

    fn advance(&self, mut matched: usize, byte: u8) -> usize {
        while matched > 0 && self.pattern[matched] != byte {
            matched = self.fallbacks[matched - 1];
        }
        if self.pattern[matched] == byte { matched + 1 } else { 0 }
    }
}
