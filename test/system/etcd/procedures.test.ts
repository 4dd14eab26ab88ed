// etcd's documented procedures, under the names etcd, etcdctl and etcdutl: no file is removed by hand but data directories.
import { rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { command, freePorts, MemberProcess, program, run, scratch } from '../../support/member.ts';

it('rolling restore, disaster recovery, forced new cluster and member replacement', async () => {
  const place = scratch();
  const link = (name: string): string => join(place.dir, name);
  for (const name of ['etcd', 'etcdctl', 'etcdutl']) symlinkSync(program, link(name));
  const ports = await freePorts(6);
  const peerUrl = (i: number): string => `http://127.0.0.1:${ports[i + 3]}`;
  const initialCluster = (...numbers: number[]): string => numbers.map((i) => `m${i}=${peerUrl(i)}`).join();
  const all = [0, 1, 2].map(
    (i) =>
      new MemberProcess({
        name: `m${i}`,
        link: link('etcd'),
        dataDir: join(place.dir, `m${i}`),
        clientPort: ports[i] ?? 0,
        peerPort: ports[i + 3] ?? 0,
        initialCluster: '',
        env: { ETCD_INITIAL_CLUSTER: initialCluster(0, 1, 2) },
      }),
  );
  const [a, b, c] = all as [MemberProcess, MemberProcess, MemberProcess];
  const kill = (...members: MemberProcess[]) => Promise.all(members.map((m) => m.stop('SIGKILL')));
  onTestFinished(() => kill(...all).then(() => place.remove()));
  const tool = async (name: string, ...args: string[]): Promise<string> => {
    const [file = '', ...words] = [...command.slice(0, -1), link(name), ...args];
    const { code, stdout, stderr } = await run(file, words);
    expect(code, stderr).toBe(0);
    return stdout;
  };
  const etcdctl = (m: MemberProcess, ...args: string[]) => tool('etcdctl', `--endpoints=${m.endpoint}`, ...args);
  const keys = async (m: MemberProcess) => (await etcdctl(m, 'get', '', '--prefix', '--keys-only')).match(/\S+/g);
  const snapshot = join(place.dir, 'snapshot.db');
  const restore = async (m: MemberProcess, ...more: string[]): Promise<void> => {
    await kill(m);
    rmSync(m.options.dataDir, { recursive: true });
    const own = [`--name=${m.options.name}`, `--data-dir=${m.options.dataDir}`, ...more];
    const urls = [
      `--initial-advertise-peer-urls=${peerUrl(all.indexOf(m))}`,
      `--initial-cluster=${initialCluster(0, 1, 2)}`,
    ];
    await tool('etcdutl', 'snapshot', 'restore', snapshot, ...own, ...urls);
  };
  const serve = async (): Promise<void> => {
    for (const m of all) m.spawn();
    for (const m of all) await m.ready();
  };
  await serve();
  await etcdctl(a, 'put', 'old', 'value');
  await etcdctl(a, 'snapshot', 'save', snapshot);
  await etcdctl(a, 'put', 'later', 'value');

  // One machine after another, under the old token. Each is refused while a member with the former data runs.
  for (const m of [a, b]) {
    await restore(m);
    m.spawn();
    expect(await m.exit).toMatchObject({ code: 20 });
  }
  await restore(c);
  await serve();
  expect(await Promise.all(all.map(keys))).toEqual([['old'], ['old'], ['old']]);

  // Disaster recovery.
  await Promise.all(all.map((m) => restore(m, '--initial-cluster-token=recovered')));
  await serve();
  // A forced start keeps what its member knew to be committed, which comes with later writes.
  for (const key of ['new', 'new', 'new']) await etcdctl(a, 'put', key, 'value');

  // A forced new cluster is refused while the others run, and succeeds when they are stopped.
  await kill(a);
  a.spawn({ ETCD_FORCE_NEW_CLUSTER: 'true' });
  expect(await a.exit).toMatchObject({ code: 1 });
  await kill(b, c);
  a.spawn({ ETCD_FORCE_NEW_CLUSTER: 'true' });
  await a.ready();
  expect(await keys(a)).toEqual(['new', 'old']);

  // A member is replaced.
  rmSync(b.options.dataDir, { recursive: true });
  await etcdctl(a, 'member', 'add', 'm1', `--peer-urls=${peerUrl(1)}`);
  const joining = { ETCD_INITIAL_CLUSTER: initialCluster(0, 1), ETCD_INITIAL_CLUSTER_STATE: 'existing' };
  b.spawn(joining);
  await b.ready();
  expect(await keys(b)).toEqual(['new', 'old']);

  // The flag overrides a refusal whose cause remains.
  await kill(a);
  a.spawn({ ETCD_FORCE_NEW_CLUSTER: 'true' });
  expect(await a.exit).toMatchObject({ code: 1 });
  a.spawn({ ETCD_FORCE_NEW_CLUSTER: 'true', ETCD_UNSAFE_SKIP_FENCING: 'true' });
  await a.ready();
  expect((await etcdctl(a, 'member', 'list')).trim().split('\n')).toHaveLength(1);
}, 120_000);
