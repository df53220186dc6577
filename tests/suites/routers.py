"""Run by routers.sh, with the directory of the programs.

Six sites suffer the same three faults at the same time. Each has a network and a manager of its own:

    nas, pi -- router (NAT) -- line -- provider -- backbone -- web, manager

The agent runs on the pi or on the router, and has iputils, BusyBox or no ping at all. It probes the NAS and a website, which the
manager probes too. With BusyBox, it takes its host for a container.
"""

import json
import os
import shutil
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import rig
from rig import Failure

PROGRAMS = os.path.abspath(sys.argv[1])
DIR = rig.begin("routers")
NAS, PROVIDER, WEB, MANAGER = "192.168.1.10", "198.51.100.1", "192.0.2.10", "203.0.113.99"
FAULT_S = 45
# How long to wait for further messages, which would be wrong, once the right ones have come.
QUIET_S = 20


def wait_for(seconds, what, is_done):
    # Six sites wait at the same time, so each asks rarely.
    rig.wait_for(seconds, what, is_done, pause=2)


def with_tools(tools):
    """Returns the words that start a program which finds only these tools, even outside its PATH."""
    if tools == "iputils":
        return []
    hide = f"for folder in /bin /sbin /usr/bin /usr/sbin; do {DIR}/busybox mount -t tmpfs none $folder; done"
    return ["unshare", "--mount", "sh", "-ec", f'{hide}; PATH={DIR}/with-{tools} exec "$@"', "sh"]


class Site:
    def __init__(self, tools, host):
        self.tools, self.host, self.name = tools, host, f"{tools}-{host}"
        self.dir = f"{DIR}/{self.name}"
        self.read_count = 0
        os.mkdir(self.dir)
        machines = "nas", "pi", "router", "provider", "backbone", "web", "manager"
        self.hosts = {machine: rig.Host(f"{self.name}-{machine}") for machine in machines}
        self.manager = rig.Manager(PROGRAMS, f"{self.dir}/manager", self.hosts["manager"].prefix)

    def sh(self, machine, *commands):
        self.hosts[machine].sh(*commands)

    def start(self, machine, *command):
        rig.start(f"{self.name}-{machine}", *self.hosts[machine].prefix, *command)

    def connect(self, near, address, far, gateway=None):
        """Lays a cable, each end of which is named after the other machine. Without a gateway's address, it goes to the LAN."""
        self.hosts[near].connect(far, address, self.hosts[far], near, gateway)
        if not gateway:
            self.sh(far, f"ip link set {near} master br-lan")
        self.sh(near, f"ip route add default via {gateway or '192.168.1.1'}")

    def build(self):
        """The routers keep the kernel's default rate limit for ICMP errors."""
        for machine in self.hosts:
            forwards = int(machine in ("router", "provider", "backbone"))
            self.sh(machine, f"echo {forwards} >/proc/sys/net/ipv4/ip_forward")
        self.sh("router", "ip link add br-lan address 02:00:00:00:00:01 type bridge", "ip addr add 192.168.1.1/24 dev br-lan", "ip link set br-lan up",
                "nft 'table ip nat { chain out { type nat hook postrouting priority 100; oifname provider masquerade; }; }'")
        self.connect("nas", NAS, "router")
        self.connect("pi", "192.168.1.5", "router")
        self.connect("router", "198.51.100.2", "provider", PROVIDER)
        self.connect("provider", "198.18.0.2", "backbone", "198.18.0.1")
        self.connect("web", WEB, "backbone", "192.0.2.1")
        self.connect("manager", MANAGER, "backbone", "203.0.113.1")
        self.sh("backbone", "ip route add 198.51.100.0/24 via 198.18.0.2")
        for machine in "nas", "web":
            self.start(machine, f"{PROGRAMS}/tcpmon-server", "--quiet", "--listen", "0.0.0.0:80")

    def drop(self, machine, cable, percent=None):
        """Drops everything on a cable, or a share of what the machine sends there."""
        chains = [f"chain out {{ type filter hook postrouting priority 300; oifname {cable} "
                  + (f"numgen random mod 100 < {percent} " if percent else "") + "drop; }"]
        if not percent:
            chains.append(f"chain in {{ type filter hook prerouting priority -300; iifname {cable} drop; }}")
        self.sh(machine, f"nft 'table ip fault {{ {'; '.join(chains)}; }}'")

    def interrupt(self, machine, cable):
        self.drop(machine, cable)
        time.sleep(FAULT_S)
        self.sh(machine, "nft delete table ip fault")

    def is_healthy(self):
        rows = {(name, agent["name"], agent["state"]) for name, target in self.manager.targets().items() for agent in target["agents"]}
        return rows == {("nas", "branch", "up"), ("web", "branch", "up"), ("web", "local", "up")}

    def line(self, key="state"):
        branch = self.manager.agents().get("branch")
        return branch and branch["line"][key]

    def outages(self):
        """Returns the number of each target's outages, and the causes of the site's."""
        report = self.manager.json("report")
        found = {target["name"]: target["outages"] for target in report.get("targets", [])}
        return found | {site["name"]: [outage["cause"] for outage in site["outages"]] for site in report.get("sites", []) if site["outages"]}

    def new_events(self):
        return rig.read_events(f"{self.dir}/alerts")[self.read_count:]

    def expect(self, fault, subject, fields, outages):
        """Checks that an event with these fields announces the fault, and that no event is about anything else."""
        # Without ping, loss has to show in a connection to the manager every 8 seconds.
        seconds = 600 if self.tools == "none" else 300
        wait_for(seconds, f"{fault} to be announced", lambda: any(fields.items() <= event.items() for event in self.new_events()))
        time.sleep(QUIET_S)
        events = self.new_events()
        if {event.get("target") or event.get("agent") for event in events} != {subject}:
            raise Failure(f"{fault} should concern only {subject}")
        if self.outages() != outages:
            raise Failure(f"after {fault}, the outages should be {outages}")
        self.read_count += len(events)
        print(f"ok: {self.name}: {fault}: {' / '.join(event['text'] for event in events)}", flush=True)

    def monitor(self):
        fleet = {"local": True, "defaults": {"interval": "2s", "timeout": "2s", "retry_interval": "1s"},
                 "alerts": [rig.file_receiver("file", f"{self.dir}/alerts")]}
        with open(f"{self.dir}/fleet.json", "w") as file:
            json.dump(fleet, file)
        self.start("manager", f"{PROGRAMS}/tcpmon-manager", "serve", "--config", f"{self.dir}/fleet.json", "--data", f"{self.dir}/manager",
                   "--flush", "1s", "--listen", f"{MANAGER}:65434")
        wait_for(60, "the manager", lambda: self.manager.json("status"))
        invitation = self.manager.invite("branch", "--public-address", f"{MANAGER}:65434")
        kind = "container" if self.tools == "busybox" else "machine"
        self.start(self.host, "sh", "tests/host-kind.sh", kind, *with_tools(self.tools), f"{PROGRAMS}/tcpmon-agent", "join", invitation, "--data", f"{self.dir}/agent")
        wait_for(60, "the agent to join", self.line)
        self.manager.run("add", f"nas={NAS}:80", f"web={WEB}:80")
        self.manager.run("set", "nas", "agents=branch")
        wait_for(60, "the targets to be up", self.is_healthy)
        if self.tools != "none":
            wait_for(60, f"the provider's router to be {PROVIDER}", lambda: self.line("provider") == PROVIDER)
        time.sleep(QUIET_S)
        self.read_count = len(self.new_events())

    def run(self):
        try:
            self.build()
            self.monitor()

            self.interrupt("web", "backbone")
            wait_for(120, "the server to be back", self.is_healthy)
            self.expect("a dead server", "web", {"target": "web", "kind": "down"}, {"nas": 0, "web": 1})

            self.interrupt("provider", "router")
            wait_for(180, "the site to be back", self.is_healthy)
            self.expect("a cut", "branch", {"agent": "branch", "cause": "line"}, {"nas": 0, "web": 1, "branch": ["line"]})

            # The loss comes last, because a line stays degraded for five minutes after it.
            self.drop("provider", "router", percent=20)
            self.expect("20 % loss", "branch", {"line": "branch", "state": "degraded"}, {"nas": 0, "web": 1, "branch": ["line"]})
        except Failure as failure:
            details = f"{failure}; events {self.new_events()}; outages {self.outages()}; the line is {self.line()}"
            rig.check(self.name, False, details)


shutil.copy(shutil.which("busybox"), DIR)
os.mkdir(f"{DIR}/with-busybox")
for applet in "ping", "traceroute":
    os.symlink(f"{DIR}/busybox", f"{DIR}/with-busybox/{applet}")
sites = [Site(tools, host) for tools in ("iputils", "busybox", "none") for host in ("pi", "router")]
with ThreadPoolExecutor(len(sites)) as pool:
    list(pool.map(Site.run, sites))
rig.finish()
