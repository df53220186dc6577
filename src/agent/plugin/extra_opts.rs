//! `--extra-opts=[SECTION][@FILE]`, which reads additional options from a section of an INI file.
//!
//! Monitoring systems use it to keep secrets out of the process list.

use std::env;
use std::path::Path;

use super::getopt::Word;
use crate::base::text::encoding;
use crate::base::text::redact::redact_input;
use crate::sys::files;

const NAME: &[u8] = b"--extra-opts";
/// Maximum size of the INI file.
const FILE_BYTES_MAX: usize = 1024 * 1024;
/// Paths to search, in order, if neither the option nor `MP_CONFIG_FILE` names a file.
const FILES: &str = "/usr/local/etc/monitoring-plugins/monitoring-plugins.ini
/usr/local/etc/monitoring-plugins.ini
/etc/monitoring-plugins/monitoring-plugins.ini
/etc/monitoring-plugins.ini
/etc/nagios/plugins.ini
/usr/local/nagios/etc/plugins.ini
/usr/local/etc/nagios/plugins.ini
/etc/opt/nagios/plugins.ini
/etc/nagios-plugins.ini
/usr/local/etc/nagios-plugins.ini
/etc/opt/nagios-plugins.ini";

/// Removes each `--extra-opts` from `words` and prepends the options that it refers to. `plugin` is
/// the default section name.
pub fn expand(words: Vec<Word>, plugin: &str) -> Result<Vec<Word>, String> {
    let mut expanded = Vec::new();
    let mut others = Vec::new();
    let mut words = words.into_iter().peekable();
    while let Some(word) = words.next() {
        let value = match word.strip_prefix(NAME) {
            Some([b'=', value @ ..]) => value,
            Some([]) => words.next_if(|next| !next.starts_with(b"-")).unwrap_or_default(),
            _ => {
                others.push(word);
                continue;
            }
        };
        expanded.extend(read_options(&String::from_utf8_lossy(value), plugin)?);
    }
    expanded.append(&mut others);
    Ok(expanded)
}

/// Reads the options that `[SECTION][@FILE]` refers to. The section defaults to `plugin`. The file
/// defaults to `MP_CONFIG_FILE`, or else to the first standard location that exists.
fn read_options(location: &str, plugin: &str) -> Result<Vec<Word>, String> {
    let (section, file) = location.split_once('@').unwrap_or((location, ""));
    let section = if section.is_empty() { plugin } else { section };
    let env_file = env::var("MP_CONFIG_FILE").unwrap_or_default();
    let file = if !file.is_empty() {
        file
    } else if !env_file.is_empty() {
        &env_file
    } else {
        let found = FILES.lines().find(|file| Path::new(file).exists());
        found.ok_or("--extra-opts: no INI file found in the default locations")?
    };

    let bytes = files::read_bounded(Path::new(file), FILE_BYTES_MAX);
    let bytes = bytes.map_err(|error| error.to_string())?;
    encoding::decode(&bytes)
        .and_then(|text| options(&text, section))
        .map_err(|error| format!("{file}: {error}"))
}

/// Converts an INI section to command-line options. Each line is `name=value`, or `name=` for a
/// flag.
fn options(text: &str, section: &str) -> Result<Vec<Word>, String> {
    let mut is_wanted = false;
    let mut words = Vec::<Word>::new();
    for line in text.lines().map(str::trim) {
        if let Some(name) = line.strip_prefix('[') {
            is_wanted = name.split(']').next().is_some_and(|name| name.trim() == section);
        } else if is_wanted && !line.is_empty() && !line.starts_with([';', '#']) {
            let (name, value) = line
                .split_once('=')
                .ok_or_else(|| format!("no = in \"{}\"", redact_input(line)))?;
            let name = name.trim_end();
            let value = value.trim_start();
            let dashes = if name.len() == 1 { "-" } else { "--" };
            let equals = if value.is_empty() { "" } else { "=" };
            words.push(format!("{dashes}{name}{equals}{value}").into_bytes().leak());
        }
    }
    if words.is_empty() { Err(format!("no options in the section {section}")) } else { Ok(words) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_section_becomes_options() {
        let text =
            "[a]\nport=1\n# x\n[ check_tcp ]\n; y\nport = 25\nssl=\n\nw=5\nsend=a = b\n[b]\nz";
        for (section, expected) in [
            ("check_tcp", Ok("--port=25 --ssl -w=5 --send=a = b")),
            ("a", Ok("--port=1")),
            ("b", Err("no = in \"z\"")),
            ("c", Err("no options in the section c")),
        ] {
            let words = options(text, section).map(|words| words.join(&b' '));
            let expected = expected.map(|line| line.as_bytes().to_vec()).map_err(str::to_string);
            assert_eq!(words, expected, "{section}");
        }
    }
}
