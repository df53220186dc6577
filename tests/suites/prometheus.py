"""prometheus.py BIN_DIR: the shipped rules and dashboard with the real Prometheus, while things fail.

A fleet runs for two minutes. A target is down while the manager restarts, another one goes up and down, and an agent is
away: each causes the alerts that a receiver would get, and they all end. The panels agree with `tcpmon-manager report`. Then Prometheus has
600 services probed on demand, of which 500 say nothing, by an agent and by blackbox_exporter: each has a result.
All programs run on loopback. Times of the rules are cut to a fifteenth, as Prometheus scrapes every second.
"""
import json, os, re, sys, time, urllib.parse, urllib.request

import rig
from rig import check, stop

BIN, DOCS = os.path.abspath(sys.argv[1]), "docs/integrations/"
DIR = rig.begin("prometheus")
# Ports that only this script uses.
HTTP, PROMETHEUS, PROBES, BLACKBOX, AGENTS, SERVERS = 28600, 28601, 28602, 28603, 28610, 28620


def start(*command):
    return rig.start("programs", *command, cwd=DIR)


def write(name, text):
    with open(f"{DIR}/{name}", "w") as file:
        file.write(text)


def within(seconds, what, look):
    def try_to_look():
        try:
            return look()
        except (OSError, ValueError):
            # Prometheus is still starting.
            return False

    check(what, rig.eventually(seconds, try_to_look), "timed out")


def query(text, **span):
    kind = "query_range" if span else "query"
    url = f"http://127.0.0.1:{PROMETHEUS}/api/v1/{kind}?" + urllib.parse.urlencode({"query": text, **span})
    with urllib.request.urlopen(url, timeout=60) as answer:
        return json.load(answer)["data"]["result"]


def server(port, *how):
    return start(BIN + "/tcpmon-server", "--quiet", "--listen", f"127.0.0.1:{port}", *how)


def agent(no):
    return start(BIN + "/tcpmon-agent", "--name", f"place{no}", "--listen", f"127.0.0.1:{AGENTS + no}", "--data", f"agent{no}")


def manager():
    return start(BIN + "/tcpmon-manager", "serve", "--config", "fleet.json", "--data", "manager", "--http", f"127.0.0.1:{HTTP}")


def firing():
    return {(a["metric"]["alertname"], a["metric"].get("target") or a["metric"].get("agent", ""))
            for a in query('ALERTS{alertstate="firing"}')}


def panels():
    """The queries of the dashboard, by title."""
    with open(DOCS + "grafana.json") as file:
        top = json.load(file)["panels"]
        for panel in top + [folded for row in top for folded in row.get("panels", [])]:
            for target in panel.get("targets", []):
                text = target["expr"]
                for name, value in [("$target", ".*"), ("$agent", ".*"), ("$__rate_interval", "10s"), ("$__range", "60s")]:
                    text = text.replace(name, value)
                yield panel["title"], text


def a_fifteenth(found):
    seconds = int(found[1]) * {"s": 1, "m": 60, "h": 3600}[found[2]]
    return f"{max(seconds // 15, 2)}s"


def fleet():
    slow = [server(SERVERS, "--mode", "banner", "--delay", "110ms"), server(SERVERS + 1), server(SERVERS + 2)]
    agents = [agent(no) for no in range(3)]
    targets = [{"name": "web", "address": f"127.0.0.1:{SERVERS}", "script": [{"expect": "ready"}]},
               {"name": "db", "address": f"127.0.0.1:{SERVERS + 1}"}, {"name": "flap", "address": f"127.0.0.1:{SERVERS + 2}"}]
    write("fleet.json", json.dumps({
        "agents": [{"name": f"place{no}", "address": f"127.0.0.1:{AGENTS + no}"} for no in range(3)],
        "defaults": {"interval": "500ms", "timeout": "400ms"}, "targets": targets}))
    with open(DOCS + "alerts.yml") as file:
        rules = re.sub(r"(?<=[\[ ])(\d+)([smh])\b", a_fifteenth, file.read())
    write("alerts.yml", rules)
    write("prometheus.yml", f"""global: {{ scrape_interval: 1s, evaluation_interval: 1s }}
rule_files: [ alerts.yml ]
scrape_configs:
  - {{ job_name: tcpmon-manager, metrics_path: /metrics/short, static_configs: [ {{ targets: [ "127.0.0.1:{HTTP}" ] }} ] }}
""")
    running_manager = manager()
    prometheus = start("prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=tsdb", f"--web.listen-address=127.0.0.1:{PROMETHEUS}")
    within(60, "Prometheus sees all targets up", lambda: len(query("tcpmon_target_up == 1")) == 3)
    began = time.time()
    stop(slow[1])
    within(30, "an alert for the target db fires", lambda: ("TcpmonTargetDown", "db") in firing())
    stop(running_manager)
    time.sleep(3)
    running_manager = manager()
    within(30, "the manager is back", lambda: query('tcpmon_target_state{target="db",state="down"} == 1'))
    time.sleep(5)
    slow[1] = server(SERVERS + 1)
    stop(agents[2])
    for _ in range(6):
        stop(slow[2])
        time.sleep(4)
        slow[2] = server(SERVERS + 2)
        time.sleep(4)
    agents[2] = agent(2)
    within(90, "all alerts end but the warning", lambda: set(firing()) == {("TcpmonTargetUnsteady", "flap")})
    episodes = {}
    for alert in query('ALERTS{alertstate="firing"}', start=began, end=time.time(), step=1):
        times = [at for at, _ in alert["values"]]
        name = alert["metric"]["alertname"] + " " + (alert["metric"].get("target") or alert["metric"].get("agent", ""))
        episodes[name] = episodes.get(name, 0) + 1 + sum(b - a > 1 for a, b in zip(times, times[1:]))
    # The manager announces three outages. The warning that the target is unstable covers all others.
    expected = {"TcpmonTargetDown db": 1, "TcpmonTargetDown flap": 3, "TcpmonTargetUnsteady flap": 1, "TcpmonAgentAway place2": 1}
    check("each alert has fired once for each announced problem", episodes == expected, episodes)
    compare()
    for child in [prometheus, running_manager, *slow, *agents]:
        stop(child)


def compare():
    """The panels show what the report says."""
    report = rig.Manager(BIN, DIR / "manager").targets("report")
    shown = {title: query(text) for title, text in panels()}
    for title, key in [("Median, by target", "p50_us"), ("95th percentile, by target", "p95_us"), ("Median, by target and agent", "p50_us")]:
        value = next(float(row["value"][1]) for row in shown[title] if row["metric"]["target"] == "web")
        due = report["web"][key] / 1e6
        # The report covers all results, while the panel shows only the latest.
        check(f"the panel {title} agrees with the report", abs(value / due - 1) < 0.03, f"{value}, {due}")
    ratios = {row["metric"]["target"]: float(row["value"][1]) for row in shown["Uptime"] if row["metric"]["window"] == "24h"}
    is_same = all(abs(ratios.get(name, 0) - target["uptime"]) < 0.005 for name, target in report.items())
    check("the panel Uptime agrees with the report", is_same, ratios)
    check("no target is down", [row["value"][1] for row in shown["Down"]] == ["0"])
    for title in ["Targets", "Skipped probes", "Links", "History on disk"]:
        check(f"the panel {title} has data", bool(shown[title]))


def probes():
    """600 services every 15 s, of which 500 say nothing."""
    children = [server(SERVERS, "--mode", "silent"), server(SERVERS + 1, "--mode", "banner")]
    write("modules.json", '{ "modules": [ { "name": "banner", "script": [ { "expect": "ready" } ] } ] }')
    write("blackbox.yml", 'modules: { banner: { prober: tcp, tcp: { query_response: [ { expect: "ready" } ] } } }')
    children.append(start("sh", "-c", f"ulimit -n 4096; exec {BIN}/tcpmon-agent --http 127.0.0.1:{PROBES} --listen 127.0.0.1:{AGENTS} "
                          "--allow 127.0.0.0/8 --modules modules.json --data prober"))
    children.append(start("prometheus-blackbox-exporter", "--config.file=blackbox.yml", f"--web.listen-address=127.0.0.1:{BLACKBOX}"))
    services = json.dumps([{"targets": [f"127.0.0.1:{SERVERS + (no >= 500)}"], "labels": {"no": str(no)}} for no in range(600)])
    job = """  - job_name: {}
    metrics_path: /probe
    params: {{ module: [ banner ] }}
    static_configs: {}
    relabel_configs: [ {{ source_labels: [ __address__ ], target_label: __param_target }}, {{ target_label: __address__, replacement: "127.0.0.1:{}" }} ]
"""
    write("probes.yml", "global: { scrape_interval: 15s, scrape_timeout: 10s }\nscrape_configs:\n"
          + job.format("agent", services, PROBES) + job.format("blackbox", services, BLACKBOX))
    children.append(start("prometheus", "--config.file=probes.yml", "--storage.tsdb.path=probed", f"--web.listen-address=127.0.0.1:{PROMETHEUS}"))
    time.sleep(62)
    for name in ["agent", "blackbox"]:
        counts = [len(query(f'probe_success{{job="{name}"}} == {value}')) for value in (0, 1)]
        lost = len(query(f'min_over_time(up{{job="{name}"}}[45s]) == 0'))
        check(f"{name}: each of 600 services has a result, 500 silent ones, too", counts == [500, 100] and lost == 0, f"{counts}, {lost} lost")
    for child in children:
        stop(child)


fleet()
probes()
rig.finish()
