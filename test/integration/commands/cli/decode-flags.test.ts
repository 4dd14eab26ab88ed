// Tests decoding values with --proto-file and --proto-path.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { CliFixture } from '../../../support/command-line.ts';
import { scratch } from '../../../support/scratch.ts';

it('--proto-file is found in --proto-path, and a float is shown with its shortest digits', async () => {
  const { dir } = scratch();
  writeFileSync(join(dir, 'a.proto'), 'message A { float ratio = 1; }');
  const cli = await CliFixture.open();
  await cli.member.client.put('k', Buffer.from('0dcdcccc3d', 'hex'));
  expect(await cli.ok(['get', 'k', '--proto-path', dir, '--proto-file=a.proto'])).toBe('k\nratio: 0.1\n');
});
