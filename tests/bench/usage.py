"""Measures one row of "Traffic and flash" in `docs/inside/benchmarks.md`, on the network of `traffic.py`.

Run it as root, in namespaces of its own: `unshare -mn python3 usage.py AGENT MANAGER DIR ROW`. It mostly waits, so
several rows can run side by side.
"""

import json
import sys
import time
from dataclasses import dataclass
from pathlib import Path

from traffic import DEVICES, HEADQUARTERS, MONTH_S, Site, build_network, children, line_bytes, run, stop

SETTLE_S = 120
MEASURE_S = 600
DAY_S = 86_400
SECTOR_BYTES = 512


@dataclass
class Row:
    hosts: tuple[str, ...] = (*DEVICES, HEADQUARTERS)
    interval: str = "10s"
    agent_options: tuple[str, ...] = ()
    mount_options: str = "defaults"
    # These devices leave the LAN once all targets are up.
    down: tuple[str, ...] = ()


ROWS = {
    "default": Row(),
    "commit-30": Row(mount_options="commit=30"),
    "flush-10s": Row(agent_options=("--flush", "10s")),
    "flush-50ms": Row(agent_options=("--flush", "50ms")),
    "down": Row(down=(DEVICES[0],)),
    "minute": Row(interval="60s"),
    "idle": Row(hosts=()),
}


def mount_card(image: Path, mount_point: Path, options: str) -> Path:
    """Mounts a new ext4 on a loop device, and returns the file with the device's statistics."""
    mount_point.mkdir(parents=True)
    run(None, "mkfs.ext4", "-q", "-b", "4096", "-E", "lazy_itable_init=0,lazy_journal_init=0", str(image), "512M")
    run(None, "mount", "-o", f"loop,noatime,{options}", str(image), str(mount_point))
    mount_point.chmod(0o700)
    device = Path(run(None, "findmnt", "-no", "SOURCE", str(mount_point)).strip())
    return Path("/sys/block", device.name, "stat")


def written_bytes(statistics: Path) -> int:
    return int(statistics.read_text().split()[6]) * SECTOR_BYTES


def failed_targets(site: Site) -> set[str]:
    records = map(json.loads, site.command("export").splitlines())
    return {record["target"] for record in records if record.get("ok") is False}


def main(agent: str, manager: str, directory: Path, row: Row) -> None:
    build_network()
    statistics = mount_card(directory / "image", directory / "agent", row.mount_options)
    site = Site(agent, manager, directory, [f"ping://{host}" for host in row.hosts], row.interval, *row.agent_options)
    for device in row.down:
        run(None, "ip", "addr", "del", f"{device}/24", "dev", "lan")
    time.sleep(SETTLE_S)

    line_before = line_bytes()
    written_before = written_bytes(statistics)
    time.sleep(MEASURE_S)
    line_per_s = (line_bytes() - line_before) / MEASURE_S
    written_per_s = (written_bytes(statistics) - written_before) / MEASURE_S
    if site.agent.poll() is not None or site.states().count("up") != len(row.hosts) - len(row.down):
        sys.exit(f"the site is not in the expected state:\n{site.command('status')}")
    if len(failed_targets(site)) != len(row.down):
        sys.exit("probes have failed, which adds traffic and writes: measure again on a quieter machine")
    print(f"line: {line_per_s * MONTH_S / 1e6:.0f} MB in 30 days")
    print(f"disk: {written_per_s * DAY_S / 1e6:.0f} MB a day")


if __name__ == "__main__":
    try:
        main(sys.argv[1], sys.argv[2], Path(sys.argv[3], sys.argv[4]), ROWS[sys.argv[4]])
    finally:
        for child in children:
            stop(child)
