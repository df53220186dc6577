"""compat_inputs.py PREVIOUS CURRENT: checks that input which the release in PREVIOUS accepts has the same effect in CURRENT.

The inputs are in tests/data/compat, where inputs.txt describes their syntax. Only effects are compared, never wording.
"""
import json
import re
import shlex
import subprocess
import sys
import tempfile
import time
import urllib.error
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import rig
from compat import CURRENT, PATIENCE_S, PREVIOUS, Fleet, free_address, run, wait_for

DIR = rig.begin("compat-inputs")
DATA = Path(__file__).resolve().parent.parent / "data" / "compat"
# Each way of escaping gives this title another form.
TITLE = 'BEGIN "a" <b> & c+d \\ é END'
PARALLEL_EDITS = 4

# What an input did, or None if it was refused.
Effect = dict[str, Any] | None


def read_lines(name: str) -> list[str]:
    return [line for line in (DATA / name).read_text(encoding="utf-8").splitlines() if line and not line.startswith("#")]


def edit(version: Path, line: str) -> Effect:
    """Runs the commands in `line`, and then the last one again, as a script does at its next run."""
    steps: list[list[str]] = [[]]
    for word in shlex.split(line):
        if word == "&&":
            steps.append([])
        else:
            steps[-1].append(word)

    with tempfile.TemporaryDirectory() as directory:
        path = Path(directory) / "fleet.json"
        start = steps.pop(0)[1] if steps[0][0] == "fleet" else (DATA / "fleet.json").read_text()
        path.write_text(start)
        path.chmod(0o644)
        codes = []
        for words in [*steps, steps[-1]]:
            text = ""
            if "<<<" in words:
                *words, _, text = words
            command = [version / "tcpmon-manager", *words, "--config", path, "--data", "data"]
            text = text.replace("\\n", "\n").replace("\\r", "\r").replace("\\t", "\t")
            done = subprocess.run(command, input=text.encode(), capture_output=True, cwd=directory, timeout=PATIENCE_S)
            codes.append(done.returncode)
        before, after = entries(start), entries(path.read_text(encoding="utf-8"))
        # A list with a faulty line exits with 1, although its other lines were accepted.
        if all(codes) and after == before:
            return None
        return {
            "exit codes": codes,
            "mode": f"{path.stat().st_mode & 0o777:o}",
            "new": [entry for entry in after if entry not in before],
            "gone": [entry for entry in before if entry not in after],
        }


def entries(fleet: str) -> list[Any]:
    """Splits a fleet file into its targets, receivers and other parts, so that a difference is short."""
    parts = json.loads(fleet).items()
    return [{key: item} for key, value in parts for item in (value if isinstance(value, list) else [value])]


def first_posts(webhook: rig.Webhook) -> dict[str, rig.Request]:
    """Returns the first request to each path."""
    return {request.path: request for request in reversed(list(webhook.requests))}


def effect_of(request: rig.Request) -> Effect:
    titles = sorted(set(re.findall("BEGIN.*?END", request.body)))
    assert titles, f"the template has no placeholder that contains the title: {request.body}"
    return {"type": request.headers["Content-Type"], "titles": titles, "is JSON": request.message() is not None}


def receiver(name: str, webhook: str, line: str) -> dict[str, Any]:
    _, content_type, template = shlex.split(line)
    headers = {"Content-Type": content_type} if content_type else {}
    return {"name": name, "webhook": f"{webhook}/{name}", "body": template, "headers": headers, "targets": ["shop"], "group_wait": "0s"}


def check_in(fleet: Fleet, job: str, line: str) -> bool:
    """Calls the job's URL, and returns whether the manager accepted the request."""
    path = wait_for(f"the URL of {job}", lambda: re.findall(r"/beat/\w+", fleet.ask("status", job)))[0]
    try:
        fleet.get(path + shlex.split(line)[1])
    except urllib.error.HTTPError as error:
        assert error.code == 400, f"{line}: {error}"
        return False
    return True


def serve(fleet: Fleet, version: Path, lines: list[str]) -> dict[str, Effect]:
    """Runs a manager with a job for each check-in, and a receiver for each template."""
    webhook = rig.Webhook().start()
    jobs = {f"job{index}": line for index, line in enumerate(lines) if line.startswith("check-in ")}
    templates = {f"hook{index}": line for index, line in enumerate(lines) if line.startswith("template ")}
    shop = {"name": "shop", "title": TITLE, "address": free_address(), "interval": "1s", "timeout": "900ms", "down_after": 1}
    (fleet.directory / "fleet.json").write_text(json.dumps({
        "targets": [shop, *({"name": job, "heartbeat": "1d"} for job in jobs)],
        "alerts": [{**receiver(name, f"http://{webhook.address}", line), "on": ["down"]} for name, line in templates.items()],
    }))
    fleet.start_manager(version)

    def states(since_ms: float) -> dict[str, str]:
        """Returns the state of each target, once all of them have a result from after that time."""
        rows = {target["name"]: row for target in fleet.status()["targets"] for row in target["agents"]}
        is_current = all(job in rows and (rows[job]["at"] or 0) > since_ms for job in jobs)
        return {job: rows[job]["state"] for job in jobs} if is_current else {}

    wait_for("the jobs", lambda: states(0))
    accepted = [job for job, line in jobs.items() if check_in(fleet, job, line)]
    checked_in_ms = time.time() * 1000
    found = wait_for("the states of the jobs", lambda: states(checked_in_ms))
    wait_for("the alerts", lambda: len(first_posts(webhook)) == len(templates))
    effects = {line: effect_of(first_posts(webhook)[f"/{name}"]) for name, line in templates.items()}
    return effects | {line: {"state": found[job]} if job in accepted else None for job, line in jobs.items()}


def effects_in(version: Path, lines: list[str]) -> dict[str, Effect]:
    fleet = Fleet(Path(tempfile.mkdtemp(dir=DIR)))
    effects = serve(fleet, version, lines)
    fleet.stop("manager")
    edits = [line for line in lines if line not in effects]
    with ThreadPoolExecutor(PARALLEL_EDITS) as pool:
        return effects | dict(zip(edits, pool.map(lambda line: edit(version, line), edits)))


def main() -> None:
    release = run(PREVIOUS / "tcpmon-manager", "--version").split()[1]
    lines = read_lines("inputs.txt")
    assert len(set(lines)) == len(lines), f"listed twice: {[line for line in set(lines) if lines.count(line) > 1]}"
    previous, current = (effects_in(version, lines) for version in (PREVIOUS, CURRENT))

    accepted = [line for line in lines if previous[line]]
    # Otherwise, a mistake in this script or its fleet file would leave nothing to compare.
    assert len(accepted) > len(lines) / 2, f"{release} accepts only {len(accepted)} of {len(lines)} inputs"
    faults = [f"{line}\n  {release}: {previous[line]}\n  today: {current[line] or 'refused'}" for line in accepted if previous[line] != current[line]]
    if faults:
        sys.exit("\n".join([*faults, f"inputs whose effect differs from {release}: {len(faults)}"]))
    print(f"ok: the {len(accepted)} inputs that {release} accepts have the same effect")


main()
rig.finish()
