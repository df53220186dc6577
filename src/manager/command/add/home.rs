//! Says how to add devices at the manager's site, although another site has targets with their addresses.

use super::typed::split_name;
use crate::base::hint;
use crate::base::secret::Secrecy;
use crate::fleet::edit::{Setting, may_hold_secret};
use crate::fleet::{BUILT_IN, Service, parse_typed_address};

/// Returns `NAME=ADDRESS` for the check of `row`, or `None` if that has a secret or needs settings.
pub(super) fn argument(name: &str, row: &Service) -> Option<String> {
    let check @ (address, exchange) = row.endpoint.as_ref().ok()?;
    let written = match row.text.split_whitespace().find(|word| word.contains("://")) {
        Some(word) => split_name(word).map_or(word, |(_, url)| url).to_string(),
        None => address.to_string(),
    };
    let is_exact = parse_typed_address(&written).as_ref() == Ok(check);
    (is_exact && exchange.secrecy() == Secrecy::None).then(|| format!("{name}={written}"))
}

/// Returns how to add the targets in `arguments` with the user's `settings`. That is a command,
/// unless it would be incomplete or could show a secret.
pub(super) fn instructions(arguments: &[Option<String>], settings: &[Setting]) -> String {
    let agents = format!("agents={BUILT_IN}");
    if arguments.contains(&None) || settings.iter().any(|setting| may_hold_secret(&setting.key)) {
        return format!("add it under another name, with --set {agents}");
    }
    let others = settings.iter().filter(|setting| setting.key != "agents");
    let others = Vec::from_iter(others.map(|Setting { key, value }| format!("{key}={value}")));
    let mut words = Vec::from_iter(arguments.iter().flatten().map(String::as_str));
    for setting in others.iter().chain([&agents]) {
        words.extend(["--set", setting]);
    }
    format!("run: {}", hint::command("tcpmon-manager add", &words))
}
