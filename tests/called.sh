#!/bin/sh
# Prints the suites affected by changes since the last release. Each suite's "# For:" line lists the paths it covers.
set -eu

cd "$(dirname "$0")/.."
release=$(git describe --tags --abbrev=0 2>/dev/null || git log -1 --format=%H -G'^version' -- Cargo.toml 2>/dev/null) || exit 0
for suite in tests/suites/*.sh; do
    paths=$(sed -n 's/^# For: //p' "$suite")
    # shellcheck disable=SC2086
    git diff --quiet "$release" -- $paths "${suite%.sh}".* || basename "$suite" .sh
done
