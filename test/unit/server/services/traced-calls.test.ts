// Tests which spans the services create for traced calls, and that every span ends.
import { expect, it } from 'vitest';
import { KV, Lease, Watch } from '../../../../src/api/gen/methods.ts';
import type { CallSpan, TraceSpan } from '../../../../src/base/trace.ts';
import { utf8Bytes } from '../../../../src/base/bytes.ts';
import { InProcessChannel } from '../../../../src/wire/in-process.ts';
import { until } from '../../../support/wait.mjs';
import { ServicesFixture } from './raftless-member.ts';

class Recorded implements CallSpan {
  readonly name: string;
  readonly parts: Recorded[] = [];
  work: TraceSpan | undefined;
  ended = false;
  constructor(name: string) {
    this.name = name;
  }
  child(name: string): Recorded {
    const part = new Recorded(name);
    this.parts.push(part);
    return part;
  }
  event(): void {}
  end(): void {
    this.ended = true;
  }
  finish(): void {}
  /** Formats the span as `name(children)`. A dot after the name means that the span has ended. */
  toString(): string {
    return `${this.name}${this.ended ? '.' : ''}${this.parts.length === 0 ? '' : `(${this.parts.join(' ')})`}`;
  }
}

function traced() {
  const services = new ServicesFixture();
  const { member, table } = services;
  const calls: Recorded[] = [];
  const proposed: string[] = [];
  const tracer = { call: () => (calls.push(new Recorded('call')), calls.at(-1)) };
  for (const name of ['propose', 'proposeEncoded'] as const) {
    const propose = member[name].bind(member) as (...args: unknown[]) => void;
    member[name] = (...args: unknown[]) => {
      for (const a of args)
        if (typeof a === 'object' && a !== null && 'complete' in a)
          proposed.push(String((a as { span?: TraceSpan }).span));
      propose(...args);
    };
  }
  return { member, channel: new InProcessChannel({ table, clock: member.clock, tracer }), calls, proposed };
}

const key = utf8Bytes('k');

it("traced write RPCs pass their operation's span to the raft proposal", async () => {
  const { channel, proposed } = traced();
  await channel.unary(KV.put, { key });
  await channel.unary(KV.deleteRange, { key });
  await channel.unary(KV.compact, { revision: 2 });
  await channel.unary(Lease.leaseGrant, { ID: 5n, TTL: 60 });
  expect(proposed).toEqual(['put', 'delete_range', 'compact', 'lease_grant']);
});

it('a traced Range has a read index span only when it is linearizable', async () => {
  const { channel, calls } = traced();
  await channel.unary(KV.range, { key });
  await channel.unary(KV.range, { key, serializable: true });
  expect(calls.map(String)).toEqual(['call(range(read index.))', 'call(range)']);
});

it('traced streaming RPCs create a child span for each request', async () => {
  const { channel, calls, member } = traced();
  member.lessor.grant(5n, 60);
  let answers = 0;
  for (const [method, request] of [
    [Lease.leaseKeepAlive, { ID: 5n }],
    [Watch.watch, { createRequest: { key } }],
    [KV.rangeStream, { key }],
  ] as const) {
    const stream = channel.stream(method as typeof Watch.watch);
    stream.onMessage = () => answers++;
    stream.send(request as never);
    await until(() => answers === calls.length);
    stream.cancel();
  }
  expect(calls.map(String)).toEqual([
    'call(lease_renew.)',
    expect.stringMatching(/^call\(watch/),
    'call(range_streaming)',
  ]);
});
