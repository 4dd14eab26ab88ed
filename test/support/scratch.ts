import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { atFileEnd } from './teardown.ts';

/** Creates a temporary directory. It is removed at the end of the test file, unless TSETCD_KEEP is set. */
export function scratch(): { readonly dir: string; remove(): void } {
  const dir = mkdtempSync(join(tmpdir(), 'tsetcd-test-'));
  const remove = (): void => rmSync(dir, { recursive: true, force: true });
  return {
    dir,
    remove: atFileEnd(process.env['TSETCD_KEEP'] === undefined ? remove : () => console.log(`kept ${dir}`)),
  };
}
