// Tests that `--audit-log` records who did what, but never values or passwords.
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { Auth } from '../../../src/api/gen/methods.ts';
import { type Client, connect } from '../../../src/client/index.ts';
import { freePorts, startSingleMember, scratch } from '../../support/member.ts';
import { until } from '../../support/wait.mjs';

const temp = scratch();
const file = join(temp.dir, 'audit.jsonl');
let member: Awaited<ReturnType<typeof startSingleMember>>;
let root: Client;
let alice: Client;
let page: string;

beforeAll(async () => {
  const rotation = JSON.stringify({ maxsize: 1, maxbackups: 2 });
  const audit = [`--audit-log=${file}`, '--audit-log-prefixes=app/', `--audit-log-rotation-config-json=${rotation}`];
  page = `http://127.0.0.1:${(await freePorts(1))[0]}`;
  member = await startSingleMember({ args: ['--bcrypt-cost=4', `--console-listen-urls=${page}`, ...audit] });
  const first = connect({ endpoints: [member.endpoint] });
  await first.call(Auth.userAdd, { name: 'root', password: 'geheim' });
  await first.call(Auth.roleAdd, { name: 'root' });
  await first.call(Auth.userGrantRole, { user: 'root', role: 'root' });
  await first.call(Auth.roleAdd, { name: 'reader' });
  const perm = { key: Buffer.from('app/'), rangeEnd: Buffer.from('app0') };
  await first.call(Auth.roleGrantPermission, { name: 'reader', perm });
  await first.call(Auth.userAdd, { name: 'alice', password: 'geheimer' });
  await first.call(Auth.userGrantRole, { user: 'alice', role: 'reader' });
  await first.call(Auth.authEnable, {});
  first.close();
  root = connect({ endpoints: [member.endpoint], username: 'root', password: 'geheim' });
  alice = connect({ endpoints: [member.endpoint], username: 'alice', password: 'geheimer' });
});
afterAll(async () => {
  root.close();
  alice.close();
});

type Entry = Readonly<Record<string, unknown>>;
const entries = (): Entry[] =>
  readFileSync(file, 'utf8')
    .split('\n')
    .filter((line) => line !== '')
    .map((line) => JSON.parse(line) as Entry);
const entry = (wanted: Entry): Promise<Entry> =>
  until(JSON.stringify(wanted), () =>
    entries().find((e) =>
      Object.entries(wanted).every(([name, value]) => JSON.stringify(e[name]) === JSON.stringify(value)),
    ),
  );

it('--audit-log records the user, address, call, keys, revision and outcome', { timeout: 60_000 }, async () => {
  const { header } = await root.put('app/a', 'secret value');
  const put = await entry({ call: 'KV/Put', outcome: 'OK' });
  expect(put).toMatchObject({ user: 'root', keys: [{ key: 'app/a' }], 'at-revision': header?.revision });
  expect(String(put['address'])).toMatch(/^127\.0\.0\.1:\d+$/);
  await expect(alice.put('app/a', 'x')).rejects.toThrow('permission denied');
  await entry({ user: 'alice', call: 'KV/Put', outcome: 'etcdserver: permission denied' });
  await alice.get('app/', { prefix: true });
  await entry({ user: 'alice', call: 'KV/Range', keys: [{ key: 'app/', range_end: 'app0' }] });
  await root
    .txn()
    .then({ requestPut: { key: Buffer.from([0x61, 0x70, 0x70, 0x2f, 0xff]), value: Buffer.from('y') } })
    .commit();
  await entry({ call: 'KV/Txn', keys: [{ key_base64: 'YXBwL/8=' }] });
  const watcher = alice.watch('app/a');
  await entry({ user: 'alice', call: 'Watch/Watch', keys: [{ key: 'app/a' }] });
  await watcher.cancel();
  await entry({ call: 'Auth/Authenticate', user: 'alice', outcome: 'OK' });
  await entry({ call: 'Auth/UserAdd', name: 'alice' });
});

it('--audit-log records the client address of a change made in the console', async () => {
  const ask = async (method: string, question: object, token = ''): Promise<{ readonly token?: string }> => {
    const headers = { 'content-type': 'application/json', authorization: `Bearer ${token}` };
    return (await (
      await fetch(`${page}/api/${method}`, { method: 'POST', headers, body: JSON.stringify(question) })
    ).json()) as object;
  };
  const { token } = await ask('login', { name: 'root', password: 'geheim' });
  await ask('save', { key: 'app/console', value: 'x', expected: 0 }, token);
  await entry({ user: 'root', address: '127.0.0.1', call: 'KV/Txn', written: [{ key: 'app/console' }] });
});

it('--audit-log omits values, passwords and keys outside the audited prefix', async () => {
  await root.put('other', 'secret value');
  await root.get('', { prefix: true });
  await entry({ user: 'root', call: 'KV/Range' });
  const text = readFileSync(file, 'utf8');
  expect(text).not.toContain('other');
  expect(text).not.toContain('secret');
  expect(text).not.toContain('geheim');
});

it('--audit-log rotates the file when it reaches its size limit', { timeout: 60_000 }, async () => {
  const long = `app/${'k'.repeat(900)}`;
  await until('a second file', async () => {
    await Promise.all(Array.from({ length: 200 }, () => root.get(long)));
    return readdirSync(temp.dir).length > 1;
  });
  expect(readdirSync(temp.dir).every((name) => name.startsWith('audit'))).toBe(true);
});
