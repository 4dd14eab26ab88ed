// Tests that "who changed it" survives a compaction, in a continuous backup and in the JSON of `watch --times`.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync } from 'node:fs';
import { expect, it, onTestFinished } from 'vitest';
import { CliFixture } from '../../support/command-line.ts';
import { program, scratch } from '../../support/member.ts';
import { until } from '../../support/wait.mjs';

const { dir } = scratch();
const parseLines = (text) =>
  text
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line));

it('history --from and watch --times name the user of each change', async () => {
  const cli = await CliFixture.open({ 'bcrypt-cost': '4' });
  const as = (user, line) => cli.ok([`--user=${user}:pw`, ...line.split(' ')]);
  for (const line of [
    'user add root:pw',
    'user add zoë:pw',
    'role add root',
    'user grant-role zoë root',
    'auth enable',
  ])
    await cli.ok(line.split(' '));
  const words = [
    'backup',
    'run',
    '--continuous',
    `--to=${dir}`,
    '--user=root:pw',
    `--endpoints=${cli.member.endpoints[0]}`,
  ];
  const job = spawn(program, words, { stdio: 'ignore' });
  onTestFinished(() => void job.kill('SIGKILL'));
  await until('a full backup', () => readdirSync(dir).some((name) => name.endsWith('.json')));
  await as('root', 'put app/a 1');
  await as('zoë', 'put app/a 2');
  await as('zoë', 'del app/a');
  // The job waits only briefly for the users. Loading another command here would hold up the member meanwhile.
  job.kill('SIGTERM');
  expect(await once(job, 'exit')).toEqual([0, null]);
  const watched = parseLines(await as('root', 'watch app/a --rev=2 --count=3 --times --prev-kv --utf8 -w json'));
  expect(watched).toMatchObject([
    { type: 'PUT', user: 'root', time: expect.any(String) },
    { type: 'PUT', user: 'zoë', kv: { value: '2' }, prev_kv: { value: '1' } },
    { type: 'DELETE', user: 'zoë' },
  ]);
  await as('root', 'put other 1');
  await as('root', 'compaction 5');
  for (const selection of ['app/a', 'app/ --prefix']) {
    const { stdout } = await cli.run(`history ${selection} --from=${dir} -w jsonl`.split(' '));
    expect(parseLines(stdout).map(({ user }) => user)).toEqual(['root', 'zoë', 'zoë']);
  }
});
