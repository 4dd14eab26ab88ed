import { expect, it } from 'vitest';
import { RawNode } from '../../../src/raft/raw-node.ts';
import { MessageType } from '../../../src/raft/types.ts';
import { confStateWith, message, raftConfig } from './support.ts';

it('RawNode.replicatedIndex is the last index that all voters and learners acknowledged, and 0 on a follower', () => {
  const node = new RawNode(raftConfig(1, confStateWith({ voters: [1n, 2n], learners: [3n] }), { preVote: false }));
  const persist = () => {
    while (node.hasReady()) node.appendDone(node.ready().token);
  };
  const acknowledge = (from, index) => node.step(message(MessageType.MsgAppResp, from, 1, { term: 1, index }));
  node.campaign();
  persist();
  node.step(message(MessageType.MsgVoteResp, 2, 1, { term: 1 }));
  node.proposeBatch([Buffer.from('a'), Buffer.from('b')]);
  persist();

  acknowledge(2, 2);
  expect(node).toMatchObject({ commit: 2, replicatedIndex: 0 });
  acknowledge(3, 1);
  expect(node.replicatedIndex).toBe(1);
  acknowledge(3, 3);
  expect(node.replicatedIndex).toBe(2);
  node.step(message(MessageType.MsgHeartbeat, 2, 1, { term: 2 }));
  expect(node.replicatedIndex).toBe(0);
});
