"""compat.py PREVIOUS CURRENT OUTDATED: tests the programs in the directory CURRENT with those of the release in PREVIOUS.

The previous release sets up a fleet and records a history, which both versions must read alike. Then a service fails, and the
fleet is upgraded before it recovers, once in each order. The agents in OUTDATED are so old that the manager must refuse them.
"""
import csv
import json
import re
import socket
import subprocess
import sys
import time
import urllib.request
from collections.abc import Callable
from datetime import datetime, timezone
from pathlib import Path
from typing import Any

import rig

PREVIOUS, CURRENT = (Path(argument).resolve() for argument in sys.argv[1:3])
# The versions of the manager and of the agents at each step of an upgrade.
ORDERS = {"manager-first": [(CURRENT, PREVIOUS), (CURRENT, CURRENT)], "agents-first": [(PREVIOUS, CURRENT), (CURRENT, CURRENT)]}
AGENTS = ["attic", "shop"]
JSON_ROUTES = ["/api/v1/status", "/api/v1/targets/web", "/api/v1/outages", "/api/v1/report", "/api/v1/silences"]
# What a report has counted. The figures that are derived from these may be corrected.
COUNTED = ["name", "probes", "ok", "outages", "down_ms", "excluded_ms", "goal"]
# Long enough for a very busy machine.
PATIENCE_S = 120


def wait_for(what: str, found: Callable[[], Any]) -> Any:
    return rig.wait_for(PATIENCE_S, what, found, pause=0.1)


def expect(what: str, found: Any, expected: Any) -> None:
    assert found == expected, f"{what}: expected {expected!r}, found {found!r}"


def run(*command: str | Path) -> str:
    return rig.run(*command, timeout=PATIENCE_S)


def key_paths(value: Any, path: str = "") -> set[str]:
    if isinstance(value, dict):
        return {found for key, item in value.items() for found in {f"{path}.{key}", *key_paths(item, f"{path}.{key}")}}
    return {found for item in value for found in key_paths(item, path)} if isinstance(value, list) else set()


def free_address() -> str:
    """Returns an address that stays free, because nothing else runs in this network namespace."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        # Another host address keeps the port apart from those of outgoing connections.
        return f"127.0.0.2:{listener.getsockname()[1]}"


def announced(webhook: rig.Webhook, target: str) -> list[str]:
    """Returns the states of a target that the webhook has been told."""
    return [event["state"] for event in webhook.events() if event.get("target") == target]


class Fleet:
    """A manager, an agent that it dials, an agent that has joined it, and two services."""

    def __init__(self, directory: Path) -> None:
        directory.mkdir(exist_ok=True)
        self.directory = directory
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        self.addresses = {name: free_address() for name in ["manager", "http", "attic", "web", "db"]}
        self.version = PREVIOUS

    def start(self, name: str, *command: str | Path) -> None:
        self.stop(name)
        self.processes[name] = rig.start(name, *command)

    def stop(self, *names: str) -> None:
        rig.stop(*[self.processes.pop(name) for name in names if name in self.processes])

    def start_service(self, name: str) -> None:
        self.start(name, PREVIOUS / "tcpmon-server", "--quiet", "--listen", self.addresses[name])

    def start_agents(self, version: Path) -> None:
        agent = version / "tcpmon-agent"
        self.start("attic", agent, "--data", self.directory / "attic", "--name", "attic", "--listen", self.addresses["attic"])
        self.start("shop", agent, "--data", self.directory / "shop")

    def start_manager(self, version: Path) -> None:
        self.version = version
        addresses = ["--listen", self.addresses["manager"], "--http", self.addresses["http"]]
        files = ["--config", self.directory / "fleet.json", "--data", self.directory / "manager"]
        self.start("manager", version / "tcpmon-manager", "serve", "--flush", "100ms", *addresses, *files)
        wait_for("the manager", lambda: self.get("/readyz", if_refused=""))

    def ask(self, *arguments: str, version: Path | None = None) -> str:
        return run((version or self.version) / "tcpmon-manager", *arguments, "--data", self.directory / "manager")

    def get(self, path: str, if_refused: str | None = None) -> str:
        try:
            with urllib.request.urlopen(f"http://{self.addresses['http']}{path}", timeout=PATIENCE_S) as response:
                return response.read().decode()
        except OSError:
            if if_refused is None:
                raise
            return if_refused

    def status(self) -> dict[str, Any]:
        return json.loads(self.get("/api/v1/status"))

    def wait_for_state(self, name: str, state: str) -> None:
        """Waits until each of the target's agents has sent a new result with this state."""
        began_ms = time.time() * 1000

        def is_reached() -> bool:
            rows = [row for target in self.status()["targets"] if target["name"] == name for row in target["agents"]]
            return bool(rows) and all(row["state"] == state and (row["at"] or 0) > began_ms for row in rows)

        wait_for(f"{name} to be {state}", is_reached)

    def check_records(self) -> None:
        def fetched() -> list[dict[str, Any]]:
            agents = json.loads(self.ask("audit", "--json"))["agents"]
            return agents if all(agent["to_fetch"] == 0 for agent in agents) else []

        for agent in wait_for("all records", fetched):
            expect(f"lost records of {agent['name']}", [agent[key] for key in ["dropped", "missing", "duplicate"]], [0, 0, 0])
        expect("files that were taken for damaged", list(self.directory.rglob("*.bad")), [])

    def past(self, period: list[str], version: Path) -> dict[str, Any]:
        """Returns what a version reads from the history of a period."""
        report = json.loads(self.ask("report", "--json", *period, version=version))
        return {
            "targets": [[target[key] for key in COUNTED] for target in report["targets"]],
            "outages": [[outage[key] for key in ["target", "from", "until"]] for outage in report["outages"]],
            "pauses": [[gap[key] for key in ["target", "from", "until"]] for gap in report["unobserved"] if gap["cause"] == "paused"],
            "records": self.ask("export", *period, version=version).splitlines(),
        }

    def interfaces(self) -> set[str]:
        """Returns the names that scripts can depend on: JSON keys, metrics, and CSV columns with their positions."""
        names = set(re.findall(r"(?m)^tcpmon_\w+", self.get("/metrics")))
        for route in JSON_ROUTES:
            names |= key_paths(json.loads(self.get(route)), route)
        for command in ["status", "report", "audit", "silence"]:
            names |= key_paths(json.loads(self.ask(command, "--json")), command)
        columns = next(csv.reader(self.ask("report", "--format", "csv").splitlines()))
        return names | {f"column {index}: {name}" for index, name in enumerate(columns)}


def options(version: Path) -> set[str]:
    """Returns every command and option in the help texts."""
    found = set()
    for program in ["tcpmon-server", "tcpmon-agent", "tcpmon-manager"]:
        commands = re.findall(r"(?m)^  (\w+)  ?\w", run(version / program, "--help").partition("\nCommands")[2])
        for command in [[], *([name] for name in commands if name != "command")]:
            text = run(version / program, *command, "--help")
            found |= {" ".join([program, *command, option]) for option in re.findall(r"(?m)^  (--?[\w-]+)", text)}
    return found


def now() -> str:
    """Returns a whole second, after waiting for it, so that everything so far is earlier."""
    second = int(time.time()) + 1
    wait_for("the next second", lambda: time.time() >= second)
    return datetime.fromtimestamp(second, timezone.utc).strftime("%Y-%m-%dT%H:%M:%SZ")


def set_up(fleet: Fleet, webhook: rig.Webhook) -> None:
    web = fleet.addresses["web"]
    (fleet.directory / "fleet.json").write_text(json.dumps({
        "local": True,
        "zone": "Europe/Berlin",
        "defaults": {"interval": "1s", "timeout": "900ms", "retry_interval": "200ms"},
        "agents": [{"name": "attic", "address": fleet.addresses["attic"]}],
        "groups": [{"name": "acme", "title": "Acme", "goal": 99.5}],
        "targets": [
            {"name": "web", "address": web, "group": "acme", "agents": ["local", "attic"]},
            {"name": "database", "address": fleet.addresses["db"]},
            {"name": "echo", "address": web, "script": [{"send": "hello"}, {"expect": "hello"}]},
            {"name": "page", "address": f"http://{fleet.addresses['http']}/readyz", "agents": ["attic"]},
            {"name": "backup", "cron": "30 2 * * *"},
        ],
        "alerts": [{"name": "ops", "webhook": f"http://{webhook.address}/", "body": "json", "on": ["down", "up"], "group_wait": "0s"}],
    }))
    fleet.start_service("web")
    fleet.start_service("db")
    fleet.start_manager(PREVIOUS)
    invitation = json.loads(fleet.ask("invite", "shop", "--json"))["invitation"]
    run(PREVIOUS / "tcpmon-agent", "join", invitation, "--no-run", "--data", fleet.directory / "shop")
    fleet.start_agents(PREVIOUS)
    fleet.wait_for_state("database", "up")


def record_history(fleet: Fleet, webhook: rig.Webhook) -> list[str]:
    """Records an outage, a rename and a pause. Returns the options that select their period."""
    since = now()
    fleet.stop("web")
    wait_for("the alert", lambda: announced(webhook, "web") == ["down"])
    fleet.start_service("web")
    wait_for("the recovery", lambda: announced(webhook, "web") == ["down", "up"])
    fleet.wait_for_state("echo", "up")
    fleet.ask("set", "database", "name=db")
    fleet.ask("pause", "echo")
    fleet.wait_for_state("db", "up")
    fleet.ask("resume", "echo")
    fleet.ask("silence", "echo", "--note", "kept by every version")
    fleet.wait_for_state("echo", "up")
    until = now()
    fleet.wait_for_state("db", "up")
    fleet.check_records()
    return ["--since", since, "--until", until]


def check_upgrade(fleet: Fleet, webhook: rig.Webhook, steps: list[tuple[Path, Path]]) -> None:
    set_up(fleet, webhook)
    check_in = re.findall(r"/beat/\w+", fleet.ask("status", "backup"))[0]
    fleet.get(check_in)
    period = record_history(fleet, webhook)
    past = fleet.past(period, PREVIOUS)
    assert all(past.values()), f"the history is incomplete: {past}"
    expect("the history", fleet.past(period, CURRENT), past)
    print("ok: both versions read the same history")

    fleet.stop("db")
    wait_for("the alert", lambda: announced(webhook, "db") == ["down"])
    fleet.wait_for_state("db", "down")
    interfaces = fleet.interfaces()
    agents_version = PREVIOUS
    for step, (manager, agents) in enumerate(steps):
        if manager != fleet.version:
            fleet.start_manager(manager)
        if agents != agents_version:
            fleet.start_agents(agents)
            agents_version = agents
        fleet.wait_for_state("db", "down")
        if manager == CURRENT:
            # An agent of the previous release would reject this key, and with it the next target.
            fleet.ask("set", "page", "cert=trusted")
        fleet.ask("add", f"new{step}={fleet.addresses['web']}", "--set", f"agents={','.join(AGENTS)}")
        fleet.wait_for_state(f"new{step}", "up")
        fleet.wait_for_state("page", "up")
        fleet.get(check_in)
        fleet.wait_for_state("backup", "up")
        assert "kept by every version" in fleet.ask("silence"), "the silence is gone"
        fleet.check_records()
        expect("the history", fleet.past(period, manager), past)
        expect("the alerts", announced(webhook, "db"), ["down"])
        names = ["current" if version == CURRENT else "previous" for version in (manager, agents)]
        print("ok: the {} manager with the {} agents".format(*names))
    expect("keys, metrics and columns that are gone", interfaces - fleet.interfaces(), set())
    print("ok: every JSON key, metric and CSV column is still there")

    fleet.start_service("db")
    wait_for("the recovery", lambda: announced(webhook, "db")[1:])
    fleet.wait_for_state("db", "up")
    fleet.check_records()
    expect("the alerts", [announced(webhook, name) for name in ["web", "db", "backup"]], [["down", "up"], ["down", "up"], []])
    report = json.loads(fleet.ask("report", "--json"))
    expect("the outages of db", [outage["until"] is None for outage in report["outages"] if outage["target"] == "db"], [False])
    added = [target["name"] for target in report["targets"] if target["name"].startswith("new") and target["ok"]]
    expect("the targets that the versions added", len(added), len(steps))
    print("ok: the outage is announced once and reported once")
    fleet.stop(*fleet.processes)


def check_refusal(fleet: Fleet, webhook: rig.Webhook, outdated: Path) -> None:
    """Upgrades only the manager, restarts it, and then upgrades the agents."""
    (fleet.directory / "fleet.json").write_text(json.dumps({
        "defaults": {"interval": "1s", "timeout": "900ms"},
        "agents": [{"name": "attic", "address": fleet.addresses["attic"]}],
        "targets": [{"name": "web", "address": fleet.addresses["web"]}],
        "alerts": [{"name": "ops", "webhook": f"http://{webhook.address}/", "body": "json", "group_wait": "5s"}],
    }))
    fleet.start_service("web")
    fleet.start_manager(outdated)
    invitation = json.loads(fleet.ask("invite", "shop", "--json"))["invitation"]
    run(outdated / "tcpmon-agent", "join", invitation, "--no-run", "--data", fleet.directory / "shop")
    fleet.start_agents(outdated)
    fleet.ask("set", "web", f"agents={','.join(AGENTS)}")
    wait_for("both agents", lambda: all(agent["connected"] for agent in fleet.status()["agents"]))
    fleet.wait_for_state("web", "up")

    def told() -> list[tuple[str, str]]:
        return sorted((event.get("agent") or event["text"], event.get("problem") or event["state"]) for event in webhook.events())

    refusals = [(agent, "outdated") for agent in AGENTS]
    for _ in range(2):
        fleet.start_manager(CURRENT)
        wait_for("the refusals", lambda: fleet.ask("status").count("needs an upgrade: ") >= len(AGENTS))
        wait_for("the alerts", lambda: len(told()) >= len(AGENTS))
        expect("the alerts", told(), refusals)
    print("ok: outdated agents are refused, and announced once")

    until = now()
    fleet.start_agents(CURRENT)
    fleet.wait_for_state("web", "up")
    wait_for("the end of the alerts", lambda: len(told()) >= 2 * len(AGENTS))
    expect("the alerts", told(), sorted([*refusals, *((agent, "connected") for agent in AGENTS)]))
    fleet.check_records()
    report = json.loads(fleet.ask("report", "--json", "--since", "1h", "--until", until))
    expect("the outages", report["outages"], [])
    print("ok: after their upgrade, the agents deliver all their results")


def main() -> None:
    directory = rig.begin("compat")
    expect("commands and options that are gone", options(PREVIOUS) - options(CURRENT), set())
    print("ok: every command and option is still there")
    for order, steps in ORDERS.items():
        check_upgrade(Fleet(directory / order), rig.Webhook().start(), steps)
    check_refusal(Fleet(directory / "refusal"), rig.Webhook().start(), Path(sys.argv[3]).resolve())
    rig.finish()


if __name__ == "__main__":
    main()
