import { beforeEach, expect, it } from 'vitest';
import type { StepResult } from '../../../../src/raft/machine.ts';
import { newRaftMessage } from '../../../../src/raft/message.ts';
import { type Message, MessageType } from '../../../../src/raft/types.ts';
import { ForwardedProposalQueue } from '../../../../src/server/consensus/forwarded-proposals.ts';

const electionMs = 1000;
let taken: string[];
let lead: bigint;
/** Whether the fake raft node accepts proposals. A real node drops them during a leadership transfer. */
let takes: boolean;
let proposals: ForwardedProposalQueue;

function proposal(name: string, bytes = 0): Message {
  const m = newRaftMessage(MessageType.MsgProp, 1n);
  m.from = 2n;
  m.entries = [{ Type: 0, Term: 0, Index: 0, Data: Buffer.concat([Buffer.from(name), Buffer.alloc(bytes)]) }];
  return m;
}

beforeEach(() => {
  taken = [];
  lead = 0n;
  takes = true;
  const raft = {
    get lead() {
      return lead;
    },
    step(m: Message): StepResult {
      if (lead === 0n || !takes) return 'dropped';
      taken.push(Buffer.from(m.entries[0]?.Data ?? []).toString('latin1', 0, 1));
      return 'ok';
    },
  };
  proposals = new ForwardedProposalQueue(raft, electionMs);
});

it('ForwardedProposalQueue holds proposals until there is a leader, then sends each once in order', () => {
  for (const name of ['a', 'b', 'c']) proposals.offer(proposal(name), 0);
  proposals.retry(100, true);
  expect(taken).toEqual([]);
  lead = 3n;
  proposals.retry(200, false);
  proposals.retry(300, true);
  proposals.offer(proposal('d'), 300);
  expect(taken).toEqual(['a', 'b', 'c', 'd']);
  expect(proposals.takeDropped()).toBe(0);
});

it('ForwardedProposalQueue retries only once per tick during a leadership transfer', () => {
  lead = 1n;
  takes = false;
  proposals.offer(proposal('a'), 0);
  proposals.retry(0, false);
  takes = true;
  proposals.retry(1, false);
  expect(taken).toEqual([]);
  proposals.retry(100, true);
  expect(taken).toEqual(['a']);
});

it('ForwardedProposalQueue drops a proposal after the request timeout', () => {
  proposals.offer(proposal('a'), 0);
  proposals.offer(proposal('b'), 50);
  lead = 3n;
  proposals.retry(5000 + 2 * electionMs, false);
  expect(taken).toEqual(['b']);
  expect(proposals.takeDropped()).toBe(1);
  expect(proposals.takeDropped()).toBe(0);
});

it('ForwardedProposalQueue drops proposals beyond its count and byte limits', () => {
  for (let i = 0; i < 4100; i++) proposals.offer(proposal('a'), 0);
  expect(proposals.takeDropped()).toBe(4);
  lead = 3n;
  proposals.retry(1, false);
  expect(taken).toHaveLength(4096);
  lead = 0n;
  taken = [];
  for (let i = 0; i < 40; i++) proposals.offer(proposal('b', 1 << 20), 0);
  expect(proposals.takeDropped()).toBe(9);
  lead = 3n;
  proposals.retry(1, false);
  expect(taken).toHaveLength(31);
});

it('ForwardedProposalQueue retries before the next tick only if the leader has changed', () => {
  lead = 1n;
  takes = false;
  proposals.offer(proposal('a'), 0);
  takes = true;
  proposals.retry(0, false);
  expect(taken).toEqual([]);
  lead = 3n;
  proposals.retry(0, false);
  expect(taken).toEqual(['a']);
});

it('ForwardedProposalQueue counts each queued proposal once against its 32 MiB limit', () => {
  const mebibyte = 1 << 20;
  const offer = (count: number): number => {
    for (let i = 0; i < count; i++) proposals.offer(proposal('a', mebibyte - 1), 0);
    return proposals.takeDropped();
  };
  expect(offer(20)).toBe(0);
  for (let i = 0; i < 3; i++) proposals.retry(0, true);
  expect([offer(12), offer(1)]).toEqual([0, 1]);
  proposals.offer({ ...proposal(''), entries: [] }, 0);
  expect(proposals.takeDropped()).toBe(0);
  lead = 3n;
  proposals.retry(0, false);
  expect(taken).toHaveLength(33);
  lead = 0n;
  expect([offer(32), offer(1)]).toEqual([0, 1]);
});
