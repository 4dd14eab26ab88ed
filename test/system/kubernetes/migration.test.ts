// Migrates a live control plane from etcd to our `etcd` image and back, following docs/guides/kubernetes.md.
import { realpathSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { repoRoot } from '../../support/member.ts';
import { isLongForm } from '../containers/container.ts';
import { eventually, Network } from '../containers/network.ts';
import { ControlPlane, type EtcdRelease, tsetcdRelease } from './control-plane.ts';
import { createDeployment, scaleDeployment, Writer } from './workload.ts';

const findEtcd = (version: string): EtcdRelease => ({
  tag: `${version}.5-0`,
  program: realpathSync(join(repoRoot, `.cache/reference/bin/etcd-${version}`)),
});

async function waitForClusterVersion(plane: ControlPlane, version: string): Promise<void> {
  for (const { host, name } of plane.nodes)
    await eventually(`cluster version ${version} on ${name}`, async () =>
      (await host.curl('http://127.0.0.1:2381/metrics')).includes(`cluster_version="${version}"} 1`),
    );
}

async function waitForStorageVersion({ first }: ControlPlane, version: string): Promise<void> {
  await eventually(`storage version ${version}`, async () => {
    const output = await first.etcdctl('endpoint', 'status', '--cluster', '-w', 'json');
    const members = JSON.parse(output) as { Status: { storageVersion: string } }[];
    return members.every(({ Status }) => Status.storageVersion === `${version}.0`);
  });
}

async function expectEqualHashes({ first }: ControlPlane): Promise<void> {
  const { header } = JSON.parse(await first.etcdctl('get', 'none', '-w', 'json')) as { header: { revision: number } };
  const flags = ['--cluster', `--rev=${header.revision}`, '-w', 'json'];
  // Retry, because a member may not have applied the requested revision yet.
  const output = await eventually('the hashes', () => first.etcdctl('endpoint', 'hashkv', ...flags));
  const hashes = (JSON.parse(output) as { HashKV: { hash: number } }[]).map(({ HashKV }) => HashKV.hash);
  expect(hashes).toEqual([hashes[0], hashes[0], hashes[0]]);
}

describe.skipIf(!isLongForm)('a control plane of three members', { timeout: 900_000 }, () => {
  // Each case lists the intermediate versions, because a cluster can move only one minor version at a time.
  it.each([
    ['3.6', ['3.7', '3.6']],
    ['3.5', ['3.6', '3.7', '3.6', '3.5']],
  ])('moves from etcd %s to tsetcd and back without losing a write or an event', async (from, steps) => {
    const plane = await ControlPlane.start(new Network(), 3, findEtcd(from));
    await createDeployment(plane);
    const writer = await Writer.start(plane);
    let [current, replicas] = [from, 0];
    for (const version of steps) {
      if (version < current) {
        // Retry, because the request is refused until the leader has noticed that the previous downgrade is complete.
        await eventually('the downgrade', () => plane.first.etcdctl('downgrade', 'enable', version));
        await waitForClusterVersion(plane, version);
        await waitForStorageVersion(plane, version);
      }
      for (const node of plane.nodes) {
        await node.restartEtcd(version === '3.7' ? tsetcdRelease : findEtcd(version), plane.nodes);
        await writer.waitForWrites();
        await scaleDeployment(plane, ++replicas);
        await expectEqualHashes(plane);
      }
      await waitForClusterVersion(plane, version);
      current = version;
    }
    await writer.verify();
  });
});
