// Tests storing the cluster's membership. The expected bytes and IDs come from etcd 3.7.1 with the peer URL
// http://127.0.0.1:42380, after adding and removing a learner.
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { errors } from '../../../../src/api/status.ts';
import { utf8Text } from '../../../../src/base/bytes.ts';
import { ConfChangeType } from '../../../../src/raft/types.ts';
import { ClusterMembership } from '../../../../src/server/membership/cluster.ts';
import { computeClusterId, formatIdAsHex, computeMemberId } from '../../../../src/server/membership/ids.ts';
import {
  decodeMember,
  decodeMemberContext,
  encodeMemberContext,
  formatMemberJson,
  type ClusterMember,
} from '../../../../src/server/membership/member-json.ts';
import {
  checkAddVoter,
  checkPromoteMember,
  checkRemoveMember,
} from '../../../../src/server/membership/reconfig-rules.ts';
import { ModelBackend } from '../mvcc/model-backend.ts';

const golden = (name: string): string =>
  readFileSync(join(import.meta.dirname, '../../../data/membership', `v2-${name}.json`), 'utf8');

const one: ClusterMember = {
  id: 0x667880157b8812c8n,
  peerUrls: ['http://127.0.0.1:42380'],
  isLearner: false,
  name: 'default',
  clientUrls: ['http://127.0.0.1:42379'],
};
const learner: ClusterMember = {
  id: 0x4ad97ea3b2ec475n,
  peerUrls: ['http://127.0.0.1:42999'],
  isLearner: true,
  name: '',
  clientUrls: [],
};
const voter = (id: bigint, name = `m${id}`): ClusterMember => ({
  id,
  peerUrls: [`http://h${id}:2380`],
  isLearner: false,
  name,
  clientUrls: [],
});

describe('member and cluster IDs', () => {
  it('match the IDs that etcd computes', () => {
    const id = computeMemberId({ peerUrls: ['http://127.0.0.1:42380'], clusterToken: 'etcd-cluster' });
    expect(formatIdAsHex(id)).toBe('667880157b8812c8');
    expect(formatIdAsHex(computeClusterId([id]))).toBe('dc50b8daae93b3e0');
  });

  it('are the first 8 bytes of a SHA-1 over the sorted URLs or member IDs', () => {
    const hash = (bytes: string | Uint8Array): bigint => createHash('sha1').update(bytes).digest().readBigUInt64BE(0);
    const peerUrls = ['http://b:1', 'http://a:1'];
    expect(computeMemberId({ peerUrls, clusterToken: 't' })).toBe(hash('http://a:1http://b:1t'));
    expect(computeMemberId({ peerUrls, clusterToken: '', addedAtSeconds: 1700000000 })).toBe(
      hash('http://a:1http://b:11700000000'),
    );
    expect(computeClusterId([2n ** 63n, 3n])).toBe(hash(Buffer.from('00000000000000038000000000000000', 'hex')));
  });

  it('are unsigned 64-bit integers', () => {
    expect(formatIdAsHex(-1n)).toBe('ffffffffffffffff');
    expect(decodeMember(Buffer.from(`{"id":${2n ** 64n + 7n}}`)).id).toBe(7n);
  });

  it('do not depend on the order of URLs and members', () => {
    const of = (peerUrls: string[]): bigint => computeMemberId({ peerUrls, clusterToken: 't' });
    expect(of(['http://b:1', 'http://a:1'])).toBe(of(['http://a:1', 'http://b:1']));
    expect(computeClusterId([3n, 2n ** 63n])).toBe(computeClusterId([2n ** 63n, 3n]));
    expect(computeMemberId({ peerUrls: ['http://a:1'], clusterToken: 't', addedAtSeconds: 5 })).not.toBe(
      of(['http://a:1']),
    );
    expect(formatIdAsHex(0xabcn)).toBe('abc');
  });
});

describe('member JSON', () => {
  it('matches etcd’s encoding and keeps 64-bit IDs exact', () => {
    expect(formatMemberJson(one)).toBe(
      '{"id":7383792418829112008,"peerURLs":["http://127.0.0.1:42380"],"name":"default","clientURLs":["http://127.0.0.1:42379"]}',
    );
    expect(formatMemberJson(learner)).toBe(
      '{"id":337092579393717365,"peerURLs":["http://127.0.0.1:42999"],"isLearner":true}',
    );
    expect(decodeMember(Buffer.from(formatMemberJson(one)))).toEqual(one);
    expect(decodeMember(Buffer.from(formatMemberJson({ ...one, id: 2n ** 64n - 1n }))).id).toBe(2n ** 64n - 1n);
  });

  it('preserves a name that contains text like an "id" field', () => {
    const odd = { ...one, name: '"id":7 <&> "id": 9' };
    expect(formatMemberJson(odd)).toContain('\\u003c\\u0026\\u003e');
    expect(decodeMember(Buffer.from(formatMemberJson(odd)))).toEqual(odd);
  });

  it.each(['7', 'null', '[]', '{'])('fails to decode from %s with a SyntaxError', (text) => {
    expect(() => decodeMember(Buffer.from(text))).toThrow(SyntaxError);
  });

  it('round-trips as a ConfChange context with isPromote', () => {
    const bytes = encodeMemberContext({ member: learner, isPromote: true });
    expect(utf8Text(bytes)).toBe(
      '{"id":337092579393717365,"peerURLs":["http://127.0.0.1:42999"],"isLearner":true,"isPromote":true}',
    );
    expect(decodeMemberContext(bytes)).toEqual({ member: learner, isPromote: true });
  });
});

describe('ClusterMembership.v2Snapshot', () => {
  it('matches etcd’s output byte for byte', () => {
    const cluster = new ClusterMembership(new ModelBackend(), 1n);
    cluster.add(one);
    cluster.setVersion('3.7.0');
    expect(utf8Text(cluster.v2Snapshot())).toBe(golden('one'));
    cluster.add(learner);
    expect(utf8Text(cluster.v2Snapshot())).toBe(golden('learner'));
    cluster.remove(learner.id);
    expect(utf8Text(cluster.v2Snapshot())).toBe(golden('removed'));
  });

  it('includes published attributes and lists removed members by ID', () => {
    const cluster = new ClusterMembership(new ModelBackend(), 1n);
    cluster.add(voter(1n, ''));
    cluster.add(voter(2n, 'named'));
    cluster.add({ ...voter(3n, ''), clientUrls: ['http://c:1'] });
    for (const id of [6n, 5n, 16n]) cluster.remove(id);
    type Events = { Queue: { Events: ({ node: { key: string; value: string } } | null)[] } };
    const data = JSON.parse(utf8Text(cluster.v2Snapshot())) as { WatcherHub: { EventHistory: Events } };
    const keys = data.WatcherHub.EventHistory.Queue.Events.flatMap((event) => (event === null ? [] : [event.node.key]));
    expect(keys).toEqual([
      '/0/members/1/raftAttributes',
      '/0/members/2/raftAttributes',
      '/0/members/2/attributes',
      '/0/members/3/raftAttributes',
      '/0/members/3/attributes',
      '/0/removed_members/5',
      '/0/removed_members/6',
      '/0/removed_members/10',
    ]);
  });

  it('caps the event history at 1,000 entries with 1,500 removed members', () => {
    const cluster = new ClusterMembership(new ModelBackend(), 1n);
    cluster.add(one);
    for (let i = 1n; i <= 1500n; i++) cluster.remove(i);
    const data = JSON.parse(utf8Text(cluster.v2Snapshot())) as {
      WatcherHub: { EventHistory: { StartIndex: number; LastIndex: number } };
    };
    expect(data.WatcherHub.EventHistory).toMatchObject({ StartIndex: 503, LastIndex: 1502 });
  });
});

describe('membership buckets', () => {
  it('persist members, removals, version and downgrade state across a restart', () => {
    const backend = new ModelBackend();
    const cluster = new ClusterMembership(backend, 1n);
    let changes = 0;
    cluster.onChange(() => changes++);
    cluster.add(one);
    cluster.add(learner);
    cluster.promote(learner.id);
    cluster.updatePeerUrls(learner.id, ['http://new:1']);
    cluster.updateAttributes(learner.id, 'late', ['http://c:1']);
    cluster.add(voter(5n));
    cluster.remove(5n);
    cluster.setVersion('3.7.0');
    cluster.setDowngrade(true, '3.6.0');
    expect([changes, cluster.downgrade, cluster.clusterId]).toEqual([9, { enabled: true, targetVersion: '3.6.0' }, 1n]);
    const again = new ClusterMembership(backend, 1n);
    expect(again.members()).toEqual([
      { ...learner, isLearner: false, peerUrls: ['http://new:1'], name: 'late', clientUrls: ['http://c:1'] },
      one,
    ]);
    expect(again.isRemoved(5n)).toBe(true);
    expect(again.version).toBe('3.7.0');
    expect(again.downgrade).toEqual({ enabled: true, targetVersion: '3.6.0' });
    const text = (b: Uint8Array): string => utf8Text(b);
    expect(backend.entries('members_removed').map(([k, v]) => [text(k), text(v)])).toEqual([['5', 'removed']]);
    expect(backend.entries('cluster').map(([k, v]) => [text(k), text(v)])).toEqual([
      ['clusterVersion', '3.7.0'],
      ['downgrade', '{"target-version":"3.6.0","enabled":true}'],
    ]);
  });
});

describe('ClusterMembership', () => {
  it('starts with no cluster version and no downgrade', () => {
    const cluster = new ClusterMembership(new ModelBackend(), 1n);
    expect([cluster.version, cluster.downgrade]).toEqual([undefined, { enabled: false, targetVersion: '' }]);
  });

  it('reloads from the backend and notifies listeners on restore', () => {
    const backend = new ModelBackend();
    const cluster = new ClusterMembership(backend, 1n);
    cluster.add(one);
    let changes = 0;
    cluster.onChange(() => changes++);
    const newer = new ClusterMembership(backend, 1n);
    newer.add(voter(5n));
    newer.remove(one.id);
    newer.setVersion('3.7.0');
    expect([cluster.members().length, cluster.version, changes]).toEqual([1, undefined, 0]);
    cluster.restore();
    expect([cluster.members().map((m) => m.id), cluster.isRemoved(one.id), cluster.version, changes]).toEqual([
      [5n],
      true,
      '3.7.0',
      1,
    ]);
  });

  it('reports a member as durably removed only once the removal is persisted', () => {
    const cluster = new ClusterMembership(new ModelBackend(), 1n);
    for (const m of [one, learner]) cluster.add(m);
    for (const m of [one, learner]) cluster.remove(m.id);
    expect([cluster.isRemoved(one.id), cluster.isDurablyRemoved(one.id)]).toEqual([true, false]);
    cluster.markRemovalDurable(one.id);
    expect([one.id, learner.id, 77n].map((id) => cluster.isDurablyRemoved(id))).toEqual([true, false, false]);
    // A removal that is loaded from the store counts as durable.
    cluster.restore();
    expect(cluster.isDurablyRemoved(learner.id)).toBe(true);
  });

  it('reports force-removed members as durably removed before the entry is applied', () => {
    const cluster = new ClusterMembership(new ModelBackend(), 1n);
    for (const m of [one, learner]) cluster.add(m);
    cluster.forceOut([one.id]);
    expect([one.id, learner.id].map((id) => cluster.isDurablyRemoved(id))).toEqual([true, false]);
    // The removal has not been applied to the store yet.
    expect([cluster.isRemoved(one.id), cluster.members().length]).toEqual([false, 2]);
  });

  it('ignores attribute updates and promotions of a removed member', () => {
    const backend = new ModelBackend();
    const cluster = new ClusterMembership(backend, 1n);
    cluster.add(one);
    cluster.remove(one.id);
    cluster.updateAttributes(one.id, 'late', []);
    cluster.promote(one.id);
    expect([cluster.members(), backend.entries('members')]).toEqual([[], []]);
  });
});

describe('ConfChange validation', () => {
  const make = (): ClusterMembership => {
    const cluster = new ClusterMembership(new ModelBackend(), 1n);
    for (const m of [one, learner]) cluster.add(m);
    cluster.remove(77n);
    return cluster;
  };
  const T = ConfChangeType;
  const context = (member: ClusterMember, isPromote = false): Uint8Array => encodeMemberContext({ member, isPromote });
  const fresh = voter(8n, '');

  it.each<[string, number, bigint, Uint8Array, unknown]>([
    ['accepts adding a new voter', T.ConfChangeAddNode, 8n, context(fresh), undefined],
    ['rejects adding an existing member', T.ConfChangeAddNode, one.id, context(one), errors.memberExist],
    ['rejects adding a removed member', T.ConfChangeAddNode, 77n, context(voter(77n)), errors.memberNotFound],
    [
      'rejects adding a member with a peer URL in use',
      T.ConfChangeAddNode,
      8n,
      context({ ...fresh, peerUrls: one.peerUrls }),
      errors.peerURLExist,
    ],
    [
      'rejects adding a learner beyond the limit',
      T.ConfChangeAddLearnerNode,
      8n,
      context({ ...fresh, isLearner: true }),
      errors.tooManyLearners,
    ],
    [
      'accepts adding a voter at the learner limit',
      T.ConfChangeAddNode,
      8n,
      context({ ...fresh, isLearner: true }),
      undefined,
    ],
    ['accepts promoting a learner', T.ConfChangeAddNode, learner.id, context(learner, true), undefined],
    ['rejects promoting a voter', T.ConfChangeAddNode, one.id, context(one, true), errors.memberNotLearner],
    ['rejects promoting an unknown member', T.ConfChangeAddNode, 8n, context(fresh, true), errors.memberNotFound],
    ['accepts removing a member', T.ConfChangeRemoveNode, one.id, Buffer.alloc(0), undefined],
    ['rejects removing an unknown member', T.ConfChangeRemoveNode, 8n, Buffer.alloc(0), errors.memberNotFound],
    ['rejects removing a member twice', T.ConfChangeRemoveNode, 77n, Buffer.alloc(0), errors.memberNotFound],
    ['accepts updating a member to its own URL', T.ConfChangeUpdateNode, one.id, context(one), undefined],
    [
      'rejects updating a member to another member’s URL',
      T.ConfChangeUpdateNode,
      one.id,
      context({ ...one, peerUrls: learner.peerUrls }),
      errors.peerURLExist,
    ],
    ['rejects updating an unknown member', T.ConfChangeUpdateNode, 8n, context(fresh), errors.memberNotFound],
    ['tolerates a context that is not valid JSON', T.ConfChangeAddNode, 8n, Buffer.from('{'), undefined],
  ])('%s', (_, type, nodeId, bytes, outcome) => {
    expect(make().validate({ type, nodeId, context: bytes }, 1)).toBe(outcome);
  });

  it('enforces the learner limit regardless of the number of voters', () => {
    const cluster = make();
    cluster.add(voter(5n));
    const add = { type: T.ConfChangeAddLearnerNode, nodeId: 8n, context: context({ ...fresh, isLearner: true }) };
    expect([1, 2].map((max) => cluster.validate(add, max))).toEqual([errors.tooManyLearners, undefined]);
  });

  it('requires enough started members to add, remove or promote a member', () => {
    const refused = errors.memberNotEnoughStartedUnknown;
    const unstarted = (id: bigint): ClusterMember => voter(id, '');
    expect(checkAddVoter([voter(1n)])).toBeUndefined();
    expect(checkAddVoter([unstarted(1n)])).toBe(refused);
    expect(checkAddVoter([voter(1n), unstarted(2n)])).toBe(refused);
    expect(checkAddVoter([voter(1n), voter(2n)])).toBeUndefined();
    expect(checkAddVoter([voter(1n), voter(2n), unstarted(3n)])).toBe(refused);
    expect(checkRemoveMember([voter(1n)], 1n)).toBe(refused);
    expect(checkRemoveMember([voter(1n), voter(2n)], 2n)).toBeUndefined();
    expect(checkRemoveMember([voter(1n), unstarted(2n)], 2n)).toBeUndefined();
    expect(checkRemoveMember([voter(1n), unstarted(2n)], 1n)).toBe(refused);
    expect(checkPromoteMember([voter(1n), { ...learner }], learner.id)).toBeUndefined();
    expect(checkPromoteMember([voter(1n), unstarted(2n), { ...learner }], learner.id)).toBeUndefined();
    expect(checkPromoteMember([voter(1n), unstarted(2n), unstarted(3n), { ...learner }], learner.id)).toBe(refused);
  });
});
