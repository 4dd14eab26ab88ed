// Builds the Debian package: the program under all its names, and a systemd service with its own user and directories.
import { gzipSync } from 'node:zlib';
import { ar, tarGz } from './archives.mjs';

/**
 * Like Debian's etcd-server, the package starts a single member on localhost. If the machine already has etcd data, the
 * service is neither started nor enabled, since it would replace that etcd with an empty cluster on the same port.
 */
export const maintainerScripts = {
  postinst: `#!/bin/sh
set -e

# Prints the data directory of an etcd on this machine: a configured one, or one in the usual place.
find_etcd_data() {
  {
    sed -n -E 's/^[[:space:]]*(export +)?(ETCD_DATA_DIR=|data-dir: *)["'\\'']?([^"'\\''#]*[^"'\\''# ]).*/\\3/p' \\
      "$DPKG_ROOT/etc/default/etcd" "$DPKG_ROOT"/etc/etcd/*.conf "$DPKG_ROOT"/etc/etcd/*.y*ml 2>/dev/null || true
    for dir in "$DPKG_ROOT/var/lib/etcd" "$DPKG_ROOT"/var/lib/etcd/*; do echo "\${dir#"$DPKG_ROOT"}"; done
  } | while read -r dir; do
    if [ -d "$DPKG_ROOT$dir/member" ]; then echo "$dir"; break; fi
  done
}

if [ "$1" = configure ]; then
  getent passwd tsetcd >/dev/null || adduser --system --group --quiet --home /var/lib/tsetcd --no-create-home tsetcd
  [ -d "$DPKG_ROOT/var/lib/tsetcd" ] || install -d -o tsetcd -g tsetcd -m 0700 "$DPKG_ROOT/var/lib/tsetcd"
fi
etcd_data=
[ -d "$DPKG_ROOT/var/lib/tsetcd/data/member" ] || etcd_data=$(find_etcd_data)
if [ -n "$etcd_data" ]; then
  echo "tsetcd.service is not enabled or started by this installation: $etcd_data has the data of an etcd, and tsetcd would start without it." >&2
  echo 'To move the data, see "The Debian package" in /usr/share/doc/tsetcd/docs/runbooks/move-from-etcd.md.' >&2
elif command -v deb-systemd-helper >/dev/null; then
  deb-systemd-helper unmask tsetcd.service >/dev/null || true
  if deb-systemd-helper --quiet was-enabled tsetcd.service; then
    deb-systemd-helper enable tsetcd.service >/dev/null || true
  else
    deb-systemd-helper update-state tsetcd.service >/dev/null || true
  fi
fi
if [ -d "$DPKG_ROOT/run/systemd/system" ]; then
  systemctl --system daemon-reload >/dev/null || true
  # try-restart affects only a service that is running already.
  if [ -n "$etcd_data" ]; then action=try-restart; elif [ -n "$2" ]; then action=restart; else action=start; fi
  deb-systemd-invoke $action tsetcd.service >/dev/null || true
fi
`,
  prerm: `#!/bin/sh
set -e
if [ "$1" = remove ] && [ -d /run/systemd/system ]; then deb-systemd-invoke stop tsetcd.service >/dev/null || true; fi
`,
  // Removing the package never deletes the cluster's data, nor the system user that owns it.
  postrm: `#!/bin/sh
set -e
if [ "$1" = remove ] && [ -d /run/systemd/system ]; then systemctl --system daemon-reload >/dev/null || true; fi
if [ "$1" = purge ]; then
  if command -v deb-systemd-helper >/dev/null; then deb-systemd-helper purge tsetcd.service >/dev/null || true; fi
  if [ -d /var/lib/tsetcd ] && ! rmdir /var/lib/tsetcd 2>/dev/null; then
    echo 'The data in /var/lib/tsetcd stays; remove it yourself when nobody needs it.' >&2
  elif getent passwd tsetcd >/dev/null && command -v deluser >/dev/null; then
    deluser --system --quiet tsetcd || true
  fi
fi
`,
};

const architectures = { x64: 'amd64', arm64: 'arm64' };

/** The field needs an address, and the project has none. Nobody can register this domain (RFC 2606). */
const maintainer = 'The tsetcd project <tsetcd@tsetcd.invalid>';

const lintianOverrides = `# The program contains Node's official binary, which is linked statically with its libraries.
tsetcd: embedded-library * [usr/bin/tsetcd]
`;

/** Debian requires a changelog in its own format. */
const formatChangelog = (version, seconds) => `tsetcd (${version}) unstable; urgency=medium

  * See /usr/share/doc/tsetcd/CHANGELOG.md.

 -- ${maintainer}  ${new Date(seconds * 1000).toUTCString().replace('GMT', '+0000')}
`;

/** Debian requires a reference to its own copy of the Apache License, in place of the terms. All notices stay. */
const formatCopyright = (licences) =>
  licences.replaceAll(
    // The terms have 9,000 to 12,000 characters, by indentation. The bound keeps a partial copy from matching others.
    /TERMS AND CONDITIONS FOR USE, REPRODUCTION, AND DISTRIBUTION.{8000,13000}?additional liability\.(\s+END OF TERMS AND CONDITIONS)?/gs,
    'The terms are in /usr/share/common-licenses/Apache-2.0.',
  );

/** Compresses a file, or makes a link point to its compressed target. */
const compress = ({ path, content, link }) =>
  link === undefined
    ? { path: `${path}.gz`, content: gzipSync(content, { level: 9 }) }
    : { path: `${path}.gz`, link: `${link}.gz` };

/** @param {import('./archives.mjs').Entry[]} files below \`usr/\` as in the tarball @returns its file name and content */
export function debianPackage({ version, arch, files, configuration, licences, seconds }) {
  const etcd = ['etcd-server', 'etcd-client'].join(', ');
  const data = [
    ...files
      // Debian has its own standard paths for these two files.
      .filter((f) => !/^share\/doc\/tsetcd\/(etcd\.conf\.yml|LICENSES\.txt)$/.test(f.path))
      .map((f) => ({ ...f, path: `usr/${f.path}`.replace('zsh/site-functions', 'zsh/vendor-completions') }))
      .map((f) => (f.path.endsWith('.1') ? compress(f) : f)),
    { path: 'etc/tsetcd/etcd.conf.yml', content: configuration },
    { path: 'usr/share/doc/tsetcd/copyright', content: formatCopyright(licences) },
    compress({ path: 'usr/share/doc/tsetcd/changelog', content: formatChangelog(version, seconds) }),
    { path: 'usr/share/lintian/overrides/tsetcd', content: lintianOverrides },
  ];
  const control = `Package: tsetcd
Version: ${version}
Architecture: ${architectures[arch]}
Maintainer: ${maintainer}
Installed-Size: ${Math.ceil(data.reduce((sum, f) => sum + Buffer.byteLength(f.content ?? ''), 0) / 1024)}
Depends: adduser, libc6 (>= 2.28), libgcc-s1, libstdc++6 (>= 5.2)
Pre-Depends: init-system-helpers (>= 1.54~)
Provides: ${etcd}
Conflicts: ${etcd}
Replaces: ${etcd}
Section: net
Priority: optional
Description: etcd 3.7 in TypeScript: server, control tool and offline tool
 A key-value store that keeps a cluster's state, with the API, command lines and
 log format of etcd. One program, also under the names etcd, etcdctl and
 etcdutl.
`;
  const entry = ([path, content]) => ({ path: `./${path}`, content, mode: 0o755 });
  const about = [
    { path: './control', content: control },
    { path: './conffiles', content: '/etc/tsetcd/etcd.conf.yml\n' },
    ...Object.entries(maintainerScripts).map(entry),
  ];
  return {
    name: `tsetcd_${version}_${architectures[arch]}.deb`,
    content: ar(
      [
        { name: 'debian-binary', content: Buffer.from('2.0\n') },
        { name: 'control.tar.gz', content: tarGz(about, seconds) },
        {
          name: 'data.tar.gz',
          content: tarGz(
            data.map((f) => ({ ...f, path: `./${f.path}` })),
            seconds,
          ),
        },
      ],
      seconds,
    ),
  };
}
