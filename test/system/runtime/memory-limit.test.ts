// A member in a cgroup with 256 MiB serves a store that is larger than its memory. TSETCD_FULL=1 makes the store 2 GB.
// Needs root on Linux; in a container, also `--privileged --cgroupns=host`.
// @module-tag slow
// @module-tag long
import { randomBytes } from 'node:crypto';
import { mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { connect, rpc } from '../../../src/client/index.ts';
import { command, launcher, program, run, scratch, startSingleMember } from '../../support/member.ts';

const valueBytes = 100_000;
const count = process.env['TSETCD_FULL'] === '1' ? 22_000 : 4000;

/** Creates a cgroup that is removed when the test ends. Throws if that is not permitted, or cannot limit memory. */
function createCgroup(limitBytes: number): string {
  const [, controller, own] = /^(?:\d+:(memory)|0:):(.*)/m.exec(readFileSync('/proc/self/cgroup', 'utf8'))!;
  // In cgroup v2, a cgroup with processes cannot delegate the memory controller, so the new one is its sibling.
  const parent = controller ? join(controller, own) : dirname(own);
  const dir = join('/sys/fs/cgroup', parent, `tsetcd-test-${process.pid}`);
  mkdirSync(dir);
  onTestFinished(() => rmdirSync(dir));
  writeFileSync(join(dir, controller ? 'memory.limit_in_bytes' : 'memory.max'), String(limitBytes), { flag: 'r+' });
  return dir;
}

it('a member with 256 MiB writes, reopens, defragments and saves a larger store', { timeout: 900_000 }, async () => {
  const cgroup = createCgroup(256 * 2 ** 20);
  const member = await startSingleMember({
    command: ['sh', '-c', 'echo $$ >"$0/cgroup.procs" && exec "$@"', cgroup, ...command, 'server'],
    args: ['--quota-backend-bytes=8000000000'],
  });
  onTestFinished(member.remove);
  const client = connect({ endpoints: [member.endpoint], requestTimeoutMs: 300_000 });
  onTestFinished(() => client.close());

  const value = randomBytes(valueBytes);
  let next = 0;
  const write = async (): Promise<void> => {
    while (next < count) await client.put(`key/${next++}`, value);
  };
  await Promise.all(Array.from({ length: 32 }, write));
  const { hash } = await client.call(rpc.Maintenance.hashKV, {});
  await member.stop('SIGKILL');
  await member.start();
  expect(await client.call(rpc.Maintenance.hashKV, {})).toMatchObject({ hash });

  const { deleted, header } = await client.delete('key/10', { prefix: true });
  await client.compact(header.revision, { physical: true });
  await client.call(rpc.Maintenance.defragment, {});
  expect(value.equals(await client.getBytes(`key/${count - 1}`))).toBe(true);
  const file = join(scratch().dir, 'snapshot.db');
  const snapshot = (...args: string[]) => run(launcher, [program, 'snapshot', ...args], { timeoutMs: 300_000 });
  expect(await snapshot('save', file, `--endpoints=${member.endpoint}`)).toMatchObject({ code: 0 });
  expect(JSON.parse((await snapshot('status', file, '-w=json')).stdout)).toMatchObject({ totalKey: count - deleted });
});
