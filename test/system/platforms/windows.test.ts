// Tests tsetcd on Node for Windows under Wine. Wine allows some file operations that Windows rejects, and
// `test/support/windows-disk.ts` covers those.
// @module-tag slow
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { hasWine, runUnderWine, windowsPath } from '../../../scripts/lib/wine.mjs';

const isRequired = process.env['TSETCD_REQUIRE_REFERENCE'] === '1' && process.arch === 'x64';

it.runIf(isRequired || hasWine())(
  'member restart, maintenance, backup and child processes work on Windows (Wine)',
  () => {
    const { status, output } = runUnderWine([windowsPath(join(import.meta.dirname, 'member-life.mjs'))]);
    expect(output.trim().split('\n')).toEqual([
      'ok write, kill, restart',
      'ok a second member is refused',
      'ok compact, defragment',
      'ok snapshot, restore',
      'ok back up, restore',
      'ok contexts',
      'ok pipes, editor',
      'ok a script under a lock',
      'ok three members',
    ]);
    expect(status).toBe(0);
  },
  900_000,
);
