#!/usr/bin/env bash
# Saves the data that one build writes into node/tests/fixtures/releases/NAME, for the tests of all later builds:
# `release-fixture.sh PROGRAM NAME`. It skips the commands that PROGRAM lacks.
#
#   configuration.toml                   what the nodes were started with
#   sqlite.tar.gz, rocksdb.tar.gz        data directories: stopped in order, started again, and ended by SIGKILL
#                                        RocksDB has tables that zstd has compressed, if the program can write them
#   sqlite.json, rocksdb.json            what commands print about them, by command line
#   backup.tidemark, export.ndjson.gz    of the first engine, if the program makes them
#   ENGINE-USER.token                    the valid token of shop and the revoked one of kiosk, if it has users
#   erasures.ndjson, unerased.tidemark   the record of an erasure and a backup from before it, if it erases
#   clients/LANGUAGE.sql                 a projection with its checkpoint and a model's snapshot, if it has schemas
#   metrics.txt                          names and kinds of metrics, if it has any
#
# `interfaces.txt` is written by the test of that name, in a checkout of the release. The import from Orisun needs a `python3`
# with grpcio-tools. The clients are those of this checkout, as `make test-clients` builds them.
set -euo pipefail
[ $# -eq 2 ] || { echo "usage: scripts/release/release-fixture.sh PROGRAM NAME" >&2; exit 2; }
program=$(realpath "$1")
scripts=$(cd "$(dirname "$0")" && pwd)
out=$scripts/../../node/tests/fixtures/releases/$2
mkdir -p "$out"
work=$(mktemp -d)
server=
trap 'kill -9 $(jobs -p) 2>/dev/null || true; rm -rf "$work"' EXIT
export TIDEMARK_URL=127.0.0.1:17400
metrics=127.0.0.1:17401

# Segments are filled with zeros in advance.
cat >"$out/configuration.toml" <<'TOML'
[raft]
segment_bytes = "1 MiB"

[limits]
max_entry_bytes = "256 KiB"
max_save_bytes = "128 KiB"
max_event_bytes = "64 KiB"
peer_append_bytes = "256 KiB"

[sequencer]
entry_bytes = "128 KiB"
TOML

can() { "$program" help "$@" >/dev/null 2>&1; }
has_setting() { "$program" server --config-reference | grep "^### \`$1\`" >/dev/null; }
holds_events() { "$program" help index create 2>/dev/null | grep -e --hold-events >/dev/null; }
has_metrics() { has_setting metrics.listen; }
compresses() { has_setting storage.compress_above_bytes; }
if compresses; then printf '\n[storage]\ncompress_above_bytes = "1 KiB"\n' >>"$out/configuration.toml"; fi

start() {
    local arguments=(--config "$out/configuration.toml" --data-dir "$work/data" --engine "$1" --listen "$TIDEMARK_URL")
    if has_metrics; then arguments+=(--metrics-listen "$metrics"); fi
    "$program" server "${arguments[@]}" 2>>"$work/log" >/dev/null &
    server=$!
    for _ in $(seq 200); do
        "$program" boundary list >/dev/null 2>&1 && return
        sleep 0.05
    done
    cat "$work/log" >&2
    exit 1
}
end() { # signal
    kill "-$1" "$server"
    wait "$server" 2>/dev/null || true
    server=
}
events() { # label, count, more fields
    local number
    for number in $(seq "$2"); do
        printf '{"event_id":"%s-%d","event_type":"%s","data":{"order":"o-%d","total":%d.5},"attributes":{"shop":"s-%d","line":%d}%s}\n' \
            "$1" "$number" "$1" $((number % 17)) "$number" $((number % 3)) "$number" "${3:-}"
    done
}
append() { "$program" append --boundary "$1" --key "$2" --batch 40 >/dev/null; }
# Two conditional saves, with fields that the nested indexes cover.
fill_cart() { # cart
    local seen
    "$program" put carts Opened "cart=$1" 'customer:={"address":{"city":"Oslo"}}' --expect "none: cart=$1"
    seen=$("$program" read carts --query "cart=$1" --context)
    "$program" put carts Filled "cart=$1" 'items:=[{"sku":"a","count":2},{"sku":"b","count":5}]' \
        --expect "$seen: cart=$1" --expect "after $seen: items.sku in (a, b) and not @type=Opened"
} >/dev/null
until_count_is() { # boundary, count
    for _ in $(seq 200); do
        [ "$("$program" count "$1")" != "$2" ] || return 0
        sleep 0.05
    done
    return 1
}
# A cut that a subscriber holds, a queue, and an age limit.
retain() {
    "$program" boundary create clicks --partial-history
    events Clicked 30 | append clicks first
    "$program" subscribe clicks --name stats --resume --all --limit 15
    "$program" boundary change clicks --keep-events 10 --yes
    until_count_is clicks 15
    "$program" boundary create jobs --until-settled
    "$program" group create jobs workers --all
    events Queued 8 | append jobs first
    "$program" consume jobs --group workers --limit 3
    until_count_is jobs 5
    "$program" boundary create visits --keep 36500d
    events Visited 5 | append visits first
}
erase() { # engine
    local name record=()
    "$program" boundary create people
    for name in ann bob; do
        "$program" put people Registered "customer=$name" "email=$name@example.org" --expect "none: email=$name@example.org"
    done
    if [ "$1" = sqlite ]; then
        rm -f "$out/erasures.ndjson" "$out/unerased.tidemark"
        "$program" backup --to "$out/unerased.tidemark"
        record=(--record "$out/erasures.ndjson")
    fi
    "$program" erase people customer=ann --fields email --release email --reference T-1 "${record[@]}" --yes
}
trace() {
    "$program" boundary create traced
    curl -sf "http://$TIDEMARK_URL/tidemark.v1.EventStore/SaveEvents" -H 'Content-Type: application/json' \
        -H "Authorization: Bearer $(cat "$TIDEMARK_TOKEN_FILE")" -H 'tracestate: shop=7' \
        -H 'traceparent: 00-0123456789abcdef0123456789abcdef-0123456789abcdef-01' \
        -d '{"boundary": "traced", "events": [{"eventType": "Paid", "data": {"order": "o-1"}}]}'
}
import_orisun() {
    coproc orisun { exec "$scripts/orisun-source.py" 127.0.0.1:17403; }
    read -r <&"${orisun[0]}"
    "$program" import-orisun --from 127.0.0.1:17403 --boundary legacy --password-file - <<<unchecked
    kill $!
    wait $! || true
    "$program" put legacy Shipped order=o-0
}
# A strict boundary with a retired type, and its successor with former names.
declare_schemas() {
    "$program" boundary create wallet
    echo '{"Paid": {"type": "object", "properties": {"account": {"type": "string"}, "sum": {"type": "integer"}}}}' >"$work/schemas.json"
    "$program" type declare wallet "$work/schemas.json"
    "$program" boundary change wallet --schemas strict
    "$program" put wallet Paid account=a sum:=5
    echo '{"Spent": {"type": "object", "x-formerly": ["Paid"], "x-attributes": ["tenant"], "required": ["amount"], "properties":
        {"account": {"type": "string"}, "amount": {"type": "integer", "minimum": 1, "x-formerly": ["sum"]}}}}' >"$work/schemas.json"
    "$program" type declare wallet "$work/schemas.json"
    "$program" type retire wallet Paid 1
    "$program" put wallet Spent account=a amount:=7 --attribute tenant=t-1
}
# Around the size from which SQLite keeps a value apart, and over several of its pages. The text does not compress.
scan() {
    local bytes
    for bytes in 600 900 6000; do "$program" put scans Scanned "image=$(head -c $bytes /dev/urandom | base64 -w 0)"; done
}
# A request and a reaction to it.
react() {
    "$program" boundary create requests
    cat >"$work/react.py" <<'PYTHON'
from dataclasses import dataclass
from tidemark_client import Client, Options, request_context

@dataclass
class Requested:
    transfer: str

@dataclass
class Debited:
    transfer: str

with Client(Options.from_environment()) as client, request_context(correlation_id="r-17", user="u-4", metadata={"channel": "app"}):
    written = client.save("requests", Requested("t-1"))
    with request_context(causation_id=f"requests:{written.position}"):
        client.save("requests", Debited("t-1"))
PYTHON
    (cd "$work" && "$scripts/../../clients/python/tasks" run react.py)
}
# An index that holds its events, and was created after the first of them.
hold_events() {
    "$program" boundary create accounts
    "$program" put accounts Opened account=a-1 --expect "none: account=a-1"
    "$program" index create accounts by_account --field account --hold-events --wait
    credit 5
}
credit() { # amount
    local seen
    seen=$("$program" read accounts --query account=a-1 --context)
    "$program" put accounts Credited account=a-1 "amount:=$1" --expect "$seen: account=a-1"
    "$program" put accounts Credited account=a-2 "amount:=$1"
}
# A type and its indexed field get new names, so the index gets a counterpart.
rename() {
    "$program" boundary create invoices
    "$program" type declare invoices - <<<'{"Billed": {"type": "object", "properties": {"order": {"type": "string"}}}}'
    "$program" boundary change invoices --schemas strict
    "$program" index create invoices by_order --field order --wait
    "$program" put invoices Billed order=o-1
    "$program" type declare invoices - <<<'{"Invoiced": {"type": "object", "x-formerly": ["Billed"], "properties":
        {"orderId": {"type": "string", "x-formerly": ["order"]}}}}'
    "$program" put invoices Invoiced orderId=o-2
}
# An ordered group with three parcels of two events each. Those of p-1 are settled, and the first of p-2 is parked.
deliver() {
    local parcel event_type
    "$program" boundary create parcels
    "$program" group create parcels couriers --all --ordered-by parcel --max-attempts 1
    for event_type in Packed Sent; do "$program" put parcels "$event_type" parcel=p-1; done
    "$program" consume parcels --group couriers --limit 2
    "$program" put parcels Packed parcel=p-2
    "$program" consume parcels --group couriers --limit 1 --exec 'echo "no such street" >&2; exit 1' 2>/dev/null || true
    "$program" put parcels Packed parcel=p-3
    for parcel in p-2 p-3; do "$program" put parcels Sent "parcel=$parcel"; done
}
# A node begins to compress once it has table files. The second scrub rewrites those of the first.
compress() {
    "$program" cluster scrub --full --wait
    "$program" cluster scrub --full --wait
}
# Looks for the number with which each frame of zstd begins.
has_compressed_tables() { LC_ALL=C grep -rqaP --include='*.sst' '\x28\xb5\x2f\xfd' "$work/data"; }
print() { # a command line whose output later programs must repeat
    local printed
    printed=$("$program" "$@" | paste -sd,)
    printf '%s"%s":[%s]' "$comma" "$*" "$printed"
    comma=,
}
print_part() { # a filter of jq that drops what changes with time, and a command line
    local printed
    printed=$("$program" "${@:2}" | jq -c "$1" | paste -sd,)
    printf '%s"%s":[%s]' "$comma" "${*:2}" "$printed"
    comma=,
}

for engine in sqlite rocksdb; do
    rm -rf "$work/data"
    unset TIDEMARK_TOKEN_FILE
    start "$engine"
    "$program" boundary create orders --description "of \"all\" shops" --idempotency-retention 1h >/dev/null
    "$program" boundary create wide --time-bucket-ms 1000 >/dev/null
    "$program" boundary create empty >/dev/null
    comma='{'
    print boundary list --json >"$out/$engine.json"
    events Placed 120 | append orders first
    events Sent 30 ',"metadata":{"by":"fixture"}' | append wide first
    if can group; then
        "$program" index create --boundary orders --field total:numeric --wait by_total >/dev/null
        "$program" group create --boundary orders --all --max-attempts 1 billing >/dev/null
        "$program" group create --boundary orders --all --ordered-by shop --query "shop=s-1" shipping >/dev/null
        "$program" consume --boundary orders --group billing --limit 7 >/dev/null
        "$program" consume --boundary orders --group billing --limit 3 --exec 'echo "no such customer" >&2; exit 1' >/dev/null 2>&1 || true
        "$program" consume --boundary orders --group shipping --limit 2 --exec 'exit 1' >/dev/null 2>&1 || true
        "$program" subscribe --boundary orders --name mirror --resume --all --limit 11 >/dev/null
    fi
    if can schedule; then
        # In 50 years.
        events Reminded 3 ',"delay_ms":1577880000000' | append orders later
        events Cancelled 2 ',"delay_ms":1577880000000,"fire_if":["none: order=o-1 and @type=Paid"]' | append orders perhaps
    fi
    if can group; then
        "$program" boundary create gone >/dev/null
        events Gone 400 | append gone first
    fi
    if can user; then
        export TIDEMARK_TOKEN_FILE=$work/data/admin.token
        "$program" boundary create carts
        "$program" boundary quota carts --events-per-second 1000
        "$program" index create carts by_city --field customer.address.city:text --wait
        "$program" index create carts by_item --field items.sku --field items.count:number --where @type=Filled --wait
        fill_cart c-1
        "$program" role create readers --grant 'READ:cart*'
        "$program" user create operator --role admin --password <<<"the fixture's password"
        "$program" user create shop --role readers --grant APPEND:carts --identity certificate:shop
        "$program" user create kiosk --role readers
        for user in shop kiosk; do "$program" token create "$user" --expires never >"$out/$engine-$user.token"; done
        "$program" access enforce --yes
    fi >/dev/null
    if can type declare; then
        declare_schemas
        "$program" boundary create scans
        scan
    fi >/dev/null
    if holds_events; then
        hold_events
        rename
    fi >/dev/null
    if [ "$engine" = rocksdb ] && compresses; then compress; fi >/dev/null
    end TERM

    start "$engine"
    events Paid 25 | append orders second
    credentials=()
    if can user; then
        fill_cart c-2
        "$program" token revoke "$(cut -d_ -f2 "$out/$engine-kiosk.token")" >/dev/null
        credentials=(--with-credentials)
    fi
    if can import-orisun; then
        retain
        erase "$engine"
        trace
        import_orisun
    fi >/dev/null
    if can type declare; then
        scan
        react
        [ "$engine" != sqlite ] || "$scripts/client-fixtures.py" "$program" "$out/clients"
    fi >/dev/null
    if holds_events; then
        credit 7
        "$program" put invoices Invoiced orderId=o-1
        deliver
    fi >/dev/null
    if [ "$engine" = sqlite ] && can backup; then
        "$program" backup "${credentials[@]}" --to "$out/backup.tidemark" >/dev/null
        "$program" export --boundary orders --to "$out/export.ndjson.gz" >/dev/null
    fi
    {
        print read --boundary orders
        print read --boundary wide
        print read --boundary empty
        if can group; then
            print index list --boundary orders --json
            print group parked --boundary orders billing --json
        fi
        if can schedule; then print schedule list --boundary orders --json; fi
        if can user; then
            print read carts
            print read carts --query customer.address.city=Oslo
            print index list carts --json
            for write in $("$program" read carts | jq -r .write_id); do print context carts "$write" --json; done
            print user list --json
            print role list --json
            print token list shop --json
        fi
        if can import-orisun; then
            for boundary in clicks jobs visits people traced legacy; do print read "$boundary"; done
            for boundary in clicks jobs; do print boundary show "$boundary" --json; done
            for write in $("$program" read people | jq -r .write_id); do print context people "$write" --json; done
            print read legacy --since 2024-01-01T00:00:09Z
        fi
        if can type declare; then
            for boundary in wallet scans requests; do print read "$boundary"; done
            print type show wallet Spent --json
            print read requests --query _correlation_id=r-17
            print context requests "$("$program" read requests --limit 1 | jq -r .position)" --chain --json
        fi
        if holds_events; then
            for boundary in accounts invoices parcels; do print read "$boundary"; done
            for boundary in accounts invoices; do print index list "$boundary" --json; done
            print read accounts --query account=a-1
            print type schemas invoices --json
            for query in order=o-1 orderId=o-1; do print read invoices --query "$query"; done
            print_part 'del(.consumers, .delivered, .redelivered, .oldest_unsettled_ms)' group show parcels couriers --json
            print group parked parcels couriers --json
        fi
        echo '}'
    } >>"$out/$engine.json"
    if has_metrics; then curl -sf "http://$metrics/metrics" | grep '^# TYPE' | sort >"$out/metrics.txt"; fi
    if can group; then "$program" boundary delete gone --confirm gone --wait 0 >/dev/null; fi
    end KILL
    if [ "$engine" = rocksdb ] && compresses && ! has_compressed_tables; then
        echo "RocksDB has no compressed table" >&2
        exit 1
    fi
    tar -C "$work" --sort=name --owner=0 --group=0 --numeric-owner -cz -f "$out/$engine.tar.gz" data
done
ls -l "$out" >&2
