#!/usr/bin/env bash
# Runs a command that may open many files: `with-open-files.sh COMMAND…`. It raises the soft limit, and never lowers it.
#
# macOS allows 256 open files by default, which is too few for tests that run several clusters in one process.
set -euo pipefail

# Some releases of macOS refuse a higher limit, even if the hard one is unlimited.
wanted=10240
soft=$(ulimit -Sn)
hard=$(ulimit -Hn)
if [ "$hard" != unlimited ] && [ "$hard" -lt "$wanted" ]; then
    wanted=$hard
fi
if [ "$soft" != unlimited ] && [ "$soft" -lt "$wanted" ]; then
    ulimit -Sn "$wanted" || echo "cannot raise the limit of open files from $soft to $wanted, so tests may run out of them" >&2
fi
exec "$@"
