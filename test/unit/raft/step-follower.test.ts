// Tests which messages a follower forwards to its leader, and which responses it accepts.
import { expect, test } from 'vitest';
import { MessageType as T, type Entry, type Message } from '../../../src/raft/types.ts';
import { TestNode, type Settings } from './test-node.ts';
import { entries, entry, voters } from './support.ts';

const request = (word: string): Entry => entry(0, 0, new Uint8Array(Buffer.from(word)));

/** Creates a follower of member 2 in term 1. */
function follower(settings: Settings = {}): TestNode {
  const member = new TestNode(voters(1, 2, 3), settings);
  member.step(T.MsgHeartbeat, 2, { term: 1 });
  member.run();
  return member;
}

test.each<[string, number, number, string, string[]]>([
  ['forwards a proposal to the leader', T.MsgProp, 3, 'ok', ['1→2 MsgProp ["a"]']],
  ['returns a proposal to the leader that sent it', T.MsgProp, 2, 'ok', ['1→2 MsgProp ["a"]']],
  [
    'forwards a MsgReadIndex to the leader with its original sender',
    T.MsgReadIndex,
    3,
    'ok',
    ['3→2 MsgReadIndex ["a"]'],
  ],
  ['drops a MsgReadIndex from the leader', T.MsgReadIndex, 2, 'dropped', []],
])('a follower %s', (_, type, from, result, sent) => {
  const member = follower();
  expect(member.step(type, from, { term: 0, entries: [request('a')] })).toBe(result);
  expect(member.run()).toEqual(sent);
  // Without a leader, the message is dropped.
  member.node.forgetLeader();
  expect([member.step(type, from, { term: 0, entries: [request('a')] }), member.run()]).toEqual(['dropped', []]);
});

test('a follower forwards its own proposals and reads with itself as the sender', () => {
  const a = new Uint8Array([97]);
  const member = follower();
  expect([member.node.proposeBatch([a, a]), member.node.readIndex(a)]).toEqual(['ok', 'ok']);
  expect(member.run()).toEqual(['1→2 MsgProp ["a", "a"]', '1→2 MsgReadIndex ["a"]']);
});

test('a follower accepts a MsgReadIndexResp only with exactly one entry', () => {
  const member = follower();
  const answers = [[], [request('a'), request('b')], [request('a')]];
  expect(answers.map((list) => member.step(T.MsgReadIndexResp, 2, { index: 7, entries: list }))).toEqual([
    'dropped',
    'dropped',
    'ok',
  ]);
  expect(member.run()).toEqual(['a may be read at 7']);
});

test.each<[string, Partial<Message>, string, number]>([
  ['below its commit index replies with the commit index', { index: 0, entries: entries(1, 1, 1, 1, 1) }, 'index=2', 2],
  ['keeps matching entries', { index: 2, logTerm: 1, entries: entries(3, 1) }, 'index=3', 2],
  ['replaces conflicting entries', { index: 2, logTerm: 1, entries: entries(3, 3), commit: 9 }, 'index=3', 3],
  ['commits no further than the message’s last index', { index: 2, logTerm: 1, commit: 4 }, 'index=2', 2],
  ['commits up to the leader’s commit index', { index: 4, logTerm: 2, commit: 3 }, 'index=4', 3],
  ['beyond its log rejects it with its last index as the hint', { index: 6, logTerm: 3 }, 'index=6 REJECT hint=4@2', 2],
  [
    'with a conflicting logTerm rejects it with a hint that skips newer terms',
    { index: 4, logTerm: 1 },
    'index=4 REJECT hint=3@1',
    2,
  ],
])('a follower that receives a MsgApp %s', (_, over, answer, commit) => {
  const initial = { hardState: { term: 3, vote: 0n, commit: 2 }, entries: entries(1, 1, 1, 1, 2) };
  const member = new TestNode(voters(1, 2, 3), { initial });
  expect(member.step(T.MsgApp, 2, over)).toBe('ok');
  expect([member.run(), member.node.commit]).toEqual([[`1→2 MsgAppResp term=3 ${answer}`], commit]);
});

test('a follower reports log-lost only if a heartbeat commits past the end of its log', () => {
  const initial = { hardState: { term: 3, vote: 0n, commit: 2 }, entries: entries(1, 1, 1, 1) };
  const member = new TestNode(voters(1, 2, 3), { initial });
  const context = new Uint8Array([0, 0, 0, 0, 0, 0, 0, 9]);
  expect(member.step(T.MsgHeartbeat, 2, { commit: 3, context })).toBe('ok');
  expect([member.run(), member.node.commit]).toEqual([['1→2 MsgHeartbeatResp term=3 context=#9'], 3]);
  expect(member.step(T.MsgHeartbeat, 2, { commit: 4 })).toBe('log-lost');
});
