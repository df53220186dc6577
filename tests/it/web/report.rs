//! Tests the report in all formats, from the command and from `/report`, and who may see it.

use std::fs;

use super::{decided, restrict, serve, site};
use crate::support::{Site, Stream, get, get_with, run, until};

const OWNER: (&str, &str) = ("Authorization", "Bearer 0123456789abcdef");
const CUSTOMER: (&str, &str) = ("Authorization", "Bearer fedcba9876543210");

fn write_token(site: &Site, file: &str, (_, header): (&str, &str)) -> String {
    let path = site.path(file);
    fs::write(&path, header.trim_start_matches("Bearer ")).unwrap();
    restrict(&path);
    path.to_str().unwrap().to_string()
}

#[test]
fn a_live_page_ends_when_its_token_is_replaced() {
    let (site, _agent) = site("");
    let token = write_token(&site, "token", OWNER);
    let (_manager, http) = serve(&site, &["--http-token-file", &token]);
    let mut page = Stream::open_with(http, "/?live", &[OWNER]);
    page.event("t0");
    write_token(&site, "token", CUSTOMER);
    until("the old token is refused", || {
        (get_with(http, "/", &[OWNER]).status == 401).then_some(())
    });
    page.ends_within(30);
}

#[test]
fn a_groups_token_gets_its_own_report_and_the_public_gets_none() {
    let (site, _agent) = site(
        r#","zone":"<+09>-9","page":{"title":"Northwind","note":"Call 555"},
        "groups":[{"name":"shop","title":"Shop <&> Co","zone":"<-03>3","token_file":"shop.token"}],
        "maintenance":[{"targets":["*"],"weekly":"Mon-Sun 00:00-24:00","comment":"confidential"}]"#,
    );
    write_token(&site, "shop.token", CUSTOMER);
    let token = write_token(&site, "token", OWNER);
    let (_manager, http) = serve(&site, &["--http-token-file", &token, "--http-public"]);
    until("the outage is stored", || {
        let body = get_with(http, "/report?since=1h&format=json", &[OWNER]).body;
        body.contains(r#""outages":[{"target":"t1""#).then_some(())
    });

    let whole = get_with(http, "/report?since=1h", &[OWNER]);
    whole.status(200).has("<h1>Northwind</h1>").has("UTC+09").has("t1").has("confidential");
    get_with(http, "/", &[CUSTOMER]).has("<small>Northwind · Call 555</small>");
    get_with(http, "/report?since=1h", &[CUSTOMER])
        .has("<p>From Northwind</p><p>Call 555</p>")
        .has("<h1>Shop &lt;&amp;&gt; Co</h1>")
        .has("UTC-03");
    for format in ["html", "text", "json", "csv", "csv&outages=true"] {
        let path = format!("/report?since=1h&format={format}");
        get(http, &path).status(401);
        let answer = get_with(http, &path, &[CUSTOMER]);
        answer.status(200);
        assert_eq!(answer.body.contains("t0"), !format.contains("outages"), "{}", answer.body);
        for hidden in ["t1", "attic", "confidential", "127."] {
            assert!(!answer.body.contains(hidden), "{format} has {hidden}: {}", answer.body);
        }
    }

    // The command and both tokens give the same document, apart from its links and its date.
    let main =
        |page: &str| page[page.find("<main>").unwrap()..page.find("Created").unwrap()].to_string();
    let args = ["report", "group:shop", "--month", "2024-02", "--format", "html"];
    let printed = main(&run(&mut site.reading_command(&args)).stdout);
    for token in [OWNER, CUSTOMER] {
        let page = get_with(http, "/report?month=2024-02&target=group:shop", &[token]);
        assert_eq!(main(&page.body), printed);
    }
    get_with(http, "/report?since=1h&target=group:shop", &[OWNER]).has("t0").lacks("confidential");
    let unknown = get_with(http, "/report?target=none", &[CUSTOMER]);
    unknown.status(403);
    for target in ["t1", "agent:attic", "agent:none"] {
        let answer = get_with(http, &format!("/report?target={target}"), &[CUSTOMER]);
        assert_eq!((answer.status, &answer.body), (403, &unknown.body));
    }
    get_with(http, "/report?since=1h&target=agent:attic", &[OWNER])
        .has("<h1>attic</h1>")
        .lacks(">t1");
    get_with(http, "/report?target=agent:none", &[OWNER]).status(404);
    get_with(http, "/api/v1/outages?target=agent:attic", &[OWNER]).status(400);
    for bad in ["month=13", "month=last&since=1h", "format=pdf", "unobserved=up", "outages=true"] {
        get_with(http, &format!("/report?{bad}"), &[OWNER]).status(400);
    }
}

#[test]
fn the_command_and_the_page_report_the_same_local_month() {
    let (site, _agent) = site(r#","zone":"<+09>-9""#);
    let (_manager, http) = serve(&site, &[]);
    decided(http);

    let report = |args: &[&str]| run(&mut site.reading_command(&[&["report"], args].concat()));

    // 2024-02-01 00:00 and 2024-03-01 00:00, nine hours ahead of UTC.
    let february = r#"{"since":1706713200000,"until":1709218800000,"#;
    let printed = report(&["--month", "2024-02", "--json"]);
    printed.code(0).stdout_has(february);
    assert_eq!(get(http, "/report?month=2024-02&format=json").body, printed.stdout);
    assert_eq!(get(http, "/api/v1/report?month=2024-02").body, printed.stdout);
    report(&["--since", "2024-02-01", "--until", "2024-03-01", "--json"]).stdout_has(february);
    report(&["--month", "2024-02", "--zone", "UTC", "--json"]).stdout_has("1706745600000");
    // Times in API queries are in UTC.
    get(http, "/api/v1/report?since=2024-02-01&until=2024-03-01").has("1706745600000");

    for (args, problem) in [
        (&["--month", "last", "--since", "1h"][..], "--month can't be combined"),
        (&["--json", "--format", "csv"], "--json can't be combined"),
        (&["--outages"], "--outages needs --format csv"),
        (&["--month", "9999-01"], "a month that has begun"),
        (&["--zone", "Nowhere/Land"], "check the name"),
    ] {
        report(args).code(2).stderr_has(problem);
    }
}
