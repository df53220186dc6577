"""Run by mail.sh in new network and mount namespaces, with the directory of the programs.

Postfix stores mail for example.org in local maildirs. It has no SMTP client, so it can't relay anything.
"""

import email
import email.policy
import glob
import json
import os
import pwd
import re
import shutil
import socket
import socketserver
import subprocess
import sys
import threading

import rig
from rig import check

PROGRAMS = os.path.abspath(sys.argv[1])
MANAGER = f"{PROGRAMS}/tcpmon-manager"
DIR = rig.begin("mail")
# An address that does not count as loopback, although it is on that interface.
HOST = "10.0.0.25"
USER, PASSWORD = "alerts@example.org", "pass/w#rd 'é\""
SUBMISSION = "smtp://alerts%40example.org@mail.example.org"
LOGIN_ONLY_PORT, NO_TLS_PORT, UNTRUSTED_PORT, SMALL_PORT, POLICY_PORT, PROXY_PORT, TARGET_PORT = range(2001, 2008)
PROXY = f"http://office:gatekeeper@127.0.0.1:{PROXY_PORT}"
MAILBOXES = ["ops", "thread", "prompt", "grey", "grey-alone", "large", "locked", "other", "menu"]
ENVIRONMENT = {"PATH": os.environ["PATH"] + ":/usr/sbin", "SSL_CERT_FILE": f"{DIR}/ca.crt"}
webhooks, greylisted = [], set()


def wait_for(condition):
    return rig.eventually(120, condition)


def run(*command, **options):
    return rig.run(*command, cwd=DIR, env=ENVIRONMENT, **options)


def start(log, *command):
    """Starts a program in its own process group, which Postfix needs to stop its daemons."""
    return rig.start(log, *command, cwd=DIR, env=ENVIRONMENT, start_new_session=True)


def posts():
    return [request for webhook in webhooks for request in webhook.requests]


def write(name, text, mode=0o644):
    os.makedirs(os.path.dirname(f"{DIR}/{name}"), exist_ok=True)
    with open(f"{DIR}/{name}", "w", encoding="utf-8") as file:
        file.write(text)
    os.chmod(f"{DIR}/{name}", mode)


def read(name):
    with open(f"{DIR}/{name}", encoding="utf-8", errors="replace") as file:
        return file.read()


def serve(server):
    server.daemon_threads = True
    threading.Thread(target=server.serve_forever, daemon=True).start()


def is_listening(port):
    with socket.socket() as client:
        return client.connect_ex(("127.0.0.1", port)) == 0


# The servers


class Greylist(socketserver.StreamRequestHandler):
    """A Postfix policy service that defers the first attempt for each recipient whose name starts with "grey"."""

    def handle(self):
        for line in self.rfile:
            if line.startswith(b"recipient="):
                is_new = line.startswith(b"recipient=grey") and line not in greylisted
                greylisted.add(line)
            elif line == b"\n":
                self.wfile.write(b"action=DEFER_IF_PERMIT Greylisted\n\n" if is_new else b"action=DUNNO\n\n")


class Target(socketserver.BaseRequestHandler):
    greeting = "Grüße\r\n"

    def handle(self):
        self.request.sendall(Target.greeting.encode())


def set_up_network():
    os.chmod(DIR, 0o755)
    run("ip", "address", "add", f"{HOST}/32", "dev", "lo")
    write("hosts", f"127.0.0.1 localhost {socket.gethostname()}\n{HOST} mail.example.org hooks.example.org alias.example.org\n")
    run("mount", "--bind", f"{DIR}/hosts", "/etc/hosts")
    new = "openssl req -x509 -nodes -days 2 -newkey rsa:2048".split()
    names = ["-addext", "subjectAltName=DNS:mail.example.org,DNS:hooks.example.org", "-addext", "basicConstraints=CA:FALSE"]
    for name, options in ("ca", []), ("trusted", [*names, "-CA", "ca.crt", "-CAkey", "ca.key"]), ("untrusted", names):
        run(*new, "-subj", f"/CN={name}", "-keyout", f"{name}.key", "-out", f"{name}.crt", *options)


def start_postfix():
    nobody = pwd.getpwnam("nobody")
    for name, owner in ("queue", "root"), ("postfix-data", "postfix"), ("mail", "nobody"):
        os.mkdir(f"{DIR}/{name}")
        shutil.chown(f"{DIR}/{name}", owner)
    run("saslpasswd2", "-p", "-c", "-f", f"{DIR}/sasldb", "-u", "example.org", "alerts", input=PASSWORD)
    shutil.chown(f"{DIR}/sasldb", "postfix")
    write("postfix/sasl/smtpd.conf", f"pwcheck_method: auxprop\nauxprop_plugin: sasldb\nsasldb_path: {DIR}/sasldb\nmech_list: PLAIN LOGIN\n")
    mailboxes = ", ".join(f"{name}@example.org={name}/" for name in MAILBOXES)
    write("postfix/main.cf", f"""compatibility_level = 3.6
myhostname = mail.example.org
queue_directory = {DIR}/queue
data_directory = {DIR}/postfix-data
maillog_file = {DIR}/postfix.log
maillog_file_prefixes = {DIR}
inet_protocols = ipv4
mydestination =
alias_maps =
default_transport = error:relaying is disabled
relay_transport = error:relaying is disabled
virtual_mailbox_domains = example.org
virtual_mailbox_base = {DIR}/mail
virtual_mailbox_maps = inline:{{ {mailboxes} }}
virtual_uid_maps = static:{nobody.pw_uid}
virtual_gid_maps = static:{nobody.pw_gid}
smtpd_peername_lookup = no
smtpd_helo_required = yes
smtpd_helo_restrictions = reject_invalid_helo_hostname, reject_non_fqdn_helo_hostname
smtpd_relay_restrictions = reject_unauth_destination
smtpd_recipient_restrictions = check_policy_service inet:127.0.0.1:{POLICY_PORT}
smtpd_data_restrictions = reject_unauth_pipelining
strict_rfc821_envelopes = yes
strict_7bit_headers = yes
smtpd_tls_security_level = may
smtpd_tls_received_header = yes
smtpd_tls_chain_files = {DIR}/trusted.key, {DIR}/trusted.crt
cyrus_sasl_config_path = {DIR}/postfix/sasl
""")
    login = "-o smtpd_sasl_auth_enable=yes -o smtpd_client_restrictions=permit_sasl_authenticated,reject"
    listeners = {
        25: "",
        587: f"{login} -o smtpd_tls_security_level=encrypt",
        465: f"{login} -o smtpd_tls_wrappermode=yes",
        LOGIN_ONLY_PORT: f"{login} -o smtpd_sasl_mechanism_filter=login",
        NO_TLS_PORT: "-o smtpd_sasl_auth_enable=yes -o smtpd_tls_security_level=none",
        UNTRUSTED_PORT: f"-o smtpd_sasl_auth_enable=yes -o smtpd_tls_chain_files={DIR}/untrusted.key,{DIR}/untrusted.crt",
        SMALL_PORT: "-o message_size_limit=4000",
    }
    services = [f"{port} inet n - n - - smtpd -o syslog_name=port-{port} {options}" for port, options in listeners.items()]
    services += ["cleanup unix n - n - 0 cleanup", "qmgr unix n - n 300 1 qmgr", "tlsmgr unix - - n 1000? 1 tlsmgr"]
    services += ["rewrite unix - - n - - trivial-rewrite", "virtual unix - n n - - virtual", "postlog unix-dgram n - n - 1 postlogd"]
    services += [f"{name} unix - - n - - {name}" for name in ("anvil", "error", "proxymap")]
    services += [f"{name} unix - - n - 0 bounce" for name in ("bounce", "defer", "trace")]
    write("postfix/master.cf", "\n".join(services) + "\n")
    # Postfix waits until its configuration is a few seconds old.
    for name in "main.cf", "master.cf":
        os.utime(f"{DIR}/postfix/{name}", (0, 0))
    run("postfix", "-c", f"{DIR}/postfix", "check")
    start("master", run("postconf", "-dh", "daemon_directory").strip() + "/master", "-c", f"{DIR}/postfix", "-d")
    serve(socketserver.ThreadingTCPServer(("127.0.0.1", POLICY_PORT), Greylist))
    check("Postfix listens", wait_for(lambda: is_listening(25)))


def start_proxy_and_webhooks():
    write("tinyproxy.conf", f"Port {PROXY_PORT}\nListen 127.0.0.1\nTimeout 60\nBasicAuth office gatekeeper\nConnectPort 443\nConnectPort 587\n")
    start("tinyproxy", "tinyproxy", "-d", "-c", f"{DIR}/tinyproxy.conf")
    webhooks.append(rig.Webhook(HOST, 80).start())
    webhooks.append(rig.Webhook(HOST, 443, f"{DIR}/trusted.crt", f"{DIR}/trusted.key").start())
    serve(socketserver.ThreadingTCPServer(("127.0.0.1", TARGET_PORT), Target))
    check("tinyproxy listens", wait_for(lambda: is_listening(PROXY_PORT)))


# The manager and its messages


def mails(mailbox):
    messages = []
    for path in sorted(glob.glob(f"{DIR}/mail/{mailbox}/new/*"), key=os.path.getmtime):
        with open(path, "rb") as file:
            messages.append(email.message_from_binary_file(file, policy=email.policy.default))
    return messages


def receiver(url, *mailboxes, name="ops", **keys):
    to = [f"{mailbox}@example.org" for mailbox in mailboxes or ["ops"]]
    return {"name": name, "smtp": url, "from": "tcpmon@example.org", "to": to, "group_wait": "0s", **keys}


def manager(*words, data="data", typed=None, **variables):
    command = [MANAGER, *words, "--data", f"{DIR}/{data}"]
    return subprocess.run(command, cwd=DIR, env={**ENVIRONMENT, **variables}, input=typed, encoding="utf-8",
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT)


def send_test(alert, **variables):
    write("test.json", json.dumps({"alerts": [{"timeout": "2m", **alert}]}))
    return manager("alert", "test", alert["name"], "--config", "test.json", **variables)


def check_delivered(words, alert, protocol, output="", **variables):
    """Checks that a test message arrives by `protocol`, as Postfix names it in the Received header (RFC 3848)."""
    before = len(mails("ops"))
    done = send_test(alert, **variables)
    has_arrived = done.returncode == 0 and wait_for(lambda: len(mails("ops")) > before)
    received = mails("ops")[-1]["Received"] if has_arrived else ""
    is_output_right = output in done.stdout if output else "warning" not in done.stdout
    check(words, f"with {protocol} " in received and is_output_right, done.stdout + received)


def check_refused(words, alert, pattern):
    done = send_test(alert)
    is_explained = re.search(pattern, done.stdout) and PASSWORD not in done.stdout and "gatekeeper" not in done.stdout
    check(f"{words}: {done.stdout.strip()}", done.returncode == 1 and is_explained)


def test_logins_and_tls():
    with open("docs/guide/alerts.md", encoding="utf-8") as guide:
        settings = re.search(r"^sudo tcpmon-manager set alert:mail (.*)", guide.read(), re.M)[1]
    example = dict(setting.split("=", 1) for setting in settings.split())
    # The guide has a placeholder here.
    del example["password"]
    write("mail.password", PASSWORD + "\n", 0o600)
    login = {"password_file": "mail.password"}
    check_delivered("the guide's receiver uses implicit TLS and a login", {**example, **login, "name": "ops", "to": [example["to"]]}, "ESMTPSA")
    check_delivered("STARTTLS with a login", receiver(SUBMISSION, **login), "ESMTPSA")
    check_delivered("smtp:// on port 465 starts with TLS", receiver(f"{SUBMISSION}:465", **login), "ESMTPSA")
    check_delivered("AUTH LOGIN", receiver(f"{SUBMISSION}:{LOGIN_ONLY_PORT}", password="${SECRET}"), "ESMTPSA", SECRET=PASSWORD)
    check_delivered("a password in the URL", receiver("smtps://${USER}:${SECRET}@mail.example.org"), "ESMTPSA", USER=USER, SECRET=PASSWORD)
    check_delivered("a login on loopback needs no TLS", receiver(f"smtp://{USER}@localhost:{NO_TLS_PORT}", **login), "ESMTPA")
    check_delivered("a relay gets STARTTLS", receiver("smtp://mail.example.org:25"), "ESMTPS")
    check_delivered("a relay may lack STARTTLS", receiver(f"smtp://{HOST}:{NO_TLS_PORT}"), "ESMTP", "not encrypted")
    check_delivered("a relay may have any certificate", receiver(f"smtp://{HOST}:{UNTRUSTED_PORT}"), "ESMTPS", "not trusted")
    check_delivered('"cert": "warn"', receiver(f"{SUBMISSION}:{UNTRUSTED_PORT}", cert="warn", **login), "ESMTPSA", "not trusted")
    check_delivered("a rejected recipient", receiver(SUBMISSION, "nobody", "ops", **login), "ESMTPSA", "nobody@example.org was refused: 550")
    names = {"from": "Überwachung, Süd <tcpmon@example.org>", "to": ["Night shift <ops@example.org>"]}
    check_delivered("names in addresses", {**receiver(SUBMISSION, **login), **names}, "ESMTPSA")
    check("the sender's name is intact", mails("ops")[-1]["From"].addresses[0].display_name == "Überwachung, Süd")

    check_refused("a wrong password", receiver(SUBMISSION, password="wrong"), "login: 535 .*check the user name and password")
    check_refused("no login", receiver("smtp://mail.example.org"), "recipient ops@example.org: 554 .*needs a login")
    check_refused("no STARTTLS", receiver(f"{SUBMISSION}:{NO_TLS_PORT}", **login), "STARTTLS: .*a password requires TLS")
    check_refused("an unknown issuer", receiver(f"{SUBMISSION}:{UNTRUSTED_PORT}", **login), 'TLS: its certificate .*"cert": "warn"')
    check_refused("another name", receiver("smtps://alias.example.org"), "TLS: its certificate .*check the host name")
    check_refused('"cert": "trusted"', receiver(f"smtp://{HOST}:{UNTRUSTED_PORT}", cert="trusted"), "TLS: its certificate")
    check_refused("smtps:// on port 587", receiver("smtps://mail.example.org:587"), "TLS: .*write smtp://")
    check_refused("a closed port", receiver("smtp://mail.example.org:26"), "connect to .*refused; check the host")
    check_refused("another domain", {**receiver("smtp://mail.example.org:25"), "to": ["a@example.net"]}, "554 .*Relay access denied")


def test_proxy():
    for scheme in "http", "https":
        hook = {"name": "hook", "webhook": f"{scheme}://me:mine@hooks.example.org/{scheme}", "proxy": PROXY}
        done = send_test(hook)
        headers = next((post.headers for post in posts() if post.path == f"/{scheme}"), {})
        is_right = headers.get("Authorization") == "Basic bWU6bWluZQ==" and "Proxy-Authorization" not in headers
        check(f"an {scheme} webhook gets its own login through the proxy", done.returncode == 0 and is_right, done.stdout)
        check_refused(f"{scheme} without the proxy's login", {**hook, "proxy": f"http://127.0.0.1:{PROXY_PORT}"}, "407.*user:password@")
    check_refused("a wrong login at the proxy", {**hook, "proxy": f"http://a:b@127.0.0.1:{PROXY_PORT}"}, "40[17].*user:password@")
    check_delivered("e-mail through the proxy", receiver(SUBMISSION, password=PASSWORD, proxy="${VIA}"), "ESMTPSA", VIA=PROXY)
    check_refused("a port that the proxy forbids", receiver("smtps://mail.example.org", proxy=PROXY), "CONNECT with 403.*allow this host")
    requests = "POST http://hooks.example.org/http", "CONNECT hooks.example.org:443", "CONNECT mail.example.org:587"
    check("the proxy has seen them", wait_for(lambda: all(request in read("tinyproxy.log") for request in requests)))


def test_outage():
    relay = "smtp://mail.example.org:25"
    write("locked.password", "wrong\n", 0o600)
    alerts = [
        receiver(SUBMISSION, "thread", name="thread", password_file="mail.password", on=["down", "up"]),
        receiver(relay, "prompt", "grey", "nobody", name="mixed", on=["down", "up"]),
        receiver(relay, "grey-alone", name="greylisted", on=["down", "up"]),
        receiver(f"{SUBMISSION}:{LOGIN_ONLY_PORT}", "locked", name="locked", password_file="locked.password", on=["down", "up"]),
        receiver(relay, "other", name="other", on=["agent"]),
        receiver("${NO_SERVER}", name="unset"),
    ]
    exports = [{"name": "proxied", "influx": "http://hooks.example.org/write", "proxy": PROXY}, {"name": "unset", "influx": "${NO_DATABASE}"}]
    target = {"name": ".shop", "address": f"127.0.0.1:{TARGET_PORT}", "script": [{"expect": "Grüße"}], "interval": "2s"}
    write("fleet.json", json.dumps({"targets": [target], "alerts": alerts, "export": exports}))
    running = start("manager", MANAGER, "serve", "--config", "fleet.json", "--data", f"{DIR}/data", "--name", "hq")
    check("the target is up", wait_for(lambda: rig.Manager(PROGRAMS, DIR / "data").states() == {".shop": "up"}), manager("status").stdout)

    def rejected_logins():
        return len(re.findall(f"port-{LOGIN_ONLY_PORT}/.*authentication failed", read("postfix.log")))

    def text_for_others():
        return "".join(message.get_content() for message in mails("other"))

    Target.greeting = "no\r\n.\r\nBcc: other@example.org\r\n"
    check("greylisted recipients get the outage later", wait_for(lambda: mails("grey") and mails("grey-alone")))
    check("the other recipient gets it once", len(mails("prompt")) == 1)
    check("the retry has the same Message-ID", [m["Message-ID"] for m in mails("grey")] == [m["Message-ID"] for m in mails("prompt")])
    for words in "nobody@example.org was refused: 550", "login: 535", "NO_SERVER is not set", "NO_DATABASE is not set":
        check(f"status shows {words}", wait_for(lambda: words in manager("status").stdout), manager("status").stdout)
        check("and so does the log", wait_for(lambda: words in read("manager.log")))
    for words in "alert locked reaches nobody", "NO_SERVER", "NO_DATABASE":
        check(f"another receiver hears of {words}", wait_for(lambda: words in text_for_others()), text_for_others())
    check("the rejected login is not repeated", rejected_logins() == 1, rejected_logins())

    write("locked.password", PASSWORD, 0o600)
    done = manager("alert", "test", "locked")
    check("a test with the right password releases the outage", wait_for(lambda: len(mails("locked")) == 2), done.stdout)
    check("and the other receiver hears of that", wait_for(lambda: "alert locked works again" in text_for_others()))

    Target.greeting = "Grüße\r\n"
    check("the recovery arrives", wait_for(lambda: len(mails("thread")) == 2))
    outage, recovery = mails("thread")
    check("the subjects have the states", [outage["Subject"], recovery["Subject"]] == [".shop down", ".shop up"])
    check("the recovery replies to the outage", recovery["In-Reply-To"] == recovery["References"] == outage["Message-ID"])
    check("the text is intact", outage.get_content().startswith(".shop down") and "Grüße" in outage.get_content(), outage.get_content())
    check("the export goes through the proxy", wait_for(lambda: any(post.path == "/write" and "Via" in post.headers for post in posts())))
    rig.stop(running)


def test_large_outage():
    targets = [f"machine-{number:03} 127.0.0.1:9" for number in range(400)]
    alert = receiver(f"smtp://mail.example.org:{SMALL_PORT}", "large", group_wait="20s")
    write("large.json", json.dumps({"defaults": {"interval": "3s"}, "targets": targets, "alerts": [alert]}))
    running = start("large", MANAGER, "serve", "--config", "large.json", "--data", f"{DIR}/large")
    check("a message that is too large arrives", wait_for(lambda: mails("large")))
    rig.stop(running)
    message = mails("large")[0]
    *lines, last, _signature = message.get_content().splitlines()
    total = 5 + int(re.search(r"machine-\d+ and (\d+) more down", message["Subject"])[1])
    check("it keeps the count and the first names", lines and last == f"and {total - len(lines)} more", last)


def test_checks():
    # For each target: its address, its other keys, and its state with the trust in its certificate.
    targets = {
        "required": ("submission://mail.example.org", {}, ("up", "trusted")),
        "missing": (f"submission://{HOST}:{NO_TLS_PORT}", {}, ("down", None)),
        "declined": (f"submission://{HOST}:{NO_TLS_PORT}", {"tls": False}, ("up", None)),
        "offered": (f"smtp://{HOST}:{UNTRUSTED_PORT}", {"cert_days": 1}, ("up", "self-signed")),
        "not-offered": (f"smtp://{HOST}:{NO_TLS_PORT}", {"cert_days": 1}, ("up", None)),
    }
    entries = [{"name": name, "address": address, **keys} for name, (address, keys, _) in targets.items()]
    write("checks.json", json.dumps({"targets": entries}))
    start("checks", MANAGER, "serve", "--config", "checks.json", "--data", f"{DIR}/checks")
    checker = rig.Manager(PROGRAMS, DIR / "checks")

    def found():
        return {name: (target["state"], target.get("cert_trust")) for name, target in checker.targets().items()}

    wanted = {name: result for name, (*_, result) in targets.items()}
    check("checks use STARTTLS if it is required or offered", wait_for(lambda: found() == wanted), found())
    check("a missing STARTTLS is explained", "tls=false" in checker.run("status", "missing", "--columns", "400"))


def test_menu():
    write("menu.json", json.dumps({"targets": [f"shop 127.0.0.1:{TARGET_PORT}"]}))
    typed = f"2\nalert team smtps://{USER}@mail.example.org menu@example.org\n{PASSWORD}\ny\n\n4\n"
    done = manager("--config", "menu.json", data="menu", typed=typed)
    check("the menu sets up a receiver", "delivered in" in done.stdout and wait_for(lambda: mails("menu")), done.stdout)
    is_private = os.stat(f"{DIR}/team.password").st_mode & 0o077 == 0
    check("and keeps its password private", is_private and "w#rd" not in read("menu.json") + done.stdout)


def test_all_messages():
    required = "Date", "From", "To", "Subject", "Message-ID", "Auto-Submitted"
    messages = mails("*")
    problems = []
    for message in messages:
        message.get_content()
        problems += message.defects + [defect for value in message.values() for defect in value.defects]
        problems += [name for name in required if len(message.get_all(name, [])) != 1]
        # Postfix would add a missing Message-ID, in a form of its own.
        if not message["Message-ID"].startswith("<tcpmon.") or "Bcc" in message:
            problems.append(message["Message-ID"])
    check(f"all {len(messages)} messages parse without defects", messages and not problems, problems)


set_up_network()
start_postfix()
start_proxy_and_webhooks()
for test in test_logins_and_tls, test_proxy, test_outage, test_large_outage, test_menu, test_all_messages, test_checks:
    test()
rig.finish()
