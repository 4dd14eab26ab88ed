// Downloads a pinned npm package once, and verifies its checksum on every use.
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';

/** Extracts one file from the package. */
export function unpackPinned({ name, version, integrity }, cache, path) {
  const tarball = `${name.replace('@', '').replace('/', '-')}-${version}.tgz`;
  const file = join(cache, tarball);
  if (!existsSync(file)) {
    mkdirSync(cache, { recursive: true });
    const place = mkdtempSync(join(cache, 'fetch-'));
    try {
      // Run outside any project, whose npm settings might reject a package for another architecture.
      execFileSync('npm', ['pack', '--silent', `${name}@${version}`], {
        cwd: place,
        stdio: ['ignore', 'ignore', 'inherit'],
      });
      renameSync(join(place, tarball), file);
    } finally {
      rmSync(place, { recursive: true, force: true });
    }
  }
  const [kind, wanted] = integrity.split(/-(.*)/s);
  if (createHash(kind).update(readFileSync(file)).digest('base64') !== wanted) {
    rmSync(file);
    throw new Error(`${file} had a wrong checksum, and was removed; run the command again`);
  }
  return execFileSync('tar', ['-xzOf', file, `package/${path}`], { maxBuffer: 2 ** 30 });
}
