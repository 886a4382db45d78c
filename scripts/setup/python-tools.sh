#!/usr/bin/env bash
# Installs ruff, mypy, MkDocs, DuckDB and the libraries of a webhook receiver, and prints their directory.
# The first two are those that the Python client pins.
# Not into the client's own environment, which its tests may be installing at the same time.
set -euo pipefail
cd "$(dirname "$0")/../.."
work=$(realpath -m "${CARGO_TARGET_DIR:-target}/python-tools")
mapfile -t wanted < <(grep -E '^(ruff|mypy)==' clients/python/requirements-dev.txt)
wanted+=(mkdocs==1.6.1 markdown==3.11.5 pymdown-extensions==14.2 pygments==3.0.0 duckdb-cli==2.0.1)
wanted+=(cloudevents==2.2.0 deprecation==2.1.0 python-dateutil==4.0.0 standardwebhooks==1.4.2)

# Lints and tests run side by side.
mkdir -p "$work"
exec 9>"$work.lock"
flock 9
if ! { [ "$(cat "$work/installed" 2>/dev/null)" = "${wanted[*]}" ] && "$work/bin/python" -c ''; }; then
    scripts/system-packages.sh clients >&2
    python3 -m venv --clear "$work"
    "$work/bin/pip" install --quiet --disable-pip-version-check --no-compile "${wanted[@]}" >&2
    echo "${wanted[*]}" >"$work/installed"
fi
echo "$work/bin"
