"""Follows the README's tryout with the real Makefile, in all six orders and with three kinds of configuration.

    menu.py PROGRAMS

In each run, the agent must end up probing the target, and deliver what it measured while the manager was stopped.
"""

import fcntl
import itertools
import json
import os
import pty
import re
import shutil
import signal
import struct
import subprocess
import sys
import termios
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import rig

PROGRAMS = Path(sys.argv[1]).resolve()
# Generous, because a wait ends as soon as its condition holds.
WAIT_S = 120
RUNS_AT_ONCE = 6
SERVER_PORT = 7001
FILES = {
    "fleet file": {"targets": [{"name": "web", "address": f"127.0.0.1:{SERVER_PORT}"}]},
    "list of servers": {"servers": [{"name": "web", "host": "127.0.0.1", "port": SERVER_PORT}]},
}
# The programs are built already, so cargo only has to say where they are.
CARGO = """#!/bin/sh
[ "$1" != metadata ] || echo "{\\"target_directory\\":\\"${0%/*}/target\\"}"
"""


class Terminal:
    """A command on a terminal of 80 by 24."""

    def __init__(self, command, directory, environment):
        self.keyboard, screen = pty.openpty()
        fcntl.ioctl(screen, termios.TIOCSWINSZ, struct.pack("4H", 24, 80, 0, 0))
        streams = {"stdin": screen, "stdout": screen, "stderr": screen}
        self.process = subprocess.Popen(command, cwd=directory, env=environment, start_new_session=True, **streams)
        os.close(screen)
        self.output = b""
        # The output up to here has been matched already.
        self.position = 0
        threading.Thread(target=self.read, daemon=True).start()

    def read(self):
        try:
            while data := os.read(self.keyboard, 65536):
                self.output += data
        except OSError:
            pass

    def expect(self, pattern):
        """Waits for new output that matches, and returns the match."""
        regex = re.compile(pattern.encode())
        match = rig.eventually(WAIT_S, lambda: regex.search(self.output, self.position))
        if not match:
            raise rig.Failure(f"no {pattern!r} after {self.output[-1000:].decode(errors='replace')!r}")
        self.position = match.end()
        return match[0].decode()

    def type(self, line):
        os.write(self.keyboard, f"{line}\n".encode())

    def answer(self, prompt, line):
        self.expect(prompt)
        self.type(line)

    def close(self):
        if self.process.poll() is None:
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()


class Tryout:
    """A checkout on a host of its own. Its user's shell is in the home directory."""

    def __init__(self, directory):
        self.host = rig.Host(directory.name)
        self.home = directory
        self.checkout = directory / "tcpmon"
        (self.checkout / "target").mkdir(parents=True)
        (self.checkout / "target/quick").symlink_to(PROGRAMS)
        shutil.copy("Makefile", self.checkout)
        shutil.copy(directory.parent / "cargo", self.checkout)
        self.manager = rig.Manager(PROGRAMS, self.checkout / "target/tryout/manager", self.host.prefix)
        self.terminals = []

    def make(self, *arguments):
        command = [*self.host.prefix, "make", "-s", "-C", self.checkout, f"CARGO={self.checkout}/cargo", *arguments]
        environment = {"PATH": os.environ["PATH"], "HOME": str(self.home), "PWD": str(self.home), "TERM": "xterm"}
        self.terminals.append(Terminal(command, self.home, environment))
        return self.terminals[-1]

    def agents_that_reach(self, target):
        agents = self.manager.targets().get(target, {}).get("agents", [])
        return [agent["name"] for agent in agents if agent["state"] == "up"]

    def probe_count(self):
        command = [PROGRAMS / "tcpmon-agent", "--status", "--json", "--data", self.checkout / "target/tryout/agent"]
        return json.loads(rig.run(*self.host.prefix, *command))["probes"]

    def results_between(self, start_ms, end_ms):
        records = [json.loads(line) for line in self.manager.ask("export").splitlines()]
        return [record for record in records if record.get("ok") and start_ms < record["at"] < end_ms]


def accept_defaults(menu):
    """Presses Enter at each question, until the first prompt or the live view appears."""
    while menu.expect(r"\[Y/n\] |menu> |Enter: leave") == "[Y/n] ":
        menu.type("")


def configure(tryout, kind):
    menu = tryout.make("run-manager")
    menu.answer("menu> ", "1")
    if kind == "typed target":
        menu.answer("File to load", "")
        menu.answer("Target: ", f"web=127.0.0.1:{SERVER_PORT}")
        menu.answer("Target: ", "")
    else:
        (tryout.home / "config.json").write_text(json.dumps(FILES[kind]))
        menu.answer("File to load", "config.json" if kind == "list of servers" else "~/config.json")
    accept_defaults(menu)
    return menu


def follow_readme(tryout, order, kind):
    for program in order:
        if program == "server":
            tryout.make("run-server", f"LISTEN=127.0.0.1:{SERVER_PORT}").expect("listening on")
        elif program == "agent":
            tryout.make("run-agent").expect("listening on")
        else:
            menu = configure(tryout, kind)

    # The menu takes these lines in the live view too.
    menu.type("set web interval=1s")
    menu.expect("Saved ")
    menu.answer("menu> ", "3")
    accept_defaults(menu)
    menu.expect(r"web +up ")
    rig.wait_for(WAIT_S, "the agent's results", lambda: set(tryout.agents_that_reach("web")) - {"local"})
    menu.type("4")
    menu.expect("The manager has stopped")
    menu.process.wait()

    stopped_ms = time.time() * 1000
    count = tryout.probe_count()
    rig.wait_for(WAIT_S, "probes without the manager", lambda: tryout.probe_count() >= count + 4)
    restarted_ms = time.time() * 1000
    tryout.make("run-manager").expect("Configuration: ")
    rig.wait_for(WAIT_S, "the saved results", lambda: len(tryout.results_between(stopped_ms, restarted_ms)) >= 3, pause=1)
    if kind == "list of servers":
        (server,) = json.loads((tryout.home / "config.json").read_text())["servers"]
        if server != {**FILES[kind]["servers"][0], "interval": "1s"}:
            raise rig.Failure(f"the edit has not kept the file's spelling: {server}")


def run(directory, order, kind):
    tryout = Tryout(directory)
    problem = None
    try:
        follow_readme(tryout, order, kind)
    except rig.Failure as failure:
        problem = failure
    finally:
        for terminal in tryout.terminals:
            terminal.close()
    rig.check(f"{', '.join(order)}, with a {kind}", problem is None, problem)


def check_log_waits_for_the_view(directory):
    """An alert's program complains while the live view is open."""
    tryout = Tryout(directory)
    done = directory / "done"
    script = f"echo out of paper >&2; touch {done}"
    fleet = {"defaults": {"interval": "1s"}, **FILES["fleet file"], "alerts": [{"name": "noisy", "run": ["/bin/sh", "-c", script], "group_wait": "0s"}]}
    (directory / "config.json").write_text(json.dumps(fleet))
    try:
        server = tryout.make("run-server", f"LISTEN=127.0.0.1:{SERVER_PORT}")
        server.expect("listening on")
        menu = tryout.make("run-manager")
        menu.answer("menu> ", "1")
        menu.answer("File to load", "config.json")
        accept_defaults(menu)
        menu.type("3")
        menu.expect(r"web +up ")
        server.close()
        rig.wait_for(WAIT_S, "the alert", done.exists)
        # A later frame shows that everything before it has been read.
        menu.position = len(menu.output)
        menu.expect(r"web +(\x1b\[[0-9;]*m)+down ")
        rig.check("nothing writes into the live view", b"out of paper" not in menu.output, menu.output[-1000:])
        menu.type("")
        menu.expect("out of paper")
    finally:
        for terminal in tryout.terminals:
            terminal.close()


def main():
    directory = rig.begin("menu")
    (directory / "cargo").write_text(CARGO)
    (directory / "cargo").chmod(0o755)
    runs = itertools.product(itertools.permutations(["server", "agent", "manager"]), ["typed target", *FILES])
    with ThreadPoolExecutor(RUNS_AT_ONCE) as pool:
        futures = [pool.submit(run, directory / str(number), *each) for number, each in enumerate(runs)]
        futures.append(pool.submit(check_log_waits_for_the_view, directory / "log"))
    for future in futures:
        future.result()
    rig.finish()


main()
