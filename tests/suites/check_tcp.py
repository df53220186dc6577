"""Compares `tcpmon-agent check` with check_tcp and its links: python3 check_tcp.py AGENT PLUGINS

Icinga 2's templates for these plugins are here with each option and typical values. These command lines and 60 random ones go
to both programs. The exit codes must be the same, one parser must read the same performance data, and the agent must be as
fast. All servers are on loopback."""
import os, random, re, socket, ssl, subprocess, sys, tempfile, threading, time
from concurrent.futures import ThreadPoolExecutor

AGENT, PLUGINS = os.path.abspath(sys.argv[1]), sys.argv[2]
SERVICES = "tcp ssl simap spop ssmtp ftp imap pop".split()
GREETINGS = {"tcp": "hello\r\n", "ftp": "220 hi\r\n", "ssmtp": "220 hi\r\n", "imap": "* OK hi\r\n", "simap": "* OK hi\r\n",
             "pop": "+OK hi\r\n", "spop": "+OK hi\r\n", "ssl": "", "silent": ""}
TLS = {"ssl", "simap", "spop", "ssmtp"}
# Extra time allowed for the agent, in seconds.
LATE_MAX = 2
DIR = tempfile.TemporaryDirectory()
CERTIFICATE, KEY, SOCKET = (f"{DIR.name}/{name}" for name in ("cert", "key", "socket"))


def talk(connection, greeting, context):
    """Greets, then says again what it hears."""
    try:
        if context:
            connection = context.wrap_socket(connection, server_side=True)
        connection.sendall(greeting.encode())
        while text := connection.recv(4096):
            connection.sendall(text)
    except OSError:
        pass
    connection.close()


def serve(listener, greeting, context=None):
    def accept():
        while True:
            threading.Thread(target=talk, args=(listener.accept()[0], greeting, context), daemon=True).start()
    threading.Thread(target=accept, daemon=True).start()


def servers():
    subprocess.run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-keyout", KEY, "-out", CERTIFICATE,
                    "-days", "90", "-subj", "/CN=localhost"], check=True, capture_output=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(CERTIFICATE, KEY)
    ports = {}
    for name, greeting in GREETINGS.items():
        listener = socket.create_server(("127.0.0.1", 0), backlog=128)
        ports[name] = str(listener.getsockname()[1])
        serve(listener, greeting, context if name in TLS else None)
    local = socket.socket(socket.AF_UNIX)
    local.bind(SOCKET)
    local.listen(128)
    serve(local, "hello\r\n")
    # This port is bound but not listening.
    closed = socket.socket()
    closed.bind(("127.0.0.1", 0))
    return {**ports, "closed": str(closed.getsockname()[1])}, closed


def template(service, ports):
    """What a template can add to a command line, in its order: each option with its possible values."""
    port = ports[service]
    with open(f"{DIR.name}/{service}.ini", "w") as file:
        file.write(f"# more\n[check_{service}]\nmismatch = crit\n[other]\nexpect=absent\nescape=\nsend=a\\tb\n")
    ini = f"@{DIR.name}/{service}.ini"
    escape = [["-E"]] if service in ("tcp", "ftp") else [["-E", "true"], ["-E", ""]]
    ssl_only = {"--extra-opts": [["other" + ini]], "--sni": [["localhost"]], "--ssl": [[]],
                "-D": [["30"], ["30,7"], ["365"], ["365,100"]], "-H": [["127.0.0.1"], ["localhost"], ["no.such.invalid"]],
                "-p": [[port], [ports["closed"]]], "-t": [["10"], ["5"]]}
    if service == "ssl":
        return ssl_only
    every = {"--extra-opts": [[ini], ["other" + ini], ["absent" + ini]], "-4": [[]], "-6": [[]], "-A": [[]], "-D": ssl_only["-D"],
             "-E": escape, "-H": ssl_only["-H"] + [[SOCKET], ["/no/such/socket"]], "-M": [["ok"], ["warning"], ["critical"], ["bad"]],
             "-S": [[]], "-c": [["5"], ["0"], ["1:5"]], "-d": [["1"], ["0"]],
             "-e": [["hi"], ["hello"], ["absent"], ["hi", "-e", "absent"], ["-e"]], "-j": [[]], "-m": [["3"], ["5000"], ["x"]],
             "-p": ssl_only["-p"], "-q": [["QUIT"]], "-r": [["ok"], ["warn"], ["critical"], ["x"]], "-s": [["hello"], ["a\\ub"]],
             "-t": [["10"], ["5"], ["0"]], "-w": [["5"], ["0"], [" 3"], ["x"]]}
    if service in ("tcp", "ftp"):
        # These come last.
        del every["-E"], every["-s"], every["-q"]
        every.update({"-E -s": [["hello\\r\\n"], ["a\\ub"]], "-s": [["hello"]], "-E -q": [["QUIT\\r\\n"]], "-q": [["QUIT"]]})
    return {"--sni": [["localhost"]], **every} if service == "tcp" else every


def words(chosen, order):
    line = []
    for option in order:
        for value in chosen.get(option, []):
            line += (value if option == "-E" else option.split() + value)
    return line


def lines_of_templates(ports):
    for service in SERVICES:
        options = template(service, ports)
        base = {"-H": [["127.0.0.1"]], "-p": [[ports[service]]], "-t": [["10"]]}
        if service == "ssl":
            base["--ssl"] = [[]]
        elif service == "tcp":
            base.update({"-M": [["warn"]], "-r": [["crit"]]})
        plugin = "check_tcp" if service == "ssl" else f"check_{service}"
        yield plugin, words(base, options)
        if service == "tcp":
            # The template has no default for the port.
            yield plugin, words({**base, "-p": []}, options)
        for option, values in options.items():
            for value in values:
                yield plugin, words({**base, option: [value]}, options)
                # Combine with the options that control how the response is evaluated.
                if "-e" in options and option not in ("-e", "-E"):
                    yield plugin, words({**base, "-e": [["absent"]], "-M": [["crit"]], option: [value]}, options)


def random_lines(ports, count=60, seed=7):
    dice = random.Random(seed)
    port = lambda: dice.choice([ports[name] for name in ("tcp", "ftp", "imap", "silent")] + [ports["closed"]])
    some = [lambda: ["-e", dice.choice(["hello", "220", "PONG", "absent", ""])], lambda: ["-E", "-s", dice.choice(["PONG\\r\\n", "a\\tb", "\\u"])],
            lambda: ["-E", "-q", "QUIT\\r\\n"], lambda: ["-w", dice.choice(["5", "0", " 4", "1:"])], lambda: ["-c" + dice.choice(["7", "0"])],
            lambda: ["--refuse=" + dice.choice(["ok", "warning", "critical"])], lambda: ["-M", dice.choice(["ok", "warn", "crit"])],
            lambda: ["-Aj4"], lambda: ["--maxb", dice.choice(["4", "900"])], lambda: ["--delay=1"], lambda: ["--expect", "hello"],
            lambda: ["-v"], lambda: [""], lambda: ["-H", "localhost"], lambda: ["-wt", "3"], lambda: ["--quit=bye"], lambda: ["-x"]]
    for _ in range(count):
        line = ["-H", "127.0.0.1", dice.choice(["-p", "--port="]) + port(), "-t", dice.choice(["4", "5"])]
        for more in dice.sample(some, dice.randint(1, 5)):
            line += more()
        yield "check_tcp", line


def performance(output):
    """The values behind the bar, as monitoring systems find them. Times differ. After a wrong answer, the plugin has 0 for
    the limits, so only whether there are any counts."""
    found = re.findall(r"\|time=[0-9.]+s;([^;]*);([^;]*);([^;]*);(\S*)", output)
    return [(bool(warning), bool(critical), least, most) for warning, critical, least, most in found]


def run(program, line):
    began = time.monotonic()
    done = subprocess.run([program, *line], capture_output=True, timeout=60, stdin=subprocess.DEVNULL)
    return done.returncode, done.stdout.decode(errors="replace"), time.monotonic() - began


def compare(task):
    plugin, line = task
    code, theirs, took = run(f"{PLUGINS}/{plugin}", line)
    own_code, ours, own_took = run(f"{DIR.name}/{plugin}", line)
    data, own_data = performance(theirs), performance(ours)
    # The plugin omits the response time if the certificate expires soon.
    if code == own_code and (data == own_data or not data and "its certificate ends" in ours) and own_took < took + LATE_MAX:
        return True
    print(f"FAILED: {plugin} {line}\n  {code} {took:.1f}s {theirs[:300]!r}\n  {own_code} {own_took:.1f}s {ours[:300]!r}", flush=True)
    return False


for service in SERVICES:
    os.symlink(AGENT, f"{DIR.name}/check_{service}")
ports, closed = servers()
results = []
for what, lines in ("of Icinga 2's templates", lines_of_templates(ports)), ("at random", random_lines(ports)):
    with ThreadPoolExecutor(24) as pool:
        same = list(pool.map(compare, lines))
    print(f"{'ok' if all(same) else 'FAILED'}: {sum(same)} of {len(same)} command lines {what} agree with check_tcp", flush=True)
    results += same
sys.exit(not all(results))
