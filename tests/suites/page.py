"""Tests the status page in a real browser: Debian's Chromium, controlled over WebDriver.

    python3 tests/suites/page.py PROGRAM_DIR AXE_SCRIPT [SCREENSHOT_DIR]

All programs are real. Only the history is invented: 80 hours with an outage and a gap, and 40 days with
two lossy ones. The tests check that the page

- names what is down, and uses the same class names in its style and its markup,
- loads nothing from other servers, and follows its own security policy,
- shows what a reload would, through failures, edits and restarts (TCPMON_SEED chooses others),
- moves nothing meanwhile, and keeps the focus, a selection and a click,
- draws loss and spread, and leads from the worst target to the days of its loss,
- shows names with markup as text, also in live updates,
- says when it loses the manager, and connects again,
- fits into widths from 360 to 1920 pixels, and works without its script,
- silences targets and sites with one tap on a phone, while pages from other origins can't,
- passes the accessibility tests of axe (axe-core from npm), in light and dark colours.
"""

import base64, itertools, json, os, pathlib, random, re, socket, sys, threading, time, urllib.error, urllib.request, zlib

import rig
from rig import check

RELEASE = pathlib.Path(sys.argv[1]).resolve()
AXE = pathlib.Path(sys.argv[2])
SHOTS = pathlib.Path(sys.argv[3]) if len(sys.argv) > 3 else None
SOURCE = pathlib.Path(__file__).resolve().parents[2] / "src" / "manager"
DIR = rig.begin("page")
FLAGS = ["--headless=new", "--disable-gpu", "--disable-quic", "--no-first-run",
         "--disable-background-networking", "--disable-component-update", "--disable-sync",
         # Over plain HTTP, only loopback addresses get Sec-Fetch-Site. This name behaves like a host in a LAN.
         "--host-resolver-rules=MAP *.test 127.0.0.1", "--no-proxy-server"]
if os.geteuid() == 0:
    # Chromium refuses to start its sandbox as root.
    FLAGS.append("--no-sandbox")
PATIENCE_S = 300
TOKEN = "0123456789abcdef"
GROUP_TOKEN = "token-of-the-shop"
TAB = "\ue004"
ENTER = "\ue007"
BACKSPACE = "\ue003"
DAY_MS = 86_400_000
LOG_NUMBERS = itertools.count()


def free_port():
    """Returns a port for nginx, which can't report one that it has chosen itself."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return listener.getsockname()[1]


PROXY = free_port()


def start(*command):
    """Starts a program with a log of its own, in which `value_after` looks."""
    name = f"{next(LOG_NUMBERS)}-{pathlib.Path(command[0]).name}"
    process = rig.start(name, *command)
    process.log = DIR / f"{name}.log"
    return process


def value_after(process, prefix):
    """Waits until a program has printed a whole line that begins with `prefix`, and returns the rest of it."""
    line = re.compile(f"^{re.escape(prefix)}(.*)\n", re.MULTILINE)
    return until(f"{process.args[0]} prints {prefix!r}", lambda: line.search(process.log.read_text()))[1]


def until(what, find):
    return rig.wait_for(PATIENCE_S, what, find, pause=0.1)


def shows(what, read_value, wanted):
    """Waits until a value is the wanted one, and ends the suite if that doesn't happen."""
    if not rig.eventually(PATIENCE_S, lambda: read_value() == wanted, pause=0.2):
        raise rig.Failure(f"{what}: got {read_value()!r} instead of {wanted!r}")
    check(what, True)


def read(url):
    """Returns the body of a response, even if that is an error."""
    try:
        return urllib.request.urlopen(url).read().decode()
    except urllib.error.HTTPError as error:
        return error.read().decode()


def answers(url):
    try:
        return urllib.request.urlopen(url).status == 200
    except urllib.error.URLError:
        return False


class Browser:
    def __init__(self):
        driver = start("chromedriver", "--port=0")
        line = value_after(driver, "ChromeDriver was started successfully on port ")
        self.at = f"http://127.0.0.1:{line.rstrip('.')}"
        args = FLAGS + [f"--user-data-dir={DIR / 'profile'}"]
        wanted = {"goog:chromeOptions": {"args": args}, "goog:loggingPrefs": {"browser": "ALL", "performance": "ALL"}}
        session = self.call("POST", "/session", {"capabilities": {"alwaysMatch": wanted}})
        self.session = "/session/" + session["sessionId"]

    def call(self, method, path, body=None):
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(self.at + path, data, {"Content-Type": "application/json"}, method=method)
        try:
            return json.load(urllib.request.urlopen(request))["value"]
        except urllib.error.HTTPError as error:
            raise RuntimeError(error.read().decode()) from None

    def on(self, method, path, **body):
        return self.call(method, self.session + path, body if method == "POST" else None)

    def go(self, url):
        self.on("POST", "/url", url=url)

    def js(self, code, *args):
        return self.on("POST", "/execute/sync", script=code, args=list(args))

    def wait(self, code):
        return self.on("POST", "/execute/async", script=code, args=[])

    def tool(self, command, **params):
        return self.on("POST", "/goog/cdp/execute", cmd=command, params=params)

    def looks(self, width, scheme):
        self.tool("Emulation.setDeviceMetricsOverride", width=width, height=900, deviceScaleFactor=1, mobile=False)
        self.tool("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])

    def keys(self, text):
        actions = [{"type": kind, "value": key} for key in text for kind in ("keyDown", "keyUp")]
        self.on("POST", "/actions", actions=[{"type": "key", "id": "keys", "actions": actions}])

    def tap(self, css):
        """Touches the middle of an element without scrolling, and returns the length of its shorter side."""
        box = self.js("return document.querySelector(arguments[0]).getBoundingClientRect().toJSON()", css)
        point = {"x": box["x"] + box["width"] / 2, "y": box["y"] + box["height"] / 2}
        self.tool("Input.dispatchTouchEvent", type="touchStart", touchPoints=[point])
        self.tool("Input.dispatchTouchEvent", type="touchEnd", touchPoints=[])
        return min(box["width"], box["height"])

    def text(self, css):
        return self.js("return document.querySelector(arguments[0])?.textContent ?? ''", css)

    def rows(self):
        """Returns the class of each target's row."""
        return self.js("return Object.fromEntries([...document.querySelectorAll('[id^=t-]')].map(r => [r.id.slice(2), r.className]))")

    def mouse(self, kind, point):
        button = {} if kind == "mouseMoved" else {"button": "left", "clickCount": 1}
        self.tool("Input.dispatchMouseEvent", type=kind, **point, **button)

    def middle(self, css):
        box = self.js("return document.querySelector(arguments[0]).getClientRects()[0].toJSON()", css)
        return {"x": box["x"] + box["width"] / 2, "y": box["y"] + box["height"] / 2}

    def wait_for_change(self, css):
        before = self.text(css)
        until(f"{css} changes", lambda: self.text(css) != before)

    def log(self, kind):
        return self.on("POST", "/se/log", type=kind)

    def shot(self, name):
        if SHOTS:
            height = self.js("return document.documentElement.scrollHeight")
            width = self.js("return innerWidth")
            self.tool("Emulation.setDeviceMetricsOverride", width=width, height=height, deviceScaleFactor=1, mobile=False)
            SHOTS.mkdir(parents=True, exist_ok=True)
            (SHOTS / f"{name}.png").write_bytes(base64.b64decode(self.on("GET", "/screenshot")))


class Service:
    """A TCP server that can fail and recover. It has an address to itself, so nobody takes its port meanwhile."""

    hosts = (f"127.0.7.{number}" for number in itertools.count(1))

    def __init__(self):
        self.address = (next(Service.hosts), 0)
        self.listener = None
        self.toggle()

    def toggle(self):
        if self.listener:
            self.listener.shutdown(socket.SHUT_RDWR)
            self.listener = None
            return
        self.listener = socket.create_server(self.address)
        self.address = self.listener.getsockname()
        threading.Thread(target=self.serve, args=[self.listener], daemon=True).start()

    @staticmethod
    def serve(listener):
        with listener:
            try:
                while True:
                    listener.accept()[0].close()
            except OSError:
                pass


class Scene:
    """A manager that probes a service for each of its targets. The group `shop` has a token."""

    def __init__(self, name, groups, *options):
        self.dir = DIR / name
        self.dir.mkdir()
        self.options = options
        self.commands = rig.Manager(RELEASE, self.dir / "data")
        self.services = {}
        self.targets = {}
        self.page = {"title": "Scene"}
        self.base = "127.0.0.1:0"
        self.write_token("token", TOKEN)
        self.write_token("shop.token", GROUP_TOKEN)
        for target, group in groups.items():
            self.add(target, group)
        self.start()

    def write_token(self, file, token):
        (self.dir / file).write_text(token)
        (self.dir / file).chmod(0o600)

    def add(self, name, group=None):
        self.services[name] = Service()
        self.targets[name] = {"name": name, "address": "{}:{}".format(*self.services[name].address)}
        if group:
            self.targets[name]["group"] = group

    def save(self):
        shop = {"name": "shop", "title": "The Corner Shop", "token_file": "shop.token", "agents": ["local"]}
        groups = [shop, {"name": "office", "agents": ["local"]}]
        fleet = {"defaults": {"interval": "1s"}, "groups": groups, "targets": list(self.targets.values()), "page": self.page}
        (self.dir / "new.json").write_text(json.dumps(fleet))
        (self.dir / "new.json").replace(self.dir / "fleet.json")

    def reload(self):
        self.save()
        self.commands.run("reload")
        self.settle()

    def start(self):
        self.save()
        serve = [RELEASE / "tcpmon-manager", "serve", "--config", self.dir / "fleet.json", "--data", self.dir / "data"]
        options = [self.dir / "token" if option == "TOKEN" else option for option in self.options]
        self.manager = start(*serve, "--http", self.base, *options)
        self.base = value_after(self.manager, "http on ")
        self.settle()

    def stop(self):
        rig.stop(self.manager)

    def toggle(self, *names):
        for name in names:
            self.services[name].toggle()
        self.settle()

    def settle(self):
        """Waits until the manager knows the state of every target that isn't paused."""
        probed = [name for name, target in self.targets.items() if not target.get("paused")]
        wanted = {name: "up" if self.services[name].listener else "down" for name in probed}
        until(f"the states are {wanted}", lambda: wanted.items() <= self.commands.states().items())


def record(fields):
    text = json.dumps(fields, separators=(",", ":"))[:-1]
    # The checksum is over all bytes before its key, including the comma.
    checksum = zlib.crc32((text + ",").encode())
    return f'{text},"c":"{checksum:08x}"}}\n'


def write_history(data, agent, records):
    """Stores `records` as one run of an agent."""
    number = f"{zlib.crc32(agent.encode()):016x}"
    history = data / "history" / number
    history.mkdir(parents=True)
    (history / "agent").write_text(agent + "\n")
    seq = 0
    while segment := list(itertools.islice(records, 5000)):
        lines = [{"base": number, "agent": number, "order": 1, "last": seq, "stored": seq, "summarised": 0, "dropped": 0}]
        lines += [{"seq": seq + index} | fields for index, fields in enumerate(segment, 1)]
        (history / f"00000001-{number}-{seq + 1:020}.jsonl").write_text("".join(map(record, lines)))
        seq += len(segment)


def connections(port):
    """Yields 80 hours of results, one a minute, with an outage, a gap of six hours, and slow nights."""
    dice, now = random.Random(7), int(time.time() * 1000)
    for target in ("web", "db"):
        yield {"at": now - 80 * 3_600_000, "event": "began", "target": target, "address": f"127.0.0.1:{port}", "interval_ms": 60_000}
    for minute in range(80 * 60, 60, -1):
        hour = minute / 60
        if 30 < hour < 36:
            continue
        for target in ("web", "db"):
            base = 12_000 if target == "web" else 900
            us = int(base * (1.6 if hour % 24 < 6 else 1.0) * dice.lognormvariate(0, 0.35))
            down = target == "db" and 50 < hour < 52.5 or dice.random() < 0.0005
            fields = {"at": now - minute * 60_000, "target": target, "ok": not down, "us": us}
            if down:
                fields |= {"why": "timeout", "text": f"connect to 127.0.0.1:{port}: timed out after 1s"}
            yield fields


def pings(agent, today):
    """Yields 40 days of pings, one a minute. Three weeks ago, Prague lost 3 % of those to `vpn` for two days."""
    dice, start = random.Random(agent), today - 40 * DAY_MS
    next_loss = start
    for at in range(start, int(time.time() * 1000), 60_000):
        day, hour = (at - start) // DAY_MS, at // 3_600_000 % 24
        is_bad = agent == "prague" and day in (18, 19)
        queue_us = dice.expovariate(1 / (9000 if is_bad else 2500 if 17 <= hour < 22 else 800))
        us = int((11_000 if agent == "prague" else 27_000) + queue_us)
        fields = {"at": at, "target": "vpn", "ok": True, "us": us, "first_byte_us": us}
        if (day, hour) == (30, 9):
            fields = {"at": at, "target": "vpn", "ok": False, "us": 3_000_000, "why": "timeout", "text": "ping: no answer within 3s", "tries": 2}
        elif at >= next_loss:
            next_loss = at + dice.randrange(12, 53) * 60_000
            if is_bad or dice.random() < 0.003:
                fields["tries"] = 2
        yield fields


def start_programs():
    server = start(RELEASE / "tcpmon-server", "--quiet", "--listen", "127.0.0.1:0")
    up = value_after(server, "listening on ")
    flaky = start(RELEASE / "tcpmon-server", "--quiet", "--listen", "127.0.0.1:0")
    flaky_at = value_after(flaky, "listening on ")
    agent = start(RELEASE / "tcpmon-agent", "--listen", "127.0.0.1:0", "--name", "attic", "--data", DIR / "agent")
    agent_at = value_after(agent, "listening on ")
    fleet = {
        "agents": [{"name": "attic", "address": agent_at}, {"name": "gone", "address": "127.0.0.1:1"}],
        "defaults": {"interval": "500ms"},
        "targets": [
            {"name": "web", "address": up, "group": "shop", "tags": ["prod", "http"], "agents": ["attic"]},
            {"name": "db", "address": flaky_at, "group": "shop", "tags": ["prod"], "agents": ["attic"]},
            {"name": "nobody", "address": "127.0.0.1:9", "agents": ["attic"], "retries": 0},
            {"name": "camera-yard", "address": up, "agents": ["attic", "gone"]},
            {"name": "far", "address": up, "agents": ["gone"]},
        ],
        "maintenance": [{"targets": ["camera*"], "weekly": "Mon-Sun 00:00-24:00"}],
        "export": [{"name": "metrics", "influx": "http://127.0.0.1:9/write"}],
        "page": {"title": "Example & Co. <status>", "note": "Questions: noc@example.org", "hide": ["far"]},
    }
    (DIR / "fleet.json").write_text(json.dumps(fleet))
    write_history(DIR / "manager", "attic", connections(flaky_at.rsplit(":", 1)[1]))
    command = [RELEASE / "tcpmon-manager", "serve", "--config", DIR / "fleet.json", "--data", DIR / "manager"]
    manager = start(*command, "--http", "127.0.0.1:0")
    return value_after(manager, "http on "), (flaky, flaky_at), command, manager


def test_names():
    """Checks that each class in the style sheets has a real name, which the markup or the script uses."""
    files = [path for path in SOURCE.rglob("*") if path.is_file() and "tests" not in path.relative_to(SOURCE).parts]
    style = "".join(path.read_text() for path in files if path.suffix == ".css")
    users = "".join(path.read_text() for path in files if path.suffix in (".rs", ".html", ".svg", ".js"))
    selectors = " ".join(re.findall(r"([^{};]+)\{", re.sub(r"(?s)/\*.*?\*/", "", style)))
    names = set(re.findall(r"[.#]([a-z][\w-]*)", selectors))
    check("the style sheets have classes", len(names) > 50, names)
    short = [name for name in names if len(name) < 3 and name != "up"]
    check("no class or ID is an abbreviation", not short, short)
    # The markup appends the number of a chart's series.
    unused = [name for name in names if not re.search(rf'[" ]{re.sub("-[0-9]$", "-", name)}[\\" {{]', users)]
    check("the markup has every class and ID of the style sheets", not unused, unused)


def axe_violations(browser, source):
    browser.js(source)
    found = browser.wait("const done=arguments[arguments.length-1];axe.run({resultTypes:['violations']}).then(r=>done(r.violations.map(v=>v.id+': '+v.nodes.map(n=>n.html.slice(0,120)).join(' | '))))")
    return found


def test_layout(browser, base, source):
    text = lambda css: browser.js("const e=document.querySelector(arguments[0]);return e?e.textContent:''", css)
    for path, name in (("/", "status"), ("/target/db?range=7d", "target"), ("/site/attic", "site")):
        for width, scheme in ((360, "light"), (768, "dark"), (1440, "dark"), (1440, "light"), (1920, "light")):
            browser.looks(width, scheme)
            browser.go(f"http://{base}{path}")
            until("the page is live", lambda: text(".live").startswith("Live"))
            wide = browser.js("return document.documentElement.scrollWidth-document.documentElement.clientWidth")
            check(f"{name}: fits into {width} pixels", wide <= 0, wide)
            found = axe_violations(browser, source)
            check(f"{name}: axe finds no fault at {width} pixels, {scheme}", not found, found)
            browser.shot(f"{name}-{width}-{scheme}")
    browser.go(f"http://{base}/")
    title = browser.js("return document.title")
    fine = title.startswith("nobody is down") and title.endswith("Example & Co. <status>")
    check("the title says what is down", fine, title)
    bars = browser.js("return document.querySelector('#t-db .strip svg').getAttribute('aria-label')")
    check("bars show the past hours", "hours with failures" in bars, bars)
    check("the gap in the history is grey", "not measured" in bars, bars)
    headings = browser.js("return [...document.querySelectorAll('h3')].map(e=>e.textContent)")
    check("devices without a group stand under their sites", headings == ["attic", "gone", "shop", "Other targets"], headings)
    said = browser.js("return document.body.innerText.split('No contact with gone').length-1")
    check("a site without contact is named once", said == 1, said)
    painted = "return performance.getEntriesByName('first-contentful-paint').map(e=>e.startTime)"
    paints = []
    for _ in range(5):
        browser.go(f"http://{base}/")
        paints += until("the page is drawn", lambda: browser.js(painted))
    # This takes less than 200 ms on an idle machine.
    check("the page is drawn within 3 s, median of five", sorted(paints)[2] < 3000, paints)


def start_pinged(today):
    """Starts a manager whose two sites have pinged `vpn` for 40 days, and returns it with its address."""
    agents = []
    for name in ("lisbon", "prague"):
        agent = start(RELEASE / "tcpmon-agent", "--listen", "127.0.0.1:0", "--name", name, "--data", DIR / name)
        agents.append({"name": name, "address": value_after(agent, "listening on ")})
        write_history(DIR / "pinged", name, pings(name, today))
    targets = [{"name": name, "address": f"ping://127.0.0.{number}", "agents": ["lisbon", "prague"], "down_when": "any"}
               for number, name in enumerate(("gateway", "vpn"), 1)]
    (DIR / "pinged.json").write_text(json.dumps({"agents": agents, "defaults": {"interval": "1m"}, "targets": targets}))
    manager = start(RELEASE / "tcpmon-manager", "serve", "--config", DIR / "pinged.json", "--data", DIR / "pinged", "--http", "127.0.0.1:0")
    base = value_after(manager, "http on ")
    until("the history is archived", lambda: len(list((DIR / "pinged").glob("archive/*/*.jsonl"))) >= 2 * 39 and answers(f"http://{base}/readyz"))
    return manager, base


def test_chart(browser, source):
    """Goes from the list of the worst targets to the two days on which one of them lost packets."""
    today = int(time.time() * 1000) // DAY_MS * DAY_MS
    manager, base = start_pinged(today)
    lossy_from = today - 22 * DAY_MS
    follow = lambda css: browser.go(browser.js("return document.querySelector(arguments[0]).href", css))
    loss_percent = lambda: float(re.search(r"([\d.]+)% loss", browser.text(".chart-figures"))[1])

    browser.looks(1280, "light")
    browser.go(f"http://{base}/?by=day")
    follow(".sort-links [href*=uptime]")
    check("the list by uptime begins with the worst", browser.text("tbody a") == "vpn", browser.rows())
    bars = browser.js("return document.querySelector('#t-vpn svg').getAttribute('aria-label')")
    check("the two lossy days and that of the outage are marked", bars.startswith("3 days with"), bars)
    browser.shot("worst")

    for query, name in (("range=30d", "agents"), ("range=30d&agent=prague", "agent")):
        for width, scheme in ((360, "light"), (360, "dark"), (1280, "dark"), (1280, "light")):
            browser.looks(width, scheme)
            browser.go(f"http://{base}/target/vpn?{query}")
            wide = browser.js("return document.documentElement.scrollWidth-document.documentElement.clientWidth")
            found = axe_violations(browser, source)
            check(f"chart of {name}: fits into {width} pixels, and axe finds no fault, {scheme}", wide <= 0 and not found, (wide, found))
            browser.shot(f"chart-{name}-{width}-{scheme}")
    check("the month has its outage", "1 h" in browser.text("#outages li"), browser.text("#outages"))

    for _ in range(2):
        point = browser.js("""const zoom = document.querySelector('.zoom'), {left, top, width} = zoom.getBoundingClientRect();
            const buckets = document.querySelector('[data-readings]').dataset.readings.split(',').length;
            return {x: left + width * (arguments[0] - zoom.dataset.from) / zoom.dataset.step / buckets, y: top + 90}""", lossy_from + DAY_MS)
        browser.mouse("mouseMoved", point)
        reading = browser.js("return document.querySelector('[data-readings]').dataset.shown")
        check("the pointer shows the figures below it", re.search(r"UTC: median \d+ ms", reading), reading)
        before = browser.js("return location.href")
        browser.mouse("mousePressed", point)
        browser.mouse("mouseReleased", point)
        until("a click narrows the chart", lambda: browser.js("return document.readyState === 'complete' && location.href") not in (before, False))
    browser.mouse("mouseMoved", {"x": 0, "y": 0})
    check("two clicks lead to the lossy days", 1.5 < loss_percent() < 4, browser.text("#chart"))
    check("the page stays at the chart", browser.js("return location.hash === '#chart'"))
    check("those have no outage", "None in this period" in browser.text("#outages"), browser.text("#outages"))
    browser.shot("chart-narrowed")
    for _ in range(2):
        follow("[rel=prev]")
    check("the days before them have no loss", loss_percent() < 0.2, browser.text("#chart"))
    follow("#outages p a")
    check("a link leads to all outages", "1 h" in browser.text("#outages li"), browser.text("#outages"))
    check("no link leads beyond the history", browser.js("return !document.querySelector('[rel=prev], [rel=next]')"))
    day = time.strftime("%F", time.gmtime(lossy_from / 1000))
    browser.go(f"http://{base}/target/vpn?since={day}T12:00Z&until={day}T12:12Z")
    browser.mouse("mouseMoved", browser.middle(".zoom"))
    reading = browser.js("return document.querySelector('[data-readings]').dataset.shown")
    check("a chart that can't be narrowed shows its figures too", re.search(r"UTC: median \d+ ms", reading or ""), reading)
    browser.go(f"http://{base}/report?since=30d&target=vpn")
    check("the report on the target has its chart", "prague median" in browser.text(".chart-figures"), browser.text("figure"))
    browser.shot("chart-report")
    manager.kill()


def test_phone_layout(browser, base):
    browser.looks(390, "light")
    browser.go(f"http://{base}/")
    banner = browser.js("return [...document.querySelectorAll('#verdict :is(h2, p)')].map(e => e.innerText).join(' ')")
    check("a phone shows what is down, why and for how long", re.match(r"nobody is down\s+For \d.* · refused", banner), banner)
    check("one location needs no table", browser.js("return document.querySelector('.matrix') === null"))

    def box(css):
        return browser.js("return document.querySelector(arguments[0]).getBoundingClientRect().toJSON()", css)

    bars, uptime = box("#strip-heading span"), box("#month-heading")
    check("the headings share one line", abs(bars["top"] - uptime["top"]) < 4 and bars["right"] < uptime["left"], (bars, uptime))
    check("the bars' heading stands above them", bars["left"] == box("#t-db .strip")["left"], bars)
    check("the uptime's heading stands above it", uptime["right"] == box("#t-db .month")["right"], uptime)


def test_changes(browser, base, flaky):
    server, at = flaky
    browser.looks(1440, "light")
    browser.go(f"http://{base}/?by=hour")
    state = lambda name: browser.js("const e=document.getElementById('t-'+arguments[0]);return e?e.className:''", name)
    rows = "return [...document.querySelectorAll('.targets tbody tr')].map(r=>r.id)"
    until("db is up", lambda: state("db") == "up")
    before = browser.js(rows)
    browser.js("document.querySelector('#t-db a').focus()")
    server.kill()
    until("the page shows that db is down", lambda: state("db") == "down")
    check("no row moves", browser.js(rows) == before)
    held = browser.js("return document.activeElement.textContent")
    check("the link to db keeps the focus", held == "db", held)
    title = until("the title changes", lambda: browser.js("return document.title").startswith("db and nobody are down"))
    start(RELEASE / "tcpmon-server", "--quiet", "--listen", at)
    until("the page shows that db is up again", lambda: state("db") == "up")
    browser.js("document.querySelector('input').focus()")
    browser.keys("nobo")
    shows("the filter shows only matching targets", lambda: list(browser.rows()), ["nobody"])
    shows("the page says what it shows", lambda: browser.text("#filter-status"), "Only “nobo”: 1 of 5 targets · Show all")
    browser.keys(BACKSPACE * 4)
    shows("without a search, all targets are back", lambda: len(browser.rows()), 5)
    browser.js("document.querySelector('[data-state=muted]').click()")
    shows("a click on a count shows only these targets", lambda: list(browser.rows()), ["camera-yard"])
    browser.js("document.querySelector('[data-state=muted]').click()")
    shows("another click shows all", lambda: len(browser.rows()), 5)


def test_user_is_undisturbed(browser, scene):
    """Uses the page while new failures change its banner every second."""
    browser.looks(1280, "light")
    scene.toggle("camera", "nas", "till")
    browser.go(f"http://{scene.base}/")
    until("the banner names till", lambda: browser.js("return !!document.querySelector('.problem a[href$=till]')"))
    browser.js("getSelection().selectAllChildren(document.querySelector('.problem a[href$=till]'))")
    browser.wait_for_change("#verdict")
    scene.toggle("attic")
    shows("a fourth failure appears", lambda: browser.rows()["attic"], "down")
    check("a selection survives updates", browser.js("return getSelection().toString()") == "till")

    browser.js("document.querySelector('#verdict h2 a').focus()")
    for _ in range(8):
        browser.keys(TAB)
        browser.js("window.chosen = document.activeElement")
        browser.wait_for_change("#verdict")
        check("the focus stays where Tab has put it", browser.js("return chosen === document.activeElement"))
        if browser.js("return chosen.href").endswith("/nas"):
            break
    browser.keys(ENTER)
    shows("Enter opens the chosen target", lambda: browser.js("return location.pathname"), "/target/nas")

    browser.go(f"http://{scene.base}/")
    point = browser.middle("#t-web a")
    browser.mouse("mouseMoved", point)
    browser.mouse("mousePressed", point)
    browser.js("return new Promise(done => updates.addEventListener('parts', () => done()))")
    browser.mouse("mouseReleased", point)
    shows("a slow click opens its target", lambda: browser.js("return location.pathname"), "/target/web")
    browser.mouse("mouseMoved", {"x": 0, "y": 0})

    browser.go(f"http://{scene.base}/")
    until("the stream has begun", lambda: browser.js("return parts.size"))
    bars = "return document.querySelector('#t-web .strip').innerHTML"
    before = browser.js(bars)
    until("the bars move on", lambda: browser.js(bars) != before)
    exact = "return document.getElementById('t-web').isEqualNode(parseElement(parts.get('t-web')))"
    check("a row has exactly the figures and bars that were sent", browser.js(exact))


def test_filtered_list(browser, scene):
    """Leaves the list of what is down open, with the focus on a target that recovers, and then on one that is removed."""
    browser.go(f"http://{scene.base}/?state=down")
    browser.js("document.querySelector('#t-till a').focus()")
    scene.toggle("attic", "till", "printer", "web")
    down = dict.fromkeys(["camera", "nas", "printer", "web"], "down")
    shows("the list follows, and the row with the focus shows its recovery", browser.rows, down | {"till": "up"})
    check("that row keeps the focus", browser.js("return document.activeElement.matches('#t-till a')"))
    shows("it isn't counted", lambda: browser.text("#filter-status"), "Only down: 4 of 6 targets · Show all")
    browser.js("document.querySelector('#t-web a').focus()")
    shows("it goes when the user leaves it", browser.rows, down)
    del scene.targets["web"]
    scene.reload()
    shows("a removed target's row says so while it has the focus", lambda: browser.text("#t-web .state"), "Removed")
    browser.js("document.activeElement.blur()")
    shows("and then goes", lambda: "web" in browser.rows(), False)
    scene.toggle("camera", "nas", "printer")


def test_tab_and_restart(browser, scene):
    """Watches the tab through a failure and a restart, during which a target is added and the failure lasts."""
    icon = lambda: browser.js("return document.querySelector('[rel=icon]').href")
    scene.add("mail")
    scene.reload()
    browser.go(f"http://{scene.base}/")
    # The manager reuses a page for a moment, so this one may still show earlier failures.
    until("the page shows that all targets are up", lambda: browser.text("h2") == f"All {len(scene.targets)} targets are up")
    while_up = icon()
    began = time.monotonic()
    scene.services["mail"].toggle()
    shows("the title follows the state", lambda: browser.js("return document.title"), "mail is down · Scene")
    while_down = icon()
    check("the icon follows the state", while_down != while_up)
    until("the failure is stored", lambda: "mail is down" in read(f"http://{scene.base}/feed.atom"))

    scene.stop()
    stopped = time.monotonic()
    shows("the title shows staleness", lambda: browser.js("return document.title").startswith("Not live since"), True)
    check("the icon shows staleness", icon() not in (while_up, while_down))
    scene.add("new")
    gap_s = time.monotonic() - stopped
    scene.start()
    shows("a target that was added meanwhile gets its row", lambda: browser.rows().get("new"), "up")
    shows("the icon is live again", icon, while_down)
    scene.toggle("mail")
    check_outage_length(scene, "mail", gap_s, time.monotonic() - began)


def test_pause(browser, scene):
    began = time.monotonic()
    scene.toggle("new")
    browser.go(f"http://{scene.base}/target/new")
    scene.targets["new"]["paused"] = True
    scene.reload()
    paused = time.monotonic()
    until("the pause lasts", lambda: "paused" in browser.text("h2") and time.monotonic() > paused + 6)
    scene.targets["new"]["paused"] = False
    scene.reload()
    scene.toggle("new")
    check_outage_length(scene, "new", 6, time.monotonic() - began)


def check_outage_length(scene, target, gap_s, at_most_s):
    """Checks that the latest outage has its length by the clock, with the part that wasn't measured."""

    def seconds(text):
        return sum(int(number) * (60 if unit == "min" else 1) for number, unit in re.findall(r"(\d+) (min|s)", text))

    length = r"((?:\d+ (?:min|s) ?)+)"
    sentence = rf"was down for {length}\(not measured for {length}of that\)"
    for path, pattern in (("", rf">{target}</a><time[^>]*>[^<]*</time><span>{sentence}"), ("feed.atom", f"{target} {sentence}"),
                          (f"target/{target}", rf"<time>{length}</time><span>not measured for {length}of that")):
        found = until(f"/{path} has the outage of {target}", lambda: re.search(pattern, read(f"http://{scene.base}/{path}")))
        whole, gap = seconds(found[1]), seconds(found[2])
        # The last result before the gap counts for a few intervals.
        check(f"/{path} gives the outage of {target} by the clock", gap_s - 4 <= gap <= whole <= at_most_s + 1, found[0])


def test_back(browser, scene):
    browser.go(f"http://{scene.base}/")
    browser.js("document.querySelector('input').focus()")
    browser.keys(" till ")
    shows("spaces around a search don't matter", lambda: list(browser.rows()), ["till"])
    check("nor do they in a link", 'id="t-till"' in read(f"http://{scene.base}/?q=+till+"))
    browser.js("document.querySelector('#t-till a').click()")
    until("the target's page opens", lambda: browser.text("h2").startswith("till is"))
    check("without a token, it says how to get the buttons", "--http-token-file" in browser.text(".silence"))
    browser.on("POST", "/back")
    browser.js("document.querySelector('input').select()")
    browser.keys("nas")
    shows("typing filters after going back", lambda: list(browser.rows()), ["nas"])


def test_dead_ends(browser):
    scene = Scene("private", {"till": "shop", "web": "shop"}, "--http-token-file", "TOKEN")
    browser.go(f"http://any:{TOKEN}@{scene.base}/target/web")
    browser.js("document.querySelector('[data-for=\"24h\"]').click()")
    until("the page shows the silence", lambda: browser.text("#silences time"))
    scene.commands.run("unsilence", "web")
    shows("nothing remains of a lifted silence", lambda: "Silenced" in browser.text("main"), False)

    web = scene.targets.pop("web")
    scene.reload()
    shows("the page of a removed target says so", lambda: browser.text("h2"), "No target is named web")
    scene.targets["web"] = web
    scene.reload()
    shows("it returns with the target", lambda: browser.text("h2"), "web is up")

    browser.go(f"http://any:{GROUP_TOKEN}@{scene.base.replace('127.0.0.1', 'shop.test')}/")
    check("a group's login shows its title", browser.text("h3") == "The Corner Shop", browser.text("h3"))
    scene.write_token("shop.token", "another-token-of-the-shop")
    shows("a page whose token was replaced asks for a login", lambda: browser.text("h2"), "Wrong token")
    scene.write_token("shop.token", GROUP_TOKEN)
    shows("it returns with the token", lambda: browser.text("h2"), "All 2 targets are up")
    scene.stop()


# Returns the open page and a fresh load of it, without the order and the folding of rows, and without
# the measurements that differ from one second to the next.
BOTH_VERSIONS = r"""
const describe = (page) => {
    const body = page.body.cloneNode(true);
    const all = (css) => [...body.querySelectorAll(css)];
    for (const it of all('script, .live, svg')) it.remove();
    for (const it of all('.latency, .p50, .p95, .month, .tiles strong, .tiles small, .chart-figures, .colour-key')) it.replaceChildren();
    for (const it of all('details')) it.open = false;
    const rows = all('.targets tbody tr, .site').map(row => row.closest('.card > details')?.firstChild.id + row.outerHTML);
    for (const it of all('.targets, .site, .healthy, .sites details')) it.remove();
    const groups = all('.card > details').map(group => (group.remove(), group.outerHTML));
    const lines = [page.title, page.querySelector('[rel=icon]').href, ...rows.sort(), ...groups.sort(), ...body.innerHTML.trim().split('><')];
    return lines.map(line => line.replace(/(\d+ min )?[\d.]+ (ms|s|min)\b/g, 'TIME'));
};
return fetch(location.origin + location.pathname + location.search, {headers: {Accept: 'text/html'}})
    .then(response => response.text())
    .then(text => [document, new DOMParser().parseFromString(text, 'text/html')].map(describe), () => [[], ['no answer']]);
"""


def make_random_change(scene, dice, kind):
    name = dice.choice(sorted(scene.targets))
    if kind == "fail or recover":
        scene.toggle(*dice.sample(sorted(scene.targets), dice.randint(1, 8)), "t0")
        return
    if kind == "silence":
        scene.commands.run("silence", name, "--for", "1h")
        return
    if kind == "restart":
        scene.stop()
        scene.services[name].toggle()
    if kind in ("add", "restart"):
        scene.add(f"t{len(scene.services)}", dice.choice(["shop", "office", None]))
    if kind in ("remove", "restart") and name != "t0":
        del scene.targets[name]
    if kind == "edit":
        moved, titled, paused = (scene.targets[name] for name in dice.sample(sorted(scene.targets)[1:], 3))
        moved["group"] = "office" if moved.get("group") == "shop" else "shop"
        titled["title"] = f"Title <{dice.randrange(100)}>"
        paused["paused"] = not paused.get("paused")
        scene.page["note"] = f"Note {dice.randrange(100)}"
    if kind == "restart":
        scene.start()
    else:
        scene.reload()


def test_against_fresh_loads(browser):
    """Leaves each kind of page open through random changes, and compares it with a fresh load after each."""
    seed = int(os.environ.get("TCPMON_SEED", "1"))
    dice = random.Random(seed)
    groups = {f"t{number}": ["shop", "office", None][number % 3] for number in range(33)}
    scene = Scene("random", groups, "--http-token-file", "TOKEN", "--http-public")
    scene.toggle("t1", "t3")
    # Each audience has a host name, because the browser keeps one login for each.
    port = scene.base.rsplit(":", 1)[1]
    browser.go(f"http://any:{TOKEN}@operator.test:{port}/login")
    browser.go(f"http://any:{GROUP_TOKEN}@shop.test:{port}/login")
    first_tab = browser.on("GET", "/window")
    tabs = {}
    for host, path in (("operator", ""), ("operator", "?state=down"), ("operator", "target/t0"), ("operator", "site/local"),
                       ("public", ""), ("public", "?q=t1"), ("shop", ""), ("shop", "target/t0")):
        # A hidden tab wouldn't follow the stream of changes, but reconnect for each update.
        tab = tabs[f"{host}: /{path}"] = browser.on("POST", "/window/new", type="window")["handle"]
        browser.on("POST", "/window", handle=tab)
        browser.go(f"http://{host}.test:{port}/{path}")
        browser.js("window.same = true")
        check(f"{host}: /{path} is for its audience", ("public view" in browser.text("header")) == (host == "public"))

    def differences():
        shown, fresh = browser.js(BOTH_VERSIONS)
        return [pair for pair in itertools.zip_longest(shown, fresh) if pair[0] != pair[1]][:2]

    kinds = ["fail or recover"] * 3 + ["add", "remove", "edit", "silence", "restart"]
    dice.shuffle(kinds)
    for step, kind in enumerate(kinds):
        make_random_change(scene, dice, kind)
        for name, tab in tabs.items():
            browser.on("POST", "/window", handle=tab)
            shows(f"seed {seed}, step {step} ({kind}): {name} is like a fresh load", differences, [])
    for name, tab in tabs.items():
        browser.on("POST", "/window", handle=tab)
        check(f"{name} was never reloaded", browser.js("return window.same === true"))
        browser.on("DELETE", "/window")
    browser.on("POST", "/window", handle=first_tab)
    scene.stop()


def test_phone_rows(browser, scene):
    browser.looks(375, "light")
    browser.go(f"http://{scene.base}/")
    covering = browser.js("return document.elementFromPoint(arguments[0].x, arguments[0].y).outerHTML", browser.middle("#t-nas a"))
    check("on a phone, nothing covers the name of a healthy target", covering.startswith("<a "), covering)


def test_phone_locations(browser, base):
    """Gives a location of a target that is down a name that wraps."""
    browser.looks(360, "light")
    browser.go(f"http://{base}/target/nobody")
    text, bars = browser.js("""const row = document.querySelector('#location-0'), range = new Range();
        row.firstChild.textContent = "From the manager's site in the attic";
        range.selectNodeContents(row.firstChild);
        return [range.getBoundingClientRect().bottom, row.querySelector('.strip').getBoundingClientRect().top]""")
    check("on a phone, the bars stand below the name of a location", text <= bars, (text, bars))


def test_hidden_tabs(browser):
    """Opens more tabs than the browser has connections to one server, and watches the first without showing it."""
    scene = Scene("tabs", {"web": None})
    first_tab = browser.on("GET", "/window")
    browser.go(f"http://{scene.base}/")
    browser.js("""const channel = new BroadcastChannel('tab');
        setInterval(() => channel.postMessage([document.hidden, document.title, document.querySelector('[rel=icon]').href]), 200)""")
    browser.on("POST", "/timeouts", pageLoad=PATIENCE_S * 1000)
    tabs = []
    for _ in range(7):
        tabs.append(browser.on("POST", "/window/new", type="tab")["handle"])
        browser.on("POST", "/window", handle=tabs[-1])
        browser.go(f"http://{scene.base}/")
    check("an eighth tab loads", browser.text("h2") == "The target is up", browser.text("h2"))
    browser.js("window.seen = []; window.channel = new BroadcastChannel('tab'); channel.onmessage = (event) => seen.push(event.data)")
    latest = lambda: until("the first tab reports", lambda: browser.js("return seen.at(-1)"))
    icons = {latest()[2]}
    scene.toggle("web")
    shows("a hidden tab's title follows the state", lambda: latest()[:2], [True, "web is down · Scene"])
    icons.add(latest()[2])
    check("it isn't stale between its updates", "Not live" not in browser.js("return seen.join()"))
    scene.stop()
    shows("it shows staleness", lambda: latest()[1].startswith("Not live since"), True)
    check("its icon follows too", len(icons | {latest()[2]}) == 3, icons)
    scene.start()
    shows("it is live again with the manager", lambda: latest()[:2], [True, "web is down · Scene"])
    for tab in tabs:
        browser.on("POST", "/window", handle=tab)
        browser.on("DELETE", "/window")
    browser.on("POST", "/window", handle=first_tab)
    wait_for_updates(browser)
    check("a tab that is shown again stays connected", browser.js("return updates.readyState === EventSource.OPEN"))
    scene.stop()


def wait_for_updates(browser):
    for _ in range(2):
        before = browser.js("return updatedAt")
        until("an update arrives", lambda: browser.js("return updatedAt") != before)


def test_unfolding(browser):
    """Lets targets fail in the folded groups of a long list."""
    scene = Scene("wall", {f"t{number}": ["shop", "office"][number % 2] for number in range(50)})
    is_shown = lambda name: browser.js("return document.getElementById(arguments[0]).checkVisibility()", f"t-{name}")

    def fail(name):
        scene.toggle(name)
        until(f"the page has the failure of {name}", lambda: browser.rows()[name] == "down")
        wait_for_updates(browser)

    browser.looks(1280, "light")
    browser.go(f"http://{scene.base}/")
    check("healthy groups are folded", not is_shown("t0") and not is_shown("t1"))
    browser.js("document.querySelector('footer a').focus()")
    fail("t8")
    check("a group stays folded above the focus", not is_shown("t8"))
    browser.js("document.activeElement.blur()")
    shows("it unfolds when the user has left", lambda: is_shown("t8"), True)
    check("its failing row comes first", browser.text("#g-shop ~ table tbody a") == "t8", browser.text("#g-shop ~ table tbody a"))
    check("the healthy group stays folded", not is_shown("t1"))
    browser.js("document.querySelector('#g-shop').click()")
    fail("t2")
    check("a group that the user has folded stays so", not is_shown("t2"))

    browser.go(f"http://{scene.base}/")
    check("the healthy targets of a failing group are folded", not is_shown("t4"))
    fail("t4")
    check("a failure among them is unfolded", is_shown("t4"))

    browser.js("document.querySelector('.problem a[href$=t4]').focus()")
    scene.toggle("t4")
    until("the banner has dropped t4", lambda: "t4" not in browser.text("#verdict"))
    check("the focus goes to a neighbour of a link that is gone", browser.js("return document.activeElement.matches('.problem a')"))
    browser.js("document.querySelector('[data-state=down]').click()")
    shows("a few failures can be listed too", lambda: sorted(browser.rows()), ["t2", "t8"])

    browser.go(f"http://{scene.base}/?sort=latency")
    order = "return [...document.querySelectorAll('tbody tr')].map(row => row.id)"
    before = browser.js(order)
    wait_for_updates(browser)
    check("an open list of the worst keeps its order", browser.js(order) == before)
    browser.js("location.hash = arguments[0]", before[10])
    gap = browser.js("return document.querySelector(':target').getBoundingClientRect().top - document.querySelector('.headings').getBoundingClientRect().bottom")
    check("the filter bar doesn't cover a linked row", gap >= 0, gap)
    scene.stop()
    until("the page is stale", lambda: browser.text(".live").startswith("Not live"))
    check("that is in sight on a scrolled page", browser.js("return scrollY > 100 && document.querySelector('.live').getBoundingClientRect().top >= 0"))


def test_failed_silence(browser):
    scene = Scene("failed", {"web": None}, "--http-token-file", "TOKEN")
    browser.go(f"http://any:{TOKEN}@{scene.base}/target/web")
    scene.stop()
    waiting = browser.js("document.querySelector('[data-for]').click(); return document.querySelector('#silence-outcome').textContent")
    check("a button says that it is waiting", waiting == "Sending…", waiting)
    until("the page is stale", lambda: browser.text(".live").startswith("Not live"))
    outcome = lambda: browser.text("#silence-outcome")
    check("a failed request is reported while the manager is away", outcome() == "Not done: can't reach the manager", outcome())
    scene.start()
    shows("the report goes when the manager is back", outcome, "")
    scene.stop()


def test_open_page(browser):
    scene = Scene("open", dict.fromkeys(["attic", "camera", "nas", "printer", "till", "web"]))
    test_phone_rows(browser, scene)
    test_user_is_undisturbed(browser, scene)
    test_filtered_list(browser, scene)
    test_tab_and_restart(browser, scene)
    test_pause(browser, scene)
    test_back(browser, scene)
    scene.stop()
    test_dead_ends(browser)
    test_hidden_tabs(browser)
    test_unfolding(browser)
    test_failed_silence(browser)
    test_against_fresh_loads(browser)


def test_hostile_names(browser):
    """Lets a folded target fail and recover while the page is open. Every title has markup."""
    hostile = """'"><a href=x class=hostile>TV</a>&lt;"""
    steady, flaky = (start(RELEASE / "tcpmon-server", "--quiet", "--listen", "127.0.0.1:0") for _ in range(2))
    steady_at, flaky_at = (value_after(server, "listening on ") for server in (steady, flaky))
    addresses = {"tv": flaky_at, "nobody": "127.0.0.1:9", **{f"till{number}": steady_at for number in range(39)}}
    fleet = {
        "defaults": {"interval": "2s"},
        "groups": [{"name": "shop", "title": hostile, "agents": ["local"]}],
        "targets": [{"name": name, "title": hostile, "address": at, "group": "shop"} for name, at in addresses.items()],
        "page": {"title": hostile, "note": hostile},
    }
    (DIR / "hostile.json").write_text(json.dumps(fleet))
    manager = start(RELEASE / "tcpmon-manager", "serve", "--config", DIR / "hostile.json", "--data", DIR / "hostile", "--http", "127.0.0.1:0")
    base = value_after(manager, "http on ")
    text = lambda css: browser.js("return document.querySelector(arguments[0])?.textContent ?? ''", css)
    until("the healthy targets are folded", lambda: browser.go(f"http://{base}/") or text("details.healthy summary") == "40 up")
    flaky.kill()
    until("the fold names the failed target", lambda: text("details.healthy summary b"))
    check("a folded title stays text", text("details.healthy summary b") == "Down: " + hostile, text("details.healthy summary"))
    browser.js("document.querySelector('input').focus()")
    browser.keys(hostile)
    shows("the filter stays text", lambda: hostile.lower() in text("#filter-status"), True)
    check("no update of the status page adds an element", not text(".hostile"))
    browser.go(f"http://{base}/target/tv")
    start(RELEASE / "tcpmon-server", "--quiet", "--listen", flaky_at)
    until("the target's page shows the recovery", lambda: text("#verdict.up"))
    check("no update of the target's page adds an element", not text(".hostile"))
    browser.go(f"http://{base}/site/local")
    check("the site's title stays text", hostile in text("body") and not text(".hostile"))
    manager.kill()


def start_proxy(**bases):
    """Starts a proxy that serves each manager's page below a path."""
    place = "location /{}/ {{ proxy_pass http://{}/; proxy_buffering off; proxy_read_timeout 1h; }}"
    places = " ".join(place.format(*item) for item in bases.items())
    (DIR / "nginx.conf").write_text(f"""daemon off; master_process off; pid {DIR}/nginx.pid; error_log {DIR}/nginx.err; events {{}}
        http {{ access_log off; client_body_temp_path {DIR}/b; proxy_temp_path {DIR}/p; fastcgi_temp_path {DIR}/f;
        uwsgi_temp_path {DIR}/u; scgi_temp_path {DIR}/s; server {{ listen 127.0.0.1:{PROXY}; {places} }} }}""")
    start("nginx", "-c", DIR / "nginx.conf", "-e", DIR / "nginx.err")
    until("the proxy answers", lambda: answers(f"http://127.0.0.1:{PROXY}/status/"))


def test_reconnect(browser, base, command, manager):
    """Restarts the manager while the page is open below a path."""
    proxied = f"http://127.0.0.1:{PROXY}/status/"
    browser.go(proxied)
    browser.js("document.querySelector('#t-db a').click()")
    until("links work below a path", lambda: browser.js("return document.title").startswith("db is "))
    browser.go(proxied)
    text = lambda css: browser.js("return document.querySelector(arguments[0]).textContent", css)
    until("the page is live", lambda: text(".live").startswith("Live"))
    browser.js("window.same=true")
    manager.kill()
    manager.wait()
    until("the page says that it is not live", lambda: text(".live").startswith("Not live since"))
    grey = browser.js("return document.getElementById('verdict').className") == "verdict unreachable not-live"
    check("the page turns grey", grey, grey)
    check("the heading has the time of the last update",
          text("h2").startswith("At ") and " was " in text("h2"), text("h2"))
    browser.shot("not-live")
    value_after(start(*command, "--http", base), "http on ")
    until("the page is live again", lambda: text(".live").startswith("Live"))
    check("the page is live again without a reload", browser.js("return window.same===true"), "")


def test_without_script(browser, base):
    browser.looks(1024, "light")
    browser.tool("Emulation.setScriptExecutionDisabled", value=True)
    browser.go(f"http://{base}/")
    seen = browser.js("return [document.querySelectorAll('.targets tbody tr').length,document.querySelector('.live').textContent]")
    check("without its script, the page has all rows, and times in UTC", seen[0] == 5 and seen[1].endswith("UTC"), seen)
    browser.tool("Emulation.setScriptExecutionDisabled", value=False)


def start_second(command):
    """Starts a manager whose page takes a token."""
    path = DIR / "token"
    path.write_text(TOKEN)
    path.chmod(0o600)
    second = start(*command[:-1], DIR / "second", "--name", "second", "--http", "127.0.0.1:0", "--http-token-file", path)
    return value_after(second, "http on "), second


def silenced(base):
    request = urllib.request.Request(f"http://{base}/api/v1/silences", headers={"Authorization": "Bearer " + TOKEN})
    return [entry["targets"][0] for entry in json.load(urllib.request.urlopen(request))["muted"] if entry["cause"] == "silence"]


def test_phone(browser, base, host):
    """Logs in on a target's page, as after an alert, and silences it and a site in new tabs."""
    place = base.replace("127.0.0.1", host)
    browser.go(f"http://any:{TOKEN}@{place}/target/web")
    for path, pattern in (("target/web", "web"), ("site/attic", "agent:attic")):
        tab = browser.on("POST", "/window/new", type="tab")
        browser.on("DELETE", "/window")
        browser.on("POST", "/window", handle=tab["handle"])
        browser.tool("Emulation.setDeviceMetricsOverride", width=390, height=660, deviceScaleFactor=1, mobile=True)
        browser.go(f"http://{place}/{path}")
        for choice, wanted in (("8h", [pattern]), ("", [])):
            can_lift = browser.js("return document.querySelector(`[data-for='']`) !== null")
            check(f"{host}/{path}: lift is offered only during a silence", can_lift == (not wanted), can_lift)
            size = browser.tap(f"[data-for='{choice}']")
            shown = "return [document.querySelector('#verdict').textContent.includes('silenced'), document.querySelector('#silences time') !== null]"
            until("the page shows the silence and its end", lambda: browser.js(shown) == [bool(wanted)] * 2)
            check(f"{host}/{path}: after one tap, the silences are {wanted}", silenced(base) == wanted, silenced(base))
            check("the button is large enough for a finger", size >= 44, size)


def test_other_origin(browser, base, host):
    """Tries to set and lift silences from another port of the same host, in a browser that is logged in."""
    place = base.replace("127.0.0.1", host)
    api = f"http://{place}/api/v1/silences"
    browser.go(f"http://{place}/target/db")
    browser.tap("[data-for='1h']")
    until("db is silenced", lambda: silenced(base) == ["db"])
    other = rig.Webhook().start()
    browser.go(f"http://{host}:{other.server_port}/")
    browser.js("""const [api] = arguments, body = '{"target":"web","for":"1h"}', credentials = 'include', tries = [];
        for (const headers of [{}, {'X-Page-Origin': location.origin}, {'X-Page-Origin': new URL(api).origin}]) {
            for (const mode of ['cors', 'no-cors']) tries.push(fetch(api, {method: 'POST', body, headers, mode, credentials}));
            tries.push(fetch(api + '?target=db', {method: 'DELETE', headers, credentials}));
        }
        return Promise.allSettled(tries).then(() => null)""", api)
    check(f"{host}: a script on another port changes nothing", silenced(base) == ["db"], silenced(base))
    form = f"""<form method=post enctype=text/plain action={api}><input name='{{"target":"web","for":"1h","note":"' value='"}}'></form>"""
    browser.js("document.body.innerHTML=arguments[0];document.forms[0].submit()", form)
    until("the form is answered", lambda: browser.on("GET", "/url") == api)
    check(f"{host}: a form on another port changes nothing", silenced(base) == ["db"], silenced(base))
    other.shutdown()
    browser.go(f"http://{place}/target/db")
    until("lift is offered", lambda: browser.js("return document.querySelector('#silences button') !== null"))
    browser.tap("[data-for='']")
    until("the silence is lifted", lambda: not silenced(base))


def test_silence(browser, base, manager):
    """Silences a target from its row, and at each address that its page may have."""
    verdict = lambda: browser.js("const it = document.getElementById('verdict'); return [it.className, it.textContent.includes('silenced')]")
    said = lambda: browser.js("return document.querySelector('#silence-outcome').textContent")
    click = "document.querySelector(`[data-for='${arguments[0]}']`).click()"
    browser.go(f"http://any:{TOKEN}@{base}/")
    row = lambda: browser.js("return document.getElementById('t-nobody').className")
    for before, after in (("down", "down silenced"), ("down silenced", "down")):
        until(f"nobody is {before}", lambda: row() == before)
        browser.js("document.querySelector('#t-nobody [data-for]').click()")
        check(f"a click on its row makes nobody {after}", until(f"nobody is {after}", lambda: row() == after))
    for place in (base, f"pi.test:{PROXY}/second"):
        browser.go(f"http://any:{TOKEN}@{place}/target/web")
        for choice, answer, state in (("8h", "Silenced for 8 h", ["verdict up", True]), ("", "Lifted", ["verdict up", False])):
            until("the button is there", lambda: browser.js("return document.querySelector(arguments[0]) !== null", f"[data-for='{choice}']"))
            browser.js(click, choice)
            done = until("the page answers", lambda: said() == answer) and until("it is live", lambda: verdict() == state)
            check(f"with the token in its address, {place} says {answer!r}", done, said())
    manager.kill()
    manager.wait()
    offline = {"latency": 0, "downloadThroughput": -1, "uploadThroughput": -1}
    for is_offline, answer in ((False, "Not done: HTTP 502"), (True, "Not done: can't reach the manager")):
        browser.tool("Network.emulateNetworkConditions", offline=is_offline, **offline)
        browser.js(click, "1h")
        check(f"without its manager, the page says {answer!r}", until("it answers", lambda: said() == answer), said())
    browser.tool("Network.emulateNetworkConditions", offline=False, **offline)


def test_log_and_requests(browser, base):
    """Checks what the browser has logged, and which addresses it has loaded."""
    loud = [line["message"] for line in browser.log("browser") if "favicon" not in line["message"] and not line["message"].startswith("chrome://")]
    check("the browser logs nothing", not loud, loud)
    asked = set()
    for line in browser.log("performance"):
        message = json.loads(line["message"])["message"]
        if message["method"] == "Network.requestWillBeSent":
            asked.add(message["params"]["request"]["url"])
    outside = [url for url in asked if not url.startswith((f"http://{base}/", "data:", "chrome"))]
    check("the page loads nothing from other servers", asked and not outside, outside)


def main():
    test_names()
    base, flaky, command, manager = start_programs()
    until("the manager has read the history", lambda: answers(f"http://{base}/readyz"))
    browser = Browser()
    test_layout(browser, base, AXE.read_text())
    test_phone_layout(browser, base)
    test_phone_locations(browser, base)
    test_changes(browser, base, flaky)
    test_without_script(browser, base)
    test_log_and_requests(browser, base)
    test_chart(browser, AXE.read_text())
    test_hostile_names(browser)
    test_open_page(browser)
    second, second_manager = start_second(command)
    start_proxy(status=base, second=second)
    for host in ("127.0.0.1", "pi.test"):
        test_phone(browser, second, host)
        test_other_origin(browser, second, host)
    test_silence(browser, second, second_manager)
    test_reconnect(browser, base, command, manager)
    browser.call("DELETE", browser.session)
    rig.finish()


main()
