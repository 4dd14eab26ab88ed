// Tests that a command reaches the cluster that it names, and that a context's password goes only to its cluster.
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { Auth, KV } from '../../../../src/api/gen/methods.ts';
import { runCli, type CliOptions } from '../../../support/command-line.ts';
import { exitsWith, jsonErrors, parseFailure } from '../../../support/error-reason.ts';
import { scratch } from '../../../support/scratch.ts';
import { ScriptedMember } from '../scripted-member.ts';

const { dir } = scratch();
let members: Record<'prod' | 'prod2' | 'other', ScriptedMember>;
/** The logins and reads, as `login@MEMBER` and `KEY@MEMBER`. */
let seen: string[];

const run = (line: string, options: CliOptions = {}) =>
  runCli(line.split(' '), { ...options, env: { XDG_CONFIG_HOME: dir, XDG_CACHE_HOME: dir, ...options.env } });

beforeEach(async () => {
  rmSync(join(dir, 'tsetcd'), { recursive: true, force: true });
  members = {
    prod: await ScriptedMember.start(),
    prod2: await ScriptedMember.start(),
    other: await ScriptedMember.start(),
  };
  seen = [];
  for (const [name, member] of Object.entries(members))
    member
      .on(Auth.authenticate, () => (seen.push(`login@${name}`), { token: 't' }))
      .on(KV.range, ({ key }) => (seen.push(`${Buffer.from(key).toString()}@${name}`), {}));
  writeFileSync(join(dir, 'password'), 'secret');
  const endpoints = `${members.prod.endpoint},${members.prod2.endpoint}`;
  await run(`context add prod --endpoints=${endpoints} --namespace=n/ --user=u --password-file=${dir}/password`);
  await run(`context add other --endpoints=${members.other.endpoint}`);
});
afterEach(() => Promise.all(Object.values(members).map((member) => member.close())));
const seenAtOther = () => seen.filter((call) => call.endsWith('@other'));

it.each([
  ['--context=prod get k', {}],
  ['get k', { TSETCD_CONTEXT: 'prod' }],
  ['get k', { ETCDCTL_CONTEXT: 'prod' }],
  ['--context=prod shell', {}],
])('`%s` with %j is refused if ETCDCTL_ENDPOINTS names another cluster', async (line, variables) => {
  const env = { ...variables, ETCDCTL_ENDPOINTS: `${members.prod.endpoint},${members.other.endpoint}` };
  expect(parseFailure(await run(`${jsonErrors} ${line}`, { env }))).toEqual(
    exitsWith(128, 'contextBesideEndpoints', 'unset'),
  );
  expect(seen).toEqual([]);
});

it('a named context is refused beside ETCDCTL_DISCOVERY_SRV', async () => {
  const result = await run(`${jsonErrors} --context=prod get k`, { env: { ETCDCTL_DISCOVERY_SRV: 'example.invalid' } });
  expect(parseFailure(result)).toEqual(exitsWith(128, 'contextBesideEndpoints', 'ETCDCTL_DISCOVERY_SRV'));
});

it("ETCDCTL_ENDPOINTS may select one of a named context's endpoints", async () => {
  await run('--context=prod get k', { env: { ETCDCTL_ENDPOINTS: members.prod2.endpoint } });
  expect(seen.at(-1)).toBe('n/k@prod2');
});

it.each(['', 'context use prod\n'])(
  'in `shell`, other endpoints get nothing of the current context, after %j',
  async (first) => {
    expect(await run('shell', { stdin: `${first}get k --endpoints=${members.other.endpoint}\n` })).toMatchObject({
      code: 0,
    });
    expect(seenAtOther()).toEqual(['k@other']);
  },
);

it("in `shell`, one of the context's own endpoints keeps its login and namespace", async () => {
  await run('shell', { stdin: `get k --endpoints=${members.prod2.endpoint}\n` });
  expect(seen.slice(-2)).toEqual(['login@prod2', 'n/k@prod2']);
});

it('in `shell --context`, other endpoints get the login, as outside the shell', async () => {
  await run('--context=prod shell', { stdin: `get k --endpoints=${members.other.endpoint}\n` });
  expect(seenAtOther()).toEqual(['login@other', 'n/k@other']);
});

it('`context use` in a piped `shell` switches only that shell', async () => {
  await run('shell', { stdin: 'context use other\nget k\n' });
  await run('get later');
  expect(seenAtOther()).toEqual(['k@other']);
});
