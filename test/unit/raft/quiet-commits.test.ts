// Tests whether a follower acknowledges a MsgApp that only raises the commit index.
import { expect, it } from 'vitest';
import { RawNode } from '../../../src/raft/raw-node.ts';
import { MessageType, type Message } from '../../../src/raft/types.ts';
import { entry, message, raftConfig, voters } from './support.ts';

/**
 * Creates a follower of member 1 in term 1. The returned `take` function delivers a message to it, and returns the log
 * indexes that it acknowledges.
 */
function follower(quietCommits?: boolean): { node: RawNode; take: (over: Partial<Message>) => number[] } {
  const node = new RawNode(raftConfig(2, voters(1, 2, 3), quietCommits === undefined ? {} : { quietCommits }));
  const take = (over: Partial<Message>): number[] => {
    node.step(message(MessageType.MsgApp, 1, 2, { term: 1, ...over }));
    const reported: number[] = [];
    while (node.hasReady()) {
      const ready = node.ready();
      node.appendDone(ready.token);
      for (const m of [...ready.messages, ...ready.messagesAfterAppend])
        if (m.type === MessageType.MsgAppResp && !m.reject) reported.push(m.index);
    }
    return reported;
  };
  return { node, take };
}
const two = [entry(1, 1), entry(2, 1)];

it('a follower with quiet commits does not acknowledge a MsgApp that only raises the commit', () => {
  const { node, take } = follower(true);
  expect(take({ entries: two })).toEqual([2]);
  expect(take({ index: 2, logTerm: 1, commit: 1 })).toEqual([]);
  expect(take({ index: 2, logTerm: 1, commit: 2 })).toEqual([]);
  expect(node.commit).toBe(2);
  // A repeated MsgApp is acknowledged, since the leader may have missed an earlier response.
  expect(take({ index: 2, logTerm: 1, commit: 2 })).toEqual([2]);
});

it('a follower with quiet commits still acknowledges a different index or a new term', () => {
  const { take } = follower(true);
  expect(take({ entries: two })).toEqual([2]);
  expect(take({ index: 1, logTerm: 1, commit: 1 })).toEqual([1]);
  expect(take({ term: 2, index: 2, logTerm: 1, commit: 2 })).toEqual([2]);
});

it('by default a follower acknowledges a commit-only MsgApp, as etcd does', () => {
  const { take } = follower();
  expect(take({ entries: two })).toEqual([2]);
  expect(take({ index: 2, logTerm: 1, commit: 1 })).toEqual([2]);
});
