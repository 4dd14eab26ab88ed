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
  ['with keys is compared where both are compacted to the same revision', false, 5, 5],
  ['without any key is compared with none', true, 5, emptyKeyspaceCompactRev],
  ['at the first revision that can be compacted as well', true, 0, emptyKeyspaceCompactRev],
  ['of a store that was never compacted can be made in one way only', true, -1, -1],
])('a hash %s', (_, bare, compactRevision, shown) => {
  expect(toPeerKvHash({ hash: 1, hashRevision: 2, compactRevision, bare }, 3)).toEqual({
    hash: 1,
    hashRevision: 2,
    compactRevision: shown,
    revision: 3,
  });
});

it('a member alone has nobody to ask, and lets go of what it would have sent', () => {
  const told: unknown[] = [];
  nullPeerTransport.sendSnapshot(newRaftMessage(MessageType.MsgSnap, 2n), {
    release: () => told.push('released'),
  } as unknown as BackendView);
  nullPeerTransport.versions((versions) => told.push(versions.size));
  nullPeerTransport.hashes(1, (hashes) => told.push(hashes.size));
  nullPeerTransport.renewLease(2n, 7n, (error, ttl) => told.push(error, ttl));
  nullPeerTransport.leaseTimeToLive(2n, 7n, true, (error) => told.push(error));
  nullPeerTransport.promoteMember(2n, 3n, (error) => told.push(error));
  expect(told).toEqual(['released', 0, 0, errors.noLeader, 0, errors.noLeader, errors.noLeader]);
});
