// Runs the eight main commands of the built program against a real member.
import { join } from 'node:path';
import { beforeAll, expect, it } from 'vitest';
import { launcher, type MemberProcess, program, run, scratch, startSingleMember } from '../support/member.ts';

const temp = scratch();
let member: MemberProcess;
beforeAll(async () => {
  member = await startSingleMember({ name: 'smoke' });
});

async function tsetcd(args: readonly string[], stdin = ''): Promise<string> {
  const env = { ETCDCTL_ENDPOINTS: member.endpoint, ETCDCTL_DIAL_TIMEOUT: '30s', ETCDCTL_COMMAND_TIMEOUT: '30s' };
  const { code, stdout, stderr } = await run(launcher, [program, ...args], { env, stdin });
  expect(code, stderr).toBe(0);
  return stdout;
}

it('put, txn and del change a key, get reads it, and watch replays the changes', async () => {
  expect(await tsetcd(['put', 'greeting', 'hello'])).toBe('OK\n');
  expect(await tsetcd(['get', 'greeting'])).toBe('greeting\nhello\n');
  expect(await tsetcd(['txn'], 'value("greeting") = "hello"\n\nput greeting bye\n\n\n')).toBe('SUCCESS\n\nOK\n');
  expect(await tsetcd(['del', 'greeting'])).toBe('1\n');
  expect(await tsetcd(['watch', 'greeting', '--rev=1', '--count=3'])).toBe(
    'PUT\ngreeting\nhello\nPUT\ngreeting\nbye\nDELETE\ngreeting\n\n',
  );
});

it('lease grant prints the ID and the TTL', async () => {
  expect(await tsetcd(['lease', 'grant', '600'])).toMatch(/^lease [0-9a-f]{16} granted with TTL\(600s\)\n$/);
});

it('member list prints the running member', async () => {
  expect(await tsetcd(['member', 'list'])).toContain(', started, smoke, ');
});

it('snapshot save writes a file that snapshot status can read', async () => {
  const file = join(temp.dir, 'snapshot.db');
  await tsetcd(['snapshot', 'save', file]);
  expect(JSON.parse(await tsetcd(['snapshot', 'status', file, '-w', 'json'])).totalSize).toBeGreaterThan(0);
});
