//! Saves a receiver's password or URL in a private file, because other users can often read the fleet
//! file.

use std::path::PathBuf;

use crate::base::error::Result;
use crate::base::units::HttpUrl;
use crate::manager::command::editor::FleetEditor;
use crate::manager::fleet_file;
use crate::model::Name;
use crate::model::alert::UrlTemplate;
use crate::model::config::Fleet;
use crate::model::config::edit::{Selector, Setting};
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
    let webhook = settings.iter().find(|setting| setting.key == "webhook");
    let url = webhook.map_or("", |setting| &setting.value);
    let is_literal = url.parse::<UrlTemplate<HttpUrl>>().is_ok_and(|url| url.literal().is_some());
    if !is_literal || service_dir(editor).is_none() {
        return Ok(settings.to_vec());
    }

    // Try the edit first, so that a mistake leaves no file behind.
    let mut fleet = fleet_file::read(&editor.path)?;
    let mut receiver = None;
    for selector in select(&fleet) {
        fleet.set(&selector, settings, None)?;
        receiver = selector.name.parse::<Name>().ok();
    }
    let file = save(editor, receiver.as_ref().map_or("webhook", Name::as_str), "url", url)?;
    let mut moved = settings.to_vec();
    moved.retain(|setting| !matches!(&*setting.key, "webhook" | "webhook_file"));
    moved.extend([Setting::new("webhook", ""), Setting::new("webhook_file", &file)]);
    Ok(moved)
}
