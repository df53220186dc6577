//! The URLs of webhooks, databases, mail servers and proxies.
//!
//! Such a URL may contain credentials and refer to environment variables. The fleet file keeps it as
//! a [`UrlTemplate`], which is resolved to an [`Endpoint`] for each delivery.

use std::fmt;
use std::marker::PhantomData;
use std::str::FromStr;

use crate::base::secret::{Credentials, Environment, Redactor, Template};
use crate::base::text::http::split_authority;
use crate::base::units::{HostPort, HttpUrl};

/// A URL type that identifies a server and contains no credentials.
pub trait ServerUrl: FromStr<Err = String> + fmt::Display {
    /// Returns the host and port of the server.
    fn address(&self) -> &HostPort;
}

impl ServerUrl for HttpUrl {
    fn address(&self) -> &HostPort {
        &self.address
    }
}

/// The URL of an HTTP proxy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProxyUrl(HttpUrl);

impl FromStr for ProxyUrl {
    type Err = String;

    fn from_str(text: &str) -> Result<ProxyUrl, String> {
        match text.parse::<HttpUrl>() {
            Ok(url) if url.is_secure => {
                Err("expected http://, which also carries https; TLS to a proxy is not supported"
                    .to_string())
            }
            Ok(url) if &*url.target == "/" => Ok(ProxyUrl(url)),
            _ => Err("expected a URL such as \"http://proxy:3128\"".to_string()),
        }
    }
}

impl fmt::Display for ProxyUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.origin())
    }
}

impl ServerUrl for ProxyUrl {
    fn address(&self) -> &HostPort {
        &self.0.address
    }
}

/// A URL, and the credentials that were written in it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Endpoint<T> {
    pub url: T,
    pub credentials: Option<Credentials>,
}

impl<T: ServerUrl> FromStr for Endpoint<T> {
    type Err = String;

    /// Parses a URL that may contain `user:password@`. The error message does not include the URL.
    fn from_str(text: &str) -> Result<Endpoint<T>, String> {
        let (url, credentials) = Credentials::take_from(text);
        match url.parse() {
            Ok(url) => Ok(Endpoint { url, credentials }),
            // Add a hint about escaping passwords. If the URL still contains `@` after its
            // credentials were removed, the password probably contains an unescaped `/`, `?` or
            // `#`.
            Err(expected) if url.contains("://") && url.contains('@') => {
                Err(format!("{expected}; in a password, write / as %2F, ? as %3F and # as %23"))
            }
            Err(expected) => Err(expected),
        }
    }
}

/// A URL as it is written in the fleet file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UrlTemplate<T> {
    template: Template,
    kind: PhantomData<T>,
}

impl<T: ServerUrl> FromStr for UrlTemplate<T> {
    type Err = String;

    /// Validates the URL as far as possible without expanding environment variables.
    fn from_str(text: &str) -> Result<UrlTemplate<T>, String> {
        let mut template: Template = text.parse()?;
        if template.has_variables() {
            check_scheme::<T>(text)?;
        } else {
            let literal = template.expand(&|_| None)?;
            let endpoint: Endpoint<T> = literal.expose().parse()?;
            // Store the URL in normalized form, unless that would lose its credentials or the
            // escaping of a literal `${`.
            if endpoint.credentials.is_none() && !text.contains("${") {
                template = endpoint.url.to_string().parse()?;
            }
        }
        Ok(UrlTemplate { template, kind: PhantomData })
    }
}

/// Checks the scheme of a URL that contains environment variables. The check is skipped if the
/// scheme itself may come from a variable.
fn check_scheme<T: ServerUrl>(text: &str) -> Result<(), String> {
    if text.starts_with("${") {
        return Ok(());
    }
    let scheme = text.split_once("://").map_or("", |(scheme, _)| scheme);
    format!("{scheme}://host").parse::<T>().map(drop)
}

impl<T: ServerUrl> UrlTemplate<T> {
    /// Returns the URL's text for saving in the fleet file. The text may contain secrets, and must
    /// not be displayed.
    pub fn source(&self) -> &str {
        self.template.source()
    }

    /// Returns the endpoint, or `None` if its URL needs an environment variable to be expanded.
    pub fn literal(&self) -> Option<Endpoint<T>> {
        self.resolve(&|_| None).ok()
    }

    /// Replaces the variables and parses the result.
    ///
    /// # Errors
    ///
    /// Fails if a variable is missing or makes the URL invalid. The message names the variable.
    pub fn resolve(&self, environment: Environment<'_>) -> Result<Endpoint<T>, String> {
        let text = self.template.expand_url(environment)?;
        text.expose().trim().parse().map_err(|expected| self.describe_invalid(expected))
    }

    /// Adds the names of the URL's environment variables to `reason`, which explains why the
    /// expanded URL is invalid.
    pub fn describe_invalid(&self, reason: String) -> String {
        format!("the URL from {}: {reason}", self.template.redacted())
    }

    /// Returns the scheme, host and port as they were written, with any variables unexpanded.
    pub fn origin(&self) -> String {
        let (url, _) = Credentials::take_from(self.source());
        let start = url.find("://").map_or(0, |at| at + "://".len());
        let end = start + split_authority(&url[start..]).0.len();
        // If the host or port contains variables, cut the URL off after the last variable. Its
        // value may contain a slash, in which case the text after it would belong to the path.
        let end = url[..end].rfind('}').map_or(end, |at| at + 1);
        url[..end].to_string()
    }

    /// Hides the server's address in an error message if the address comes from an environment
    /// variable. The address is replaced with the unexpanded `${...}` text.
    pub fn conceal(&self, message: &str, environment: Environment<'_>) -> String {
        let origin = self.origin();
        let Some(variables_at) = origin.find("${") else {
            return message.to_string();
        };
        let Ok(endpoint) = self.resolve(environment) else {
            return message.to_string();
        };
        let address = endpoint.url.address();
        let host = address.host.to_string();
        let mut redactor = Redactor::default();
        redactor.add(&host);
        // Drop the port first, since it is too short to be redacted by itself.
        redactor.replace(&message.replace(&address.to_string(), &host), &origin[variables_at..])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn environment(name: &str) -> Option<String> {
        let value = match name {
            "URL" => "https://tenant.example.org/hooks/t0ken\n",
            "HOST" => "tenant.example.org",
            "PASSWORD" => "p/ss#w@rd",
            "BROKEN" => "tenant.example.org/t0ken",
            _ => return None,
        };
        Some(value.to_string())
    }

    fn template(text: &str) -> UrlTemplate<HttpUrl> {
        text.parse().unwrap()
    }

    #[test]
    fn variables_can_provide_any_part_of_a_url() {
        for (text, url, password) in [
            ("${URL}", "https://tenant.example.org/hooks/t0ken", None),
            ("http://${HOST}:81/x", "http://tenant.example.org:81/x", None),
            ("http://me:${PASSWORD}@h/x", "http://h/x", Some("p/ss#w@rd")),
            ("http://me:a%40b@h/$${x}", "http://h/${x}", Some("a@b")),
        ] {
            assert_eq!(template(text).source(), text);
            let endpoint = template(text).resolve(&environment).unwrap();
            assert_eq!(endpoint.url.to_string(), url);
            assert_eq!(
                endpoint.credentials.as_ref().map(|login| login.password.expose()),
                password
            );
        }
    }

    #[test]
    fn errors_name_the_variable_and_quote_nothing() {
        for (text, expected) in [
            ("${NONE}", "the environment variable NONE is not set"),
            ("${BROKEN}", "the URL from ${BROKEN}: expected a URL such as \"https://host/path\""),
        ] {
            assert_eq!(template(text).resolve(&environment).unwrap_err(), expected);
        }
        for (text, expected) in [
            ("h/t0ken/${TOPIC}", "expected a URL such as"),
            ("ftp://h/t0ken/${TOPIC}", "expected a URL such as"),
            ("http://h/t0ken/${", "expected a variable"),
            ("http://me:t0ken/x@h/", "write / as %2F"),
        ] {
            let error = text.parse::<UrlTemplate<HttpUrl>>().unwrap_err();
            assert!(error.contains(expected) && !error.contains("t0ken"), "{error}");
        }
    }

    #[test]
    fn displayed_forms_omit_secrets() {
        for (text, origin) in [
            ("http://me:t0ken@h:81/x", "http://h:81"),
            ("http://me:${PASSWORD}@h?x", "http://h"),
            ("${URL}t0ken/x", "${URL}"),
            ("http://${HOST}/x", "http://${HOST}"),
        ] {
            assert_eq!(template(text).origin(), origin);
        }
    }

    #[test]
    fn a_host_is_concealed_only_if_it_comes_from_a_variable() {
        let error =
            "post to https://tenant.example.org: connect to tenant.example.org:443: refused";
        let concealed = "post to https://${URL}: connect to ${URL}: refused";
        assert_eq!(template("${URL}").conceal(error, &environment), concealed);
        let literal_host = template("https://tenant.example.org/${PASSWORD}");
        assert_eq!(literal_host.conceal(error, &environment), error);
    }

    #[test]
    fn a_proxy_has_a_plain_http_url_without_a_path() {
        assert_eq!(
            "http://proxy:3128/".parse::<ProxyUrl>().unwrap().to_string(),
            "http://proxy:3128"
        );
        for text in
            ["proxy:3128", "https://proxy:3128", "socks5://proxy:1080", "http://proxy/a.pac"]
        {
            assert!(text.parse::<ProxyUrl>().is_err(), "{text}");
        }
    }
}
