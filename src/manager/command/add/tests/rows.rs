//! Tests that each row of a list is decided on its own.

use super::{add_list, imported};
use crate::fleet::{Fleet, FleetTarget, KeyRule, parse_fleet};
use crate::manager::command::add::{add_typed, dry_run};
use crate::sys::clock::simulated::SeededRng;

const TABLE: &str = "| Device | IP |\n|---|---|\n| nas | 10.0.0.7 |\n\n";

#[track_caller]
fn assert_imports(list: &str, expected: &str) {
    assert_eq!(imported(list, None).expect(list).0, expected, "{list}");
}

/// Returns the names that `list` adds to a fleet with two sites and these targets, and the output.
fn add_to_sites(targets: &str, list: &str) -> (String, String) {
    let text = format!(
        r#"{{"local": true, "targets": [{targets}],
        "agents": [{{"name": "a", "dials_in": true}}, {{"name": "b", "dials_in": true}}],
        "groups": [{{"name": "shop", "agents": ["a"]}}, {{"name": "bakery", "agents": ["b"]}}]}}"#
    );
    let mut fleet = parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap();
    let outcome = add_list(&mut fleet, list, None).expect(list);
    assert!(add_list(&mut fleet, list, None).unwrap().added.is_empty(), "{list}");
    (outcome.added.join(" "), outcome.to_string())
}

#[test]
fn a_row_without_a_port_is_pinged_beside_rows_with_ports() {
    for (list, expected) in [
        ("router=10.0.0.1\nnas=h:445", "nas h:445, router ping://10.0.0.1"),
        ("nas=10.0.0.1\nnas=h:445", "nas h:445, nas-ping ping://10.0.0.1"),
        ("Name,Host,Port\ntv,fd00::4,n/a\nnas,h,445", "nas h:445, tv ping://[fd00::4]"),
        ("| tv | 10.0.0.4 | 4TB |\n| nas | h | 445 |", "nas h:445, tv ping://10.0.0.4"),
    ] {
        assert_imports(list, expected);
        assert!(imported(list, None).unwrap().1.contains("checked with ping"), "{list}");
    }
}

#[test]
fn a_faulty_port_a_checked_host_and_a_blank_row_are_not_pinged() {
    let lines = [
        "x=H.lan",
        "old=10.9.9.9",
        "x=10.0.0.4:44x",
        "x=10.0.0.4:",
        "x,10.0.0.4,8O80",
        "x 10.0.0.4 70000/tcp",
        "x,10.0.0.4,53/udp",
        "x,10.0.0.4,30000-30010",
        "10.0.0.4 445 x",
        "10.0.0.4 80,443 x",
    ];
    let rows = ["x,10.0.0.4,eighty,", "x,10.0.0.4,,1194", ",10.0.0.4,,\n,10.0.0.5,,\n,10.0.0.6,,"];
    let lines = lines.map(|line| format!("{line}\na=h.lan:80\nb=h.lan:81"));
    let rows = rows.map(|row| format!("Name,IP,Port,UDP port\n{row}\na,h.lan,80,\nb,h.lan,81,"));
    for list in lines.iter().chain(&rows) {
        assert_imports(list, "a h.lan:80, b h.lan:81");
        assert!(imported(list, None).unwrap().1.contains("left out"), "{list}");
    }
    assert_imports("old=10.9.9.9", "");
    assert_imports("x=10.9.9.9", "x ping://10.9.9.9");
    assert_imports("10.9.9.9", "10.9.9.9-ping ping://10.9.9.9");
    assert_imports("x=ping://10.9.9.9", "x ping://10.9.9.9");
    assert_imports("Name,IP,Site\nx,10.9.9.9,bakery", "x ping://10.9.9.9 in bakery");
}

#[test]
fn the_rest_of_a_page_neither_adds_nor_displaces_a_device() {
    for text in [
        "---\ntags: homelab, iplist\n---\ndate: today, soon",
        "- Purpose: blocking, DNS server, DHCP server\n- Purpose: sensors, fans, relay",
        "| Key | Value |\n|---|---|\n| Host | penny (Docker host) |\n| Image | nginx |",
        "| Name | Subnet | Gateway |\n|---|---|---|\n| Servers | 10.0.0.0/24 | 10.0.0.7 |",
        "| Name | IP |\n|---|---|\n| pool | 10.0.0.7 - .50 (static) |",
        "| Name | IP | Port |\n|---|---|---|\n| a | 0.0.0.0 (host) | 80 |\n| b | 10.0.0.x | 80 |",
    ] {
        assert_imports(&format!("{text}\n\n{TABLE}"), "nas ping://10.0.0.7");
    }
}

#[test]
fn settings_are_neither_names_nor_ports() {
    for (list, expected) in [
        ("Host,Interval\nh.lan,30", "h.lan-ping ping://h.lan"),
        ("|Server Name|Processors|\n|-|-|\n|acis|64|", "acis-ping ping://acis"),
        ("To edit, [click](http://h.lan/x) here\nVLAN 99\n* 10.0.0.1 - a", "a ping://10.0.0.1"),
        ("[dns]\nns.lan ansible_host=h.lan", "ns.lan ping://h.lan"),
        ("all:\n  hosts:\n    h.lan:", "h.lan ping://h.lan"),
        ("[ceph]\nmirage", "mirage-ping ping://mirage"),
        ("Serial,IP\nCN1,10.0.0.1", "CN1 ping://10.0.0.1"),
        ("Country,IP\nItaly,10.0.0.1", "Italy ping://10.0.0.1"),
        ("IP,Password,Note: old\n10.0.0.7,plum,x", "10.0.0.7-ping ping://10.0.0.7"),
        ("echo,10.0.0.1,tcp,7", "echo 10.0.0.1:7"),
        ("a,10.0.0.1,80,see [doc](http://x.lan/) first", "a 10.0.0.1:80"),
        ("Name|TCP|Address\na|78|[h.lan](https://h.lan)\nb|1|h\nc|2|h", "b h:1, c h:2"),
        ("door,10.0.0.1,RGBW,16", "door ping://10.0.0.1"),
        ("door,10.0.0.1,RGBW,80", "door 10.0.0.1:80"),
        ("- **URL:** 10.0.0.5:8080", "10.0.0.5-8080 10.0.0.5:8080"),
        ("url=10.0.0.5:8080", "url 10.0.0.5:8080"),
        ("devices:\n- {name: a, ip: 10.0.0.1}", "a ping://10.0.0.1"),
        ("[s]\n;old ansible_host=10.0.0.8\na ansible_host=10.0.0.1", "a ping://10.0.0.1"),
    ] {
        assert_imports(list, expected);
    }
    let ssh = imported("ServerAliveInterval 120\nHost h.lan\n  Port 2222", None).unwrap().0;
    assert!(ssh.contains("h.lan:2222") && !ssh.contains(','), "{ssh}");
    let lab = "Location,IP\nlab,10.0.0.1\nlab,10.0.0.2\nlab,10.0.0.3";
    assert!(!imported(lab, None).unwrap().0.contains("lab"));
}

#[test]
fn the_output_names_unused_addresses_but_no_repeated_host_or_password() {
    for (list, text, is_named) in [
        ("|IP|Name|\n|-|-|\n|10.0.0.1|a||10.0.0.2|b|", "10.0.0.2", true),
        ("| nodes | 10.0.0.1, 10.0.0.2 |", "10.0.0.2", true),
        ("IP,Hostname\n10.0.0.999,tv", "10.0.0.999", true),
        ("all:\n hosts:\n  a: {ansible_host: h, ansible_port: 2}", "ansible_port", true),
        ("[a]\nweb ansible_user=x\n[b]\nweb", "left out", false),
        ("a:\n hosts:\n  web:\n   ansible_user: x\nb:\n hosts:\n  web:", "left out", false),
        ("a=h:1\nb=h:2\n10.0.0.2:554:admin:plum", "plum", false),
    ] {
        let (_, output) = imported(list, None).expect(list);
        assert_eq!(output.contains(text), is_named, "{list}: {output}");
    }
}

#[test]
fn links_and_code_beside_a_table_are_no_targets() {
    for table in [TABLE, &TABLE.replace("Device | IP", "Thing | Where")] {
        for line in [
            "https://example.org/",
            "- [Manual](http://10.0.0.7/help)",
            "- Manual: in the drawer",
            "Docs: https://example.org/?a=b",
            "<img src=\"https://example.org/a.png\">",
            "setup.sh",
            "**System:** Debian 13",
            "After=network.target",
            "```\nimage: redis:7\nDB_HOST=10.0.0.9\ncurl http://localhost:8080\n```",
        ] {
            assert_imports(&format!("{table}{line}"), "nas ping://10.0.0.7");
        }
    }
    for line in ["web=http://h.lan", "- web: http://h.lan"] {
        assert_imports(&format!("{TABLE}{line}"), "web h.lan:80 script=http, nas ping://10.0.0.7");
    }
}

#[test]
fn a_list_of_links_gives_a_target_for_each() {
    assert_imports(
        "* [Living room](http://h.lan:81/)\n* [Attic](http://h.lan:82/)",
        "Living-room h.lan:81 script=http, Attic h.lan:82 script=http",
    );
}

#[test]
fn an_inventory_gives_every_host() {
    assert_imports(
        "[a]\nattic\ndhcp ansible_host=10.0.0.2 http_port=80\nh.lan ansible_port=2222\n\
         vm ansible_ssh_host=fd00::1 ansible_ssh_port='22'\n[b]\nvm\n[b:vars]\nproxy=i.lan:3128",
        "h.lan-2222 h.lan:2222, vm [fd00::1]:22, attic-ping ping://attic, dhcp ping://10.0.0.2",
    );
    assert_imports("[a]\nweb.example.org ansible_host=box", "web.example.org ping://box");
    assert_imports("[a]\ndb node=pve-1\n[b:children]\na", "db-ping ping://db");
    assert_imports(
        "all:\n hosts:\n  db: {ansible_host: 10.0.0.2}\n vars:\n  apps:\n  - {name: web, host: h, port: 81}",
        "web h:81, db ping://10.0.0.2",
    );
}

#[test]
fn a_name_is_a_plain_label_or_the_address() {
    for (list, name) in [
        ("Branch,IP\nNorth,10.0.0.7", "North"),
        ("VLAN,IP,Notes,Site\n10,10.0.0.7,old,North", "North"),
        ("Site,Description,IP\nNorth,nas,10.0.0.7", "nas"),
        ("Group,IP\nstorage,10.0.0.7", "10.0.0.7-ping"),
        ("IP,Site password,\n10.0.0.7,hunter2,old", "10.0.0.7-ping"),
        ("IP,Name\n10.0.0.7,[nas](docs/nas.md)", "nas"),
        ("- [Step 1](#step)\n- [nas](docs/nas.md): 10.0.0.7", "nas"),
        ("10.0.0.7 dev eth0 lladdr 02:00:00:00:00:07 REACHABLE", "10.0.0.7-ping"),
        ("? (10.0.0.7) at 02:00:00:00:00:07 [ether] on eth0", "10.0.0.7-ping"),
        ("10.0.0.7 dev dev.lan", "dev"),
        ("address 10.0.0.7", "10.0.0.7-ping"),
        ("[db]\n10.0.0.7 role=primary", "10.0.0.7-ping"),
        ("[db]\n10.0.0.7 = nas", "nas"),
        ("dhcp-host=set:lab,10.0.0.7,infinite", "10.0.0.7-ping"),
        ("nas IN A 10.0.0.7", "nas"),
        ("Name|IP\n<img src=a.png><b>nas</b>|<code>10.0.0.7</code>", "nas"),
        ("Hostname,IP\nworker-N,10.0.0.8-9\nnas,10.0.0.7", "nas"),
        ("Name,IP\npool,10.0.0.100 - 10.0.0.200\nnas,10.0.0.7 - 2nd port", "nas"),
        // Parentheses are part of a word or a cell, and otherwise a remark.
        ("Door(north),10.0.0.7", "Door-north"),
        ("10.0.0.7;Door (north)", "Door-north"),
        ("Door(north) 10.0.0.7", "Door-north"),
        ("Door - north,10.0.0.7", "Door-north"),
        ("10.0.0.7 nas (two disks)", "nas"),
        ("nas(10.0.0.7)", "nas"),
        // An account's name is a login only in front of a password.
        ("10.0.0.7,admin,hunter2", "10.0.0.7-ping"),
        ("10.0.0.7,admin,hunter2,enable2", "10.0.0.7-ping"),
        ("10.0.0.7 root hunter2", "10.0.0.7-ping"),
        ("10.0.0.7;ann;Password1", "10.0.0.7-ping"),
        ("nas,10.0.0.7,admin,hunter2", "nas"),
        ("10.0.0.7,admin", "admin"),
        ("10.0.0.7 cisco switch", "cisco"),
        ("10.0.0.7,admin desk,old", "admin-desk"),
        ("10.0.0.7 admin admin.lan", "admin"),
        // An ID is the last resort.
        ("ID,IP\nedge1,10.0.0.7", "edge1"),
        (r#"[{"ip": "10.0.0.7", "deviceId": "edge1"}]"#, "edge1"),
        (r#"[{"id": "edge1", "ip": "10.0.0.7", "description": "nas"}]"#, "nas"),
        (r#"[{"id": 7, "ip": "10.0.0.7"}]"#, "10.0.0.7-ping"),
        (r#"[{"id": "0123456789abcdef01234567", "ip": "10.0.0.7"}]"#, "10.0.0.7-ping"),
    ] {
        assert_imports(list, &format!("{name} ping://10.0.0.7"));
    }
    for list in [
        "define host {\n address 10.0.0.7\n}",
        "10.0.0.7 445 nas",
        "host nas { fixed-address 10.0.0.7; }",
        "hosts:\n  nas:\n    ip: 10.0.0.7",
    ] {
        assert!(imported(list, None).unwrap_err().contains("nas=10.0.0.7:"), "{list}");
    }
}

#[test]
fn a_login_in_front_of_a_port_is_no_name() {
    assert_imports("10.0.0.7,admin,hunter2,22", "10.0.0.7-22 10.0.0.7:22");
    assert_imports("10.0.0.7,admin,8080/tcp", "admin 10.0.0.7:8080");
}

#[test]
fn a_link_hides_neither_a_host_nor_a_port() {
    for (cells, expected) in [
        ("[10.0.0.7](http://10.0.0.7) | 81", "tv 10.0.0.7:81"),
        ("[h.lan](https://h.lan) | 81", "tv h.lan:81"),
        ("h.lan | [81](http://h.lan:81)<br/>[82](https://i.lan/2)", "tv h.lan:81, tv-82 h.lan:82"),
        ("[10.0.0.7](http://10.0.0.7:81) | 81", "tv 10.0.0.7:81 script=http"),
        ("[10.0.0.7](http://10.0.0.7:81) |", "tv 10.0.0.7:81 script=http"),
    ] {
        let list = format!("| Name | IP | Ports |\n|-|-|-|\n| tv | {cells} |");
        assert_imports(&list, expected);
        assert!(!imported(&list, None).unwrap().1.contains("ignored"), "{list}");
    }
}

#[test]
fn labels_behind_a_url_are_not_part_of_its_path() {
    for (line, target) in [
        ("https://h/;shop;outside", "shop=https://h"),
        ("https://h/a|shop", "shop=https://h/a"),
        ("https://h,shop", "shop=https://h"),
        ("https://h/a,Shop", "Shop=https://h/a"),
        ("h:22;shop", "shop=h:22"),
        ("https://h/a,b", "https://h/a,b"),
        ("https://h/a;id=1", "https://h/a;id=1"),
        ("https://h/?a;b", "https://h/?a;b"),
    ] {
        for list in [line, &format!("- targets:\n  - {line}")] {
            assert_eq!(targets_of(list), [target.parse().unwrap()], "{list}");
        }
    }
}

#[test]
fn a_name_that_repeats_the_host_is_not_reported_as_ignored() {
    let (_, output) = imported("hosts:\n  10.0.0.7:\n    ansible_user: ann", None).unwrap();
    assert!(!output.contains("ignored"), "{output}");
}

#[test]
fn a_label_that_was_taken_for_the_host_gets_a_command_instead_of_a_twin() {
    let list = "Server,Host,Port\nwiki,10.0.0.7,80\nnas,10.0.0.8,445";
    let (added, output) = add_to_sites(r#""wiki:80""#, list);
    assert_eq!(added, "nas");
    assert!(output.contains("set wiki-80 address=10.0.0.7:80"), "{output}");
}

#[test]
fn a_router_at_head_office_does_not_stand_for_that_of_a_shop() {
    let router = "Name,IP,Port,Site\nrouter,10.0.0.1,80,shop";
    let three = &format!("{router}\ntill,10.0.0.2,80,shop\nfax,10.0.0.3,80,shop");
    let portless = &format!("{router}\ntill,10.0.0.2,,shop\nfax,10.0.0.3,,shop");
    let pinned =
        |agent| format!(r#"{{"name": "router", "address": "10.0.0.1:80", "agents": ["{agent}"]}}"#);
    for (targets, list, expected) in [
        (&*pinned("local"), router, "shop-router"),
        (r#""router=10.0.0.1:80""#, three, "shop-router till fax"),
        // These targets are the shop's own, or come from an earlier import of the list.
        (&*pinned("a"), three, "till fax"),
        (r#""router=10.0.0.1:80", "till=10.0.0.2:80""#, three, "fax"),
        (r#""router=10.0.0.1:80""#, portless, "till fax"),
    ] {
        assert_eq!(add_to_sites(targets, list).0, expected, "{targets}: {list}");
    }
}

#[test]
fn a_private_address_of_a_misspelt_customer_is_left_out() {
    for (first, address, is_added) in [
        ("bakery", "10.0.0.2:80", false),
        ("bakery", "10.0.0.2", false),
        ("bakery", "http://till.lan/", false),
        ("bakery", "https://example.org/", true),
        ("bakery", "heartbeat:1d", true),
        ("florist", "10.0.0.2:80", true),
    ] {
        let list =
            format!("Customer,Name,Address\n{first},oven,10.0.0.1:80\nbakkery,till,{address}");
        let (added, output) = add_to_sites("", &list);
        assert_eq!(added, if is_added { "oven till" } else { "oven" }, "{list}");
        assert!(output.contains("till") && output.contains("bakkery"), "{output}");
    }
}

#[test]
fn a_site_that_is_no_group_is_the_managers() {
    for (rows, expected, local) in [
        ("till,10.0.0.2,80,shop\nnas,10.0.0.7,445,HQ\ntv,h.lan,,HQ", "till nas tv", "nas, tv"),
        ("gw,10.0.0.1,80,shop\ngw,10.0.0.1,80,HQ\nweb,example.org,80,HQ", "gw gw-80 web", "gw-80"),
        ("gw,10.0.0.1,80,HQ\ngw,10.0.0.1,80,shop\nfax,10.0.0.3,80,Shpo", "gw shop-gw", "gw"),
    ] {
        let (added, output) = add_to_sites("", &format!("Name,IP,Port,Site\n{rows}"));
        assert_eq!(added, expected);
        assert!(
            output.contains(&format!("agents=local, because their site is no group: {local};")),
            "{output}"
        );
    }
}

#[test]
fn websites_may_follow_a_spreadsheet() {
    for (line, count) in [
        ("shop https://example.org", 2),
        ("shop: https://example.org/?a=b", 2),
        ("https://example.org", 2),
        ("- [Manual](https://example.org/)", 1),
        ("setup.sh", 1),
    ] {
        assert_eq!(
            targets_of(&format!("Name,IP,Port\nnas,h,445\n\n{line}")).len(),
            count,
            "{line}"
        );
    }
}

#[test]
fn the_title_of_a_section_is_not_pinged() {
    for (row, count) in [
        ("Production,,", 1),
        ("DMZ,,", 1),
        ("printer,,", 2),
        ("Web01,,", 2),
        ("Printer,DHCP,", 2),
        ("Wiki,,80", 2),
    ] {
        assert_eq!(
            targets_of(&format!("Hostname,IP,Port\n{row}\nnas,10.0.0.7,445")).len(),
            count,
            "{row}"
        );
    }
}

#[test]
fn a_role_names_a_device_without_identifying_it() {
    let list = "IP,Port,Role\n10.0.0.7,80,web";
    for (targets, expected) in
        [("", "web"), (r#""10.0.0.7:80""#, ""), (r#""web=10.0.0.8:80""#, "web-80")]
    {
        assert_eq!(add_to_sites(targets, list).0, expected);
    }
    assert_imports("IP,Port,Role,Site\n10.0.0.7,80,web,North", "North 10.0.0.7:80");
}

#[test]
fn the_suggested_headings_settle_a_guess() {
    for (header, rows, guessed) in [
        (
            "Hostname,MgmtIP,VLAN",
            "nas,10.0.0.7,20",
            "names in column 1, addresses in column 2, ports in column 3",
        ),
        ("", "nas  10.0.0.7  20", "ports in column 3"),
        ("", "nas\th.lan\t20", "ports in column 3"),
        ("", "| nas | 10.0.0.7 | old | 80 |", "ports in column 4"),
        ("", "10.0.0.7;nas;plum", "addresses in column 1, names in column 2"),
        ("Name;Where;Port", "nas;10.0.0.7;80", "addresses in column \"Where\""),
        ("IP,Port,Role", "10.0.0.7,80,web", "names in column \"Role\""),
    ] {
        let (targets, output) = imported(&format!("{header}\n{rows}"), None).unwrap();
        assert!(output.contains(guessed) && !output.contains("plum"), "{output}");
        let advice: Vec<&str> = output.lines().filter(|line| line.contains(" these")).collect();
        assert_eq!(advice.len(), 1 + usize::from(guessed.contains("ports")), "{output}");
        for line in advice {
            let separator = if rows.contains('\t') { "\t" } else { "," };
            let header = line.split_once(": ").unwrap().1.replace(',', separator);
            let (settled, output) = imported(&format!("{header}\n{rows}"), None).unwrap();
            assert!(!output.contains("guessed"), "{output}");
            if line.contains("not ports") {
                assert!(settled.starts_with("nas ping://"), "{settled}");
            } else {
                assert_eq!(settled, targets);
            }
        }
    }
}

#[test]
fn a_dry_run_shows_every_target_and_writes_nothing() {
    let mut list = "shop=https://me:plum@h/plum?key=plum\n".to_string();
    list.extend((1..=30).map(|number| format!("t{number}=h:{number}\n")));
    let (_, output) = imported(&list, None).unwrap();
    assert!(output.contains("t19   h:19\n  and 11 more"), "{output}");

    let dir = tempfile::tempdir().unwrap();
    let group = "shop".parse().unwrap();
    let (outcome, _) =
        dry_run(&dir.path().join("fleet.json"), &|fleet| add_list(fleet, &list, Some(&group)))
            .unwrap();
    let output = outcome.to_string();
    assert!(
        output.contains("shop  https://…@h:443/…") && output.contains("t30   h:30  group=shop"),
        "{output}"
    );
    assert!(!output.contains("plum"), "{output}");
    assert_eq!(dir.path().read_dir().unwrap().count(), 0);
}

#[test]
fn a_dry_run_advises_options_instead_of_commands() {
    let text = br#"{"local": true, "agents": [{"name": "pi", "dials_in": true}],
        "groups": [{"name": "bakery", "agents": ["pi"]}], "targets": []}"#;
    let mut fleet = parse_fleet(text, KeyRule::Waived).unwrap();
    let mut outcome = add_list(&mut fleet, "till=h:1", None).unwrap();
    assert!(outcome.to_string().contains("set till group=bakery"), "{outcome}");
    outcome.is_dry_run = true;
    outcome.describe_new_targets(&fleet, &Default::default());
    let output = outcome.to_string();
    assert!(output.contains("--group bakery") && !output.contains("set till"), "{output}");
}

fn one_of<'t>(dice: &mut SeededRng, texts: &[&'t str]) -> &'t str {
    texts[dice.below(texts.len() as u64) as usize]
}

fn targets_of(list: &str) -> Vec<FleetTarget> {
    let mut fleet = Fleet::default();
    // A list that is mostly unreadable is refused as a whole, but its rows still have their targets.
    let _ = add_list(&mut fleet, list, None);
    fleet.targets
}

#[test]
fn an_appended_line_changes_no_earlier_target() {
    let forms: [(&str, &[&str]); 6] = [
        ("", &["NAME=HOST", "NAME=HOST:PORT", "HOST NAME", "NAME HOST PORT", "NAME,HOST,PORT"]),
        ("[all]\n", &["NAME ansible_host=HOST", "NAME ansible_host=HOST ansible_port=PORT"]),
        ("Name,IP,Port,Notes\n", &["NAME,HOST,PORT,\"a\nb\"", "NAME,HOST,,", "NAME,DHCP,PORT,"]),
        ("Site;URL\n", &["NAME;https://HOST/", "NAME;HOST", "NAME;HOST:PORT"]),
        ("Host\tType\tName\n", &["HOST\tssh\tNAME", "HOST\t\tNAME", "HOST\tping\tNAME"]),
        ("| Device | Address |\n|-|-|\n", &["| NAME | HOST |", "| [NAME](a.md) | HOST:PORT |"]),
    ];
    let others = [
        "# port 80",
        "# a 19\" rack",
        "# \"old",
        "#10.0.0.99:22",
        "\nhttps://example.org/",
        "- [Manual](https://example.org/a)",
    ];
    let mut compared = 0;
    let seeds = crate::sim::runs(300);
    for seed in 0..seeds {
        let mut dice = SeededRng::new(seed);
        let (header, rows) = forms[seed as usize % forms.len()];
        let mut list = header.to_string();
        let mut earlier = Vec::new();
        for number in 1..=8 {
            let lines = if number > 1 && dice.once_in(3) { &others[..] } else { rows };
            list += &one_of(&mut dice, lines)
                .replace("NAME", "box%")
                .replace("HOST", one_of(&mut dice, &["10.0.0.%", "h%.example.org"]))
                .replace("PORT", one_of(&mut dice, &["22", "13", "8080", "44x", "53/udp"]))
                .replace('%', &number.to_string());
            list.push('\n');
            let targets = targets_of(&list);
            assert!(earlier.iter().all(|target| targets.contains(target)), "seed {seed}:\n{list}");
            compared += earlier.len();
            earlier = targets;
        }
    }
    assert!(compared > 10 * seeds as usize, "{compared}");
}

/// Returns a home and a second site, which both have a printer at the same address.
fn two_houses() -> Fleet {
    let text = r#"{"local": true, "agents": [{"name": "pi", "dials_in": true}],
        "groups": [{"name": "home", "agents": ["local"]}, {"name": "mum", "agents": ["pi"]}],
        "targets": ["printer ping://192.168.1.21",
            {"name": "mum-printer", "address": "ping://192.168.1.21", "group": "mum"}]}"#;
    parse_fleet(text.as_bytes(), KeyRule::Waived).unwrap()
}

#[test]
fn only_a_list_without_a_group_gets_the_advice_to_name_one() {
    for group in [None, Some("mum".parse().unwrap())] {
        let scan = "Nmap scan report for laser.fritz.box (192.168.1.21)";
        let outcome = add_list(&mut two_houses(), scan, group.as_ref()).unwrap().to_string();
        assert!(outcome.contains("already present: laser.fritz.box (as "), "{outcome}");
        assert_eq!(outcome.contains("--group SITE"), group.is_none(), "{outcome}");
    }
}

#[test]
fn a_typed_copy_of_a_device_at_home_says_how_to_move_the_original() {
    for (typed, group, is_copy) in [
        ("printer=192.168.1.21", "home", true),
        ("laser=192.168.1.21", "family", true),
        ("printer=192.168.1.22", "home", false),
        ("laser=192.168.1.21", "mum", false),
    ] {
        let outcome = add_typed(&mut two_houses(), &[typed.into()], Some(&group.parse().unwrap()));
        let outcome = outcome.unwrap().to_string();
        assert!(outcome.starts_with("1 added"), "{outcome}");
        assert_eq!(outcome.contains("without a group: printer;"), is_copy, "{outcome}");
        assert_eq!(outcome.contains(&format!("set NAME group={group}")), is_copy, "{outcome}");
    }
}
