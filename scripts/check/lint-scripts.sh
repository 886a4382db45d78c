#!/usr/bin/env bash
# Runs ruff, `mypy --strict` and shellcheck on every script, which it finds by its extension or its first line.
set -euo pipefail
cd "$(dirname "$0")/../.."

# Older than this check. Do not add to the list.
exempt=(
    scripts/check/{fresh-machine.sh,nemeses-summary.py}
    scripts/{setup/nats-servers,setup/rocksdb-lib,with-rocksdb}.sh
)

command -v shellcheck >/dev/null || { echo "shellcheck is missing: run scripts/system-packages.sh lint" >&2; exit 1; }
target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
tools=$(scripts/setup/python-tools.sh)

python=() shell=()
while IFS= read -r file; do
    [[ " ${exempt[*]} " != *" $file "* ]] || continue
    read -r -n 80 first <"$file" || true
    case $file:$first in
    clients/python/*.py:* | examples/orders/*.py:*) ;; # Checked by clients/python/tasks, which has their dependencies.
    *.py:* | *:'#!'*python*) python+=("$file") ;;
    *.sh:* | *:'#!'*sh) shell+=("$file") ;;
    esac
done < <(
    find . -type d \( -samefile "$target" -o -name target -o -name node_modules -o -name venv -o -name '.?*' ! -name .ci \) -prune \
        -o -type f \( -name '*.py' -o -name '*.sh' -o -perm -u+x \) -printf '%P\n' | sort
)

status=0
"$tools/ruff" check --isolated --no-cache --target-version py315 --quiet "${python[@]}" || status=1
"$tools/mypy" --strict --scripts-are-modules --no-error-summary --cache-dir "$tools/../cache" "${python[@]}" || status=1
shellcheck -S warning "${shell[@]}" || status=1
echo "checked ${#python[@]} Python scripts and ${#shell[@]} shell scripts"
exit $status
