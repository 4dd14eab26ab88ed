// Tests the limit on the watch positions that the gRPC proxy remembers.
import { expect, it, vi } from 'vitest';
import { ParkedWatches } from '../../../../src/server/proxy/parked-watches.ts';

vi.mock('../../../../src/server/proxy/watch-group.ts', () => {
  const hub = { enter() {}, leave() {}, streams: { requestProgressOnce() {} } };
  return { broadcastForReceiver: () => ({ nextRevision: 9, group: { hub }, add() {}, remove() {} }) };
});

it('the proxy remembers a limited number of watch positions, and frees a slot when one expires', () => {
  const expiries = [];
  const upstream = { whenMemberResponds: (then) => then(), clock: { after: (_ms, expire) => expiries.push(expire) } };
  const parked = new ParkedWatches(upstream, 2);
  const watchers = ['a', 'b', 'c'].map((parkingKey) => ({ parkingKey, resumeRevision: 3, nextRevision: 3 }));
  const findPositions = () => watchers.map((watcher) => parked.findPosition(watcher));

  for (const watcher of watchers) parked.park(watcher);
  expect(findPositions()).toEqual([9, 9, 0]);
  expiries[0]();
  parked.park(watchers[2]);
  expect(findPositions()).toEqual([0, 9, 9]);
});
