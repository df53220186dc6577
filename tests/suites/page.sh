#!/bin/sh
# Lints the style and script of the pages, and tests them in a real browser and with axe
# Needs: chromium chromium-driver python3 npm nginx-light
# With ARGS=DIR, it saves screenshots there. With ARGS=--format, it only reformats the style and script.
set -eu

cd "$(dirname "$0")/../.."

# Exact versions, because another one may format differently or have new rules. They are downloaded only once.
packages='@biomejs/biome@2.6.13 axe-core@4.14.2'
tools=$PWD/target/page-tools
if [ "$(cat "$tools/installed" 2>/dev/null)" != "$packages" ]; then
    mkdir -p "$tools"
    # shellcheck disable=SC2086
    npm install --prefix "$tools" --no-save --no-audit --no-fund --ignore-scripts $packages
    echo "$packages" >"$tools/installed"
fi

# biome COMMAND ARGUMENT...
biome() {
    "$tools/node_modules/.bin/biome" "$@" --config-path=tests/suites/page.biome.json --colors=off
}

sources=$(find src -name '*.css' -o -name '*.js')
if [ "${1:-}" = --format ]; then
    # shellcheck disable=SC2086
    biome format --write $sources
    exit
fi

# The files of the script share their names, so only the whole shows which are unused or undeclared.
# shellcheck disable=SC2086
biome ci --error-on-warnings --skip=correctness/noUnusedVariables $sources
cat src/manager/view/web/script/*.js >"$tools/whole.js"
biome lint --error-on-warnings --only=correctness/noUnusedVariables --only=correctness/noUndeclaredVariables \
    --only=suspicious/noRedeclare "$tools/whole.js"

programs=${TCPMON_BINS:-$(make -s programs)}
exec python3 tests/suites/page.py "$programs" "$tools/node_modules/axe-core/axe.min.js" "$@"
