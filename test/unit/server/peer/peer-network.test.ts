// Tests a member's assembled peer network: what it reports about the member, and that closing it stops everything.
import { expect, it } from 'vitest';
import { InternalRaftRequest } from '../../../../src/api/gen/etcdserverpb.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { MetricsRegistry } from '../../../../src/base/metrics.ts';
import { newRaftMessage } from '../../../../src/raft/message.ts';
import { MessageType } from '../../../../src/raft/types.ts';
import type { Member } from '../../../../src/server/consensus/member.ts';
import { Markers } from '../../../../src/server/fencing/markers.ts';
import { createPeerFence } from '../../../../src/server/fencing/peer-fence.ts';
import { peerIdentityHeaders } from '../../../../src/server/peer/compatibility.ts';
import type { PeerClient } from '../../../../src/server/peer/peer-client.ts';
import { createPeerNetwork } from '../../../../src/server/peer/peer-network.ts';
import { fetchPartitionReport } from '../../../../src/server/peer/peer-requests.ts';
import { raftNotRunningMessage, removedSenderMessage } from '../../../../src/server/peer/transport.ts';
import type { HttpRequest, HttpResponse } from '../../../../src/wire/http/http.ts';
import { configFromArgs } from '../bootstrap/harness.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

it('createPeerNetwork serves its member until closed, then releases timers and threads', () => {
  const clock = new FakeClock({ wallOffsetMs: 0 });
  const disk = new MemoryDisk(clock);
  let threads = 0;
  disk.thread = () => (threads++, { submit: () => undefined, pending: 0, close: () => threads-- });
  disk.mkdir('member', 0o700);
  const markers = new Markers(disk, 'member', silentLog);
  // A removal time in the future comes from a wrong clock, and is not reported.
  markers.write(
    'forced-out',
    new Map([
      [2n, 10],
      [3n, 101],
    ]),
  );
  clock.now = 100_000;
  const side = createPeerNetwork({
    config: configFromArgs(),
    clock,
    log: silentLog,
    disk,
    registry: new MetricsRegistry(),
    memberId: 1n,
    clusterId: 9n,
    serverVersion: '3.7.1',
    snapDir: 'snap',
    databasePath: String,
    rowCopy: () => undefined,
    buildIndex: () => Promise.resolve(),
    timesFrom: () => [].values(),
    tls: undefined,
  });
  const { transport } = side;
  const message = { ...newRaftMessage(MessageType.MsgHeartbeat, 1n), from: 2n };
  expect(transport.receive(message)).toBe(raftNotRunningMessage);
  expect(transport.own.peerUrls()).toEqual(['http://localhost:2380']);
  const stepped: unknown[] = [];
  const member = {
    memberId: 1n,
    appliedIndex: 7,
    cluster: {
      members: () => [4n, 5n, 0xabn].map((id) => ({ id, clientUrls: [] })),
      member: () => ({ peerUrls: ['http://moved:1'] }),
      isRemoved: () => false,
      isDurablyRemoved: (id: bigint) => id === 3n,
    },
    step: (m: unknown) => stepped.push(m),
    clock,
    random: { u64: () => 7n },
  } as unknown as Member;
  const unapplied = [4n, 0xabn].map((memberID, i) => ({
    Type: 0,
    Term: 2,
    Index: 8 + i,
    Data: InternalRaftRequest.encode({ clusterMemberAttrSet: { memberID } }),
  }));
  const fence = createPeerFence({
    member,
    raft: { entriesBetween: (from) => unapplied.filter(({ Index }) => Index >= from) },
    transport,
    markers,
    clock,
    log: silentLog,
    admission: undefined,
    onRemoved: () => undefined,
  });
  side.bind(member, fence);
  expect(transport.own.peerUrls()).toEqual(['http://moved:1']);
  expect([transport.receive(message), transport.receive({ ...message, from: 3n }), stepped.length]).toEqual([
    undefined,
    removedSenderMessage,
    1,
  ]);
  // A member reports the peers that it removed by forcing a new cluster, and those that its log is about to publish.
  const client = {
    request: ({ method, path }, done) =>
      side.handler(
        { method, path, headers: new Map() } as unknown as HttpRequest,
        {
          head: (status, headers) => done(undefined, { status, headers }),
          end: () => undefined,
        } as unknown as HttpResponse,
      ),
  } as PeerClient;
  const reported: unknown[] = [];
  fetchPartitionReport(client, 1000, (report) => reported.push(report));
  expect(reported).toMatchObject([
    { forcedOut: new Map([[2n, 90]]), goneOnWithout: new Map(), publishing: [4n, 0xabn] },
  ]);
  // Begin a snapshot transfer, which starts a disk thread beside that of the absence log.
  const headers = new Map(
    Object.entries(peerIdentityHeaders({ ...transport.own, memberId: 2n })).map(([name, value]) => [
      name.toLowerCase(),
      value,
    ]),
  );
  side.handler({ method: 'POST', path: '/raft/snapshot', headers } as unknown as HttpRequest, {} as HttpResponse);
  expect(threads).toBe(2);
  fence.close();
  side.close();
  expect([transport.receive(message), clock.step(), threads]).toEqual([raftNotRunningMessage, false, 0]);
});
