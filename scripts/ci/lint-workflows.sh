#!/usr/bin/env bash
# Checks the GitHub workflows with actionlint: `lint-workflows.sh`. If actionlint is missing, it takes conda-forge's build.
set -euo pipefail
cd "$(dirname "$0")/../.."

version=1.7.12
if ! command -v actionlint >/dev/null; then
    programs=$(scripts/setup/conda-packages.sh "actionlint-$version" "actionlint=$version")
    PATH=$PATH:$programs
fi
actionlint .github/workflows/*.yml
