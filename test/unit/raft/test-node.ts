/**
 * A single raft node with ID 1. The test supplies its peers' messages, and entries are persisted and applied without
 * delay.
 */
import type { Random } from '../../../src/base/random.ts';
import { SeededRandom } from '../../support/seeded-random.ts';
import { decodeConfChangeEntry } from '../../../src/raft/confchange/codec.ts';
import type { RaftConfig, StepResult } from '../../../src/raft/machine.ts';
import { RawNode } from '../../../src/raft/raw-node.ts';
import { MessageType, type ConfState, type Message } from '../../../src/raft/types.ts';
import { textOfMessage } from '../../datadriven/text.ts';
import { message, raftConfig } from './support.ts';

/** A random source that fixes the election timeout at `electionTicks + jitter`. */
export function fixedRandom(jitter: number): Random {
  const random = new SeededRandom(1);
  random.u32 = () => jitter;
  return random;
}

export type Settings = Partial<Omit<RaftConfig, 'initial'>> & { readonly initial?: Partial<RaftConfig['initial']> };

/** Creates the configuration of node 1. PreVote and CheckQuorum are off unless `settings` enables them. */
export function createConfig(confState: ConfState, { initial, ...settings }: Settings = {}): RaftConfig {
  const config = raftConfig(1, confState, { preVote: false, checkQuorum: false, random: fixedRandom(5), ...settings });
  return { ...config, initial: { ...config.initial, ...initial } };
}

export class TestNode {
  readonly node: RawNode;

  constructor(confState: ConfState, settings: Settings = {}) {
    this.node = new RawNode(createConfig(confState, settings));
  }

  /** Delivers a message to the node. It has the node's current term unless `over` sets one. */
  step(type: number, from: number, over: Partial<Message> = {}): StepResult {
    return this.node.step(message(type, from, 1, { term: this.node.term, ...over }));
  }

  tick(count: number): this {
    for (let i = 0; i < count; i++) this.node.tick();
    return this;
  }

  /** Persists and applies everything pending. Returns the messages sent and the read results, as text. */
  run(): string[] {
    const { node } = this;
    const out: string[] = [];
    while (node.hasReady()) {
      const ready = node.ready();
      out.push(...ready.messages.map((m) => textOfMessage(m)));
      out.push(
        ...ready.readStates.map(({ index, context }) => `${String.fromCharCode(...context)} may be read at ${index}`),
      );
      node.appendDone(ready.token);
      out.push(...ready.messagesAfterAppend.map((m) => textOfMessage(m)));
      if (ready.snapshot?.metadata !== undefined) node.applied(ready.snapshot.metadata.index);
      for (const entry of ready.committedEntries) {
        const change = decodeConfChangeEntry(entry);
        if (change !== undefined) node.applyConfChange(change);
        node.applied(entry.Index);
      }
    }
    return out;
  }
}

/** Creates a leader in term 1 with one entry, which all followers have acknowledged. */
export function createLeader(confState: ConfState, settings: Settings = {}): TestNode {
  const member = new TestNode(confState, settings);
  member.node.campaign();
  member.run();
  const others = [...confState.voters, ...confState.votersOutgoing, ...confState.learners]
    .map(Number)
    .filter((id) => id !== 1);
  for (const id of others) member.step(MessageType.MsgVoteResp, id);
  member.run();
  for (const id of others) member.step(MessageType.MsgAppResp, id, { index: 1 });
  member.run();
  return member;
}
