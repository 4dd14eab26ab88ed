import { beforeAll, expect, it } from 'vitest';
import { CliFixture, runCli } from '../../../support/command-line.ts';
import { unreachableEndpoint } from '../../../support/unreachable-endpoint.ts';

let cli: CliFixture;
beforeAll(async () => {
  cli = await CliFixture.open();
  await cli.put({ a: '1', b: '2', c: '3' });
});

const transaction = (value: string) => `ver("b") > "0"\nvalue("a") = "${value}"\n\nput "x y" new\ndel a c\n\nget a\n\n`;

it('txn --dry-run lists the conditions and the branch that would run, and changes nothing', async () => {
  expect((await cli.ok(['txn', '--dry-run'], { stdin: transaction('1') })).split('\n').slice(2, -1)).toEqual([
    'conditions:',
    '  version("b") > "0": true',
    '  value("a") = "1": true',
    'success branch, which would run now:',
    '  put "x y" "new"',
    '  del all keys from "a" up to "c" (2 keys now)',
  ]);
  expect(await cli.pairs('')).toEqual({ a: '1', b: '2', c: '3' });
});

it('txn --dry-run -w json names the false condition, and keeps its earlier fields', async () => {
  expect(JSON.parse(await cli.ok(['txn', '--dry-run', '-w=json'], { stdin: transaction('other') }))).toMatchObject({
    dryRun: true,
    items: ['[a, c)'],
    conditions: [{ holds: true }, { holds: false }],
    branch: 'failure',
    operations: ['get a'],
  });
});

it('txn --dry-run succeeds without a cluster, and lists both branches', async () => {
  const words = ['txn', '--dry-run', `--endpoints=${unreachableEndpoint}`, '--command-timeout=100ms'];
  expect(await runCli(words, { stdin: transaction('1') })).toMatchObject({
    code: 0,
    stdout: expect.stringMatching(/unknown.*success branch:.*failure branch:/s),
    stderr: expect.stringContaining('could not be evaluated'),
  });
});

const duplicateKeyWarning =
  'Warning: the cluster would reject this transaction: etcdserver: duplicate key given in txn request\n';

it.for([
  ['two puts of one key', '\nput twice 1\nput twice 2\n\n\n', duplicateKeyWarning],
  ['a put into a deleted range', '\ndel twice --prefix\nput twice/a 1\n\n\n', duplicateKeyWarning],
  ['two puts in the branch that does not run', '\n\nput twice 1\nput twice 2\n\n', duplicateKeyWarning],
  ['one put in each branch', '\nput twice 1\n\nput twice 2\n\n', ''],
  ['two deletes of one key', '\ndel twice\ndel twice\n\n\n', ''],
])('txn --dry-run agrees with the server about %s', async ([, stdin, warning]) => {
  expect(await cli.run(['txn', '--dry-run'], { stdin })).toMatchObject({ code: 0, stderr: warning });
  expect((await cli.run(['txn'], { stdin })).code).toBe(warning === '' ? 0 : 1);
});
