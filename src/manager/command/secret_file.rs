//! Saves a receiver's password or URL in a private file, because other users can often read the fleet
//! file.

use std::path::PathBuf;

use crate::base::error::Result;
use crate::base::units::HttpUrl;
use crate::fleet::Fleet;
use crate::fleet::edit::{Selector, Setting};
use crate::manager::command::control_client::SERVICE_FLEET_FILE;
use crate::manager::command::editor::{Caller, FleetEditor};
use crate::manager::fleet_file;
use crate::model::Name;
use crate::model::alert::UrlTemplate;
use crate::sys::files::{self, FileOperation, Owner, STORE_SECRET};

/// Maximum number of candidates to try when looking for an unused name for a file.
const FILE_NAMES_MAX: usize = 100;

/// Deletes a file that [`save`] has written.
pub(super) const DELETE: FileOperation =
    FileOperation("@delete-secret", |path, _| files::remove(path).map(|()| None));

/// Returns the manager's data directory if the manager is a service, which can't read a private file
/// that root creates anywhere else.
fn service_dir(editor: &FleetEditor<'_>) -> Option<PathBuf> {
    let data = editor.data.as_deref()?;
    let is_service = Owner::controlling(data).is_some()
        || files::service_dir("manager").is_some_and(|dir| dir == data);
    is_service.then(|| fleet_file::absolute_path(data))
}

/// Writes `secret` to a file that the manager can read, and returns the path to put into the fleet
/// file. The file is named after the receiver.
pub(super) fn save(
    editor: &FleetEditor<'_>,
    receiver: &str,
    extension: &str,
    secret: &str,
) -> Result<String> {
    let dir = service_dir(editor).unwrap_or_default();
    let base = fleet_file::base_dir(&editor.path);
    for number in 1..=FILE_NAMES_MAX {
        // A file with another secret may belong to another receiver.
        let suffix = if number == 1 { String::new() } else { format!("-{number}") };
        let path = dir.join(format!("{receiver}{suffix}.{extension}"));
        if STORE_SECRET.run(&base.join(&path), secret.as_bytes())?.is_some() {
            return Ok(path.display().to_string());
        }
    }
    Err(format!("{receiver}.{extension} exists: remove the unused .{extension} files").into())
}

/// Returns `settings` with the URL of a `webhook` moved to a private file, if the manager is a service.
/// A URL with variables stays, because only the fleet file expands them.
pub(super) fn move_webhook(
    editor: &FleetEditor<'_>,
    select: impl Fn(&Fleet) -> Vec<Selector>,
    settings: &[Setting],
) -> Result<Vec<Setting>> {
    let mut settings = settings.to_vec();
    let webhook = settings.iter().position(|it| it.key == "webhook" && !it.value.is_empty());
    let Some(index) = webhook else { return Ok(settings) };
    if settings.iter().all(|setting| setting.key != "webhook_file") {
        // The URL replaces one that is in a file.
        settings.push(Setting::new("webhook_file", ""));
    }
    let url = settings[index].value.clone();
    let is_literal = url.parse::<UrlTemplate<HttpUrl>>().is_ok_and(|url| url.literal().is_some());
    // A command line may name any file, while the menu always edits its manager's.
    let is_services = matches!(editor.caller, Caller::Menu { .. })
        || editor.path.as_os_str() == SERVICE_FLEET_FILE;
    if !is_literal || !is_services || service_dir(editor).is_none() {
        return Ok(settings);
    }

    // Try the edit first, so that a mistake leaves no file behind.
    let mut fleet = fleet_file::read(&editor.path)?;
    let mut receiver = None;
    for selector in select(&fleet) {
        fleet.set(&selector, &settings, None)?;
        receiver = selector.name.parse::<Name>().ok();
    }
    let file = save(editor, receiver.as_ref().map_or("webhook", Name::as_str), "url", &url)?;
    settings[index].value.clear();
    settings.retain(|setting| setting.key != "webhook_file");
    settings.push(Setting::new("webhook_file", &file));
    Ok(settings)
}
