// Tests software transactional memory (`stm`) on a client that serves reads from its `withLeasing` cache.
import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { type Client, stm, withLeasing, withNamespace } from '../../../../src/client/index.ts';
import { memberForEach } from '../../../support/member-hooks.ts';

let client: Client;
memberForEach((member) => (client = member.client));

describe.each([
  { name: 'a leasing client', wrap: (below: Client) => below },
  { name: 'a namespace of a leasing client', wrap: (below: Client) => withNamespace(below, 'app/') },
])('stm on $name', ({ wrap }) => {
  let reader: Client;
  let writer: Client;
  beforeEach(async () => {
    const leasing = [withLeasing(client, 'leasing/'), withLeasing(client, 'leasing/')];
    onTestFinished(async () => void (await Promise.all(leasing.map((one) => one.connection.release()))));
    [reader, writer] = leasing.map(wrap);
    await writer.put('price', '1');
    await reader.get('price');
    await writer.put('balance', '1');
  });

  it('answers a read-only transaction of one owned key from the cache', async () => {
    const call = vi.spyOn(client.connection, 'call');
    expect(await stm(reader, (view) => view.get('price'))).toBe('1');
    expect(call).not.toHaveBeenCalled();
  });

  it('answers parallel reads of owned keys from the cache, and sends only the commit', async () => {
    await reader.get('balance');
    const call = vi.spyOn(client.connection, 'call');
    expect(await stm(reader, (view) => Promise.all([view.get('price'), view.get('balance')]))).toEqual(['1', '1']);
    expect(call).toHaveBeenCalledOnce();
  });

  it('reads the current value of a second key in one attempt', async () => {
    const read = vi.fn<Parameters<typeof stm>[1]>((view) => Promise.all([view.get('price'), view.get('balance')]));
    expect(await stm(reader, read)).toEqual(['1', '1']);
    expect(read).toHaveBeenCalledOnce();
  });

  it('checks a cached key once, so that overlapping reads agree on their revision', async () => {
    const check = vi.spyOn(reader, 'getOne');
    await stm(reader, async (view) => {
      await view.get('price');
      await Promise.all([view.get('balance'), view.get('other')]);
    });
    expect(check).toHaveBeenCalledOnce();
  });

  it('lets the callback retry a read that timed out while stm validated a cached key', async () => {
    const timeout = new Error('timed out');
    const check = vi.spyOn(reader, 'getOne').mockRejectedValueOnce(timeout);
    const balance = await stm(reader, async (view) => {
      await view.get('price');
      await expect(view.get('balance')).rejects.toBe(timeout);
      return view.get('balance');
    });
    expect(balance).toBe('1');
    expect(check).toHaveBeenCalledTimes(2);
  });

  it('never shows a cached value beside a later one', async () => {
    const seen: unknown[] = [];
    await stm(reader, async (view) => {
      const price = await view.get('price');
      if (price === '1') for (const key of ['price', 'balance']) await writer.put(key, '2');
      // Start two reads, and await them in turn. If both failed, `other` would cause an unhandled rejection.
      const [balance, other] = [view.get('balance'), view.get('other')];
      seen.push([price, await balance]);
      await other;
    });
    expect(seen.at(-1)).toEqual(['2', '2']);
    expect(seen).not.toContainEqual(['1', '2']);
  });
});
