import { describe, expect, it } from 'vitest';
import type { Member } from '../../../../src/api/gen/etcdserverpb.ts';
import {
  type DirectoryMember,
  type EndpointAnswer,
  planMembership,
  previewMembership,
} from '../../../../src/ops/init/membership-plan.ts';
import { mentioning } from '../../../support/error-reason.ts';

const peerUrls = (host: string): string[] => [`https://${host}:2380`];
const id = (name: string): bigint => BigInt(name.charCodeAt(0));
const directory = (name: string, host = name): DirectoryMember => ({ name, clientUrls: [], peerUrls: peerUrls(host) });
const voter = (name: string): Member => ({
  ID: id(name),
  name,
  peerURLs: peerUrls(name),
  clientURLs: [],
  isLearner: false,
});
const unstarted = (name: string): Member => ({ ...voter(name), name: '', isLearner: true });
const answer = (name: string, members?: Member[], more: Partial<EndpointAnswer> = {}): EndpointAnswer => ({
  endpoint: name,
  clusterId: 7n,
  memberId: id(name),
  advertisedPeerUrls: peerUrls(name),
  members,
  ...more,
});
const five = [...'abcde'].map((name) => directory(name));
const adds = (name: string) => ({ kind: 'change', change: { kind: 'add', member: { name } } });

describe('setup.sh --add-members', () => {
  it.each([
    { when: 'one voter is left', members: [voter('a')], step: adds('b') },
    { when: 'one learner has not started', members: [voter('a'), unstarted('b')], step: adds('c') },
    { when: 'two learners exist', members: [voter('a'), unstarted('b'), unstarted('c')], step: { kind: 'wait' } },
    { when: 'the first two were promoted', members: [...'abc'].map(voter), step: adds('d') },
    { when: 'a member has no directory', members: [...'abcdef'].map(voter), step: { kind: 'done' } },
  ])('adds at most two learners together, and removes none, if $when', ({ members, step }) => {
    expect(planMembership(five, [answer('a', members)]).step).toMatchObject(step);
  });

  it('adds new directories before those that were members once', () => {
    const wanted = five.map((member) => ({ ...member, isNew: member.name > 'c' }));
    expect(planMembership(wanted, [answer('a', [voter('a')])]).step).toMatchObject(adds('d'));
  });

  it('does not add the member that a new one has replaced', () => {
    const wanted = five.slice(0, 4).map((member) => ({ ...member, isNew: member.name === 'd' }));
    expect(planMembership(wanted, [answer('a', [...'abd'].map(voter))])).toEqual({
      step: { kind: 'done', skipped: ['c'] },
      warnings: [mentioning('--add-members c')],
    });
  });

  it('adds only the named members, even from old directories', () => {
    const wanted = five.map((member) => ({ ...member, isNew: member.name === 'b' }));
    expect(previewMembership(wanted, [answer('a', [voter('a')])], { names: [...'cde'] })).toMatchObject({
      changes: [...'cde'].map((name) => adds(name).change),
      step: { kind: 'done', skipped: ['b'] },
    });
  });

  it('waits while only learners and members without a quorum answer', () => {
    expect(planMembership(five, [answer('a')]).step).toMatchObject({ kind: 'wait' });
  });

  it.each([
    { which: 'the former cluster of a rescued member', other: answer('b', [...'abc'].map(voter)) },
    { which: 'another cluster', other: answer('b', [voter('a')], { clusterId: 8n }) },
  ])('changes nothing if an endpoint belongs to $which', ({ other }) => {
    expect(planMembership(five, [answer('a', [voter('a')]), other]).step).toMatchObject({ reason: 'twoClusters' });
  });

  describe('with a new peer URL in a directory', () => {
    // The new member b has the former address of a.
    const moved = [directory('a', 'new'), directory('b', 'a')];
    const planWith = (advertisedPeerUrls: string[]) =>
      planMembership(moved, [answer('a', [voter('a')], { advertisedPeerUrls })]);

    it('updates it before any addition, if the member advertises it', () => {
      expect(planWith(peerUrls('new')).step).toMatchObject({ change: { kind: 'update', id: id('a') } });
    });

    it.each([
      { voters: 'ab', isChecked: false },
      { voters: 'abc', isChecked: true },
    ])('updates an unnamed member, and checks that only with three voters: $voters', ({ voters, isChecked }) => {
      const answers = [answer('a', [...voters].map(voter), { advertisedPeerUrls: peerUrls('new') })];
      expect(planMembership([directory('a', 'new'), directory('d')], answers, { names: ['d'] }).step).toMatchObject({
        change: { kind: 'update', formerUrls: peerUrls('a'), isChecked },
      });
    });

    it.each(['a', 'third'])('only warns if the member advertises the host %s', (host) => {
      const answers = [answer('a', [voter('a')], { advertisedPeerUrls: peerUrls(host) })];
      expect(planMembership([directory('a', 'new')], answers)).toEqual({
        step: { kind: 'done', skipped: [] },
        warnings: [mentioning('is not changed', host)],
      });
    });

    it('prints the command if the member does not report what it advertises', () => {
      expect(planWith([]).step).toMatchObject({
        kind: 'refuse',
        why: mentioning('member update 61 --peer-urls=https://new:2380'),
      });
    });

    it('neither updates nor adds a listed member that does not answer', () => {
      const wanted = [directory('a'), directory('b', 'new')];
      expect(planMembership(wanted, [answer('a', [voter('a'), voter('b')])]).step).toMatchObject({
        kind: 'wait',
        why: mentioning('cluster replace b --name=b --peer-urls=https://new:2380'),
      });
    });

    it('leaves the former member alone while `cluster replace` adds its successor', () => {
      const wanted = [directory('a'), directory('b', 'new')];
      const members = [voter('a'), voter('b'), unstarted('new')];
      expect(planMembership(wanted, [answer('a', members)]).step).toEqual({ kind: 'done', skipped: [] });
    });
  });
});
