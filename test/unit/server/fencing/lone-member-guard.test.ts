// Tests how a member whose data lists no peers reacts when peers connect: whether it accepts them, refuses them or
// stops.
import { describe, expect, it } from 'vitest';
import { InternalRaftRequest, PutRequest } from '../../../../src/api/gen/etcdserverpb.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { type Entry, EntryType } from '../../../../src/raft/types.ts';
import type { ClusterMember } from '../../../../src/server/membership/member-json.ts';
import type { RemoteClusterView } from '../../../../src/server/membership/remote-cluster.ts';
import { LoneMemberGuard } from '../../../../src/server/fencing/lone-member-guard.ts';
import { Markers } from '../../../../src/server/fencing/markers.ts';
import { nextTurn } from '../../../support/wait.mjs';
import { clock } from '../bootstrap/harness.ts';

const member = (id: bigint, more: Partial<ClusterMember> = {}): ClusterMember => ({
  id,
  name: `m${id}`,
  peerUrls: [`http://127.0.0.1:${id}`],
  clientUrls: ['http://127.0.0.1:9'],
  isLearner: false,
  ...more,
});

const call = (from: string, cluster = 'c'): { headers: ReadonlyMap<string, string> } => ({
  headers: new Map([
    ['x-server-from', from],
    ['x-etcd-cluster-id', cluster],
    ['x-peerurls', `http://127.0.0.1:${from}`],
  ]),
});

const grown = (): RemoteClusterView => ({ clusterId: 12n, members: [member(1n), member(2n)] });

function newMarkers(): Markers {
  const disk = new MemoryDisk(clock);
  disk.mkdir('member', 0o700);
  return new Markers(disk, 'member', silentLog);
}

class World {
  readonly lone: LoneMemberGuard;
  members = [member(1n)];
  readonly removed = new Set<bigint>();
  readonly asked: string[] = [];
  stops = 0;

  /** @param view  returns the cluster as a connecting peer reports it */
  constructor(view: () => RemoteClusterView | undefined = grown, markers = newMarkers()) {
    const members = (urls: readonly string[]): Promise<RemoteClusterView | undefined> => {
      this.asked.push(...urls);
      return Promise.resolve(view());
    };
    this.lone = new LoneMemberGuard({ members }, markers, silentLog);
  }

  recovered(founders = 0, { isForced = false, entries = [] as Entry[], snapshotTerm = 0 } = {}): void {
    const cluster = { members: () => this.members, isRemoved: (id: bigint) => this.removed.has(id) };
    this.lone.recovered({
      memberId: 1n,
      clusterId: 12n,
      cluster,
      bootstrapSize: founders,
      isForced,
      raft: { entries, snapshotTerm },
      onStop: () => this.stops++,
    });
  }
}

describe('LoneMemberGuard', () => {
  it.each(['before it knows its ids', 'before it has applied its log'])(
    'waits until it has started to query a peer that connects %s',
    async (when) => {
      const w = new World();
      if (when.endsWith('log')) w.recovered();
      expect(w.lone.refuses(call('2'))).toBe(true);
      if (!when.endsWith('log')) w.recovered();
      expect(w.asked).toEqual([]);
      await w.lone.started();
      expect(w.asked).toEqual(['http://127.0.0.1:2']);
      expect(w.stops).toBe(1);
    },
  );

  it('refuses peers that connect after startup and requests a stop once for each', async () => {
    const w = new World();
    w.recovered();
    await w.lone.started();
    for (const from of ['2', '3', '2']) expect(w.lone.refuses(call(from))).toBe(true);
    await expect.poll(() => w.stops).toBe(2);
    expect(w.lone.refuses(call('2'))).toBe(true);
    expect(w.stops).toBe(2);
  });

  it('queries a peer again, without stopping, while its answers are inconclusive', async () => {
    const answers = [
      undefined,
      { clusterId: 12n, members: [member(1n, { clientUrls: [] }), member(2n)] },
      { ...grown(), clusterId: 13n },
    ];
    const w = new World(() => answers.shift());
    w.recovered();
    await w.lone.started();
    for (let i = 1; i <= 4; i++) {
      expect(w.lone.refuses(call('2'))).toBe(true);
      await expect.poll(() => w.asked.length).toBe(i);
      await new Promise((resolve) => setImmediate(resolve));
    }
    expect(w.stops).toBe(0);
  });

  it('passes requests from other clusters, itself, removed members or no sender', async () => {
    const w = new World();
    w.removed.add(3n);
    w.recovered();
    await w.lone.started();
    for (const request of [call('2', 'd'), call('1'), call('3'), call('x'), { headers: new Map<string, string>() }])
      expect(w.lone.refuses(request)).toBe(false);
    expect(w.asked).toEqual([]);
  });

  it('stops refusing peers once a second member has been added', async () => {
    const w = new World();
    w.recovered();
    expect(w.lone.refuses(call('2'))).toBe(true);
    w.members = [member(1n), member(2n)];
    await w.lone.started();
    expect(w.lone.refuses(call('2'))).toBe(false);
    w.members = [member(1n)];
    expect(w.lone.refuses(call('2'))).toBe(false);
    expect(w.asked).toEqual([]);
  });

  it('keeps refusing members of its former cluster after new members are added', () => {
    const markers = newMarkers();
    markers.write('sole-by-choice', new Set([3n]));
    const w = new World(grown, markers);
    w.members = [member(1n), member(2n)];
    w.recovered();
    expect(['2', '3', '4'].map((from) => w.lone.refuses(call(from)))).toEqual([false, true, false]);
  });

  it('is inactive on a member that joins, bootstraps with peers or knows another member', () => {
    for (const [members, founders, isAlone] of [
      [[], 1, true],
      [[], 3, false],
      [[], 0, false],
      [[member(1n)], 3, true],
      [[member(2n)], 1, false],
    ] as const) {
      const w = new World();
      w.members = [...members];
      w.recovered(founders);
      expect(w.lone.refuses(call('4'))).toBe(isAlone);
    }
  });
});

const entry = (Data: Uint8Array): Entry => ({ Type: EntryType.EntryNormal, Term: 2, Index: 2, Data });
const election = entry(new Uint8Array(0));
const put = entry(InternalRaftRequest.encode({ ...InternalRaftRequest.create(), put: PutRequest.create() }));

it.each([
  ['always stops a new member', {}, [1, 1, 1]],
  ['always stops a member with data', { snapshotTerm: 4 }, [1, 1, 1]],
  ['stops a restored member only before it serves', { snapshotTerm: 1 }, [1, 0, 0]],
  [
    'stops a restored, previously refused member only before it serves',
    { snapshotTerm: 1, entries: [election] },
    [1, 0, 0],
  ],
  ['never stops a restored member that has served', { snapshotTerm: 1, entries: [election, put] }, [0, 0, 0]],
  ['never stops a member that forced a new cluster', { isForced: true }, [0, 0, 0]],
])('when a former peer connects, LoneMemberGuard %s', async (_, how, expected) => {
  const markers = newMarkers();
  const stopsFor = async (w: World, from: string): Promise<number> => {
    w.stops = 0;
    w.lone.refuses(call(from));
    await nextTurn();
    return w.stops;
  };
  const first = new World(grown, markers);
  first.recovered(0, how);
  await first.lone.started();
  const before = await stopsFor(first, '2');
  first.lone.serves();
  const after = await stopsFor(first, '3');
  const second = new World(grown, markers);
  second.recovered();
  await second.lone.started();
  expect([before, after, await stopsFor(second, '4')]).toEqual(expected);
  // The peers that did not make the member stop are saved in the `sole-by-choice` file, so that they stay refused.
  expect([...markers.read('sole-by-choice').keys()]).toEqual([2n, 3n, 4n].filter((_, i) => expected[i] === 0));
});
