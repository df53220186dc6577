//! Invitations, which a manager issues so that an agent can join its fleet.

use std::str::FromStr;

use crate::base::text::truncate;
use crate::base::units::HostPort;
use crate::model::Name;
use crate::model::key::{Key, SECRET_LEN, decode_secret};

const PREFIX: &str = "tcpmon:";
/// The length of a secret in base64, without the `=` padding. The parser discards every `=`,
/// because mail programs may insert that character where they wrap a line.
const SECRET_BASE64_LEN: usize = (SECRET_LEN * 8).div_ceil(6);

/// The manager's address, the agent's name and a single-use secret, written as
/// `tcpmon:HOST:PORT/NAME/SECRET`.
#[derive(Debug, Clone)]
pub struct Invitation {
    pub manager: HostPort,
    pub agent: Name,
    pub key: Key,
}

impl Invitation {
    /// Returns the text form of the invitation, which contains the secret.
    pub fn line(&self) -> String {
        format!("{PREFIX}{}/{}/{}", self.manager, self.agent, self.key.secret_text())
    }
}

impl FromStr for Invitation {
    /// An error message, which never includes the secret.
    type Err = String;

    /// Extracts an invitation from pasted text.
    ///
    /// The text may start with a command, and mail programs may have added line breaks, quotes or
    /// quoting markers.
    fn from_str(text: &str) -> Result<Invitation, String> {
        let expected = "expected 'tcpmon:…', the whole line that tcpmon-manager invite prints";
        let is_allowed = |c: &char| c.is_ascii_alphanumeric() || "[:%]/._-+".contains(*c);
        let (_, line) = text.split_once(PREFIX).ok_or(expected)?;
        let line: String = line.chars().filter(is_allowed).collect();
        let parts: Vec<&str> = line.splitn(3, '/').collect();
        let [manager, agent, secret] = parts[..] else { return Err(expected.to_string()) };
        let agent: Name = agent.parse()?;
        let secret = truncate(secret, SECRET_BASE64_LEN).to_string() + "=";
        let secret = decode_secret(&secret).ok_or_else(|| {
            format!("it is cut short or changed: its secret is not {SECRET_LEN} bytes; {expected}")
        })?;
        let key = Key::new(agent.clone(), secret);
        Ok(Invitation { manager: manager.parse()?, agent, key })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_invitation_is_read_back_and_a_cut_one_is_rejected() {
        let agent: Name = "attic".parse().unwrap();
        // The base64 of this secret has slashes, which also separate the parts of the line.
        let key = Key::new(agent.clone(), [0xff; SECRET_LEN]);
        for manager in
            ["10.0.0.7:65433", "[2001:db8::7]:1", "[fe80::7%eth0]:1", "example.org:65433"]
        {
            let manager: HostPort = manager.parse().unwrap();
            let line =
                Invitation { manager: manager.clone(), agent: agent.clone(), key: key.clone() }
                    .line();
            let (start, end) = line.split_at(line.len() - 9);
            for pasted in [
                format!(" {line}\n"),
                format!("‘{line}’"),
                format!("{start}\n{end}"),
                format!("> tcpmon-agent join '{start}=\r\n> {end}' --no-run"),
                format!("<{line}3D>. Thanks"),
            ] {
                let read: Invitation = pasted.parse().unwrap();
                assert_eq!(read.line(), line, "{pasted}");
            }
            for end in 0..line.len() - 1 {
                let problem = line[..end].parse::<Invitation>().unwrap_err();
                assert!(!problem.contains("////"), "{problem}");
            }
        }
    }
}
