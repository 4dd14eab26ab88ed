// The release archive of the compiled executable. Like the other tarballs, it can be unpacked over /usr/local.
import { execFileSync } from 'node:child_process';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { manifest, readSourceDate, top } from '../lib/project.mjs';
import { tarGz } from './archives.mjs';

export const linkNames = ['etcd', 'etcdctl', 'etcdutl'];

const read = (path) => readFileSync(join(top, path), 'utf8');

/** Packs the executable `program`, which `bun` has compiled, into the directory `dir`. */
export function writeCompiledArchive({ program, bun, dir }) {
  const versions = JSON.parse(execFileSync(bun, ['-p', 'JSON.stringify(process.versions)'], { encoding: 'utf8' }));
  const notices = [
    read('LICENSE'),
    read('dist/LICENSES.txt'),
    read('scripts/package/notices/bun.txt').replace(/\{(\w+)\}/g, (_, name) => versions[name]),
    read('scripts/package/notices/LGPL-2.1.txt'),
  ];
  const files = [
    { path: 'bin/tsetcd', content: readFileSync(program), mode: 0o755 },
    ...linkNames.map((name) => ({ path: `bin/${name}`, link: 'tsetcd' })),
    { path: 'share/doc/tsetcd/LICENSES.txt', content: notices.join(`\n${'-'.repeat(80)}\n\n`) },
    { path: 'share/doc/tsetcd/sbom.cdx.json', content: formatSbom(versions) },
  ];
  const name = `tsetcd-${manifest.version}-compiled-linux-${process.arch}`;
  const entries = files.map((file) => ({ ...file, path: `${name}/${file.path}` }));
  mkdirSync(dir, { recursive: true });
  writeFileSync(join(dir, `${name}.tar.gz`), tarGz(entries, readSourceDate()));
}

/** The SBOM of the bundled packages, plus the runtime, its JavaScript engine and its TLS library. */
function formatSbom(versions) {
  const sbom = JSON.parse(read('dist/sbom.cdx.json'));
  for (const [name, expression] of Object.entries({ bun: 'MIT', webkit: 'LGPL-2.0-or-later', boringssl: 'Apache-2.0' }))
    sbom.components.push({
      type: name === 'bun' ? 'platform' : 'library',
      name,
      version: versions[name],
      purl: `pkg:generic/${name}@${versions[name]}`,
      licenses: [{ expression }],
    });
  return `${JSON.stringify(sbom, undefined, 2)}\n`;
}
