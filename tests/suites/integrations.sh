#!/bin/sh
# Tests metrics, probes and exports with Prometheus, blackbox_exporter, check_tcp and two databases
# Needs: curl openssl python3 prometheus prometheus-blackbox-exporter monitoring-plugins-basic influxdb victoria-metrics jq
# All programs run on loopback with private files. promtool checks the metrics, rules and example configuration, and
# Prometheus uses them. The agent must produce the same probe metrics as blackbox_exporter and the same results as
# check_tcp. prometheus.py runs a fleet with failures. Each database is stopped temporarily and must still receive all
# results.
set -eu

cd "$(dirname "$0")/../.."
release=${1:-$(make -s programs)}
docs=$PWD/docs/integrations
missing=
. tests/rig.sh
begin integrations curl openssl python3 jq
chmod 755 "$dir"
# Ports that only this script uses.
http=28080 agent=28432 probe=28115 up=28433 nobody=28434 prometheus=28090 blackbox=28116
influx=28086 victoria=28428 tls=28435

# has PROGRAM PACKAGE: whether the program is installed. If not, it adds the package to $missing.
has() {
    command -v "$1" >/dev/null 2>&1 && return 0
    missing="$missing $2"
    return 1
}

# within SECONDS WHAT COMMAND...: checks that the command succeeds in time, which on a busy machine is ten times as long.
within() {
    patience=$(($1 * 10)) what=$2
    shift 2
    check "$what" eventually "$patience" "$@"
}

(umask 077 && cat /proc/sys/kernel/random/uuid >"$dir/tcpmon.token")
get() { curl -fsS --max-time 10 -H "Authorization: Bearer $(cat "$dir/tcpmon.token")" "http://127.0.0.1:$1"; }
answers() { get "$@" >/dev/null; }
has_metric() { get "$http/metrics" | grep -qF "$1"; }

openssl req -x509 -newkey rsa:2048 -nodes -keyout "$dir/key" -out "$dir/certificate" -days 9 \
    -subj '/C=DE/O=Example, Inc./CN=localhost' -addext subjectAltName=DNS:localhost,DNS:www.example.org 2>/dev/null
start tls openssl s_server -quiet -accept 127.0.0.1:$tls -key "$dir/key" -cert "$dir/certificate"
echo '{ "modules": [ { "name": "tls", "tls": true, "cert": "trusted" } ] }' >"$dir/modules.json"
start server "$release/tcpmon-server" --quiet --listen 127.0.0.1:$up
start agent env SSL_CERT_FILE="$dir/certificate" "$release/tcpmon-agent" --listen 127.0.0.1:$agent --name attic \
    --data "$dir/agent" --http 127.0.0.1:$probe --allow 127.0.0.0/8 --modules "$dir/modules.json"
cat >"$dir/fleet.json" <<END
{ "agents": [ { "name": "attic", "address": "127.0.0.1:$agent" } ],
  "defaults": { "interval": "500ms" },
  "targets": [ { "name": "web", "address": "127.0.0.1:$up" }, { "name": "db", "address": "127.0.0.1:$nobody" },
               { "name": "job", "heartbeat": "1h" } ],
  "export": [ { "name": "influx", "influx": "http://127.0.0.1:$influx/write?db=tcpmon" },
              { "name": "victoria", "influx": "http://127.0.0.1:$victoria/write" } ] }
END
start manager "$release/tcpmon-manager" serve --config "$dir/fleet.json" --data "$data" --http 127.0.0.1:$http \
    --http-token-file "$dir/tcpmon.token"
within 20 "the manager is ready" answers "$http/readyz"
state_of() { get "$http/api/v1/targets/$1" | jq -r .state; }
is_down() { [ "$(state_of "$1")" = down ]; }
within 20 "the target db is down" is_down db
url=$(manager status job | grep -o '/beat/[^/ ]*')
within 20 "the heartbeat checks in" answers "$http$url"

if has promtool prometheus; then
    for page in "$http/metrics" "$http/metrics/short" "$probe/metrics" "$probe/probe?target=127.0.0.1:$up"; do
        get "$page" >"$dir/page"
        said=$(promtool check metrics <"$dir/page" 2>&1) || said="$said (exit code $?)"
        check_equal "promtool has no complaints about $page" "$said" ""
    done
    sed -e "s/127.0.0.1:65430/127.0.0.1:$http/; s/127.0.0.1:9115/127.0.0.1:$probe/; s/127.0.0.1:65433/127.0.0.1:$up/" \
        -e "s/: 15s/: 1s/; s|/etc/prometheus/|$dir/|" -e '/^scrape_configs/,$s/^#//' "$docs/prometheus.yml" >"$dir/prometheus.yml"
    cp "$docs/alerts.yml" "$dir/"
    check "promtool accepts the example configuration" promtool check config "$dir/prometheus.yml"
    start prometheus prometheus --config.file "$dir/prometheus.yml" --storage.tsdb.path "$dir/tsdb" \
        --web.listen-address 127.0.0.1:$prometheus
    query() { curl -fsS "http://127.0.0.1:$prometheus/api/v1/query" --data-urlencode "query=$1" | grep -q '"value":\[[0-9.]*,"'"$2"'"'; }
    within 30 "Prometheus scrapes the manager" query 'up{job="tcpmon-manager"}' 1
    within 30 "a probe through Prometheus succeeds" query 'probe_success{job="tcp",instance="127.0.0.1:'$up'"}' 1
    within 30 "Prometheus shows that the target web is up" query 'tcpmon_target_up{target="web"}' 1
    within 60 "an alert for the target db fires in Prometheus" \
        query 'ALERTS{alertname="TcpmonTargetDown",target="db",alertstate="firing"}' 1
    within 30 "Prometheus has the latency of web" query 'tcpmon_target_latency_seconds{target="web",quantile="0.5"}' '0[0-9.]*'
    within 30 "Prometheus sees the agent" query 'up{job="tcpmon-agent"}' 1
    within 30 "Prometheus has the last check-in" \
        query 'time() - tcpmon_heartbeat_last_check_in_timestamp_seconds{target="job"} < bool 600' 1
    # Run every query of the dashboard. Some panels may be empty, such as those that need a line to measure.
    check "the dashboard has data" python3 - "$docs/grafana.json" "http://127.0.0.1:$prometheus" <<'END'
import json, sys, urllib.parse, urllib.request
MAY_BE_EMPTY = ["Clocks ahead of the manager's", "Backup lines", "Latency of lines", "Jitter of lines", "Packet loss of lines"]
bad = 0
for panel in json.load(open(sys.argv[1]))["panels"]:
    for target in panel.get("targets", []):
        text = target["expr"]
        for name, value in [("$target", ".*"), ("$agent", ".*"), ("$__rate_interval", "1m"), ("$__range", "5m")]:
            text = text.replace(name, value)
        url = sys.argv[2] + "/api/v1/query?" + urllib.parse.urlencode({"query": text})
        try:
            found = json.load(urllib.request.urlopen(url))["data"]["result"]
        except urllib.error.HTTPError as error:
            found, bad = [], 1
            print("rejected:", text, error.read().decode())
        print(panel["title"], len(found))
        if not found and panel["title"] not in MAY_BE_EMPTY:
            print("no data:", text)
            bad = 1
sys.exit(bad)
END
fi

if has prometheus-blackbox-exporter prometheus-blackbox-exporter; then
    printf 'modules:\n  tcp_connect: { prober: tcp, timeout: 5s }\n' >"$dir/blackbox.yml"
    echo "  tls: { prober: tcp, tcp: { tls: true, tls_config: { ca_file: '$dir/certificate' } } }" >>"$dir/blackbox.yml"
    start blackbox prometheus-blackbox-exporter --config.file "$dir/blackbox.yml" --web.listen-address 127.0.0.1:$blackbox
    within 20 "blackbox_exporter is ready" answers "$blackbox/metrics"
    # probe_metrics PORT TARGET [MODULE]: the names of all metrics, and the values of those that are not times. It ignores
    # the hash of the address, which only blackbox_exporter has.
    probe_metrics() { get "$1/probe?module=${3:-tcp_connect}&target=$2" | sed -n 's/^\(probe_[a-z_]*\) \(.*\)/\1 \2/p' |
        awk '/_hash / { next } /_seconds / { print $1; next } { printf "%s %.0f\n", $1, $2 }' | sort; }
    for target in 127.0.0.1:$up 127.0.0.1:$nobody localhost:$up '[::1]:'$nobody; do
        check_equal "the metrics of a probe of $target" "$(probe_metrics $probe "$target" | tr '\n' ' ')" \
            "$(probe_metrics $blackbox "$target" | tr '\n' ' ')"
    done
    check_equal "the metrics of a probe with TLS" "$(probe_metrics $probe localhost:$tls tls | tr '\n' ' ')" \
        "$(probe_metrics $blackbox localhost:$tls tls | tr '\n' ' ')"
    chain() { get "$1/probe?module=tls&target=localhost:$tls" | grep '^probe_ssl_last_chain_info'; }
    check_equal "what a probe tells of the certificate" "$(chain $probe)" "$(chain $blackbox)"
fi

if has prometheus prometheus && has prometheus-blackbox-exporter prometheus-blackbox-exporter; then
    python3 -B tests/suites/prometheus.py "$release" || check "the scenarios of prometheus.py" false
fi

plugins=/usr/lib/nagios/plugins
if has $plugins/check_tcp monitoring-plugins-basic; then
    python3 tests/suites/check_tcp.py "$release/tcpmon-agent" $plugins || check "the comparison of check_tcp.py" false
fi

# stored MS: how many results of the target web the manager has from before this time.
stored() { manager export | jq -n "[inputs | select(.target == \"web\" and has(\"ok\") and .at < $1)] | length"; }

# away NAME COUNT COMMAND...: starts a database with COMMAND, stops it for 5 s, and starts it again. Then it has to
# get all results. The command COUNT prints how many results it has from before a time in ms.
away() {
    name=$1 count=$2
    shift 2
    start "$name" "$@"
    first=$pid
    within 60 "$name has results" sh -c "[ \"\$($count 99999999999999)\" -gt 5 ]"
    stop "$first"
    sleep 5
    start "$name" "$@"
    within 90 "the manager exports to $name again" \
        has_metric "tcpmon_export_failing{export=\"$name\"} 0"
    moment=$(($(date +%s) * 1000 - 4000))
    has_all() { [ "$($count "$moment")" -ge 15 ] && [ "$($count "$moment")" -ge "$(stored "$moment")" ]; }
    within 30 "$name has all earlier results" has_all
    check_equal "results in $name and in the history" "$($count "$moment")" "$(stored "$moment")"
}

if has influxd influxdb; then
    cat >"$dir/influx.conf" <<END
reporting-disabled = true
bind-address = "127.0.0.1:28088"
[meta]
  dir = "$dir/influx/meta"
[data]
  dir = "$dir/influx/data"
  wal-dir = "$dir/influx/wal"
[http]
  bind-address = "127.0.0.1:$influx"
END
    cat >"$dir/count-influx" <<END
#!/bin/sh
curl -fsS -G http://127.0.0.1:$influx/query --data-urlencode "db=tcpmon" --data-urlencode "q=SELECT count(up) FROM tcpmon WHERE target = 'web' AND time < \${1}ms" | sed -n 's/.*,\([0-9]*\)\]\].*/\1/p'
END
    chmod 755 "$dir/count-influx"
    start prepare influxd -config "$dir/influx.conf"
    prepare=$pid
    within 60 "InfluxDB is ready" answers "$influx/ping"
    curl -fsS -X POST http://127.0.0.1:$influx/query --data-urlencode 'q=CREATE DATABASE tcpmon' >/dev/null
    stop "$prepare"
    away influx "$dir/count-influx" influxd -config "$dir/influx.conf"
fi

if has victoria-metrics victoria-metrics; then
    cat >"$dir/count-victoria" <<END
#!/bin/sh
curl -fsS http://127.0.0.1:$victoria/internal/force_flush
curl -fsS -G http://127.0.0.1:$victoria/api/v1/export --data-urlencode 'match[]=tcpmon_up{target="web"}' --data-urlencode "end=\$1" | sed 's/.*"timestamps":\[\([^]]*\)\].*/\1/' | tr ',' '\n' | awk -v until="\$1" '\$1 && \$1 < until' | wc -l
END
    chmod 755 "$dir/count-victoria"
    away victoria "$dir/count-victoria" victoria-metrics -storageDataPath "$dir/victoria" -httpListenAddr 127.0.0.1:$victoria \
        -search.latencyOffset 0s
fi

[ -z "$missing" ] || die "not installed:$missing"
summary
