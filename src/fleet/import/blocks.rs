//! Rewrites other programs' files as one line for each host: an SSH configuration, nmap's ping
//! scan, and an Ansible inventory in INI format.

use std::collections::HashSet;

use super::USE_LINES;
use super::line::KEYS;
use super::text::has_markdown_table;
use super::words::{is_address, is_host_name, is_one_of};

/// Returns `list` unchanged if it has another format.
///
/// # Errors
///
/// Fails for blocks of settings, whose lines would pass for names, hosts and ports.
pub(super) fn flatten(list: &str) -> Result<String, String> {
    let is_page = has_markdown_table(list);
    for line in list.lines().filter(|line| line.contains('{') || line.trim() == "define host") {
        let (keyword, _) = line.trim().split_once([' ', '\t']).unwrap_or_default();
        let format = match keyword {
            _ if is_page => break,
            "lease" => "dhcpd's leases, whose addresses change,",
            "host" => "dhcpd's host declarations",
            "define" | "object" => "the objects of Nagios or Icinga",
            _ => continue,
        };
        return Err(format!("{format} can't be imported; {USE_LINES}"));
    }
    if !is_page && has_section_per_host(list) {
        return Err(format!("a file with a section for each host can't be imported; {USE_LINES}"));
    }
    let scanned: Vec<_> =
        list.lines().filter_map(|line| line.strip_prefix("Nmap scan report for ")).collect();
    if !scanned.is_empty() && !list.contains("/tcp") {
        return Ok(scanned.join("\n"));
    }
    Ok(ssh_hosts(list).unwrap_or_else(|| inventory_hosts(list)))
}

/// Returns whether `list` has settings such as `host=` under headings, as INI files and SmokePing's do.
fn has_section_per_host(list: &str) -> bool {
    let mut section = None;
    let mut host_count = 0;
    let mut has_other_setting = false;
    for line in list.lines().map(str::trim) {
        match line.split_once('=') {
            None if line.starts_with(['[', '+']) => section = Some(line),
            Some((key, _)) if section.is_some_and(|name| !name.contains(":vars]")) => {
                let key = key.trim_end();
                host_count += usize::from(is_one_of("host", key) || is_one_of(KEYS, key));
                has_other_setting |= is_one_of("type port title", key);
            }
            _ => {}
        }
    }
    // A single `host` may be the name of a device.
    host_count > 1 || (host_count == 1 && has_other_setting)
}

fn inventory_hosts(list: &str) -> String {
    let is_inventory = ["ansible_", ":vars]", ":children]"].iter().any(|it| list.contains(it));
    let mut lines = String::new();
    let mut section = "";
    let mut hosts = HashSet::new();
    for line in list.lines().filter(|line| !(is_inventory && line.starts_with(';'))) {
        if line.starts_with(['[', '`']) {
            section = line;
        }
        // These sections have settings and groups instead of hosts.
        if section.contains(":vars]") || section.contains(":children]") {
            continue;
        }
        let (host, rest) = line.split_once([' ', '\t']).unwrap_or_default();
        let has_variables =
            host.contains('.') && !host.contains('=') && rest.trim().find('=') > Some(0);
        let may_be_host = (section.starts_with('[')
            && (is_inventory || has_variables || is_host_name(line)))
            || line.contains("ansible_");
        // A further group repeats only the host's name.
        if may_be_host && !hosts.insert(line.split_whitespace().next()) && is_host_name(line) {
            continue;
        }
        lines += may_be_host.then_some(line).and_then(inventory_host).as_deref().unwrap_or(line);
        lines.push('\n');
    }
    lines
}

/// Rewrites `HOST KEY=VALUE…`. A host is checked at its SSH port only if the line has one.
fn inventory_host(line: &str) -> Option<String> {
    let line = line.split(" #").next()?.replace("ansible_ssh_", "ansible_");
    let mut words = line.split_whitespace().peekable();
    let name = words.next().filter(|name| !name.starts_with([';', '#']))?;
    if words.peek().is_some_and(|word| !word.contains('=')) {
        return None;
    }
    let settings: Vec<_> = words.filter_map(|word| word.split_once('=')).collect();
    let port = setting(&settings, "ansible_port").unwrap_or_default().trim_matches(['"', '\'']);
    match setting(&settings, "ansible_host").or(setting(&settings, "ip")) {
        // Beside a host name, a name with a dot would be taken for the host.
        Some(host) if port.is_empty() && name.contains('.') && !is_address(host) => {
            Some(format!("{name}=ping://{host}"))
        }
        Some(host) => Some(format!("{name}={host} {port}")),
        None => (is_host_name(name) || is_address(name)).then(|| format!("={name} {port}")),
    }
}

fn ssh_hosts(list: &str) -> Option<String> {
    let settings = list.lines().filter_map(|line| line.trim().split_once([' ', '\t']));
    let settings: Vec<_> = settings.skip_while(|(key, _)| *key != "Host").collect();
    ["HostName", "Port", "User", "IdentityFile"].iter().find_map(|key| setting(&settings, key))?;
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
