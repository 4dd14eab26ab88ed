// Tests RawNode in a single-member cluster: propose → ready → appendDone → applied.
import { expect, test } from 'vitest';
import { StateType, type RaftConfig } from '../../../src/raft/machine.ts';
import { RawNode } from '../../../src/raft/raw-node.ts';
import { EntryType } from '../../../src/raft/types.ts';
import { encodeConfChange, decodeConfChangeEntry } from '../../../src/raft/confchange/codec.ts';
import { raftConfig, voters } from './support.ts';

const empty = new Uint8Array(0);

function config(over: Partial<RaftConfig> = {}): RaftConfig {
  return raftConfig(1, voters(1), over);
}

function leader(over: Partial<RaftConfig> = {}): RawNode {
  const node = new RawNode(config(over));
  node.campaign();
  for (let i = 0; i < 5 && node.hasReady(); i++) {
    const rd = node.ready();
    node.appendDone(rd.token);
    const last = rd.committedEntries[rd.committedEntries.length - 1];
    if (last !== undefined) node.applied(last.Index);
  }
  expect(node.state).toBe(StateType.Leader);
  return node;
}

test('a single member becomes leader only after its vote is durable', () => {
  const node = new RawNode(config());
  node.campaign();
  expect(node.state).toBe(StateType.Candidate);
  const rd = node.ready();
  expect(rd.hardState).toEqual({ term: 1, vote: 1n, commit: 0 });
  expect(rd.mustSync).toBe(true);
  expect(node.state).toBe(StateType.Candidate);
  node.appendDone(rd.token);
  expect(node.state).toBe(StateType.Leader);
});

test('a single member commits entries only after they are durable', () => {
  const node = leader();
  expect(node.proposeBatch([new Uint8Array([1]), new Uint8Array([2])])).toBe('ok');
  const first = node.ready();
  expect(first.entries.map((e) => e.Index)).toEqual([2, 3]);
  expect(first.mustSync).toBe(true);
  node.propose(new Uint8Array([3]));
  const second = node.ready();
  expect(second.entries.map((e) => e.Index)).toEqual([4]);
  expect(second.committedEntries).toEqual([]);
  expect(node.commit).toBe(1);
  expect(node.hasReady()).toBe(false);
  node.appendDone(first.token);
  expect(node.commit).toBe(3);
  const third = node.ready();
  expect(third.committedEntries.map((e) => e.Index)).toEqual([2, 3]);
  expect(third.hardState).toEqual({ term: 1, vote: 1n, commit: 3 });
  expect(third.mustSync).toBe(false);
  node.applied(3);
  node.appendDone(second.token);
  node.appendDone(third.token);
  expect(node.ready().committedEntries.map((e) => e.Index)).toEqual([4]);
});

test('a single member bootstraps from committed ConfChange entries, with or without known voters', () => {
  for (const known of [[], [1n]]) {
    const node = new RawNode(
      config({
        initial: {
          hardState: { term: 1, vote: 0n, commit: 1 },
          confState: { voters: known, learners: [], votersOutgoing: [], learnersNext: [], autoLeave: false },
          entries: [
            {
              Type: EntryType.EntryConfChange,
              Term: 1,
              Index: 1,
              Data: encodeConfChange({ id: 0n, type: 0, nodeId: 1n, context: empty }),
            },
          ],
          snapshotIndex: 0,
          snapshotTerm: 0,
          applied: 0,
        },
      }),
    );
    node.campaign();
    expect(node.state).toBe(StateType.Follower);
    const rd = node.ready();
    expect(rd.entries).toEqual([]);
    expect(rd.hardState).toBeUndefined();
    expect(rd.committedEntries).toHaveLength(1);
    const change = decodeConfChangeEntry(rd.committedEntries[0]!);
    expect(node.applyConfChange(change!).voters).toEqual([1n]);
    node.applied(1);
    node.appendDone(rd.token);
    node.campaign();
    const vote = node.ready();
    expect(vote.hardState).toEqual({ term: 2, vote: 1n, commit: 1 });
    node.appendDone(vote.token);
    expect(node.state).toBe(StateType.Leader);
  }
});

test('a single member defers ReadIndex until the first commit of its term, then answers at once', () => {
  const node = new RawNode(config());
  node.campaign();
  node.appendDone(node.ready().token);
  expect(node.readIndex(new Uint8Array([7]))).toBe('ok');
  const rd = node.ready();
  expect(rd.readStates).toEqual([]);
  node.appendDone(rd.token);
  expect(node.ready().readStates).toEqual([{ index: 1, context: new Uint8Array([7]) }]);
  node.readIndex(new Uint8Array([8]));
  expect(node.ready().readStates).toEqual([{ index: 1, context: new Uint8Array([8]) }]);
});

test('RawNode.compactLog discards entries up to the given index', () => {
  const node = leader();
  node.proposeBatch(Array.from({ length: 10 }, () => empty));
  node.appendDone(node.ready().token);
  node.ready();
  node.applied(11);
  node.compactLog(8);
  expect(node.firstIndex).toBe(9);
  expect(node.termAt(8)).toBe(1);
  expect(node.termAt(7)).toBeUndefined();
  expect(node.entriesBetween(1, 12, Infinity).map((e) => e.Index)).toEqual([9, 10, 11]);
});

test('RawNode limits unapplied committed entries to maxCommittedBytes', () => {
  const node = leader({ maxCommittedBytes: 250 });
  node.proposeBatch(Array.from({ length: 10 }, () => new Uint8Array(100)));
  node.appendDone(node.ready().token);
  expect(node.ready().committedEntries.map((e) => e.Index)).toEqual([2, 3]);
  // Two entries of 116 bytes leave 18 of the 250 bytes. While any bytes are left, raft returns one more entry, whatever
  // its size.
  expect(node.ready().committedEntries.map((e) => e.Index)).toEqual([4]);
  expect(node.hasReady()).toBe(false);
  node.applied(3);
  expect(node.ready().committedEntries.map((e) => e.Index)).toEqual([5]);
});
