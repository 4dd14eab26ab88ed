// Tests when output goes through a pager, and which pager is used.
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import tty from 'node:tty';
import { afterEach, expect, it } from 'vitest';
import { printWithPager, resolvePagerCommand } from '../../../../src/commands/process/pager.ts';
import { stubModule } from '../../../support/stub-module.ts';

let restore = (): void => undefined;
afterEach(() => restore());
const chosen = (env: NodeJS.ProcessEnv, wanted = true, terminal = true): string | undefined => {
  restore = stubModule(tty, { isatty: () => terminal });
  try {
    return resolvePagerCommand({ env, wanted });
  } finally {
    restore();
  }
};

it.each([
  [{}, 'less'],
  [{ PAGER: 'more -s' }, 'more -s'],
  [{ PAGER: '' }, undefined],
  [{ PAGER: ' cat ' }, undefined],
  [{ TERM: 'dumb' }, undefined],
])('the environment %j selects the pager %s', (env, pager) => {
  expect(chosen(env)).toBe(pager);
});

it('no pager is used for a pipe or when paging is disabled', () => {
  expect([chosen({}, false), chosen({}, true, false)]).toEqual([undefined, undefined]);
});

it('printWithPager pipes text longer than the screen to the pager, with LESS=FRSX', () => {
  const dir = mkdtempSync(join(tmpdir(), 'tsetcd-pager-'));
  const file = join(dir, 'out');
  try {
    const env = { PATH: process.env['PATH'] };
    const long = 'line\n'.repeat((process.stdout.rows ?? 24) + 1);
    printWithPager(long, `cat > ${file}; echo "$LESS" >> ${file}`, env);
    expect(readFileSync(file, 'utf8')).toBe(`${long}FRSX\n`);
  } finally {
    rmSync(dir, { recursive: true });
  }
});
