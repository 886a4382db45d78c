#!/usr/bin/env bash
# Builds examples/typescript outside the working copy, and prints the path of its program; nothing where Node.js is not installed.
# With the same tools it lints and type-checks the example and the console's script, unless it gets --without-lints.
set -euo pipefail
cd "$(dirname "$0")/../.."

if ! command -v npm >/dev/null; then
    echo "no Node.js: examples/typescript is not tested" >&2
    exit 0
fi
copy=$(realpath -m "${CARGO_TARGET_DIR:-target}/typescript")
mkdir -p "$copy"
rm -rf "$copy/proto" "$copy/examples/typescript/src"
tar -c proto/proto console/assets node/tests/extended/console/inspect.js biome.json examples/typescript/{*.json,*.yaml,.npmrc,src/*.ts} | tar -x -C "$copy"
cd "$copy/examples/typescript"
{
    if ! cmp -s package-lock.json node_modules/.installed; then
        npm ci --no-audit --no-fund
        cp package-lock.json node_modules/.installed
    fi
    npm run --silent build
    if [ "${1:-}" != --without-lints ]; then
        tools=$PWD/node_modules/.bin
        cd "$copy"
        "$tools/biome" ci --colors=off --error-on-warnings examples/typescript/src/*.ts console/assets/console.js node/tests/extended/console/inspect.js
        "$tools/tsc" --allowJs --checkJs --noEmit --strict --target es2022 --lib es2022,dom console/assets/console.js
    fi
} >&2
echo "$copy/examples/typescript/dist/payments.js"
