#!/usr/bin/env bash
# Installs missing Debian or Ubuntu packages: `system-packages.sh [--missing] SET`. With `--missing` it only prints them.
#
#   base      a C compiler (SQLite)
#   rocksdb   also a C++ compiler and libclang (bindgen)
#   snappy    a static Snappy, which the prebuilt RocksDB needs
#   addresses `ip`, for tests that have a network namespace of their own
#   network   tools that give each node its own host and cut it off
#   links     `ip` and etcd, for the benchmark of bad links
#   disks     tools that give each node its own disk without root
#   http      curl, jq, OpenSSL and Python, which the examples for HTTP and the tests of TLS use
#   clients   Python with venv, and git, for the clients in other languages
#   postgres  PostgreSQL and pgbouncer, for the tests of the clients' projections
#   lint      Python with venv, and ShellCheck, for the checks of scripts
#   browser   Chromium, its driver and nginx, for the tests of the console
#   alerts    promtool, which tests the alerting rules
#   perf      perf, which counts the calls and context switches of a node
#   debian    mmdebstrap, which writes a minimal Debian into a folder
#   image     buildah, which builds the image without a Docker engine
#   packages  lintian, systemd-nspawn and pgrep, for the tests of the packages
#   kubernetes  kubectl, which renders the manifests
#   arm64     Debian's Rust, a C compiler for arm64 and qemu-user, for the check of that platform
#   peers     etcd, and what the other stores and their clients need to be installed
#
# Each check looks for a package in the way that the build will use it. Tests set SYSTEM_ROOT, a prefix of the searched
# directories. The set `base` is also checked on macOS, with bash 3.2.
set -euo pipefail

# A compiler without the headers of its library, as an image may have, compiles nothing.
compiles() { # compiler language header
    local dir status=0
    command -v "$1" >/dev/null || return 1
    dir=$(mktemp -d)
    printf '#include <%s>\nint main() { return 0; }\n' "$3" | "$1" -x "$2" -o "$dir/program" - >/dev/null 2>&1 || status=1
    rm -rf "$dir"
    return "$status"
}

# Searches for libclang as clang-sys 1.9 does for bindgen. Of the names that clang-sys accepts, these come with clang's
# own headers, which bindgen needs too. libclang-cpp is a different library.
has_libclang() {
    local root=${SYSTEM_ROOT:-} directories=() directory file
    if [ -n "${LIBCLANG_PATH:-}" ]; then
        [ -f "$LIBCLANG_PATH" ] && return 0
        directories=("$LIBCLANG_PATH")
    else
        if command -v llvm-config >/dev/null; then
            directories+=("$(llvm-config --prefix)/lib" "$(llvm-config --prefix)/lib64")
        fi
        IFS=: read -ra directory <<<"${LD_LIBRARY_PATH:-}:${LIBRARY_PATH:-}"
        directories+=("${directory[@]}")
        # Patterns, not paths: they are expanded here.
        directories+=("$root"/usr/local/llvm*/lib* "$root"/usr/local/lib*/*/* "$root"/usr/local/lib*/*
            "$root"/usr/local/lib* "$root"/usr/lib*/*/* "$root"/usr/lib*/* "$root"/usr/lib*)
    fi
    for directory in "${directories[@]}"; do
        [ -n "$directory" ] || continue
        for file in "$directory"/libclang.so "$directory"/libclang-*.so; do
            case "${file##*/}" in *-cpp.*) continue ;; esac
            [ -e "$file" ] && return 0
        done
    done
    return 1
}

only_print=no
if [ "${1:-}" = --missing ]; then only_print=yes; shift; fi
missing=()
compiles cc c stdio.h || missing+=(gcc libc6-dev)
make --version >/dev/null 2>&1 || missing+=(make)
if [ "${1:-base}" = rocksdb ]; then
    compiles c++ c++ string || missing+=(g++)
    has_libclang || missing+=(libclang-dev)
fi
if [ "${1:-base}" = snappy ]; then
    [ -f "$(cc -print-file-name=libsnappy.a 2>/dev/null)" ] || missing+=(libsnappy-dev)
fi
# Debian installs them outside the PATH of users.
PATH=$PATH:${SYSTEM_ROOT:-}/usr/sbin
if [ "${1:-base}" = network ] || [ "${1:-base}" = addresses ] || [ "${1:-base}" = links ]; then
    command -v ip >/dev/null || missing+=(iproute2)
fi
if [ "${1:-base}" = network ]; then
    command -v iptables >/dev/null || missing+=(iptables)
fi
if [ "${1:-base}" = disks ] && [ "$(id -u)" != 0 ]; then
    command -v fusermount3 >/dev/null || missing+=(fuse3)
fi
if [ "${1:-base}" = http ]; then
    for program in curl jq openssl python3; do command -v "$program" >/dev/null || missing+=("$program"); done
fi
if [ "${1:-base}" = clients ]; then
    python3 -c 'import ensurepip' 2>/dev/null || missing+=(python3-venv)
    command -v git >/dev/null || missing+=(git)
fi
if [ "${1:-base}" = postgres ]; then
    command -v pg_ctl >/dev/null || compgen -G '/usr/lib/postgresql/*/bin/pg_ctl' >/dev/null || missing+=(postgresql)
    command -v pgbouncer >/dev/null || [ -x /usr/sbin/pgbouncer ] || missing+=(pgbouncer)
fi
if [ "${1:-base}" = lint ]; then
    python3 -c 'import ensurepip' 2>/dev/null || missing+=(python3-venv)
    command -v shellcheck >/dev/null || missing+=(shellcheck)
fi
if [ "${1:-base}" = browser ]; then
    command -v chromedriver >/dev/null || missing+=(chromium chromium-driver fonts-dejavu-core)
    command -v nginx >/dev/null || missing+=(nginx-light)
fi
if [ "${1:-base}" = alerts ]; then
    command -v promtool >/dev/null || missing+=(prometheus)
fi
if [ "${1:-base}" = perf ]; then
    command -v perf >/dev/null || missing+=(linux-perf)
fi
if [ "${1:-base}" = debian ]; then
    command -v mmdebstrap >/dev/null || missing+=(mmdebstrap)
fi
if [ "${1:-base}" = image ]; then
    command -v buildah >/dev/null || missing+=(buildah)
fi
if [ "${1:-base}" = packages ]; then
    command -v lintian >/dev/null || missing+=(lintian)
    command -v systemd-nspawn >/dev/null || missing+=(systemd-container)
    command -v pgrep >/dev/null || missing+=(procps)
fi
if [ "${1:-base}" = arm64 ]; then
    [ "$(dpkg-query --show --showformat '${db:Status-Status}' rustc-web 2>/dev/null)" = installed ] || missing+=(rustc-web)
    compiles aarch64-linux-gnu-gcc c stdio.h || missing+=(gcc-aarch64-linux-gnu libc6-dev-arm64-cross)
    command -v qemu-aarch64 >/dev/null || missing+=(qemu-user)
fi
if [ "${1:-base}" = kubernetes ]; then
    command -v kubectl >/dev/null || missing+=(kubernetes-client)
fi
if [ "${1:-base}" = peers ] || [ "${1:-base}" = links ]; then
    command -v etcd >/dev/null || missing+=(etcd-server)
fi
if [ "${1:-base}" = peers ]; then
    [ -e /usr/include/google/protobuf/descriptor.proto ] || missing+=(libprotobuf-dev)
    python3 -c 'import ensurepip' 2>/dev/null || missing+=(python3-venv)
fi
if [ "$only_print" = yes ]; then
    # To bash 3.2, an empty array is unset.
    printf '%s\n' "${missing[*]:-}"
    exit 0
fi
[ ${#missing[@]} -eq 0 ] && exit 0
if [ "${1:-base}" = base ] && [ "$(uname -s)" = Darwin ]; then
    echo "a C compiler or make is missing: run xcode-select --install, then run this again" >&2
    exit 1
fi
if ! command -v apt-get >/dev/null; then
    echo "missing: ${missing[*]} (Debian names); install what your system calls them, then run this again" >&2
    exit 1
fi
if [ "$(id -u)" -ne 0 ]; then
    echo "missing system packages; run as root: apt-get install -y ${missing[*]}" >&2
    exit 1
fi
# Prometheus recommends exporters and their daemons.
[ "${1:-base}" != alerts ] || missing+=(--no-install-recommends)
apt-get update -qq
DEBIAN_FRONTEND=noninteractive apt-get install -y -qq "${missing[@]}" >&2
