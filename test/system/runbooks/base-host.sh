#!/usr/bin/env bash
# Prints the directory of a minimal Debian with systemd and sshd. The first call installs it from this machine's Debian
# source, which needs root.
set -euo pipefail
packages=systemd,systemd-sysv,dbus,openssh-server,openssh-client,sudo,iproute2,nftables,perl,libstdc++6,libatomic1,curl
# shellcheck disable=SC1091
suite=$(. /etc/os-release && echo "$VERSION_CODENAME")
cache=$(cd "$(dirname "$0")/../../.." && pwd)/.cache/hosts
base=$cache/$suite-$(cksum <<<"$packages" | cut -d ' ' -f 1)
mkdir -p "$cache"
exec 9>"$cache/lock"
flock 9
if [ ! -d "$base" ]; then
  # shellcheck disable=SC2016
  find_source() { apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' "Codename: $suite" | sed -n 1p; }
  [ -n "$(find_source)" ] || apt-get update -qq >&2
  source=$(find_source)
  [ -n "$source" ] || { echo 'apt has no Debian source' >&2; exit 1; }
  rm -rf --one-file-system "$base.part"
  # debootstrap mounts /proc and /sys there, which must not outlast an interruption.
  unshare --mount debootstrap --variant=minbase --include=$packages "$suite" "$base.part" "$source" >&2
  rm -rf "$base.part"/var/{cache/apt,lib/apt/lists}
  mv "$base.part" "$base"
fi
echo "$base"
