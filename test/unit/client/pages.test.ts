// Tests reading a key range in pages.
import { expect, it } from 'vitest';
import type { RangeResponse } from '../../../src/api/gen/etcdserverpb.ts';
import { Code, errors, RpcError } from '../../../src/api/status.ts';
import { type PageSource, readPages } from '../../../src/client/pages.ts';

const large = Buffer.alloc(200_000);
const all = Array.from({ length: 1650 }, (_, i) => ({
  key: Buffer.from(`${1000 + i}`),
  value: large.subarray(0, i < 1400 ? 1 : undefined),
}));

/** Reads small values and then large ones, from a member that fails for pages above `bytesMax`. */
async function read(
  error: RpcError,
  bytesMax: number,
): Promise<{ keys: string[]; failures: number; thrown?: unknown }> {
  const result = { keys: [] as string[], failures: 0 };
  const call: PageSource['call'] = async (_, { key, limit = 0 }) => {
    const rest = all.filter((kv) => kv.key.compare(key!) >= 0);
    const kvs = rest.slice(0, limit);
    if (kvs.reduce((sum, kv) => sum + kv.value.length, 0) <= bytesMax)
      return { header: { revision: 7 }, kvs, more: rest.length > limit } as unknown as RangeResponse;
    result.failures++;
    throw error;
  };
  try {
    for await (const { kvs } of readPages({ call }, { key: Buffer.of(0) }))
      result.keys.push(...kvs.map(({ key }) => String(key)));
    return result;
  } catch (thrown) {
    return { ...result, thrown };
  }
}

it.each([errors.contextDeadlineExceeded, { code: Code.ResourceExhausted, message: 'message too large' }])(
  'readPages continues with smaller pages after $message',
  async (status) => {
    const { keys, failures } = await read(new RpcError(status), 4_000_000);
    expect(keys).toEqual(all.map(({ key }) => String(key)));
    expect(failures).toBeLessThanOrEqual(3);
  },
);

it.each([
  ['hangs', 2, new RpcError(errors.contextDeadlineExceeded)],
  ['is unreachable', 1, new RpcError(errors.contextDeadlineExceeded, { unsent: true })],
  ['denies the read', 1, new RpcError(errors.permissionDenied)],
])('readPages gives up on a member that %s after attempt %i', async (_, failures, error) => {
  expect(await read(error, 0)).toEqual({ keys: [], failures, thrown: error });
});

it.each([
  ['few keys', 5000, 10, [1000, 1000]],
  ['many keys', 320_000, 10, [1000, 20_000]],
  ['many large values', 320_000, 2000, [1000, 1000]],
])('the default pages of a range with %s stay within their bounds', async (_, total, valueBytes, bounds) => {
  const kv = { key: Buffer.from('k'), value: Buffer.alloc(valueBytes) };
  const limits: number[] = [];
  let count = total;
  const call = async (_method, { limit }) => {
    limits.push(limit);
    return { count, kvs: Array(Math.min(limit, count)).fill(kv), more: (count -= limit) > 0 };
  };
  for await (const page of readPages({ call }, { key: Buffer.of(0) })) expect(page.kvs).not.toHaveLength(0);
  expect([Math.min(...limits), Math.max(...limits)]).toEqual(bounds);
});
