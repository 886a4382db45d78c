#!/usr/bin/env bash
# Replaces the pods that are older than their StatefulSet, one at a time: `restart-pods.sh [NAMESPACE]`. It evicts them, so the
# disruption budget decides, and no pod is stopped while another one is not ready. You can interrupt it, and run it again.
set -euo pipefail
namespace=${1:-tidemark}
k() { kubectl --namespace "$namespace" "$@"; }

said=
while true; do
    state=$(k get statefulset tidemark --output \
        'jsonpath={.metadata.generation},{.status.observedGeneration},{.status.updateRevision},{.spec.replicas},{.status.readyReplicas},{.status.updatedReplicas}')
    IFS=, read -r generation observed revision replicas ready updated <<<"$state"
    if [ "$generation" = "$observed" ]; then
        outdated=$(k get pods --selector "app.kubernetes.io/name=tidemark,controller-revision-hash!=$revision" \
            --output 'jsonpath={range .items[*]}{.metadata.name},{.metadata.uid} {end}')
        progress="of $replicas pods, ${updated:-0} are updated and ${ready:-0} are ready"
        [ "$progress" = "$said" ] || echo "$progress"
        said=$progress
        [ -n "$outdated" ] || [ "$updated,$ready" != "$replicas,$replicas" ] || exit 0
        for pod in $outdated; do
            # The uid keeps this from hitting the pod's successor.
            printf -v eviction '{"apiVersion":"policy/v1","kind":"Eviction","metadata":{"name":"%s"},"deleteOptions":{"preconditions":{"uid":"%s"}}}' \
                "${pod%,*}" "${pod#*,}"
            if ! response=$(k create --raw "/api/v1/namespaces/$namespace/pods/${pod%,*}/eviction" --filename - <<<"$eviction" 2>&1); then
                [[ $response =~ TooManyRequests|Conflict|NotFound ]] || { echo "cannot evict ${pod%,*}: $response" >&2; exit 1; }
            fi
        done
    fi
    sleep 2
done
