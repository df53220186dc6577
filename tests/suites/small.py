"""Run by small.sh, with the directory of the programs."""

import atexit
import collections
import fcntl
import json
import os
import random
import re
import shutil
import signal
import socket
import stat
import subprocess
import sys
import threading
import time
import urllib.request
import zlib

import rig
from rig import check, eventually, run, stop

PROGRAMS = os.path.abspath(sys.argv[1])
DIR = rig.begin("small")
mounted = []
host = []  # The command that runs programs on a smaller host


class Target:
    """A TCP service that can be stopped and started again."""

    def __init__(self):
        self.port = 0
        self.start()

    def start(self):
        self.socket = socket.create_server(("127.0.0.1", self.port), backlog=256)
        self.port = self.socket.getsockname()[1]
        threading.Thread(target=self.serve, args=(self.socket,), daemon=True).start()

    def serve(self, listener):
        while True:
            try:
                listener.accept()[0].close()
            except OSError:
                return

    def stop(self):
        self.socket.shutdown(socket.SHUT_RDWR)
        self.socket.close()


def start(program, *args):
    return rig.start("programs", *host, f"{PROGRAMS}/{program}", *args, cwd=DIR)


def manager_of(data):
    return rig.Manager(PROGRAMS, data, host)


def agent_status(data):
    """Returns an agent's status, which is empty if it isn't running."""
    command = [*host, f"{PROGRAMS}/tcpmon-agent", "--status", "--json", "--data", data]
    return json.loads(subprocess.run(command, capture_output=True, text=True).stdout or "{}")


def check_audit(what, data, details=""):
    audit = manager_of(data).json("audit")
    check(what, audit.get("ok"), f"{audit} {details}")


def mount(at, *args):
    os.makedirs(at, exist_ok=True)
    run("mount", *args, at)
    mounted.append(at)


def umount(at):
    run("umount", "-l", at)
    mounted.remove(at)


def serve(data, *more, listen="127.0.0.1:0"):
    return start("tcpmon-manager", "serve", "--config", f"{data}.json", "--data", data, "--listen", listen, *more)


def fleet(data, targets, *options, **more):
    defaults = {"interval": "200ms", "timeout": "100ms"}
    with open(f"{data}.json", "w") as file:
        json.dump({"defaults": defaults, "targets": targets, **more}, file)
    return serve(data, *options)


def states(data):
    return manager_of(data).states()


def join(manager_data, name, data):
    return start("tcpmon-agent", "join", manager_of(manager_data).invite(name), "--data", data)


def fill(path):
    with open(path, "wb", buffering=0) as filler:
        try:
            while filler.write(b"0" * 4096):
                pass
        except OSError:
            pass


def report(data, name):
    return manager_of(data).targets("report", "--since", "4d").get(name, {})


def small_agent(size, others_fill):
    """The manager is away until the agent has used its room for long. Half way, the agent is restarted, and others
    may fill the disk."""
    web, others, data, flash = Target(), Target(), f"{DIR}/manager-{size}", f"{DIR}/flash-{size}"
    mount(flash, "-t", "tmpfs", "-o", f"size={size}", "tmpfs")
    targets = [f"web 127.0.0.1:{web.port}"] + [f"t{n} 127.0.0.1:{others.port}" for n in range(60)]
    manager = fleet(data, targets)
    eventually(10, lambda: states(data))
    agent = join(data, "pi", f"{flash}/agent")
    eventually(20, lambda: agent_status(f"{flash}/agent").get("rows") == 61)
    stop(manager)
    outages = 8
    for n in range(outages):
        time.sleep(4)
        web.stop()
        time.sleep(1.5)
        web.start()
        if n == outages // 2:
            stop(agent)
            agent = start("tcpmon-agent", "--data", f"{flash}/agent")
            if others_fill:
                fill(f"{flash}/filler")
    time.sleep(3)
    manager_at = open(f"{flash}/agent/manager.address").read().strip()
    manager = serve(data, listen=manager_at)
    # The agent reconnects within 30 seconds and then reports which records it holds.
    eventually(40, lambda: manager_of(data).is_connected("pi"))
    eventually(40, lambda: manager_of(data).agents("audit").get("pi", {}).get("to_fetch") == 0)
    found = report(data, "web")
    what = f"an agent keeps every outage on {size}, {'which others fill' if others_fill else 'all its own'}"
    check(what, found["outages"] == outages, f"{found['outages']} of {outages}")
    check_audit("an audit finds nothing missing", data)
    stop(agent)
    stop(manager)
    umount(flash)


def small_manager():
    """Another program fills the manager's disk. Then a target goes down."""
    web, data = Target(), f"{DIR}/full/data"
    mount(f"{DIR}/full", "-t", "tmpfs", "-o", "size=2m", "tmpfs")
    manager = fleet(data, [f"web 127.0.0.1:{web.port}"])
    eventually(10, lambda: states(data) == {"web": "up"})
    fill(f"{DIR}/full/filler")
    time.sleep(3)
    web.stop()
    check("a manager with a full disk sees an outage", eventually(10, lambda: states(data) == {"web": "down"}), states(data))
    web.start()
    check("and its end", eventually(10, lambda: states(data) == {"web": "up"}), states(data))
    os.remove(f"{DIR}/full/filler")
    time.sleep(8)
    check_audit("with free space again, nothing is missing", data)
    stop(manager)
    umount(f"{DIR}/full")


def late_disk():
    """An agent starts before its disk is mounted. Later the disk is pulled, and comes back."""
    web, data, stick = Target(), f"{DIR}/second", f"{DIR}/stick"
    disk = f"{DIR}/disk"
    mount(disk, "-t", "tmpfs", "-o", "size=16m", "tmpfs")
    mount(stick, "--bind", disk)
    manager = fleet(data, [f"web 127.0.0.1:{web.port}"])
    eventually(10, lambda: states(data))
    agent = join(data, "usb", f"{stick}/agent")
    status = lambda: agent_status(f"{stick}/agent")
    is_connected = lambda: (now := status()).get("rows") == 1 and any(it["connected"] for it in now["managers"])
    eventually(20, is_connected)
    stop(agent)
    umount(stick)
    agent = start("tcpmon-agent", "--data", f"{stick}/agent", "--listen", "127.0.0.1:0")
    eventually(5, lambda: status().get("rows") == 0)
    mount(stick, "--bind", disk)
    check("an agent notices that its disk was mounted", eventually(20, is_connected), status())
    umount(stick)
    time.sleep(3)
    mount(stick, "--bind", disk)
    check("and that it came back", eventually(20, is_connected), status())
    check_audit("nothing is missing", data)
    stop(agent)
    stop(manager)
    umount(stick)
    umount(disk)


def bare_host():
    """A host has busybox, no /proc, only /dev/null, a read-only root and a small writable partition. A target fails."""
    web, receiver = Target(), rig.Webhook().start()
    root, flash, busybox = f"{DIR}/bare", f"{DIR}/flash", shutil.which("busybox")
    mount(root, "-t", "tmpfs", "-o", "size=32m", "tmpfs")
    programs = [busybox, f"{PROGRAMS}/tcpmon-agent", f"{PROGRAMS}/tcpmon-manager"]
    # It fails for static programs, which need no libraries.
    libraries = subprocess.run(["ldd", *programs], capture_output=True, text=True).stdout
    for file in programs + re.findall(r"/\S+(?= \(0x)", libraries):
        os.makedirs(os.path.dirname(root + file), exist_ok=True)
        shutil.copy(file, root + file)
    os.mkdir(f"{root}/dev")
    os.mknod(f"{root}/dev/null", 0o666 | stat.S_IFCHR, os.makedev(1, 3))
    mount(flash, "-t", "tmpfs", "-o", "size=4m", "tmpfs")
    mount(root + flash, "--bind", flash)
    run("mount", "-o", "remount,ro", root)
    host[:] = ["chroot", root]
    data, url = f"{flash}/manager", f"http://{receiver.address}"
    alert = [busybox, "sh", "-c", f'{busybox} wget -q -O /dev/null --post-data "$TCPMON_TARGET $TCPMON_STATE: $TCPMON_TEXT" {url}']
    alerts = [{"name": "phone", "run": alert, "group_wait": "0s", "on": ["down"]}]
    manager = fleet(data, [f"web 127.0.0.1:{web.port}"], alerts=alerts)
    eventually(10, lambda: states(data))
    agent = join(data, "pi", f"{flash}/agent")
    status = lambda: agent_status(f"{flash}/agent")
    check("agent and manager run on a bare host", eventually(20, lambda: status().get("rows") == 1), status())
    web.stop()
    posted = [request.body for request in eventually(30, lambda: receiver.requests)]
    check("busybox posts an alert", any(re.match("web down: .*web", body) for body in posted), posted)
    web.start()
    eventually(10, lambda: states(data) == {"web": "up"})
    check("the outage is in the report", report(data, "web").get("outages") == 1, report(data, "web"))
    stop(agent)
    stop(manager)
    host.clear()


def cut_power(child, disk):
    """Kills a program. Its disk has only what had reached it at one moment."""
    with open(f"{disk}.image", "rb") as image, open(f"{disk}.left", "wb") as left:
        child.send_signal(signal.SIGSTOP)
        fcntl.ioctl(left, 0x40049409, image.fileno())  # FICLONE of linux/fs.h
    # `stop` would let it continue first.
    child.kill()
    child.wait()
    umount(disk)
    os.rename(f"{disk}.left", f"{disk}.image")
    mount(disk, "-o", "loop", f"{disk}.image")


def power_cuts():
    """While a target is down, one host loses power: the manager's, or the agent's, with and without a manager."""
    seed = int(os.environ.get("TCPMON_SEED", time.time()))
    random.seed(seed)
    web, disks = Target(), f"{DIR}/disks"
    # Btrfs copies the image of a disk in one step.
    for disk, kind, size in [(disks, "btrfs", 256), (f"{disks}/manager", "ext4", 16), (f"{disks}/agent", "ext4", 16)]:
        run("truncate", "-s", f"{size}M", f"{disk}.image")
        run(f"mkfs.{kind}", "-q", f"{disk}.image")
        mount(disk, "-o", "loop", f"{disk}.image")
    data, agent_data = f"{disks}/manager/data", f"{disks}/agent/data"
    manager = fleet(data, [f"web 127.0.0.1:{web.port}"])
    eventually(10, lambda: states(data))
    agent = join(data, "pi", agent_data)
    def is_complete():
        status = manager_of(data).json("status")
        agents = [a["connected"] and a["to_fetch"] == 0 for a in status.get("agents", [])]
        return agents == [True, True] and status["targets"][0]["state"] == "up"
    cuts, flush_ms = [], {"pi": 50, "local": 50}
    for whose in ["agent", "agent without manager", "manager"] * 3:
        eventually(40, is_complete)
        manager_at = open(f"{agent_data}/manager.address").read().strip()
        if whose == "agent without manager":
            stop(manager)
        began = 1000 * time.time()
        web.stop()
        time.sleep(random.uniform(1.5, 5))
        name = "local" if whose == "manager" else "pi"
        cuts.append((name, began, 1000 * time.time(), flush_ms[name]))
        if whose == "manager":
            cut_power(manager, f"{disks}/manager")
        else:
            cut_power(agent, f"{disks}/agent")
            flush_ms["pi"] = random.choice([50, 2000])
            agent = start("tcpmon-agent", "--data", agent_data, "--flush", f"{flush_ms['pi']}ms")
        if whose != "agent":
            manager = serve(data, "--flush", random.choice(["1s", "15s"]), listen=manager_at)
        web.start()
    check("after power cuts, the manager gets all that is left", eventually(40, is_complete), f"seed {seed}")
    records = [json.loads(line) for line in manager_of(data).ask("export").splitlines()]
    failures = [(r["at"], r["agent"]) for r in records if r.get("ok") is False]
    kept_until = lambda name, began, at: max([began] + [f for f, by in failures if by == name and f < at])
    lost = [at - kept_until(name, began, at) - flush for name, began, at, flush in cuts]
    # This takes about a second, or longer if fsync is slow.
    words = f"a power cut costs the failures of --flush and {max(lost):.0f} ms at most"
    check(words, max(lost) < 2000, f"{lost}, seed {seed}")
    runs = collections.defaultdict(list)
    for r in records:
        runs[r["epoch"]] += range(r.get("first", r["seq"]), r["seq"] + 1)
    is_whole = all(sorted(numbers) == list(range(1, len(numbers) + 1)) for numbers in runs.values())
    check("each record is there once, or in a gap", is_whole, f"seed {seed}")
    check_audit("the audit agrees", data, f"seed {seed}")
    stop(agent)
    stop(manager)


def write_history(data, days):
    """Writes what an agent would have sent if it had probed 20 targets every 10 s."""
    epoch, agent, last = "69b81633720ca4da", "bf1f89d4349c14f7", days * 8640 * 20
    os.makedirs(f"{data}/history/{agent}", mode=0o700)
    with open(f"{data}/history/{agent}/agent", "w") as file:
        file.write("local\n")
    line = lambda text: f'{text}"c":"{zlib.crc32(text.encode()):08x}"}}\n'
    began_ms = 1000 * (time.time() - days * 86400)
    for first in range(1, last, 36000):
        with open(f"{data}/history/{agent}/00000001-{epoch}-{first:020}.jsonl", "w") as file:
            before = f'"last":{first - 1},"stored":{first - 1},"summarised":0,"dropped":0'
            file.write(line(f'{{"base":"{epoch}","agent":"{agent}","order":1,{before},'))
            for seq in range(first, min(first + 36000, last + 1)):
                at = int(began_ms + 500 * seq)
                file.write(line(f'{{"seq":{seq},"at":{at},"target":"t{seq % 20}","ok":true,"us":{seq % 997},'))


def little_memory():
    """A manager has 20 targets, a history of three days, and 16 MB of memory, which it shares with the commands."""
    own = re.search(":memory:(.*)", open("/proc/self/cgroup").read())
    group = f"/sys/fs/cgroup{'/memory' + own.group(1) if own else ''}/tcpmon-small-{os.getpid()}"
    try:
        os.mkdir(group)
        atexit.register(os.rmdir, group)
        with open(f"{group}/memory.{'limit_in_bytes' if own else 'max'}", "w") as file:
            file.write("16M")
    except OSError as error:
        print(f"skipped: a manager with 16 MB of memory: {error}")
        return
    web, data = Target(), f"{DIR}/little"
    write_history(data, days=3)
    host[:] = ["sh", "-c", f'echo $$ >{group}/cgroup.procs && exec "$@"', "sh"]
    targets = [f"t{n} 127.0.0.1:{web.port}" for n in range(20)]
    manager = fleet(data, targets, "--http", "127.0.0.1:0", defaults={"interval": "10s"})
    are_up = lambda: list(states(data).values()) == ["up"] * 20
    check("a manager with 16 MB of memory starts", eventually(30, are_up), states(data))
    address = re.search("http on (.*)", open(f"{DIR}/programs.log").read()).group(1)
    get = lambda path: urllib.request.urlopen(f"http://{address}{path}").read().decode()
    check("it shows its page", "t19" in get("/"), get("/"))
    reports = [get("/api/v1/report?since=4d"), manager_of(data).ask("report", "--json", "--since", "4d")]
    # There are 25,920 results of each target, and a few new ones.
    check("it reports on three days", all('"name":"t7","probes":259' in text for text in reports), reports)
    peak = re.search(r"VmHWM:\s+(\d+)", open(f"/proc/{manager.pid}/status").read())
    check(f"it still runs; its peak memory was {int(peak.group(1)) / 1024:.1f} MiB", are_up(), states(data))
    stop(manager)
    host.clear()


try:
    small_agent("1m", others_fill=False)
    small_agent("2m", others_fill=True)
    small_manager()
    late_disk()
    bare_host()
    power_cuts()
    little_memory()
finally:
    rig.stop_all()
    for at in mounted[::-1]:
        umount(at)
rig.finish()
