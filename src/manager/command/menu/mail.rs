//! The menu's `alert` command for e-mail.
//!
//! A fleet file may have to stay readable by other users, so a typed password is saved in a private file.

use crate::base::error::{Error, Result};
use crate::base::secret::{Credentials, Secret, Template, split_login, split_user_info};
use crate::fleet::edit::{Section, Selector, Setting};
use crate::manager::command::editor::FleetEditor;
use crate::manager::command::secret_file;
use crate::model::Name;
use crate::model::alert::{Mailbox, SmtpUrl, UrlTemplate};

const USAGE: &str = "expected alert NAME URL ADDRESS, such as: \
                     alert ops smtps://alerts@example.org@mail.example.org ops@example.org";

/// An e-mail alert receiver that the user has entered, but that is not in the fleet file yet.
pub(super) struct NewMailReceiver {
    name: Name,
    /// The settings, without any password.
    settings: Vec<Setting>,
    /// The user name and password from the URL.
    login: Option<Credentials>,
}

impl NewMailReceiver {
    /// Parses `alert NAME URL ADDRESS...`. Returns `None` unless the URL is that of a mail server.
    pub(super) fn parse(words: &[&str]) -> Option<Result<NewMailReceiver>> {
        let ["alert", name, url, addresses @ ..] = words else { return None };
        let (scheme, _) = url.split_once("://")?;
        let is_mail = matches!(&*scheme.to_ascii_lowercase(), "smtp" | "smtps");
        is_mail.then(|| NewMailReceiver::new(name, url, &addresses.join(",")))
    }

    /// Creates a receiver from the URL of a mail server and a comma-separated list of recipients.
    /// Fails if there is no recipient, or if any argument is invalid.
    fn new(name: &str, url: &str, addresses: &str) -> Result<NewMailReceiver> {
        let to = addresses.split(',').filter(|address| !address.is_empty());
        let to: Vec<Mailbox> = to.map(str::parse).collect::<Result<_, _>>()?;
        let first_recipient = to.first().ok_or_else(|| Error::new(USAGE))?;

        let (_, login) = Credentials::take_from(url);
        // Use the login name as the sender if it is an e-mail address, because mail providers only
        // let an account send from its own address.
        let account = login.as_ref().and_then(|login| login.user.expose().parse().ok());
        let from: Mailbox = account.unwrap_or_else(|| first_recipient.clone());
        let server = remove_password(url);
        // Check the URL now, so that nobody types a password in vain.
        server.parse::<UrlTemplate<SmtpUrl>>()?;
        let settings = vec![
            Setting::new("smtp", &server),
            Setting::new("from", &from.to_string()),
            Setting::new("to", addresses),
        ];
        Ok(NewMailReceiver { name: name.parse()?, settings, login })
    }

    /// Returns the password prompt, or `None` if there is no need to ask for a password.
    pub(super) fn password_prompt(&self) -> Option<String> {
        let login = self.login.as_ref().filter(|login| login.password == Secret::default())?;
        Some(format!(
            "Password of {} (visible as you type), or ${{VARIABLE}}: ",
            login.user.expose()
        ))
    }

    pub(super) fn entry(&self) -> Selector {
        Selector::new(Section::Alert, &self.name)
    }

    /// Saves the receiver's password, and returns all of the receiver's settings. `typed` is the
    /// password that the user entered at the prompt, if there was a prompt.
    pub fn complete(&self, editor: &FleetEditor<'_>, typed: Option<&str>) -> Result<Vec<Setting>> {
        let mut settings = self.settings.clone();
        let Some(login) = &self.login else { return Ok(settings) };
        let password = typed.unwrap_or(login.password.expose());
        // A reference such as `${VARIABLE}` reveals no secret, so it can go into the fleet file.
        settings.push(match password.parse::<Template>() {
            Ok(variable) if variable.redacted() == password && variable.has_variables() => {
                Setting::new("password", password)
            }
            _ => {
                let file = secret_file::save(editor, self.name.as_str(), "password", password)?;
                Setting::new("password_file", &file)
            }
        });
        Ok(settings)
    }
}

fn remove_password(url: &str) -> String {
    let Some(parts) = split_user_info(url) else { return url.to_string() };
    let user = split_login(parts.user_info).map_or(parts.user_info, |(user, _)| user);
    format!("{}{user}@{}", parts.before, parts.after)
}
