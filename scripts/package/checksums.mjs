import { createHash } from 'node:crypto';
import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

/** Writes SHA256SUMS for the other files in a directory, in the format of `sha256sum`, and returns its text. */
export function writeChecksums(dir) {
  const sha256 = (bytes) => createHash('sha256').update(bytes).digest('hex');
  const names = readdirSync(dir).filter((name) => name !== 'SHA256SUMS' && statSync(join(dir, name)).isFile());
  const text = names.map((name) => `${sha256(readFileSync(join(dir, name)))}  ${name}\n`).join('');
  writeFileSync(join(dir, 'SHA256SUMS'), text);
  return text;
}
