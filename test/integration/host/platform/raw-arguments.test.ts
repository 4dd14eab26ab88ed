// Tests that arguments that are not valid UTF-8 keep their bytes, which `process.argv` would lose.
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { build } from 'esbuild';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { expect, it } from 'vitest';
import { readRawArguments } from '../../../../src/host/platform/raw-arguments.ts';

it('readRawArguments returns valid UTF-8 arguments unchanged', () => {
  const argv = ['put', 'käse', 'v'];
  expect(readRawArguments(argv)).toBe(argv);
});

it.skipIf(process.platform !== 'linux')('readRawArguments preserves bytes that are not valid UTF-8', async () => {
  const dir = mkdtempSync(join(tmpdir(), 'tsetcd-arguments-'));
  try {
    const outfile = join(dir, 'print.mjs');
    await build({
      stdin: {
        contents: `import { readRawArguments } from './raw-arguments.ts';
import { argumentToBytes } from '../../base/text/quote.ts';
console.log(readRawArguments(process.argv.slice(2)).map((a) => Buffer.from(argumentToBytes(a)).toString('hex')).join(' '));`,
        resolveDir: join(import.meta.dirname, '../../../../src/host/platform'),
      },
      outfile,
      bundle: true,
      platform: 'node',
      format: 'esm',
      logLevel: 'error',
    });
    // Use a shell, since it passes arbitrary bytes unchanged.
    const line = `exec "$0" "$1" put "$(printf 'a\\377b')" '' "$(printf '\\303\\244')"`;
    const printed = execFileSync('sh', ['-c', line, process.execPath, outfile], { encoding: 'utf8', timeout: 30_000 });
    expect(printed.trimEnd().split(' ')).toEqual(
      ['put', 'a', '', 'ä'].map((t, i) => (i === 1 ? '61ff62' : Buffer.from(t).toString('hex'))),
    );
  } finally {
    rmSync(dir, { recursive: true, force: true });
  }
});
