#!/usr/bin/env bash
# Pays each order once, with curl and jq: `payments.sh URL…` reads the ids of orders from standard input. Beside that, a subscriber
# and a consumer of a group print the payments. All three turn to the next node when one fails.
set -uo pipefail
nodes=("${@:-http://127.0.0.1:7400}")
node=0

turn() {
    node=$(((node + 1) % ${#nodes[@]}))
    sleep 0.2
}

# call METHOD REQUEST: sets $status and $answer. Repeats until a node has decided, which is safe for reads and for saves with a key.
call() {
    while true; do
        answer=$(curl -sS --max-time 15 -w '%{http_code}' -H 'Content-Type: application/json' \
            "${nodes[node]}/tidemark.v1.$1" -d "$2" 2>/dev/null) || answer=000
        status=${answer: -3} answer=${answer%???}
        case $status in
        200 | 409) return ;;
        000 | 429 | 5??) turn ;;
        *) echo "$1: $answer" >&2 && exit 1 ;;
        esac
    done
}

pay() {
    local query key
    query="orderId=$(jq -n --arg id "$1" '$id')"
    call EventStore/GetEvents "$(jq -n --arg query "$query" '{boundary: "shop", $query, count: 1, direction: "DIRECTION_DESCENDING"}')"
    if jq -e '.events[0]?' <<<"$answer" >/dev/null; then echo "$1 was paid before" && return; fi
    read -r key </proc/sys/kernel/random/uuid
    call EventStore/SaveEvents "$(jq -n --arg id "$1" --arg query "$query" --arg key "$key" '{boundary: "shop", idempotencyKey: $key,
        events: [{eventType: "OrderPaid", data: {orderId: $id}}], consistency: [{$query, position: "none"}]}')"
    if [ "$status" = 200 ]; then echo "paid $1"; else echo "$1 was paid before"; fi
}

subscribe() {
    local after=0/0 position order
    while kill -0 $$ 2>/dev/null; do
        while read -r position order; do
            echo "saw $order"
            after=$position
        done < <(curl -sN -H 'Content-Type: application/json' "${nodes[node]}/tidemark.v1.Subscriptions/CatchUpSubscribeToEvents" \
            -d '{"boundary": "shop", "afterPosition": "'"$after"'"}' | jq -r --unbuffered '.events.events[]? | "\(.position) \(.data.orderId)"')
        turn
    done
}

# Acknowledges each delivery on standard input, and prints it to descriptor 3. `null` stands for an error, which ends the stream.
settle() {
    local delivery
    echo '{"open": {"boundary": "shop", "group": "billing", "credit": 10}}'
    while true; do
        if read -r -t 0.1 delivery; then
            [ "$delivery" = null ] && return
            jq -r '"billed \(.event.data.orderId)"' <<<"$delivery" >&3
            jq -c '{settle: {deliveries: [{deliveryTag, attempt}], ack: {}}}, {credit: 1}' <<<"$delivery"
        elif (($? > 128)); then
            # curl looks for answers only between two inputs, and the node ignores empty lines.
            echo
        else
            return
        fi
    done
}

# The answers of the node decide what is sent to it, so a named pipe closes the circle.
consume() {
    while kill -0 $$ 2>/dev/null; do
        # shellcheck disable=SC2094
        curl -sN -X POST -T - -H 'Content-Type: application/x-ndjson' "${nodes[node]}/tidemark.v1.Groups/Consume" <"$pipes/requests" |
            jq -c --unbuffered 'if .error then null else .deliveries.deliveries[]? end' | settle 3>&1 >"$pipes/requests"
        turn
    done
}

call Boundaries/CreateBoundary '{"definition": {"name": "shop"}}'
call Groups/CreateGroup '{"boundary": "shop", "definition": {"name": "billing"}, "afterPosition": "0/0"}'
pipes=$(mktemp -d)
mkfifo "$pipes/requests"
# Each job gets a process group, so that its curl ends with it.
set -m
subscribe </dev/null &
subscriber=$!
consume </dev/null &
consumer=$!
set +m
trap 'kill -- "-$subscriber" "-$consumer"; rm -r "$pipes"' EXIT
while read -r order; do pay "$order"; done
