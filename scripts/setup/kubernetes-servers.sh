#!/usr/bin/env bash
# Installs etcd and the servers of one Kubernetes release from conda-forge, and prints their directory: `kubernetes-servers.sh VERSION`.
set -euo pipefail
exec "$(dirname "$0")/conda-packages.sh" "kubernetes-${1:?name a version of Kubernetes}" "kubernetes-server=$1" "kubernetes-client=$1" etcd
