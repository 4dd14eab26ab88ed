// Tests that commands respond to large or unusual input with a result or an error message, never a stack trace.
import { beforeAll, expect, it, vi } from 'vitest';
import * as rangeParts from '../../../src/commands/kv/range-parts.ts';
import { CliFixture } from '../../support/command-line.ts';
import { command } from '../../support/member.ts';
import { Workspace } from '../../support/sidecar/workspace.ts';

let cli: CliFixture;
beforeAll(async () => void (cli = await CliFixture.open()));
const openWorkspace = (): Workspace => new Workspace(cli.member.endpoints.join());

it('`du` lists 150,000 prefixes', async () => {
  const kvs = Array.from({ length: 150_000 }, (_, i) => ({ key: Buffer.from(`${i}/x`), value: '' }));
  vi.spyOn(rangeParts, 'readRangesInParts').mockReturnValueOnce([{ kvs }] as never);
  expect(await cli.ok(['du', '--now'])).toContain('150000  total');
});

it.each(['simple', 'json'])('`tree -w %s` shows a key with 20,000 slashes', async (format) => {
  await cli.put({ [`${'d/'.repeat(20_000)}leaf`]: '' });
  expect(await cli.ok(['tree', '-w', format])).toContain('d/leaf');
});

it.skipIf(process.platform === 'win32').each([
  ['put k <.', 128],
  ['txn <.', 3],
  ['watch -i <.', 3],
  ['render a/ --template-file .', 6],
])('`%s` reports the directory with status %i', async (line, status) => {
  const job = openWorkspace().start('sh', '-c', `"$@" ${line}`, 'sh', ...command);
  expect(await job.exit).toBe(status);
  expect(job.output()).toMatch(/^Error: .*\n$/);
});

it.each(['--count=1', '--for=1s', '--times'])('`watch -i` refuses %s instead of ignoring it', async (flag) => {
  expect(await cli.run(['watch', '-i', flag])).toMatchObject({
    code: 128,
    stderr: expect.stringContaining('--interactive'),
  });
});

it('`watch -w json` prints the empty response after a progress notification, as etcdctl does', async () => {
  const revision = await cli.put({ a: '3' });
  const job = openWorkspace().tsetcd('watch -i -w json');
  job.child.stdin.write(`watch a --rev=${revision}\n`);
  await job.waitForOutput('"Events"');
  job.child.stdin.write('progress\n');
  await job.waitForOutput(`progress notify: ${revision}\n{"Header"`);
  await job.stop();
});

it('`server` explains a configuration file that has environment variables', async () => {
  const work = openWorkspace();
  work.write('etcd.conf', '#[Member]\nETCD_NAME="a"\nETCD_DATA_DIR="data"\n');
  const job = work.tsetcd('server --config-file etcd.conf');
  expect(await job.exit).toBe(1);
  expect(job.output()).toContain('EnvironmentFile=');
});
