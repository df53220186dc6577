"""Usage: recordings.py FOLDER COMMAND...

Replays each *.txt and *.txt.xz in FOLDER, and prints the incidents, messages and traffic. A file has a line `SECOND MILLISECONDS` for each
ping, about one a second, with a dash for a lost one. COMMAND runs the simulator.

If FOLDER has a program `truth`, which prints `BAD FROM TO` and `GOOD FROM TO` for a file, the result is scored beside pfSense's default
rule. The suite then fails unless 90 % of the bad periods have an incident, and no degraded period begins in a good one. It also fails if a message
blames a target, if an all-clear is sent in a bad period, or if a cut of five minutes is not urgent within four."""
from __future__ import annotations

import lzma
import os
import re
import subprocess
import sys
import tempfile
from bisect import bisect_left
from dataclasses import dataclass, field
from pathlib import Path
from statistics import median

# A pause in a recording is replayed as a clean line, for at most this many seconds.
PAUSE_MAX = 2400
# The bytes of an IPv4 ping and its reply, with their Ethernet headers.
PING_BYTES = 116
MONTH = 30 * 86400
SITES = {"3": "three public targets", "0": "no public target", "ping": "three ping targets"}


@dataclass
class Replay:
    """For each second of the replay, the milliseconds of its ping, and its second in the recording."""

    pings: list[int | None] = field(default_factory=list)
    seconds: list[int] = field(default_factory=list)

    def recorded(self, second: int) -> int:
        return self.seconds[min(second, len(self.seconds) - 1)]


@dataclass
class Score:
    bad: int = 0
    false_alarms: int = 0
    delays: list[int] = field(default_factory=list)
    messages: int = 0
    urgent: int = 0
    blamed_targets: int = 0
    lossy_minutes: int = 0
    early_all_clears: int = 0
    long_cuts: int = 0
    late_cuts: int = 0

    def add(self, truth: list[tuple[str, int, int]], incidents: list[tuple[int, int]], outages: list[tuple[int, int]], noticed: list[int]) -> None:
        """An outage finds a bad period, but is no false alarm in a good one, which may contain a drop-out."""
        for verdict, start, end in truth:
            if verdict == "GOOD":
                self.false_alarms += sum(start <= began < end for began, _ in incidents)
                continue
            self.bad += 1
            starts = [began for began, ended in incidents + outages if began < end and start < ended]
            if starts:
                first = min((second for second in noticed if second >= min(starts)), default=end)
                self.delays.append(max(0, first - start))

    def __str__(self) -> str:
        typical = f", typically after {median(self.delays):.0f} s" if self.delays else ""
        return f"{len(self.delays)} of {self.bad} bad periods{typical}; {self.false_alarms} in good ones; {self.messages} messages"


def read(path: Path) -> Replay:
    data = lzma.decompress(path.read_bytes()) if path.suffix == ".xz" else path.read_bytes()
    try:
        rows = (line.split() for line in data.decode().splitlines() if line.strip())
        pings = {int(second): None if ms == "-" else round(float(ms)) for second, ms in rows}
        usual = round(median(ms for ms in pings.values() if ms is not None))
    except ValueError as error:
        sys.exit(f"{path}: expected lines of SECOND MILLISECONDS: {error}")
    replay = Replay()
    previous = min(pings) - 300
    for second in [*sorted(pings), max(pings) + PAUSE_MAX]:
        for skipped in range(previous + 1, min(second, previous + PAUSE_MAX)):
            # A ping that waits for its timeout skips a few seconds, which share its fate.
            replay.pings.append(replay.pings[-1] if second - previous <= 5 else usual)
            replay.seconds.append(skipped)
        replay.pings.append(pings.get(second, usual))
        replay.seconds.append(second)
        previous = second
    return replay


def read_truth(path: Path, replay: Replay) -> list[tuple[str, int, int]]:
    """Returns the periods that are beyond doubt, in seconds of the replay."""
    program = path.parent / "truth"
    if not program.exists():
        return []
    rows = map(str.split, subprocess.check_output([program, path], text=True).splitlines())
    return [(verdict, bisect_left(replay.seconds, int(start)), bisect_left(replay.seconds, int(end))) for verdict, start, end in rows]


def pfsense_alarms(replay: Replay) -> list[tuple[int, int]]:
    """Returns the periods in which the last minute had more than 10 % loss or a mean above 200 ms. A reply after 2 s counts as lost."""
    alarms: list[tuple[int, int]] = []
    for second in range(60, len(replay.pings)):
        replies = [ms for ms in replay.pings[second - 60:second] if ms is not None and ms <= 2000]
        if len(replies) < 54 or sum(replies) > 200 * len(replies):
            began = alarms.pop()[0] if alarms and alarms[-1][1] == second else second
            alarms.append((began, second + 1))
    return alarms


def long_cuts(replay: Replay) -> list[int]:
    """Returns the first second of each run of lost pings that lasts five minutes."""
    pattern = "".join("-" if ms is None else "+" for ms in replay.pings)
    return [match.start() for match in re.finditer("-{300,}", pattern)]


def simulate(replay: Replay, command: list[str]) -> list[list[str]]:
    with tempfile.NamedTemporaryFile("w") as file:
        file.write("".join("-\n" if ms is None else f"{ms}\n" for ms in replay.pings))
        file.flush()
        output = subprocess.check_output(command, env={**os.environ, "TCPMON_RECORDING": file.name}, text=True)
    if " pings " not in output:
        sys.exit(f"the simulator did not run:\n{output}")
    return [line.split(maxsplit=4) for line in output.splitlines() if line]


def print_and_score(rows: list[list[str]], replay: Replay, truth: list[tuple[str, int, int]], score: Score) -> None:
    """Handles the simulator's output for one site. Events that were sent in the same second are one message."""
    incidents = []
    outages = []
    noticed = []
    sent = set()
    urgent = set()
    states = []
    for _, kind, number, *rest in rows:
        if kind == "incident":
            print(f"    incident {replay.recorded(int(number))} to {replay.recorded(int(rest[0]))}: {rest[1]}")
            (incidents if " poor" in rest[1] else outages).append((int(number), int(rest[0])))
        elif kind == "message":
            print(f"    message at {replay.recorded(int(number))}: {rest[1].split(';')[0]}")
            sent.add(number)
            score.blamed_targets += rest[0] == "target"
            if rest[0] in ("severe", "outage"):
                noticed.append(int(number))
        elif kind == "urgent":
            urgent.add(number)
        elif kind == "lossy":
            score.lossy_minutes += 1
        elif kind == "clear":
            score.early_all_clears += any(verdict == "BAD" and start <= int(number) < end for verdict, start, end in truth)
        elif kind == "site":
            states.append((int(number), rest[0]))
        elif kind == "noticed":
            noticed.append(int(number))
        else:
            print(f"    all pings: {int(number) * PING_BYTES * MONTH / len(replay.pings) / 1e6:.0f} MB a month at this rate")
    score.add(truth, incidents, outages, noticed)
    score.messages += len(sent)
    score.urgent += len(urgent)
    for start in long_cuts(replay):
        score.long_cuts += 1
        score.late_cuts += [state for second, state in states if second <= start + 240][-1:] != ["down"]


def main() -> None:
    paths = sorted(path for pattern in ("*.txt", "*.txt.xz") for path in Path(sys.argv[1]).glob(pattern))
    if not paths:
        sys.exit(f"{sys.argv[1]} has no *.txt or *.txt.xz")
    scores = {site: Score() for site in SITES}
    pfsense = Score()
    for path in paths:
        replay = read(path)
        truth = read_truth(path, replay)
        rows = simulate(replay, sys.argv[2:])
        for site, name in SITES.items():
            print(f"{path.name}, {name}:", flush=True)
            print_and_score([row for row in rows if row[0] == site], replay, truth, scores[site])
        alarms = pfsense_alarms(replay)
        pfsense.add(truth, alarms, [], [began for began, _ in alarms])
        pfsense.messages += 2 * len(alarms)
    for site, name in SITES.items():
        score = scores[site]
        print(f"{name}: {score}, {score.urgent} of them urgent and {score.blamed_targets} about a target; "
              f"a target was lossy for {score.lossy_minutes} minutes; "
              f"{score.early_all_clears} all-clears in bad periods; {score.late_cuts} of {score.long_cuts} long cuts were not urgent in time")
    print(f"pfSense's rule: {pfsense}")
    if any(score.false_alarms or len(score.delays) < 0.9 * score.bad for score in scores.values()):
        sys.exit("too few bad periods were found, or an incident began in a good one")
    if any(score.blamed_targets or score.lossy_minutes or score.late_cuts for score in scores.values()):
        sys.exit("a target was blamed for the line, or a long cut was not urgent in time")
    if any(score.early_all_clears for score in scores.values()):
        sys.exit("an all-clear was sent while the line was bad")


main()
