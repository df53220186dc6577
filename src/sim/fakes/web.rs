//! Test helpers that request pages without opening sockets.

use super::*;

/// Returns the response body for `path` from a new web interface.
pub(in crate::manager) fn look(core: &Arc<Core>, trends: &Arc<Trends>, path: &str) -> String {
    ask(&Arc::new(Web::new(core, Arc::clone(trends), Access::of_test().into())), path)
}

/// Returns the response body for `path` from an existing web interface, with its caches.
pub(super) fn ask(web: &Arc<Web>, path: &str) -> String {
    let request = format!("GET {path} HTTP/1.1\r\nHost: localhost\r\n\r\n");
    let request = crate::net::http::request::tests::parse(request.as_bytes()).unwrap();
    match answer(web, &request) {
        Ok(Answer::Whole(reply)) => String::from_utf8(reply.body).expect("text"),
        Ok(Answer::Events(_)) => panic!("{path}: events"),
        Err(reply) => panic!("{path}: {}", String::from_utf8_lossy(&reply.body)),
    }
}

/// Returns the response to a request for `path` with a bearer token, even if it is an error.
pub(super) fn ask_with_token(web: &Arc<Web>, path: &str, token: Option<&str>) -> Reply {
    let header = token.map_or_default(|token| format!("Authorization: Bearer {token}\r\n"));
    let request =
        format!("GET {path} HTTP/1.1\r\nHost: localhost\r\nAccept: text/html\r\n{header}\r\n");
    let request = crate::net::http::request::tests::parse(request.as_bytes()).unwrap();
    match answer(web, &request) {
        Ok(Answer::Whole(reply)) => reply,
        Ok(Answer::Events(_)) => panic!("{path}: events"),
        Err(reply) => page::error_page(web, &request, reply),
    }
}
