// Runs a control plane with our `etcd` image in kubeadm's static pod, and validates the chart against its API server.
import { renameSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { hasImages, isLongForm } from '../containers/container.ts';
import { eventually, Network } from '../containers/network.ts';
import { ControlPlane, tsetcdRelease } from './control-plane.ts';
import type { Pod } from './pod.ts';
import { createDeployment, namespace, scaleDeployment } from './workload.ts';

describe.skipIf(!hasImages)("kubeadm's control plane", { timeout: 300_000 }, () => {
  let plane: ControlPlane;
  beforeAll(async () => {
    plane = await ControlPlane.start(new Network());
    await createDeployment(plane);
  }, 300_000);

  it("runs in kubeadm's default manifest, with only the image changed", async () => {
    const running = plane.first.readManifest('etcd');
    await plane.first.kubeadm('etcd local');
    const { containers, ...rest } = plane.first.readManifest('etcd').spec;
    expect(containers[0]?.image).toMatch(/\/etcd:3\.6\./);
    const image = `localhost/etcd:${tsetcdRelease.tag}`;
    expect(running.spec).toEqual({ ...rest, containers: [{ ...containers[0], image }] });
  });

  it('accepts the chart with all its parts, under the restricted pod security standard', async () => {
    const labels = { 'pod-security.kubernetes.io/enforce': 'restricted' };
    await plane.request('POST', '/api/v1/namespaces', { metadata: { name: 'strict', labels } });
    const config = { 'quota-backend-bytes': 8 * 2 ** 30 };
    const values = {
      config,
      tls: { existingSecret: 'tls' },
      auth: { existingSecret: 'auth' },
      backup: { enabled: true },
      networkPolicy: { enabled: true },
    };
    const deploy = (more: object) =>
      plane.deployChart('db', { ...values, ...more }, '--namespace=strict', '--no-hooks');
    await deploy({});
    const pods = await eventually('three members and the backup job', async () => {
      const found = await plane.list<Pod>('/api/v1/namespaces/strict/pods');
      return found.length === 4 && found;
    });
    expect(pods[0]?.spec.containers[0]?.args).toContain('--quota-backend-bytes=8589934592');

    const readTemplate = async () =>
      (await plane.get<{ spec: { template: object } }>('/apis/apps/v1/namespaces/strict/statefulsets/db-tsetcd')).spec
        .template;
    const template = await readTemplate();
    // Scaling must leave the pod template unchanged, so that no member is restarted.
    await deploy({ replicas: 5 });
    expect(await readTemplate()).toEqual(template);
    await expect(deploy({ config: { 'wal-dir': '/wal' } })).rejects.toThrow('config.wal-dir is not supported');
    await plane.helm('uninstall', 'db', '--namespace=strict');
  });

  it('schedules pods before and after etcd is killed', async () => {
    await scaleDeployment(plane, 5);
    await plane.request('POST', `${namespace}/secrets`, {
      metadata: { name: 'login' },
      stringData: { password: 'kept' },
    });
    await plane.first.etcd!.stop('SIGKILL');
    await plane.first.restartEtcd(tsetcdRelease, plane.nodes);
    await scaleDeployment(plane, 10);
    expect(await plane.get(`${namespace}/secrets/login`)).toMatchObject({ data: { password: btoa('kept') } });
    expect(await plane.first.etcdctl('get', '/registry/deployments/default/web', '--keys-only')).toContain('web');
  });

  // This test follows the restore procedure in docs/guides/kubernetes.md.
  it.skipIf(!isLongForm)('is restored from a backup', async () => {
    const node = plane.first;
    // Start etcd again, because the process that the previous test started was killed when that test ended.
    await node.restartEtcd(tsetcdRelease, plane.nodes);
    const secret = { metadata: { name: 'deleted' }, stringData: { password: 'kept' } };
    await eventually('a write', () => plane.request('POST', `${namespace}/secrets`, secret));
    await node.etcdctl('snapshot', 'save', '/var/lib/etcd/snapshot.db');
    await plane.request('DELETE', `${namespace}/secrets/deleted`);
    await plane.stopComponents();
    await node.etcd!.stop();
    const peerUrl = `https://${node.host.address}:2380`;
    await node.exec(
      ...['etcdutl', 'snapshot', 'restore', '/var/lib/etcd/snapshot.db', '--data-dir=/var/lib/etcd/restored'],
      ...[
        `--name=${node.name}`,
        `--initial-advertise-peer-urls=${peerUrl}`,
        `--initial-cluster=${node.name}=${peerUrl}`,
      ],
      ...['--bump-revision=1000000000', '--mark-compacted'],
    );
    const dataDir = join(node.root, 'var/lib/etcd');
    renameSync(join(dataDir, 'member'), join(dataDir, 'member.old'));
    renameSync(join(dataDir, 'restored/member'), join(dataDir, 'member'));
    await node.restartEtcd(tsetcdRelease, plane.nodes);
    await plane.startComponents();
    expect(await plane.get(`${namespace}/secrets/deleted`)).toMatchObject({ data: { password: btoa('kept') } });
    await scaleDeployment(plane, 15);
  });
});
