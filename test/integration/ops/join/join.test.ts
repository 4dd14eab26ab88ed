// Tests the version check that `tsetcd server --join` makes before adding a member.
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, it } from 'vitest';
import { silentLog } from '../../../../src/base/log.ts';
import { joinCluster, type JoinOptions } from '../../../../src/ops/join/join.ts';
import { buildServerConfig } from '../../../../src/server/config/build-config.ts';
import { readServerOptions } from '../../../../src/server/config/options.ts';
import { FakeCluster } from '../../../support/fake-member.ts';
import { freePorts } from '../../../support/free-ports.mjs';
import { joinClientOptions } from '../../../../src/commands/server/join-client.ts';
import { processClock } from '../../../../src/host/process-clock.ts';
import { withReason } from '../../../support/error-reason.ts';

it('joinCluster refuses an etcd 3.4 cluster as too old', async () => {
  // Imitate the peer endpoint of etcd 3.4.
  const peer = createServer((request, response) => {
    response.setHeader('X-Etcd-Cluster-Id', '7');
    if (request.url === '/members')
      response.end('[{"id":1,"peerURLs":["http://127.0.0.1:1"],"name":"m1","clientURLs":["http://127.0.0.1:2"]}]\n');
    else if (request.url === '/version') response.end('{"etcdserver":"3.4.23","etcdcluster":"3.4.0"}');
    else response.writeHead(404).end('404 page not found\n');
  });
  await new Promise<void>((resolve) => peer.listen(0, '127.0.0.1', resolve));
  const peerURLs = [`http://127.0.0.1:${(peer.address() as AddressInfo).port}`];
  const cluster = await FakeCluster.start([{ status: { version: '3.4.23' }, member: { peerURLs } }]);
  try {
    const [clientPort = 0, peerPort = 0] = await freePorts(2);
    const argv = ['--name=late', '--join', cluster.endpoints.join(',')];
    argv.push(`--listen-client-urls=http://127.0.0.1:${clientPort}`, `--listen-peer-urls=http://127.0.0.1:${peerPort}`);
    const { config } = buildServerConfig(
      readServerOptions({ argv, env: {}, readFile: () => '', parseYaml: () => undefined }),
    );
    await expect(
      joinCluster({
        config: config as JoinOptions['config'],
        log: silentLog,
        clock: processClock,
        clientOptions: () => joinClientOptions(config as JoinOptions['config'], {}),
      }),
    ).rejects.toThrow(withReason('clusterTooOld', '3.4', '3.6'));
  } finally {
    await cluster.close();
    peer.close();
  }
});
