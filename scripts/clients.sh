#!/usr/bin/env bash
# Does one thing for each client in another language: `clients.sh build | check PROGRAM | package DIRECTORY | docs DIRECTORY | fix`.
# A language is a folder of `clients` with a file `tasks`; docs/internals/client-folders.md has its rules.
#
#   build     installs the tools and builds the drivers
#   check     compares the generated code, and runs linters, type checkers and tests against nodes of PROGRAM
#   package   writes the packages
#   docs      writes the API references
#   fix       writes the generated code, and formats the rest
#   usable    prints the languages that this machine has
#   skipped   prints a line for each other one
#
# With CI=true a language that is skipped is a failure.
set -euo pipefail
cd "$(dirname "$0")/.."

work=$(realpath -m "${CARGO_TARGET_DIR:-target}/clients")
usable=() skipped=()
for tasks in clients/*/tasks; do
    language=$(basename "$(dirname "$tasks")")
    missing=$("$tasks" missing)
    if [ -z "$missing" ]; then usable+=("$language"); else skipped+=("SKIPPED $language client: $missing"); fi
done
# Its protoc generates for all languages, and its scripts start their nodes.
if [ -n "$(clients/python/tasks missing)" ]; then
    for language in "${usable[@]}"; do skipped+=("SKIPPED $language client: its checks need Python"); done
    usable=()
fi

lines() { [ $# = 0 ] || printf '%s\n' "$@"; }

generate() { # language directory
    rm -rf "$2"
    mkdir -p "$2"
    "clients/$1/tasks" generate "$2"
}

check() { # language program
    local fresh=$work/generated/$1
    generate "$1" "$fresh"
    diff -ru -x __pycache__ "$("clients/$1/tasks" generated)" "$fresh" ||
        { echo "the generated code of clients/$1 is out of date: run make fix" >&2; exit 1; }
    cmp LICENSE-MIT "clients/$1/LICENSE-MIT"
    cmp LICENSE-APACHE "clients/$1/LICENSE-APACHE"
    python3 -B scripts/check/with-test-nodes.py "$2" "clients/$1/tasks" check
}

case ${1:-} in
usable) lines "${usable[@]}" ;;
skipped) lines "${skipped[@]}" ;;
build)
    lines "${skipped[@]}" >&2
    if [ ${#skipped[@]} != 0 ] && [ "${CI:-}" = true ]; then exit 1; fi
    mkdir -p "$work"
    exec 9>"$work/lock"
    flock 9
    for language in "${usable[@]}"; do "clients/$language/tasks" build 9>&-; done
    ;;
check)
    # Tests of clients often wait, so two languages run at a time.
    lines "${usable[@]}" | xargs --no-run-if-empty --max-args 1 --max-procs 2 scripts/clients.sh check-one "$2" || exit 1
    ;;
check-one)
    exec 3>&1 >"$work/$3.log" 2>&1
    language=$3
    trap 'echo "--- $language: exit code $? after $SECONDS s" | cat "$work/$language.log" - >&3' EXIT
    check "$language" "$2"
    ;;
package)
    mkdir -p "$2"
    for language in "${usable[@]}"; do "clients/$language/tasks" package "$(realpath "$2")"; done
    ;;
docs) for language in "${usable[@]}"; do "clients/$language/tasks" docs "$(realpath -m "$2/$language")"; done ;;
fix)
    lines "${skipped[@]}" >&2
    for language in "${usable[@]}"; do
        generate "$language" "$("clients/$language/tasks" generated)"
        "clients/$language/tasks" format
    done
    ;;
*)
    echo "usage: scripts/clients.sh build | check PROGRAM | package DIRECTORY | docs DIRECTORY | fix | usable | skipped" >&2
    exit 2
    ;;
esac
