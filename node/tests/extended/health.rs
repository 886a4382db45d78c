//! The probes and `tidemark health`, on secured nodes.

use crate::support::shell::Shell;

/// It listens on all addresses, so it runs in a network of its own.
const SCRIPT: &str = r#"
ip link set lo up
tidemark cert db.invalid 127.0.0.1
cd certificates
export TIDEMARK_LISTEN=0.0.0.0:7400 TIDEMARK_TLS_CERTIFICATE=db.invalid.pem TIDEMARK_TLS_KEY=db.invalid.key
members="--initial-members 1=127.0.0.1:7501,2=127.0.0.1:7502"
first() { exec tidemark server $members --node-id 1 --data-dir n1 --metrics-listen 0.0.0.0:7409 "$@"; }
get() { curl -sk --noproxy '*' -o body -w '%{http_code}' "https://127.0.0.1:$1"; }
await() { until [ "$(get "$1")" = "$2" ]; do sleep 0.1; done; }
unhealthy() { why=$1; shift; code=0; tidemark health "$@" 2>said || code=$?; [ $code = 1 ]; grep "$why" said; }

unhealthy 'cannot ask the node at 127.0.0.1:7400'
first & one=$!
tidemark server $members --node-id 2 --data-dir n2 --listen 127.0.0.1:7402 >log 2>&1 & two=$!
until grep -q 'recovered; serving' log; do sleep 0.1; done
await 7409/readyz 200
await '7409/readyz?quorum' 200
await 7409/metrics 401
await 7400/healthz 200
tidemark health --timeout 50
unhealthy 'not the one in tls.certificate' --tls-certificate 127.0.0.1.pem --timeout 50
kill -STOP $one
unhealthy 'has not responded within 1 s' --timeout 1
kill -KILL $one $two; wait

# A node that may still hear from a leader is alive, but not ready.
first --raft-election-max-ms 600000 &
await 7409/livez 200
[ "$(get 7409/readyz)" = 503 ]
grep recovering body
unhealthy 'is recovering' --timeout 50
kill -KILL $!; wait

first --raft-election-max-ms 1100 &
await 7409/readyz 200
[ "$(get '7409/readyz?quorum')" = 503 ]
grep 'no leader with a quorum' body
await 7400/healthz 200
tidemark health --json --timeout 50 | grep '"ready":true'
"#;

#[tokio::test]
async fn probes_need_no_token_and_a_node_without_a_quorum_is_ready() {
    let shell = Shell::new();
    let isolated = "unshare --map-root-user --net --pid --fork --kill-child";
    if !shell.run(&format!("{isolated} true")).await.0 {
        return crate::skip::skip("it needs namespaces");
    }
    std::fs::write(shell.dir.path().join("script"), SCRIPT).unwrap();
    shell.ok(&format!("{isolated} timeout 120 sh -ex script")).await;
}
