//! Leads a browser from a page that its user may not see to one that they may.
//!
//! Alerts link to the pages of sites and hidden targets. A visitor without a token is sent to the
//! login and back, and a customer gets their own status page instead of their site's. Scripts get
//! the 404.

use std::slice::from_ref;

use super::Web;
use super::page::{accepts, root_of};
use crate::model::maintenance::Pattern;
use crate::net::http::access::{self, Grant};
use crate::net::http::reply::Reply;
use crate::net::http::request::{Request, percent_encode};

/// The paths of the pages to which the login returns. Each is followed by a name.
const PAGES: [&str; 2] = ["target/", "site/"];

/// Returns the redirect, if any, for a page that the view of `grant` doesn't have. Without a token,
/// it is the same whether or not the name exists.
pub fn from_missing_page(web: &Web, grant: &Grant, request: &Request) -> Option<Reply> {
    let (page, name) =
        split_page(request.path.strip_prefix('/')?).filter(|_| accepts(request, "text/html"))?;
    let root = root_of(request);
    match grant {
        Grant::Public if web.access.has_login() => {
            let mut next = format!("{page}{}", percent_encode(name));
            for (index, (key, value)) in request.query.iter().enumerate() {
                let separator = if index == 0 { '?' } else { '&' };
                next += &format!("{separator}{}={}", percent_encode(key), percent_encode(value));
            }
            Some(see_other(&format!("{root}login?next={}", percent_encode(&next))))
        }
        Grant::Group(group) if page == "site/" => {
            let fleet = web.core.fleet();
            let agent = fleet.agents.iter().find(|agent| agent.name.as_str() == name)?;
            let own = fleet.select(from_ref(&Pattern::of_group(group)));
            own.has_agent(&agent.name).then(|| see_other(&root))
        }
        _ => None,
    }
}

/// Handles `/login`. It returns to the page in `next`, which can't lead out of this server.
pub fn login(grant: &Grant, request: &Request) -> Result<Reply, Reply> {
    let to_status_page = access::login(grant)?;
    let is_safe = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~%?&=".contains(&byte);
    let is_page = |next: &&str| split_page(next).is_some_and(|(_, rest)| rest.bytes().all(is_safe));
    let next = request.query("next").filter(is_page);
    Ok(next.map_or(to_status_page, |next| see_other(&format!("./{next}"))))
}

fn split_page(path: &str) -> Option<(&'static str, &str)> {
    PAGES.into_iter().find_map(|page| Some((page, path.strip_prefix(page)?)))
}

fn see_other(location: &str) -> Reply {
    Reply::text(303, "see the Location header").with_header("Location", location)
}
