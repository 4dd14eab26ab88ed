import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { atFileEnd } from './teardown.ts';

/** A folder for tests. With TSETCD_KEEP it stays, otherwise the end of the test file removes it. */
export function scratch(): { readonly dir: string; remove(): void } {
  const dir = mkdtempSync(join(tmpdir(), 'tsetcd-test-'));
  const remove = (): void => rmSync(dir, { recursive: true, force: true });
  return {
    dir,
    remove: atFileEnd(process.env['TSETCD_KEEP'] === undefined ? remove : () => console.log(`kept ${dir}`)),
  };
}
