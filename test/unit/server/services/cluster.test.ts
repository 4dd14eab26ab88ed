// Tests the responses and errors of the membership RPCs, whose headers carry no revision.
import { expect, it } from 'vitest';
import { Cluster } from '../../../../src/api/gen/methods.ts';
import { Code, errors } from '../../../../src/api/status.ts';
import { rejectionStatus, ServicesFixture } from './raftless-member.ts';

const peerURLs = ['http://127.0.0.1:9'];
const self = {
  ID: 0x1234n,
  name: 'default',
  peerURLs: ['http://127.0.0.1:1'],
  clientURLs: ['http://127.0.0.1:2'],
  isLearner: false,
};

it('MemberList needs a leader only when it is linearizable', async () => {
  const { channel, member } = new ServicesFixture();
  const header = { clusterId: member.clusterId, memberId: member.memberId, raftTerm: 2, revision: 0 };
  for (const linearizable of [false, true])
    expect(await channel.unary(Cluster.memberList, { linearizable })).toEqual({ header, members: [self] });
  member.loseLeader();
  expect((await channel.unary(Cluster.memberList, {})).members).toEqual([self]);
  expect(await rejectionStatus(channel.unary(Cluster.memberList, { linearizable: true }))).toEqual(errors.noLeader);
});

it('MemberAdd and MemberUpdate return the full member list', async () => {
  const { channel } = new ServicesFixture();
  const added = await channel.unary(Cluster.memberAdd, {
    peerURLs: [...peerURLs, 'http://127.0.0.1:8'],
    isLearner: true,
  });
  const learner = {
    ID: added.member!.ID,
    name: '',
    peerURLs: ['http://127.0.0.1:8', 'http://127.0.0.1:9'],
    clientURLs: [],
    isLearner: true,
  };
  expect(added).toMatchObject({ member: learner, header: { revision: 0, memberId: self.ID } });
  expect(added.members).toHaveLength(2);
  expect((await channel.unary(Cluster.memberAdd, { peerURLs })).member?.isLearner).toBe(false);
  const updated = await channel.unary(Cluster.memberUpdate, { ID: self.ID, peerURLs });
  expect(updated.members.find((m) => m.ID === self.ID)).toEqual({ ...self, peerURLs });
  expect(updated.header).toMatchObject({ revision: 0, memberId: self.ID });
});

it("membership RPCs reject invalid changes with etcd's errors", async () => {
  const { channel, member } = new ServicesFixture();
  expect(await rejectionStatus(channel.unary(Cluster.memberAdd, { peerURLs: ['nonsense'] }))).toEqual(
    errors.memberBadURLs,
  );
  expect(await rejectionStatus(channel.unary(Cluster.memberRemove, { ID: 5n }))).toEqual(errors.memberNotFound);
  expect(await rejectionStatus(channel.unary(Cluster.memberUpdate, { ID: 5n, peerURLs }))).toEqual(
    errors.memberNotFound,
  );
  expect(await rejectionStatus(channel.unary(Cluster.memberPromote, { ID: self.ID }))).toEqual(errors.memberNotLearner);
  // This error keeps its message, but has the gRPC code Unknown.
  const tooFew = { code: Code.Unknown, message: errors.memberNotEnoughStarted.message };
  expect(await rejectionStatus(channel.unary(Cluster.memberRemove, { ID: self.ID }))).toEqual(tooFew);
  member.addMember = (_urls, _isLearner, done) => done(errors.memberNotEnoughStarted, undefined);
  expect(await rejectionStatus(channel.unary(Cluster.memberAdd, { peerURLs }))).toEqual(tooFew);
});
