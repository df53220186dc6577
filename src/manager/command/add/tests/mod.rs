//! Tests for importing target lists in many formats.

mod load;
mod releases;
mod rows;

use std::io::{self, Read};

use super::list::{add_list, is_importable, read_list};
use super::{add_rows, parse_typed_targets};
use crate::config::FLEET_BYTES_MAX;
use crate::fleet::{Fleet, KeyRule, parse_fleet, parse_service_list};

/// Adds a list to a fleet, and returns the new targets followed by the skipped rows.
fn added(fleet: &mut Fleet, list: &str) -> String {
    let count = fleet.targets.len();
    let outcome = add_rows(fleet, &parse_service_list(list));
    let new = fleet.targets[count..].iter().map(|t| format!("{} {}", t.name, t.full_address()));
    let new: Vec<String> = new.chain(outcome.skipped).collect();
    new.join(", ")
}

#[test]
fn a_target_may_be_called_urgent() {
    let rows = parse_typed_targets(&["a=h:1", "urgent=nas", "urgent=false"].map(String::from));
    assert_eq!(Vec::from_iter(rows.iter().map(|row| row.endpoint.is_ok())), [true, true, false]);
}

#[test]
fn a_file_with_a_section_for_each_host_is_refused() {
    for (list, is_read) in [
        ("[a]\ntype=ping\nhost=10.0.0.1\n", false),
        ("[a]\nHost = 10.0.0.1\n[b]\nHost = 10.0.0.2\n", false),
        ("*** Targets ***\n+ a\nmenu = A\nhost = 10.0.0.1\n+ b\nhost = 10.0.0.2\n", false),
        ("[office]\nhost=10.0.0.1\nnas=10.0.0.7:445\n", true),
        ("[web]\na ansible_host=10.0.0.1\n[web:vars]\nhost=a\nport=80\n", true),
    ] {
        assert_eq!(add_list(&mut Fleet::default(), list, None).is_ok(), is_read, "{list}");
        assert_eq!(is_importable(list), is_read, "{list}");
    }
}

#[test]
fn a_row_that_would_give_wrong_verdicts_is_left_out() {
    for (list, expected) in [
        ("vpn=h:51820", "uses UDP"),
        ("api=http://h/?key=${KEY}", "write ${env:NAME}"),
        ("name,host,protocol\nvpn,h:51820,tcp", "vpn h:51820"),
        ("name,ip,port\nprinter,10.0.0.020,9100", "leading zeros"),
        ("10.0.0.020,printer,9100", "leading zeros"),
        ("printer 10.0.0.020 9100", "leading zeros"),
    ] {
        let found = added(&mut Fleet::default(), list);
        assert!(found.contains(expected), "{list}: {found}");
    }
}

#[test]
fn a_submission_target_without_starttls_is_not_added_again() {
    let text = br#"{"targets": [{"name": "m", "address": "h:587", "script": "smtp"}]}"#;
    assert_eq!(added(&mut parse_fleet(text, KeyRule::Waived).unwrap(), "m=submission://h"), "");
}

#[test]
fn tables_are_read_in_any_form() {
    for list in [
        "Table 1,,\nname,host,port\nnas,10.0.0.7,445\n,,\nweb,h.lan,80",
        "Our servers;;\n\"Port\";\"IP address\";\"Name\";\"Note\"\n445.0;10.0.0.7;nas;x y\n80;h.lan;web;",
        "1,nas,10.0.0.7,445\n2,web,h.lan,80",
        "Server;IP-Adresse;Port\nnas;10.0.0.7;445\nweb;h.lan;80",
        "nas\t10.0.0.7:445\nweb\th.lan:80",
        "| no table |\nURL,Service\ntcp://10.0.0.7:445,nas\nh.lan:80,web",
        "* nas 10.0.0.7 445\n* web h.lan:80 # the shop",
        "Name Host     Port\n---- ----     ----\nnas  10.0.0.7  445\nweb  h.lan          80",
        "| Name | HOST:PORT |\n|---|:---|\n| nas | `10.0.0.7:445` |\n| web | h.lan:80 |",
        " host     | port | name\n----------+------+-----\n 10.0.0.7 |  445 | nas\n h.lan | 80 | web\n(2 rows)",
        "Owner\tIP\tBackup\tPort\tName\n\t10.0.0.7\t10.0.0.9\t445\tnas\nx\th.lan\t\t80\tweb",
        "||Name|Host|Port|\n||nas|10.0.0.7|445|\n|x|web|h.lan|80|",
        "\tname,host,port\n\tnas,10.0.0.7,445\n\tweb,h.lan,80",
        "Of 10:15\nnas 10.0.0.7 445\nname,host,port\nweb,h.lan,80,a remark",
        "sep=;\nnas;10.0.0.7;445\nweb;h.lan;80",
        "#,Host,Name,Port\n1,10.0.0.7,nas,445\n2,h.lan,web,80 # the shop",
        "Note,Name,Host,Port\n\"R #3\",nas,10.0.0.7,445\n,web,h.lan,80",
        ";Network;;Service\nName;IP;VLAN;Port\nnas;10.0.0.7;12;445\n\nName;IP;VLAN;Port\nweb;h.lan;12;80",
        "Name;IP;\"TCP\nport\"\nnas;10.0.0.7;445\nweb;h.lan;80",
        "Maszyna;Numer;Brama\nnas;10.0.0.7;445\nweb;h.lan;80",
        "Source IP;Destination IP;Port;Name\n10.1.0.1;10.0.0.7;445;nas\n10.1.0.1;h.lan;80;web",
        "NAME   TYPE       CLUSTER-IP   PORT(S)\nnas    ClusterIP  10.0.0.7/24  445:31000/TCP\nweb    ClusterIP  h.lan            80/TCP",
        r#"[{"name": "nas", "port": 445, "hostname": "10.0.0.7"}, {"name": "web", "url": "tcp://h.lan:80"}]"#,
        "```yaml\n- name: nas\n  host: 10.0.0.7:445\n- {name: web, host: h.lan, port: 80}\n```",
        "- name: nas\n  url: tcp://10.0.0.7:445\n- name: web\n  url: \"tcp://h.lan:80\"",
    ] {
        assert_eq!(added(&mut Fleet::default(), list), "nas 10.0.0.7:445, web h.lan:80", "{list}");
    }
}

#[test]
fn the_same_list_adds_nothing_again() {
    for (list, expected) in [
        (
            "Host;IP;Port;Service\nweb01;10.0.0.9;443;https\nweb01;10.0.0.9;22;ssh\ndb01;10.0.0.8;22;ssh",
            "web01 10.0.0.9:443, web01-ssh 10.0.0.9:22, db01 10.0.0.8:22",
        ),
        ("web01 | 443 | https\nweb01 | 22 | ssh", "web01 web01:443, web01-ssh web01:22"),
        (
            "Name;IP;Ports\nWeb shop;10.0.0.9;\"80, 443\"\nKüche (alt);10.0.0.8;80\n厨房;10.0.0.7;80",
            "Web-shop 10.0.0.9:80, Web-shop-443 10.0.0.9:443, Kueche-alt 10.0.0.8:80, 10.0.0.7-80 10.0.0.7:80",
        ),
        ("db 10.0.0.8:5432\ndb 10.0.0.9:5432", "db 10.0.0.8:5432, db-5432 10.0.0.9:5432"),
        ("https://h/a\nhttps://h/b", "h-443 h:443, h-443-2 h:443"),
        ("a=h:1 b=h:2\nc=H:1", "a h:1, b h:2, c has the same address as an earlier row (a)"),
        (
            r#"[{"targets":["10.0.0.1:9100","[::1]:9100"],"labels":{"job":"a:b"}}]"#,
            "10.0.0.1-9100 10.0.0.1:9100, ip6--1-9100 [::1]:9100",
        ),
        (
            "- job_name: node\n  static_configs:\n  - targets: ['h:1', \"h:2\"]\n  # - targets: ['old:1']\n  - targets:\n    - h:3\n    labels: {a: b}",
            "h-1 h:1, h-2 h:2, h-3 h:3",
        ),
    ] {
        let mut fleet = Fleet::default();
        assert_eq!(added(&mut fleet, list), expected, "{list}");
        assert!(add_rows(&mut fleet, &parse_service_list(list)).added.is_empty(), "{list}");
    }
}

#[test]
fn each_port_goes_with_its_own_host() {
    for (list, expected) in [
        ("Name;External port;Internal IP;Internal port\nweb;80;10.0.0.9;3000", "web 10.0.0.9:3000"),
        ("Name;IP;Container port;Published port\nweb;10.0.0.9;3000;80", "web 10.0.0.9:80"),
        ("Name;IP;Source port;Destination port\nweb;10.0.0.9;1024;80", "web 10.0.0.9:80"),
        (
            "Name;IP;Port\npc;10.0.0.9;22 (on .20: 25, 80), **21**",
            "pc 10.0.0.9:22, pc-21 10.0.0.9:21",
        ),
        ("Name;IP;Port\ns3;`10.0.0.9` (direct);9000", "s3 10.0.0.9:9000"),
        ("Name;IP;Port\ndns;10.0.0.1, 10.0.0.2;53", "dns 10.0.0.1:53, dns-53 10.0.0.2:53"),
        ("Name;External IP;External port\nweb;203.0.113.1;8080", "web 203.0.113.1:8080"),
        ("Name;External port;Internal IP\nweb;8080;10.0.0.9", "web has no port"),
        ("Name;Public IP;Internal port\nweb;203.0.113.1;3000", "web has no port"),
        ("Name;Host;Port;Container port\na;h;80;81\nb;h;;82", "a h:80, b has no port"),
        ("Name;IP;SSH port;Web port\na;h.lan;22;\nb;h.lan;;80", "a h.lan:22, b h.lan:80"),
        (r#"[{"name": "web", "ip": "10.0.0.9", "external_port": 8080}]"#, "web has no port"),
        ("UIs: http://a/x (first), http://b/x (second)", "UIs a:80, UIs-80 b:80"),
        ("Host;Port;Status\n10.0.0.9;80;online", "10.0.0.9-80 10.0.0.9:80"),
        ("- targets:\n  - localhost\n  - h:22", "h-22 h:22, localhost has no port"),
        // Rows that go on, and one that only lacks its host.
        (
            "| Name | IP | Port |\n| git | 10.0.0.9 | 80 |\n| - SSH | | 22 |\n| printer | | 631 |",
            "git 10.0.0.9:80, SSH 10.0.0.9:22, printer has no usable IP address or host name",
        ),
        (
            "Host;Service;Port\nweb01;http;80\n;ssh;22\n;Total;2",
            "web01 web01:80, web01-ssh web01:22, Total has no usable IP address or host name",
        ),
    ] {
        assert_eq!(added(&mut Fleet::default(), list), expected, "{list}");
    }
}

#[test]
fn what_can_not_be_watched_is_left_out_with_its_reason() {
    let expected = "\"x\": expected NAME=HOST:PORT such as \"nas=10.0.0.7:443\"";
    for (list, reasons) in [
        ("time01;10.0.0.2;udp;123", "time01 uses UDP, which can't be checked"),
        ("Host;Port\ndns;53/open/udp", "dns uses UDP, which can't be checked"),
        ("ntp1;123;udp", "ntp1 uses UDP, which can't be checked"),
        ("Name;IP;Port;Action\ntelnet;10.0.0.5;23;DENY", "telnet is listed as blocked"),
        ("Name;IP;Port\npcs;10.0.0.10/.11;22", "pcs has no usable IP address or host name"),
        (
            "Name;IP;Port;Service\ntime01;10.0.0.2;123;NTP",
            "time01 uses UDP, which can't be checked",
        ),
        ("Name;IP;Port\ndns;10.0.0.2;53 (UDP)", "dns uses UDP, which can't be checked"),
        ("Name;IP;Port\nprinter;10.0.0.5;-", "printer has no port"),
        ("Name;IP;Port\nmedia;10.0.0.5;8000-8010", "media has a range of ports instead of one"),
        ("name;host;port\nnas;;445", "nas has no usable IP address or host name"),
        ("Name Host Port\nnas 445", "nas has no usable IP address or host name"),
        ("Host;Port\nTotal;2", "Total has no usable IP address or host name"),
        ("Name;IP;Port\nnet;10.0.0.0/24;443", "net has no usable IP address or host name"),
        ("nas 10.0.0.7", "nas has no port"),
        ("x", expected),
        (
            "Name;IP;Port\nnas;10.0.0.7;44x",
            "nas at \"10.0.0.7\": expected a port from 1 to 65535, not 44x",
        ),
        ("nas;https://h;8443", "nas at \"https://h\": expected one port, not 443 and 8443"),
    ] {
        assert_eq!(added(&mut Fleet::default(), list), reasons, "{list}");
    }
}

#[test]
fn hints_fit_the_place_and_the_check() {
    let text = br#"{"local":true,"agents":[{"name":"pi","dials_in":true}],"groups":[{"name":"mum","agents":["pi"]}]}"#;
    for (target, hint, is_given) in [
        ("a=192.168.1.9", "mum", false),
        ("a=192.168.2.9", "set a group=mum", true),
        ("a=printer.local", "set a group=mum", true),
        ("a=printer.local", "set a agents=local", true),
        ("a=mqtt://h", "only connects", true),
        ("a=mqtts://h", "only connects", false),
        ("a=wss://h", "certificate", true),
    ] {
        let mut fleet = parse_fleet(text, KeyRule::Waived).unwrap();
        let mut placements = crate::fleet::Placements::default();
        placements.locate(&fleet, Some(&["192.168.1.0/24".parse().unwrap()]), &|_| None);
        let mut outcome = super::add_typed(&mut fleet, &[target.to_string()], None).unwrap();
        outcome.describe_new_targets(&fleet, &placements);
        assert_eq!(outcome.to_string().contains(hint), is_given, "{target}: {outcome}");
    }
}

#[test]
fn sites_may_have_devices_with_one_name_and_address() {
    let text = r#"{"agents":[{"name":"pi","dials_in":true}],"groups":[{"name":"c3","agents":["pi"]},{"name":"c7","agents":["pi"]}]}"#;
    let mut fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
    let by_group = "probed by pi, because its group";
    let without_site = "\nc8-nas: not measured until the group c8 has an agent, because a private address is a \
         different device in each network; to give it one, run: tcpmon-manager invite c8-agent --group c8; \
         if the device is in the network of the manager, run: tcpmon-manager set c8-nas agents=local";
    let new = |name: &str, group: &str| {
        format!("1 added, 0 already present\nnew:\n  {name}  192.168.1.10:445  group={group}")
    };
    for (group, is_named, expected) in [
        ("c3", false, format!("{}\nnas: {by_group} c3 says so", new("nas", "c3"))),
        ("c7", true, format!("{}\nc7-nas: {by_group} c7 says so", new("c7-nas", "c7"))),
        ("c7", true, "0 added, 1 already present".to_string()),
        ("c7", false, "0 added, 1 already present".to_string()),
        ("c8", false, new("c8-nas", "c8") + without_site),
    ] {
        let mut rows = parse_service_list("nas 192.168.1.10:445");
        (rows[0].group, rows[0].is_named) = (group.parse().ok(), is_named);
        assert_eq!(add_rows(&mut fleet, &rows).to_string(), expected, "{group}");
    }
}

#[test]
fn typed_names_are_kept_or_refused() {
    let mut fleet = Fleet::default();
    for (typed, expected) in [
        ("nas=h:1", Ok("nas")),
        ("copy=h:1", Ok("copy")),
        ("nas h:1", Ok("")),
        (
            "nas h 2",
            Err(
                "\"nas h 2\": target nas already exists, with the address h:1; to change it, run: tcpmon-manager set nas address=ADDRESS",
            ),
        ),
        ("nas | h | 2", Ok("nas-2")),
        ("web=https://h https://i", Ok("web, i-443")),
        (
            "web=ssh://h",
            Err(
                "\"web=ssh://h\": target web already exists, with the address h:443; to change it, run: tcpmon-manager set web address=ADDRESS",
            ),
        ),
    ] {
        let words: Vec<String> = typed.split(' ').map(str::to_string).collect();
        let added =
            add_rows(&mut fleet, &super::parse_typed_targets(&words)).require_none_skipped();
        let added =
            added.map(|outcome| outcome.added.join(", ")).map_err(|error| error.to_string());
        assert_eq!(added, expected.map(str::to_string).map_err(str::to_string), "{typed}");
    }
}

#[test]
fn errors_about_hosts_without_a_port_say_what_to_write() {
    let (_, output) = imported("Name,IP,Port\ntv,10.0.0.4,\nweb,10.0.0.4,80", None).unwrap();
    assert!(output.ends_with("write it as ping://HOST"), "{output}");
    for typed in ["tv=10.0.0.300", "shop=www.example.org/health"] {
        let outcome = add_rows(&mut Fleet::default(), &parse_typed_targets(&[typed.to_string()]));
        assert!(outcome.skipped[0].ends_with("starts with https://"), "{:?}", outcome.skipped);
    }
}

#[test]
fn several_ports_after_a_typed_address_are_a_mistake_in_that_address() {
    let outcome = add_rows(&mut Fleet::default(), &parse_typed_targets(&["a=h:80,443".into()]));
    assert!(outcome.skipped.concat().contains("expected HOST:PORT"), "{:?}", outcome.skipped);
}

#[test]
fn a_text_is_no_list() {
    for text in [
        "Dear Bob,\nplease restart the server at 10.0.0.7:445 today. It has port 80, too.\nThanks, Ann",
        "2026-12-23T07:00:05.123Z connected to 10.0.0.7:65432\nDec 23 07:00:04 gw kernel: DROP 10.0.0.7:51234",
        "[web]\nweb1 ansible_host=10.0.0.7\nweb2 ansible_host=10.0.0.8 ansible_port=2222",
        "services:\n  cache:\n    image: redis:7\n    ports: [\"6379:6379\"]",
        "127.0.0.1 localhost\n10.0.0.7 nas nas.lan",
    ] {
        let mut fleet = Fleet::default();
        let outcome = add_rows(&mut fleet, &parse_service_list(text));
        assert!(outcome.added.len() <= outcome.invalid, "{text}: {outcome}");
    }
    let long = io::repeat(b'a').take(FLEET_BYTES_MAX as u64 + 9);
    assert!(read_list(long).unwrap_err().to_string().starts_with("the list is longer than "));
    assert_eq!(
        read_list(&b"nas\r\nK\xfcche"[..]).unwrap_err().to_string(),
        "read the list: line 2: not UTF-8 text: save the file as UTF-8 (in Excel, as \"CSV UTF-8\")"
    );
}

#[test]
fn each_site_has_its_own_addresses() {
    let mut fleet = Fleet::default();
    let mut add = |group: &str| {
        let mut rows = parse_service_list("nas 192.168.1.10 445\ncamera 192.168.1.11 80");
        rows.iter_mut().for_each(|row| row.group = group.parse().ok());
        let outcome = add_rows(&mut fleet, &rows);
        (outcome.added.join(" "), outcome.present.len())
    };
    assert_eq!(add("c1"), ("nas camera".to_string(), 0));
    assert_eq!(add("c2"), ("c2-nas c2-camera".to_string(), 0));
    assert_eq!(
        [add("c1"), add("c2"), add("")],
        [(String::new(), 2), (String::new(), 2), (String::new(), 2)]
    );
}

#[test]
fn surprising_names_schemes_and_groups_come_with_a_next_step() {
    let text = r#"{"agents":[{"name":"a","dials_in":true}],"groups":[{"name":"home","agents":["a"]}],
        "targets":["[::1]:25"]}"#;
    for (list, group, expected) in [
        ("[::1]:22", "home", "new:\n  ip6--1-22 "),
        ("Сервер;10.0.0.7;445", "home", "so \"Сервер\" is 10.0.0.7-445, with the original"),
        ("shop htps://h:443", "home", "did you mean https://?"),
        ("switch [fe80::7]:22", "home", "such as [fe80::7%eth0]:22"),
        ("nas 10.0.0.7:445", "shop", "tcpmon-manager invite shop-agent --group shop"),
        ("[::1]:25", "", "0 added, 1 already present"),
    ] {
        let mut fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
        let mut rows = parse_service_list(list);
        rows[0].group = group.parse().ok();
        let outcome = add_rows(&mut fleet, &rows).to_string();
        assert!(outcome.contains(expected), "{list}: {outcome}");
    }
}

#[test]
fn rows_with_the_same_name_get_the_lowest_unused_numbers() {
    let list = "cam-3 h:9\ncam a:1\ncam b:1\ncam c:1\ncam d:1";
    let names = "cam-3 h:9, cam a:1, cam-1 b:1, cam-2 c:1, cam-4 d:1";
    assert_eq!(added(&mut Fleet::default(), list), names);
}

#[test]
fn a_listed_host_is_pinged_only_if_it_is_marked_and_has_no_tcp_port() {
    for (list, expected) in [
        ("Name;IP;Port;Type\nrouter;10.0.0.1;;ping", "router ping://10.0.0.1"),
        ("Name;Host;Port\nrouter;gw.lan;ICMP", "router ping://gw.lan"),
        ("Name,IP,Protocol,Port\nrouter,2001:db8::1,icmp,0", "router ping://[2001:db8::1]"),
        ("router 10.0.0.1 ping", "router ping://10.0.0.1"),
        ("Name,IP,Type,Method\nrouter,10.0.0.1,network,ping", "router ping://10.0.0.1"),
        ("Name,IP,Type,Method\nrouter,10.0.0.1,SSH,ping", "router 10.0.0.1:22"),
        ("- name: router\n  url: \"icmp://10.0.0.1\"", "router ping://10.0.0.1"),
        ("Name;IP;Port\nrouter;10.0.0.1;22, ping", "router 10.0.0.1:22"),
        ("router=10.0.0.1", "router has no port"),
        ("pihole dns://10.0.0.2/example.org", "pihole dns://10.0.0.2/example.org"),
    ] {
        assert_eq!(added(&mut Fleet::default(), list), expected, "{list}");
    }
    let outcome = add_rows(&mut Fleet::default(), &parse_service_list("router 10.0.0.1"));
    assert!(outcome.to_string().ends_with("write it as ping://HOST"), "{outcome}");
}

#[test]
fn a_typed_host_without_a_port_is_pinged_and_the_user_is_told() {
    const PINGED: &str = "checked with ping";
    for (typed, addresses, hint) in [
        ("a=10.0.0.1", "ping://10.0.0.1", PINGED),
        ("a 10.0.0.1", "ping://10.0.0.1", PINGED),
        ("10.0.0.1", "ping://10.0.0.1", PINGED),
        ("a=gw.lan b=fd00::1 c=h:7 d=h", "ping://gw.lan ping://[fd00::1] h:7 ping://h", PINGED),
        ("a=10.0.0.1 445", "10.0.0.1:445", ""),
        ("a=dns://h/x b=dns://h/x?type=MX", "dns://h/x dns://h/x?type=MX", ""),
        ("a=http://h/?key=${env:KEY}", "h:80", ""),
        ("a=dns://h:53", "dns://h:53", ""),
    ] {
        let words: Vec<String> = typed.split(' ').map(str::to_string).collect();
        let mut fleet = Fleet::default();
        let hints = add_rows(&mut fleet, &parse_typed_targets(&words)).hints().concat();
        let found: Vec<String> =
            fleet.targets.iter().map(|target| target.full_address().to_string()).collect();
        assert_eq!(found.join(" "), addresses, "{typed}");
        assert!(hints.contains(hint) && hints.is_empty() == hint.is_empty(), "{typed}: {hints}");
        assert!(add_rows(&mut fleet, &parse_typed_targets(&words)).added.is_empty(), "{typed}");
    }
}

#[test]
fn a_pinged_host_wins_over_an_unused_url_field() {
    let list = r#"[{"name": "Router", "type": "ping", "url": "https://", "hostname": "10.0.0.1"}]"#;
    let mut fleet = Fleet::default();
    add_rows(&mut fleet, &parse_service_list(list));
    assert_eq!(fleet.targets[0].full_address().to_string(), "ping://10.0.0.1");
}

/// Imports `list` twice into a fleet with two groups. Returns the new targets, each with its group
/// and preset, and what the first import printed.
fn imported(list: &str, group: Option<&str>) -> Result<(String, String), String> {
    let text = r#"{"groups":[{"name":"bakery","title":"Bäckerei am Markt"},{"name":"dental-office"}],
        "targets":["old 10.9.9.9:443"]}"#;
    let mut fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
    let group = group.map(|group| group.parse().unwrap());
    let outcome = add_list(&mut fleet, list, group.as_ref()).map_err(|error| error.to_string())?;
    let again = add_list(&mut fleet, list, group.as_ref()).unwrap();
    assert_eq!((again.added.len(), &again.skipped), (0, &outcome.skipped), "{list}");

    let mut targets = Vec::new();
    for target in &fleet.targets[1..] {
        let mut words = vec![target.name.to_string(), target.full_address().to_string()];
        words.extend(target.group.as_ref().map(|group| format!("in {group}")));
        let line = crate::config::settings(target);
        let checks = line
            .into_iter()
            .filter(|[key, value, _]| matches!(key.as_str(), "tls" | "script") && value != "-");
        words.extend(checks.map(|[key, value, _]| format!("{key}={value}")));
        targets.push(words.join(" "));
    }
    Ok((targets.join(", "), outcome.to_string()))
}

#[test]
fn a_group_column_counts_if_it_names_an_existing_group() {
    let both = "nas 10.0.0.7:445 in bakery, dental-office-nas 10.0.0.7:445 in dental-office";
    for (list, group, expected, note) in [
        (
            "name,address,group\nnas,10.0.0.7:445,bakery\nnas,10.0.0.7:445,dental-office",
            None,
            both,
            "",
        ),
        (
            "Customer;Site;Device;IP;Port\nBäckerei am Markt;;nas;10.0.0.7;445\n;Dental Office;nas;10.0.0.7;445",
            None,
            both,
            "",
        ),
        ("Name,Host group,Host,Port\nnas,bakery,h,445", None, "nas h:445 in bakery", ""),
        (
            "name,address,Site\nnas,10.0.0.7:445,bakery",
            Some("other"),
            "nas 10.0.0.7:445 in other",
            "ignored columns and keys: \"Site\"",
        ),
        (
            "name,address,Customer\nnas,10.0.0.7:445,Acme\ndisk,10.0.0.7:445,Beta",
            None,
            "nas 10.0.0.7:445",
            "0 already present, 1 left out: disk has the same address",
        ),
        ("name,address,Customer\nnas,h:445,Acme", None, "nas h:445", "a new one): \"Acme\""),
    ] {
        let (targets, output) = imported(list, group).unwrap();
        assert_eq!(targets, expected, "{list}");
        assert!(output.contains(note) && output.contains("ignored") != note.is_empty(), "{output}");
    }
}

#[test]
fn an_address_without_a_name_is_unused_only_in_an_address_plan() {
    for list in [
        "Name,IP\nnas,10.0.0.1\ntv,10.0.0.2\n,10.0.0.3\n,10.0.0.4",
        "Name,IP\n,10.0.0.1\n,10.0.0.2\n,10.0.0.3\n,10.0.0.4",
        "IP,Notes\n10.0.0.1,old\n10.0.0.2,\n10.0.0.3,\n10.0.0.4,",
    ] {
        assert_eq!(add_list(&mut Fleet::default(), list, None).unwrap().added.len(), 4, "{list}");
    }
}

#[test]
fn an_ssh_configuration_gives_its_named_hosts() {
    let list = "Host *\n User me\nHost nas n\n Port 2222\n Hostname 10.0.0.7\n\nHost pi\n# Port 1\nMatch user x\n Port 2";
    let expected = imported("nas=ssh://10.0.0.7:2222\npi=ssh://pi", None).unwrap();
    assert_eq!(imported(list, None).unwrap(), expected);
}

#[test]
fn numbered_and_lettered_groups_are_no_typos() {
    let groups = br#"{"groups": [{"name": "shop-a"}]}"#;
    let fleet = parse_fleet(groups, KeyRule::Waived).unwrap();
    for (group, is_typo) in
        [("shop-b", false), ("shop-2", false), ("shpo-a", true), ("shop_a", true)]
    {
        assert_eq!(fleet.new_group_warning(&group.parse().unwrap()).is_some(), is_typo, "{group}");
    }
}

#[test]
fn a_list_adds_no_twins_once_its_groups_exist() {
    let nas = "a,nas,10.0.0.7:445";
    let several = "a,tv,ping://10.0.0.4\na,,h:1\nb,job,heartbeat:1d\nb,web,https://h/a";
    for (first, second, group, expected) in [
        (nas, nas, None, ""),
        (several, several, None, ""),
        (nas, "a,nas,10.0.0.7:445\na,nas,10.0.0.7:445", None, ""),
        // These are other devices at the same address.
        (nas, "a,nas,10.0.0.7:445\nb,nas,10.0.0.7:445", None, "b-nas"),
        (nas, "b,nas,10.0.0.7:445\n,nas,10.0.0.7:445", None, "b-nas"),
        (nas, "b,till,10.0.0.7:445", None, "till"),
        (nas, nas, "b".parse().ok(), "b-nas"),
    ] {
        let mut fleet = Fleet::default();
        add_list(&mut fleet, &format!("Site,Name,Address\n{first}"), None).unwrap();
        let groups = br#"{"groups": [{"name": "a"}, {"name": "b"}]}"#;
        fleet.groups = parse_fleet(groups, KeyRule::Waived).unwrap().groups;

        let list = format!("Site,Name,Address\n{second}");
        let outcome = add_list(&mut fleet, &list, group.as_ref()).unwrap();
        assert_eq!(outcome.added.join(" "), expected, "{list}");
        let hint = if group.is_some() { "group=GROUP" } else { "set NAME group=a" };
        assert!(first != second || outcome.to_string().contains(hint), "{outcome}");
        assert!(add_list(&mut fleet, &list, group.as_ref()).unwrap().added.is_empty(), "{list}");
    }
}

#[test]
fn a_recognised_heading_decides() {
    let nas = "nas 10.0.0.7:445";
    for list in [
        "Name,IP address,Gateway,Port\nnas,10.0.0.7,10.0.0.1,445",
        "Gerät;Gateway-IP;IP-Adresse;TCP-Port\nnas;10.0.0.1;10.0.0.7;445",
        "Name,Firmware,Build,IPv4Address,Port\nnas,6.5.28.14,1.2.3.4,10.0.0.7,445",
        "Name,IP,Switch port,Uplink port,Port\nnas,10.0.0.7,12,24,445",
        "Name,Router IP,Camera IP,TCP/UDP port\nnas,10.0.0.1,10.0.0.7,445",
        "Name,Place,IP address / DNS name,Port\nnas,rack #A,10.0.0.7,445",
        "Name,Public IP,IP,Port\nnas,203.0.113.1,10.0.0.7,445",
        "Name,DNS server,Printer IP,SMB port\nnas,10.0.0.53,10.0.0.7,445",
        "User name,Room,Hostname,Management IP,Port\nann,B2,nas,10.0.0.7,445",
        "Name,Manual,Host,Port\nnas,https://example.org/,10.0.0.7,445",
        "Name,Serveradresse,Portnummer\nnas,10.0.0.7,445",
        "Name,IP,Wall port,Default port\nnas,10.0.0.7,101,445",
        "Name,IP,Port,Protocol,Note\nnas,10.0.0.7,445,,not UDP",
        "Name,MAC,IP,Port,Seen\nnas,0:1:2:3:4:5,10.0.0.7,445,2026-12-01 10:15",
        "Name,Firmware,Where,Port\nnas,6.5.28.14,10.0.0.7,445",
        r#"[{"name": "nas", "gateway_ip": "10.0.0.1", "lan_ip": "10.0.0.7", "port": 445}]"#,
    ] {
        assert_eq!(added(&mut Fleet::default(), list), nas, "{list}");
    }
}

#[test]
fn a_row_without_a_usable_address_is_left_out_and_named() {
    for list in [
        "Name,IP address,Gateway,Port\npc,DHCP,10.0.0.1,80",
        "Name,IP address,Port\npc,dynamisch,80",
        "Name,IP address,Port\npc,0.0.0.0,80",
        "Name,Internal IP,External IP,Port\nold,10.9.9.9,203.0.113.1,443\npc,,203.0.113.1,80",
        "Name,Internal IP,External IP,Port\npc,DHCP,203.0.113.1,80",
        "Name,Host,IP,Port\nold,esx.lan,10.9.9.9,443\npc,esx.lan,,80",
        "Name,IP,Manual URL,Port\npc,,http://example.org/,80",
        "Name,IP,Port\npc,DHCP-Reserved,80",
        "Name,IP,Port\npc,DHCPv4,80",
        "Name,IP,Gateway,Port\nMain IP,tbd,,\npc,DHCP,10.0.0.1,80",
        "Room,Name,IP,Port\nB2,old,10.9.9.9,443\n,pc,,80",
        "Thing,Room,IP,Port\nold,B2,10.9.9.9,443\npc,,,80",
        "Name  IP address   Gateway   Port\npc                 10.0.0.1  80",
    ] {
        let (targets, output) = imported(list, None).unwrap_or_else(|error| (String::new(), error));
        assert!(targets.is_empty() && output.contains("pc"), "{list}: {targets}: {output}");
    }
    let list = "Name,IP,FQDN,Port\npc,DHCP,pc.example.org,80";
    assert_eq!(added(&mut Fleet::default(), list), "pc pc.example.org:80");
}

#[test]
fn without_a_known_heading_the_only_column_of_addresses_counts() {
    for (headings, row, address) in [
        ("Mail server", "mx.example.org", "mx.example.org"),
        ("DB host", "db1", "db1"),
        ("Switch IP", "10.0.0.7", "10.0.0.7"),
        ("Gateway", "10.0.0.7", "10.0.0.7"),
        ("DNS server", "ns.example.org", "ns.example.org"),
        ("Router,Router IP,Firmware", "edge,10.0.0.7,6.5.28.14", "10.0.0.7"),
        ("Gateway,Where", "10.0.0.1,fd00::7", "[fd00::7]"),
    ] {
        let list = format!("Name,{headings},Port\na,{row},22");
        let (targets, output) = imported(&list, None).expect(&list);
        assert_eq!(targets, format!("a {address}:22"), "{list}");
        assert!(output.contains("addresses were taken from"), "{output}");
    }
}

#[test]
fn another_column_never_stands_in_for_the_address() {
    for list in [
        "Name,Where,Uplink,Port\nold,10.9.9.9,10.0.0.1,443\npc,,10.0.0.1,80",
        "Name,Uplink,Where,Port\npc,10.0.0.1,10.0.0.9,80",
        "Name,Manual,Mail server,Port\npc,https://example.org/,mx.lan,80",
        "Name,Where,Note,Port\nold,10.9.9.9,,443\npc,,behind 10.0.0.1,80",
        "Name,Where,Gateway,Port\nold,10.9.9.9,10.0.0.1,443\npc,,10.0.0.1,80",
        "Name,Where,Gateway,Port\npc,DHCP,10.0.0.1,80",
        "Name,Where,Gateway,Port\npc,pc.lan,10.0.0.1,80",
        "Name,Mail server,Web server,Port\npc,mx.lan,www.lan,80",
        "Name,IP,Mail server,Port\npc,,mx.lan,80",
        "Name,Server room,Port\npc,B2,80",
        "Name,Firmware,Port\npc,6.5.28.14,80",
        "Name,IP,Port\npc,DHCP (10.0.0.1),80",
        "Name,IP,Port\npc,via 10.0.0.1,80",
        r#"[{"name":"old","ip":"10.9.9.9","port":443},{"name":"pc","switch_ip":"10.0.0.2"}]"#,
        "Name,Address,Port\npc,dynamic: via 10.0.0.1,80",
        "Name,IP,Port\npc,(DHCP) 10.0.0.1,80",
        r#"[{"name":"pc","mail_server":"mx.lan","web_server":"www.lan","port":80}]"#,
    ] {
        let (targets, output) = imported(list, None).unwrap_or_else(|error| (String::new(), error));
        assert!(targets.is_empty() && output.contains("pc has no"), "{list}: {targets}: {output}");
    }
}

#[test]
fn the_address_is_found_among_remarks_and_lookalikes() {
    for list in [
        "Name,Address,Host,Port\nnas,12 High St,10.0.0.7,445",
        "Name,Address,Server,Port\nnas,Berlin,10.0.0.7,445",
        "Name,Model,IP,Port\nnas,19\" rack,10.0.0.7,445",
        "host;hostname;port\n10.0.0.7;nas;445",
        "Name,External port,IP,Port\nnas,8445,10.0.0.7,445",
        "Name,Old IP,New IP,Port\nnas,10.0.0.3,10.0.0.7,445",
        "Name,IP,Port\nnas,10.0.0.7 (DHCP),445",
        "Name,IP,Port\nnas,static 10.0.0.7,445",
        "Name,Gateway,Where,Port\nnas,10.0.0.1,static 10.0.0.7,445",
        r#"[{"name": "nas", "switch_ip": "10.0.0.7", "port": 445}]"#,
        "ours:\n- name: nas\n  file_server: 10.0.0.7\n  port: 445",
    ] {
        assert_eq!(added(&mut Fleet::default(), list), "nas 10.0.0.7:445", "{list}");
    }
}

#[test]
fn a_socket_on_a_switch_is_no_tcp_port() {
    for (list, expected) in [
        ("Name,IP,Port,Switch\npc,10.0.0.9,12,core", "pc has no port"),
        ("Name,IP,Patch panel,Port\npc,10.0.0.9,A,12", "pc has no port"),
        ("Name,IP,Port\npc,10.0.0.9,Gi1/0/12", "pc has no port"),
        ("Name,IP,Port,Patchpanel,Type\npc,10.0.0.9,12,A,ping", "pc ping://10.0.0.9"),
        ("Name,IP,Switch IP,VLAN,Port\npc,10.0.0.9,10.0.0.2,100,12", "pc has no port"),
        ("Name,IP,Port,Switch\npc,10.0.0.9,445,core", "pc 10.0.0.9:445"),
        (
            "Name,IP,Switch,Port\na,10.0.0.8,core,22\nb,10.0.0.9,core,3",
            "a has no port, b has no port",
        ),
        ("Name,IP,Port,TCP port\npc,10.0.0.9,12,445", "pc 10.0.0.9:445"),
        ("Name,URL,Port\npc,http://10.0.0.9/,12", "pc 10.0.0.9:80"),
        ("Name,IP,Port,Type\npc,10.0.0.9,Gi1/0/12,SSH", "pc 10.0.0.9:22"),
        ("Name,IP,TCP port,Switch\npc,10.0.0.9,12,core", "pc 10.0.0.9:12"),
        ("Name,IP,Port,Switch,Switch port\npc,10.0.0.9,22,core,12", "pc 10.0.0.9:22"),
        ("Switch,IP,Port\ncore,10.0.0.2,22", "core 10.0.0.2:22"),
        ("Switch name,Switch IP,Port\ncore,10.0.0.2,22", "core 10.0.0.2:22"),
        (
            "Name,IP,TCP port\npc,10.0.0.9,1/0/12",
            "pc at \"10.0.0.9\": expected a port from 1 to 65535, not 1/0/12",
        ),
        ("Name;Host;Port\npc;h;8,080", "pc has unclear ports"),
    ] {
        assert_eq!(added(&mut Fleet::default(), list), expected, "{list}");
    }
}

#[test]
fn low_ports_are_imported_with_a_note() {
    for (list, expected, has_note) in [
        ("Name,IP,Port\na,h.lan,7\nb,h.lan,13", "a h.lan:7, b h.lan:13", true),
        ("Name;IP;Port\na;h.lan;7, 13", "a h.lan:7, a-13 h.lan:13", true),
        ("Name;Host;Type;Port\nmx;h.lan;SMTP;26", "mx h.lan:26 script=smtp", true),
        ("Name,IP,Switch port,Port\na,h.lan,4,26", "a h.lan:26", true),
        (r#"[{"name": "a", "host": "h.lan", "port": 13}]"#, "a h.lan:13", true),
        ("Name,IP,Port,Type\na,h.lan,13,tcp\nb,i.lan,12,ping", "a h.lan:13, b ping://i.lan", true),
        ("Name,IP,Port,Type\na,h.lan,12,ping", "a ping://h.lan", false),
        ("Name,IP,Port\na,h.lan,13\nb,h.lan,80", "a h.lan:13, b h.lan:80", false),
        ("Name,IP,Port\na,h.lan,22", "a h.lan:22", false),
        ("a,h.lan,4", "a h.lan:4", true),
    ] {
        let (targets, output) = imported(list, None).expect(list);
        assert_eq!((&*targets, output.contains("all are low")), (expected, has_note), "{list}");
    }
}

#[test]
fn a_short_host_name_counts_where_an_ip_address_belongs_unless_the_row_has_a_better_one() {
    for (list, expected, has_note) in [
        ("Name,IP,Port\na,nas,445\nb,DHCP,22\nc,Static,22\nd,n/a,22", "a nas:445", true),
        ("Name,Printer IP,Type\na,print01,ping", "a ping://print01", true),
        ("Hostname,IP,Port\nnas,,445", "nas-445 nas:445", true),
        ("Name,Domain,Hostname,IP,Port\na,example.org,pc,DHCP,80", "a pc:80", true),
        ("Name,IP,Port\na,dhcp01,22", "a dhcp01:22", true),
        ("Server,IP,Port\nnas.lan,,445", "nas.lan-445 nas.lan:445", false),
        ("Name,IPv4,IPv6,Port\na,,fd00::7,445", "a [fd00::7]:445", false),
        ("Name,IP,FQDN,Port\na,leased,nas.lan,445", "a nas.lan:445", false),
        ("Name,IP,Hostname,URL,Port\na,,nas,http://nas.lan/,80", "a nas.lan:80 script=http", false),
        ("Name,Where,Port\na,10.0.0.7,445\nb,cellar,22", "a 10.0.0.7:445", false),
    ] {
        let (targets, output) = imported(list, None).expect(list);
        assert_eq!((&*targets, output.contains("single words")), (expected, has_note), "{list}");
    }
}

#[test]
fn a_row_falls_back_on_a_second_address_column_with_a_note() {
    for (heading, rows, expected) in [
        ("Management IP", "a,10.0.0.1,,22\nb,-,10.9.0.2,22", "a 10.0.0.1:22, b 10.9.0.2:22"),
        ("Host", "a,10.0.0.1,a.lan,22\nb,DHCP,b.lan,22", "a 10.0.0.1:22, b b.lan:22"),
    ] {
        let (targets, output) = imported(&format!("Name,IP,{heading},Port\n{rows}"), None).unwrap();
        assert_eq!(targets, expected);
        assert!(output.contains("second address column"), "{output}");
    }
}

#[test]
fn no_device_is_hidden_in_the_row_of_another() {
    for list in [
        "Name,IP,Port,Name,IP,Port\nnas,10.0.0.7,445,cam,10.0.0.8,80",
        "Name,IP,Port,Name.1,IP.1,Port.1\nnas,10.0.0.7,445,cam,10.0.0.8,80",
        "Name,IP,Port\nnas,10.0.0.7 / 10.0.0.8,445",
        "nas\t10.0.0.7\t445\t\tcam\t10.0.0.8\t80",
    ] {
        let (targets, output) = imported(list, None).unwrap();
        assert_eq!(targets, "nas 10.0.0.7:445", "{list}");
        assert!(output.contains("another address: \"10.0.0.8\""), "{output}");
        assert!(!output.contains("left out"), "{output}");
    }
}

#[test]
fn a_row_whose_cells_may_be_under_other_headings_is_left_out() {
    for (rows, left_out) in [
        ("nas,10.0.0.7,10,20,445,", &["nas"][..]),
        ("nas,10.0.0.7,10,20,445,B2", &["nas"]),
        ("\"nas,10.0.0.7,10,445,\ncam\",10.0.0.8,10,80,", &["nas", "cam"]),
        ("nas,10.0.0.7,10,445,\"\ncam,cam.lan,10,80,\"", &["nas", "cam"]),
    ] {
        let mut fleet = Fleet::default();
        let list = format!("Name,IP,VLAN,Port,Room\n{rows}");
        let outcome = add_rows(&mut fleet, &parse_service_list(&list));
        assert!(fleet.targets.is_empty() && outcome.invalid == left_out.len(), "{list}: {outcome}");
        assert!(left_out.iter().all(|name| outcome.skipped.concat().contains(name)), "{outcome}");
    }
    for rows in [
        "VLAN,Port\nnas,10.0.0.7,\"10,20\",445",
        "Port,Note\nnas,10.0.0.7,445,old, loud, slow",
        "Port,Note\nnas,10.0.0.7,445,\"replaces\nold.lan, 10.0.0.3\"",
        "Size,Port\nnas,10.0.0.7,19\",445",
    ] {
        assert_eq!(added(&mut Fleet::default(), &format!("Name,IP,{rows}")), "nas 10.0.0.7:445");
    }
}

#[test]
fn a_cell_with_two_readings_is_left_out_or_noted() {
    for (row, named) in [
        ("x,\"10.0.0.1/24,10.0.1.1/24\",80", "x has no usable"),
        ("x,10.0.0.1/10.0.0.2,80", "x has no usable"),
        ("x,10.0.0.51 / .52,80", "another address: \".52\""),
        ("x,10.0.0.1,\"9,100\"", "two): \"9,100\""),
        ("x,10.0.0.1,\"11,112\"", "x has unclear ports"),
        ("## Bakery\nx,10.0.0.1,80", "ignored lines: \"## Bakery\""),
    ] {
        let list = format!("Name,IP,Port\na,a.lan,\"80,443\"\nb,10.0.0.9/255.0.0.0,80\n{row}");
        let (targets, output) = imported(&list, None).unwrap();
        assert!(targets.starts_with("a a.lan:80, a-443 a.lan:443, b 10.0.0.9:80"), "{targets}");
        assert!(output.contains(named), "{row}: {output}");
    }
}

#[test]
fn titles_abbreviations_and_doubled_separators_mislead_nothing() {
    for list in [
        "Inventory 2026\nName,IP,Port\nnas,10.0.0.7,445",
        "Name,Ext IP Addr,Int IP Addr,Port\nnas,203.0.113.5,10.0.0.7,445",
        "||Name||IP||Port||\n|nas|10.0.0.7|445|",
    ] {
        assert_eq!(added(&mut Fleet::default(), list), "nas 10.0.0.7:445", "{list}");
    }
}

#[test]
fn a_second_group_in_a_row_is_noted() {
    let list = "Site,Customer,IP,Port\ndental-office,bakery,h.lan,80\nHQ,bakery,h.lan,81";
    let (_, output) = imported(list, None).unwrap();
    assert!(output.contains("another group: \"bakery\""), "{output}");
}

#[test]
fn tables_side_by_side_share_no_ports() {
    let list = "Name,IP,Port,Name,IP,Port\na,10.0.0.7,,b,10.0.0.8,8443";
    assert_eq!(added(&mut Fleet::default(), list), "a has no port");
}

#[test]
fn a_document_names_the_keys_that_tell_its_lists_apart() {
    let list = r#"{"north": [{"name": "nas", "host": "h.lan", "port": 445}],
        "south": [{"name": "pbx", "host": "h.lan", "port": 5060, "transport": "udp"}]}"#;
    let (targets, output) = imported(list, None).unwrap();
    assert_eq!(targets, "nas h.lan:445");
    assert!(output.contains(r#""north", "south""#) && output.contains("pbx uses UDP"), "{output}");

    let list = "- name: bakery\n  devices:\n    - {name: nas, host: h.lan, port: 445}";
    let (_, output) = imported(list, None).unwrap();
    assert!(output.ends_with("keys: \"name\""), "{output}");
}

#[test]
fn a_refused_list_names_each_row_unless_there_are_many_errors() {
    let error = imported("a 10.0.0.1 port 1\nb h.lan:80\nc 10.0.0.3 udp", None).unwrap_err();
    for part in ["a 10.0.0.1 …", "c uses UDP", "nothing was added"] {
        assert!(error.contains(part), "{error}");
    }
    let error = imported(&"a 10.0.0.1 port 1\n".repeat(50), None).unwrap_err();
    assert!(
        error.lines().count() == 12 && error.contains("and 40 more\nnothing was added"),
        "{error}"
    );
}

#[test]
fn a_table_with_a_device_in_each_column_is_refused() {
    let list = "Name,nas,cam\nIP,10.0.0.7,10.0.0.8\nPorts,445,80\nVLAN,10,20";
    assert!(imported(list, None).is_err());
}

#[test]
fn a_single_word_is_no_host_name_without_a_note() {
    let list = "Name,Host,Port\na,10.0.0.7,80\nb,offline,80\nc,localhost,80\nd,d.lan,80";
    let (_, output) = imported(list, None).unwrap();
    assert!(output.ends_with("single words: \"offline\""), "{output}");
}

#[test]
fn a_list_whose_lines_are_all_ignored_is_an_error() {
    let error = imported("Name,Website\nacme,none", None).unwrap_err();
    assert!(error.contains("acme") && error.contains("head it"), "{error}");
}

#[test]
fn rows_that_may_belong_to_different_customers_are_never_merged_in_silence() {
    for (rows, expected) in [
        (
            "bakery,a,10.0.0.1,1\n,till,10.0.0.7,1\ndental-office,b,10.0.0.1,1\n,fax,10.0.0.7,1",
            "fax",
        ),
        ("Acme,till,10.0.0.7,1\nBeta,till,10.0.0.7,1", "1 left out: till"),
        ("bakery,till,10.0.0.7,1\nBeta,fax,10.0.0.7,1", "1 left out: fax"),
        ("Acme,fax,10.9.9.9,443", "fax"),
    ] {
        for heading in ["Customer", "Client", "Whose"] {
            let list = format!("{heading},Name,IP,TCP port\n{rows}");
            let (targets, output) = imported(&list, None).unwrap();
            assert!(output.contains(expected) && !targets.contains("fax"), "{list}: {output}");
        }
    }
}

#[test]
fn only_the_targets_of_the_named_group_are_already_present() {
    let mut fleet = Fleet::default();
    for (typed, group, expected) in [
        ("router=10.0.0.1", "", "router"),
        ("router=10.0.0.1", "mum", "mum-router"),
        ("router=10.0.0.1", "mum", ""),
        ("router=10.0.0.2", "dad", "dad-router"),
        ("router=10.0.0.1", "", ""),
        ("10.0.0.3", "", "10.0.0.3-ping"),
        ("10.0.0.3", "mum", "mum-10.0.0.3-ping"),
    ] {
        let group = group.parse().ok();
        let outcome = super::add_typed(&mut fleet, &[typed.to_string()], group.as_ref()).unwrap();
        assert_eq!(outcome.added.concat(), expected, "{typed} in {group:?}");
    }
}

#[test]
fn a_name_that_begins_with_the_group_is_a_target_of_its_own() {
    let group = "shop".parse().ok();
    for commands in [
        &["db=h:1 shop-db=h:2"][..],
        &["shop-db=h:2 db=h:1"],
        &["shop-db=h:2", "db=h:1"],
        &["db=h:1", "shop-db=h:1"],
        &["shop-db=heartbeat:1d db=heartbeat:1d"],
    ] {
        let mut fleet = Fleet::default();
        for typed in commands.iter().chain(commands) {
            super::add_typed(&mut fleet, &[typed.to_string()], group.as_ref()).expect(typed);
        }
        let mut names: Vec<&str> = fleet.targets.iter().map(|it| it.name.as_str()).collect();
        names.sort_unstable();
        assert_eq!(names, ["db", "shop-db"], "{commands:?}");
    }
}

#[test]
fn a_prefixed_target_stays_present_when_its_plain_name_becomes_free() {
    let mut fleet = Fleet::default();
    let add = |fleet: &mut Fleet, group: &str| {
        super::add_typed(fleet, &["db=h:1".to_string()], group.parse().ok().as_ref()).unwrap()
    };
    add(&mut fleet, "");
    assert_eq!(add(&mut fleet, "shop").added, ["shop-db"]);
    fleet.targets.remove(0);
    assert_eq!(add(&mut fleet, "shop").present, ["shop-db".parse().unwrap()]);
}

#[test]
fn a_name_that_had_to_be_changed_becomes_the_title() {
    let mut fleet = Fleet::default();
    added(
        &mut fleet,
        "Name;Host;TCP port\nDrucker Büro;h;1\nСервер;h;2\n[nas](https://wiki/nas);h;3",
    );
    let titles: Vec<_> = fleet.targets.iter().map(|target| target.title.as_deref()).collect();
    assert_eq!(titles, [Some("Drucker Büro"), Some("Сервер"), None]);
}

#[test]
fn a_scheme_is_refused_if_it_needs_udp_and_explained_if_it_only_connects() {
    let add = |address: &str| {
        let outcome = super::add_typed(&mut Fleet::default(), &[format!("a={address}")], None);
        outcome.map(|outcome| outcome.hints().concat()).map_err(|error| error.to_string())
    };
    for address in ["snmp://h", "SNMP://h:161", "ntp://h:123", "tftp://h/a", "syslog://h:514"] {
        let error = add(address).unwrap_err();
        assert!(["UDP", "https", "ping", "dns"].iter().all(|word| error.contains(word)), "{error}");
    }
    for address in ["mqtt://h", "rtsp://h:554/live"] {
        assert!(add(address).unwrap().contains("becomes a TCP check"), "{address}");
    }
    for address in ["tcp://h:514", "tls://h", "ssh://h", "https://h/?next=snmp://h"] {
        assert_eq!(add(address), Ok(String::new()), "{address}");
    }
    for list in ["a snmp://h:1161", "a snmp://h", "Name,Host,Port,Type\na,h,1161,SNMP"] {
        assert!(added(&mut Fleet::default(), list).contains("UDP"), "{list}");
    }
    for address in ["syslog://h:6514", "SYSLOG://[::1]:601/", "syslog://h:10514", "ntp://h:4460"] {
        assert!(add(address).unwrap().contains("becomes a TCP check"), "{address}");
    }
    for address in ["syslog://h", "syslog://[::1]", "udp://h:6514", "quic://h:443"] {
        assert!(add(address).unwrap_err().contains("UDP"), "{address}");
    }
    for (list, expected) in [
        ("Name,Host,Port,Service,Protocol\nlog,h,514,syslog,TCP", "log h:514"),
        ("Name,URL,Protocol\nlog,syslog://h:514,TCP", "log h:514"),
        ("Name,Host,Port,Type\nlog,h,514/tcp,syslog", "log h:514"),
        ("Name,Host,Type\nlog,h:601,syslog", "log h:601"),
        ("Name,Host,Port,Type\nns,h,22,DHCP", "ns h:22"),
        ("log syslog://h:6514", "log h:6514"),
        (
            "Name,Host,Port,Type\nlog,h,514 6514,Syslog",
            "log h:6514, log uses UDP, which can't be checked",
        ),
    ] {
        assert_eq!(added(&mut Fleet::default(), list), expected, "{list}");
    }
}

#[test]
fn a_type_column_chooses_a_preset_and_its_port() {
    for (row, expected, note) in [
        ("web;h;443;HTTPS", "web h:443 script=https", ""),
        ("Web server;webserver;;https", "Web-server webserver:443 script=https", ""),
        (
            "Web portal;portal.example.org;;https",
            "Web-portal portal.example.org:443 script=https",
            "",
        ),
        ("web;h:8080;;HTTP", "web h:8080 script=http", ""),
        ("web;h;443;HTTP", "web h:443 script=https", ""),
        ("mail;h;993;IMAP", "mail h:993 tls=true script=imap", ""),
        ("db;h;6379;Redis", "db h:6379 script=redis", ""),
        ("web;h;22, 443;HTTPS", "web h:22, web-HTTPS h:443 script=https", ""),
        ("db;h;5432;TCP", "db h:5432", ""),
        ("pc;h;3389;RDP", "pc h:3389", "which have no preset: \"RDP\""),
        ("old;10.9.9.9;443;HTTPS", "", "1 already present"),
    ] {
        let (targets, output) = imported(&format!("Name;Host;Port;Type\n{row}"), None).unwrap();
        assert_eq!(targets, expected, "{row}");
        assert!(output.contains(note), "{output}");
        assert!(!note.is_empty() || !output.contains("ignored"), "{output}");
    }
}

#[test]
fn the_output_accounts_for_every_entry_column_and_line() {
    let endpoints = "\
ui:
  title: Status
endpoints:
  - name: Shop - front, north
    url: \"https://shop.example.org/\"  # the public one
    headers:
      Authorization: hunter2
    conditions:
      - \"[STATUS] == 401\"
      - \"[BODY].host == db\"
  - url: tcp://db.example.org:5432
    name: Shop - db
  - name: nightly job
    token: hunter2
  - {name: names, type: dns, hostname: example.org, port: 53}
  - {name: nas, url: 'https://', hostname: nas.lan, port: 445, dns_resolve_server: 10.0.0.53}";
    let (targets, output) = imported(endpoints, None).unwrap();
    let expected = "Shop-front-north shop.example.org:443 script=https, \
        Shop-db db.example.org:5432, nas nas.lan:445";
    assert_eq!(targets, expected);
    for part in [
        "2 left out:\n  nightly job has no usable IP address or host name\n  example.org is a DNS query",
        r#"keys: "conditions", "dns_resolve_server", "headers", "token", "ui""#,
    ] {
        assert!(output.contains(part) && !output.contains("hunter2"), "{output}");
    }

    let udp: String = (1..=12).map(|number| format!("t{number};h;123;;\n")).collect();
    let table = format!("Our devices\nName;Host;Port;Owner;Spare\nweb;h;80;Ann;\n{udp}");
    let (_, output) = imported(&table, None).unwrap();
    for part in [
        "\n  t12 uses UDP, which can't be checked\n",
        "keys: \"Owner\"\n",
        "ignored lines: \"Our devices\"",
    ] {
        assert!(output.contains(part), "{output}");
    }
}

#[test]
fn a_structure_that_is_not_understood_is_refused() {
    for (text, reason) in [
        (
            "apiVersion: monitoring.coreos.com/v1\nkind: Probe\nmetadata:\n  name: shop\nspec:\n  prober:\n    url: exporter:9115\n  targets:\n    staticConfig:\n      static:\n      - https://shop.example.org",
            "Kubernetes",
        ),
        ("shop:\n  prober:\n    url: exporter:9115\n  name: shop", "not understood"),
        ("modules:\n  http_2xx:\n    prober: http", "not understood"),
        (r#"{"shop": {"address": "h:443"}}"#, "not understood"),
        ("- name: a\n  url: h:1\n    port: 2", "line 3"),
        ("[{\"name\": \"a\", \"url\": \"h:1\"},\n{\"name\": ", "line 2"),
    ] {
        let error = imported(text, None).unwrap_err();
        assert!(error.contains(reason), "{text}: {error}");
    }
    // These only resemble YAML.
    for list in
        ["nas: h:445\nweb: h:80", "- nas: h:445\n- web: h:80", "Ours:\n- nas: h:445\n- web: h 80"]
    {
        assert_eq!(imported(list, None).unwrap().0, "nas h:445, web h:80", "{list}");
    }
}

#[test]
fn a_list_without_ports_is_pinged() {
    for list in [
        "name,ip,group\nnas,10.0.0.7,storage\nprinter,h.lan,office",
        "# Ours\nSee wiki.example.org for more.\n\n| # | Thing | IP |\n|---|---|---|\n| 1 | nas | `10.0.0.7` |\n| 2 | printer | h.lan |\n\n| Port | Service |\n| 22 | ssh |",
        "Role,Host,IP,Type\nStorage,nas,10.0.0.7,DHCP\nOffice,printer,h.lan,static\nSpare,,NEW_IP,",
        "Rack,IP,Description\nA,10.0.0.7,nas\nA,h.lan,printer",
        "nas=10.0.0.7\nprinter=h.lan",
        "nas:10.0.0.7\nprinter: h.lan",
        "| Name | Address |\n|-|-|\n| nas | 10.0.0.7 |\n| printer | h.lan |\n\n| VLAN | Use |\n|-|-|\n| 1 | lab |",
        "Ours:\n- nas: 10.0.0.7 (two disks)\n- printer - h.lan",
        "10.0.0.7;nas;old\nh.lan;printer;new",
        "02:00:00:00:00:07;10.0.0.7;nas;1800000000\nprinter h.lan",
        "127.0.0.1\tlocalhost\n127.0.1.1 desk\n::1 localhost\nfe00::0 ip6-localnet\nff02::1 ip6-allnodes\n0.0.0.0 ads.test\n#10.0.0.20 sold\n10.0.0.7\tnas nas.lan # 2 disks\nprinter h.lan",
        "1800000000 02:00:00:00:00:07 10.0.0.7 nas 01:02:00:00:00:00:07\nprinter h.lan",
        "[all]\nnas ansible_host=10.0.0.7 ansible_user=j.doe\n; 10.0.0.9\nprinter ansible_host=h.lan\n[all:vars]\nntp=ntp.lan",
        "[all]\nnas ansible_host=10.0.0.7\nprinter ansible_host=h.lan\n[storage]\nnas",
        "all:\n  hosts:\n    nas:\n      ansible_host: 10.0.0.7\nlab:\n  hosts:\n    nas:\n    printer:\n      ansible_host: h.lan",
        "Name,IP\n,10.0.0.5\n,10.0.0.6\nnas,10.0.0.7\n,10.0.0.8\nprinter,h.lan",
        "dhcp-host=02:00:00:00:00:07,nas,10.0.0.7,12h\nprinter h.lan",
        "Starting Nmap 7.93\nNmap scan report for nas (10.0.0.7)\nHost is up.\nNmap scan report for printer (h.lan)",
        r#"[{"name": "nas", "ip": "10.0.0.7"}, {"description": "printer", "host": "h.lan"}]"#,
    ] {
        let (targets, output) = imported(list, None).expect(list);
        assert_eq!(targets, "nas ping://10.0.0.7, printer ping://h.lan", "{list}");
        assert!(output.contains("checked with ping") && !output.contains("expected"), "{output}");
    }
    for (list, hosts) in [
        (
            "hostname\nh.lan\nlocalhost\nfd00::7",
            "h.lan-ping ping://h.lan, fd00--7-ping ping://[fd00::7]",
        ),
        ("pc1 ansible_host=h.lan\n[more]\npc1\npc2", "pc1 ping://h.lan, pc2-ping ping://pc2"),
        ("gw01 ansible_host=10.0.0.1\n10.0.0.2 — tv", "gw01 ping://10.0.0.1, tv ping://10.0.0.2"),
        ("a.lan, b.lan", "a.lan-ping ping://a.lan, b.lan-ping ping://b.lan"),
        (
            "10.0.0.9 3dprinter\n10.0.0.8 Living room",
            "3dprinter ping://10.0.0.9, Living-room ping://10.0.0.8",
        ),
        ("self=127.0.0.2\ntv=tv\npc1", "self ping://127.0.0.2, tv ping://tv, pc1-ping ping://pc1"),
    ] {
        assert_eq!(imported(list, None).expect(list).0, hosts);
    }
}

#[test]
fn a_list_without_enough_hosts_is_refused() {
    for list in [
        "Name,IP,Port\nvpn,10.0.0.9,1194/udp",
        "nas 10.0.0.7\nweb 10.0.0.8 70000",
        "nas 10.0.0.7\n10.0.0.8:80 web",
        "Name,IP\nlaptop,DHCP\nguests,10.0.1.0/24\nvm,192.168.1.x",
        "home.lan,10.2.5.256",
        "Shopping for the week\nmilk\nbread",
        "please restart 10.0.0.7 today",
        "user=admin\npassword=hunter2",
        "nas,admin,my.secret",
    ] {
        assert!(imported(list, None).is_err(), "{list}");
    }
    assert!(imported("lease 10.0.0.7 {\n}", None).unwrap_err().contains("leases"));
    assert_eq!(
        imported("# 10.0.0.8 22\nnas h.lan:445\ntv 10.0.0.4", None).unwrap().0,
        "nas h.lan:445, tv ping://10.0.0.4"
    );
}

#[test]
fn only_a_column_of_names_or_services_becomes_a_name() {
    for (list, names) in [
        (
            "IP,Port,User,Password\nh.lan,22,root,hunter2\nDHCP,22,root,hunter2\n,22,root,hunter2",
            "h.lan-22",
        ),
        ("Password,Address\nhunter2,10.0.0.7:22", "10.0.0.7-22"),
        ("Address,Notes\n10.0.0.7,hunter2", "10.0.0.7-ping"),
        ("Team site,IP,Port,Service password\nnorth,h.lan,22,hunter2", "h.lan-22"),
        ("10.0.0.7,22,hunter2\n10.0.0.8,22,root,hunter2\nx,hunter2", "10.0.0.7-22 10.0.0.8-22"),
        ("Name,IP,Ports,Kennwort\na,h.lan,22 80,hunter2\nb,h.lan,2x,hunter2", "a a-80"),
        ("Name,IP,Kennwort,Port\na,h.lan,x,22 80\nb,h.lan,hunter2,1,22", "a a-80"),
        ("Thing,IP,Port,Service\na,h.lan,22,ssh\na,h.lan,80,web", "a a-web"),
        ("Container,Host,IP,Port,Description\na,pve,h.lan,22,the shell", "a"),
    ] {
        let mut fleet = Fleet::default();
        let output = add_list(&mut fleet, list, None).expect(list).to_string();
        let found: Vec<&str> = fleet.targets.iter().map(|target| target.name.as_str()).collect();
        assert_eq!(found.join(" "), names, "{list}");
        assert!(!(output + &fleet.to_json()).contains("hunter2"), "{list}");
    }
    let line: crate::fleet::FleetTarget = "10.0.0.7,445,nas".parse().unwrap();
    assert_eq!(line.name.as_str(), "nas");
}

#[test]
fn a_number_that_may_be_one_port_or_two_is_named() {
    for (cell, count) in [
        ("32,400", 0),
        ("32 400", 0),
        ("51'413/tcp", 0),
        ("80, 32\u{a0}400", 0),
        ("22,443", 2),
        ("81,444", 2),
        ("32, 400", 2),
    ] {
        let list = format!("Name;IP;Port\na;a.lan;1\nmedia;h.lan;{cell}");
        let (targets, output) = imported(&list, None).unwrap();
        assert_eq!(targets.matches("h.lan").count(), count, "{cell}");
        assert_eq!(output.contains("media has unclear ports"), count == 0, "{output}");
    }
}

#[test]
fn a_row_with_only_udp_ticked_is_left_out() {
    for (yes, no) in [("x", ""), ("✓", "-"), ("✓", "x"), ("yes", "no"), ("TRUE", "FALSE")] {
        let list = format!(
            "Name,IP,Port,TCP,UDP\na,h.lan,81,{yes},{no}\nb,h.lan,82,{no},{yes}\nc,h.lan,83,{yes},{yes}"
        );
        let expected = "a h.lan:81, c h.lan:83, b uses UDP, which can't be checked";
        assert_eq!(added(&mut Fleet::default(), &list), expected, "{yes}");
    }
}

#[test]
fn a_device_with_a_new_address_gets_a_command_instead_of_a_twin() {
    let moved = |name, port| {
        format!(
            "{name} is at h:{port} so far; to move it, run: tcpmon-manager set {name} address=i:{port}"
        )
    };
    for (list, expected) in [
        ("nas i 445, 22", format!("{}, {}", moved("nas", 445), moved("nas-22", 22))),
        ("nas i:445\ntv h:80", format!("tv h:80, {}", moved("nas", 445))),
        ("nas i:445\nnas h:445", "nas-445 i:445".to_string()),
        ("nas h:80", "nas-80 h:80".to_string()),
    ] {
        let mut fleet = Fleet::default();
        added(&mut fleet, "nas h:445\nnas h:22");
        assert_eq!(added(&mut fleet, &list.replace(", ", " ")), expected);
    }
}

#[test]
fn servers_with_nested_ports_keep_their_intervals() {
    let list = r#"{"name": "shop", "ip": "10.0.0.1", "port": 9, "servers": [
        {"server": "h.lan", "tcp": {"port": 80}, "interval": 7},
        {"server": "i.lan", "tcp": {"port": 22}}]}"#;
    let mut fleet = Fleet::default();
    add_list(&mut fleet, list, None).unwrap();
    let targets = fleet.targets.iter();
    let found: Vec<_> = targets
        .map(|it| (it.address.to_string(), it.settings.interval.map(|it| it.as_secs())))
        .collect();
    assert_eq!(found, [("h.lan:80".to_string(), Some(7)), ("i.lan:22".to_string(), None)]);
}
