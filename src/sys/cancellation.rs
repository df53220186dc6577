//! Ends long work early if nobody waits for its result any more.
//!
//! A thread serves one client at a time, so the test for that is kept with the thread. The code that does
//! the work only has to call [`check`] now and then.

use std::cell::RefCell;

use crate::base::error::{Error, Result};

thread_local! {
    static IS_CANCELLED: RefCell<Option<Box<dyn Fn() -> bool>>> = const { RefCell::new(None) };
}

/// Runs `work`, in which [`check`] fails whenever `is_cancelled` returns true.
pub fn run<T>(is_cancelled: Box<dyn Fn() -> bool>, work: impl FnOnce() -> T) -> T {
    let outer = IS_CANCELLED.replace(Some(is_cancelled));
    let result = work();
    IS_CANCELLED.set(outer);
    result
}

/// Fails if the work of this thread is no longer wanted.
pub fn check() -> Result<()> {
    if IS_CANCELLED.with_borrow(|test| test.as_ref().is_some_and(|is_cancelled| is_cancelled())) {
        return Err(Error::new("the request was abandoned"));
    }
    Ok(())
}
