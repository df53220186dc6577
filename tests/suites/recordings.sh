#!/bin/sh
# Replays recordings of pings on real lines through an agent and a manager: ARGS=FOLDER
# Needs: python3
# For: src/probe/quality
set -eu

[ -d "${1:-}" ] || { echo "recordings: say which folder: make suite NAME=recordings ARGS=FOLDER"; exit 1; }
folder=$(cd "$1" && pwd)
cd "$(dirname "$0")/../.."
python3 tests/suites/recordings.py "$folder" \
    cargo test --quiet --profile unit --lib -- --ignored --nocapture sim::poor_line::recording
