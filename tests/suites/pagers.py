"""Run by pagers.sh in a network of its own, with the directory of the programs.

That network is a head office, which has the manager, two devices, and three ways to page somebody: a webhook, an
Alertmanager, and a Prometheus with the shipped rules. Two branches share a server with it:

    office -- internet -- north, south, servers (web and sales)

After each fault, all three must have the same open problems. In the end, Prometheus must have fired once for each
problem that the webhook got, and for nothing else.
"""

import json
import os
import sys
import time
import urllib.parse
import urllib.request

import rig
from rig import check

PROGRAMS = os.path.abspath(sys.argv[1])
DIR = rig.begin("pagers")
OFFICE, WEB, SALES = "203.0.113.2", "198.18.0.10", "198.18.0.11"
BRANCHES = {"north": "198.51.100", "south": "192.0.2"}
HTTP, PROMETHEUS, ALERTMANAGER = "127.0.0.1:8080", "127.0.0.1:9090", "127.0.0.1:9093"
DEVICES = {"db": "127.0.0.1:5432", "printer": "127.0.0.1:9100"}
SCRAPE_S = 5
URGENT, WARNING = "urgent", "warning"
# What a problem is called here, for each alert of the rules. Any other alert keeps its name, and so fails a check.
KINDS = {
    "TcpmonTargetDown": "down",
    "TcpmonAgentAway": "down",
    "TcpmonAgentUplinkDown": "down",
    "TcpmonSiteUnsteady": "unstable",
    "TcpmonSiteLostTarget": "lost",
}

hosts = {name: rig.Host(name) for name in ["internet", "servers", *BRANCHES]}
manager = rig.Manager(PROGRAMS, f"{DIR}/manager")
webhook = rig.Webhook().start()


def build_network():
    internet = hosts["internet"]
    internet.sh(
        "echo 1 >/proc/sys/net/ipv4/ip_forward",
        f"ip link add office type veth peer name line netns {os.getpid()}",
        "ip address add 203.0.113.1/24 dev office",
        "ip link set office up",
    )
    rig.run("sh", "-ec", f"ip address add {OFFICE}/24 dev line; ip link set line up; ip route add default via 203.0.113.1")
    for name, network in {**BRANCHES, "servers": "198.18.0"}.items():
        hosts[name].connect("line", f"{network}.2", internet, name, f"{network}.1")
        hosts[name].sh(f"ip route add default via {network}.1")
    hosts["servers"].sh(f"ip address add {WEB}/24 dev line", f"ip address add {SALES}/24 dev line")


def block(source, destination="all", verb="add"):
    """Makes the internet drop the packets between two addresses."""
    directions = (source, destination), (destination, source)
    hosts["internet"].sh(*(f"ip rule {verb} from {start} to {end} blackhole" for start, end in directions))


def unblock(source, destination="all"):
    block(source, destination, "del")


def start_server(address, prefix=()):
    return rig.start("servers", *prefix, f"{PROGRAMS}/tcpmon-server", "--quiet", "--listen", address)


def start_manager():
    options = "--config", DIR / "fleet.json", "--data", DIR / "manager", "--listen", f"{OFFICE}:65434", "--http", HTTP
    process = rig.start("manager", f"{PROGRAMS}/tcpmon-manager", "serve", *options)
    rig.wait_for(60, "the manager", lambda: manager.json("status"))
    return process


def start_pagers():
    jobs = [{"job_name": "tcpmon-manager", "metrics_path": "/metrics/short", "static_configs": [{"targets": [HTTP]}]}]
    intervals = {"scrape_interval": f"{SCRAPE_S}s", "evaluation_interval": f"{SCRAPE_S}s"}
    rules = [os.path.abspath("docs/integrations/alerts.yml")]
    (DIR / "prometheus.yml").write_text(json.dumps({"global": intervals, "rule_files": rules, "scrape_configs": jobs}))
    rig.start("prometheus", "prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=tsdb", f"--web.listen-address={PROMETHEUS}", cwd=DIR)

    (DIR / "alertmanager.yml").write_text(json.dumps({"route": {"receiver": "nobody"}, "receivers": [{"name": "nobody"}]}))
    options = "--config.file=alertmanager.yml", "--storage.path=alerts", f"--web.listen-address={ALERTMANAGER}", "--cluster.listen-address="
    rig.start("alertmanager", "prometheus-alertmanager", *options, cwd=DIR)


def set_up_fleet():
    alerts = [
        {"name": "hook", "webhook": f"http://{webhook.address}/"},
        {"name": "pager", "webhook": f"http://{ALERTMANAGER}/api/v2/alerts", "body": "alertmanager"},
    ]
    defaults = {"interval": "2s", "timeout": "2s", "retry_interval": "1s"}
    (DIR / "fleet.json").write_text(json.dumps({"local": True, "defaults": defaults, "alerts": alerts}))
    process = start_manager()
    for name in BRANCHES:
        invitation = manager.invite(name, "--group", name, "--public-address", f"{OFFICE}:65434")
        rig.start(name, *hosts[name].prefix, f"{PROGRAMS}/tcpmon-agent", "join", invitation, "--data", DIR / name)
        rig.wait_for(60, f"{name} to join", lambda name=name: manager.is_connected(name))

    everybody = ["local", *BRANCHES]
    fleet = json.loads((DIR / "fleet.json").read_text())
    fleet["agents"] = [agent for agent in fleet["agents"] if agent["name"] != "local"] + [{"name": "local", "anchors": ["web"]}]
    fleet["targets"] = [
        {"name": "db", "address": DEVICES["db"], "agents": ["local"]},
        {"name": "printer", "address": DEVICES["printer"], "agents": ["local"], "urgent": False},
        {"name": "web", "address": f"{WEB}:80", "agents": everybody},
        {"name": "sales", "address": f"{SALES}:80", "agents": everybody},
    ]
    (DIR / "new.json").write_text(json.dumps(fleet))
    os.replace(DIR / "new.json", DIR / "fleet.json")
    rig.wait_for(60, "all targets to be up", lambda: list(manager.states().values()) == ["up"] * 4)
    return process


def get(address, path, **parameters):
    with urllib.request.urlopen(f"http://{address}{path}?{urllib.parse.urlencode(parameters)}", timeout=30) as response:
        return json.load(response)


def first_name(name):
    """Prometheus and Alertmanager keep the name under which an alert began."""
    return "db" if name == "sql" else name


def problem_in_event(event):
    kind = "lost" if event["kind"] == "partly" else "unstable" if event["state"] == "flapping" else "down"
    is_urgent = event.get("urgent", event["state"] in ("down", "away", "uplink down"))
    return first_name(event.get("target") or event["agent"]), kind, URGENT if is_urgent else WARNING


def problem_in_alert(labels):
    urgency = {"critical": URGENT, "warning": WARNING}.get(labels["severity"], labels["severity"])
    return labels.get("target") or labels.get("agent", ""), KINDS.get(labels["alertname"], labels["alertname"]), urgency


def is_problem(event):
    return event["state"] not in ("up", "connected")


def open_problems():
    """Returns the urgency of each subject's open problem, for each of the three pagers."""
    latest = {problem_in_event(event)[0]: event for event in webhook.events()}
    firing = get(PROMETHEUS, "/api/v1/query", query='ALERTS{alertstate="firing"}')["data"]["result"]
    incidents = [alert["labels"] for alert in get(ALERTMANAGER, "/api/v2/alerts")]
    return {
        "webhook": {name: problem_in_event(event)[2] for name, event in latest.items() if is_problem(event)},
        "Prometheus": {name: urgency for name, _, urgency in (problem_in_alert(alert["metric"]) for alert in firing)},
        "Alertmanager": {it.get("target") or it.get("places") or it.get("agent"): it.get("severity", URGENT) for it in incidents},
    }


def expect(what, **problems):
    is_right = rig.eventually(300, lambda: all(found == problems for found in open_problems().values()), pause=2)
    check(what, is_right, open_problems())


def fired_since(began):
    """Returns a problem for each time that an alert of the rules began to fire."""
    problems = []
    span = {"start": began, "end": time.time(), "step": SCRAPE_S}
    for series in get(PROMETHEUS, "/api/v1/query_range", query='ALERTS{alertstate="firing"}', **span)["data"]["result"]:
        times = [at for at, _ in series["values"]]
        gaps = [later for earlier, later in zip(times, times[1:], strict=False) if later - earlier > SCRAPE_S + 1]
        problems += [problem_in_alert(series["metric"])] * (1 + len(gaps))
    return sorted(problems)


build_network()
start_server("0.0.0.0:80", hosts["servers"].prefix)
devices = [start_server(address) for address in DEVICES.values()]
start_pagers()
running_manager = set_up_fleet()
began = time.time()
north, south = (f"{network}.2" for network in BRANCHES.values())
# A site can only lose a target that it has reached.
time.sleep(20)

block(south)
expect("a branch's outage", south=URGENT)
unblock(south)
expect("its recovery")

rig.stop(*devices)
block(north, SALES)
faults = {"db": URGENT, "printer": WARNING, "sales": URGENT}
expect("an outage, one with urgent=false, and a lost target", **faults)

manager.run("silence", "printer", "--for", "1h")
manager.run("set", "db", "name=sql")
for stop_s in 0, 4 * SCRAPE_S:
    rig.stop(running_manager)
    time.sleep(stop_s)
    running_manager = start_manager()
    # This outlasts tcpmon:held.
    time.sleep(75)
expect("they outlast a silence, a rename and two restarts", **faults)

manager.run("unsilence", "printer")
devices = [start_server(address) for address in DEVICES.values()]
unblock(north, SALES)
expect("their recovery")

block(south)
time.sleep(70)
unblock(south)
expect("a short repeat is a warning", south=WARNING)

block(OFFICE)
expect("head office's cut blames no branch", local=URGENT, south=WARNING)
time.sleep(60)
unblock(OFFICE)
expect("head office's recovery", south=WARNING)
# Anything that the cut has held back would come within three minutes and the wait.
time.sleep(210)

expected = [
    ("db", "down", URGENT),
    ("local", "down", URGENT),
    ("printer", "down", WARNING),
    ("sales", "lost", URGENT),
    ("south", "down", URGENT),
    ("south", "unstable", WARNING),
]
told = sorted(problem_in_event(event) for event in webhook.events() if is_problem(event))
check("the webhook got each problem once", told == expected, told)
check("Prometheus fired once for each", fired_since(began) == expected, fired_since(began))
rig.finish()
