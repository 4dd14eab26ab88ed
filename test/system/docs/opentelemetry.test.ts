// Tests the manual's OpenTelemetry example. It never unsubscribes, so it runs in a separate process.
import { SpanStatusCode, type Tracer } from '@opentelemetry/api';
import { expect, it, onTestFinished } from 'vitest';
import { traceCalls } from '../../../examples/opentelemetry.ts';
import { startMember } from '../../../src/server/embed.ts';

it("the manual's OpenTelemetry example creates a span for each call", async () => {
  const member = await startMember();
  onTestFinished(() => member.close());
  const ended: object[] = [];
  const startSpan = (name: string): object => {
    let status: number | undefined;
    return { setStatus: ({ code }: { code: number }) => (status = code), end: () => ended.push({ name, status }) };
  };
  traceCalls({ startSpan } as Tracer);
  await member.client.put('a', '1');
  await member.client.get('a', { revision: 99 }).catch(() => undefined);
  expect(ended).toEqual([
    { name: 'etcdserverpb.KV/Put', status: undefined },
    { name: 'etcdserverpb.KV/Range', status: SpanStatusCode.ERROR },
  ]);
});
