"""Counts the IP bytes on a site's line, and prints each figure as `NAME VALUE`.

Run it in namespaces of its own: `unshare -rmn python3 traffic.py AGENT MANAGER DIR`. The site is this namespace, and
its LAN devices are addresses on its own interface:

    site --- router --line-- provider --- headquarters (the manager, and the public targets)
"""

import json
import socket
import ssl
import subprocess
import sys
import threading
import time
import urllib.request
from collections.abc import Callable
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

HEADQUARTERS = "203.0.113.99"
DEVICES = [f"192.168.1.{10 + number}" for number in range(20)]
ETHERNET_HEADER_BYTES = 14
MONTH_S = 30 * 86_400
PAGE = b"x" * 1_000
# A DNS answer for the name in the question: an A record with a TTL of a minute.
DNS_ANSWER = bytes.fromhex("c00c 0001 0001 0000003c 0004 c0000201")
ON_DEMAND = "127.0.0.1:9115"
PROBES = 20
PROBE_QUERIES = {
    "tcp": f"module=tcp_connect&target={HEADQUARTERS}:80",
    "ping": f"module=tcp_connect&target=ping://{HEADQUARTERS}",
    "dns": f"module=tcp_connect&target=dns://{HEADQUARTERS}/www.example.org",
    "http": f"module=http&target={HEADQUARTERS}:80",
    "https": f"module=https&target={HEADQUARTERS}:443",
}

children: list[subprocess.Popen[bytes]] = []


def inside(space: str | None, *command: str) -> list[str]:
    return [*(["ip", "netns", "exec", space] if space else []), *command]


def run(space: str | None, *command: str) -> str:
    return subprocess.run(inside(space, *command), check=True, stdout=subprocess.PIPE, text=True).stdout


def start(space: str | None, *command: str) -> subprocess.Popen[bytes]:
    children.append(subprocess.Popen(inside(space, *command), stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))
    return children[-1]


def stop(child: subprocess.Popen[bytes]) -> None:
    child.kill()
    child.wait()


def wait_until(what: str, condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 90
    while not condition():
        if time.monotonic() > deadline:
            sys.exit(f"timed out waiting until {what}")
        time.sleep(0.1)


def connect(name: str, near: str | None, near_ip: str, far: str, far_ip: str) -> None:
    """Joins two namespaces with a cable that carries no packets above its MTU, as a real one wouldn't."""
    run(near, "ip", "link", "add", name, "type", "veth", "peer", "name", name, "netns", far)
    for space, ip in (near, near_ip), (far, far_ip):
        run(space, "ip", "addr", "add", f"{ip}/24", "dev", name)
        run(space, "ip", "link", "set", name, "gso_max_segs", "1", "addrgenmode", "none")
        run(space, "ip", "link", "set", name, "up")


def build_network() -> None:
    run(None, "mount", "-t", "tmpfs", "none", "/run")
    run(None, "ip", "link", "set", "lo", "up")
    for space in "router", "provider", "headquarters":
        run(None, "ip", "netns", "add", space)
        run(space, "ip", "link", "set", "lo", "up")
        run(space, "sh", "-c", "echo 1 >/proc/sys/net/ipv4/ip_forward")
    connect("lan", None, "192.168.1.5", "router", "192.168.1.1")
    connect("line", "router", "198.51.100.2", "provider", "198.51.100.1")
    connect("core", "provider", "203.0.113.1", "headquarters", HEADQUARTERS)
    for device in DEVICES:
        run(None, "ip", "addr", "add", f"{device}/24", "dev", "lan")
    gateways = {None: "192.168.1.1", "router": "198.51.100.1", "provider": "198.51.100.2", "headquarters": "203.0.113.1"}
    for space, gateway in gateways.items():
        run(space, "ip", "route", "add", "default", "via", gateway)


def line_bytes() -> int:
    [link] = json.loads(run("router", "ip", "-json", "-statistics", "link", "show", "line"))
    return sum(way["bytes"] - ETHERNET_HEADER_BYTES * way["packets"] for way in link["stats64"].values())


class Page(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Type: text/html\r\nContent-Length: %d\r\n\r\n%s" % (len(PAGE), PAGE))


def serve(certificate: str) -> None:
    """Answers HTTP, HTTPS and DNS requests on all addresses."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate)
    secure = ThreadingHTTPServer(("", 443), Page)
    secure.socket = context.wrap_socket(secure.socket, server_side=True)
    for server in ThreadingHTTPServer(("", 80), Page), secure:
        threading.Thread(target=server.serve_forever, daemon=True).start()
    dns = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    dns.bind(("", 53))
    while True:
        query, client = dns.recvfrom(512)
        question = query[12 : query.index(0, 12) + 5]
        dns.sendto(query[:2] + bytes.fromhex("8180 0001 0001 0000 0000") + question + DNS_ANSWER, client)


class Site:
    """An agent at the site, and its manager at headquarters."""

    def __init__(self, agent: str, manager: str, directory: Path, targets: list[str], interval: str, *options: str) -> None:
        directory.mkdir(exist_ok=True)
        self.program = manager
        self.data = ("--data", str(directory / "manager"))
        self.fleet = directory / "fleet.json"
        entries = [{"name": f"branch-device-{n}", "address": address, "agents": ["branch"]} for n, address in enumerate(targets)]
        self.fleet.write_text(json.dumps({"targets": []}))
        self.start_manager()
        invitation = self.command("invite", "branch", "--public-address", f"{HEADQUARTERS}:65434").split("'")[1]
        fleet = json.loads(self.fleet.read_text()) | {"local": False, "defaults": {"interval": interval}, "targets": entries}
        self.fleet.write_text(json.dumps(fleet))
        agent_data = ("--data", str(directory / "agent"))
        run(None, agent, "join", invitation, *agent_data, "--no-run")
        self.agent = start(None, agent, *agent_data, *options)
        wait_until("all targets are up", lambda: self.has_delivered() and self.states() == ["up"] * len(targets))

    def start_manager(self) -> None:
        self.manager = start("headquarters", self.program, "serve", "--config", str(self.fleet), "--listen", "0.0.0.0:65434", *self.data)
        check = inside("headquarters", self.program, "status", *self.data)
        wait_until("the manager runs", lambda: subprocess.run(check, capture_output=True).returncode == 0)
        wait_until("the manager listens", lambda: ":65434" in run("headquarters", "ss", "-ltn"))

    def command(self, *arguments: str) -> str:
        return run("headquarters", self.program, *arguments, *self.data)

    def states(self) -> list[str]:
        return [target["state"] for target in json.loads(self.command("status", "--json"))["targets"]]

    def has_delivered(self) -> bool:
        agents = json.loads(self.command("status", "--json"))["agents"]
        return any(agent["name"] == "branch" and agent["connected"] and not agent["to_fetch"] for agent in agents)

    def results(self) -> int:
        return self.command("export").count('"ok":true')

    def close(self) -> None:
        stop(self.agent)
        stop(self.manager)


def monthly_mb(site: Site) -> float:
    """Measures two minutes, once the agent has found its routers and its targets have settled."""
    time.sleep(35)
    before = line_bytes()
    time.sleep(120)
    used = line_bytes() - before
    site.close()
    return used / 120 * MONTH_S / 1e6


def backlog_bytes(site: Site) -> float:
    """Returns the bytes for each result that the site catches up on after a minute without its manager."""
    stop(site.manager)
    results_before = site.results()
    time.sleep(60)
    before = line_bytes()
    site.start_manager()
    wait_until("the backlog has arrived", lambda: site.results() > results_before + 10_000 and site.has_delivered())
    site.close()
    return (line_bytes() - before) / (site.results() - results_before)


def probe_bytes(query: str) -> float:
    """Returns the bytes for one probe. Probes on demand involve neither a manager nor pings of the line."""
    before = line_bytes()
    for _ in range(PROBES):
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://{ON_DEMAND}/probe?{query}") as response:
            if b"probe_success 1" not in response.read():
                sys.exit(f"the probe {query} failed")
    time.sleep(1)  # The last connection is still closing.
    return (line_bytes() - before) / PROBES


def main(agent: str, manager: str, directory: Path) -> None:
    build_network()
    certificate = str(directory / "server.pem")
    request = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=www.example.org"]
    subprocess.run([*request, "-keyout", certificate, "-out", certificate], check=True, capture_output=True)
    for space in None, "headquarters":
        start(space, sys.executable, __file__, "--serve", certificate)
        wait_until("the targets listen", lambda: ":53 " in run(space, "ss", "-lun"))

    modules = directory / "modules.json"
    modules.write_text(json.dumps({"modules": [{"name": preset, "script": preset} for preset in ("http", "https")]}))
    prober = start(None, agent, "--data", str(directory / "prober"), "--http", ON_DEMAND, "--modules", str(modules), "--allow", f"{HEADQUARTERS}/32")
    wait_until("the agent listens", lambda: ON_DEMAND in run(None, "ss", "-ltn"))
    for kind, query in PROBE_QUERIES.items():
        print(kind, probe_bytes(query), flush=True)
    stop(prober)

    lan = [f"{device}:80" for device in DEVICES]
    for name, targets, options in ("idle", [], []), ("batched", lan, []), ("prompt", lan, ["--flush", "50ms"]):
        print(name, monthly_mb(Site(agent, manager, directory / name, targets, "10s", *options)), flush=True)
    print("backlog", backlog_bytes(Site(agent, manager, directory / "backlog", lan, "100ms")), flush=True)


if __name__ == "__main__":
    if sys.argv[1] == "--serve":
        serve(sys.argv[2])
    try:
        main(sys.argv[1], sys.argv[2], Path(sys.argv[3]))
    finally:
        for child in children:
            stop(child)
