#!/usr/bin/env bash
# Writes all packages of a built server and of the clients, with SHA256SUMS: `packages.sh PROGRAM DIRECTORY`.
# The image needs root. Its base is $RUNTIME, or else a minimal Debian from this machine's package sources.
set -euo pipefail
[[ $# = 2 && -f $1 && -x $1 ]] || { echo "usage: scripts/release/packages.sh PROGRAM DIRECTORY" >&2; exit 2; }
program=$(realpath "$1") packages=$(realpath -m "$2")
cd "$(dirname "$0")/../.."
umask 022
work=$(mktemp -d)
trap 'rm -rf --one-file-system "$work"' EXIT

version=$("$program" --version | cut -d ' ' -f 2)
name=tidemark-$version-linux-$(uname -m)
files=$work/$name out=$work/packages
maintainer=${MAINTAINER:-"The Tidemark contributors <tidemark@maintainers.invalid>"}
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || date +%s)}
export SOURCE_DATE_EPOCH

skip() {
    echo "SKIPPED $1" >&2
    [ "${CI:-}" != true ]
}

archive() { tar -C "$work" --sort=name --owner=0 --group=0 --mtime="@$SOURCE_DATE_EPOCH" -czf "$out/$1.tar.gz" "$1"; }

gather() {
    local shell unit
    mkdir -p "$out" "$files"/{completions,systemd} "$files-debug"
    objcopy --only-keep-debug "$program" "$files-debug/tidemark.debug"
    # The names of functions stay, for backtraces and profiles.
    objcopy --strip-debug --add-gnu-debuglink="$files-debug/tidemark.debug" "$program" "$files/tidemark"
    for shell in bash fish zsh; do "$program" completions $shell >"$files/completions/tidemark.$shell"; done
    for unit in tidemark{,-backup}.service; do cat deploy/systemd/{"$unit",sandbox.conf} >"$files/systemd/$unit"; done
    cp deploy/systemd/*.timer "$files/systemd"
    scripts/release/copy-manual.py "$work/manual"
    cp -r deploy/{tidemark.toml,backup.env,kubernetes} LICENSE-* "$work"/manual/* "$files"
    scripts/release/third-party-licences.py >"$files/LICENSE-THIRD-PARTY"
    chmod -R u=rwX,go=rX "$files"
}

debian() {
    local root=$work/debian glibc
    local share=$root/usr/share
    install -D -t "$root/usr/bin" "$files/tidemark"
    install -Dm 644 -t "$root/usr/lib/systemd/system" "$files"/systemd/*
    install -Dm 644 -t "$root/etc/tidemark" "$files"/{tidemark.toml,backup.env}
    install -Dm 644 "$files/completions/tidemark.bash" "$share/bash-completion/completions/tidemark"
    install -Dm 644 "$files/completions/tidemark.fish" "$share/fish/vendor_completions.d/tidemark.fish"
    install -Dm 644 "$files/completions/tidemark.zsh" "$share/zsh/vendor-completions/_tidemark"
    install -Dm 644 deploy/debian/lintian-overrides "$share/lintian/overrides/tidemark"
    install -Dm 644 -t "$share/doc/tidemark" deploy/debian/copyright "$files"/LICENSE-{MIT,THIRD-PARTY}
    cp -r "$work"/manual/* "$share/doc/tidemark"
    gzip -9n <CHANGELOG.md >"$share/doc/tidemark/changelog.gz"
    printf 'tidemark (%s-1) unstable; urgency=medium\n\n  * See changelog.gz.\n\n -- %s  %s\n' \
        "$version" "$maintainer" "$(date -uRd "@$SOURCE_DATE_EPOCH")" | gzip -9n >"$share/doc/tidemark/changelog.Debian.gz"

    install -D -t "$root/DEBIAN" deploy/debian/{postinst,prerm,postrm}
    (cd "$root" && printf '/%s\n' etc/tidemark/* >DEBIAN/conffiles && find usr -type f -exec md5sum {} + | sort -k 2 >DEBIAN/md5sums)
    glibc=$(objdump -T "$program" | grep -oP 'GLIBC_\K[0-9.]+' | sort -V | tail -n 1)
    cat >"$root/DEBIAN/control" <<CONTROL
Package: tidemark
Version: $version-1
Architecture: $(dpkg --print-architecture)
Maintainer: $maintainer
Installed-Size: $(du -sk --apparent-size "$root" | cut -f 1)
Depends: libc6 (>= $glibc), libgcc-s1, adduser, ca-certificates
Section: database
Priority: optional
Description: event store that is replicated with Raft
 Tidemark is a database for event sourcing. An append commits only if the
 events that it was based on are still current. This package has the server,
 the command line and systemd units.
CONTROL
    dpkg-deb --root-owner-group -Zxz -z3 --build "$root" "$out" >/dev/null
}

image() {
    local buildah=(buildah --root "$work/images" --runroot "$work/run" --storage-driver vfs) container
    scripts/system-packages.sh image
    if [ -z "${RUNTIME:-}" ]; then
        scripts/setup/minimal-debian.sh "$work/base" ca-certificates
        # These describe this machine, and a mirror's address may hold credentials.
        rm -rf "$work"/base/etc/{hostname,resolv.conf,apt/sources.list,apt/sources.list.d/*}
        container=$("${buildah[@]}" from scratch)
        "${buildah[@]}" add --quiet "$container" "$work/base" /
        "${buildah[@]}" config --env PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin "$container"
        "${buildah[@]}" commit --quiet "$container" localhost/base
    fi
    # This folder stands in for the stage that compiles.
    install -D -t "$work/build/out" "$files/tidemark"
    "${buildah[@]}" bud --quiet --isolation chroot --format docker --build-context "build=$work/build" \
        --build-arg "RUNTIME=${RUNTIME:-localhost/base}" --tag tidemark --file Dockerfile "$work/build"
    "${buildah[@]}" push --quiet tidemark "docker-archive:$out/$name-image.tar:tidemark:$version"
}

clients() {
    scripts/system-packages.sh clients
    scripts/clients.sh build
    scripts/clients.sh package "$out"
    # Without a registry the client's crate cannot resolve the other one. check-packages.sh builds them together.
    cargo package --quiet --allow-dirty --no-verify --exclude-lockfile --no-metadata --target-dir "$work" -p tidemark-proto -p tidemark-client
    cp "$work"/package/*.crate "$out"
}

gather
archive "$name"
archive "$name-debug"
clients
scripts/release/kubernetes-manifest.sh >"$out/tidemark-$version-kubernetes.yaml"
scripts/release/package-server.py --licence "$files/LICENSE-THIRD-PARTY" "$files/tidemark" "$out" >/dev/null
if command -v dpkg-deb >/dev/null; then debian; else skip "the .deb needs dpkg-deb"; fi
if [ "$(id -u)" = 0 ]; then image >/dev/null; else skip "the image needs root"; fi
(cd "$out" && sha256sum -- * >../SHA256SUMS)
mkdir -p "$packages"
mv "$out"/* "$work/SHA256SUMS" "$packages"
ls -sh1 "$packages"
