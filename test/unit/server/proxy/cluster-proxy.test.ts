// Tests that a gRPC proxy answers MemberList with itself as a voting member.
import { expect, it } from 'vitest';
import { Cluster } from '../../../../src/api/gen/methods.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { RealClock } from '../../../../src/host/real-clock.ts';
import { ClusterProxy } from '../../../../src/server/proxy/cluster-proxy.ts';
import { GrpcHandlerTable } from '../../../../src/wire/call.ts';
import { InProcessChannel } from '../../../../src/wire/in-process.ts';

it('ClusterProxy lists only itself when there is no resolver prefix', async () => {
  const proxy = new ClusterProxy({
    upstream: { pass: () => undefined },
    log: silentLog,
    hostname: 'edge',
    advertiseClientUrl: '127.0.0.1:23790',
    resolverPrefix: '',
    resolverTtlSeconds: 0,
  } as unknown as ConstructorParameters<typeof ClusterProxy>[0]);
  const table = new GrpcHandlerTable();
  proxy.register(table);
  const channel = new InProcessChannel({
    table,
    clock: new RealClock(),
    onHandlerError: (e) => expect.unreachable(String(e)),
  });
  const { members } = await channel.unary(Cluster.memberList, {});
  expect(members).toEqual([{ ID: 0n, name: 'edge', peerURLs: [], clientURLs: ['127.0.0.1:23790'], isLearner: false }]);
});
