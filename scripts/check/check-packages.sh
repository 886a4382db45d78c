#!/usr/bin/env bash
# Tests what packages.sh has written: `check-packages.sh DIRECTORY [CHECK…]`. Needs root. check-deployment.py runs the .deb.
set -euo pipefail
checks=(checksums archive symbols lintian image kubernetes languages crates)
[[ -d ${1:-} && $(id -u) = 0 ]] || { echo "usage, as root: $0 DIRECTORY [${checks[*]}]" >&2; exit 2; }
packages=$(realpath "$1") clone=$(realpath "$(dirname "$0")/../..")
shift
scripts=$clone/scripts
for set in addresses image packages; do "$scripts/system-packages.sh" $set; done
work=$(mktemp -d)
trap 'rm -rf --one-file-system "$work"' EXIT
cd "$work"
mkdir unpacked
tar -xf "$packages"/tidemark-*-linux-"$(uname -m)".tar.gz -C unpacked --strip-components 1

fail() {
    echo "FAILED: $1" >&2
    exit 1
}

# With its own loopback, mounts and processes, so that it reaches nothing and leaves nothing.
isolated() { unshare --net --pid --fork --kill-child --mount-proc sh -ec 'ip link set lo up; exec "$@"' - "$@"; }

check_checksums() {
    (cd "$packages" && sha256sum --check --quiet SHA256SUMS)
}

check_archive() {
    local glibc began
    glibc=$({ objdump -T unpacked/tidemark | grep -oP 'GLIBC_\K[0-9.]+' && echo 2.34; } | sort -V | tail -n 1)
    [ "$glibc" = 2.34 ] || fail "the program needs glibc $glibc"
    ! objdump -p unpacked/tidemark | grep NEEDED | grep -vE ' (libc|libm|libgcc_s|ld-linux.*)\.so' || fail "the program needs these libraries"
    "$scripts/setup/minimal-debian.sh" debian
    cp -r unpacked debian/opt
    began=$SECONDS
    isolated sh -ec 'mount -t proc proc debian/proc; env -i "$(command -v chroot)" --userspec=nobody debian /opt/unpacked/tidemark demo'
    echo "the demo took $((SECONDS - began)) s"
}

check_symbols() {
    local address
    tar -xf "$packages"/tidemark-*-debug.tar.gz --strip-components 1
    address=$(nm --demangle unpacked/tidemark | awk '$3 == "tidemark::main" { print $1 }')
    [ -n "$address" ] || fail "the program has lost the names of its functions"
    addr2line --inlines -e tidemark.debug "$address" | grep -E 'node/src/main.rs:[0-9]+' || fail "tidemark.debug has no line for main"
}

check_lintian() { lintian --allow-root --fail-on error "$packages"/*.deb; }

check_image() {
    local buildah=(buildah --root "$work/images" --runroot "$work/run" --storage-driver vfs) archives=("$packages"/*-image.tar) container
    container=$("${buildah[@]}" from --quiet "docker-archive:${archives[0]}")
    [ "$("${buildah[@]}" inspect --format '{{.Docker.Config.Healthcheck.Test}}' "$container")" = "[CMD tidemark health]" ] ||
        fail "the image has no health check"
    # shellcheck disable=SC2016 # For the inner shell.
    isolated "${buildah[@]}" run --isolation chroot "$container" timeout 120 sh -ec '
        [ "$(id -u):$(id -g)" = 10001:10001 ]
        tidemark demo
        if tidemark health; then exit 1; fi
        # Without authorities this node would not start. It exports nothing.
        tidemark server --traces-endpoint https://localhost:4317 --traces-sample-ratio 0 &
        until tidemark health; do kill -0 $!; sleep 1; done
        kill $!
        wait $!
        test -f /var/lib/tidemark/data/identity' </dev/null
}

check_kubernetes() {
    local manifest=("$packages"/*-kubernetes.yaml)
    for set in clients http; do "$scripts/system-packages.sh" $set; done
    python3 -m venv validator
    validator/bin/pip install --quiet kubernetes-validate==1.37.0
    for version in 1.28 1.37; do validator/bin/kubernetes-validate --strict --kubernetes-version $version "${manifest[0]}"; done
    validator/bin/python -c 'import json, sys, yaml; print(json.dumps(list(yaml.safe_load_all(sys.stdin))))' <"${manifest[0]}" >objects.json
    "$scripts/check/check-kubernetes.py" unpacked/tidemark objects.json
}

check_languages() { "$scripts/check/check-server-packages.py" --demo "$packages"; }

check_crates() {
    local crate
    for crate in client proto; do
        mkdir $crate
        tar -xf "$packages/tidemark-$crate"-*.crate -C $crate --strip-components 1
    done
    cargo build --quiet --manifest-path client/Cargo.toml --target-dir target --config "patch.crates-io.tidemark-proto.path='$work/proto'"
}

[ $# != 0 ] || set -- "${checks[@]}"
for check; do
    echo "--- $check"
    "check_$check"
done
