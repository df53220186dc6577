"""Measures costs as ratios within one run, and prints each as `NAME VALUE...`, one value for each build.

    unshare -rn python3 costs.py costs DIR BIN_DIR...     # the work of edits, reports, archiving and exports
    unshare -rn python3 costs.py copies DIR BIN_DIR...    # the memory of pages, maintenance windows and cookies
"""

import argparse
import http.client
import http.server
import json
import os
import resource
import selectors
import shutil
import socket
import subprocess
import threading
import time
import urllib.request
from pathlib import Path

import years
from years import DAY, HALF_HOUR, PAGE, SITES, cpu_s, date, is_idle, is_ready, read_mb, run, start, stop, wait_until

Figures = dict[str, float]
Process = subprocess.Popen[bytes]

HOUR = 2 * HALF_HOUR
TARGETS, DAYS = 200, 11
BUDGET_MIB = 256
# The histories end at six in the evening, UTC, because a cost may depend on how much of the day has passed.
years.NOW = (years.NOW - 18 * HOUR) // DAY * DAY + 18 * HOUR


def least_cpu_s(*command: object, repeats: int) -> float:
    """Returns the CPU time of the fastest run. The output goes to a file, because grep stops early at /dev/null."""
    seconds = []
    for _ in range(repeats):
        before = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
        with open(options.dir / "output", "w") as output:
            subprocess.run([str(word) for word in command], check=True, stdout=output)
        seconds.append(sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - before)
    return min(seconds)


def cpu_ratio(command: list[object], baseline: list[object]) -> float:
    """Compares the fastest runs of two commands. They take turns, because the machine's speed can halve for seconds."""
    turns = [[least_cpu_s(*words, repeats=1) for words in (command, baseline)] for _ in range(25)]
    command_s, baseline_s = map(min, zip(*turns, strict=True))
    return command_s / baseline_s


def peak_mib(child: Process) -> float:
    return int(Path(f"/proc/{child.pid}/status").read_text().split("VmHWM:")[1].split()[0]) / 1024


def new_data(fleet: dict) -> Path:
    """Replaces the data directory with one that has only this fleet file."""
    data = options.dir / "data"
    shutil.rmtree(data, ignore_errors=True)
    data.mkdir()
    (data / "fleet.json").write_text(json.dumps(fleet))
    return data


def with_history(name: str, targets: int, days: int, raw_hours: int, sites: list[str]) -> Path:
    """Returns a new data directory with a history, which is generated once for all builds."""
    years.options = argparse.Namespace(targets=targets, days=days)
    if not (options.dir / name).exists():
        for number, site in enumerate(sites, 1):
            years.write_history(options.dir / name, number, site, years.NOW - raw_hours * HOUR)
    data = shutil.copytree(options.dir / name, new_data({}), copy_function=os.link, dirs_exist_ok=True)
    years.write_fleet(data / "fleet.json", 7001)
    return data


def paths(data: Path) -> list[object]:
    return ["--data", data, "--config", data / "fleet.json"]


def serve_page(program: Path, data: Path) -> Process:
    manager = start(program, "serve", *paths(data), "--http", PAGE)
    wait_until("the page is complete", is_ready)
    return manager


def archive_and_reports(program: Path, data: Path) -> Figures:
    def report(days_ago: int) -> list[object]:
        return [program, "report", *paths(data), "--json", "--since", date(days_ago), "--until", date(days_ago - 1)]

    manager = start(program, "serve", *paths(data))
    wait_until("the records are archived", lambda: len(list(data.glob(f"archive/*/{date(1)}.jsonl"))) == len(SITES))
    archive_s = cpu_s(manager)
    stop(manager)
    stored_s = least_cpu_s(program, "report", *paths(data), "--json", "--since", date(0), repeats=3)
    # The report replays the 18 hours of the last day, and the hour before.
    return {"summaries": archive_s / (DAYS * 24 - 18) / (stored_s / 19), "yesterday": cpu_ratio(report(1), report(2))}


def edits(program: Path, data: Path) -> Figures:
    manager = serve_page(program, data)
    wait_until("the manager is idle", lambda: is_idle(manager))
    start_s, start_mb = cpu_s(manager), read_mb(manager)
    seconds, megabytes = [], []
    for words in "add new=127.0.0.1:7000 --group site-0", "pause site-1-1", "set site-2-1 slow=1s":
        before_s, before_mb = cpu_s(manager), read_mb(manager)
        run(program, *words.split(), "--data", data)
        urllib.request.urlopen(f"http://{PAGE}/").read()
        wait_until("the edit is applied", lambda: is_idle(manager))
        seconds.append(cpu_s(manager) - before_s)
        megabytes.append(read_mb(manager) - before_mb)
    stop(manager)
    return {"edit_cpu": max(seconds) / start_s, "edit_read": max(megabytes) / start_mb}


def export(program: Path) -> float:
    data = with_history("week", 20 * len(SITES), 7, 7 * 24, SITES[:1])
    manager = start(program, "serve", *paths(data))
    wait_until("the targets are known", (data / "fleet.catalogue").exists)
    stop(manager)
    grep = ["grep", "-hF", '"site-0-2"', *data.glob("history/*/*.jsonl")]
    return cpu_ratio([program, "export", "--data", data, "--since", "30d", "site-0-2"], grep)


def set_among_groups_s(program: Path, count: int) -> float:
    fleet = {
        "agents": [{"name": f"pi{number}", "address": f"127.0.0.1:{20_000 + number}"} for number in range(count)],
        "groups": [{"name": f"site{number}", "agents": [f"pi{number}"]} for number in range(count)],
        "targets": [f"t{number} https://host{number}.example.org/?key=abcdefgh{number}" for number in range(count)],
    }
    return min(least_cpu_s(program, "set", "t1", "interval=20s", *paths(new_data(fleet)), repeats=1) for _ in range(3))


def costs(programs: Path) -> Figures:
    program = programs / "tcpmon-manager"
    data = with_history("sites", TARGETS, DAYS, 22, SITES)
    figures = archive_and_reports(program, data) | edits(program, data)
    figures["export"] = export(program)
    figures["set"] = set_among_groups_s(program, 1_000) / set_among_groups_s(program, 100)
    return figures


def loopback_targets(count: int) -> list[str]:
    """Returns targets that alternate between the ports 7000 and 7001."""
    return [f"t{number} 127.1.{number // 250}.{number % 250 + 1}:{7000 + number % 2}" for number in range(count)]


def start_server(programs: Path, port: int) -> Process:
    return start(programs / "tcpmon-server", "--listen", f"0.0.0.0:{port}", "--quiet")


def open_pages(programs: Path) -> float:
    """Half of the targets fail and recover, first without viewers and then with them."""
    screens = selectors.DefaultSelector()

    def watch() -> None:
        deadline = time.monotonic() + 7
        while time.monotonic() < deadline:
            for key, _ in screens.select(0.2):
                assert key.data.recv(1 << 20), "the manager has closed a page's stream"

    def fail_and_recover() -> float:
        watch()
        server = start_server(programs, 7001)
        watch()
        stop(server)
        return peak_mib(manager)

    server = start_server(programs, 7000)
    defaults = {"interval": "5s", "timeout": "4s", "retry_interval": "1s"}
    manager = serve_page(programs / "tcpmon-manager", new_data({"defaults": defaults, "targets": loopback_targets(2_000)}))
    alone_mib = fail_and_recover()
    for _ in range(192):
        screen = socket.create_connection(("127.0.0.1", int(PAGE.split(":")[1])))
        screen.sendall(f"GET /?live= HTTP/1.1\r\nHost: {PAGE}\r\nAccept: text/event-stream\r\n\r\n".encode())
        screens.register(screen, selectors.EVENT_READ, screen)
        time.sleep(0.005)
    viewed_mib = fail_and_recover()
    stop(manager)
    stop(server)
    return viewed_mib / alone_mib


def windows_mib(programs: Path, count: int) -> float:
    windows = [{"targets": ["*"], "weekly": f"daily {hour:02}:40-{hour:02}:50", "exclude": True} for hour in range(count)]
    servers = [start_server(programs, port) for port in (7000, 7001)]
    fleet = {"defaults": {"interval": "1h"}, "targets": loopback_targets(5_000), "maintenance": windows}
    manager = serve_page(programs / "tcpmon-manager", new_data(fleet))
    time.sleep(8)
    mib = peak_mib(manager)
    for child in manager, *servers:
        stop(child)
    return mib


class CookieChain(http.server.BaseHTTPRequestHandler):
    """Fills the cookie jar in three redirects, and adds nine more. Each is delayed, so that the probes overlap."""

    def do_GET(self) -> None:
        step = int(self.path[1:])
        time.sleep(0.3)
        self.send_response(302 if step < 12 else 200)
        self.send_header("Location", f"/{step + 1}")
        for number in range(70 if step < 3 else 0):
            self.send_header("Set-Cookie", f"c{step}-{number}={'v' * 4_000}")
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *_: object) -> None:
        pass


def cookies_mib(programs: Path) -> float:
    # The requests' `Cookie` headers are far longer than Python accepts by default.
    http.client._MAXLINE = 1 << 20
    http.server.ThreadingHTTPServer.request_queue_size = 1_000
    with http.server.ThreadingHTTPServer(("0.0.0.0", 7002), CookieChain) as server:
        # A probe may close its connection at any time.
        server.handle_error = lambda *_: None
        threading.Thread(target=server.serve_forever).start()
        targets = [f"t{number} http://127.1.{number // 250}.{number % 250 + 1}:7002/0" for number in range(300)]
        manager = start(programs / "tcpmon-manager", "serve", *paths(new_data({"defaults": {"interval": "10s", "timeout": "9s"}, "targets": targets})))
        time.sleep(20)
        mib = peak_mib(manager)
        stop(manager)
        server.shutdown()
    return mib


def copies(programs: Path) -> Figures:
    data = new_data({"targets": [{"name": "n" * 8_000_000, "address": "127.0.0.1:7000"}]})
    validated = subprocess.run([programs / "tcpmon-manager", "validate", data / "fleet.json"], capture_output=True)
    return {
        "long_name": validated.returncode == 0,
        "pages": open_pages(programs),
        "windows": windows_mib(programs, 20) / windows_mib(programs, 0),
        "cookies": cookies_mib(programs) / BUDGET_MIB,
    }


if __name__ == "__main__":
    parser = argparse.ArgumentParser()
    parser.add_argument("part", choices=["costs", "copies"])
    parser.add_argument("dir", type=Path)
    parser.add_argument("builds", type=Path, nargs="+")
    options = parser.parse_args()
    options.dir.mkdir(parents=True, exist_ok=True)
    run("ip", "link", "set", "lo", "up")
    try:
        measured = [(costs if options.part == "costs" else copies)(programs) for programs in options.builds]
    finally:
        for process in years.children:
            stop(process)
    for figure in measured[0]:
        print(figure, *(f"{of_build[figure]:.3f}" for of_build in measured))
