#!/bin/sh
# Simulates days on a poor line: congested evenings, a slower provider, and a backup line.
set -eu

cd "$(dirname "$0")/../.."
sh tests/filters.sh run cargo test --profile unit --lib -- --ignored sim::poor_line::days
