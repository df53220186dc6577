#!/bin/sh
# Replays recordings of pings on real lines through an agent and a manager: ARGS=FOLDER
# Needs: python3
set -eu

[ -d "${1:-}" ] || { echo "recordings: say which folder: make suite NAME=recordings ARGS=FOLDER"; exit 1; }
folder=$(cd "$1" && pwd)
cd "$(dirname "$0")/../.."
python3 tests/suites/recordings.py "$folder" \
    sh tests/filters.sh run cargo test --profile unit --lib -- --quiet --ignored --nocapture sim::poor_line::recording
