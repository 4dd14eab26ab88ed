// Tests the classification and validation of raft messages.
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

test('message types are classified as peer, local, response or forwarded', () => {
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

test('isWellFormedMessage rejects negative, fractional and oversized terms and indexes', () => {
  const isValid = (over: Partial<Message>): boolean => isWellFormedMessage(message(T.MsgHeartbeat, 2, 1, over));
  for (const field of ['term', 'logTerm', 'index', 'commit', 'rejectHint'] as const) {
    expect([0, termOrIndexMax].map((value) => isValid({ [field]: value }))).toEqual([true, true]);
    expect([-1, 0.5, termOrIndexMax + 1].map((value) => isValid({ [field]: value }))).toEqual([false, false, false]);
  }
});

test.each<[string, Partial<Message>, boolean]>([
  ['accepts a MsgApp whose entry terms rise to the message term', { entries: entries(5, 1, 2, 2, 3) }, true],
  ['accepts a MsgApp without entries', {}, true],
  ['rejects a MsgApp whose first entry does not follow its index', { entries: entries(6, 1) }, false],
  ['rejects a MsgApp with a gap between entries', { entries: [entry(5, 1), entry(7, 1)] }, false],
  ['rejects a MsgApp with an entry term below logTerm', { entries: entries(5, 0) }, false],
  ['rejects a MsgApp with decreasing entry terms', { entries: entries(5, 2, 1) }, false],
  ['rejects a MsgApp with an entry term above the message term', { entries: entries(5, 4) }, false],
  ['rejects a MsgApp with a fractional entry term', { entries: entries(5, 1.5) }, false],
  ['accepts a MsgApp whose logTerm equals its term', { logTerm: 3 }, true],
  ['rejects a MsgApp whose logTerm exceeds its term', { logTerm: 4 }, false],
])('isWellFormedMessage %s', (_, over, isValid) => {
  expect(isWellFormedMessage(message(T.MsgApp, 2, 1, { term: 3, index: 4, logTerm: 1, ...over }))).toBe(isValid);
});

test('isWellFormedMessage requires a snapshot with a valid index and no future term', () => {
  const isValid = (snapshot: Snapshot | undefined): boolean =>
    isWellFormedMessage(message(T.MsgSnap, 2, 1, { term: 3, snapshot }));
  const at = (index: number, term: number): Snapshot => ({
    data: new Uint8Array(0),
    metadata: { index, term, confState: voters(1) },
  });
  expect([at(1, 3), at(termOrIndexMax, 0)].map(isValid)).toEqual([true, true]);
  const bad = [
    undefined,
    { data: new Uint8Array(0), metadata: undefined },
    at(0, 3),
    at(1, 4),
    at(1, -1),
    at(1.5, 3),
    at(termOrIndexMax + 1, 3),
  ];
  expect(bad.filter(isValid)).toEqual([]);
});

test('isLeaderTransferContext recognizes exactly the bytes "CampaignTransfer"', () => {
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

test('entriesPayloadBytes sums the data lengths of the entries', () => {
  expect(entriesPayloadBytes([])).toBe(0);
  expect(entriesPayloadBytes([3, 0, 4].map((length, i) => entry(i + 1, 1, new Uint8Array(length))))).toBe(7);
});
