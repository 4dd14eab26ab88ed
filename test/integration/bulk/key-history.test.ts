// Tests reading a key's history, back to the last compaction.
import { expect, it } from 'vitest';
import { WatchResponse, type WatchRequest } from '../../../src/api/gen/etcdserverpb.ts';
import { Client, rpc } from '../../../src/client/index.ts';
import { type KeyHistoryOptions, readKeyHistory } from '../../../src/bulk/key-history.ts';
import { ScriptedLayer } from '../../unit/client/scripted-layer.ts';
import { memberForAll } from '../../support/member-hooks.ts';

let client: Client;
const key = Buffer.from('k');

/**
 * Revisions 2 to 11 alternate between writes to `other` and to `key`, each with the values 0 to 4. Revision 12 deletes
 * `key`, and revision 13 recreates it.
 */
memberForAll(async (member) => {
  client = member.client;
  for (let i = 0; i < 5; i++) {
    await client.put('other', String(i));
    await client.put(key, String(i));
  }
  await client.delete(key);
  await client.put(key, 'new');
});

async function history(options: Partial<KeyHistoryOptions> = {}): Promise<unknown[]> {
  const { changes, compacted, more } = await readKeyHistory(client, key, { timeoutMs: 5000, ...options });
  return [
    changes.map((c) => `${c.kv.modRevision} ${c.deleted ? 'deleted' : Buffer.from(c.kv.value).toString()}`).join(', '),
    compacted,
    more,
  ];
}

it('readKeyHistory returns all changes of a key, oldest first', async () => {
  expect(await history()).toEqual(['3 0, 5 1, 7 2, 9 3, 11 4, 12 deleted, 13 new', 0, false]);
});

it('readKeyHistory treats fromRevision and toRevision as inclusive bounds', async () => {
  expect(await history({ fromRevision: 5, toRevision: 9 })).toEqual(['5 1, 7 2, 9 3', 0, false]);
  expect(await history({ fromRevision: 6, toRevision: 6 })).toEqual(['', 0, false]);
  expect(await history({ fromRevision: 13, toRevision: 99 })).toEqual(['13 new', 0, false]);
  expect(await history({ fromRevision: 14 })).toEqual(['', 0, false]);
});

it('readKeyHistory returns only the newest changes when given a limit', async () => {
  expect(await history({ limit: 2 })).toEqual(['12 deleted, 13 new', 0, true]);
  expect(await history({ limit: 6 })).toEqual(['5 1, 7 2, 9 3, 11 4, 12 deleted, 13 new', 0, true]);
  expect(await history({ limit: 7 })).toEqual(['3 0, 5 1, 7 2, 9 3, 11 4, 12 deleted, 13 new', 0, false]);
});

it('readKeyHistory starts with the version that survived a compaction', async () => {
  await client.call(rpc.KV.compact, { revision: 8 });
  const left = '7 2, 9 3, 11 4, 12 deleted, 13 new';
  expect(await history()).toEqual([left, 8, false]);
  // The version that survived the compaction does not count towards the limit.
  expect(await history({ limit: 4 })).toEqual([left, 8, false]);
  expect(await history({ limit: 3 })).toEqual(['11 4, 12 deleted, 13 new', 8, true]);
  expect(await history({ fromRevision: 9 })).toEqual(['9 3, 11 4, 12 deleted, 13 new', 0, false]);
  expect(await history({ toRevision: 7 })).toEqual(['', 8, false]);
});

it('readKeyHistory returns only the current version when all history is compacted', async () => {
  await client.call(rpc.KV.compact, { revision: 13 });
  expect(await history()).toEqual(['13 new', 13, false]);
  expect(await history({ toRevision: 12 })).toEqual(['', 13, false]);
});

it('readKeyHistory returns all changes when they span several watch responses', async () => {
  const often = Buffer.from('often');
  for (let i = 0; i < 1200; i++) {
    await client.put(often, String(i));
    await client.delete(often);
  }
  const { changes, more } = await readKeyHistory(client, often, { timeoutMs: 5000 });
  expect([changes.length, more, String(changes.at(-2)?.kv.value)]).toEqual([2400, false, '1199']);
});

it('readKeyHistory omits values over valueBytesMax and does not retain their buffers', async () => {
  const long = Buffer.from('long');
  const size = 1_000_000;
  for (const letter of 'ab') await client.put(long, letter.repeat(size));
  const { changes } = await readKeyHistory(client, long, { timeoutMs: 5000, valueBytesMax: 1000 });
  expect(changes.map(({ omitted }) => omitted)).toEqual([size, size]);
  for (const { kv } of changes) expect(kv.key.buffer.byteLength + kv.value.buffer.byteLength).toBeLessThan(size);
});

it("readKeyHistory stops at a live key's last write without a progress notification", async () => {
  const script = new ScriptedLayer<WatchRequest, WatchResponse>();
  const kv = { key, modRevision: 5 };
  script.answers.push({ header: { revision: 20 }, kvs: [kv] });
  const history = readKeyHistory(new Client(script.layer), key, { timeoutMs: 5000 });
  await expect.poll(() => script.last.sent.length).toBe(1);
  script.last.answer(WatchResponse.decode(WatchResponse.encode({ created: true })));
  script.last.answer(WatchResponse.decode(WatchResponse.encode({ header: { revision: 20 }, events: [{ kv }] })));
  expect((await history).changes.length).toBe(1);
});
