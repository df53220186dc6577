"""rules.py: runs `promtool test rules` on the shipped rules.

Each scenario changes some series of a healthy fleet, and lists all the alerts that fire after 20 minutes. Every rule
must fire in some scenario, and none may fire for the healthy fleet.
"""
import json, os, re, subprocess, sys, tempfile

RULES = os.path.abspath("docs/integrations/alerts.yml")
TARGET, AGENT = 'instance="m",target="db"', 'instance="m",agent="attic"'
STATES = ["up", "slow", "down", "unreachable", "stale", "unknown"]

# The series by a short name. All are 0 in a healthy fleet, except those in HEALTHY.
SERIES = {
    **{state: f'tcpmon_target_state{{{TARGET},state="{state}"}}' for state in STATES},
    **{name: f"tcpmon_target_{name}{{{TARGET}}}" for name in ["flapping", "muted", "paused", "cut_off", "cert_due"]},
    "answers": f"tcpmon_target_up{{{TARGET}}}",
    "reached": f'tcpmon_probe_up{{{TARGET},agent="attic"}}',
    "waiting": f"tcpmon_heartbeat_waiting{{{TARGET}}}",
    **{name: f"tcpmon_agent_{name}{{{AGENT}}}" for name in [
        "connected", "alert_held", "uplink_down", "spool_trouble", "config_pending", "config_rejected", "skipped_probes_total"]},
    "site_muted": f"tcpmon_agent_muted{{{AGENT}}}",
    "degraded": f'tcpmon_line_alert{{{AGENT},grade="severe"}}',
    "poor": f'tcpmon_line_alert{{{AGENT},grade="mild"}}',
    "symptom": f'tcpmon_line_state{{{AGENT},state="degraded"}}',
    "backup": f"tcpmon_line_backup{{{AGENT}}}",
    **{name: f'tcpmon_{name}{{instance="m",export="influx"}}' for name in [
        "export_failing", "export_missed_records_total", "export_refused_results_total"]},
    **{name: f'tcpmon_{name}{{instance="m"}}' for name in ["fleet_file_rejected", "history_missing_records_total"]},
    "alert_failing": 'tcpmon_alert_failing{instance="m",receiver="ops"}',
    "manager": 'up{job="tcpmon-manager",instance="m"}',
    "prober": 'up{job="tcpmon-agent",instance="a"}',
}
# Values for 20 minutes, at four scrapes a minute.
ON, OFF = "1x80", "0x80"
LATER, EARLIER = "0x40 1x39", "1x40 0x39"
HEALTHY = {"up": ON, "answers": ON, "reached": ON, "connected": ON, "manager": ON, "prober": ON}


def last(scrapes):
    return f"0x{80 - scrapes} 1x{scrapes - 1}"


SCENARIOS = [
    ({}, ""),
    ({"down": ON}, "TargetDown"),
    ({"down": last(1)}, ""),
    ({"flapping": ON}, "TargetDown"),
    ({"unreachable": ON}, ""),
    ({"down": ON, "muted": ON}, ""),
    ({"down": ON, "muted": EARLIER}, "TargetDown"),
    # An outage that is acknowledged, or whose agent goes away, lasts until the target is up or paused.
    ({"down": ON, "muted": LATER}, "TargetDown"),
    ({"down": EARLIER, "stale": LATER, "muted": LATER}, "TargetDown"),
    ({"down": EARLIER, "unreachable": LATER}, "TargetDown"),
    ({"down": EARLIER, "muted": "0x20 1x59"}, ""),
    ({"down": EARLIER, "unknown": LATER, "muted": LATER, "paused": LATER}, ""),
    ({"slow": ON}, "TargetSlow"),
    ({"slow": last(16)}, ""),
    ({"slow": ON, "muted": ON}, ""),
    ({"unknown": ON}, "TargetUnmeasured"),
    ({"stale": ON}, "TargetUnmeasured"),
    ({"unknown": ON, "waiting": ON}, ""),
    ({"stale": ON, "muted": ON}, ""),
    ({"cert_due": ON}, "CertificateDue"),
    ({"cert_due": ON, "muted": ON}, ""),
    ({"connected": OFF, "stale": ON, "cut_off": ON}, "AgentAway"),
    ({"connected": "1x76 0x3"}, ""),
    ({"connected": OFF, "site_muted": ON}, ""),
    ({"connected": OFF, "site_muted": LATER}, "AgentAway"),
    ({"connected": OFF, "alert_held": ON}, ""),
    ({"connected": OFF, "alert_held": EARLIER}, "AgentAway"),
    ({"uplink_down": ON, "unknown": ON, "cut_off": ON}, "AgentUplinkDown"),
    ({"uplink_down": last(1)}, ""),
    ({"uplink_down": ON, "site_muted": ON}, ""),
    ({"uplink_down": ON, "site_muted": LATER}, "AgentUplinkDown"),
    ({"uplink_down": ON, "alert_held": ON}, ""),
    ({"connected": "1x9 0x3 1x19 0x3 1x42"}, "SiteUnsteady"),
    ({"reached": EARLIER}, "SiteLostTarget"),
    ({"reached": "1x74 0x5"}, ""),
    ({"reached": OFF}, ""),
    ({"reached": "1x9 0x59 1x10"}, ""),
    ({"reached": EARLIER, "answers": EARLIER, "down": LATER}, "TargetDown"),
    ({"reached": EARLIER, "uplink_down": LATER}, "AgentUplinkDown"),
    ({"reached": EARLIER, "muted": ON}, ""),
    ({"reached": EARLIER, "site_muted": ON}, ""),
    ({"reached": EARLIER, "muted": last(16)}, "SiteLostTarget"),
    ({"reached": EARLIER, "muted": last(16), "paused": last(16)}, ""),
    ({"reached": "1x9 0x30 stale", "connected": EARLIER}, "SiteLostTarget AgentAway"),
    ({"reached": "1x9 stale _x49 0x20", "connected": "1x9 0x49 1x20"}, "SiteLostTarget"),
    ({"poor": ON}, "LinePoor"),
    ({"poor": ON, "site_muted": ON}, ""),
    ({"symptom": ON}, ""),
    ({"degraded": ON}, "LineDegraded"),
    ({"symptom": ON, "degraded": "_", "poor": "_"}, "LineDegraded"),
    ({"degraded": ON, "site_muted": ON}, ""),
    ({"degraded": ON, "site_muted": LATER}, "LineDegraded"),
    ({"degraded": EARLIER, "site_muted": "0x20 1x59"}, ""),
    ({"backup": ON, "site_muted": LATER}, "LineOnBackup"),
    ({"spool_trouble": ON, "site_muted": LATER}, "AgentCannotStore"),
    ({"config_rejected": ON, "site_muted": LATER}, "AgentConfigNotTaken"),
    ({"skipped_probes_total": "0+15x80", "site_muted": last(16)}, "ProbesSkipped"),
    ({"slow": ON, "muted": LATER}, "TargetSlow"),
    ({"stale": ON, "muted": last(16)}, "TargetUnmeasured"),
    ({"stale": ON, "muted": last(16), "paused": last(16)}, ""),
    ({"cert_due": ON, "muted": LATER}, "CertificateDue"),
    ({"backup": ON}, "LineOnBackup"),
    ({"backup": ON, "site_muted": ON}, ""),
    ({"spool_trouble": ON}, "AgentCannotStore"),
    ({"spool_trouble": ON, "site_muted": ON}, ""),
    ({"config_rejected": ON}, "AgentConfigNotTaken"),
    ({"config_pending": ON}, "AgentConfigNotTaken"),
    ({"config_pending": ON, "connected": OFF}, "AgentAway"),
    ({"config_rejected": ON, "site_muted": ON}, ""),
    ({"skipped_probes_total": "0+15x80"}, "ProbesSkipped"),
    ({"skipped_probes_total": "0+1x80"}, ""),
    ({"skipped_probes_total": "0+15x80", "site_muted": ON}, ""),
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

# How many alerts a target causes, with a letter for each scrape: u up, d down, f up but flapping, - no answer.
EPISODES = [
    (15, "uuddd" + "u" * 30, 1),
    (15, "uuddd--ddd" + "u" * 30, 1),
    (15, "uuddduuuddduuudddfffdddfff" + "u" * 30, 1),
    (15, "uud" + "u" * 30, 0),
    (15, "uuddd" + "u" * 40 + "ddd" + "u" * 30, 2),
    (60, "uud" + "u" * 9, 1),
    (30, "uuddd-ddduuuuuuuuuuuuuu", 1),
]

# A site's periods in seconds, and how many critical alerts and warnings they cause: u up, a away, d uplink down,
# m down and muted, h down and held back, - no answer from the manager.
SITE_EPISODES = [
    ("d60", 1, 0),
    ("a150", 1, 0),
    ("d60 a300", 1, 0),
    ("d15 u30 " * 20, 0, 0),
    ("d60 u600 " * 5, 1, 1),
    ("a150 u600 " * 5, 1, 1),
    ("d60 u600 h60", 1, 1),
    # The downtime adds up, unless there are 90 good seconds in between.
    ("d60 u600 d195", 2, 0),
    ("d60 u600 " + "a60 u60 " * 8, 2, 1),
    ("d60 u600 " + "a60 u105 " * 8, 1, 1),
    ("d60 u600 d60 u600 a195 u600 d195", 3, 1),
    # These outages don't make a site unsteady.
    ("d15 u600 d60", 1, 0),
    ("m300 u600 d60", 1, 0),
    ("h300 u600 d60", 1, 0),
    ("d60 u42600 d60", 1, 1),
    ("d60 u600 d60 u43500 d60 u600 d60", 2, 2),
    # A restart of the manager changes nothing.
    ("a75 -30 a45", 1, 0),
    ("d60 -600 d300", 1, 0),
    ("d60 u600 d120 -30 d90", 2, 0),
    ("d60 u600 d60 u60 -600 u300 d60", 1, 1),
]


def scenario(changes, expected, at="20m"):
    assert set(changes) <= set(SERIES), changes
    values = {**HEALTHY, **({"up": OFF} if set(changes) & set(STATES) else {}), **changes}
    firing = [{"labels": f'{{alertname="Tcpmon{name}"}}', "value": 1} for name in expected.split()]
    return {
        "name": str(changes),
        "interval": "15s",
        "input_series": [{"series": series, "values": values.get(name, OFF)} for name, series in SERIES.items()],
        "promql_expr_test": [{"expr": 'count by (alertname) (ALERTS{alertstate="firing"})', "eval_time": at, "exp_samples": firing}],
    }


def manager_gone(changes, expected):
    """After a scenario, the manager doesn't answer for 20 minutes. No alert may end, or begin again."""
    test = scenario(changes, expected + " ManagerGone", "39m")
    test["name"] += ", and then the manager is gone"
    for series in test["input_series"]:
        series["values"] += {SERIES["manager"]: " 0x79", SERIES["prober"]: " 1x79"}.get(series["series"], " stale")
    gaps = 'count_over_time(ALERTS{alertstate="firing",alertname!="TcpmonManagerGone"}[1185s]) < 79'
    test["promql_expr_test"].append({"expr": gaps, "eval_time": "39m", "exp_samples": []})
    return test


def mistyped(problem, afterwards):
    """A new target or agent has a problem in one scrape, and is then removed or corrected. Nothing may fire."""
    series = [{"series": SERIES[problem], "values": f"_x20 {int(problem != 'connected')} {afterwards}"}]
    check = {"expr": 'count_over_time(ALERTS{alertstate="firing"}[20m])', "eval_time": "20m", "exp_samples": []}
    return {"name": f"{problem} once, then {afterwards}", "interval": "15s", "input_series": series, "promql_expr_test": [check]}


def episodes(interval, scrapes, expected):
    def series(name, marks):
        values = " ".join("_" if letter == "-" else str(int(letter in marks)) for letter in scrapes)
        return {"series": SERIES[name], "values": values}

    # An alert starts when it is firing now but was not a moment earlier.
    fires = 'ALERTS{alertname="TcpmonTargetDown",alertstate="firing"}'
    seconds = interval * len(scrapes)
    began = f"sum(count_over_time(({fires} unless {fires} offset 15s)[{seconds}s:15s])) or vector(0)"
    return {
        "name": f"{scrapes} every {interval} s",
        "interval": f"{interval}s",
        "input_series": [series("down", "d"), series("flapping", "f"), series("muted", "")],
        "promql_expr_test": [{"expr": began, "eval_time": f"{seconds}s", "exp_samples": [{"labels": "{}", "value": expected}]}],
    }


def site_episodes(periods, critical, warnings):
    scrapes = "".join(period[0] * (int(period[1:]) // 15) for period in f"u60 {periods} u120".split())
    series = []
    for name, marks in {"connected": "udmh", "uplink_down": "dmh", "site_muted": "m", "alert_held": "h", "manager": "uadmh"}.items():
        values = ["stale" if letter == "-" and name != "manager" else str(int(letter in marks)) for letter in scrapes]
        series.append({"series": SERIES[name], "values": " ".join(values)})
    end = f"{15 * len(scrapes)}s"
    checks = [{"expr": 'ALERTS{severity="critical"}', "eval_time": end, "exp_samples": []}]
    for severity, expected in [("critical", critical), ("warning", warnings)]:
        fires = f'ALERTS{{{AGENT},severity="{severity}",alertstate="firing"}}'
        began = f"sum(count_over_time(({fires} unless {fires} offset 15s)[{end}:15s])) or vector(0)"
        checks.append({"expr": began, "eval_time": end, "exp_samples": [{"labels": "{}", "value": expected}]})
    return {"name": periods, "interval": "15s", "input_series": series, "promql_expr_test": checks}


def regrouped():
    """A target moves to another group during an outage, and its alert keeps the first group."""
    series = []
    for group, values in [("old", "{}x40 stale"), ("new", "_x41 {}x39")]:
        for name, value in [("down", 1), ("muted", 0)]:
            series.append({"series": SERIES[name].replace("}", f',group="{group}"}}'), "values": values.format(value)})
    checks = [
        {"expr": "count by (group) (ALERTS)", "eval_time": at, "exp_samples": [{"labels": '{group="old"}', "value": 1}]}
        for at in ["12m", "20m"]
    ]
    return {"name": "regrouped", "interval": "15s", "input_series": series, "promql_expr_test": checks}


def renamed(problem, names, expected):
    """A target has `problem` under each of `names` for 12 minutes, or is healthy under a name in upper case.

    The manager is away for a minute of each period. `expected` has the name in the only alert at the end of each period.
    """
    series = {}
    for period, written in enumerate(names):
        name = written.lower()
        values = {SERIES[problem]: int(written.islower()), SERIES["up"]: 0}
        values.update({f'tcpmon_target_renamed{{{TARGET},was="{was}"}}': 1 for was in names[:period].lower() if was != name})
        for key, value in values.items():
            scrapes = series.setdefault(key.replace('"db"', f'"{name}"'), ["stale"] * 48 * len(names))
            scrapes[48 * period : 48 * (period + 1)] = [str(value)] * 28 + ["stale"] * 4 + [str(value)] * 16
    checks = []
    for period, name in enumerate(expected):
        samples = [{"labels": f'{{target="{name}"}}', "value": 1}] if name != "-" else []
        checks.append({"expr": 'count by (target) (ALERTS{alertstate="firing"})', "eval_time": f"{720 * period + 700}s", "exp_samples": samples})
    # No other alert has fired in between.
    fired = "count(count by (target) (count_over_time(ALERTS[1h])))"
    checks.append({"expr": fired, "eval_time": f"{720 * len(names) - 20}s", "exp_samples": [{"labels": "{}", "value": len(set(expected) - {"-"})}]})
    inputs = [{"series": key, "values": " ".join(scrapes)} for key, scrapes in series.items()]
    return {"name": f"{problem} as {names}", "interval": "15s", "input_series": inputs, "promql_expr_test": checks}


RENAMES = [("down", "abc", "aaa"), ("down", "aba", "aaa"), ("down", "abB", "aa-"), ("down", "Abc", "-bb")]
RENAMES += [(problem, "ab", "aa") for problem in ["slow", "unknown", "cert_due"]]

with open(RULES) as file:
    shipped = set(re.findall(r"- alert: Tcpmon(\w+)", file.read()))
if untested := shipped - {name for _, expected in SCENARIOS for name in expected.split()}:
    sys.exit(f"rules: no scenario for {', '.join(sorted(untested))}")

tests = [scenario(*row) for row in SCENARIOS] + [episodes(*row) for row in EPISODES] + [regrouped()] + [renamed(*row) for row in RENAMES]
tests += [site_episodes(*row) for row in SITE_EPISODES]
# One scenario for each rule about a lasting problem that the manager reports.
lasting = {name: changes for changes, name in reversed(SCENARIOS) if name not in ("", "ManagerGone", "AgentGone", "ResultsLost")}
tests += [manager_gone(changes, name) for name, changes in lasting.items()]
tests += [mistyped(problem, "stale") for problem in ["down", "slow", "unknown", "cert_due", "connected"]]
tests += [mistyped(problem, "0x59") for problem in ["down", "cert_due"]]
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
