"""Probes nginx and Apache with tcpmon and with `curl -fL`, and compares the verdicts. Run it through http.sh."""

import gzip
import json
import os
import subprocess
import sys
from dataclasses import dataclass, field
from datetime import datetime, timedelta, timezone
from pathlib import Path
from socketserver import StreamRequestHandler, TCPServer
from threading import Thread
from urllib.parse import urlsplit

import rig
from rig import run

MANAGER = rig.Manager(os.path.abspath(sys.argv[1]), "data")
TOKEN = "token-from-the-environment"
PASSWORD = "p@ss:word"
WAIT_SECONDS = 120

NGINX = """
daemon off; master_process off; pid nginx.pid; error_log nginx.log warn;
events {}
http {
  access_log off; root www;
  client_body_temp_path tmp; proxy_temp_path tmp; fastcgi_temp_path tmp; scgi_temp_path tmp; uwsgi_temp_path tmp;
  types { text/html html; application/json json; }
  ssl_certificate site.crt; ssl_certificate_key site.key;
  gzip on; gzip_min_length 1;
  server { listen 80 default_server; return 404; }
  server { listen 8443 ssl; ssl_protocols TLSv1.2; ssl_ciphers AES128-SHA; }
  server {
    listen 8445 ssl; ssl_certificate parked.crt; ssl_certificate_key parked.key;
  }
  server {
    listen 8446 ssl; ssl_certificate ending.crt; ssl_certificate_key ending.key;
  }
  server {
    listen 80; listen 443 ssl; server_name shop.example moved.example;
    ssl_certificate $ssl_server_name.pem; ssl_certificate_key website.key;
    location ~ ^/to/(https?)/(.*)$ { return 302 $1://$2; }
    location = /busy { return 503; }
    location = /bots { return 429; }
    location = /login { return 401; }
    location = /shut { return 403; }
    location = /api { if ($http_x_api_key != TOKEN) { return 302 https://moved.example/; } return 200; }
  }
  server {
    listen 443 ssl; server_name *.example;
    ssl_certificate $ssl_server_name.pem; ssl_certificate_key website.key;
  }
  server {
    listen 80; listen 443 ssl; server_name site.test www.site.test other.test backend.test;
    location = /empty { return 204; }
    location = /busy { return 503; }
    location = /hang-up { return 444; }
    location = /app { return 302 /app/; }
    location /app/ { proxy_pass http://127.0.0.1:1; }
    location /proxied/ { proxy_pass http://127.0.0.1:8080/; }
    location /broken/ { proxy_pass http://127.0.0.1:8081/; proxy_http_version 1.1; proxy_buffering off; }
    location = /relative { absolute_redirect off; return 302 "./dir/../index.html?a=b c"; }
    location = /secure { return 301 https://$host/; }
    location = /www { return 308 http://www.site.test/; }
    location = /old-tls { return 301 https://$host:8443/; }
    location = /elsewhere { return 302 http://other.test/; }
    location = /elsewhere-broken { return 302 http://other.test/busy; }
    location = /elsewhere-private { return 302 http://other.test/private/; }
    location = /closed { return 302 http://site.test:1/; }
    location = /ping { return 302 /pong; }
    location = /pong { return 302 /ping; }
    location ~ ^/chain/x(x*)$ { return 302 /chain/$1; }
    location = /chain/ { return 200 "Welcome"; }
    location = /cookie { if ($cookie_seen) { return 200 "Welcome"; } add_header Set-Cookie seen=1; return 302 /cookie; }
    location = /to-login { return 302 /private/; }
    location /private/ { auth_basic site; auth_basic_user_file passwords; }
    location = /api { if ($http_authorization != "Bearer TOKEN") { return 401; } return 200; }
    location = /post { if ($request_method != POST) { return 405; } return 201; }
    location = /post-307 { return 307 /post; }
    location = /post-303 { return 303 /post; }
    location = /chunked { sub_filter_once off; sub_filter article story; try_files /long.html =404; }
    location = /latin1.html { charset iso-8859-1; }
    location = /koi8.html { charset koi8-r; }
    location = /cp1251.html { charset windows-1251; }
    location = /binary.html { add_header Content-Encoding binary; try_files /index.html =404; }
    location = /parked { return 301 https://www.site.test:8445/; }
    location = /ending { return 301 https://www.site.test:8446/; }
    location = /shut { if ($scheme = http) { return 301 https://$host/shut; } return 403; }
    location = /to-shut { return 302 /shut; }
    location = /firewall {
      if ($http_user_agent != watch) { return 403; }
      if ($host = site.test) { return 301 http://www.site.test/firewall; }
      return 200 "Welcome";
    }
    location = /rpc {
      if ($host = site.test) { return 308 http://www.site.test/rpc; }
      if ($content_type != application/json) { return 415; }
      return 200;
    }
    location = /post-plain { return 307 http://site.test/post; }
    location = /post-elsewhere { return 307 http://other.test/post; }
    location = /query { if ($arg_token != TOKEN) { return 403; } return 200; }
    location = /packed.html { gzip_static always; }
  }
}
""".replace("TOKEN", TOKEN)

APACHE_MODULES = "mpm_event authz_core authz_user authn_core authn_file auth_basic auth_digest alias dir mime filter deflate include rewrite ssl"
APACHE = """
ServerName site.test
Listen 8080
Listen 8444
User nobody
Group nogroup
PidFile apache.pid
ErrorLog apache.log
DocumentRoot www
TypesConfig /dev/null
AddType text/html .html
AddCharset ISO-8859-1 .latin1
SetOutputFilter DEFLATE
Redirect 302 /moved /index.html
Redirect 301 /lost /missing
Redirect 302 /loop /loop
Redirect gone /gone
Redirect 301 /secure https://site.test:8444/
RewriteEngine on
RewriteCond %{HTTP_COOKIE} !session=1
RewriteRule ^/shop$ /shop [R,L,CO=session:1:site.test]
RewriteRule ^/shop$ /index.html
<Location /private/>
  AuthType Basic
  AuthName site
  AuthUserFile passwords
  Require valid-user
</Location>
<Location /camera>
  AuthType Digest
  AuthName camera
  AuthUserFile passwords
  Require valid-user
</Location>
<Location /dir/>
  Require all denied
</Location>
<Location /long.html>
  Options +Includes
  SetOutputFilter INCLUDES
</Location>
<VirtualHost *:8444>
  SSLEngine on
  SSLCertificateFile site.crt
  SSLCertificateKeyFile site.key
</VirtualHost>
"""


@dataclass
class Case:
    """A URL with the options of its check, and the state that tcpmon must report."""

    url: str
    state: str
    options: dict = field(default_factory=dict)
    # The target's address, if it is not the host of the URL.
    address: str = ""
    # The documented reason why curl comes to another verdict.
    difference: str = ""
    # Text that `status NAME` must show.
    shows: str = ""
    cert: str = ""


LOGIN = {"user": "me", "password": "${PASSWORD}"}
WELCOME = {"body": "Welcome"}
ANY = {"redirects": "any"}
POST = {"request_body": "a=1"}
N, A = "http://site.test", "http://site.test:8080"
# The names in .example are websites, with this address. Those in .test are on loopback, and so count as devices.
PUBLIC = "203.0.113.10"
SHOP = "https://shop.example"
# For each website's certificate: its issuer, the name that it is for, its days, and whether the issuer's is sent too.
WEBSITES = {
    "shop": ("issuer", "DNS:shop.example", (-9, 80), True),
    "moved": ("issuer", "DNS:moved.example", (-9, 80), True),
    "common-name": ("issuer", "", (-9, 80), True),
    "expired": ("issuer", "DNS:expired.example", (-90, -1), True),
    "early": ("issuer", "DNS:early.example", (2, 80), True),
    "parked": ("issuer", "DNS:parking.example", (-9, 80), True),
    "incomplete": ("issuer", "DNS:incomplete.example", (-9, 80), False),
    "foreign": ("stranger", "DNS:foreign.example", (-9, 80), True),
    "self-signed": (None, "DNS:self-signed.example", (-9, 80), False),
}
KEY = {"headers": {"X-Api-Key": TOKEN}}
CASES = [
    Case(f"{N}/", "up"),
    Case(f"{N}/empty", "up"),
    Case(f"{N}/missing", "down"),
    Case(f"{N}/busy", "down"),
    Case(f"{N}/hang-up", "down"),
    Case(f"{N}/app", "down"),
    Case(f"{N}/dir", "up", WELCOME),
    Case(f"{N}/relative", "up", WELCOME),
    Case(f"{N}/secure", "up", WELCOME),
    Case(f"{N}/www", "up", WELCOME),
    Case(f"{N}/closed", "down"),
    Case(f"{N}/ping", "down"),
    Case(f"{N}/chain/{'x' * 50}", "up", WELCOME),
    Case(f"{N}/chain/{'x' * 51}", "down"),
    Case(f"{N}/cookie", "up", WELCOME),
    Case(f"{N}/elsewhere", "up", {**ANY, **WELCOME}),
    Case(f"{N}/elsewhere-broken", "down", ANY),
    Case(f"{N}/elsewhere-private", "down", {**ANY, **LOGIN}),
    Case(f"{N}/private/", "up", difference="a device's login"),
    Case(f"{SHOP}/login", "down", shows="status=401"),
    Case(f"{N}/private/", "up", LOGIN),
    Case(f"{N}/private/", "down", {"user": "me", "password": "wrong"}),
    Case(f"{N}/to-login", "up", LOGIN),
    Case(f"{N}/to-login", "down", {"status": 200}),
    Case(f"{N}/api", "up", {"headers": {"Authorization": "Bearer ${TOKEN}"}}),
    Case(f"{N}/api", "down", {"headers": {"Authorization": "Bearer wrong"}}),
    Case(f"{N}/post", "down"),
    Case(f"{N}/post", "up", {"request_body": "a=1"}),
    Case(f"{N}/post-307", "up", {"request_body": "a=1"}),
    Case(f"{N}/post-303", "down", {"request_body": "a=1"}),
    Case(f"{N}/long.html", "up", {"method": "HEAD"}),
    Case(f"{N}/long.html", "up", {"body": "Imprint"}),
    Case(f"{N}/long.html", "down", {"body_absent": "Imprint"}),
    Case(f"{N}/chunked", "up", {"body": "Imprint", "body_absent": "article"}),
    Case(f"{N}/chunked", "down", WELCOME),
    Case(f"{N}/latin1.html", "up", {"body": "Grüße"}),
    Case(f"{N}/health.json", "up", {"json": {"status": "UP"}}),
    Case(f"{N}/health.json", "down", {"json": {"workers": "4"}}),
    Case(f"{N}/", "down", {"json": {"status": "UP"}}),
    Case(f"{N}/proxied/long.html", "up", {"body": "Imprint"}),
    Case("http://backend.test/secure", "up", WELCOME, address="127.0.0.1"),
    Case("http://127.0.0.1/", "down"),
    Case("https://site.test/long.html", "up", {"body": "Imprint"}),
    Case("https://site.test/private/", "up", LOGIN),
    Case("https://site.test/www", "up", WELCOME),
    Case("https://other.test/", "down"),
    Case("http://site.test:443/", "down"),
    Case(f"{A}/", "up", WELCOME),
    Case(f"{A}/moved", "up", WELCOME),
    Case(f"{A}/lost", "down"),
    Case(f"{A}/loop", "down"),
    Case(f"{A}/gone", "down"),
    Case(f"{A}/dir/", "down"),
    Case(f"{A}/shop", "up", WELCOME),
    Case(f"{A}/secure", "up", WELCOME),
    Case(f"{A}/private", "up", LOGIN),
    Case(f"{A}/private/", "down", WELCOME),
    Case(f"{A}/long.html", "up", {"body": "Imprint"}),
    Case(f"{A}/page.html.latin1", "up", {"body": "Grüße"}),
    Case(f"{A}/", "down", {"method": "DELETE"}),
    Case("https://site.test:8444/long.html", "down", WELCOME),
    Case("https://site.test:8444/moved", "up", WELCOME),
    Case(f"{N}/shut", "down"),
    Case(f"{A}/dir", "down"),
    Case(f"{N}/firewall", "up", {**WELCOME, **LOGIN, "headers": {"User-Agent": "watch"}}),
    Case(f"{N}/rpc", "up", {"request_body": "{}", "headers": {"Content-Type": "application/json"}}),
    Case(f"{N}/query?token=${{env:TOKEN}}", "up"),
    Case(f"{N}/cp1251.html", "down", WELCOME),
    Case(f"{N}/cp1251.html", "up", {"body_absent": "error"}),
    Case(f"{A}/camera", "unknown", LOGIN, difference="Digest authentication", shows="remove the login"),
    Case("https://site.test/parked", "down", shows="is for another name"),
    Case(f"{N}/ending", "up", shows="at www.site.test:8446 after a redirect"),
    Case("https://site.test/ending", "up", shows="at www.site.test:8446 after a redirect"),
    Case(f"{N}/health.json", "up", {"json_tests": {"workers": {"min": 1, "max": 10}}}),
    Case(f"{N}/health.json", "down", {"json_tests": {"workers": {"min": 10}}}, shows="a number of at least 10"),
    Case(f"{N}/parked", "up", difference="a device's bad certificate is a warning", shows="is for another name"),
    Case(f"{N}/binary.html", "up", WELCOME, difference="curl refuses an unknown Content-Encoding"),
    Case(f"{A}/camera", "up", {"status": 401}, difference="an explicit status"),
    Case(f"{N}/to-shut", "down"),
    Case(f"{SHOP}/to/https/moved.example/shut", "up", difference="another host's 403"),
    Case(f"{N}/broken/length", "down", shows="in the middle of the body"),
    Case(f"{N}/broken/chunks", "down", shows="in the middle of the body"),
    Case(f"{N}/broken/length", "up", {"method": "HEAD"}),
    Case(f"https://{PUBLIC}/", "up", {"headers": {"Host": "shop.example"}}, cert="trusted", difference="the Host header's site"),
    Case("https://site.test/post-plain", "unknown", POST, difference="a body without TLS", shows="without TLS"),
    Case(f"{N}/post-elsewhere", "unknown", {**ANY, **POST}, difference="a body for another host", shows="another host"),
    Case(f"{N}/to-login", "up", difference="a redirect to a login"),
    Case(f"{N}/elsewhere-broken", "up", difference="a device's redirect to another host"),
    Case(f"{N}/app", "up", {"status": 302}, difference="an explicit 3xx status"),
    Case(f"{N}/private/", "up", {"status": ["2xx", 401]}, difference="an explicit status"),
    Case(f"{N}/old-tls", "up"),
    Case(f"{N}/old-tls", "unknown", WELCOME, difference="TLS that the agent lacks"),
    Case(f"{N}/packed.html", "unknown", WELCOME, difference="a compressed body"),
    Case(f"{N}/koi8.html", "unknown", {"body": "Привет"}, difference="another character set"),
    Case(f"{N}/huge.html", "unknown", {"body": "Imprint"}, difference="a body above 16 MiB"),
    Case(f"{N}/parked", "down", cert="trusted", shows="is for another name"),
    Case(f"{SHOP}/", "up"),
    Case("https://common-name.example/", "up"),
    Case("https://expired.example/", "down", shows="has expired (cert=warn"),
    Case("https://parked.example/", "down", shows="is for another name"),
    Case("https://incomplete.example/", "down", shows="an intermediate certificate is missing"),
    Case("https://foreign.example/", "down", shows="a CA that this host does not know"),
    Case("https://self-signed.example/", "down", shows="is self-signed"),
    Case("https://self-signed.example/", "down", KEY, shows="is self-signed"),
    Case("https://self-signed.example/", "up", cert="warn", difference="an explicit cert"),
    Case("https://early.example/", "up", difference="the agent's clock may be wrong"),
    Case("https://early.example/", "unknown", KEY, difference="an unverified server", shows="no credentials were sent"),
    Case(f"https://{PUBLIC}:8445/", "up", difference="an IP address is no website"),
    Case(f"https://{PUBLIC}:8445/", "unknown", KEY, difference="an unverified server", shows="cert=warn"),
    Case(f"{SHOP}/api", "up", KEY),
    Case(f"{SHOP}/api", "down", {"headers": {"X-Api-Key": "expired"}}, difference="credentials that lead to a login"),
    Case(f"{SHOP}/to/https/moved.example/", "up"),
    Case(f"{SHOP}/to/https/moved.example/busy", "down", shows="moved.example/busy"),
    Case(f"{SHOP}/to/https/gone.example/", "down"),
    Case(f"{SHOP}/to/http/localhost:3000/", "down", shows="localhost:3000"),
    Case("http://shop.example/to/https/self-signed.example/", "down", shows="is self-signed"),
    Case("http://shop.example/to/https/self-signed.example/", "up", cert="warn", difference="an explicit cert"),
    Case(f"{SHOP}/to/https/moved.example/bots", "up", difference="a filter for bots"),
    Case(f"{SHOP}/to/http/site.test/busy", "up", difference="a private address", shows="a private address"),
    Case(f"{SHOP}/to/https/moved.example/busy", "up", {"redirects": "same-host"}, difference="an explicit redirects"),
]


def issue(name, issuer, extensions, days, key):
    """Makes NAME.crt, which is valid between these days from now. Without an issuer, it signs itself."""
    start, end = ((datetime.now(timezone.utc) + timedelta(day)).strftime("%Y%m%d%H%M%SZ") for day in days)
    Path("issued").write_text("")
    Path("ca.conf").write_text(
        "[ca]\ndefault_ca=own\n[own]\ndatabase=issued\nnew_certs_dir=tmp\nrand_serial=yes\ndefault_md=sha256\n"
        f"policy=names\nx509_extensions=uses\n[names]\ncommonName=supplied\n[uses]\n{extensions}\n"
    )
    run("openssl", *f"req -new -key {key} -subj /CN={name} -out request".split())
    signer = f"-cert {issuer}.crt -keyfile {issuer}.key" if issuer else f"-selfsign -keyfile {key}"
    run("openssl", *f"ca -batch -notext -config ca.conf {signer} -startdate {start} -enddate {end} -in request -out {name}.crt".split())
    return Path(f"{name}.crt").read_text()


def prepare_websites():
    for name in "root", "issuer", "stranger", "website":
        run("openssl", *f"genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out {name}.key".split())
    authorities = {}
    for name, issuer in ("root", None), ("issuer", "root"), ("stranger", None):
        authorities[name] = issue(name, issuer, "basicConstraints=critical,CA:TRUE", (-900, 900), f"{name}.key")
    Path("trusted.crt").write_text(authorities["root"])
    for name, (issuer, names, days, sends_issuer) in WEBSITES.items():
        extensions = f"subjectAltName={names}" if names else "basicConstraints=CA:FALSE"
        own = issue(f"{name}.example", issuer, extensions, days, "website.key")
        Path(f"{name}.example.pem").write_text(own + (authorities[issuer] if sends_issuer else ""))


def prepare_files():
    for directory in "www/dir", "www/private", "tmp":
        os.makedirs(directory)
    files = {
        "index.html": b"Welcome",
        "dir/index.html": b"Welcome",
        "private/index.html": b"Welcome",
        "long.html": b"<p>one more article</p>\n" * 20_000 + b"Imprint",
        "huge.html": b" " * (17 << 20) + b"Imprint",
        "latin1.html": "Grüße".encode("latin1"),
        "page.html.latin1": "Grüße".encode("latin1"),
        "koi8.html": "Привет".encode("koi8-r"),
        "cp1251.html": "Ошибка".encode("cp1251"),
        "packed.html.gz": gzip.compress(b"Welcome"),
        "health.json": b'{"status": "UP", "workers": 4}',
    }
    for name, content in files.items():
        Path("www", name).write_bytes(content)
    Path("passwords").write_text("me:" + run("openssl", "passwd", "-apr1", PASSWORD))
    prepare_websites()
    names = "subjectAltName=DNS:site.test,DNS:www.site.test,DNS:backend.test"
    for name, days, extension in ("site", 90, names), ("ending", 5, names), ("parked", 90, "subjectAltName=DNS:parking.test"):
        options = f"-newkey rsa:2048 -nodes -days {days} -subj /CN={name} -keyout {name}.key -out {name}.crt"
        run("openssl", "req", "-x509", *options.split(), "-addext", extension)
        with open("trusted.crt", "a") as trusted:
            trusted.write(Path(f"{name}.crt").read_text())
    Path("nginx.conf").write_text(NGINX)
    modules = [f"LoadModule {name}_module /usr/lib/apache2/modules/mod_{name}.so\n" for name in APACHE_MODULES.split()]
    Path("apache.conf").write_text("".join(modules) + APACHE)
    websites = " ".join(f"{name}.example" for name in WEBSITES)
    Path("hosts").write_text(f"127.0.0.1 localhost site.test www.site.test\n127.0.0.2 other.test\n{PUBLIC} {websites}\n")
    # Any other name doesn't exist.
    Path("nsswitch.conf").write_text("passwd: files\ngroup: files\nhosts: files\n")


class BrokenApplication(StreamRequestHandler):
    """Ends in the middle of each page."""

    def handle(self):
        is_chunked = b"/chunks" in self.rfile.readline()
        rest = b"Transfer-Encoding: chunked\r\n\r\n4\r\n<htm\r\n" if is_chunked else b"Content-Length: 5000\r\n\r\n<htm"
        self.wfile.write(b"HTTP/1.1 200 OK\r\n" + rest)


def port_of(url):
    return url.port or (443 if url.scheme == "https" else 80)


def target_of(number, case):
    url = urlsplit(case.url)
    target = {"name": f"t{number}", "address": f"{case.address or url.hostname}:{port_of(url)}"}
    target["script"] = {"preset": url.scheme, "path": url._replace(scheme="", netloc="").geturl(), **case.options}
    if case.address:
        target["server_name"] = url.hostname
    if case.cert:
        target["cert"] = case.cert
    elif url.scheme == "https" and url.hostname.endswith(".test"):
        target["cert"] = "trusted"
    return target


def curl_state(case):
    """Returns what `curl -fL` and a look at its output say about a case."""
    options = json.loads(json.dumps(case.options).replace("${PASSWORD}", PASSWORD).replace("${TOKEN}", TOKEN))
    command = "curl -q -sfL --noproxy * --max-time 60 --cookie /dev/null --compressed --cacert trusted.crt".split()
    command += ["--output", "body", "--write-out", "%{content_type}"]
    if case.address:
        command += ["--connect-to", f"{urlsplit(case.url).hostname}::{case.address}:"]
    if "user" in options:
        command += ["--user", f"{options['user']}:{options['password']}"]
    if "method" in options:
        command += ["--head"] if options["method"] == "HEAD" else ["--request", options["method"]]
    if "request_body" in options:
        command += ["--data", options["request_body"]]
    for name, value in options.get("headers", {}).items():
        command += ["--header", f"{name}: {value}"]

    Path("body").write_bytes(b"")
    result = subprocess.run([*command, case.url.replace("${env:TOKEN}", TOKEN)], capture_output=True, text=True)
    body = Path("body").read_bytes().decode(result.stdout.partition("charset=")[2] or "utf-8")
    is_up = result.returncode == 0 and options.get("body", "") in body
    if "body_absent" in options:
        is_up = is_up and options["body_absent"] not in body
    if "json" in options:
        is_up = is_up and body.startswith("{") and options["json"].items() <= json.loads(body).items()
    for key, tests in options.get("json_tests", {}).items():
        is_up = is_up and tests["min"] <= json.loads(body)[key] <= tests.get("max", float("inf"))
    return "up" if is_up else "down"


def settled_states():
    """Returns each target's state once all have a result."""
    states = {}
    for target in MANAGER.targets().values():
        if target["state"] in ("up", "down") or target["why"] in ("local", "unsupported"):
            states[target["name"]] = target["state"]
    return states if len(states) == len(CASES) else None


def main():
    prepare_files()
    for name in "hosts", "nsswitch.conf":
        run("mount", "--bind", name, f"/etc/{name}")
    run("ip", "address", "add", PUBLIC, "dev", "lo")
    Thread(target=TCPServer(("127.0.0.1", 8081), BrokenApplication).serve_forever, daemon=True).start()
    rig.start("nginx", "nginx", "-p", os.getcwd(), "-c", "nginx.conf", "-e", "nginx.log")
    rig.start("apache", "apache2", "-d", os.getcwd(), "-f", "apache.conf", "-DFOREGROUND", start_new_session=True)
    for url in N, A:
        rig.wait_for(WAIT_SECONDS, url, lambda: curl_state(Case(url, "up")) == "up")

    defaults = {"interval": "1m", "timeout": "1m", "down_after": 1, "up_after": 1, "cert_days": 14}
    targets = [target_of(number, case) for number, case in enumerate(CASES)]
    Path("fleet.json").write_text(json.dumps({"defaults": defaults, "targets": targets}))
    environment = {**os.environ, "TOKEN": TOKEN, "PASSWORD": PASSWORD, "SSL_CERT_FILE": os.path.abspath("trusted.crt")}
    rig.start("manager", *MANAGER.command, "serve", "--config", "fleet.json", "--data", MANAGER.data, env=environment)
    states = rig.wait_for(WAIT_SECONDS, "a result for every target", settled_states, pause=0.5)

    agreed = 0
    for number, case in enumerate(CASES):
        state = states[f"t{number}"]
        curl = curl_state(case)
        shown = MANAGER.run("status", f"t{number}", "--columns", "400")
        is_right = state == case.state and (state == curl) != bool(case.difference)
        is_right = is_right and case.shows in shown and TOKEN not in shown
        agreed += state == curl
        options = json.dumps(case.options, ensure_ascii=False) if case.options else ""
        rig.check(f"{state:7} curl {curl:4} {case.url} {options} {case.difference}", is_right, shown)
    print(f"{len(CASES)} situations: {agreed} agree with curl, {len(rig.failed_checks)} failed")


directory = rig.begin("http")
# Apache serves the files as another user.
os.umask(0o022)
os.chmod(directory, 0o755)
os.chdir(directory)
main()
rig.finish()
