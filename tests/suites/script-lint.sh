#!/bin/sh
# Lints the scripts that were added after 0.8.0, with ShellCheck and Ruff
# Needs: git shellcheck python3 pip
# Unless Ruff is on PATH, the first run installs it in target/tools.
set -eu

cd "$(dirname "$0")/../.."
# A fixed version, so that new rules can't fail a change that has nothing to do with them.
ruff_version=0.17.9
exempt=$(sh tests/release.sh 0.8.0)

# new_scripts EXTENSION INTERPRETERS: prints the new files that have this extension, or start one of these interpreters.
new_scripts() {
    {
        git diff --name-only --no-renames --diff-filter=A "$exempt"
        git ls-files --others --exclude-standard
    } | while read -r file; do
        if [ "${file##*.}" = "$1" ] || head -n 1 "$file" | grep -aqE "^#!.*[/ ]($2)( |\$)"; then
            echo "$file"
        fi
    done
}

PATH=$PATH:$PWD/target/tools/ruff-$ruff_version/bin
if ! command -v ruff >/dev/null; then
    PIP_ROOT_USER_ACTION=ignore pip install --quiet --disable-pip-version-check --target "target/tools/ruff-$ruff_version" "ruff==$ruff_version"
fi

status=0
shell=$(new_scripts sh 'sh|bash|dash')
python=$(new_scripts py 'python3?')
# One name on each line.
IFS='
'
# shellcheck disable=SC2086
[ -z "$shell" ] || shellcheck --external-sources $shell || status=1
# The rules are pycodestyle's errors, Pyflakes and Bugbear.
# shellcheck disable=SC2086
[ -z "$python" ] || ruff check --isolated --no-cache --select E4,E7,E9,F,B $python || status=1
# shellcheck disable=SC2086
echo "script-lint: linted" $shell $python
exit "$status"
