"""Measures every command and HTTP route of the manager while one dimension of its input grows tenfold.

Run it in a network namespace of its own: `unshare -rn python3 scale.py MANAGER DIR [DIMENSION...]`. It writes fleets,
catalogues and histories directly, and no agent connects. Each line of the output is tab-separated: the question, the
dimension, the unit of work, and then the work and the peak memory in MiB, first at the usual size and then at ten times that.

A question's cost is that of the command, plus the CPU time and the additional memory that the manager needs for it.
The speed of a virtual machine can halve within a minute, so the two sizes are measured in turns, one right after the other.
The work of `rehearse` is its instructions, because its CPU time grows faster than they do. Without Valgrind, it is left out.
"""

import contextlib
import fcntl
import functools
import itertools
import json
import math
import os
import resource
import shutil
import subprocess
import sys
import time
import urllib.error
import urllib.request
import zlib
from collections.abc import Callable, Iterator
from concurrent.futures import ProcessPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Any

Entry = dict[str, Any]
# The work, as CPU time in ms or as millions of instructions, and the peak memory in MiB.
Cost = tuple[float, float]
# The cost at the usual size, and right afterwards at ten times that.
Turn = list[Cost]

MINUTE_MS = 60_000
DAY_MS = 1_440 * MINUTE_MS
TOKEN = "a-token-for-the-benchmark"
# The manager reuses its view of the fleet for half a second, which would hide the cost of building it.
VIEW_LIFETIME_S = 0.55
# How often each question is asked at each size.
TURNS = 5
BACKGROUND_THREADS = ("link-", "judge", "keeper", "trends", "archive")
# By default, glibc keeps up to 64 MiB of freed memory, which would hide all that a question needs in a small fleet.
RETURN_FREED_MEMORY = {"MALLOC_TRIM_THRESHOLD_": "131072"}


@dataclass
class Size:
    """Site n has the agent `site{n}`, the group `c{n}` and four targets. Only site 1 grows, or is edited."""

    sites: int = 3
    targets: int = 100
    days: int = 2
    interval_min: int = 60
    windows: int = 0
    # For each target and each line, except those of site 0.
    incidents: int = 0
    # They are spread over a year. Every second one undoes the previous one.
    edits: int = 0
    # Returns the keys that an edit, given by its number, changes in a target. None stands for the fleet's defaults.
    edit: Callable[[int, Entry], Entry] | None = None


def edits_of(edit: Callable[[int, Entry], Entry] | None) -> Callable[[int], Size]:
    return lambda times: Size(days=30, interval_min=120, edits=72 * times, edit=edit)


DIMENSIONS: dict[str, Callable[[int], Size]] = {
    "targets": lambda times: Size(targets=1_000 * times, days=1),
    "sites": lambda times: Size(sites=50 * times, targets=4, days=1, interval_min=15, incidents=1),
    "days": lambda times: Size(targets=20, days=9 * times, interval_min=10),
    "incidents": lambda times: Size(targets=10, days=7, interval_min=1, incidents=40 * times),
    "windows": lambda times: Size(days=30, interval_min=120, windows=90 * times),
    "pauses": edits_of(lambda _, target: {"paused": True}),
    "settings": edits_of(lambda _, target: {"down_after": 2}),
    "defaults": edits_of(None),
    "renames": edits_of(lambda number, target: {"name": f"{target['name']}-{number}"}),
    "addresses": edits_of(lambda number, target: {"address": target["address"].replace(":80", f":{1_000 + number}")}),
    "moves": edits_of(lambda _, target: {"group": "spare"}),
    "removals": edits_of(lambda number, target: {"id": f"{number:04x}{target['id'][4:]}", "name": f"{target['name']}-{number}"}),
}

ROUTES = """/ /?q=t1-0 /target/t1-0 /site/site1 /badge/t1-0/uptime.svg /feed.atom /metrics /metrics/short /healthz /readyz
/api/v1/status /api/v1/targets/t1-0 /api/v1/outages?since=30d /api/v1/outages?target=t1-0 /api/v1/silences
/api/v1/report?since=1h /report?since=90d /report?since=90d&target=group:c0""".split()

# The commands in one tuple undo each other, so that they can be repeated.
COMMANDS = [
    ("validate",),
    ("status",),
    ("status --json",),
    ("status --short",),
    ("status t1-0",),
    ("status group:c0",),
    ("status agent:site0",),
    ("report --since 90d",),
    ("report --since 90d --format html",),
    ("report --since 1h",),
    ("report --since 90d t1-0",),
    ("report --since 90d group:c0",),
    ("report --since 90d agent:site0",),
    ("export --since 1h",),
    ("export --since 90d group:c0",),
    ("audit",),
    ("alert test sink",),
    ("reload",),
    ("silence t1-0", "unsilence t1-0"),
    ("add new=127.0.0.1:1 --group c0", "remove new"),
    ("pause t1-0", "resume t1-0"),
    ("set t1-0 slow=1s", "set t1-0 slow="),
    ("maintenance t0-0 Sun\t02:00-03:00", "maintenance t0-0 none"),
    ("invite guest --public-address 127.0.0.1:1", "revoke guest"),
]
REHEARSE = "rehearse --since 90d"


def compact(value: Entry) -> str:
    return json.dumps(value, separators=(",", ":"))


def checksummed(members: str) -> str:
    return f'{{{members},"c":"{zlib.crc32(f"{{{members},".encode()):08x}"}}\n'


class World:
    """A fleet file and a data directory."""

    def __init__(self, folder: Path, size: Size) -> None:
        self.folder = folder
        self.size = size
        self.now = int(time.time() * 1_000)
        self.began = self.now - 366 * DAY_MS
        self.edited_at = [self.began + (number + 1) * 365 * DAY_MS // size.edits for number in range(size.edits)]
        (folder / "data").mkdir(parents=True)
        (folder / "token").touch(0o600)
        (folder / "token").write_text(TOKEN)
        self.write_fleet()
        self.write_catalogue()
        for site in range(size.sites):
            self.write_history(site)

    def targets(self, site: int, edit: int | None = None) -> list[Entry]:
        """Returns a site's targets after the edit with this number, or before all edits."""
        targets = []
        for number in range(self.size.targets if site == 1 else 4):
            address = f"127.{1 + site // 250}.{site % 250}.1:80" if site != 1 else f"127.9.{number // 250}.{number % 250 + 1}:80"
            target = {"id": f"ffff{site:04x}{number:08x}", "name": f"t{site}-{number}", "address": address, "group": f"c{site}"}
            if site == 1 and self.size.edit and edit is not None and edit % 2 == 0:
                target |= self.size.edit(edit, target)
            targets.append(target)
        return targets

    def groups(self) -> list[Entry]:
        groups = [{"name": f"c{site}", "agents": [f"site{site}"]} for site in range(self.size.sites)]
        return [*groups, {"name": "spare", "agents": ["site1"]}]

    def windows(self) -> Iterator[tuple[list[str], int, int]]:
        for number in range(self.size.windows):
            start = (self.now - (number + 1) * self.size.days * DAY_MS // self.size.windows) // MINUTE_MS * MINUTE_MS
            yield ["group:c1" if number % 2 else f"t1-{number % self.size.targets}"], start, start + 20 * MINUTE_MS

    def write_fleet(self) -> None:
        def utc(ms: int) -> str:
            return time.strftime("%Y-%m-%dT%H:%MZ", time.gmtime(ms // 1_000))

        sites = range(self.size.sites)
        fleet = {
            "defaults": {"interval": f"{self.size.interval_min}m"},
            "agents": [{"name": f"site{site}", "address": f"127.0.0.1:{2_000 + site}"} for site in sites],
            "groups": [group | {"goal": 99} for group in self.groups()],
            "alerts": [{"name": "sink", "run": ["true"]}],
            "maintenance": [{"targets": targets, "from": utc(start), "to": utc(end), "exclude": True} for targets, start, end in self.windows()],
            "targets": [{key: target[key] for key in ("name", "address", "group")} for site in sites for target in self.targets(site)],
        }
        (self.folder / "fleet.json").write_text(json.dumps(fleet, indent=1))

    def write_catalogue(self) -> None:
        defaults = {"interval_us": self.size.interval_min * MINUTE_MS * 1_000}
        entries: list[tuple[int, str, Entry]] = [(self.began, "started", {}), (self.began, "defaults", defaults)]
        entries += [(self.began, "group", group) for group in self.groups()]
        for site in range(self.size.sites):
            entries += [(self.began, "target", target) for target in self.targets(site)]
            entries.append((self.began, "agent", {"name": f"site{site}", "anchors": []}))
        for number, (targets, start, end) in enumerate(self.windows()):
            entries.append((self.began, "window", {"number": number, "targets": targets, "from": start, "to": end, "exclude": True}))
        for number, at in enumerate(self.edited_at):
            if self.size.edit is None:
                entries.append((at, "defaults", defaults | ({} if number % 2 else {"down_after": 2})))
                continue
            for old, new in zip(self.targets(1, number - 1), self.targets(1, number)):
                if old["id"] != new["id"]:
                    entries.append((at, "removed", {"id": old["id"]}))
                entries.append((at, "target", new))
        lines = (compact({"at": at, "entry": kind} | members) + "\n" for at, kind, members in entries)
        (self.folder / "data/fleet.catalogue").write_text("".join(lines))

    def records(self, site: int) -> Iterator[tuple[int, str]]:
        """Yields the time and the other members of each of an agent's records."""
        interval_ms = self.size.interval_min * MINUTE_MS
        start = self.now - self.size.days * DAY_MS + site * interval_ms // self.size.sites
        rounds = range(start, self.now, interval_ms)
        rounds_per_incident = len(rounds) // self.size.incidents if site and self.size.incidents else None

        def clock(at: int) -> str:
            return f'"event":"clock","boot":"b","up_ms":{at - self.began}'

        yield start, '"event":"start","version":"0.4.0"'
        yield start, clock(start)
        edit = sum(at <= start for at in self.edited_at) - 1
        probed: list[tuple[str, str]] = []
        for number, at in enumerate(rounds):
            is_edited = site == 1 and edit + 1 < self.size.edits and self.edited_at[edit + 1] <= at
            edit += is_edited
            if number == 0 or is_edited:
                previous = probed
                probed = [(target["name"], target["address"]) for target in self.targets(site, edit) if "paused" not in target]
                since = self.edited_at[edit] if is_edited else at
                for name, address in sorted(set(previous) - set(probed)):
                    yield since, f'"event":"ended","target":"{name}","address":"{address}"'
                for name, address in sorted(set(probed) - set(previous)):
                    yield since, f'"event":"began","target":"{name}","address":"{address}","interval_ms":{interval_ms}'
            phase = (number + site) % rounds_per_incident if rounds_per_incident else None
            if phase in (15, 18):
                path = {"line": {"since": at, "evidence": "provider"}} if phase == 15 else {}
                yield at, f'{clock(at)},"path":{compact(path)}'
            outcome = f'"ok":true,"us":{900 + number % 200},"connect_us":880'
            if phase in range(5, 10):
                outcome = '"ok":false,"us":900,"why":"refused","text":"refused"'
            for name, _ in probed:
                yield at, f'"target":"{name}",{outcome}'

    def write_history(self, site: int) -> None:
        """Writes segments of the size that a manager with the default `--history-limit` would."""
        identifier = f"{site + 1:016x}"
        folder = self.folder / "data/history" / identifier
        folder.mkdir(parents=True)
        (folder / "agent").write_text(f"site{site}\n")
        lines = [checksummed(f'"seq":{seq},"at":{at},{members}') for seq, (at, members) in enumerate(self.records(site), 1)]
        per_segment = min(2**30 // self.size.sites // 16, 2**22) // 100
        for last in range(0, len(lines), per_segment):
            header = f'"base":"{identifier}","agent":"{identifier}","order":1,"last":{last},"stored":{last},"summarised":0,"dropped":0'
            path = folder / f"00000001-{identifier}-{last + 1:020}.jsonl"
            path.write_text(checksummed(header) + "".join(lines[last : last + per_segment]))


class Manager:
    """A running manager."""

    def __init__(self, program: str, folder: Path, *options: str) -> None:
        self.program = program
        self.folder = folder
        command = [program, "serve", "--config", "fleet.json", "--data", "data", "--listen", "127.0.0.1:0", *options]
        with (folder / "log").open("w") as log:
            env = os.environ | RETURN_FREED_MEMORY
            self.child = subprocess.Popen(command, cwd=folder, env=env, stdout=subprocess.PIPE, stderr=log, text=True)

    def __enter__(self) -> "Manager":
        return self

    def __exit__(self, *_: object) -> None:
        self.child.kill()
        self.child.wait()

    def wait_for_address(self, prefix: str) -> str:
        for line in self.child.stdout or []:
            if line.startswith(prefix):
                return line.split()[-1]
        raise RuntimeError(f"the manager has ended: {(self.folder / 'log').read_text()}")

    def cpu_ms(self) -> float:
        """Reads the clock that `clock_getcpuclockid` would return, which is far more precise than `/proc`."""
        return time.clock_gettime(~self.child.pid << 3 | 2) * 1_000

    def foreground_ms(self) -> float:
        """Returns the CPU time without that of the threads that work whether or not anybody asks a question."""
        background_ns = 0
        for thread in Path(f"/proc/{self.child.pid}/task").iterdir():
            with contextlib.suppress(OSError):
                if (thread / "comm").read_text().startswith(BACKGROUND_THREADS):
                    background_ns += int((thread / "schedstat").read_text().split()[0])
        return self.cpu_ms() - background_ns / 1e6

    def peak_mib(self) -> float:
        return int(Path(f"/proc/{self.child.pid}/status").read_text().split("VmHWM:")[1].split()[0]) / 1_024

    def cost_so_far(self) -> Cost:
        return self.cpu_ms(), self.peak_mib()

    def cost_of(self, ask: Callable[[str], Cost], question: str) -> Cost:
        # This resets the peak to the current size.
        Path(f"/proc/{self.child.pid}/clear_refs").write_text("5")
        mib_before = self.peak_mib()
        ms_before = self.foreground_ms()
        ms, mib = ask(question)
        return ms + max(self.foreground_ms() - ms_before, 0), mib + max(self.peak_mib() - mib_before, 0)

    def run(self, command: str) -> Cost:
        """Runs a command under GNU time, because a direct child would inherit this process's peak memory."""
        words = [word.replace("\t", " ") for word in command.split(" ")]
        before = resource.getrusage(resource.RUSAGE_CHILDREN)
        timed = ["time", "-f", "%M", self.program, *words, "--data", "data"]
        if words[0] == "validate":
            timed.append("fleet.json")
        done = subprocess.run(timed, cwd=self.folder, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)
        after = resource.getrusage(resource.RUSAGE_CHILDREN)
        if done.returncode:
            raise RuntimeError(f"{command} in {self.folder.name}: {done.stderr}")
        seconds = after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime
        return seconds * 1_000, int(done.stderr.split()[-1]) / 1_024

    def count_instructions(self, command: str) -> int:
        """Runs a command under Valgrind. The count leaves out the running manager."""
        # `rehearse` reads each site on a thread of its own, and Valgrind allows only 500 by default.
        tool = ["valgrind", "--tool=cachegrind", "--cache-sim=no", "--cachegrind-out-file=/dev/null", "--max-threads=1000"]
        counted = [*tool, self.program, *command.split(" "), "--data", "data"]
        done = subprocess.run(counted, cwd=self.folder, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)
        if done.returncode:
            raise RuntimeError(f"{command} in {self.folder.name}: {done.stderr}")
        return int(done.stderr.split("refs:")[1].split()[0].replace(",", ""))


def get(url: str, path: str) -> Cost:
    request = urllib.request.Request(url + path, headers={"Authorization": f"Bearer {TOKEN}"})
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request) as response:
        response.read()
    return 0, 0


def wait_until_ready(url: str) -> None:
    while True:
        try:
            get(url, "/readyz")
            return
        except urllib.error.HTTPError:
            time.sleep(0.2)


@contextlib.contextmanager
def alone() -> Iterator[None]:
    """Keeps the other workers idle. They would evict a large fleet from the processor's caches, and add to its cost."""
    with open(__file__) as script:
        fcntl.flock(script, fcntl.LOCK_EX)
        yield


def measure_routes(program: str, folders: list[Path]) -> Iterator[tuple[str, Turn]]:
    # Each route gets new managers. The memory that an earlier route has freed would hide much of what it needs in a small fleet.
    for route in ROUTES:
        with contextlib.ExitStack() as running:
            managers: dict[str, Manager] = {}
            start: Turn = []
            with alone():
                for folder in folders:
                    manager = running.enter_context(Manager(program, folder, "--http", "127.0.0.1:0", "--http-token-file", "token"))
                    url = "http://" + manager.wait_for_address("http on")
                    wait_until_ready(url)
                    managers[url] = manager
                    start.append(manager.cost_so_far())
            yield "serve --http", start
            for _ in range(TURNS):
                time.sleep(VIEW_LIFETIME_S)
                with alone():
                    turn = [manager.cost_of(functools.partial(get, url), route) for url, manager in managers.items()]
                yield route, turn


def measure_start(program: str, folder: Path) -> Cost:
    with Manager(program, folder) as manager:
        manager.wait_for_address("listening on")
        return manager.cost_so_far()


def measure_rehearse(manager: Manager) -> Cost:
    # The memory needs a run of its own, because Valgrind adds to it.
    _, mib = manager.cost_of(manager.run, REHEARSE)
    return manager.count_instructions(REHEARSE) / 1e6, mib


def measure_commands(program: str, folders: list[Path]) -> Iterator[tuple[str, Turn]]:
    for _ in range(TURNS):
        with alone():
            turn = [measure_start(program, folder) for folder in folders]
        yield "serve", turn
    with contextlib.ExitStack() as running:
        with alone():
            # The part `costs` measures what an edit adds to this with `--http`.
            managers = [running.enter_context(Manager(program, folder)) for folder in folders]
            for manager in managers:
                manager.wait_for_address("listening on")
        if shutil.which("valgrind"):
            with alone():
                turn = [measure_rehearse(manager) for manager in managers]
            yield REHEARSE, turn
        for commands in COMMANDS:
            for command in commands * TURNS:
                with alone():
                    turn = [manager.cost_of(manager.run, command) for manager in managers]
                yield command.replace("\t", " "), turn


def summarise(turns: list[Turn]) -> Turn:
    """Returns the work of the turn with the median growth, and the most memory that each size needed in any turn."""

    def growth(turn: Turn) -> float:
        (usual, _), (tenfold, _) = turn
        return tenfold / usual if usual else math.inf

    median = sorted(turns, key=growth)[len(turns) // 2]
    return [(work, max(turn[size][1] for turn in turns)) for size, (work, _) in enumerate(median)]


def measure(program: str, parent: Path, dimension: str) -> dict[str, Turn]:
    folders = []
    for times in (1, 10):
        folder = parent / f"{dimension}-{times}"
        folders.append(folder)
        with alone():
            World(folder, DIMENSIONS[dimension](times))
            # The first start completes the data directory.
            measure_start(program, folder)
    turns: dict[str, list[Turn]] = {}
    for question, turn in itertools.chain(measure_routes(program, folders), measure_commands(program, folders)):
        turns.setdefault(question, []).append(turn)
    for folder in folders:
        shutil.rmtree(folder)
    return {question: summarise(found) for question, found in turns.items()}


def main() -> None:
    program, folder, *dimensions = sys.argv[1:]
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    if not shutil.which("valgrind"):
        print("scale: rehearse skipped, as there is no valgrind", file=sys.stderr)
    # The workers overlap their pauses.
    with ProcessPoolExecutor(4) as pool:
        jobs = {dimension: pool.submit(measure, program, Path(folder), dimension) for dimension in dimensions or DIMENSIONS}
        for dimension, job in jobs.items():
            for question, (usual, tenfold) in job.result().items():
                figures = (f"{figure:.1f}" for figure in (*usual, *tenfold))
                unit = "million instructions" if question == REHEARSE else "ms"
                print(question, dimension, unit, *figures, sep="\t", flush=True)


if __name__ == "__main__":
    main()
