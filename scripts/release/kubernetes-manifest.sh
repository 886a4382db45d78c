#!/usr/bin/env bash
# Prints deploy/kubernetes as one file, with the dashboard and the alerts as ConfigMaps. It calls no cluster.
set -euo pipefail
cd "$(dirname "$0")/../.."
scripts/system-packages.sh kubernetes
export KUBECONFIG=/dev/null

config_map() {
    echo ---
    kubectl create configmap "$@" --namespace tidemark --dry-run=client --output yaml
}

kubectl kustomize deploy/kubernetes
config_map tidemark-dashboard --from-file deploy/grafana/tidemark.json
config_map tidemark-alerts --from-file=deploy/grafana/{,kubernetes-,standby-}alerts.yaml
