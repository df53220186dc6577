#!/bin/sh
# Validates third-party certificate chains: ARGS=limbo.json, a file from C2SP's x509-limbo
# Needs: python3
set -eu

cd "$(dirname "$0")/../.."
[ -f "${1:-}" ] || { echo "cert-chains: say which file: make suite NAME=cert-chains ARGS=limbo.json"; exit 1; }
cases=$(mktemp)
trap 'rm -f "$cases"' EXIT
python3 - "$1" >"$cases" <<'PYTHON'
import base64, json, sys

# Cases where tcpmon deliberately differs, with the reasons.
EXCUSED = {
    "rfc5280::aki::leaf-missing-aki": "keys are found without their identifiers",
    "rfc5280::aki::intermediate-missing-aki": "the same",
    "rfc5280::ski::root-missing-ski": "the same",
    "rfc5280::ski::intermediate-missing-ski": "the same",
    "rfc5280::san::noncritical-with-empty-subject": "the names are read all the same",
    "webpki::san::san-critical-with-nonempty-subject": "the same",
    "webpki::malformed-aia": "nothing is fetched from there",
    "rfc5280::root-non-critical-basic-constraints": "real authorities are like that",
    "webpki::aki::root-with-aki-missing-keyidentifier": "the same",
    "webpki::aki::root-with-aki-authoritycertissuer": "the same",
    "webpki::aki::root-with-aki-authoritycertserialnumber": "the same",
    "webpki::aki::root-with-aki-all-fields": "the same",
    "webpki::aki::root-with-aki-ski-mismatch": "the same",
    "rfc5280::nc::permitted-dns-match-noncritical": "its twin in webpki:: demands the opposite",
    "pathlen::validation-ignores-pathlen-in-leaf": "its key signs nothing but certificates",
    "rfc5280::nc::permitted-dn-match": "the certificate names no host",
}
# Features that the test collection marks as optional.
OPTIONAL = ("max-chain-depth", "pedantic-")


def der(pem):
    return base64.b64decode("".join(pem.strip().split("\n")[1:-1])).hex()


for case in json.load(open(sys.argv[1]))["testcases"]:
    name, is_good = case["id"], case["expected_result"] == "SUCCESS"
    if any(feature.startswith(OPTIONAL) for feature in case["features"] or []):
        print(f"skipped, as it is optional: {name}", file=sys.stderr)
        continue
    if name in EXCUSED:
        is_good = not is_good
        print(f"judged otherwise: {name}: {EXCUSED[name]}", file=sys.stderr)
    at = (case["validation_time"] or "2023-12-02T00:00:00Z").replace("+00:00", "Z")
    chain = [case["peer_certificate"], *case["untrusted_intermediates"]]
    lists = [",".join(map(der, certificates)) for certificates in (chain, case["trusted_certs"])]
    print(name, "good" if is_good else "bad", case["expected_peer_name"]["value"], at, *lists)
PYTHON
TCPMON_PATHS=$cases sh tests/filters.sh run cargo test --profile unit --lib -- tls::path
echo "cert-chains: $(wc -l <"$cases") cases judged"
