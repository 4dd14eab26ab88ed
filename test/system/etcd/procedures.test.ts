// Follows etcd's documented procedures with tsetcd invoked as etcd, etcdctl and etcdutl. They must work without
// deleting any file by hand, other than whole data directories.
// @module-tag slow
import { rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import type { ServerKind } from '../../support/cluster.ts';
import {
  command,
  freePorts,
  MemberProcess,
  program,
  referenceProgram,
  referenceBin,
  run,
  scratch,
} from '../../support/member.ts';
import { waitForStableLeader } from '../../support/net/stable-leader.ts';
import { sleep, until } from '../../support/wait.mjs';

const kill = (...members: MemberProcess[]) => Promise.all(members.map((m) => m.stop('SIGKILL')));
const peerUrl = (m: MemberProcess): string => `http://127.0.0.1:${m.options.peerPort}`;
const initialCluster = (members: readonly MemberProcess[]): string =>
  members.map((m) => `${m.options.name}=${peerUrl(m)}`).join();

/**
 * Starts three members, puts the key `old`, saves a snapshot, and puts the key `later`. Each member is administered
 * with the tools of its own implementation.
 */
async function startCluster(kinds: readonly ServerKind[]) {
  const temp = scratch();
  const link = (name: string): string => join(temp.dir, name);
  for (const name of ['etcd', 'etcdctl', 'etcdutl']) symlinkSync(program, link(name));
  const ports = await freePorts(6);
  const all = kinds.map(
    (kind, i) =>
      new MemberProcess({
        name: `m${i}`,
        kind,
        link: link('etcd'),
        dataDir: join(temp.dir, `m${i}`),
        clientPort: ports[i] ?? 0,
        peerPort: ports[i + 3] ?? 0,
        initialCluster: '',
      }),
  );
  const [a, b, c] = all as [MemberProcess, MemberProcess, MemberProcess];
  onTestFinished(() => kill(...all).then(() => temp.remove()));
  const tryTool = (m: MemberProcess, name: string, ...args: string[]) => {
    const tool = m.options.kind === 'etcd' ? [join(referenceBin, name)] : [...command.slice(0, -1), link(name)];
    const [file = '', ...words] = [...tool, ...args];
    return run(file, words);
  };
  const tool = async (...args: Parameters<typeof tryTool>): Promise<string> => {
    const { code, stdout, stderr } = await tryTool(...args);
    expect(code, stderr).toBe(0);
    return stdout;
  };
  const etcdctl = (m: MemberProcess, ...args: string[]) => tool(m, 'etcdctl', `--endpoints=${m.endpoint}`, ...args);
  const keys = async (m: MemberProcess) => (await etcdctl(m, 'get', '', '--prefix', '--keys-only')).match(/\S+/g);
  const start = (m: MemberProcess, env = {}): void => m.spawn({ ETCD_INITIAL_CLUSTER: initialCluster(all), ...env });
  const serve = async (): Promise<void> => {
    for (const m of all) start(m);
    for (const m of all) await m.ready();
    await waitForStableLeader(all.map((m) => m.endpoint));
  };
  const snapshot = join(temp.dir, 'snapshot.db');
  const restore = async (m: MemberProcess, ...more: string[]): Promise<void> => {
    await kill(m);
    rmSync(m.options.dataDir, { recursive: true });
    const own = [`--name=${m.options.name}`, `--data-dir=${m.options.dataDir}`, ...more];
    const urls = [`--initial-advertise-peer-urls=${peerUrl(m)}`, `--initial-cluster=${initialCluster(all)}`];
    await tool(m, 'etcdutl', 'snapshot', 'restore', snapshot, ...own, ...urls);
  };
  /**
   * Runs `etcdctl member …` with retries, because membership changes are refused until the members have been connected
   * for five seconds.
   */
  const changeMembers = (...args: string[]) =>
    until('the change to be accepted', async () => {
      const { code, stderr } = await tryTool(a, 'etcdctl', `--endpoints=${a.endpoint}`, 'member', ...args);
      if (code === 0) return true;
      expect(stderr).toContain('unhealthy cluster');
      return sleep(1000).then(() => false);
    });
  /** Adds `m` with an empty data directory to the cluster of `members`. */
  const add = async (m: MemberProcess, members: readonly MemberProcess[]): Promise<void> => {
    rmSync(m.options.dataDir, { recursive: true });
    await changeMembers('add', `${m.options.name}`, `--peer-urls=${peerUrl(m)}`);
    start(m, { ETCD_INITIAL_CLUSTER: initialCluster([...members, m]), ETCD_INITIAL_CLUSTER_STATE: 'existing' });
    await m.ready();
  };
  await serve();
  await etcdctl(a, 'put', 'old', 'value');
  await etcdctl(a, 'snapshot', 'save', snapshot);
  await etcdctl(a, 'put', 'later', 'value');
  return { a, b, c, all, etcdctl, keys, start, serve, restore, changeMembers, add };
}

const forced = { ETCD_FORCE_NEW_CLUSTER: 'true' };

for (const kinds of [
  ['tsetcd', 'tsetcd', 'tsetcd'],
  ['etcd', 'etcd', 'etcd'],
  ['tsetcd', 'etcd', 'tsetcd'],
] as ServerKind[][])
  it.skipIf(kinds.includes('etcd') && referenceProgram('etcd') === undefined)(
    `etcd's restore, member replacement and force-new-cluster steps work on ${kinds.join(', ')}`,
    async () => {
      const { a, b, c, all, etcdctl, keys, start, restore, changeMembers, add } = await startCluster(kinds);

      // Follow the disaster recovery procedure: restore the members one by one, with a new cluster token.
      for (const m of all) {
        await restore(m, '--initial-cluster-token=recovered');
        start(m);
      }
      for (const m of all) await m.ready();
      await waitForStableLeader(all.map((m) => m.endpoint));
      expect(await Promise.all(all.map(keys))).toEqual([['old'], ['old'], ['old']]);

      // Replace the third member.
      const [id = ''] = /^\w+(?=, started, m2,)/m.exec(await etcdctl(a, 'member', 'list')) ?? [];
      await c.stop();
      await a.ready();
      await changeMembers('remove', id);
      await add(c, [a, b]);
      // Put three times. --force-new-cluster keeps only entries that the WAL marks as committed, and a put's commit
      // index is saved only with later writes.
      for (const key of ['new', 'new', 'new']) await etcdctl(a, 'put', key, 'value');
      expect(await keys(c)).toEqual(['new', 'old']);

      // After losing the majority, force a new cluster from the survivor, and add a member again.
      await kill(...all);
      start(a, forced);
      await a.ready();
      await add(b, [a]);
      expect(await Promise.all([a, b].map(keys))).toEqual([
        ['new', 'old'],
        ['new', 'old'],
      ]);
    },
    180_000,
  );

it('a start refused by fencing succeeds once the cause is fixed, or with --unsafe-skip-fencing', async () => {
  const { a, b, c, all, etcdctl, keys, start, serve, restore, add } = await startCluster([
    'tsetcd',
    'tsetcd',
    'tsetcd',
  ]);

  // Restore the members one at a time with the old token. Each refuses to start while a member with the old data runs.
  for (const m of [a, b]) {
    await restore(m);
    start(m);
    expect(await m.exit).toMatchObject({ code: 20 });
  }
  await restore(c);
  await serve();
  expect(await Promise.all(all.map(keys))).toEqual([['old'], ['old'], ['old']]);
  for (const key of ['new', 'new', 'new']) await etcdctl(a, 'put', key, 'value');

  // A forced new cluster is refused while the others run, and succeeds when they are stopped.
  await kill(a);
  start(a, forced);
  expect(await a.exit).toMatchObject({ code: 1 });
  await kill(b, c);
  start(a, forced);
  await a.ready();
  expect(await keys(a)).toEqual(['new', 'old']);
  // A flag that is left set has a refusal of its own.
  await kill(a);
  start(a);
  await a.ready();

  // ETCD_UNSAFE_SKIP_FENCING allows --force-new-cluster even though member `b` is still running.
  await add(b, [a]);
  await kill(a);
  start(a, forced);
  expect(await a.exit).toMatchObject({ code: 1 });
  start(a, { ...forced, ETCD_UNSAFE_SKIP_FENCING: 'true' });
  await a.ready();
  expect((await etcdctl(a, 'member', 'list')).trim().split('\n')).toHaveLength(1);
}, 180_000);
