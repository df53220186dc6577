//! Rewrites lists that have several lines for each host: an SSH configuration, and nmap's ping scan.

/// Returns one line for each host, or `None` if `list` has another format.
pub(super) fn flatten(list: &str) -> Option<String> {
    let scanned = list.lines().filter_map(|line| line.strip_prefix("Nmap scan report for "));
    let scanned = scanned.collect::<Vec<_>>().join("\n");
    if scanned.is_empty() || list.contains("/tcp") { ssh_hosts(list) } else { Some(scanned) }
}

fn ssh_hosts(list: &str) -> Option<String> {
    let settings = list.lines().filter_map(|line| line.trim().split_once([' ', '\t']));
    let settings: Vec<_> = settings.skip_while(|(key, _)| *key != "Host").collect();
    setting(&settings, "HostName")?;
    let mut lines = String::new();
    for block in settings.chunk_by(|_, (key, _)| !matches!(*key, "Host" | "Match")) {
        if let Some(name) = setting(block, "Host").filter(|name| !name.contains(['*', '?', '!'])) {
            let host = setting(block, "HostName").unwrap_or(name);
            lines += &format!("{name}=ssh://{host}:{}\n", setting(block, "Port").unwrap_or("22"));
        }
    }
    Some(lines).filter(|lines| !lines.is_empty())
}

/// Returns the first word of the first setting with this `key`.
fn setting<'a>(settings: &[(&str, &'a str)], key: &str) -> Option<&'a str> {
    settings.iter().find(|(other, _)| other.eq_ignore_ascii_case(key))?.1.split_whitespace().next()
}
