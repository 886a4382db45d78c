#!/usr/bin/env bash
# Prints the tiers that cover the changes since a branch or commit: `tiers.sh [--json] [BASE]`. Uncommitted files count as changes.
#
# It prints all tiers without a BASE, on the branch main, and if any changed path has no rule here.
set -euo pipefail
cd "$(dirname "$0")/../.."

all_tiers="test lint test-rust test-faults test-clients"

# Prints the tiers that check a Markdown page. `lint` builds the site, and `test-clients` runs the examples and follows the links.
tiers_of_page() {
    echo lint test-clients
    # Rust tests read some pages, and run their examples or compare their tables with the code.
    if git grep --quiet --untracked --fixed-strings -e "${1##*/}" -- '*.rs'; then
        echo test test-rust
    fi
}

# Prints the tiers that a change of one path can break. The first rule that matches applies.
tiers_of_path() {
    case $1 in
    */fixtures/*) echo "$all_tiers" ;;
    docs/*.md | README.md | */README.md | CHANGELOG.md | CONTRIBUTING.md | SECURITY.md) tiers_of_page "$1" ;;
    docs/images/* | mkdocs.yml) echo lint test-clients ;;
    clients/go/* | clients/java/* | clients/python/* | clients/typescript/*) echo lint test-clients ;;
    # `test` checks the sizes of sources, and `test-clients` the pages that their comments name.
    benchmarks/*) echo test lint test-clients ;;
    .github/ISSUE_TEMPLATE/*) echo lint ;;
    *) echo "$all_tiers" ;;
    esac
}

# Prints the paths that differ from the commit where this branch left the base. A file that moved counts with both of its paths.
changed_paths() {
    local fork
    fork=$(git merge-base "$1" HEAD) || return
    git diff --name-only --no-renames "$fork" -- && git ls-files --others --exclude-standard
}

# Prints the tiers to run for a base, in any order and with repeats.
needed_tiers() {
    local paths path
    if [ -z "$1" ] || [ "$(git branch --show-current)" = main ]; then
        echo "$all_tiers"
        return
    fi
    paths=$(changed_paths "$1") || { echo "cannot compare with $1: name a branch or commit that this clone has" >&2; return 2; }
    # A list of jobs may not be empty, so even no change has a tier.
    echo lint
    while IFS= read -r path; do
        [ -z "$path" ] || tiers_of_path "$path"
    done <<<"$paths"
}

is_json=false
if [ "${1:-}" = --json ]; then
    is_json=true
    shift
fi
if [ $# -gt 1 ] || [[ ${1:-} == -* ]]; then
    echo "usage: scripts/ci/tiers.sh [--json] [BASE]" >&2
    exit 2
fi

needed=$(needed_tiers "${1:-}" | tr '\n' ' ')
chosen=()
for tier in $all_tiers; do
    [[ " $needed" != *" $tier "* ]] || chosen+=("$tier")
done

if $is_json; then
    quoted=$(printf '"%s",' "${chosen[@]}")
    echo "[${quoted%,}]"
else
    echo "${chosen[*]}"
fi
