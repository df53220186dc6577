//! Saves a receiver's password or URL, or a group's token, in a private file that the manager can read.

use std::path::PathBuf;

use crate::base::error::{Error, Result};
use crate::base::secret::Template;
use crate::fleet::Fleet;
use crate::fleet::edit::{Section, Selector, Setting, has_key};
use crate::manager::command::editor::FleetEditor;
use crate::manager::fleet_file;
use crate::model::Name;
use crate::net::service_plan::new_token;
use crate::sys::files::{self, FileOperation, Owner, STORE_SECRET};

/// Maximum number of candidates to try when looking for an unused name for a file.
const FILE_NAMES_MAX: usize = 100;

/// The keys of a receiver whose values can be in a file instead, each with the file's extension.
const MOVABLE_KEYS: [(&str, &str); 2] = [("webhook", "url"), ("password", "password")];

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

/// Returns `settings` with a receiver's URL or password moved to a private file, if the fleet file
/// has to stay readable by all users. A value with variables stays, because only that file expands them.
pub(super) fn move_secrets(
    editor: &FleetEditor<'_>,
    select: impl Fn(&Fleet) -> Vec<Selector>,
    settings: &[Setting],
) -> Result<Vec<Setting>> {
    let mut settings = settings.to_vec();
    for (key, extension) in MOVABLE_KEYS {
        let index = settings.iter().position(|it| it.key == key && !it.value.is_empty());
        let Some(index) = index else { continue };
        let mut fleet = fleet_file::read(&editor.path).unwrap_or_default();
        let selectors = select(&fleet);
        let Some(receiver) = selectors.last().filter(|it| it.section == Section::Alert) else {
            continue;
        };
        let file_key = format!("{key}_file");
        if !has_key(&settings, &file_key) {
            // The value replaces one that is in a file.
            settings.push(Setting::new(&file_key, ""));
        }
        let template = settings[index].value.parse::<Template>().ok();
        let Some(secret) = template.and_then(|it| it.expand(&|_| None).ok()) else { continue };
        let must_move = fleet_file::must_stay_public(&editor.path, editor.data.as_deref());
        if !must_move || service_dir(editor).is_none() {
            continue;
        }

        // Try the edit first, so that a mistake leaves no file behind.
        for selector in &selectors {
            fleet.set(selector, &settings, None)?;
        }
        let name = receiver.name.parse::<Name>();
        let file =
            save(editor, name.as_ref().map_or(key, Name::as_str), extension, secret.expose())?;
        settings[index].value.clear();
        settings.retain(|setting| setting.key != file_key);
        settings.push(Setting::new(&file_key, &file));
    }
    Ok(settings)
}

/// A group's token that has just been created.
pub(super) struct NewToken {
    pub path: PathBuf,
    token: String,
}

impl NewToken {
    /// Creates the `token_file` that `settings` give to a group, unless it exists.
    pub(super) fn create(
        editor: &FleetEditor<'_>,
        select: impl Fn(&Fleet) -> Vec<Selector>,
        settings: &[Setting],
    ) -> Result<Option<NewToken>> {
        let setting = settings.iter().find(|it| it.key == "token_file" && !it.value.is_empty());
        let Some(setting) = setting else { return Ok(None) };
        let path = fleet_file::base_dir(&editor.path).join(&setting.value);
        let selectors = select(&fleet_file::read(&editor.path).unwrap_or_default());
        if files::exists(&path) || selectors.iter().any(|it| it.section != Section::Group) {
            return Ok(None);
        }

        let data = editor.data.as_deref().filter(|_| files::is_root());
        let manager = data.and_then(|data| fleet_file::manager_of(&editor.path, data));
        let manager = manager.filter(|manager| manager.uid != 0);
        let creator = Owner::controlling(&path).map(|owner| owner.uid);
        if manager.zip(creator).is_some_and(|(manager, creator)| manager.uid != creator) {
            return Err(Error::new(format!(
                "the manager couldn't read {}, which is in another user's directory: choose a file \
                 in the manager's data directory",
                path.display()
            )));
        }
        let token = new_token()?;
        if STORE_SECRET.run(&path, token.as_bytes())?.is_none() {
            return Ok(None);
        }
        if let (Some(manager), None) = (manager, creator) {
            manager.take(&path)?;
        }
        Ok(Some(NewToken { path, token }))
    }

    /// Returns the lines that give the login.
    pub(super) fn describe(&self, fleet: &Fleet) -> [String; 3] {
        let page = fleet.page.link_to("").unwrap_or_else(|| "the status page".to_string());
        [
            format!("created {}", self.path.display()),
            format!("the group logs in at {page}"),
            format!("  with any user name, and the password {}", self.token),
        ]
    }
}
