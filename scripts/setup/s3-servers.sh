#!/usr/bin/env bash
# Installs SeaweedFS and rclone from conda-forge, and prints their directory.
set -euo pipefail
# This release of rclone ignores the conditions of puts, so it is the server that the archive must refuse.
seaweedfs=4.18 rclone=1.73.3
exec "$(dirname "$0")/conda-packages.sh" "seaweedfs-$seaweedfs-rclone-$rclone" "seaweedfs=$seaweedfs" "rclone=$rclone"
