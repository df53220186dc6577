"""Measures what years of history cost a manager, and prints each figure as `NAME VALUE...`, one value for each build.

    unshare -rn python3 years.py history DIR BIN_DIR...    # 15 months of generated records; needs 3 GB in DIR
    unshare -mn python3 years.py writes DIR BIN_DIR...     # the writes to a loop device; needs root
"""

import argparse
import json
import os
import random
import resource
import shutil
import subprocess
import time
import urllib.request
import zlib
from collections.abc import Callable, Iterator
from pathlib import Path

SITES = [f"site-{number}" for number in range(5)]
MINUTE, HALF_HOUR, DAY = 60_000, 1_800_000, 86_400_000
INTERVAL = 10_000
NOW = int(time.time()) * 1000 // HALF_HOUR * HALF_HOUR
LIMIT = 1 << 30
PAGE = "127.0.0.1:8080"
# The first target of every site is a VPN that they share. Every fourth is a website, and the rest are on the LAN.
WEBSITE, DEVICE = (80_000, 0.5), (800, 0.2)
WEBSITE_P95_US = 182_000

children: list[subprocess.Popen[bytes]] = []


def start(*command: object) -> subprocess.Popen[bytes]:
    children.append(subprocess.Popen([str(word) for word in command], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))
    return children[-1]


def stop(child: subprocess.Popen[bytes]) -> None:
    child.kill()
    child.wait()


def run(*command: object) -> str:
    return subprocess.run([str(word) for word in command], check=True, stdout=subprocess.PIPE, text=True).stdout


def wait_until(what: str, condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + 1800
    while not condition():
        assert time.monotonic() < deadline, f"timed out waiting until {what}"
        time.sleep(0.1)


def target_names(site: str) -> list[str]:
    return ["vpn", *(f"{site}-{number}" for number in range(1, options.targets // len(SITES)))]


def write_fleet(path: Path, first_port: int) -> None:
    targets = [{"name": name, "address": "127.0.0.1:7000", "group": site} for site in SITES for name in target_names(site)[1:]]
    fleet = {
        "agents": [{"name": site, "address": f"127.0.0.1:{port}"} for port, site in enumerate(SITES, first_port)],
        "groups": [{"name": site, "agents": [site]} for site in SITES],
        "targets": [{"name": "vpn", "address": "127.0.0.1:7000", "agents": SITES}, *targets],
    }
    path.write_text(json.dumps(fleet))


def line_quality(at: int) -> str:
    us = random.randrange(20_000, 22_000)
    latency = f'"min_us":{us - 900},"p25_us":{us - 400},"p50_us":{us},"p75_us":{us + 800},"max_us":{us + 3000},"jitter_us":{us // 23}'
    figures = f'"latency":{{{latency}}},"gateway":{{"p50_us":{us // 35}}},"usual_us":21000,"lookup_us":{us + 999}'
    clock = f'"event":"clock","boot":"00000000-0000-4000-8000-000000000001","up_ms":{at - NOW + options.days * DAY}'
    return f'"at":{at},{clock},"path":{{}},"quality":{{"ms":60000,"sent":24,{figures}}}'


def records(site: str, begins: int, is_summarised: bool) -> Iterator[tuple[int, str]]:
    """Yields the records of half an hour, each with the count of its sequence numbers."""
    kinds = {name: WEBSITE if number % 4 == 1 else DEVICE for number, name in enumerate(target_names(site))}
    # Twelve times a year, the first site loses the VPN and one of its own targets.
    spacing = min(options.days, 365) * 4
    failing = list(kinds)[:3:2] if site == SITES[0] and (NOW - begins) // HALF_HOUR % spacing == spacing // 2 else []
    if is_summarised and not failing:
        times = f'"count":180,"from":{begins},"to":{begins + HALF_HOUR - INTERVAL}'
        rows = []
        for name, (us, sigma) in kinds.items():
            low, mean, p95, high = (int(us * 2.718 ** (sigma * z)) for z in (-2.7, sigma / 2, 1.645, 2.7))
            rows.append(f'{{"target":"{name}",{times},"min_us":{low},"mean_us":{mean},"max_us":{high},"p95_us":{p95}}}')
        for first in range(0, len(rows), 10):
            yield 1800, f'"at":{begins},"event":"summary","of":[{",".join(rows[first:first + 10])}]'
        yield from ((1, line_quality(at)) for at in range(begins, begins + HALF_HOUR, MINUTE))
        return
    for at in range(begins, begins + HALF_HOUR, INTERVAL):
        if at % MINUTE == 0:
            yield 1, line_quality(at)
        for name, (median_us, sigma) in kinds.items():
            us = int(median_us * random.lognormvariate(0, sigma))
            outcome = '"ok":false,"us":900,"why":"refused","text":"refused"' if name in failing else f'"ok":true,"us":{us},"connect_us":{us},"close_us":90'
            yield 1, f'"at":{at + random.randrange(3)},"target":"{name}",{outcome}'


def line(members: str) -> str:
    text = f"{{{members},"
    return f'{text}"c":"{zlib.crc32(text.encode()):08x}"}}\n'


def write_history(data: Path, number: int, site: str, summarised_until: int) -> None:
    """Writes what a manager without a limit would have."""
    agent = f"{number:016x}"
    folder = data / "history" / agent
    folder.mkdir(parents=True)
    (folder / "agent").write_text(site + "\n")
    seq = 0
    segment_ms = max(800 // options.targets, 1) * HALF_HOUR
    for begins in range(NOW - options.days * DAY, NOW, segment_ms):
        is_summarised = begins < summarised_until
        with open(folder / f"00000001-{agent}-{seq + 1:020}.jsonl", "w") as file:
            totals = f'"last":{seq},"stored":{seq},"summarised":0,"dropped":0,"thinned":{json.dumps(is_summarised)}'
            file.write(line(f'"base":"{agent}","agent":"{agent}","order":1,{totals}'))
            for half_hour in range(begins, min(begins + segment_ms, NOW), HALF_HOUR):
                for count, members in records(site, half_hour, is_summarised):
                    first = f'"first":{seq + 1},' if count > 1 else ""
                    seq += count
                    file.write(line(f'"seq":{seq},{first}{members}'))


def is_ready() -> bool:
    try:
        return urllib.request.urlopen(f"http://{PAGE}/readyz").status == 200
    except OSError:
        return False


def cpu_s(child: subprocess.Popen[bytes]) -> float:
    return sum(map(int, Path(f"/proc/{child.pid}/stat").read_text().split()[13:15])) / os.sysconf("SC_CLK_TCK")


def read_mb(child: subprocess.Popen[bytes]) -> float:
    return int(Path(f"/proc/{child.pid}/io").read_text().split()[1]) / 1e6


def is_idle(child: subprocess.Popen[bytes]) -> bool:
    before = read_mb(child)
    time.sleep(5)
    # On a busy machine, a thread may be waiting for the processor.
    states = [stat.read_text().rsplit(") ", 1)[1][0] for stat in Path(f"/proc/{child.pid}/task").glob("*/stat")]
    return read_mb(child) - before < 0.5 and "R" not in states


def stored_bytes(data: Path) -> int:
    # du fails if retention deletes a file meanwhile, but still prints the sum.
    return int(subprocess.run(["du", "-sb", data], capture_output=True).stdout.split()[0])


def date(days_ago: int) -> str:
    return time.strftime("%Y-%m-%d", time.gmtime((NOW - days_ago * DAY) / 1000))


def measure_history(programs: Path, data: Path) -> dict[str, float]:
    program = programs / "tcpmon-manager"
    write_fleet(data / "fleet.json", 7001)

    def serve(*arguments: str) -> subprocess.Popen[bytes]:
        manager = start(program, "serve", "--data", data, "--config", data / "fleet.json", "--http", PAGE, *arguments)
        wait_until("the page is complete", is_ready)
        return manager

    def report(*arguments: str) -> tuple[dict, float]:
        before = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
        text = run(program, "report", "--data", data, "--json", *arguments)
        return json.loads(text), sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - before

    def day(days_ago: int) -> dict:
        return report("--since", date(days_ago), "--until", date(days_ago - 1))[0]

    manager = serve("--history-limit", "8GiB")
    wait_until("the records are archived", lambda: is_idle(manager))
    figures = {"upgrade_s": cpu_s(manager)}
    stop(manager)
    manager = serve()
    wait_until("the limit is met", lambda: is_idle(manager) and stored_bytes(data) <= LIMIT)
    stop(manager)

    manager = serve()
    figures["page_s"] = cpu_s(manager)
    wait_until("the manager is idle", lambda: is_idle(manager))
    before = read_mb(manager)
    run(program, "set", "--data", data, "site-0-2", "title=Till")
    wait_until("the edit is applied", lambda: is_idle(manager))
    figures["edit_mb"] = read_mb(manager) - before
    stop(manager)

    year, figures["report_s"] = report("--since", "365d")
    _, figures["customer_s"] = report("--since", "365d", "group:site-0")
    figures["lost_vpns"] = len(year["sites"][0].get("partly", []))
    figures["causes"] = sum(1 for outage in year["outages"] if outage["why"])
    figures["old_lines"] = sum(1 for site in day(options.days - 1)["sites"] if site.get("p50_us"))
    figures["p95_error"] = abs(day(min(6, options.days - 1))["targets"][1]["p95_us"] / WEBSITE_P95_US - 1) * 100
    day_bytes = sum(file.stat().st_size for file in data.glob(f"archive/*/{date(2)}.jsonl"))
    figures["archive_mb"] = day_bytes * 365 / 1e6
    figures["kept_days"] = LIMIT / 4 / day_bytes if day_bytes else year["targets"][1]["probes"] * INTERVAL / DAY
    return figures


def history() -> list[dict[str, float]]:
    random.seed(1)
    for number, site in enumerate(SITES, 1):
        # All but the last 700 MB of results are summarised.
        write_history(options.dir / "generated", number, site, NOW - 700 * DAY // options.targets)
    results = []
    for programs in options.builds:
        data = shutil.copytree(options.dir / "generated", options.dir / "data", copy_function=os.link)
        results.append(measure_history(programs, data))
        shutil.rmtree(data)
    shutil.rmtree(options.dir / "generated")
    return results


def writes() -> list[dict[str, float]]:
    """Runs a fleet for each build at once. Only the managers have their data on the devices."""
    start(options.builds[0] / "tcpmon-server", "--listen", "127.0.0.1:7000")
    statistics = []
    for number, programs in enumerate(options.builds):
        home = options.dir / f"build-{number}"
        (home / "card").mkdir(parents=True)
        run("mkfs.ext4", "-q", "-b", "4096", "-E", "lazy_itable_init=0,lazy_journal_init=0", home / "image", "512M")
        run("mount", "-o", "loop,noatime", home / "image", home / "card")
        statistics.append(Path("/sys/block", Path(run("findmnt", "-no", "SOURCE", home / "card").strip()).name, "stat"))
        write_fleet(home / "fleet.json", 7001 + 10 * number)
        start(programs / "tcpmon-manager", "serve", "--data", home / "card/data", "--config", home / "fleet.json", "--http", "127.0.0.1:0")
        for port, site in enumerate(SITES, 7001 + 10 * number):
            # On loopback, an agent sends its results in batches only if it is told to.
            start(programs / "tcpmon-agent", "--name", site, "--data", home / site, "--listen", f"127.0.0.1:{port}", "--flush", "10s")
            time.sleep(3)
    written = []
    for seconds in 150, 600:
        time.sleep(seconds)
        written.append([int(file.read_text().split()[6]) * 512 / 1e6 for file in statistics])
    assert all(child.poll() is None for child in children), "a program has stopped"
    return [{"written_mb": (after - before) * 86_400 / 600} for before, after in zip(*written)]


if __name__ == "__main__":
    parser = argparse.ArgumentParser()
    parser.add_argument("part", choices=["history", "writes"])
    parser.add_argument("dir", type=Path)
    parser.add_argument("builds", type=Path, nargs="+")
    parser.add_argument("--targets", type=int, default=100)
    parser.add_argument("--days", type=int, default=456)
    options = parser.parse_args()
    run("ip", "link", "set", "lo", "up")
    try:
        measured = history() if options.part == "history" else writes()
    finally:
        for process in children:
            stop(process)
    for figure in measured[0]:
        print(figure, *(f"{of_build[figure]:.2f}" for of_build in measured))
