//! Decides what a probe requests next, which secrets are sent with the request, and what a status
//! means.
//!
//! This module does no I/O. It distinguishes the *site*, which is the host in URLs, from the
//! *endpoint* that the probe connects to. The two differ if the target has a `server_name` or a
//! `Host` header, for example to probe one server behind a load balancer.

use std::hash::{DefaultHasher, Hash, Hasher};

use super::challenge::unsupported_scheme;
use super::cookies::CookieJar;

use crate::base::keyword::words;
use crate::base::secret::SecretHeader;
use crate::base::text::redact::has_marked_secret;
use crate::base::text::{Join, truncate};
use crate::base::units::{AddressScope, Host, HostPort, HttpUrl, JoinError};
use crate::model::http::{HttpCheck, Redirects, StatusPattern};
use crate::model::script::{CertRule, StartTls, Step};
use crate::model::{Failure, FailureKind, Target, Wall};
use crate::net::http::exchange::ClientRequest;
use crate::net::http::message::Headers;
use crate::net::http::reply::describe_status;
use crate::net::stream::TimedStream;
use crate::probe::tcp::cert_default::{Stakes, is_local_device};

/// Maximum number of redirects that are followed. curl has the same limit.
pub(super) const REDIRECTS_MAX: usize = 50;
/// Maximum length of a URL in a failure message, which leaves room for the rest of the text.
const SHOWN_URL_BYTES_MAX: usize = 100;
/// The headers that are sent unless the check overrides them. They ask for an uncompressed body,
/// because the probe can't search a compressed one.
const DEFAULT_HEADERS: [(&str, &str); 3] =
    [("User-Agent", "tcpmon"), ("Accept", "*/*"), ("Accept-Encoding", "identity")];

/// The result of an HTTP check. A success carries an explanation if a redirect was not followed.
pub(super) type Verdict = Result<Option<String>, Failure>;

/// What the probe does after a response.
#[derive(Debug, PartialEq)]
pub(super) enum Next {
    /// Connect to the new endpoint and send another request.
    Follow,
    Finish(Verdict),
}

words! {
    /// A reason why the agent can't follow a redirect, even though the web server may be healthy.
    pub(super) enum Obstacle {
        OtherHost = "it leads to another host (see \"redirects\")",
        PrivateAddress = "it leads to a private address",
        OtherProtocol = "it leads to another protocol",
        Forbidden = "--allow or --deny forbids that address",
        UnsupportedTls = "the agent does not support that server's TLS",
    }
}

/// Tracks a probe's progress through a chain of HTTP redirects.
pub(super) struct Navigation<'a> {
    target: &'a Target,
    check: &'a HttpCheck,
    /// Whether the target has a public name and only public addresses.
    pub(super) is_website: bool,
    /// Whether the target is a local host, or was reached at a private address.
    pub(super) is_device: bool,
    start: HttpUrl,
    /// The URL that the latest redirect pointed to, or `None` if there has been no redirect.
    redirected: Option<HttpUrl>,
    /// Whether a redirect has turned the request into a GET without a body.
    is_rewritten: bool,
    cookies: CookieJar,
    /// The [fingerprints](Navigation::fingerprint) of the requests that were answered with a redirect.
    history: Vec<u64>,
}

impl<'a> Navigation<'a> {
    /// Starts at the check's own URL. The URL's host is taken from the check's `Host` header, its
    /// `server_name` or the target's address, in that order of preference.
    pub(super) fn new(target: &'a Target, check: &'a HttpCheck) -> Navigation<'a> {
        let site = check.site_in_header().or(check.server_name.as_deref());
        let host = site.map_or_else(|| target.address.host.clone(), Host::from);
        let start = HttpUrl {
            is_secure: target.script.has_tls(),
            address: HostPort { host, port: target.address.port },
            target: check.path.as_str().into(),
        };
        Navigation {
            target,
            check,
            is_website: false,
            is_device: target.address.host.is_local(),
            start,
            redirected: None,
            is_rewritten: false,
            cookies: CookieJar::default(),
            history: Vec::new(),
        }
    }

    fn url(&self) -> &HttpUrl {
        self.redirected.as_ref().unwrap_or(&self.start)
    }

    /// Returns the names by which the target's server is known: the host in its address, its
    /// `server_name`, and the host in the first URL.
    fn own_names(&self) -> [Host; 3] {
        let address = &self.target.address.host;
        let server_name = self.check.server_name.as_deref().map_or(address.clone(), Host::from);
        [address.clone(), server_name, self.start.address.host.clone()]
    }

    fn is_own_site(&self, url: &HttpUrl) -> bool {
        self.own_names().iter().any(|name| is_same_site(name, &url.address.host))
    }

    /// Returns whether the default rules decide which redirects are followed.
    fn has_default_redirects(&self) -> bool {
        self.check.redirects.is_none() && self.target.has_client_defaults
    }

    pub(super) fn is_at_other_site(&self) -> bool {
        !self.is_own_site(self.url())
    }

    /// Returns whether the default rules have led from a website to another host.
    pub(super) fn has_left_website(&self) -> bool {
        self.has_default_redirects() && self.is_at_other_site()
    }

    /// Returns whether the check succeeds only if it reaches the final page after all redirects. A
    /// check that isn't strict also accepts a redirect to a login page, or to a location that the agent
    /// can't reach.
    fn is_strict(&self) -> bool {
        !self.check.status.is_empty() || self.check.needs_body() || self.target.sends_credentials()
    }

    /// Returns what depends on the certificate of the current URL's server.
    pub(super) fn stakes(&self) -> Stakes {
        // A redirect often repeats the query, and any token in it.
        let path = &*self.url().target;
        let sends_credentials = self.target.sends_credentials()
            && (self.may_send_secrets() || self.has_body() || self.check.redact(path) != path);
        Stakes { is_website: self.is_website, sends_credentials }
    }

    /// Fails if the current request would carry credentials without TLS to a stranger, whom `stream`
    /// has reached under the name of a local host.
    pub(super) fn check_plain_server(&self, stream: &TimedStream) -> Result<(), Failure> {
        let is_guarded = !self.url().is_secure && self.target.redirect_cert != Some(CertRule::Warn);
        if !is_guarded || !self.stakes().sends_credentials {
            return Ok(());
        }
        let host = self.endpoint().host;
        if !host.is_local() || is_local_device(&host, stream) {
            return Ok(());
        }
        let text = "no credentials were sent, because this local name leads to a public address \
                    in another network (cert=warn sends them)";
        Err(Failure { why: FailureKind::Unsupported, text: text.to_string() })
    }

    /// Returns the host and port to connect to for the current URL.
    pub(super) fn endpoint(&self) -> HostPort {
        let target_address = &self.target.address;
        let url = self.url();
        // If the URL's host and port match the check's `Host` header, connect to the target's own
        // address instead. Servers copy that header into their redirects, even if they don't listen
        // on the port that it names.
        let announced = self.check.header("host");
        let is_announced = announced.is_some_and(|it| it.eq_ignore_ascii_case(&url.authority()));
        if is_announced && url.is_secure == self.start.is_secure {
            return target_address.clone();
        }
        let host = &url.address.host;
        let mut aliases =
            self.own_names().into_iter().filter(|name| !is_same_host(name, &target_address.host));
        if is_same_host(host, &target_address.host)
            || !aliases.any(|alias| is_same_site(&alias, host))
        {
            return url.address.clone();
        }
        // Behind a load balancer, a server's redirects use the site's public port, which may not be
        // the port that the server listens on. So if the URL keeps the original scheme and has its
        // default port, connect to the target's configured port instead.
        if url.is_secure == self.start.is_secure && url.has_default_port() {
            return target_address.clone();
        }
        HostPort { host: target_address.host.clone(), port: url.address.port }
    }

    /// Returns the TLS handshake step for the current URL, or `None` if the URL is plain HTTP.
    pub(super) fn tls_step(&self) -> Option<Step> {
        let url = self.url();
        if !url.is_secure {
            return None;
        }
        let mut tls = match self.target.script.steps.first() {
            Some(Step::Tls(tls)) => tls.clone(),
            _ => StartTls { host: String::new(), cert: self.target.redirect_cert },
        };
        if !self.start.is_secure || !is_same_host(&url.address.host, &self.start.address.host) {
            tls.host = match &url.address.host {
                Host::Name(name) => name.to_string(),
                Host::Ip(_) => String::new(),
            };
        }
        Some(Step::Tls(tls))
    }

    /// Returns whether one of the check's custom headers belongs in the current request.
    fn may_send(&self, header: &SecretHeader) -> bool {
        let is_permitted = !self.check.is_secret_header(header) || self.may_send_secrets();
        match header.name.to_ascii_lowercase().as_str() {
            "host" => is_permitted && self.url().address == self.start.address,
            "content-type" => !self.is_rewritten && (is_permitted || self.has_body()),
            _ => is_permitted,
        }
    }

    /// Returns whether the current request has a body that isn't empty.
    fn has_body(&self) -> bool {
        let body = self.check.request_body.as_ref();
        !self.is_rewritten && body.is_some_and(|body| !body.expose().is_empty())
    }

    /// Returns whether secret headers may be sent to the current URL. The host must be the original
    /// one. Plain HTTP is allowed only if the original URL also used it, on the same port.
    fn may_send_secrets(&self) -> bool {
        let Some(url) = &self.redirected else { return true };
        let is_own_host = self.own_names().iter().any(|name| is_same_host(name, &url.address.host));
        let is_original_port =
            !self.start.is_secure && self.endpoint().port == self.target.address.port;
        is_own_host && (url.is_secure || is_original_port)
    }

    /// Builds the current request and passes it to `send`.
    pub(super) fn with_request<T>(&self, send: impl FnOnce(ClientRequest<'_>) -> T) -> T {
        let url = self.url();
        let mut headers = Vec::with_capacity(self.check.headers.len() + DEFAULT_HEADERS.len());
        let mut cookies = self.cookies.pairs_for(url);
        for header in self.check.headers.iter().filter(|header| self.may_send(header)) {
            if header.name.eq_ignore_ascii_case("cookie") {
                cookies.insert(0, header.value.expose().as_bytes().to_vec());
            } else {
                headers.push((header.name.as_str(), header.value.expose()));
            }
        }
        for (name, value) in DEFAULT_HEADERS {
            if !headers.iter().any(|header| header.0.eq_ignore_ascii_case(name)) {
                headers.push((name, value));
            }
        }
        let cookies = std::mem::take(&mut cookies).join(&b"; "[..]);

        let method = self.method();
        let body = match &self.check.request_body {
            Some(body) if !self.is_rewritten => Some(body.expose().as_bytes()),
            // Send an empty body, because servers require a `Content-Length` header for these
            // methods.
            _ if matches!(method, "POST" | "PUT" | "PATCH") => Some(&[][..]),
            _ => None,
        };
        let host = url.authority();
        send(ClientRequest {
            method,
            target: &url.target,
            host: &host,
            headers: &headers,
            cookies: &cookies,
            body,
        })
    }

    fn method(&self) -> &str {
        if self.is_rewritten { "GET" } else { &self.check.method }
    }

    /// Returns whether the HTTP check treats `status` as a success.
    pub(super) fn accepts(&self, status: u16) -> bool {
        let listed = &self.check.status[..];
        let patterns = if listed.is_empty() { &StatusPattern::DEFAULT } else { listed };
        patterns.iter().any(|pattern| pattern.matches(status))
    }

    /// Returns whether `status` is a redirect that the check would follow.
    ///
    /// The check doesn't follow a redirect if its settings list `status` as expected, or list only
    /// redirect statuses. In both cases, the redirect itself is the response to be tested.
    pub(super) fn may_follow(&self, status: u16) -> bool {
        let is_expected = !self.check.status.is_empty() && self.accepts(status);
        status / 100 == 3 && status != 304 && self.check.follows_redirects() && !is_expected
    }

    /// Handles a redirect to `location`, and stores the cookies that the response sets. Makes
    /// `location` the current URL and returns `Next::Follow`, or finishes the check if the redirect
    /// is invalid, is not allowed, forms a loop or exceeds the limit.
    pub(super) fn redirect(
        &mut self,
        status: u16,
        location: &[u8],
        headers: &Headers,
        now: Wall,
    ) -> Next {
        let from = self.url().clone();
        self.history.push(self.fingerprint());
        for header in headers.values("set-cookie") {
            self.cookies.store(header, &from, now);
        }

        let url = match from.join(location) {
            Ok(url) => url,
            Err(JoinError::OtherScheme) => {
                return Next::Finish(self.refuse(status, "", Obstacle::OtherProtocol));
            }
            Err(JoinError::InvalidHost) => {
                let text = format!("{} with an invalid Location", describe_status(status));
                return Next::Finish(Err(mismatch(text)));
            }
        };
        // Change the method to GET in the same cases as browsers and curl (RFC 9110, section 15.4).
        self.is_rewritten |= match self.method() {
            "GET" | "HEAD" => false,
            "POST" => matches!(status, 301..=303),
            _ => status == 303,
        };

        let is_own_site = self.is_own_site(&url);
        if !is_own_site && self.has_default_redirects() && self.is_dead_end(&url.address) {
            let text = format!(
                "{}: it redirects to {}, which its users can't reach",
                describe_status(status),
                self.describe_url(&url)
            );
            return Next::Finish(Err(mismatch(text)));
        }
        let is_downgrade = from.is_secure && !url.is_secure;
        if self.has_body() && (!is_own_site || is_downgrade) {
            let text = format!(
                "{}: the redirect to {} was not followed, because it would send the request body {}",
                describe_status(status),
                self.describe_url(&url),
                if is_own_site { "without TLS" } else { "to another host" }
            );
            return Next::Finish(Err(Failure { why: FailureKind::Unsupported, text }));
        }
        let may_leave = self.check.redirects == Some(Redirects::Any)
            || (self.has_default_redirects() && self.is_website && !self.is_strict());
        if !is_own_site && !may_leave {
            let destination = format!(" to {}", self.describe_url(&url));
            return Next::Finish(self.refuse(status, &destination, Obstacle::OtherHost));
        }

        self.redirected = Some(url);
        // Allow one return to each page, because a filter may send its clients away and back.
        let request = self.fingerprint();
        let problem = if self.history.iter().filter(|sent| **sent == request).count() > 1 {
            "redirect loop".to_string()
        } else if self.history.len() > REDIRECTS_MAX {
            format!("more than {REDIRECTS_MAX} redirects")
        } else {
            return Next::Follow;
        };
        Next::Finish(Err(mismatch(format!("{problem} at {}", self.describe_url(self.url())))))
    }

    /// Returns whether `address` is written in a form that can't work for the target's users: as their
    /// own computer, or as a private address if they come from the internet.
    fn is_dead_end(&self, address: &HostPort) -> bool {
        let is_private = address.literal().is_some_and(|addr| !AddressScope::is_public(addr.ip()));
        (is_private && self.is_website)
            || (is_clients_own(address) && !is_clients_own(&self.target.address))
    }

    /// Returns a hash of what distinguishes the current request from others, by which a loop is
    /// recognised. The requests themselves could take a megabyte each.
    fn fingerprint(&self) -> u64 {
        let url = self.url();
        let mut hasher = DefaultHasher::new();
        (url.origin(), &url.target, self.is_rewritten).hash(&mut hasher);
        self.cookies.pairs_for(url).hash(&mut hasher);
        hasher.finish()
    }

    /// Returns the size of the cookies and the URL that servers have made this probe keep.
    pub(super) fn kept_bytes(&self) -> usize {
        self.cookies.bytes() + self.redirected.as_ref().map_or(0, |url| url.target.len())
    }

    /// Returns the result of the check when a redirect may not be followed. A strict check (one
    /// that expects a particular status, examines the body or sends credentials) fails. Any other
    /// check passes with a note.
    fn refuse(&self, status: u16, destination: &str, obstacle: Obstacle) -> Verdict {
        let text = describe_unfollowed(destination, obstacle);
        if self.is_strict() {
            return Err(mismatch(format!("{}: {text}", describe_status(status))));
        }
        Ok(Some(text))
    }

    /// Returns whether the current request is the result of a redirect.
    pub(super) fn is_redirected(&self) -> bool {
        self.redirected.is_some()
    }

    /// Returns the result of the check when `obstacle` prevents the agent from following a redirect
    /// to the current URL. A strict check, which must reach the final page, fails with `failure`.
    /// Any other check succeeds, with a note that the redirect was not followed.
    pub(super) fn stop_at(&self, obstacle: Obstacle, failure: Failure) -> Verdict {
        if self.is_strict() {
            return Err(self.explain(failure));
        }
        let destination = format!(" to {}", self.describe_url(self.url()));
        Ok(Some(describe_unfollowed(&destination, obstacle)))
    }

    /// Returns the result of a check whose final response has a status that it doesn't accept.
    /// Unless the check is strict, a login passes with a note.
    pub(super) fn evaluate_refusal(&self, status: u16, headers: &Headers) -> Verdict {
        let mut failure = self.explain(mismatch(describe_status(status)));
        if self.is_login(status) && !self.is_strict() {
            return Ok(Some(format!("{}, which is taken for a login", failure.text)));
        }
        if !self.check.status.is_empty() {
            let expected = self.check.status.iter().join(" or ");
            failure.text += &format!(", expected {expected}");
        } else if status == 401 {
            self.explain_challenge(&mut failure, headers);
        } else if matches!(status, 403 | 404) && self.is_device && !self.is_strict() {
            // A healthy device may answer so, but a site that has lost its files does too.
            failure.text += &format!("; if that is normal here, set status={status}");
        }
        if matches!(status, 401 | 403) && self.withholds_secrets() {
            failure.text += "; credentials and secret headers aren't sent there, so check that URL";
        }
        Err(failure)
    }

    /// Adds advice to the `failure` of a 401 response. If the server wants a scheme that the agent
    /// lacks, the credentials may be right, so the result becomes unknown.
    fn explain_challenge(&self, failure: &mut Failure, headers: &Headers) {
        if !self.has_login() {
            failure.text += "; without a login, status=401 checks that the server is alive";
        } else if let Some(scheme) = unsupported_scheme(headers) {
            let is_enough = self.is_device && !self.check.needs_body();
            let more = if is_enough { "" } else { " and any content test, and set status=401" };
            failure.why = FailureKind::Unsupported;
            failure.text += &format!(
                "; {scheme} authentication is not supported, so remove the login{more} to check \
                 that the server is alive"
            );
        }
    }

    /// Returns whether the check has credentials, or sends something like a password in its body.
    fn has_login(&self) -> bool {
        let body = self.check.request_body.as_ref();
        self.target.sends_credentials() || body.is_some_and(|it| has_marked_secret(it.expose()))
    }

    /// Returns whether the current request lacks a secret header because of where it goes.
    fn withholds_secrets(&self) -> bool {
        let mut headers = self.check.headers.iter();
        !self.may_send_secrets() && headers.any(|header| self.check.is_secret_header(header))
    }

    /// Returns whether `status` comes from a login, or from a filter for bots on somebody else's host.
    /// A site's own 403 is neither, because a server that has lost its files answers that too.
    fn is_login(&self, status: u16) -> bool {
        match status {
            401 => self.is_redirected() || (self.is_device && !self.has_login()),
            403 => self.is_at_other_site(),
            429 => self.has_left_website(),
            _ => false,
        }
    }

    /// Like [`Navigation::explain`], but for a failed check of the response body. If the response
    /// has a redirect status, that status is also added to the failure's message.
    pub(super) fn explain_content(&self, status: u16, mut failure: Failure) -> Failure {
        if status / 100 == 3 {
            failure.text += &format!(" (the response is {})", describe_status(status));
        }
        self.explain(failure)
    }

    /// If the probe followed redirects, mentions them in the failure's message.
    pub(super) fn explain(&self, mut failure: Failure) -> Failure {
        if let Some(url) = &self.redirected {
            let redirects = match self.history.len() {
                1 => "a redirect".to_string(),
                count => format!("{count} redirects"),
            };
            failure.text += &format!(" after {redirects} to {}", self.describe_url(url));
        }
        failure
    }

    /// Formats the host and port of the current URL for a message.
    pub(super) fn describe_server(&self) -> String {
        truncate(&self.check.redact(&self.url().authority()), SHOWN_URL_BYTES_MAX).to_string()
    }

    /// Formats a URL for a message. The origin is omitted if it is the target's own, and parameters
    /// are always omitted, because they often hold session tokens.
    fn describe_url(&self, url: &HttpUrl) -> String {
        let origin = url.origin();
        let origin = if origin == self.start.origin() { "" } else { &origin };
        let path = url.path().split(';').next().unwrap_or_default();
        let text = self.check.redact(&format!("{origin}{path}"));
        truncate(&text, SHOWN_URL_BYTES_MAX).to_string()
    }
}

fn mismatch(text: String) -> Failure {
    Failure { why: FailureKind::Mismatch, text }
}

/// Returns whether `address` leads each client to itself, as `localhost` and `0.0.0.0` do.
fn is_clients_own(address: &HostPort) -> bool {
    address.is_loopback() || address.literal().is_some_and(|addr| addr.ip().is_unspecified())
}

fn describe_unfollowed(destination: &str, obstacle: Obstacle) -> String {
    format!("the redirect{destination} was not followed, because {obstacle}")
}

/// Normalizes a host for comparison.
fn normalize(host: &Host) -> String {
    host.to_string().trim_end_matches('.').to_ascii_lowercase()
}

fn is_same_host(left: &Host, right: &Host) -> bool {
    normalize(left) == normalize(right)
}

/// Returns whether two hosts are equal according to [`is_same_host`], ignoring a leading `www.`.
fn is_same_site(left: &Host, right: &Host) -> bool {
    let left = normalize(left);
    let right = normalize(right);
    left.trim_prefix("www.") == right.trim_prefix("www.")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::probe::http::tests::{check_of, target};

    fn redirect(navigation: &mut Navigation<'_>, status: u16, location: &str) -> Next {
        navigation.redirect(status, location.as_bytes(), &Headers::default(), Wall(0))
    }

    fn request_text(navigation: &Navigation<'_>) -> String {
        String::from_utf8(navigation.with_request(|request| request.to_bytes())).unwrap()
    }

    #[test]
    fn secrets_go_only_to_the_original_port_or_to_the_same_host_over_tls() {
        let options =
            r#""redirects": "any", "user": "me", "headers": {"X-Key": "k", "Cookie": "c=1"}"#;
        for (keys, location, has_secrets) in [
            ("", "/a", true),
            ("", "HTTP://Shop.example.:8080/a", true),
            ("", "https://shop.example/", true),
            ("", "https://shop.example:8443/", true),
            ("", "http://shop.example/", false),
            ("", "https://www.shop.example/", false),
            ("", "//other.example:8080/", false),
            ("", "http://shop.example:8080@other.example:8080/", false),
            (r#""tls": true,"#, "/a", true),
            (r#""tls": true,"#, "http://shop.example:8080/", false),
        ] {
            let target = target("shop.example:8080", keys, options);
            let mut navigation = Navigation::new(&target, check_of(&target));
            assert_eq!(redirect(&mut navigation, 307, location), Next::Follow);
            let request = request_text(&navigation);
            for header in ["Authorization: Basic bWU6\r\n", "X-Key: k\r\n", "Cookie: c=1\r\n"] {
                assert_eq!(request.contains(header), has_secrets, "{location}: {request}");
            }
        }
    }

    #[test]
    fn a_refusal_mentions_the_secrets_that_were_withheld() {
        for (options, location, status, is_mentioned) in [
            (r#""user": "me""#, "https://www.shop.example/", 401, true),
            (r#""headers": {"X-Key": "k"}"#, "http://shop.example:81/", 403, true),
            (r#""user": "me""#, "https://shop.example/", 401, false),
            (r#""user": "me""#, "https://www.shop.example/", 502, false),
            (r#""headers": {"Accept": "a/b"}"#, "https://www.shop.example/", 403, false),
        ] {
            let target = target("shop.example:80", "", options);
            let mut navigation = Navigation::new(&target, check_of(&target));
            assert_eq!(redirect(&mut navigation, 301, location), Next::Follow);
            let text = navigation.evaluate_refusal(status, &Headers::default()).unwrap_err().text;
            assert_eq!(text.contains("aren't sent there"), is_mentioned, "{options}: {text}");
        }
    }

    #[test]
    fn headers_that_are_not_secret_go_to_every_hop() {
        let plain = r#""User-Agent": "watch", "Accept-Language": "de", "Host": "shop.example""#;
        for (more, location) in [
            (r#"}, "path": "/""#, "https://www.shop.example/"),
            (r#"}, "user": "me""#, "https://www.shop.example/"),
            (r#", "X-Id": "hunter2"}"#, "http://other.example/"),
            (r#", "Cache-Control": "${TOKEN}"}"#, "http://other.example/"),
            (r#", "Cache-Control": "${TOKEN}"}, "user": "me""#, "http://other.example/"),
        ] {
            let options = format!(r#""redirects": "any", "headers": {{{plain}{more}"#);
            let target = target("shop.example:80", "", &options);
            let mut navigation = Navigation::new(&target, check_of(&target));
            assert_eq!(redirect(&mut navigation, 301, location), Next::Follow);
            let request = request_text(&navigation);
            assert!(
                request.contains("Agent: watch\r") && request.contains("Language: de\r"),
                "{request}"
            );
            for dropped in ["hunter2", "Authorization", "Host: shop"] {
                assert!(!request.contains(dropped), "{request}");
            }
        }
    }

    #[test]
    fn a_body_stays_on_its_site_and_encrypted() {
        let options = r#""redirects": "any", "request_body": "data", "headers": {"Content-Type": "${TOKEN}"}"#;
        for (locations, refusal) in [
            (&["//www.shop.example/", "https://shop.example:8443/"][..], None),
            (&["https://shop.example/", "http://shop.example/a"], Some("without TLS")),
            (&["https://api.shop.example/"], Some("to another host")),
        ] {
            let target = target("shop.example:80", "", options);
            let mut navigation = Navigation::new(&target, check_of(&target));
            let mut found = None;
            for location in locations {
                match redirect(&mut navigation, 307, location) {
                    Next::Finish(verdict) => found = verdict.err(),
                    Next::Follow => {
                        let request = request_text(&navigation);
                        assert!(request.ends_with("data") && request.contains("Type: hunter2"));
                    }
                }
            }
            assert_eq!(found.is_some(), refusal.is_some(), "{locations:?}");
            if let Some((failure, refusal)) = found.zip(refusal) {
                assert!(failure.why == FailureKind::Unsupported && failure.text.ends_with(refusal));
            }
        }

        let target = target("shop.example:443", r#""tls": true,"#, options);
        let mut navigation = Navigation::new(&target, check_of(&target));
        assert_eq!(redirect(&mut navigation, 302, "http://other.example/"), Next::Follow);
        assert!(!request_text(&navigation).contains("data"));
    }

    #[test]
    fn forbidden_is_a_login_only_on_another_host() {
        for (location, is_login) in
            [("/de/", false), ("https://www.shop.example/login", false), ("//sso.example/", true)]
        {
            let target = target("shop.example:80", "", r#""redirects": "any""#);
            let mut navigation = Navigation::new(&target, check_of(&target));
            assert_eq!(redirect(&mut navigation, 301, location), Next::Follow);
            let passes = |status| navigation.evaluate_refusal(status, &Headers::default()).is_ok();
            assert_eq!([passes(401), passes(403)], [true, is_login], "{location}");
        }
    }

    #[test]
    fn a_login_prompt_is_up_only_for_an_ordinary_check_of_a_device() {
        let (device, website) = ("nas.lan:80", "shop.example:80");
        for (address, options, scheme, expected) in [
            (device, "", "Basic", "up"),
            ("192.168.1.7:80", "", "Digest", "up"),
            (device, r#""request_body": "page=1""#, "Basic", "up"),
            (device, r#""request_body": "user=me&password=k3y7""#, "Basic", "down"),
            (device, r#""body": "Welcome""#, "Digest", "down"),
            (device, r#""status": 200"#, "Basic", "down"),
            (device, r#""user": "me""#, "Basic", "down"),
            (device, r#""user": "me""#, "Digest", "unknown"),
            (device, r#""user": "me", "status": 200"#, "Digest", "down"),
            (website, "", "Basic", "down"),
            (website, r#""user": "me""#, "NTLM", "unknown"),
        ] {
            let target = target(address, "", options);
            let mut headers = Headers::default();
            let head = format!("WWW-Authenticate: {scheme}\r\n\r\n");
            headers.read_from(&mut head.as_bytes(), &mut 100).unwrap();
            let navigation = Navigation::new(&target, check_of(&target));
            let found = match navigation.evaluate_refusal(401, &headers) {
                Ok(_) => "up",
                Err(failure) if failure.why.is_agent_side() => "unknown",
                Err(_) => "down",
            };
            assert_eq!(found, expected, "{address} {options} {scheme}");
        }
    }

    #[test]
    fn a_chain_may_return_to_each_page_once() {
        let target = target("h:80", "", "");
        let mut navigation = Navigation::new(&target, check_of(&target));
        for location in ["/de/", "/filter", "/", "/de/", "/filter"] {
            assert_eq!(redirect(&mut navigation, 302, location), Next::Follow);
        }
        let endless = Next::Finish(Err(mismatch("redirect loop at /".to_string())));
        assert_eq!(redirect(&mut navigation, 302, "/"), endless);
    }

    #[test]
    fn a_redirect_to_the_site_name_stays_on_the_targets_own_server() {
        let by_server_name = target("10.0.0.5:8080", r#""server_name": "shop.example","#, "");
        let by_header = target("10.0.0.5:8080", "", r#""headers": {"Host": "shop.example"}"#);
        for target in [by_server_name, by_header] {
            for (location, endpoint, host, tls_host) in [
                ("http://shop.example/a", "10.0.0.5:8080", "shop.example", None),
                ("http://www.shop.example/", "10.0.0.5:8080", "www.shop.example", None),
                ("http://shop.example:81/", "10.0.0.5:81", "shop.example:81", None),
                ("https://shop.example/", "10.0.0.5:443", "shop.example", Some("shop.example")),
                ("http://10.0.0.5/", "10.0.0.5:80", "10.0.0.5", None),
                ("https://10.0.0.5/", "10.0.0.5:443", "10.0.0.5", Some("")),
            ] {
                let mut navigation = Navigation::new(&target, check_of(&target));
                assert_eq!(redirect(&mut navigation, 301, location), Next::Follow);
                assert_eq!(navigation.endpoint().to_string(), endpoint);
                assert!(
                    request_text(&navigation).contains(&format!("\nHost: {host}\r")),
                    "{location}"
                );
                let tls =
                    tls_host.map(|host| StartTls { host: host.into(), ..StartTls::default() });
                assert_eq!(navigation.tls_step(), tls.map(Step::Tls));
            }
        }
    }

    #[test]
    fn another_host_ends_a_plain_check_as_up_and_a_strict_one_as_down() {
        let note = "the redirect to https://sso.example/login was not followed, because it leads to \
                    another host (see \"redirects\")";
        let down = Err(mismatch(format!("302 Found: {note}")));
        for (options, expected) in [
            ("", Next::Finish(Ok(Some(note.to_string())))),
            (r#""headers": {"X-Probe": "1"}"#, Next::Finish(Ok(Some(note.to_string())))),
            (r#""status": 200"#, Next::Finish(down.clone())),
            (r#""headers": {"X-Api-Key": "k3y7"}"#, Next::Finish(down.clone())),
            (r#""path": "/?apikey=k3y7""#, Next::Finish(down.clone())),
            (r#""body_absent": "x""#, Next::Finish(down.clone())),
            (r#""headers": {"X-Probe": "${TOKEN}"}"#, Next::Finish(down.clone())),
            (r#""status": 200, "redirects": "any""#, Next::Follow),
        ] {
            let target = target("www.shop.example:80", "", options);
            let mut navigation = Navigation::new(&target, check_of(&target));
            assert_eq!(redirect(&mut navigation, 301, "https://shop.example/"), Next::Follow);
            assert_eq!(navigation.endpoint().to_string(), "shop.example:443");
            let next = redirect(&mut navigation, 302, "//sso.example/login;id=1?token=2");
            assert_eq!(next, expected, "{options}");
        }
    }

    #[test]
    fn by_default_only_a_website_is_followed_to_another_host() {
        let (website, device, own) = ("shop.example:80", "192.168.1.7:80", "127.0.0.1:80");
        let same_host = r#""redirects": "same-host""#;
        for (address, options, location, expected) in [
            (website, "", "//new.example/", "followed"),
            (website, r#""headers": {"X-Id": "1"}"#, "//203.0.113.7/", "followed"),
            (website, r#""headers": {"X-Api-Key": "k"}"#, "//new.example/", "down"),
            (website, r#""body": "x""#, "//new.example/", "down"),
            (website, same_host, "//new.example/", "up"),
            (website, "", "//10.0.0.5:8080/", "down"),
            (website, "", "//localhost:3000/", "down"),
            (website, same_host, "//localhost:3000/", "up"),
            (website, r#""redirects": "any""#, "//10.0.0.5/", "followed"),
            (device, "", "//router.example/", "up"),
            (device, "", "//192.168.1.8/", "up"),
            (device, "", "//localhost:3000/", "down"),
            (device, "", "//[::1]/", "down"),
            (device, "", "//0.0.0.0:3000/", "down"),
            (own, "", "//localhost/", "up"),
        ] {
            let target = target(address, "", options);
            let mut navigation = Navigation::new(&target, check_of(&target));
            navigation.is_website = address == website;
            let found = match redirect(&mut navigation, 302, location) {
                Next::Follow => "followed",
                Next::Finish(Ok(_)) => "up",
                Next::Finish(Err(_)) => "down",
            };
            assert_eq!(found, expected, "{address} {options} {location}");
        }
    }

    #[test]
    fn another_host_may_refuse_a_websites_probe_but_not_fail() {
        for (location, passing) in [("//new.example/", &[401, 403, 429][..]), ("/", &[401])] {
            let target = target("shop.example:80", "", r#""path": "/?a""#);
            let mut navigation = Navigation::new(&target, check_of(&target));
            navigation.is_website = true;
            assert_eq!(redirect(&mut navigation, 302, location), Next::Follow);
            for status in [401, 403, 404, 429, 503] {
                let is_up = navigation.evaluate_refusal(status, &Headers::default()).is_ok();
                assert_eq!(is_up, passing.contains(&status), "{location} {status}");
            }
        }
    }

    #[test]
    fn a_redirect_risks_credentials_only_where_they_are_sent() {
        for (address, options, location, expected) in [
            ("shop.example:80", r#""user": "me""#, "https://shop.example/", true),
            ("shop.example:80", r#""user": "me""#, "https://www.shop.example/", false),
            (
                "shop.example:80",
                r#""path": "/?token=k3y7""#,
                "//www.shop.example/?token=k3y7",
                true,
            ),
            ("shop.example:80", "", "https://shop.example/", false),
        ] {
            let target = target(address, "", options);
            let mut navigation = Navigation::new(&target, check_of(&target));
            assert_eq!(redirect(&mut navigation, 302, location), Next::Follow);
            assert_eq!(navigation.stakes().sends_credentials, expected, "{options} {location}");
        }
    }

    #[test]
    fn a_redirect_changes_the_method_as_browsers_do() {
        for (method, status, expected) in [
            ("POST", 301, "GET"),
            ("POST", 303, "GET"),
            ("POST", 307, "POST"),
            ("PUT", 302, "PUT"),
            ("PUT", 303, "GET"),
            ("HEAD", 303, "HEAD"),
        ] {
            let options = format!(
                r#""method": "{method}", "request_body": "data", "headers": {{"Content-Type": "a/b"}}"#
            );
            let target = target("h:80", "", &options);
            let mut navigation = Navigation::new(&target, check_of(&target));
            assert_eq!(redirect(&mut navigation, status, "/next"), Next::Follow);
            let request = request_text(&navigation);
            assert!(request.starts_with(&format!("{expected} /next ")), "{status}: {request}");
            let has_body = expected != "GET";
            assert_eq!((request.ends_with("data"), request.contains("a/b")), (has_body, has_body));
        }
    }

    #[test]
    fn expected_redirects_are_not_followed() {
        for (options, status, expected) in [
            ("", 302, true),
            ("", 304, false),
            ("", 200, false),
            (r#""redirects": "none""#, 302, false),
            (r#""status": 200"#, 302, true),
            (r#""status": 301"#, 302, false),
            (r#""status": [200, 301]"#, 301, false),
            (r#""status": [200, 301]"#, 302, true),
            (r#""status": ["2xx", "3xx"]"#, 308, false),
        ] {
            let target = target("h:80", "", options);
            let navigation = Navigation::new(&target, check_of(&target));
            assert_eq!(navigation.may_follow(status), expected, "{options} {status}");
        }
    }

    #[test]
    fn a_chain_has_at_most_as_many_redirects_as_curl_follows() {
        let target = target("h:80", "", "");
        let mut navigation = Navigation::new(&target, check_of(&target));
        for step in 1..=50 {
            assert_eq!(redirect(&mut navigation, 302, &step.to_string()), Next::Follow);
        }
        let too_many = mismatch("more than 50 redirects at /end".to_string());
        assert_eq!(redirect(&mut navigation, 302, "end"), Next::Finish(Err(too_many)));
    }

    #[test]
    fn a_redirect_to_the_port_in_the_host_header_stays_on_the_targets_own_port() {
        let target = target("10.0.0.5:8080", "", r#""headers": {"Host": "shop.example:9000"}"#);
        let mut navigation = Navigation::new(&target, check_of(&target));
        assert_eq!(redirect(&mut navigation, 301, "http://shop.example:9000/a"), Next::Follow);
        assert_eq!(navigation.endpoint().to_string(), "10.0.0.5:8080");
        assert!(request_text(&navigation).contains("\nHost: shop.example:9000\r"));
    }

    #[test]
    fn a_latin1_cookie_is_returned_unchanged() {
        let target = target("h:80", "", "");
        let mut navigation = Navigation::new(&target, check_of(&target));
        let mut headers = Headers::default();
        headers.read_from(&mut &b"Set-Cookie: town=K\xf6ln\r\n\r\n"[..], &mut 100).unwrap();
        assert_eq!(navigation.redirect(302, b"/", &headers, Wall(0)), Next::Follow);
        let request = navigation.with_request(|request| request.to_bytes());
        assert!(request.ends_with(b"\r\nCookie: town=K\xf6ln\r\n\r\n"));
    }
}
