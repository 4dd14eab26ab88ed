// When a text goes through a pager, and through which.
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import tty from 'node:tty';
import { afterEach, expect, it } from 'vitest';
import { printWithPager, resolvePagerCommand } from '../../../../src/commands/process/pager.ts';
import { replace } from '../../../support/command-line.ts';

let restore = (): void => undefined;
afterEach(() => restore());
const chosen = (env: NodeJS.ProcessEnv, wanted = true, terminal = true): string | undefined => {
  restore = replace(tty, { isatty: () => terminal });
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
])('with %j it is %s', (env, pager) => {
  expect(chosen(env)).toBe(pager);
});

it('there is none for pipes, nor where none is wanted', () => {
  expect([chosen({}, false), chosen({}, true, false)]).toEqual([undefined, undefined]);
});

it('only what is longer than the screen goes through it', () => {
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
