// Tests the raft proposals that a member makes by itself, such as lease revokes. None may be made twice, in another
// leader's term, or after the member has stopped.
import { beforeEach, describe, expect, it } from 'vitest';
import type { InternalRaftRequest } from '../../../../src/api/gen/etcdserverpb.ts';
import type { ApplyResult, AuthInfo, ProposalCallback } from '../../../../src/api/proposal.ts';
import type { MessageInit } from '../../../../src/api/proto-io.ts';
import { errors, type Status } from '../../../../src/api/status.ts';
import { utf8Bytes, utf8Text } from '../../../../src/base/bytes.ts';
import { silentLog } from '../../../../src/base/log.ts';
import {
  MemberBackgroundTasks,
  type MemberBackgroundTasksOptions,
} from '../../../../src/server/consensus/background-tasks.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

interface Proposed {
  readonly request: MessageInit<InternalRaftRequest>;
  readonly auth: AuthInfo | undefined;
  readonly completion: ProposalCallback;
  readonly onlyInTerm: number;
}

const applied: ApplyResult = { error: undefined, rev: 1, body: [], whenCompacted: undefined };
const root: AuthInfo = { username: 'root', revision: 3 };

/** A fake member with everything that the background tasks depend on. */
class Bench {
  readonly clock = new FakeClock();
  readonly proposed: Proposed[] = [];
  readonly leadership = { isLeader: true };
  readonly raft = { term: 4 };
  readonly members = [1n, 2n].map((id) => ({ id, name: '', clientUrls: [] }));
  readonly cluster = {
    clusterId: 9n,
    version: undefined as string | undefined,
    downgrade: { enabled: false, targetVersion: '' },
    members: () => this.members,
    onChange: () => undefined,
  };
  versions = new Map([[2n, { server: '3.7.4', cluster: '3.7.0' }]]);
  /** The pending requests for the peers' versions. If undefined, the peers respond immediately. */
  asked: (() => void)[] | undefined;
  storageVersion: string | undefined;
  snapshots = 0;
  /** The IDs of the leases that the fake lessor reports as expired. */
  due: bigint[] = [];
  /** The IDs of the leases that were renewed after they were reported as expired. */
  readonly renewed = new Set<bigint>();
  readonly gone = new Set<bigint>();
  checkpoints: { id: bigint; remainingTtl: number }[] = [];
  readonly reads: ((error: Status | undefined) => void)[] = [];
  readonly duties: MemberBackgroundTasks;

  constructor(config: { readonly leaseCheckpoint?: boolean } = {}) {
    this.duties = new MemberBackgroundTasks({
      config: { name: 'a', advertiseClientUrls: ['http://a:1'], ...config },
      memberId: 1n,
      serverVersion: '3.7.1',
      directoryId: 'd1',
      raft: this.raft,
      cluster: this.cluster,
      lessor: {
        due: (max: number) => this.due.splice(0, max),
        has: (id: bigint) => !this.gone.has(id),
        isEnded: (id: bigint) => !this.renewed.has(id),
        checkpointsDue: (max: number) => this.checkpoints.splice(0, max),
      },
      proposals: {
        propose: (
          request: MessageInit<InternalRaftRequest>,
          auth: AuthInfo | undefined,
          completion: ProposalCallback,
          onlyInTerm = 0,
        ) => this.proposed.push({ request, auth, completion, onlyInTerm }),
      },
      reads: { read: (done: (error: Status | undefined) => void) => this.reads.push(done) },
      leadership: this.leadership,
      transport: {
        versions: (done: (versions: unknown) => void) =>
          this.asked === undefined ? done(this.versions) : this.asked.push(() => done(this.versions)),
      },
      clock: this.clock,
      log: silentLog,
      timeoutMs: 7000,
      backend: () => ({
        get: () => (this.storageVersion === undefined ? undefined : utf8Bytes(this.storageVersion)),
        put: (_bucket: string, _key: Uint8Array, value: Uint8Array) => (this.storageVersion = utf8Text(value)),
      }),
      snapshotNow: () => this.snapshots++,
      rootInfo: () => root,
    } as unknown as MemberBackgroundTasksOptions);
  }

  runFor(ms: number): void {
    const end = this.clock.now + ms;
    while (this.clock.step(end - this.clock.now));
    this.clock.now = end;
  }

  /** Completes the oldest proposal. */
  answer(error?: Status, result: ApplyResult | undefined = error === undefined ? applied : undefined): void {
    this.proposed.shift()?.completion.complete(error, result);
  }
}

let bench: Bench;
beforeEach(() => {
  bench = new Bench();
});

describe('publishing member attributes', () => {
  it('retries until the proposal succeeds', () => {
    let done = 0;
    bench.duties.publish(() => done++);
    expect(bench.proposed[0]?.request).toEqual({
      clusterMemberAttrSet: {
        memberID: 1n,
        memberAttributes: { name: 'a', clientUrls: ['http://a:1'], directoryId: 'd1' },
      },
    });
    bench.answer(errors.timeout);
    expect(bench.proposed).toEqual([]);
    bench.runFor(100);
    bench.answer(undefined, { ...applied, error: errors.memberNotFound });
    bench.runFor(100);
    expect(done).toBe(0);
    bench.answer();
    bench.runFor(1000);
    expect([done, bench.proposed.length]).toEqual([1, 0]);
  });

  it('restarts if a snapshot is installed while the proposal is pending', () => {
    let done = 0;
    bench.duties.publish(() => done++);
    bench.duties.snapshotInstalled();
    expect(bench.proposed.length).toBe(2);
    bench.answer(errors.timeout);
    bench.runFor(1000);
    expect([done, bench.proposed.length]).toEqual([0, 1]);
    bench.answer();
    bench.duties.snapshotInstalled();
    expect([done, bench.proposed.length]).toEqual([1, 0]);
  });

  it('stops retrying when the member stops', () => {
    bench.duties.publish(() => expect.unreachable());
    bench.answer(errors.stopped);
    bench.runFor(1000);
    expect(bench.proposed).toEqual([]);
    bench.duties.publish(() => expect.unreachable());
    bench.duties.stop();
    bench.answer();
  });
});

describe('the cluster version', () => {
  const down = { enabled: true, targetVersion: '3.6.0' };
  it.each<[string, { version?: string; other?: string; downgrade?: typeof down }, string | undefined]>([
    ['of a new cluster is the lowest of its members', { other: '3.6.9' }, '3.6.0'],
    ['never exceeds this member’s version', { other: '3.8.0' }, '3.7.0'],
    ['of a new cluster is 3.0.0 while a member has not responded', {}, '3.0.0'],
    ['is unchanged while a member has not responded', { version: '3.6.0' }, undefined],
    ['is raised once all members are upgraded', { version: '3.6.0', other: '3.7.0' }, '3.7.0'],
    ['is unchanged if all members already match it', { version: '3.7.0', other: '3.7.0' }, undefined],
    ['is not lowered without a downgrade request', { version: '3.7.0', other: '3.6.0' }, undefined],
    ['is lowered when a downgrade is enabled', { version: '3.7.0', other: '3.7.0', downgrade: down }, '3.6.0'],
    [
      'stays at the downgrade target once it is reached',
      { version: '3.6.0', other: '3.7.0', downgrade: down },
      undefined,
    ],
    [
      'is not lowered if a member already runs the downgrade target',
      { version: '3.7.0', other: '3.6.0', downgrade: down },
      undefined,
    ],
    [
      'is not lowered to two minor versions below the members',
      { version: '3.6.0', other: '3.7.0', downgrade: { ...down, targetVersion: '3.5.0' } },
      undefined,
    ],
    [
      'is not lowered by two minor versions',
      { version: '3.7.0', other: '3.7.0', downgrade: { ...down, targetVersion: '3.5.0' } },
      undefined,
    ],
  ])('%s', (_, { version, other, downgrade }, wanted) => {
    bench.cluster.version = version;
    if (downgrade !== undefined) bench.cluster.downgrade = downgrade;
    bench.versions = new Map(other === undefined ? [] : [[2n, { server: other, cluster: '' }]]);
    bench.duties.monitorVersion();
    expect(bench.proposed.map((p) => p.request)).toEqual(
      wanted === undefined ? [] : [{ clusterVersionSet: { ver: wanted } }],
    );
  });

  it('is proposed only by the leader, one proposal at a time', () => {
    bench.leadership.isLeader = false;
    bench.duties.monitorVersion();
    expect(bench.proposed).toEqual([]);
    bench.leadership.isLeader = true;
    bench.duties.monitorVersion();
    bench.duties.monitorVersion();
    expect(bench.proposed).toHaveLength(1);
    bench.answer(errors.timeout);
    bench.duties.start();
    bench.runFor(4000);
    expect(bench.proposed).toHaveLength(1);
    bench.answer();
    bench.duties.stop();
    bench.duties.monitorVersion();
    bench.runFor(10_000);
    expect(bench.proposed).toEqual([]);
  });

  it.each<[string, () => void]>([
    ['steps down', () => (bench.leadership.isLeader = false)],
    ['stops', () => bench.duties.stop()],
  ])('is not proposed by a leader that %s while waiting for peer versions', (_, change) => {
    bench.asked = [];
    bench.duties.monitorVersion();
    bench.duties.monitorVersion();
    expect(bench.asked).toHaveLength(2);
    bench.asked.shift()?.();
    expect(bench.proposed).toHaveLength(1);
    bench.answer(errors.timeout);
    change();
    bench.asked.shift()?.();
    expect(bench.proposed).toEqual([]);
  });

  it.each([
    [undefined, 1],
    ['3.0.0', 1],
    ['3.6.0', 0],
  ])(
    'is checked after a member publishes its attributes only while undecided (version %s: %i checks)',
    (version, checks) => {
      bench.cluster.version = version;
      bench.asked = [];
      bench.duties.memberPublished();
      expect(bench.asked).toHaveLength(checks);
    },
  );

  it('is raised from 3.0.0 at once if the last member started during that proposal', () => {
    const all = bench.versions;
    bench.versions = new Map();
    bench.duties.monitorVersion();
    bench.versions = all;
    bench.duties.memberPublished();
    bench.cluster.version = '3.0.0';
    bench.answer();
    expect(bench.proposed.map((p) => p.request)).toEqual([{ clusterVersionSet: { ver: '3.7.0' } }]);
  });

  it('is not lowered to 3.0.0 by an older check that finishes later', () => {
    bench.asked = [];
    bench.duties.monitorVersion();
    bench.duties.monitorVersion();
    bench.asked.pop()?.();
    bench.versions = new Map();
    bench.asked.pop()?.();
    expect(bench.proposed.map((p) => p.request)).toEqual([{ clusterVersionSet: { ver: '3.7.0' } }]);
  });

  it('is the lowest version that any of four members reports', () => {
    bench.members.push({ id: 3n }, { id: 4n });
    bench.versions = new Map(
      ['3.7.0', '3.5.2', '3.6.1'].map((server, i): [bigint, { server: string; cluster: string }] => [
        BigInt(i + 2),
        { server, cluster: '' },
      ]),
    );
    bench.duties.monitorVersion();
    expect(bench.proposed.map((p) => p.request)).toEqual([{ clusterVersionSet: { ver: '3.5.0' } }]);
  });

  it('is copied to the storage version at the next check, or once the leader has set it', () => {
    bench.leadership.isLeader = false;
    bench.cluster.version = '3.6.0';
    bench.duties.monitorVersion();
    expect(bench.storageVersion).toBe('3.6.0');
    bench.leadership.isLeader = true;
    bench.duties.monitorVersion();
    bench.cluster.version = '3.7.0';
    bench.answer();
    expect(bench.storageVersion).toBe('3.7.0');
  });

  it('sets the storage version from 3.6 on, and forces a snapshot on a downgrade', () => {
    const follow = (version: string): unknown[] => {
      bench.cluster.version = version;
      bench.duties.updateStorageVersion();
      return [bench.storageVersion, bench.snapshots];
    };
    expect(follow('3.5.0')).toEqual([undefined, 0]);
    expect(follow('3.6.0')).toEqual(['3.6.0', 0]);
    expect(follow('3.7.0')).toEqual(['3.7.0', 0]);
    bench.cluster.downgrade = down;
    expect(follow('3.7.0')).toEqual(['3.7.0', 0]);
    expect(follow('3.6.0')).toEqual(['3.6.0', 1]);
    expect(follow('3.6.0')).toEqual(['3.6.0', 1]);
    bench.duties.stop();
    expect(follow('3.7.0')).toEqual(['3.6.0', 1]);
  });
});

describe('expired leases', () => {
  const revoked = (): unknown[] => bench.proposed.map((p) => p.request.leaseRevoke?.ID);
  const ids = (n: number): bigint[] => Array.from({ length: n }, (_, i) => BigInt(i + 1));
  beforeEach(() => bench.duties.start());

  it('are revoked as root in the current term, after a quorum confirms the leader', () => {
    bench.due = [7n];
    bench.runFor(499);
    expect(bench.reads).toEqual([]);
    bench.runFor(1);
    expect([bench.reads.length, revoked()]).toEqual([1, []]);
    bench.reads.shift()?.(undefined);
    expect(bench.proposed).toMatchObject([{ request: { leaseRevoke: { ID: 7n } }, auth: root, onlyInTerm: 4 }]);
    bench.answer();
    expect(bench.duties.expiredLeases).toBe(1);
  });

  it('trigger no ReadIndex request while there are none', () => {
    bench.runFor(5000);
    expect(bench.reads).toEqual([]);
  });

  it('are skipped if revoked or renewed during the leadership check', () => {
    bench.due = ids(3);
    bench.runFor(500);
    bench.gone.add(1n);
    bench.renewed.add(2n);
    bench.reads.shift()?.(undefined);
    expect(revoked()).toEqual([3n]);
  });

  it('are revoked 16 at a time, skipping those renewed in the meantime', () => {
    bench.due = ids(40);
    bench.renewed.add(2n);
    bench.runFor(500);
    bench.reads.shift()?.(undefined);
    expect(revoked()).toEqual([1n, ...ids(17).slice(2)]);
    bench.renewed.add(18n);
    bench.answer();
    expect(revoked().at(-1)).toBe(19n);
    // A failed revoke does not block the others. The next expiry check will find its lease again.
    bench.answer(errors.timeout);
    expect(revoked().at(-1)).toBe(20n);
    while (bench.proposed.length > 0) bench.answer();
    expect(bench.duties.expiredLeases).toBe(37);
  });

  it.each<[string, () => void]>([
    ['loses its quorum', () => bench.reads.shift()?.(errors.timeout)],
    ['steps down', () => ((bench.leadership.isLeader = false), bench.reads.shift()?.(undefined))],
    ['has moved to a later term', () => (bench.raft.term++, bench.reads.shift()?.(undefined))],
    ['stops', () => (bench.duties.stop(), bench.reads.shift()?.(undefined))],
  ])('are not revoked by a leader that %s', (_, change) => {
    bench.due = [7n];
    bench.runFor(500);
    change();
    expect(bench.proposed).toEqual([]);
  });

  it('are not collected while a full batch waits for revocation, and again once it shrinks', () => {
    const scan = (): void => {
      bench.runFor(500);
      bench.reads.shift()?.(undefined);
    };
    bench.due = ids(1500);
    for (let i = 0; i < 4; i++) scan();
    expect(bench.due).toHaveLength(500);
    for (let i = 0; i < 500; i++) bench.answer();
    scan();
    while (bench.proposed.length > 0) bench.answer();
    expect(bench.duties.expiredLeases).toBe(1500);
  });

  it('are left to the next leader if the term changes while revokes are queued', () => {
    bench.due = ids(40);
    bench.runFor(500);
    bench.reads.shift()?.(undefined);
    bench.raft.term++;
    while (bench.proposed.length > 0) bench.answer(errors.notLeader);
    expect(bench.duties.expiredLeases).toBe(0);
  });

  it('are collected only on the leader, one batch at a time', () => {
    bench.leadership.isLeader = false;
    bench.due = ids(1000);
    bench.runFor(1000);
    expect(bench.reads).toEqual([]);
    bench.leadership.isLeader = true;
    bench.runFor(2000);
    expect([bench.reads.length, bench.due.length]).toEqual([1, 500]);
    bench.reads.shift()?.(errors.timeout);
    bench.runFor(500);
    expect([bench.reads.length, bench.due.length]).toEqual([1, 0]);
  });
});

it('lease checkpoints are proposed only if enabled, by the leader and for its term', () => {
  const checkpoint = { id: 7n, remainingTtl: 60 };
  bench.checkpoints = [checkpoint];
  bench.duties.start();
  bench.runFor(1000);
  expect(bench.proposed).toEqual([]);
  bench = new Bench({ leaseCheckpoint: true });
  bench.leadership.isLeader = false;
  bench.checkpoints = [checkpoint];
  bench.duties.start();
  bench.runFor(1000);
  expect(bench.proposed).toEqual([]);
  bench.leadership.isLeader = true;
  bench.runFor(1000);
  expect(bench.proposed).toMatchObject([
    { request: { leaseCheckpoint: { checkpoints: [{ ID: 7n, remainingTTL: 60 }] } }, auth: undefined, onlyInTerm: 4 },
  ]);
});
