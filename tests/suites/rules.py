"""rules.py: runs `promtool test rules` on the shipped rules.

The manager's decisions are the input here; pagers.py has a real manager. Each scenario changes some series of a healthy
fleet, and lists all the alerts that fire after 20 minutes. Every rule must fire in some scenario, and none may fire for
the healthy fleet.
"""
import json, os, re, subprocess, sys, tempfile

RULES = os.path.abspath("docs/integrations/alerts.yml")
TARGET, AGENT = 'target="db",group="shop"', 'agent="attic"'
# The labels of each problem.
PROBLEMS = {
    **dict.fromkeys(["TargetDown", "TargetUnsteady", "TargetSlow", "TargetUnmeasured", "CertificateDue"], TARGET),
    **dict.fromkeys(["SiteDown", "SiteUnsteady", "LineDegraded", "LinePoor", "LineOnBackup"], AGENT),
    **dict.fromkeys(["AgentCannotStore", "AgentConfigNotTaken", "AgentTrouble"], AGENT),
    "SiteLostTarget": 'target="db",agent="attic"',
}
SEVERITIES = {"c": "critical", "w": "warning", "i": "info"}

# The other series by a short name. All are 0 in a healthy fleet, except those in HEALTHY.
SERIES = {
    **{name: f'tcpmon_agent_{name}{{instance="m",{AGENT}}}' for name in ["connected", "muted", "config_pending", "skipped_probes_total"]},
    **{name: f'tcpmon_{name}{{instance="m",export="influx"}}' for name in [
        "export_failing", "export_missed_records_total", "export_refused_results_total"]},
    **{name: f'tcpmon_{name}{{instance="m"}}' for name in ["fleet_file_rejected", "history_missing_records_total"]},
    "alert_failing": 'tcpmon_alert_failing{instance="m",receiver="ops"}',
    "build": 'tcpmon_build_info{instance="m",program="tcpmon-manager",version="0.9.0"}',
    "started": 'tcpmon_problem{instance="m",problem="ManagerStarting"}',
    "manager": 'up{job="tcpmon-manager",instance="m"}',
    "prober": 'up{job="tcpmon-agent",instance="a"}',
}
# Values for 20 minutes, at four scrapes a minute.
ON, OFF = "1x80", "0x80"
LATER, EARLIER = "0x40 1x39", "1x40 0x39"
HEALTHY = {"connected": ON, "build": ON, "manager": ON, "prober": ON}


def last(scrapes):
    return f"0x{80 - scrapes} 1x{scrapes - 1}"


# A problem's values are a letter for each scrape: c, w or i announced with that severity, h only held, . no series.
SCENARIOS = [
    ({}, ""),
    *(({name: "w" * 81}, name) for name in PROBLEMS if name != "SiteDown"),
    *(({name: "h" * 81}, "") for name in PROBLEMS),
    *(({name: "w" * 40 + "h" * 41}, name) for name in PROBLEMS if name != "SiteDown"),
    *(({name: "w" * 40 + "h" * 40 + "."}, "") for name in PROBLEMS),
    ({"SiteDown": "c" * 81}, "AgentUplinkDown"),
    ({"SiteDown": "c" * 81, "connected": OFF}, "AgentAway"),
    ({"SiteDown": "c" * 81, "connected": EARLIER}, "AgentUplinkDown"),
    ({"SiteDown": "c" * 81, "connected": LATER}, "AgentAway"),
    ({"SiteDown": "c" * 81, "connected": "0 1 " * 41}, "AgentAway"),
    ({"SiteDown": "c" * 40 + "h" * 41, "connected": OFF}, "AgentAway"),
    # Only the manager decides.
    ({"connected": OFF}, ""),
    ({"config_pending": ON}, "AgentConfigNotTaken"),
    ({"config_pending": last(16)}, ""),
    ({"config_pending": ON, "connected": OFF}, ""),
    ({"config_pending": ON, "muted": ON}, ""),
    ({"config_pending": ON, "muted": LATER}, "AgentConfigNotTaken"),
    ({"config_pending": ON, "AgentConfigNotTaken": "w" * 81}, "AgentConfigNotTaken"),
    ({"skipped_probes_total": "0+15x80"}, "ProbesSkipped"),
    ({"skipped_probes_total": "0+1x80"}, ""),
    ({"skipped_probes_total": "0+15x80", "muted": ON}, ""),
    ({"skipped_probes_total": "0+15x80", "muted": last(16)}, "ProbesSkipped"),
    ({"fleet_file_rejected": ON}, "FleetFileRejected"),
    ({"fleet_file_rejected": last(16)}, ""),
    ({"alert_failing": ON}, "ReceiverFailing"),
    ({"alert_failing": last(16)}, ""),
    ({"export_failing": ON}, "ExportFailing"),
    ({"export_failing": last(16)}, ""),
    ({"export_missed_records_total": LATER}, "ResultsLost"),
    ({"export_refused_results_total": LATER}, "ResultsLost"),
    ({"export_missed_records_total": ON}, ""),
    ({"manager": OFF}, "ManagerGone"),
    ({"manager": "1x78 0x1"}, ""),
    ({"prober": OFF}, "AgentGone"),
    ({"prober": "1x78 0x1"}, ""),
    ({"history_missing_records_total": ON}, "HistoryHasHoles"),
]

# The severities of the alerts that a problem causes. There are two more letters: - the manager doesn't answer, and
# s it is starting, and has no problems yet.
EPISODES = [
    ("TargetDown", "cc", ""),
    ("TargetDown", "ccc", "c"),
    ("TargetDown", "www", "w"),
    ("TargetDown", "cchhh", ""),
    ("TargetDown", "cc.cc.cc", ""),
    ("TargetDown", "ccc.ccc", "cc"),
    ("TargetDown", "ccchhhhccc", "c"),
    ("LinePoor", "iii", "i"),
    ("SiteDown", "c", ""),
    ("SiteDown", "cc", "c"),
    # A warning that becomes urgent pages, but nothing is opened for the reverse.
    ("SiteDown", "wwwccc", "wc"),
    ("SiteLostTarget", "wwwcccwwwccc", "wc"),
    ("SiteLostTarget", "cccwwwccc", "c"),
    # The warning stays open during an outage of its site, so the recovery opens nothing.
    ("SiteUnsteady", "wwwhhhhhhwww", "w"),
    # A restart of the manager changes nothing, even between two scrapes.
    *((name, scrapes, "c") for name in ["TargetDown", "SiteDown"] for scrapes in ["ccc--sccc", "cccsccc", "c--c", "ccc--hhhhhhhhhccc"]),
    ("TargetDown", "www" + "-" * 40 + "swww", "w"),
]

# The names that a target has in turn, in upper case if it is healthy, and the name in its alert at the end of each.
RENAMES = [("TargetDown", "abc", "aaa"), ("TargetDown", "aba", "aaa"), ("TargetDown", "abB", "aa-"), ("TargetDown", "Abc", "-bb")]
RENAMES += [(name, "ab", "aa") for name, labels in PROBLEMS.items() if "target" in labels]

# A program and its version, whether it exports tcpmon_problem, and whether it is too old.
VERSIONS = [
    ("tcpmon-manager", "0.3.0", False, True),
    ("tcpmon-manager", "0.8.0", False, True),
    ("tcpmon-manager", "0.8.1", True, False),
    ("tcpmon-manager", "0.10.0", True, False),
    ("tcpmon-manager", "1.0.0", True, False),
    ("tcpmon-agent", "0.7.0", False, False),
]


def series_of(name, scrapes, marks):
    """Returns a series that has a value in those scrapes whose letter is in `marks`, and doesn't exist in the others."""
    return {"series": name, "values": " ".join(str(marks.get(letter, "stale")) for letter in scrapes)}


def problem_series(name, scrapes, labels=None):
    start = f'tcpmon_problem{{instance="m",problem="{name}",{labels or PROBLEMS[name]}'
    announced = [series_of(f'{start},severity="{severity}"}}', scrapes, {letter: 1}) for letter, severity in SEVERITIES.items()]
    return [*announced, series_of(start + "}", scrapes, {"h": 0})]


def manager_series(scrapes):
    running = set(scrapes) - {"-"}
    return [
        series_of(SERIES["manager"], scrapes, {"-": 0, **dict.fromkeys(running, 1)}),
        series_of(SERIES["build"], scrapes, dict.fromkeys(running, 1)),
        series_of(SERIES["started"], scrapes, dict.fromkeys(running - {"s"}, 0)),
        series_of(SERIES["started"].replace("}", ',severity="info"}'), scrapes, {"s": 1}),
    ]


def result(expression, at, values):
    return {"expr": expression, "eval_time": at, "exp_samples": [{"labels": labels, "value": value} for labels, value in values.items()]}


def new_test(name, series, checks):
    return {"name": name, "interval": "15s", "input_series": series, "promql_expr_test": checks}


def scenario(changes, expected, at="20m"):
    assert set(changes) <= {*SERIES, *PROBLEMS}, changes
    values = {**HEALTHY, **changes}
    series = [{"series": series, "values": values.get(name, OFF)} for name, series in SERIES.items()]
    for name in set(changes) & set(PROBLEMS):
        series += problem_series(name, changes[name])
    firing = {f'{{alertname="Tcpmon{name}"}}': 1 for name in expected.split()}
    return new_test(str(changes), series, [result('count by (alertname) (ALERTS{alertstate="firing"})', at, firing)])


def manager_gone(changes, expected):
    """After a scenario, the manager doesn't answer for 20 minutes. No alert may end, or begin again."""
    test = scenario(changes, expected + " ManagerGone", "39m")
    test["name"] += ", and then the manager is gone"
    for series in test["input_series"]:
        series["values"] += {SERIES["manager"]: " 0x79", SERIES["prober"]: " 1x79"}.get(series["series"], " stale")
    gaps = 'count_over_time(ALERTS{alertstate="firing",alertname!="TcpmonManagerGone"}[1185s]) < 79'
    test["promql_expr_test"].append(result(gaps, "39m", {}))
    return test


def episodes(name, scrapes, severities):
    """Counts how often an alert starts, and checks that it has exactly the labels of its problem."""
    padded = f"..{scrapes}......"
    end = f"{15 * (len(padded) - 1)}s"
    fires = 'ALERTS{alertstate="firing",alertname!="TcpmonManagerGone"}'
    began = f"sum without (alertname, alertstate) (count_over_time(({fires} unless {fires} offset 15s)[{end}:15s]))"
    counts = {f'{{instance="m",{PROBLEMS[name]},severity="{SEVERITIES[letter]}"}}': severities.count(letter) for letter in severities}
    checks = [result(began, end, counts), result("ALERTS", end, {})]
    return new_test(f"{name} {scrapes}", problem_series(name, padded) + manager_series(padded), checks)


def regrouped():
    """A target moves to another group during an outage, and its alert keeps the first group."""
    series = problem_series("TargetDown", "c" * 40 + ".") + problem_series("TargetDown", "." * 40 + "c" * 41, 'target="db",group="new"')
    return new_test("regrouped", series, [result("count by (group) (ALERTS)", at, {'{group="shop"}': 1}) for at in ["12m", "20m"]])


def renamed(problem, names, expected):
    """Each name lasts for 12 minutes, in which the problem is silenced for a while, and the manager restarts."""
    period = "c" * 12 + "h" * 16 + "----s" + "c" * 15
    series = manager_series(period * len(names))
    for name in set(names.lower()):
        scrapes = "".join(period if current == name else "." * len(period) for current in names)
        series += problem_series(problem, scrapes, PROBLEMS[problem].replace('"db"', f'"{name}"'))
        for was in set(names.lower()) - {name}:
            has_link = [current.lower() == name and was in names[:index].lower() for index, current in enumerate(names)]
            scrapes = "".join(period if is_so else "." * len(period) for is_so in has_link)
            series.append(series_of(f'tcpmon_target_renamed{{instance="m",target="{name}",was="{was}"}}', scrapes, dict.fromkeys("chs", 1)))
    checks = []
    for index, name in enumerate(expected):
        firing = {f'{{target="{name}"}}': 1} if name != "-" else {}
        checks.append(result('count by (target) (ALERTS{alertstate="firing"})', f"{720 * index + 700}s", firing))
    # No other alert has fired in between.
    fired = 'count(count by (target) (count_over_time(ALERTS{target!=""}[1h])))'
    checks.append(result(fired, f"{720 * len(names) - 20}s", {"{}": len(set(expected) - {"-"})}))
    return new_test(f"{problem} as {names}", series, checks)


def version(program, number, has_metric, is_too_old):
    series = [{"series": f'tcpmon_build_info{{instance="m",program="{program}",version="{number}"}}', "values": ON}]
    if has_metric:
        series.append({"series": SERIES["started"], "values": OFF})
    firing = {'{alertname="TcpmonManagerTooOld",severity="critical"}': 1} if is_too_old else {}
    return new_test(f"{program} {number}", series, [result('count by (alertname, severity) (ALERTS{alertstate="firing"})', "20m", firing)])


with open(RULES) as file:
    shipped = set(re.findall(r"- alert: Tcpmon(\w+)", file.read()))
if untested := shipped - {name for _, expected in SCENARIOS for name in expected.split()} - {"ManagerTooOld"}:
    sys.exit(f"rules: no scenario for {', '.join(sorted(untested))}")

tests = [scenario(*row) for row in SCENARIOS] + [episodes(*row) for row in EPISODES] + [regrouped()] + [renamed(*row) for row in RENAMES]
tests += [version(*row) for row in VERSIONS]
# One scenario for each rule about a lasting problem that the manager reports.
lasting = {name: changes for changes, name in reversed(SCENARIOS) if name not in ("", "ManagerGone", "AgentGone", "ResultsLost")}
tests += [manager_gone(changes, name) for name, changes in lasting.items()]
failed = 0
with tempfile.TemporaryDirectory() as directory:
    # One file for each test, because promtool does not say which test of a file has failed.
    for test in tests:
        with open(f"{directory}/test.yml", "w") as file:
            json.dump({"rule_files": [RULES], "evaluation_interval": "15s", "tests": [test]}, file)
        done = subprocess.run(["promtool", "test", "rules", file.name], capture_output=True, text=True)
        if done.returncode:
            print(f"FAILED: {test['name']}\n{done.stdout}{done.stderr}")
            failed += 1
print(f"rules: {len(shipped)} rules, {len(tests)} tests, {failed} failed")
sys.exit(bool(failed))
