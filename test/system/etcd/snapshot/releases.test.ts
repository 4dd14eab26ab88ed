// Tests that each etcd release can change a snapshot of tsetcd, whose leaves span several pages.
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { connect, rpc } from '../../../../src/client/index.ts';
import { ProcessCluster } from '../../../support/cluster.ts';
import { command, freePorts, httpGet, MemberProcess, referenceProgram, run, scratch } from '../../../support/member.ts';
import { until } from '../../../support/wait.mjs';
import { releases } from '../client/releases.ts';

const keys = 800;
const valueSizes = [0, 10, 1000, 2100, 5000, 300, 70_000, 1, 40, 900, 12];

async function runOk(...[program = '', ...words]: string[]): Promise<void> {
  const result = await run(program, words);
  expect(result, result.stderr).toMatchObject({ code: 0 });
}

/** Overwrites and deletes keys throughout the file, compacts, and returns the hashes on the way. */
async function changeAndHash({ endpoint }: MemberProcess) {
  const client = connect({ endpoints: [endpoint], requestTimeoutMs: 30_000 });
  onTestFinished(() => client.close());
  const hashKV = async () => (await client.call(rpc.Maintenance.hashKV, { revision: 0 })).hash;
  const restored = await hashKV();
  for (let i = 0; i < keys; i += 30) await client.put(`k/${i}`, 'new');
  await client.call(rpc.KV.deleteRange, { key: Buffer.from('k/3'), rangeEnd: Buffer.from('k/6') });
  await client.put('last', 'x');
  await client.call(rpc.KV.compact, { revision: (await client.status()).header!.revision, physical: true });
  await client.put('last', 'y');
  const compacted = await hashKV();
  await client.call(rpc.Maintenance.defragment, {});
  return { restored, compacted, defragmented: await hashKV() };
}

it.runIf([...releases, 'etcdctl-3.4'].every(referenceProgram))(
  'etcd 3.6 accepts a snapshot from a leader, and 3.4 to 3.7 restore, change and compact it with the same hashes',
  { timeout: 180_000 },
  async () => {
    // With a member of 3.6, the cluster has that version. etcd 3.6 refuses a snapshot of any 3.7 cluster.
    const cluster = await ProcessCluster.start({
      kinds: ['tsetcd', 'tsetcd', 'etcd'],
      commands: { 2: [referenceProgram('etcd-3.6')!] },
      args: ['--snapshot-count=200', '--snapshot-catchup-entries=100'],
    });
    onTestFinished(cluster.remove);
    const [source, follower] = [cluster.member(0), cluster.member(2)];
    const client = cluster.client(source);
    await until(
      'the cluster version',
      async () => (await httpGet(`${source.url}/version`, 30_000)).body.includes('"3.6.0"'),
      30_000,
    );
    await follower.stop();
    // It may have been the leader. A read waits for the next one, while a write that is forwarded to it is lost.
    await client.get('none');
    const put = (i: number) => client.put(`k/${i}`, Buffer.alloc(valueSizes[i % valueSizes.length]!, i));
    for (let at = 0; at < keys; at += 20) await Promise.all(Array.from({ length: 20 }, (_, i) => put(at + i)));
    await follower.start();
    await cluster.converged();
    expect(follower.log).toContain('applied snapshot');
    const { dir } = scratch();
    const file = join(dir, 'snapshot.db');
    await runOk(...command, `--endpoints=${source.endpoint}`, 'snapshot', 'save', file);
    const expected = await changeAndHash(follower);
    await cluster.converged();
    await cluster.remove();

    for (const release of releases) {
      const [clientPort = 0, peerPort = 0] = await freePorts(2);
      const [dataDir, peerUrl] = [join(dir, release), `http://127.0.0.1:${peerPort}`];
      const etcdutl = referenceProgram('etcdutl')!;
      await runOk(
        ...[release === 'etcd-3.4' ? referenceProgram('etcdctl-3.4')! : etcdutl, 'snapshot', 'restore', file],
        ...[
          `--data-dir=${dataDir}`,
          `--initial-cluster=default=${peerUrl}`,
          `--initial-advertise-peer-urls=${peerUrl}`,
        ],
      );
      const member = new MemberProcess({ command: [referenceProgram(release)!], dataDir, clientPort, peerPort });
      onTestFinished(() => void member.stop('SIGKILL'));
      await member.start();
      expect(await changeAndHash(member), release).toEqual(expected);
      await member.stop('SIGKILL');
    }
  },
);
