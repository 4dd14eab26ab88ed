// Fetches the pinned Node binaries once, and checks them each time.
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { integrity, version } from './node-version.mjs';

/** The binary and the licence of an architecture. */
export function nodeFor(arch, cache) {
  const name = `node-linux-${arch}`;
  const file = join(cache, `${name}-${version}.tgz`);
  if (!existsSync(file)) {
    mkdirSync(cache, { recursive: true });
    const place = mkdtempSync(join(cache, 'fetch-'));
    try {
      // From a folder without a project, whose settings could ask for another architecture's refusal.
      execFileSync('npm', ['pack', '--silent', `${name}@${version}`], {
        cwd: place,
        stdio: ['ignore', 'ignore', 'inherit'],
      });
      renameSync(join(place, `${name}-${version}.tgz`), file);
    } finally {
      rmSync(place, { recursive: true, force: true });
    }
  }
  const [kind, wanted] = integrity[arch].split(/-(.*)/s);
  if (createHash(kind).update(readFileSync(file)).digest('base64') !== wanted) {
    rmSync(file);
    throw new Error(`${file} was not what it should be, and is removed`);
  }
  const part = (path) => execFileSync('tar', ['-xzOf', file, `package/${path}`], { maxBuffer: 2 ** 30 });
  return { binary: part('bin/node'), licence: part('LICENSE').toString() };
}
