/** Builders for the configurations, entries and messages that the raft tests share. */
import { SeededRandom } from '../../support/seeded-random.ts';
import { emptyConfState, type ConfState, type Entry, type MemberId, type Message } from '../../../src/raft/types.ts';
import type { RaftConfig, RaftLogger } from '../../../src/raft/machine.ts';
import { newRaftMessage } from '../../../src/raft/message.ts';

export const silentLog: RaftLogger = { info() {}, warn() {}, debug() {} };

export function confStateWith(over: Partial<ConfState>): ConfState {
  return { ...emptyConfState(), ...over };
}

export function voters(...ids: number[]): ConfState {
  return confStateWith({ voters: ids.map(BigInt) });
}

/** Returns the configuration of a new member, with etcd's settings and the given voters. */
export function raftConfig(id: number | bigint, confState: ConfState, over: Partial<RaftConfig> = {}): RaftConfig {
  return {
    id: BigInt(id),
    electionTicks: 10,
    heartbeatTicks: 1,
    preVote: true,
    checkQuorum: true,
    maxSizePerMsgBytes: 1 << 19,
    maxInflightMsgs: 512,
    maxCommittedBytes: 1 << 30,
    random: new SeededRandom(Number(id)),
    log: silentLog,
    initial: {
      hardState: { term: 0, vote: 0n, commit: 0 },
      confState,
      entries: [],
      snapshotIndex: 0,
      snapshotTerm: 0,
      applied: 0,
    },
    ...over,
  };
}

export function entry(index: number, term: number, data: Uint8Array = new Uint8Array(0), type = 0): Entry {
  return { Type: type, Term: term, Index: index, Data: data };
}

/** Creates consecutive entries with the given terms, starting at index `first`. */
export function entries(first: number, ...terms: number[]): Entry[] {
  return terms.map((term, i) => entry(first + i, term));
}

export function message(
  type: number,
  from: MemberId | number,
  to: MemberId | number,
  over: Partial<Message> = {},
): Message {
  return { ...newRaftMessage(type, BigInt(to)), from: BigInt(from), ...over };
}
