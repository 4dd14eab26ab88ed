import { closeSync, openSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { readYamlExport } from '../../../../src/bulk/formats/exported-yaml.ts';
import { CliFixture } from '../../../support/command-line.ts';
import { scratch } from '../../../support/member.ts';

it('an export with a comment on top is still read record by record, and so has no limit on its size', async () => {
  const cli = await CliFixture.open();
  await cli.put({ 'app/a': '1', 'app/b': '2' });
  const file = join(scratch().dir, 'app.yaml');
  writeFileSync(file, `# Before the upgrade\n\n${(await cli.run(['export', 'app/', '--format=yaml'])).stdout}`);
  const fd = openSync(file, 'r');
  expect(await readYamlExport(fd, file).finally(() => closeSync(fd))).toBeDefined();
  await cli.ok(['del', 'app/', '--prefix']);
  expect(await cli.run(['import', file])).toMatchObject({ code: 0 });
  expect(await cli.pairs('app/')).toEqual({ 'app/a': '1', 'app/b': '2' });
});
