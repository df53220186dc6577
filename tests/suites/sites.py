"""Run by sites.sh, with the directory of the programs.

A service company has a manager in its office. At each customer stands an agent behind its own line, with two devices that have
the same addresses everywhere. Each customer has a receiver of alerts and a status page.
"""

import atexit
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time

PROGRAMS = os.path.abspath(sys.argv[1])
DIR = tempfile.mkdtemp(prefix="tcpmon-sites-")
MINE = f"tcpmon-sites-{os.getpid()}"
SITES = [f"c{no}" for no in range(1, 9)]
DEVICES = {"nas": "192.168.1.10:445", "camera": "192.168.1.11:80"}
FAST = {"interval": "1s", "timeout": "500ms", "retry_interval": "500ms"}
spaces, failed, agents, devices = [], [], {}, {}


def clean():
    for child in [*agents.values(), *devices.values()]:
        child.kill()
        child.wait()
    for space in spaces:
        subprocess.run(["ip", "netns", "del", space])
    shutil.rmtree(DIR, ignore_errors=True)


def check(words, is_right, why=""):
    print(f"ok: {words}" if is_right else f"FAILED: {words}: {why}", flush=True)
    if not is_right:
        failed.append(words)


def within(seconds, what):
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        if what():
            return True
        time.sleep(0.2)
    return False


def ip(*words):
    subprocess.run(["ip", *words], check=True)


def start(site, log, program, *args):
    out = open(f"{DIR}/{log}.log", "a")
    return subprocess.Popen(["ip", "netns", "exec", f"{MINE}-{site}", f"{PROGRAMS}/{program}", *args], stdout=out, stderr=out)


def manager(*args):
    command = ["ip", "netns", "exec", f"{MINE}-office", f"{PROGRAMS}/tcpmon-manager", *args, "--data", f"{DIR}/office"]
    done = subprocess.run(command, capture_output=True, text=True)
    if done.returncode:
        print(f"{args}: {done.stderr.strip()}")
    return done.stdout


def get(path, token):
    command = ["curl", "-sS", "-u", f"any:{token}", f"http://127.0.0.1:8080{path}"]
    return subprocess.run(["ip", "netns", "exec", f"{MINE}-office", *command], capture_output=True, text=True).stdout


def make_site(no, site):
    """A line to the office, and devices behind it."""
    space = f"{MINE}-{site}"
    ip("netns", "add", space)
    spaces.append(space)
    ip("-n", f"{MINE}-office", "link", "add", site, "type", "veth", "peer", "name", "line", "netns", space)
    ip("-n", f"{MINE}-office", "addr", "add", f"10.97.{no}.1/24", "dev", site)
    ip("-n", f"{MINE}-office", "link", "set", site, "up")
    for words in (["addr", "add", f"10.97.{no}.2/24", "dev", "line"], ["link", "set", "line", "up"], ["link", "set", "lo", "up"]):
        ip("-n", space, *words)
    for device, address in DEVICES.items():
        ip("-n", space, "addr", "add", address.split(":")[0] + "/32", "dev", "lo")
        devices[site, device] = start(site, device, "tcpmon-server", "--quiet", "--listen", address)


def join(no, site, machine="pi"):
    line = re.search("tcpmon:[^']*", manager("invite", site, "--public-address", f"10.97.{no}.1:65434"))[0]
    agents[site] = start(site, site, "tcpmon-agent", "join", line, "--data", f"{DIR}/{site}-{machine}")


def fleet(change):
    with open(f"{DIR}/fleet.json") as file:
        now = json.load(file)
    change(now)
    with open(f"{DIR}/new.json", "w") as file:
        json.dump(now, file)
    os.replace(f"{DIR}/new.json", f"{DIR}/fleet.json")


def receiver(name, targets):
    return {"name": name, "run": ["sh", "-c", f"cat >>{DIR}/to-{name}"], "targets": targets, "group_wait": "0s"}


def add_customer(now, site):
    with open(f"{DIR}/{site}.token", "w") as file:
        file.write(f"token-of-customer-{site}\n")
    os.chmod(f"{DIR}/{site}.token", 0o600)
    now.setdefault("groups", []).append({"name": site, "agents": [site], "token_file": f"{site}.token"})
    now["targets"] += [{"name": f"{site}-{device}", "address": at, "group": site} for device, at in DEVICES.items()]
    now["alerts"].append(receiver(f"{site}-phone", [f"group:{site}"]))


def states():
    found = json.loads(manager("status", "--json") or '{"targets":[]}')
    return {target["name"]: target["state"] for target in found["targets"]}


def all_up(sites):
    names = {f"{site}-{device}" for site in sites for device in DEVICES}
    return within(90, lambda: (now := states()).keys() == names and set(now.values()) == {"up"})


def told(name):
    try:
        with open(f"{DIR}/to-{name}") as file:
            return [event["text"] for line in file for event in json.loads(line)["events"]]
    except FileNotFoundError:
        return []


def others(text, site):
    """Which other customers a text names."""
    return sorted(other for other in SITES if other != site and re.search(rf"\b{other}\b", text))


atexit.register(clean)
ip("netns", "add", f"{MINE}-office")
spaces.append(f"{MINE}-office")
ip("-n", f"{MINE}-office", "link", "set", "lo", "up")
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
within(30, lambda: os.path.exists(f"{DIR}/office/id") and manager("status", "--json"))

known = SITES[:7]
for no, site in enumerate(known, 1):
    join(no, site)
fleet(lambda now: [add_customer(now, site) for site in known])
check("seven customers, each at its own 192.168.1.10", all_up(known), states())

join(8, "c8")
fleet(lambda now: add_customer(now, "c8"))
check("a new customer", all_up(SITES), states())

def probes(site):
    found = json.loads(manager("report", "--json", f"group:{site}"))
    return min(target["probes"] for target in found["targets"])


within(60, lambda: probes("c2") > 10)
agents["c2"].kill()
agents["c2"].wait()
within(60, lambda: any("no contact with agent c2" in text for text in told("c2-phone")))
join(2, "c2", "new-pi")
check("a dead agent is replaced, and its devices are up again", all_up(SITES), states())
report = json.loads(manager("report", "--json", "group:c2"))
check("its history goes on", probes("c2") > 10, report)
check("nobody else has probed its devices", {a["name"] for t in report["targets"] for a in t["agents"]} == {"c2"}, report)

ip("-n", f"{MINE}-office", "link", "set", "c3", "down")
check("a line fails: its customer is told", within(60, lambda: any("no contact with agent c3" in text for text in told("c3-phone"))), told("c3-phone"))
ip("-n", f"{MINE}-office", "link", "set", "c3", "up")
check("and when it is back", within(90, lambda: any("is back" in text or "was down for" in text for text in told("c3-phone"))), told("c3-phone"))

before = {name: len(told(name)) for name in ("c4-phone", "office")}
manager("silence", "group:c4", "--for", "10m", "--note", "a technician")
agents["c4"].kill()
devices["c4", "nas"].kill()
within(60, lambda: states().get("c4-nas") != "up" and "no contact with agent c4" in open(f"{DIR}/office.log").read())
time.sleep(5)
after = {name: len(told(name)) for name in before}
check("a technician unplugs everything, and no phone rings", before == after, [told(name)[count:] for name, count in before.items()])
devices["c4", "nas"] = start("c4", "nas", "tcpmon-server", "--quiet", "--listen", DEVICES["nas"])
agents["c4"] = start("c4", "c4", "tcpmon-agent", "--data", f"{DIR}/c4-pi")
check("all is up after that", all_up(SITES), states())
manager("unsilence", "group:c4")

agents.pop("c5").kill()
manager("remove", "group:c5", "--with-data")
rest = [site for site in SITES if site != "c5"]
check("a customer leaves", all_up(rest), states())
check("the export does not name it", not re.search(r"\bc5\b", manager("export")))
grep = ["grep", "-rlw", "c5", f"{DIR}/office", f"{DIR}/fleet.json"]
named = lambda: {os.path.basename(path) for path in subprocess.run(grep, capture_output=True, text=True).stdout.split()}
check("of all files, only the list of what is forgotten does", within(30, lambda: named() <= {"fleet.catalogue"}), named())

for site in rest:
    token = f"token-of-customer-{site}"
    seen = {
        "page": get("/", token), "page of a device": get(f"/target/{site}-nas", token), "feed": get("/feed.atom", token),
        "report": manager("report", f"group:{site}", "--since", "30d"), "report as JSON": manager("report", f"group:{site}", "--json"),
        "export": manager("export", f"group:{site}"), "audit": manager("audit", f"group:{site}"), "messages": "\n".join(told(f"{site}-phone")),
        "status": get("/api/v1/status", token), "another's device": get(f"/target/{rest[rest.index(site) - 1]}-nas", token)}
    for what, text in seen.items():
        wrong = others(text, site)
        if wrong:
            check(f"{what} of {site}", False, f"names {wrong}")
    check(f"{site} sees its own devices", f"{site}-nas" in seen["page"] and f"{site}-camera" in seen["report"], seen["page"][:300])
check("no customer sees or hears of another", not failed)
check("the office hears of all", others("\n".join(told("office")), "") != [], told("office"))
sys.exit(1 if failed else 0)
