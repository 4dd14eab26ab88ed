// Tests that an election observer resumes after a disconnect, even if its revision was compacted meanwhile.
import { expect, it } from 'vitest';
import { WatchResponse, type WatchRequest } from '../../../src/api/gen/etcdserverpb.ts';
import { Client } from '../../../src/client/client.ts';
import { observe } from '../../../src/client/concurrency/election.ts';
import { ScriptedLayer } from './scripted-layer.ts';

it('an election observer rereads the leader after a compaction, and yields only changes', async () => {
  const script = new ScriptedLayer<WatchRequest, WatchResponse>();
  const leads = (modRevision: number): void => {
    const kv = { key: Buffer.from('e/1'), value: Buffer.from(`v${modRevision}`), modRevision };
    script.answers.push({ header: { revision: 50 }, kvs: [kv] });
  };
  const client = new Client(script.layer);
  const seen = observe(client, Buffer.from('e/'));
  leads(5);
  expect(String((await seen.next()).value?.value)).toBe('v5');
  const next = seen.next();
  for (const [i, last] of [5, 42].entries()) {
    await expect.poll(() => script.streams[i]?.sent.length).toBe(1);
    leads(last);
    script.last.answer(
      WatchResponse.decode(WatchResponse.encode({ created: true, canceled: true, compactRevision: 60 })),
    );
  }
  expect(String((await next).value?.value)).toBe('v42');
  await seen.return();
  client.close();
});
