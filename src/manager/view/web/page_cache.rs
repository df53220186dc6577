//! Lets the viewers of a page share its rendering, and the update that leads to it.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use super::Result;
use super::page::Parts;
use super::query::Query;
use crate::sys::threads::lock;

/// Maximum number of pages that a cache keeps, and of updates.
const ENTRIES_MAX: usize = 16;

/// A page that is being rendered, or has been.
type Slot = Arc<Mutex<Option<Arc<Parts>>>>;

/// The pages of one [view](super::View).
#[derive(Default)]
pub struct PageCache {
    pages: Mutex<HashMap<Query, Slot>>,
    updates: Mutex<Vec<Update>>,
}

/// The text that takes a browser from one version of a page to the next.
struct Update {
    /// `None` for a browser that has no version yet.
    from: Option<Arc<Parts>>,
    to: Arc<Parts>,
    text: Arc<str>,
}

impl PageCache {
    /// Returns the page for `query`. Of several callers at once, one calls `render`, and the others
    /// wait for it. An error isn't kept, because it may only mean that this caller's client has left.
    pub fn page(&self, query: &Query, render: &dyn Fn() -> Result<Parts>) -> Result<Arc<Parts>> {
        let slot = self.slot(query);
        let mut rendered = lock(&slot);
        if let Some(page) = &*rendered {
            return Ok(Arc::clone(page));
        }
        let page = render().inspect_err(|_| drop(lock(&self.pages).remove(query)))?;
        Ok(Arc::clone(rendered.insert(Arc::new(page))))
    }

    fn slot(&self, query: &Query) -> Slot {
        let mut pages = lock(&self.pages);
        if pages.len() < ENTRIES_MAX {
            return Arc::clone(pages.entry(query.clone()).or_default());
        }
        pages.get(query).cloned().unwrap_or_default()
    }

    /// Returns the update `from` one version of a page `to` another, and calls `describe` if it is new.
    pub fn update(
        &self,
        from: Option<&Arc<Parts>>,
        to: &Arc<Parts>,
        describe: &dyn Fn() -> String,
    ) -> Arc<str> {
        let mut updates = lock(&self.updates);
        let known = updates.iter().find(|update| {
            update.from.as_ref().map(Arc::as_ptr) == from.map(Arc::as_ptr)
                && Arc::ptr_eq(&update.to, to)
        });
        if let Some(update) = known {
            return Arc::clone(&update.text);
        }
        let text = Arc::from(describe());
        if updates.len() < ENTRIES_MAX {
            updates.push(Update {
                from: from.cloned(),
                to: Arc::clone(to),
                text: Arc::clone(&text),
            });
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;
    use crate::net::http::reply::Reply;
    use crate::net::http::request;

    fn query(path: &str) -> Query {
        let text = format!("GET {path} HTTP/1.1\r\nHost: h\r\n\r\n");
        let request = request::tests::read(&mut text.as_bytes(), [127, 0, 0, 1].into()).unwrap();
        Query::from_request(&request)
    }

    #[test]
    fn viewers_at_the_same_time_cause_one_rendering_and_one_update() {
        const VIEWERS: usize = 32;
        let cache = PageCache::default();
        let start = Barrier::new(VIEWERS);
        let calls = AtomicUsize::new(0);
        let count_call = || {
            calls.fetch_add(1, Ordering::Relaxed);
            std::thread::yield_now();
        };
        let render = || {
            count_call();
            Ok(Parts::default())
        };
        let describe = || {
            count_call();
            String::new()
        };
        std::thread::scope(|scope| {
            for _ in 0..VIEWERS {
                scope.spawn(|| {
                    start.wait();
                    cache.update(None, &cache.page(&query("/"), &render).unwrap(), &describe)
                });
            }
        });
        assert_eq!(calls.into_inner(), 2);
    }

    #[test]
    fn an_update_is_shared_only_by_viewers_of_the_same_two_versions() {
        let cache = PageCache::default();
        let [first, second, third] = [(); 3].map(|()| Arc::new(Parts::default()));
        for (from, to, fresh, expected) in [
            (Some(&first), &third, "a", "a"),
            (Some(&second), &third, "b", "b"),
            (None, &third, "c", "c"),
            (Some(&first), &second, "d", "d"),
            (Some(&second), &third, "e", "b"),
        ] {
            assert_eq!(&*cache.update(from, to, &|| fresh.to_string()), expected);
        }
    }

    #[test]
    fn errors_are_not_kept_and_leave_room_for_pages() {
        let cache = PageCache::default();
        let fail = || Err(Reply::text(404, "no"));
        for number in 0..100 {
            assert!(cache.page(&query(&format!("/target/t{number}")), &fail).is_err());
        }
        let wanted = query("/target/t7");
        assert!(cache.page(&wanted, &|| Ok(Parts::default())).is_ok());
        assert!(cache.page(&wanted, &fail).is_ok());
    }
}
