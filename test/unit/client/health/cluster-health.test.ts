// Tests the findings of diagnoseClusterHealth at the thresholds where it starts to report them.
import { describe, expect, it } from 'vitest';
import {
  diagnoseClusterHealth,
  type MemberOverview,
  type MemberStatus,
} from '../../../../src/client/health/cluster-health.ts';

const MiB = 1024 * 1024;
const fine: MemberStatus = {
  version: '3.7.0',
  storageVersion: '3.7.0',
  dbSize: 10 * MiB,
  dbSizeInUse: 9 * MiB,
  quota: 2048 * MiB,
  leader: 'a',
  raftTerm: 2,
  raftIndex: 10_000,
  appliedIndex: 10_000,
  errors: [],
  tookMs: 1,
};
const line = (id: string, more: Partial<MemberOverview> = {}): MemberOverview => ({
  id,
  name: id,
  peerUrls: ['http://p'],
  clientUrls: ['http://c'],
  learner: false,
  status: fine,
  ...more,
});
const away = (id: string, more: Partial<MemberOverview> = {}): MemberOverview =>
  line(id, { status: undefined, unreachable: 'refused', ...more });
const withStatus = (id: string, status: Partial<MemberStatus>): MemberOverview =>
  line(id, { status: { ...fine, ...status } });
const kinds = (members: readonly MemberOverview[], leader = 'a'): string[] =>
  diagnoseClusterHealth(members, leader).map(
    ({ kind, severe, member }) => `${kind}${member === undefined ? '' : ` ${member}`}${severe ? '!' : ''}`,
  );

describe('diagnoseClusterHealth on quorum', () => {
  it.each<[string, MemberOverview[], string[]]>([
    ['reports nothing for a healthy cluster', [line('a'), line('b'), line('c')], []],
    [
      'reports quorum at risk with one of three down',
      [line('a'), line('b'), away('c')],
      ['quorum-at-risk!', 'unreachable c!'],
    ],
    [
      'reports no quorum risk with one of five down',
      [...'abcd'].map((id) => line(id)).concat(away('e')),
      ['unreachable e!'],
    ],
    [
      'reports quorum at risk with two of five down',
      [...'abc'].map((id) => line(id)).concat(away('d'), away('e')),
      ['quorum-at-risk!', 'unreachable d!', 'unreachable e!'],
    ],
    [
      'reports quorum at risk with one of four down',
      [...'abc'].map((id) => line(id)).concat(away('d')),
      ['quorum-at-risk!', 'unreachable d!'],
    ],
    ['reports no quorum risk when a learner is down', [line('a'), away('b', { learner: true })], ['unreachable b']],
    ['reports a running learner', [line('a'), line('b', { learner: true })], ['learner b']],
    [
      'reports a member without client URLs as unstarted',
      [line('a'), away('b', { clientUrls: [] })],
      ['quorum-at-risk!', 'unstarted b'],
    ],
  ])('%s', (_, members, found) => expect(kinds(members)).toEqual(found));

  it('reports a missing leader along with the unreachable members', () => {
    expect(kinds([line('a'), away('b'), away('c')], '')).toEqual(['no-leader!', 'unreachable b!', 'unreachable c!']);
    expect(diagnoseClusterHealth([away('b')], '')[1]?.detail).toBe('refused');
  });
});

describe('diagnoseClusterHealth on members', () => {
  it('reports mixed versions in one finding, sorted', () => {
    const mixed = [withStatus('a', { version: '3.7.1' }), line('b'), line('c'), away('d', { learner: true })];
    expect(diagnoseClusterHealth(mixed, 'a').filter((f) => f.kind === 'versions')).toEqual([
      { kind: 'versions', severe: false, detail: '3.7.0, 3.7.1' },
    ]);
  });

  it('reports a member that lags by more than 5,000 entries', () => {
    const ahead = line('a');
    expect(kinds([ahead, withStatus('b', { appliedIndex: 5000, raftIndex: 5000 })])).toEqual([]);
    expect(diagnoseClusterHealth([ahead, withStatus('b', { appliedIndex: 4999 })], 'a')).toEqual([
      { kind: 'lagging', severe: false, member: 'b', detail: '5001' },
    ]);
  });
});

describe('diagnoseClusterHealth on database size', () => {
  it.each<[string, Partial<MemberStatus>, object[]]>([
    ['reports nothing at 80 % of the quota', { dbSize: 80, quota: 100 }, []],
    [
      'warns above 80 % of the quota',
      { dbSize: 81, quota: 100 },
      [{ kind: 'quota-near', severe: false, member: 'a', detail: '81 %' }],
    ],
    [
      'reports a full quota',
      { dbSize: 100, quota: 100 },
      [{ kind: 'quota-near', severe: true, member: 'a', detail: '100 %' }],
    ],
    ['reports nothing without a quota', { dbSize: 100, quota: 0 }, []],
    ['ignores fragmentation in a small database', { dbSize: 64 * MiB, dbSizeInUse: 0 }, []],
    ['reports nothing when exactly half is in use', { dbSize: 100 * MiB, dbSizeInUse: 50 * MiB }, []],
    [
      'reports fragmentation when less than half is in use',
      { dbSize: 1000 * MiB, dbSizeInUse: 495 * MiB },
      [{ kind: 'fragmented', severe: false, member: 'a', detail: '51 %' }],
    ],
  ])('%s', (_, status, found) => expect(diagnoseClusterHealth([withStatus('a', status)], 'a')).toEqual(found));
});
