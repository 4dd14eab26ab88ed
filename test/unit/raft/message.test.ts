// Which messages may come from whom, and which make sense.
import { expect, test } from 'vitest';
import { bytesToLatin1 } from '../../../src/base/bytes.ts';
import {
  termOrIndexMax,
  isForwardedMessage,
  isPeerMessageType,
  isLocalMessage,
  isResponseMessage,
  isWellFormedMessage,
  isLeaderTransferContext,
  entriesPayloadBytes,
  leaderTransferContext,
  messageTypeName,
} from '../../../src/raft/message.ts';
import { MessageType as T, type Message, type Snapshot } from '../../../src/raft/types.ts';
import { entries, entry, message, voters } from './support.ts';

const namesOf = (is: (type: number) => boolean): string[] =>
  Object.entries(T)
    .filter(([, type]) => is(type))
    .map(([name]) => name);

test('each kind of message is for the network, for the member itself, an answer, or passed on', () => {
  expect(namesOf((type) => !isPeerMessageType(type))).toEqual(['MsgHup', 'MsgForgetLeader']);
  expect([-1, 0.5, 1.5, 24, NaN].filter((type) => isPeerMessageType(type))).toEqual([]);
  expect(namesOf(isLocalMessage)).toEqual([
    'MsgHup',
    'MsgBeat',
    'MsgUnreachable',
    'MsgSnapStatus',
    'MsgCheckQuorum',
    'MsgStorageAppend',
    'MsgStorageAppendResp',
    'MsgStorageApply',
    'MsgStorageApplyResp',
  ]);
  expect(namesOf(isResponseMessage)).toEqual([
    'MsgAppResp',
    'MsgVoteResp',
    'MsgHeartbeatResp',
    'MsgReadIndexResp',
    'MsgPreVoteResp',
  ]);
  expect(namesOf(isForwardedMessage)).toEqual(['MsgProp', 'MsgTransferLeader', 'MsgReadIndex']);
  expect([messageTypeName(3), messageTypeName(99)]).toEqual(['MsgApp', '99']);
});

test('each number of a message is one that can be counted with', () => {
  const sound = (over: Partial<Message>): boolean => isWellFormedMessage(message(T.MsgHeartbeat, 2, 1, over));
  for (const field of ['term', 'logTerm', 'index', 'commit', 'rejectHint'] as const) {
    expect([0, termOrIndexMax].map((value) => sound({ [field]: value }))).toEqual([true, true]);
    expect([-1, 0.5, termOrIndexMax + 1].map((value) => sound({ [field]: value }))).toEqual([false, false, false]);
  }
});

test.each<[string, Partial<Message>, boolean]>([
  ['whose terms go up to its own', { entries: entries(5, 1, 2, 2, 3) }, true],
  ['without entries', {}, true],
  ['that begins too late', { entries: entries(6, 1) }, false],
  ['with a gap', { entries: [entry(5, 1), entry(7, 1)] }, false],
  ['whose terms begin too low', { entries: entries(5, 0) }, false],
  ['whose terms go down', { entries: entries(5, 2, 1) }, false],
  ['of a later term than its sender', { entries: entries(5, 4) }, false],
  ['with half a term', { entries: entries(5, 1.5) }, false],
  ['behind an entry of its own term', { logTerm: 3 }, true],
  ['behind an entry of a later term', { logTerm: 4 }, false],
])('a MsgApp %s', (_, over, sound) => {
  expect(isWellFormedMessage(message(T.MsgApp, 2, 1, { term: 3, index: 4, logTerm: 1, ...over }))).toBe(sound);
});

test('a snapshot has a place in a log, no later than its sender’s term', () => {
  const sound = (snapshot: Snapshot | undefined): boolean =>
    isWellFormedMessage(message(T.MsgSnap, 2, 1, { term: 3, snapshot }));
  const at = (index: number, term: number): Snapshot => ({
    data: new Uint8Array(0),
    metadata: { index, term, confState: voters(1) },
  });
  expect([at(1, 3), at(termOrIndexMax, 0)].map(sound)).toEqual([true, true]);
  const bad = [
    undefined,
    { data: new Uint8Array(0), metadata: undefined },
    at(0, 3),
    at(1, 4),
    at(1, -1),
    at(1.5, 3),
    at(termOrIndexMax + 1, 3),
  ];
  expect(bad.filter(sound)).toEqual([]);
});

test('a campaign that the leader asked for is known by etcd’s word for it', () => {
  expect(bytesToLatin1(leaderTransferContext)).toBe('CampaignTransfer');
  expect(isLeaderTransferContext(leaderTransferContext.slice())).toBe(true);
  const others = [
    new Uint8Array(0),
    new Uint8Array(leaderTransferContext.length),
    leaderTransferContext.subarray(1),
    new Uint8Array([...leaderTransferContext, 0]),
  ];
  expect(others.filter(isLeaderTransferContext)).toEqual([]);
});

test('what entries carry is their data', () => {
  expect(entriesPayloadBytes([])).toBe(0);
  expect(entriesPayloadBytes([3, 0, 4].map((length, i) => entry(i + 1, 1, new Uint8Array(length))))).toBe(7);
});
