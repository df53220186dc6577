//! Stable sorting that is compiled only once.
//!
//! The standard library compiles its whole algorithm again for each element type and each closure,
//! which is about 7 KB of code per call. These methods share one copy, which sorts indices through
//! a dynamic comparison. Where speed matters, as for plain numbers, use `sort_unstable` instead.

use std::cmp::Ordering;

/// Replacements for the stable sorts of a slice, with the same results.
pub trait CompactSort<T> {
    fn compact_sort_by(&mut self, compare: impl FnMut(&T, &T) -> Ordering);

    fn compact_sort_by_key<K: Ord>(&mut self, mut key: impl FnMut(&T) -> K) {
        self.compact_sort_by(|a, b| key(a).cmp(&key(b)));
    }

    fn compact_sort(&mut self)
    where
        T: Ord,
    {
        self.compact_sort_by(T::cmp);
    }
}

impl<T> CompactSort<T> for [T] {
    fn compact_sort_by(&mut self, mut compare: impl FnMut(&T, &T) -> Ordering) {
        let sources = sorted_indices(self.len(), &mut |a, b| compare(&self[a], &self[b]));
        permute(sources, &mut |a, b| self.swap(a, b));
    }
}

fn sorted_indices(len: usize, compare: &mut dyn FnMut(usize, usize) -> Ordering) -> Vec<usize> {
    let mut indices: Vec<usize> = (0..len).collect();
    indices.sort_by(|a, b| compare(*a, *b));
    indices
}

/// Moves the element at `sources[index]` to `index`, by following each cycle of the permutation.
fn permute(mut sources: Vec<usize>, swap: &mut dyn FnMut(usize, usize)) {
    for start in 0..sources.len() {
        let mut index = start;
        loop {
            let source = std::mem::replace(&mut sources[index], index);
            if source == start {
                break;
            }
            swap(index, source);
            index = source;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_short_list_is_sorted_and_equal_keys_keep_their_order() {
        for len in 0..=6_u32 {
            for digits in 0..len.pow(len) {
                let mut list: Vec<_> =
                    (0..len).map(|at| (digits / len.pow(at) % len, at)).collect();
                let mut expected = list.clone();
                expected.sort_unstable();
                list.compact_sort_by_key(|(key, _)| *key);
                assert_eq!(list, expected);
            }
        }
    }
}
