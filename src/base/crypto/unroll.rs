//! Explicit loop unrolling.
//!
//! Size-optimised builds never unroll loops. Arrays then stay in memory instead of in registers,
//! which makes the innermost arithmetic several times slower.

/// Expands to one copy of the loop's body for each index. `$count` must be a constant of at most 8.
macro_rules! unroll {
    (for $index:ident in 0..$count:tt $body:block) => {
        const { assert!($count <= 8) };
        unroll!($index, $count, $body, 0 1 2 3 4 5 6 7);
    };
    ($index:ident, $count:tt, $body:block, $($value:literal)*) => {
        $(if const { $value < $count } {
            let $index: usize = $value;
            $body
        })*
    };
}
pub(super) use unroll;
