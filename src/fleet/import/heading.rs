//! Recognises what a column holds from its heading.
//!
//! Every word of a heading counts. `IP address` and `Port` are the device's own, whereas `Gateway IP`
//! and `Switch port` are not, and a word that isn't known here may mean the same.

use super::words::{has_letter, is_digit, is_mac, is_one_of};

/// What a column holds. The roles up to `Url` hold the device's address, and the first of them that
/// a table has decides.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Role {
    Ip,
    Address,
    /// An IP address or URL with a qualifier, such as `Public IP`.
    Qualified,
    HostName,
    /// The device's host, which next to an address is rather the machine that it runs on.
    Host,
    Url,
    Port,
    Name,
    /// A word such as `Device`, which only on its own heads a column of names.
    Label,
    /// A word that doesn't change the meaning of the others.
    Filler,
    Group,
    /// A group column that names some of the fleet's groups, in a fleet whose groups have agents.
    Customer,
    /// The protocol to check.
    Type,
    /// The protocol to check, or a name.
    Service,
    /// A row's status or firewall action.
    Status,
    /// A word that says which of a device's ports is meant, or a column with words instead of ports.
    PortKind,
    /// A host with a qualifier, such as `Mail server`, which may be the device or another one.
    OtherHost,
    /// A device that others are attached to, such as `Gateway` or `Switch IP`.
    Neighbor,
    /// Something that looks like an address or a port, but is not where the device is reached.
    Foreign,
    /// The time between two probes.
    Interval,
    /// What a device is for, in a table that has no other label.
    Purpose,
    Unknown,
}

/// The words of each role, in lowercase and without digits.
const WORDS: &[(Role, &str)] = &[
    (
        Role::Ip,
        "ip ips ipv ipaddr ipaddress ipvaddress ipadress ipadresse ipadres ip地址 ipアドレス",
    ),
    (Role::Address, "address addresses addr hostaddress serveraddress"),
    (Role::Address, "serveradresse adress adresse adres dirección direccion indirizzo адрес"),
    (Role::HostName, "hostname fqdn dnsname dnshostname computername servername rechnername"),
    (Role::Host, "host hosts zielhost server computer rechner domain хост"),
    (Role::Url, "url uri endpoint"),
    (Role::Port, "port ports portnumber remoteport tcp tcpudp tcpudpport"),
    (Role::Port, "portnummer portnr puerto porta poort порт 端口 ポート"),
    (Role::Name, "name nom nombre nome naam devicename printername gerätename имя название 名称"),
    (Role::Label, "device machine equipment vm asset target label title"),
    (Role::Label, "gerät apparaat enhet équipement equipo bezeichnung"),
    (Role::Filler, "display friendly primary main system network destination dst ansible"),
    (Role::Filler, "lan local internal int intern interne interno private of or de du l n s"),
    (Role::Group, "group gruppe site standort location locatie branch filiale"),
    (Role::Group, "customer client cliente klient klant klantnaam kunde tenant mandant"),
    (Role::Group, "company firma société organization organisation"),
    (Role::Type, "type typ kind check monitoring transport proto protocol protokoll scheme"),
    (Role::Service, "service services dienst"),
    (Role::Status, "status state action aktion"),
    (Role::PortKind, "external published container remote open listen listening monitored default"),
    (Role::PortKind, "exposed used allowed required dest to number nr no management mgmt admin"),
    (
        Role::PortKind,
        "app application ui api gui webui agent web http https ssh rdp smb ftp telnet",
    ),
    (Role::PortKind, "db database sql mysql postgres redis mail smtp imap ldap mqtt rtsp vnc"),
    (Role::Neighbor, "gateway gw router standardgateway passerelle шлюз"),
    (Role::Neighbor, "dns switch proxy idrac ilo ipmi bmc"),
    (Role::Foreign, "mac mask netmask subnet patch patchpanel firmware version"),
    (Role::Foreign, "source src quelle email user old alte previous redirect support"),
];

/// The last words of further headings of names. They don't make a line a header row.
const NAMES: &str = "alias app application beschreibung camera component container desc descricao \
    descripcion descripción description descrição guest instance lxc node printer system 主机名 节点 设备";
const IDS: &str = "id identifier slug assetid cameraid deviceid nodeid serverid";
/// The beginnings of the words that head logins and notes.
const LOGINS: &str = "account benutzer community contraseña cred kennwort key login mot pass pw \
    secret senha token user usuario пароль логин 密码 用户";
const NOTES: &str = "anmerkung bemerkung categor comment contact cores cpu info interval \
    kommentar memory nota note notiz obs owner processor rack remar room tags timeout 备注";

pub(super) fn is_purpose(heading: &str) -> bool {
    is_one_of("role roles rolle rôle rol purpose zweck function funktion", heading)
}

pub(super) fn is_login(heading: &str) -> bool {
    has_word(heading, LOGINS)
}

/// Returns whether a column holds something that must not become public.
pub(super) fn is_private(heading: &str) -> bool {
    is_login(heading) || has_word(heading, NOTES)
}

/// Returns whether a group column has sites or customers, rather than categories.
pub(super) fn heads_sites(heading: &str) -> bool {
    !is_private(heading) && !has_word(heading, "group gruppe team")
}

/// Returns whether `text` is an ID that somebody chose, such as `R1`, rather than a number or a UUID.
pub(super) fn is_label_id(heading: &str, text: &str) -> bool {
    is_one_of(IDS, &heading.replace([' ', '_', '-'], "")) && has_letter(text) && !is_mac(text)
}

fn has_word(heading: &str, beginnings: &str) -> bool {
    let heading = heading.to_lowercase();
    let mut found = beginnings.split(' ').flat_map(|beginning| heading.match_indices(beginning));
    found.any(|(at, _)| !heading[..at].ends_with(char::is_alphabetic))
}

/// Returns whether `heading`, which has the given `role`, announces names.
pub(super) fn heads_names(heading: &str, role: Role) -> bool {
    let text = heading.to_lowercase();
    let last = text.rsplit(|char: char| !char.is_alphabetic()).find(|word| !word.is_empty());
    let is_name = |word| is_one_of(NAMES, word) || Role::of_word(word) == Role::Name;
    match role {
        Role::Ip | Role::Qualified | Role::Port | Role::Group => false,
        _ if role <= Role::Label => true,
        _ => !is_private(heading) && (role == Role::Service || last.is_some_and(is_name)),
    }
}

impl Role {
    pub fn of(heading: &str) -> Role {
        let text = heading.to_lowercase().replace(is_digit, "");
        let text = text.replace("dns name", "fqdn");
        let words: Vec<&str> = text.split(|char: char| !char.is_alphabetic()).collect();
        let mut roles = vec![Role::of_word(&words.concat())];
        if roles == [Role::Unknown] {
            roles = words.into_iter().filter(|word| !word.is_empty()).map(Role::of_word).collect();
        }

        let has = |role| roles.contains(&role);
        let is_plain = roles.iter().all(|role| *role <= Role::Filler);
        let ends_with_host = roles.last().is_some_and(|role| role.is_address());
        let first = roles.iter().copied().min().unwrap_or(Role::Unknown);
        match first {
            _ if has(Role::Foreign) => Role::Foreign,
            _ if has(Role::Neighbor) => Role::Neighbor,
            // A heading such as `HOST:PORT` or `IP/Hostname`.
            _ if is_plain && first.is_address() && heading.contains([':', '/']) => Role::Address,
            _ if has(Role::Port) && !has(Role::Unknown) => Role::Port,
            Role::Host if is_plain && has(Role::Name) => Role::HostName,
            _ if is_plain && first != Role::Filler => first,
            Role::Ip | Role::Url => Role::Qualified,
            Role::Name if roles.contains(&Role::Service) => Role::Name,
            _ => [Role::Group, Role::Type, Role::Service, Role::Status]
                .into_iter()
                .find(|role| has(*role))
                .unwrap_or(if ends_with_host { Role::OtherHost } else { Role::Unknown }),
        }
    }

    fn of_word(word: &str) -> Role {
        // Searching for the text first is much faster than splitting every list.
        let mut lists = WORDS.iter().filter(|(_, words)| words.contains(word));
        let found = lists.find(|(_, words)| words.split(' ').any(|known| known == word));
        found.map_or(Role::Unknown, |(role, _)| *role)
    }

    pub fn is_address(self) -> bool {
        self <= Role::Url
    }

    pub fn is_group(self) -> bool {
        matches!(self, Role::Group | Role::Customer)
    }

    /// Returns whether the column may hold the device's address, or that of another device.
    pub fn is_other_host(self) -> bool {
        matches!(self, Role::OtherHost | Role::Neighbor)
    }
}
