#!/usr/bin/env bash
# Tests tiers.sh in a made-up repository.
set -euo pipefail
scripts=$(cd "$(dirname "$0")/.." && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
failures=0
all="test lint test-rust test-faults test-clients"
# The check of links would look for these made-up pages if their paths were spelled out.
pages=docs

# Neither the user's settings nor the repository of a calling hook may reach this one.
unset GIT_DIR GIT_INDEX_FILE GIT_WORK_TREE
export GIT_CONFIG_GLOBAL=/dev/null
export GIT_CONFIG_NOSYSTEM=1

commit() {
    git add --all
    git -c user.name=Test -c user.email=test@example.invalid commit --quiet --allow-empty --message change
}

# Adds a line to each file.
change() {
    local file
    for file in "$@"; do
        mkdir -p "$(dirname "$file")"
        echo line >>"$file"
    done
}

# Compares what tiers.sh prints with the expected tiers.
expect() { # title expected arguments...
    local found
    found=$(scripts/ci/tiers.sh "${@:3}" 2>/dev/null) || found="status $?"
    if [ "$found" != "$2" ]; then
        echo "$1: expected '$2', found '$found'" >&2
        failures=$((failures + 1))
    fi
}

new_branch() { git switch --quiet --force-create topic main; }

# Commits a change of the files on a new branch, and checks its tiers.
expect_for_files() { # expected files...
    new_branch
    change "${@:2}"
    commit
    expect "a change of ${*:2}" "$1" main
}

cd "$work"
git init --quiet --initial-branch main
mkdir -p scripts/ci node/tests
cp "$scripts/tiers.sh" scripts/ci
echo "include_str!(\"../../$pages/tested.md\");" >node/tests/manual.rs
change raft/src/lib.rs
commit

expect "main runs everything" "$all" main
new_branch
expect "no base" "$all"
expect "no change" lint main
expect "JSON of one tier" '["lint"]' --json main
expect "JSON of all tiers" '["test","lint","test-rust","test-faults","test-clients"]' --json
expect "a base that does not exist" "status 2" missing
expect "an unknown flag" "status 2" --yaml

expect_for_files "lint test-clients" "$pages/guides/plain.md" "$pages/with space.md" CONTRIBUTING.md
expect_for_files "test lint test-rust test-clients" "$pages/tested.md"
expect_for_files "lint test-clients" clients/go/client.go
expect_for_files "test lint test-clients" benchmarks/measure.py
expect_for_files lint .github/ISSUE_TEMPLATE/bug.yml
expect_for_files "$all" clients/conformance/typed.json
expect_for_files "$all" node/tests/fixtures/README.md
expect_for_files "$all" "$pages/guides/plain.md" raft/src/lib.rs
expect_for_files "$all" unknown/file

new_branch
mkdir "$pages"
git mv raft/src/lib.rs "$pages/moved.md"
commit
expect "a source that became a page" "$all" main

new_branch
change "$pages/plain.md"
commit
git switch --quiet main
change raft/src/lib.rs
commit
git switch --quiet --detach topic
expect "later changes of the base do not count" "lint test-clients" main
change raft/src/new.rs
expect "a file that is not committed" "$all" main

[ "$failures" -eq 0 ]
