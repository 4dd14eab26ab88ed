// Tests that a large range is returned completely and at one revision, however it is read.
import { afterAll, beforeAll, expect, it } from 'vitest';
import { op, type Client } from '../../../../src/client/index.ts';
import { readRangeInParts, type RangeReadOptions } from '../../../../src/commands/kv/range-parts.ts';
import { drainStdout } from '../../../../src/commands/process/output.ts';
import { startMember, type EmbeddedMember } from '../../../../src/server/embed.ts';

let member: EmbeddedMember;
const keys = 500;
const range = { key: Buffer.from('k/'), rangeEnd: Buffer.from('k0') };

beforeAll(async () => {
  member = await startMember();
  for (let i = 0; i < keys; i += 100)
    await member.client
      .txn()
      .then(...Array.from({ length: 100 }, (_, j) => op.put(`k/${String(i + j).padStart(4, '0')}`, 'v'.repeat(j))))
      .commit();
});
afterAll(async () => {
  // Chunked reads defer writes to stdout for the whole process, so flush them.
  await drainStdout();
  await member.close();
});

async function read(
  reader: Partial<RangeReadOptions>,
  limit = 0,
): Promise<{ names: string[]; parts: number; revision: number }> {
  const names: string[] = [];
  const revisions = new Set<number>();
  let parts = 0;
  for await (const { head, kvs } of readRangeInParts(
    { client: member.client, timeoutMs: 10_000, ...reader },
    { ...range, limit },
  )) {
    parts++;
    revisions.add(head.header?.revision ?? 0);
    for (const kv of kvs) names.push(`${String(kv.key)} ${kv.value.length}`);
  }
  expect(revisions.size).toBe(1);
  return { names, parts, revision: [...revisions][0] ?? 0 };
}

it.each([0, 300])(
  'a paginated range returns the same keys regardless of page size, with a limit of %i',
  async (limit) => {
    const wanted = Array.from({ length: limit || keys }, (_, i) => `k/${String(i).padStart(4, '0')} ${i % 100}`);
    const whole = await read({}, limit);
    expect(whole.names).toEqual(wanted);
    expect(whole.parts).toBe(2);
    const parted = await read({ restBytesMax: 0 }, limit);
    expect(parted.names).toEqual(wanted);
    expect(parted.parts).toBeGreaterThan(2);
  },
);

it.each([false, true])('small pairs count with their objects, not only their bytes (scan: %s)', async (isScan) => {
  // The keys and values have less than 30 kB.
  expect((await read({ isScan, restBytesMax: 100_000 })).parts).toBeGreaterThan(2);
});

it('a paginated range restarts when its revision is compacted before the first output', async () => {
  const client = Object.create(member.client) as Client;
  let calls = 0;
  client.call = async (...args) => {
    if (++calls === 2) {
      const { header } = await member.client.put('elsewhere', '');
      await member.client.compact(header?.revision ?? 0);
    }
    return member.client.call(...args);
  };
  const before = (await member.client.get('k/')).header?.revision ?? 0;
  const { names, revision } = await read({ client });
  expect(names.length).toBe(keys);
  expect(revision).toBe(before + 1);
});

it('a scan reads a small range at once, but a large one in parts even if its first keys are small', async () => {
  expect(await read({ isScan: true })).toMatchObject({ names: (await read({})).names, parts: 2 });
  const large = Array.from({ length: 40 }, (_, i) => `k/large${i}`);
  for (const key of large) await member.client.put(key, Buffer.alloc(200_000));
  const scanned = await read({ isScan: true, restBytesMax: 1_000_000 });
  expect(scanned.names).toEqual((await read({})).names);
  expect(scanned.parts).toBeGreaterThan(2);
  await member.client.delete('k/large', { prefix: true });
});

it('a scan restarts when its revision is compacted before the first output', async () => {
  const client = Object.create(member.client) as Client;
  let calls = 0;
  client.call = async (...args) => {
    const response = await member.client.call(...args);
    if (++calls === 1) await member.client.compact((await member.client.put('elsewhere', '')).header.revision);
    return response;
  };
  Object.defineProperty(client, 'connection', { value: member.client.connection });
  expect((await read({ client, isScan: true })).names.length).toBe(keys);
  expect(calls).toBe(2);
});
