// Transactional memory on a client that answers reads from its leasing cache.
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

  it('reads one cached key without a request', async () => {
    const call = vi.spyOn(client.connection, 'call');
    expect(await stm(reader, (view) => view.get('price'))).toBe('1');
    expect(call).not.toHaveBeenCalled();
  });

  it('reads the current value of a second key in one attempt', async () => {
    const read = vi.fn<Parameters<typeof stm>[1]>((view) => Promise.all([view.get('price'), view.get('balance')]));
    expect(await stm(reader, read)).toEqual(['1', '1']);
    expect(read).toHaveBeenCalledOnce();
  });

  it('never shows a cached value beside a later one', async () => {
    const seen: unknown[] = [];
    await stm(reader, async (view) => {
      const price = await view.get('price');
      if (price === '1') for (const key of ['price', 'balance']) await writer.put(key, '2');
      seen.push([price, await view.get('balance')]);
    });
    expect(seen).toEqual([['2', '2']]);
  });
});
