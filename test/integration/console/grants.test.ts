// Tests with random roles and denials that each advised grant gives one user what it names, and takes nothing away.
import { expect, it, onTestFinished } from 'vitest';
import type { DenialSummary } from '../../../src/api/denial-summary.ts';
import { summarizeDenials } from '../../../src/api/denials.ts';
import { Auth, KV } from '../../../src/api/gen/methods.ts';
import { Usage } from '../../../src/api/gen/tsetcdpb.ts';
import { markOptional } from '../../../src/api/optional-call.ts';
import { connect } from '../../../src/client/index.ts';
import { handleAuthChange } from '../../../src/console/methods/administer.ts';
import { CliFixture } from '../../support/command-line.ts';
import { random } from '../../support/random.ts';

// The second new role of `web` would have the name of the first one of `web-2`.
const users = ['ann', 'bob', 'web', 'web-2'];
const roles = ['red', 'green', 'blue', 'only-web'];
const keys = ['a/', 'a/1', 'a/2', 'b/1', 'b/2'];
const ranges = [
  { name: 'the prefix "a/"', key: 'a/', rangeEnd: 'a0', covered: ['a/', 'a/1', 'a/2'] },
  ...['a/', 'a/1', 'b/1'].map((key) => ({ name: `the key "${key}"`, key, rangeEnd: '', covered: [key] })),
].map((range) => ({ ...range, wire: { key: Buffer.from(range.key), rangeEnd: Buffer.from(range.rangeEnd) } }));

it.each([1, 2, 3, 4].flatMap((seed) => ['console', 'doctor'].map((route) => ({ seed, route }))))(
  'the advice of the $route, followed in any order, adds only what each row names: seed $seed',
  async ({ seed, route }) => {
    const next = random(seed);
    const pick = <T>(items: readonly T[]): T => items[Math.floor(next() * items.length)]!;
    const cli = await CliFixture.open({ 'bcrypt-cost': 4 });
    const admin = cli.member.client;
    for (const name of [...users, 'root']) await admin.call(Auth.userAdd, { name, password: 'pw' });
    for (const name of roles) {
      await admin.call(Auth.roleAdd, { name });
      for (let i = 0; i < 2; i++)
        await admin.call(Auth.roleGrantPermission, { name, perm: { permType: pick([0, 1]), ...pick(ranges).wire } });
      for (const user of ['ann', 'bob']) if (next() < 0.5) await admin.call(Auth.userGrantRole, { user, role: name });
    }
    await admin.call(Auth.userGrantRole, { user: 'root', role: 'root' });
    await admin.call(Auth.authEnable, {});
    const open = (username: string) => {
      const client = connect({ endpoints: [...cli.member.endpoints], username, password: 'pw' });
      onTestFinished(() => client.close());
      return client;
    };
    const root = open('root');
    const clients = new Map(users.map((user) => [user, open(user)]));

    async function measureAccess(): Promise<Set<string>> {
      const access = new Set<string>();
      for (const [user, client] of clients)
        for (const key of keys) {
          const request = { key: Buffer.from(key) };
          // Permissions are checked for the branch that does not run, too.
          for (const [kind, op] of Object.entries({ read: { requestRange: request }, write: { requestPut: request } }))
            await client.call(KV.txn, { failure: [op] }, markOptional({})).then(
              () => access.add(`${user} ${kind} ${key}`),
              (error) => expect(error).toMatchObject({ reason: 'permissionDenied' }),
            );
        }
      return access;
    }

    const linesRun = new Set<string>();
    async function follow({ grant, commands }: DenialSummary): Promise<void> {
      const { user, role, isNewRole, permission: type, key, rangeEnd, otherUsers } = grant!;
      expect(otherUsers).toBe('');
      if (route === 'console') {
        const range = { start: { base64: key }, end: { base64: rangeEnd }, single: rangeEnd === '' };
        const params = { what: 'grant-to-user', name: user, role, isNewRole, permission: { type, range } };
        await handleAuthChange({ access: { client: root }, params } as never);
        return;
      }
      // `doctor` prints each command once.
      for (const line of commands.filter((one) => !linesRun.has(one))) {
        linesRun.add(line);
        const { code } = await cli.start(line.split(' ').slice(1), { env: { ETCDCTL_USER: 'root:pw' } }).done;
        expect(code, line).toBe(0);
      }
    }

    const calls = Array.from({ length: 16 }, (_, i) => {
      const [client, { wire }] = [clients.get(users[i % users.length]!)!, pick(ranges)];
      return pick([
        () => client.call(KV.range, wire),
        () => client.call(KV.deleteRange, wire),
        () => client.call(KV.txn, { success: [{ requestRange: wire }, { requestDeleteRange: wire }] }),
      ]);
    });
    for (const call of calls) await call().catch(() => undefined);
    const rows = summarizeDenials([await root.call(Usage.report, {})]);
    expect(rows.length).toBeGreaterThan(4);
    const expected = await measureAccess();
    while (rows.length > 0) {
      const [row] = rows.splice(Math.floor(next() * rows.length), 1) as [DenialSummary];
      await follow(row);
      const [kinds = '', range] = row.needs.split(' access to ');
      expect(row.grant).toMatchObject({ range, permission: kinds.replace(' and ', '') });
      for (const kind of kinds.split(' and '))
        for (const key of ranges.find(({ name }) => name === range)!.covered)
          expected.add(`${row.user} ${kind} ${key}`);
      expect(await measureAccess(), `${row.user}: ${row.needs}`).toEqual(expected);
    }
    for (const call of calls) await call();
  },
);
