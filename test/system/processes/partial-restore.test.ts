// Tests clusters in which only some members were restored from a backup, while the others start with empty directories.
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { type Client, rpc } from '../../../src/client/index.ts';
import { type ServerKind, ProcessCluster } from '../../support/cluster.ts';
import { command, httpGet, type MemberProcess, referenceBin, run } from '../../support/member.ts';
import { until } from '../../support/wait.mjs';

let cluster: ProcessCluster;

async function backUp(member: MemberProcess): Promise<string> {
  const file = `${member.options.dataDir}.snapshot`;
  const [program = '', ...args] = command;
  expect((await run(program, [...args, 'snapshot', 'save', file, `--endpoints=${member.endpoint}`])).code).toBe(0);
  return file;
}

/**
 * Takes a backup, kills and wipes all members, and restores those in `restored`. `others` maps a member's index to a
 * different backup file.
 */
async function restoreFor(
  restored: readonly number[],
  fill: (client: Client) => Promise<unknown> = (client) => client.put('old', 'value'),
  others: Readonly<Record<number, string>> = {},
): Promise<void> {
  await fill(cluster.client(cluster.member(0)));
  const own = await backUp(cluster.member(0));
  for (const m of cluster.members) await m.stop('SIGKILL');
  for (const m of cluster.members) rmSync(m.options.dataDir, { recursive: true });
  for (const i of restored) {
    const { kind, name, dataDir, initialCluster, peerPort } = cluster.member(i).options;
    const flags = [
      `--name=${name}`,
      `--data-dir=${dataDir}`,
      `--initial-advertise-peer-urls=http://127.0.0.1:${peerPort}`,
    ];
    const file = others[i] ?? own;
    const [tool = '', ...words] = kind === 'etcd' ? [join(referenceBin, 'etcdutl')] : command;
    expect(
      (await run(tool, [...words, 'snapshot', 'restore', file, ...flags, `--initial-cluster=${initialCluster}`])).code,
    ).toBe(0);
  }
}

/** Waits until a member responds on its peer port. */
const runs = ({ options }: MemberProcess): Promise<unknown> =>
  until('the member to run', async () => {
    const answer = await httpGet(`http://127.0.0.1:${options.peerPort}/members`).catch(() => undefined);
    return answer?.status === 200;
  });

const valueOn = async (m: MemberProcess, key: string): Promise<string | undefined> =>
  (await cluster.client(m).get(key)).kvs[0]?.value.toString();

async function expectOneStore(): Promise<void> {
  await cluster.client(cluster.member(0)).put('new', 'value');
  for (const m of cluster.members)
    expect([await valueOn(m, 'old'), await valueOn(m, 'new')]).toEqual(['value', 'value']);
  await cluster.converged();
}

describe.each<ServerKind>(['tsetcd', 'etcd'])('a partially restored cluster whose restored members run %s', (kind) => {
  beforeEach(async () => {
    cluster = await ProcessCluster.start({ kinds: [kind, 'tsetcd', 'tsetcd'] });
  });
  afterEach(() => cluster.remove());

  it('an empty member that starts later receives the restored data', async () => {
    await restoreFor([0, 1]);
    for (const m of cluster.members.slice(0, 2)) m.spawn();
    for (const m of cluster.members.slice(0, 2)) await m.ready();
    await cluster.member(2).start();
    await expectOneStore();
  }, 300_000);

  it('an empty member that starts later receives the users of a backup without keys', async () => {
    await restoreFor([0, 1], (client) => client.call(rpc.Auth.userAdd, { name: 'ann', password: 'secret' }));
    for (const m of cluster.members.slice(0, 2)) m.spawn();
    for (const m of cluster.members.slice(0, 2)) await m.ready();
    await cluster.member(2).start();
    expect(await cluster.client(cluster.member(2)).call(rpc.Auth.userList, {})).toMatchObject({ users: ['ann'] });
    // Make another change, and check that the member's own copy still matches the others'.
    await cluster.client(cluster.member(2)).call(rpc.Auth.userAdd, { name: 'bob', password: 'secret' });
    await cluster.converged();
  }, 300_000);

  it('a member restored from a different backup at the same revision exits with status 20', async () => {
    const other = await ProcessCluster.start({ kinds: ['tsetcd'] });
    try {
      await other.client(other.member(0)).put('old', 'other');
      await restoreFor([0, 1, 2], undefined, { 2: await backUp(other.member(0)) });
    } finally {
      await other.remove();
    }
    const last = cluster.member(2);
    for (const m of cluster.members.slice(0, 2)) m.spawn();
    for (const m of cluster.members.slice(0, 2)) await m.ready();
    last.spawn();
    expect(await last.exit).toEqual({ code: 20, signal: null });
    expect(last.log).toContain('"reason":"othersLackBackup"');
  }, 300_000);

  it('two empty members receive the data of the only restored one', async () => {
    await restoreFor([0]);
    cluster.member(0).spawn();
    await runs(cluster.member(0));
    for (const m of cluster.members.slice(1)) m.spawn();
    for (const m of cluster.members) await m.ready();
    await expectOneStore();
  }, 300_000);

  it('an empty member that started first refuses to serve, also after a restart', async () => {
    await restoreFor([0, 1]);
    const [a, , last] = [cluster.member(0), cluster.member(1), cluster.member(2)];
    last.spawn();
    await runs(last);
    for (const m of cluster.members.slice(0, 2)) m.spawn();
    expect(await last.exit).toEqual({ code: 20, signal: null });
    expect(last.log).toContain('"reason":"memberLacksBackup"');
    for (const m of cluster.members.slice(0, 2)) await m.ready();
    expect(await valueOn(a, 'old')).toBe('value');
    // The empty member must also refuse to start while the restored members are down, since empty members could elect a
    // leader among themselves.
    for (const m of cluster.members.slice(0, 2)) await m.stop();
    last.spawn();
    expect(await last.exit).toEqual({ code: 20, signal: null });
    expect(last.log).toContain('this one lacks data from it');
    // The error must not suggest --unsafe-skip-fencing, which would let empty members serve without the restored data.
    expect(last.log).not.toContain('--unsafe-skip-fencing');
  }, 300_000);

  it('a restored member exits if its peers were bootstrapped without the backup', async () => {
    await restoreFor([2]);
    const [a, b, last] = [cluster.member(0), cluster.member(1), cluster.member(2)];
    for (const m of [a, b]) m.spawn();
    for (const m of [a, b]) await m.ready();
    for (let i = 0; i < 30; i++) await cluster.client(b).put('new', `${i}`);
    // The member must also exit on a restart, when it has a snapshot that combines its peers' log with its own data.
    for (let i = 0; i < 2; i++) {
      last.spawn({ ETCD_SNAPSHOT_COUNT: '10' });
      expect(await last.exit).toEqual({ code: 20, signal: null });
    }
    expect(last.log).toContain('"reason":"othersLackBackup"');
  }, 300_000);
});
