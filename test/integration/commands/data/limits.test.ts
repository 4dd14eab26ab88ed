// Tests the size and directory depth limits of `find` and `apply`.
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { parseByteSizeFlag } from '../../../../src/commands/data/find.ts';
import { badArgsError } from '../../../../src/commands/process/exit.ts';
import { CliFixture } from '../../../support/command-line.ts';
import { scratch } from '../../../support/member.ts';
import { exitsWith } from '../../../support/error-reason.ts';

const temp = scratch();

it.each([
  ['0', 0],
  ['12', 12],
  ['12b', 12],
  ['1k', 1000],
  ['100KB', 100_000],
  ['1.5M', 1_500_000],
  ['64Ki', 65_536],
  ['2MiB', 2_097_152],
])('parseByteSizeFlag parses %s as %d bytes', (text, bytes) => {
  expect(parseByteSizeFlag('larger', text)).toBe(bytes);
});

it.each(['', 'k', '1g', '-1', '1.', '.5k', '1 k', '1kk'])('parseByteSizeFlag rejects %j', (text) => {
  expect(() => parseByteSizeFlag('larger', text)).toThrow(
    badArgsError(`bad size for --larger: ${JSON.stringify(text)}; write 100k or 1.5M`),
  );
});

it('`apply` reads directories up to 32 levels deep and rejects deeper ones', async () => {
  const cli = await CliFixture.open();
  try {
    const folder = (deep: number): string => join(temp.dir, ...Array<string>(deep).fill('d'));
    mkdirSync(folder(33), { recursive: true });
    writeFileSync(join(folder(32), 'a.yaml'), 'k: v\n');
    expect(await cli.failure(['apply', '-f', temp.dir])).toEqual(
      exitsWith(6, 'directoryTooDeep', `${folder(33)}:`, ' 32 '),
    );
    expect(await cli.ok(['apply', '-f', folder(1)])).toBe('created 1\n');
  } finally {
    await cli.close();
  }
});
