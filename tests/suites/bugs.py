"""Checks that the simulations find each of the deliberate bugs in bugs.txt.

All patches are applied to one copy of the source, in target/bugs, which is built once. A patch only takes effect when
TCPMON_BUG names it. A bug counts as found if some seed fails with it and passes without it.
"""

import json
import os
import re
import subprocess
import sys
from dataclasses import dataclass, field
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
COPY = ROOT / "target" / "bugs"

# The test function of each simulation.
TESTS = {
    "fleet": "whatever_fails_records_are_kept_and_alerts_are_right",
    "operator": "no_edit_changes_what_was_announced",
    "spool": "files_that_are_joined_lose_and_double_nothing",
    "topology": "every_fault_is_reported_at_the_right_object",
}
MAX_SEEDS = 1000
# Not every simulation stops at its first failure, so the seeds are tried this many at a time.
BATCH_SEEDS = 4

SWITCH = """
pub(crate) fn bug_is_enabled(name: &str) -> bool {
    static ENABLED: std::sync::OnceLock<String> = std::sync::OnceLock::new();
    ENABLED.get_or_init(|| std::env::var("TCPMON_BUG").unwrap_or_default()) == name
}
"""


@dataclass
class Bug:
    name: str
    test: str = ""
    finds: list = field(default_factory=list)
    replacements: list = field(default_factory=list)


def read_bugs():
    bugs = []
    for line in Path(__file__).with_suffix(".txt").read_text().splitlines():
        if not line or line.startswith("#"):
            continue
        key, value = line.split(maxsplit=1)
        if key == "bug":
            bugs.append(Bug(value))
        elif key == "test" and value in TESTS:
            bugs[-1].test = value
        elif key == "find":
            bugs[-1].finds.append(value)
        elif key == "replace":
            bugs[-1].replacements.append(value)
        else:
            sys.exit(f"bugs.txt: invalid line: {line}")
    return bugs


def apply_patch(sources, bug, find, replacement):
    pattern = re.compile(r"\s*".join(re.escape(char) for char in "".join(find.split())))
    matches = [(path, match) for path, text in sources.items() for match in pattern.finditer(text)]
    if len(matches) != 1:
        sys.exit(f"{bug.name}: `{find}` occurs {len(matches)} times under src/, instead of once")
    path, match = matches[0]
    code = replacement.replace("$BUG", f'crate::bug_is_enabled("{bug.name}")').replace("$FOUND", match.group())
    sources[path] = sources[path][: match.start()] + code + sources[path][match.end() :]


def write_patched_copy(bugs):
    sources = {path.relative_to(ROOT): path.read_text() for path in (ROOT / "src").rglob("*.rs")}
    for bug in bugs:
        for find, replacement in zip(bug.finds, bug.replacements):
            apply_patch(sources, bug, find, replacement)
    sources[Path("src/lib.rs")] += SWITCH

    files = {path: text.encode() for path, text in sources.items()}
    for path in [*ROOT.glob("Cargo.*"), *(ROOT / "src").rglob("*")]:
        if path.is_file():
            files.setdefault(path.relative_to(ROOT), path.read_bytes())

    for path in (COPY / "src").rglob("*"):
        if path.is_file() and path.relative_to(COPY) not in files:
            path.unlink()
    # Unchanged files keep their modification times, so that a second run does not rebuild.
    for path, content in files.items():
        path = COPY / path
        if not path.exists() or path.read_bytes() != content:
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(content)
    for name in ["README.md", "docs", "tests"]:
        if not (COPY / name).is_symlink():
            (COPY / name).symlink_to(Path("../..") / name)


def build():
    """Builds the copy's unit tests and returns the path of the executable."""
    command = ["cargo", "test", "--profile", "unit", "--lib", "--no-run", "--message-format", "json-render-diagnostics"]
    result = subprocess.run(command, cwd=COPY, stdout=subprocess.PIPE, text=True)
    if result.returncode != 0:
        sys.exit("the patched source does not compile: update bugs.txt")
    messages = [json.loads(line) for line in result.stdout.splitlines()]
    return next(message["executable"] for message in messages if message.get("executable"))


def simulate(executable, test, bug_name, first_seed, seeds):
    """Runs a simulation. Returns the failing seed and the first line of its message, or None if all seeds pass."""
    function = TESTS[test]
    env = {**os.environ, "TCPMON_BUG": bug_name, "TCPMON_SEED": str(first_seed), "TCPMON_SEEDS": str(seeds)}
    result = subprocess.run([executable, function], env=env, stdout=subprocess.PIPE, text=True)
    if "running 1 test\n" not in result.stdout:
        sys.exit(f"there is not exactly one test called {function}")
    if result.returncode == 0:
        return None
    failure = re.search(r"^seed (\d+): (.*)", result.stdout, re.MULTILINE)
    if not failure:
        sys.exit(f"{function} failed without naming a seed:\n{result.stdout}")
    return int(failure[1]), failure[2]


def is_found(executable, bug):
    for first_seed in range(1, MAX_SEEDS + 1, BATCH_SEEDS):
        failure = simulate(executable, bug.test, bug.name, first_seed, BATCH_SEEDS)
        if failure:
            break
    if not failure:
        print(f"FAILED {bug.name}: not found in {MAX_SEEDS} seeds", flush=True)
        return False
    seed, message = failure
    if simulate(executable, bug.test, "", seed, 1):
        print(f"FAILED {bug.name}: seed {seed} also fails without the bug: {message}", flush=True)
        return False
    print(f"ok     {bug.name}: seed {seed}: {message[:120]}", flush=True)
    return True


def main():
    bugs = read_bugs()
    names = sys.argv[1:]
    unknown = set(names) - {bug.name for bug in bugs}
    if unknown:
        sys.exit(f"no such bug in bugs.txt: {', '.join(sorted(unknown))}")

    write_patched_copy(bugs)
    executable = build()
    found = [is_found(executable, bug) for bug in bugs if not names or bug.name in names]
    print(f"found {sum(found)} of {len(found)} bugs")
    sys.exit(0 if all(found) else 1)


if __name__ == "__main__":
    main()
