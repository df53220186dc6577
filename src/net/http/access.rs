//! HTTP access control. Clients on loopback or with the token see everything, and all others see at
//! most the public page.
//!
//! A server with neither a token nor `--http-public` listens on loopback only. It also rejects
//! proxied requests, and requests for a non-loopback host name, which a web page could have caused
//! through DNS rebinding. Tokens are compared in constant time.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::reply::Reply;
use super::request::Request;
use crate::base::crypto::{base64_decode, constant_time_eq};
use crate::base::error::Error;
use crate::base::units::HostPort;
use crate::model::Name;
use crate::net::listen;
use crate::sys::cli::{Args, EarlyExit};
use crate::sys::files::{exists, read_token, token_instructions};

pub const HTTP: &str = "--http ADDR  serve HTTP on this IP:PORT; port 0 picks a free port; a non-loopback address needs \
     --http-token-file or, on a manager, --http-public";
pub const TOKEN_FILE: &str = "--http-token-file FILE  require the token in this file, either as a bearer token or as the password \
     with any user name";

/// The listen address and access policy of an HTTP server.
#[derive(Debug)]
pub struct Access {
    pub listen: SocketAddr,
    token_file: Option<PathBuf>,
    pub is_public: bool,
}

/// What a request is allowed to see.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Grant {
    Everything,
    Public,
    /// The request may see only the public status of this group of targets.
    Group(Name),
}

impl Access {
    /// Reads the HTTP options from the command line. Returns `None` without `--http`.
    pub fn read(args: &Args) -> Result<Option<Arc<Access>>, EarlyExit> {
        let is_public = args.flag("--http-public");
        let token_file = args.get("--http-token-file").map(PathBuf::from);
        let Some(listen) = args.parsed("--http", listen::parse_address)? else {
            let dependent =
                ["--http-token-file", "--http-public"].iter().find(|name| args.flag(name));
            let Some(option) = dependent else { return Ok(None) };
            return Err(EarlyExit::Usage(format!("{option}: requires --http")));
        };
        if !listen.ip().is_loopback() && token_file.is_none() && !is_public {
            return Err(EarlyExit::Usage(format!(
                "--http {listen}: anyone could read a non-loopback address: use --http-token-file or, on a manager, --http-public; {}",
                token_instructions()
            )));
        }
        token_file.as_deref().map(check_token_file).transpose()?;
        Ok(Some(Arc::new(Access { listen, token_file, is_public })))
    }

    /// Like [`Access::read`], with defaults for `--http` and `--http-token-file`.
    pub fn read_or(
        args: &Args,
        listen: SocketAddr,
        token_file: PathBuf,
    ) -> Result<Access, EarlyExit> {
        let listen = args.parsed("--http", listen::parse_address)?.unwrap_or(listen);
        let given_file = args.get("--http-token-file").map(PathBuf::from);
        given_file.as_deref().map(check_token_file).transpose()?;
        let token_file = given_file.or(Some(token_file));
        Ok(Access { listen, token_file, is_public: args.flag("--http-public") })
    }

    /// Returns the policy of a server that shows nothing without the token in `token_file`.
    pub fn with_token(listen: SocketAddr, token_file: PathBuf) -> Access {
        Access { listen, token_file: Some(token_file), is_public: false }
    }

    /// Returns what `request` may see, or the error response if access is denied.
    pub fn grant(&self, request: &Request) -> Result<Grant, Reply> {
        if request.is_cross_site_embed() {
            // Ignore credentials if another site embeds this page. Browsers send saved credentials
            // automatically, so they don't prove that the user intended the request.
            if self.is_public {
                return Ok(Grant::Public);
            }
            return Err(Reply::text(403, "other sites may link to this page, but not embed it"));
        }
        let presented = request.header("authorization");
        match &self.token_file {
            Some(file) if presented.is_some() || !self.is_public => {
                match verify_token(file, presented.and_then(extract_token), BASIC) {
                    // Show the public page instead of an error. The password may not be meant for
                    // us: a reverse proxy with its own login may have forwarded the header.
                    Err(_) if self.is_public && presented.is_some_and(is_basic_auth) => {
                        Ok(Grant::Public)
                    }
                    checked => checked.map(|()| Grant::Everything),
                }
            }
            _ if self.is_public => Ok(Grant::Public),
            _ if request.header("x-forwarded-for").is_some() => {
                Err(Reply::text(403, "behind a proxy, use --http-public or --http-token-file"))
            }
            _ if is_loopback_host(request.header("host").unwrap_or_default()) => {
                Ok(Grant::Everything)
            }
            _ => Err(Reply::text(403, "without a token, only requests to localhost are allowed")),
        }
    }

    /// Checks that `request` may make changes, and returns the error response if not.
    ///
    /// Browsers add a saved password to the requests of any web site, so it only counts in those of
    /// the server's own pages. Other clients need a bearer token.
    pub fn authorize_write(&self, request: &Request) -> Result<(), Reply> {
        let Some(file) = &self.token_file else {
            return Err(Reply::text(403, "changes require --http-token-file"));
        };
        if is_from_own_page(request) {
            // This challenge makes a browser repeat the request with a login from another path.
            let presented = request.header("authorization").and_then(extract_token);
            return verify_token(file, presented, BASIC);
        }
        if request.header("origin").is_some()
            && request.header("authorization").is_some_and(is_basic_auth)
        {
            // After a 401, the browser would forget its login.
            return Err(Reply::text(403, "other sites may not make changes"));
        }
        let presented = request.header("authorization").and_then(bearer_token);
        verify_token(file, presented.map(str::to_string), BEARER)
    }

    pub fn has_token(&self, request: &Request) -> bool {
        self.token_file.as_ref().is_some_and(|file| presents_token(request, file))
    }

    pub fn token_file(&self) -> Option<&Path> {
        self.token_file.as_deref()
    }

    pub fn allows_writes(&self) -> bool {
        self.token_file.is_some()
    }

    /// Returns whether visitors can log in. This is the case if the server offers a public view and
    /// also has an access token that unlocks the full view.
    pub fn has_login(&self) -> bool {
        self.is_public && self.token_file.is_some()
    }
}

/// Reads the token, so that an invalid file fails at startup rather than on each request.
fn check_token_file(file: &Path) -> Result<(), Error> {
    if !exists(file) {
        let problem = format!("read token file {}: no such file", file.display());
        return Err(Error::new(format!("{problem}; {}", token_instructions())));
    }
    read_token(file).map(drop)
}

/// Returns whether a script on one of this server's pages made `request`.
///
/// That script repeats its origin in `X-Page-Origin`. A form can't set a header, and a script from
/// another origin would need a CORS preflight, which is never granted. Unlike a comparison with
/// `Host`, this works behind any proxy. `Sec-Fetch-Site` isn't enough, because plain HTTP lacks it.
pub fn is_from_own_page(request: &Request) -> bool {
    let Some(page) = request.header("x-page-origin") else { return false };
    request.header("origin").is_none_or(|origin| origin == page)
        && request.header("sec-fetch-site").is_none_or(|site| site == "same-origin")
}

/// Handles a login request. Makes the browser prompt for the access token or, if the request is
/// already authenticated, redirects to the status page.
pub fn login(grant: &Grant) -> Result<Reply, Reply> {
    match grant {
        Grant::Public => Err(login_required()),
        _ => Ok(Reply::text(303, "see /").with_header("Location", "./")),
    }
}

/// Returns the response that makes a browser prompt for the access token.
pub fn login_required() -> Reply {
    unauthorized(BASIC)
}

/// Returns whether `request` presents the token that is stored in `file`.
pub fn presents_token(request: &Request, file: &Path) -> bool {
    let presented = request.header("authorization").and_then(extract_token);
    presented.is_some() && verify_token(file, presented, BASIC).is_ok()
}

// Challenges for the `WWW-Authenticate` header.
const BASIC: &str = "Basic realm=\"tcpmon\", charset=\"UTF-8\"";
const BEARER: &str = "Bearer realm=\"tcpmon\"";

/// Compares the client's token with the one in `file`, and returns a 401 response if they differ.
fn verify_token(file: &Path, presented: Option<String>, challenge: &str) -> Result<(), Reply> {
    let token = read_token(file).map_err(|error| Reply::failure(503, &error))?;
    let is_right =
        presented.is_some_and(|presented| constant_time_eq(presented.as_bytes(), token.as_bytes()));
    if is_right { Ok(()) } else { Err(unauthorized(challenge)) }
}

fn unauthorized(challenge: &str) -> Reply {
    Reply::text(
        401,
        "send the token as Authorization: Bearer TOKEN, or as a password for read-only access",
    )
    .with_header("WWW-Authenticate", challenge)
}

/// Extracts the bearer token from an `Authorization` header (RFC 6750, section 2.1).
fn bearer_token(header: &str) -> Option<&str> {
    let (scheme, rest) = header.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then(|| rest.trim())
}

fn is_basic_auth(header: &str) -> bool {
    header.split(' ').next().is_some_and(|scheme| scheme.eq_ignore_ascii_case("basic"))
}

/// Extracts either the bearer token or the Basic password (RFC 7617) from an `Authorization`
/// header.
fn extract_token(header: &str) -> Option<String> {
    let (_, rest) = header.split_once(' ')?;
    if !is_basic_auth(header) {
        return bearer_token(header).map(str::to_string);
    }
    let mut pair = Vec::new();
    if !base64_decode(rest.trim().as_bytes(), &mut pair) {
        return None;
    }
    let pair = String::from_utf8(pair).ok()?;
    pair.split_once(':').map(|(_, password)| password.to_string())
}

/// Returns whether a `Host` header names the loopback interface. An empty value is accepted too,
/// because it can't have come from a browser.
fn is_loopback_host(host: &str) -> bool {
    let whole: Result<HostPort, String> = host.parse().or_else(|_| format!("{host}:80").parse());
    host.is_empty() || whole.is_ok_and(|host| host.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sys::files;

    impl Access {
        /// Without a token, so only for requests to this host.
        pub fn of_test() -> Access {
            Access { listen: ([127, 0, 0, 1], 0).into(), token_file: None, is_public: false }
        }

        /// Shows everyone the public page.
        pub fn of_test_for_all() -> Access {
            Access { is_public: true, ..Access::of_test() }
        }

        /// Shows everyone the public page, and everything to clients with the token in `file`.
        pub fn of_test_with_login(file: PathBuf) -> Access {
            Access { token_file: Some(file), ..Access::of_test_for_all() }
        }
    }

    const RIGHT: &str = "Bearer 0123456789abcdef";
    /// The user `any` with the token as the password.
    const PASSWORD: &str = "basic YW55OjAxMjM0NTY3ODlhYmNkZWY=";

    /// A request with this header, or none, to this host.
    fn request(header: &str, host: &str) -> Request {
        let head = format!("GET / HTTP/1.1\r\nHost: {host}\r\n{header}\r\n\r\n");
        crate::net::http::request::tests::parse(head.replace("\n\r\n\r\n", "\n\r\n").as_bytes())
            .unwrap()
    }

    fn access(dir: &std::path::Path, is_public: bool) -> Access {
        let path = dir.join("token");
        files::replace(&path, b"0123456789abcdef\n").unwrap();
        Access { token_file: Some(path), is_public, ..Access::of_test() }
    }

    #[test]
    fn the_token_decides_who_can_read_and_change() {
        let dir = tempfile::tempdir().unwrap();
        let private = access(dir.path(), false);
        let public = access(dir.path(), true);
        // Credentials; then the results of reading without and with --http-public, and of changing.
        // 0 allows everything, 1 only the public part. Other numbers are the status of a refusal.
        for (shown, seen, seen_public, changed) in [
            ("", 401, 1, 401),
            (RIGHT, 0, 0, 0),
            (PASSWORD, 0, 0, 401),
            ("Basic YW55Ondyb25n", 401, 1, 401),
            ("Bearer 0123456789abcde", 401, 401, 401),
            ("Bearer", 401, 401, 401),
        ] {
            let header =
                if shown.is_empty() { shown.into() } else { format!("Authorization: {shown}") };
            let request = request(&header, "any.example");
            let status = |access: &Access| match access.grant(&request) {
                Ok(grant) => u16::from(grant == Grant::Public),
                Err(reply) => reply.status,
            };
            assert_eq!((status(&private), status(&public)), (seen, seen_public), "{shown}");
            let may = private.authorize_write(&request).map_or_else(|reply| reply.status, |()| 0);
            assert_eq!(may, changed, "{shown}");
            assert_eq!(private.has_token(&request), seen == 0, "{shown}");
        }
        let open = Access::of_test();
        assert_eq!(open.authorize_write(&request("", "localhost")).unwrap_err().status, 403);
    }

    #[test]
    fn pages_of_other_sites_embed_only_the_public_part() {
        let dir = tempfile::tempdir().unwrap();
        let (open, public) = (Access::of_test(), access(dir.path(), true));
        // What a browser says of a request; then the results without options, and of the token with
        // --http-public, as above.
        for (site, dest, seen, seen_public) in [
            ("none", "document", 0, 0),
            ("same-origin", "empty", 0, 0),
            ("cross-site", "document", 0, 0),
            ("cross-site", "image", 403, 1),
            ("cross-site", "iframe", 403, 1),
            ("same-site", "script", 403, 1),
        ] {
            let head = format!(
                "Sec-Fetch-Site: {site}\r\nSec-Fetch-Dest: {dest}\r\nAuthorization: {RIGHT}"
            );
            let request = request(&head, "localhost");
            let got = [&open, &public].map(|access| match access.grant(&request) {
                Ok(grant) => u16::from(grant == Grant::Public),
                Err(reply) => reply.status,
            });
            assert_eq!(got, [seen, seen_public], "{site} {dest}");
        }
    }

    #[test]
    fn without_a_token_only_requests_to_localhost_are_answered() {
        let open = Access::of_test();
        for host in ["", "localhost", "LocalHost:1", "127.9.9.9:80", "[::1]", "[::1]:8"] {
            assert_eq!(open.grant(&request("", host)), Ok(Grant::Everything), "{host}");
        }
        for host in ["localhost.evil.example", "10.0.0.7", "[::2]:8", "localhost:80x", "x"] {
            assert_eq!(open.grant(&request("", host)).unwrap_err().status, 403, "{host}");
        }
    }
}
