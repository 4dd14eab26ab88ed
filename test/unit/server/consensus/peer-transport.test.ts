import { expect, it } from 'vitest';
import { errors } from '../../../../src/api/status.ts';
import { newRaftMessage } from '../../../../src/raft/message.ts';
import { MessageType } from '../../../../src/raft/types.ts';
import {
  emptyKeyspaceCompactRev,
  nullPeerTransport,
  toPeerKvHash,
} from '../../../../src/server/consensus/peer-transport.ts';
import type { BackendView } from '../../../../src/store/backend.ts';

it.each([
  ['keeps the compact revision of a store with keys', false, 5, 5],
  ['reports emptyKeyspaceCompactRev for a compacted store without keys', true, 5, emptyKeyspaceCompactRev],
  ['reports emptyKeyspaceCompactRev for an empty store compacted at revision 0', true, 0, emptyKeyspaceCompactRev],
  ['keeps compact revision -1 for an empty store that was never compacted', true, -1, -1],
])('toPeerKvHash %s', (_, bare, compactRevision, shown) => {
  expect(toPeerKvHash({ hash: 1, hashRevision: 2, compactRevision, bare }, 3)).toEqual({
    hash: 1,
    hashRevision: 2,
    compactRevision: shown,
    revision: 3,
  });
});

it('nullPeerTransport releases snapshots, reports no peers and fails forwarded requests', () => {
  const reported: unknown[] = [];
  nullPeerTransport.sendSnapshot(newRaftMessage(MessageType.MsgSnap, 2n), {
    release: () => reported.push('released'),
  } as unknown as BackendView);
  nullPeerTransport.versions((versions) => reported.push(versions.size));
  nullPeerTransport.hashes(1, (hashes) => reported.push(hashes.size));
  nullPeerTransport.renewLease(2n, 7n, (error, ttl) => reported.push(error, ttl));
  nullPeerTransport.leaseTimeToLive(2n, 7n, true, (error) => reported.push(error));
  nullPeerTransport.promoteMember(2n, 3n, (error) => reported.push(error));
  expect(reported).toEqual(['released', 0, 0, errors.noLeader, 0, errors.noLeader, errors.noLeader]);
});
