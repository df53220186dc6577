//! The alert receiver that `up --alert` adds.

use crate::base::error::{Context, Error, Result};
use crate::base::hint;
use crate::base::secret::Environment;
use crate::base::text::encoding;
use crate::base::units::{HttpUrl, URL_LEN_MAX};
use crate::fleet::Fleet;
use crate::fleet::edit::{Section, Selector, Setting};
use crate::manager::command::editor::FleetEditor;
use crate::manager::command::{secret_file, set};
use crate::manager::fleet_file::webhook_format::{self, Advice};
use crate::manager::fleet_file::{self, try_read};
use crate::model::alert::{AlertRule, DeliveryMethod, Endpoint, PayloadFormat};
use crate::sys::files;

/// A webhook whose URL is valid for its format.
pub(super) struct Webhook {
    /// The URL as the user wrote it.
    url: String,
    endpoint: Endpoint<HttpUrl>,
    format: PayloadFormat,
}

impl Webhook {
    /// Parses a URL, or reads it from the private file that `text` names. The error doesn't include
    /// `text` unless that is the name of a file, because it may be a mistyped secret.
    pub(super) fn read(text: &str) -> Result<Webhook> {
        let url = if text.contains("://") {
            text.to_string()
        } else if files::exists(text.as_ref()) {
            let bytes = files::read_private(text.as_ref(), "webhook file", 4 * URL_LEN_MAX)?;
            encoding::single_value(&bytes).context(|| format!("webhook file {text}"))?
        } else {
            return Err(Error::new(
                "expected a URL that starts with https:// or http://, or a file that contains one",
            ));
        };
        let endpoint: Endpoint<HttpUrl> = url.parse()?;
        let format = PayloadFormat::of_typed_url(&endpoint.url);
        let format = format.unwrap_or_else(|| PayloadFormat::detect(&endpoint.url));
        format.check(&endpoint.url)?;
        if format == PayloadFormat::Ntfy && &*endpoint.url.target == "/" {
            return Err(Error::new("the topic is missing, as in https://ntfy.sh/my-topic"));
        }
        Ok(Webhook { url, endpoint, format })
    }

    /// Returns whether `rule` posts to this webhook. `environment` has the manager's variables.
    fn is_used_by(&self, rule: &AlertRule, fleet: &Fleet, environment: Environment<'_>) -> bool {
        let endpoint = match &rule.method {
            DeliveryMethod::Webhook { url, .. } => url.resolve(environment).ok(),
            DeliveryMethod::WebhookFile { file, .. } => {
                let bytes = try_read(&fleet.base.join(file));
                bytes.and_then(|bytes| encoding::single_value(&bytes).ok()?.parse().ok())
            }
            _ => None,
        };
        endpoint.as_ref() == Some(&self.endpoint)
    }

    /// Returns lines that say which format was sent and how to choose another with `set`, unless
    /// the host leaves no doubt.
    fn format_hint(&self, arguments: &str) -> String {
        if PayloadFormat::of_service(&self.endpoint.url).is_some() {
            return String::new();
        }
        let command = hint::manager(&format!("set {arguments} body=FORMAT"));
        let choices = webhook_format::choices();
        format!("it was sent in the format {}\nto choose {choices}, run:\n{command}\n", self.format)
    }

    /// Returns a name for a new receiver: that of its service, with a number if that is taken.
    fn unused_name(&self, fleet: &Fleet) -> String {
        let service = self.format.name().filter(|_| self.format != PayloadFormat::Json);
        let service = service.unwrap_or("webhook");
        let taken = fleet.names(Section::Alert);
        let numbered = (2..).map(|number| format!("{service}-{number}"));
        let mut names = [service.to_string()].into_iter().chain(numbered);
        names.find(|name| !taken.contains(name)).expect("the numbers don't run out")
    }
}

/// Adds a receiver for `webhook` unless there is one, has the running manager send it a test message,
/// and returns the outcome.
///
/// # Errors
///
/// Fails if the message can't be delivered. A new receiver is then removed again, so that a mistyped
/// URL doesn't stay beside the corrected one.
pub(super) fn add_and_test(
    editor: &FleetEditor<'_>,
    webhook: &Webhook,
    environment: Environment<'_>,
) -> Result<String> {
    let ask = editor.ask.as_ref().ok_or_else(|| Error::new("no manager is running"))?;
    let fleet = fleet_file::read(&editor.path)?;
    let existing = fleet.alerts.iter().find(|rule| webhook.is_used_by(rule, &fleet, environment));
    if let Some(rule) = existing {
        let advice = webhook_format::advise(Some(rule), rule, &fleet.base)
            .filter(|_| rule.format() != Some(&PayloadFormat::Json));
        if let Some(Advice::Hint(hint)) = advice {
            super::print(&hint);
        }
        return ask(&["alert", "test", rule.name.as_str()]);
    }

    let name = webhook.unused_name(&fleet);
    let entry = Selector::new(Section::Alert, &name);
    let file = secret_file::save(editor, &name, "url", &webhook.url)?;
    let mut settings = vec![Setting::new("webhook_file", &file)];
    if webhook.format != PayloadFormat::Json {
        settings.push(Setting::new("body", &webhook.format.to_string()));
    }
    set::apply(editor, |_| vec![entry.clone()], &settings)?;
    let mut outcome = ask(&["alert", "test", &name]).or_else(|error| {
        editor.edit(|fleet| Ok(fleet.remove(&[entry.to_string()])?))?;
        secret_file::DELETE.run(&fleet.base.join(file), b"")?;
        Err(Error::new(format!(
            "{error}\nthe test message failed, so the receiver was not added\n{}\
             if the URL was wrong: {}",
            webhook.format_hint(&format!("{entry} webhook=URL")),
            hint::manager("up --alert URL")
        )))
    })?;
    outcome += &webhook.format_hint(&entry.to_string());
    for other in &fleet.alerts {
        let remove = hint::manager(&format!("remove alert:{}", other.name));
        outcome += &format!("  {} is still a receiver; to stop that: {remove}\n", other.name);
    }
    Ok(outcome)
}
