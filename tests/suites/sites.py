"""Run by sites.sh, with the directory of the programs.

A service company has a manager in its office. At each customer stands an agent behind its own line, with two devices that have
the same addresses everywhere. Each customer has a receiver of alerts and a status page.
"""

import json
import os
import re
import sys
import time

import rig
from rig import check, eventually

PROGRAMS = os.path.abspath(sys.argv[1])
DIR = rig.begin("sites")
SITES = [f"c{no}" for no in range(1, 9)]
DEVICES = {"nas": "192.168.1.10:445", "camera": "192.168.1.11:80"}
FAST = {"interval": "1s", "timeout": "500ms", "retry_interval": "500ms"}
hosts = {name: rig.Host(name) for name in ["office", *SITES]}
office = rig.Manager(PROGRAMS, f"{DIR}/office", hosts["office"].prefix)
agents, devices = {}, {}


def start(site, log, program, *args):
    return rig.start(log, *hosts[site].prefix, f"{PROGRAMS}/{program}", *args)


def get(path, token):
    return rig.run(*hosts["office"].prefix, "curl", "-sS", "-u", f"any:{token}", f"http://127.0.0.1:8080{path}")


def make_site(no, site):
    """A line to the office, and devices behind it."""
    hosts["office"].connect(site, f"10.97.{no}.1", hosts[site], "line", f"10.97.{no}.2")
    for device, address in DEVICES.items():
        hosts[site].sh(f"ip address add {address.split(':')[0]}/32 dev lo")
        devices[site, device] = start(site, device, "tcpmon-server", "--quiet", "--listen", address)


def join(no, site, machine="pi"):
    invitation = office.invite(site, "--public-address", f"10.97.{no}.1:65434")
    agents[site] = start(site, site, "tcpmon-agent", "join", invitation, "--data", f"{DIR}/{site}-{machine}")


def fleet(change):
    with open(f"{DIR}/fleet.json") as file:
        now = json.load(file)
    change(now)
    with open(f"{DIR}/new.json", "w") as file:
        json.dump(now, file)
    os.replace(f"{DIR}/new.json", f"{DIR}/fleet.json")


def receiver(name, targets):
    return rig.file_receiver(name, f"{DIR}/to-{name}", targets=targets)


def add_customer(now, site):
    with open(f"{DIR}/{site}.token", "w") as file:
        file.write(f"token-of-customer-{site}\n")
    os.chmod(f"{DIR}/{site}.token", 0o600)
    now.setdefault("groups", []).append({"name": site, "agents": [site], "token_file": f"{site}.token"})
    now["targets"] += [{"name": f"{site}-{device}", "address": at, "group": site} for device, at in DEVICES.items()]
    now["alerts"].append(receiver(f"{site}-phone", [f"group:{site}"]))


def all_up(sites):
    names = {f"{site}-{device}" for site in sites for device in DEVICES}
    return eventually(90, lambda: (now := office.states()).keys() == names and set(now.values()) == {"up"})


def told(name):
    return [event["text"] for event in rig.read_events(f"{DIR}/to-{name}")]


def has_heard(site, state):
    """Whether the customer's latest event about its agent has this state."""
    events = [event for event in rig.read_events(f"{DIR}/to-{site}-phone") if event.get("agent") == site]
    return bool(events) and events[-1]["state"] == state


def files_that_name(site):
    """Returns the names of the office's files that contain this word."""
    names = set()
    for path in [DIR / "fleet.json", *(DIR / "office").rglob("*")]:
        try:
            text = path.read_text(errors="replace")
        except OSError:
            # It is a directory or a socket, or the manager has just deleted it.
            continue
        # The other lines of a spare file are random filler, which may contain any short word.
        if path.suffix == ".spare":
            text = text.partition("\n")[0]
        if re.search(rf"\b{site}\b", text):
            names.add(path.name)
    return names


def others(text, site):
    """Which other customers a text names."""
    return sorted(other for other in SITES if other != site and re.search(rf"\b{other}\b", text))


for no, site in enumerate(SITES, 1):
    make_site(no, site)
with open(f"{DIR}/fleet.json", "w") as file:
    json.dump({"local": False, "defaults": FAST, "targets": [], "alerts": [receiver("office", ["*"])]}, file)
with open(f"{DIR}/office.token", "w") as file:
    file.write("token-of-the-office\n")
os.chmod(f"{DIR}/office.token", 0o600)
agents["office"] = start(
    "office", "office", "tcpmon-manager", "serve", "--config", f"{DIR}/fleet.json", "--data", f"{DIR}/office", "--listen",
    "0.0.0.0:65434", "--http", "127.0.0.1:8080", "--http-token-file", f"{DIR}/office.token")
eventually(30, lambda: os.path.exists(f"{DIR}/office/id") and office.json("status"))

known = SITES[:7]
for no, site in enumerate(known, 1):
    join(no, site)
fleet(lambda now: [add_customer(now, site) for site in known])
check("seven customers, each at its own 192.168.1.10", all_up(known), office.states())

join(8, "c8")
fleet(lambda now: add_customer(now, "c8"))
check("a new customer", all_up(SITES), office.states())

def probes(site):
    found = office.json("report", f"group:{site}")
    return min(target["probes"] for target in found["targets"])


eventually(60, lambda: probes("c2") > 10)
rig.stop(agents["c2"])
eventually(60, lambda: has_heard("c2", "away"))
join(2, "c2", "new-pi")
check("a dead agent is replaced, and its devices are up again", all_up(SITES), office.states())
report = office.json("report", "group:c2")
check("its history goes on", probes("c2") > 10, report)
check("nobody else has probed its devices", {a["name"] for t in report["targets"] for a in t["agents"]} == {"c2"}, report)

hosts["office"].sh("ip link set c3 down")
check("a line fails: its customer is told", eventually(60, lambda: has_heard("c3", "away")), told("c3-phone"))
hosts["office"].sh("ip link set c3 up")
check("and when it is back", eventually(90, lambda: has_heard("c3", "connected")), told("c3-phone"))

before = {name: len(told(name)) for name in ("c4-phone", "office")}
office.run("silence", "group:c4", "--for", "10m", "--note", "a technician")
rig.stop(agents["c4"], devices["c4", "nas"])
eventually(60, lambda: office.states().get("c4-nas") != "up" and not office.is_connected("c4"))
time.sleep(5)
after = {name: len(told(name)) for name in before}
check("a technician unplugs everything, and no phone rings", before == after, [told(name)[count:] for name, count in before.items()])
devices["c4", "nas"] = start("c4", "nas", "tcpmon-server", "--quiet", "--listen", DEVICES["nas"])
agents["c4"] = start("c4", "c4", "tcpmon-agent", "--data", f"{DIR}/c4-pi")
check("all is up after that", all_up(SITES), office.states())
office.run("unsilence", "group:c4")

rig.stop(agents.pop("c5"))
office.run("remove", "group:c5", "--with-data")
rest = [site for site in SITES if site != "c5"]
check("a customer leaves", all_up(rest), office.states())
check("the export does not name it", not re.search(r"\bc5\b", office.ask("export")))
check("of all files, only the list of what is forgotten does", eventually(30, lambda: files_that_name("c5") <= {"fleet.catalogue"}), files_that_name("c5"))

for site in rest:
    token = f"token-of-customer-{site}"
    seen = {
        "page": get("/", token), "page of a device": get(f"/target/{site}-nas", token), "feed": get("/feed.atom", token),
        "report": office.ask("report", f"group:{site}", "--since", "30d"), "report as JSON": office.ask("report", f"group:{site}", "--json"),
        "export": office.ask("export", f"group:{site}"), "audit": office.ask("audit", f"group:{site}"), "messages": "\n".join(told(f"{site}-phone")),
        "status": get("/api/v1/status", token), "another's device": get(f"/target/{rest[rest.index(site) - 1]}-nas", token)}
    for what, text in seen.items():
        wrong = others(text, site)
        if wrong:
            check(f"{what} of {site}", False, f"names {wrong}")
    check(f"{site} sees its own devices", f"{site}-nas" in seen["page"] and f"{site}-camera" in seen["report"], seen["page"][:300])
check("no customer sees or hears of another", not rig.failed_checks)
check("the office hears of all", others("\n".join(told("office")), "") != [], told("office"))
rig.finish()
