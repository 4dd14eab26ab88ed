// Tests that the locks of a long list, whose reads are joined, are described as those of a short one.
import { expect, it, onTestFinished } from 'vitest';
import { KV } from '../../../src/api/gen/methods.ts';
import { describeLocks } from '../../../src/bulk/locks/describe-locks.ts';
import { findLockKeysUnder } from '../../../src/bulk/locks/find-lock-keys.ts';
import { startMember } from '../../../src/server/embed.ts';

it('describeLocks joins the reads of many locks, and gives the same result, also after a compaction', async () => {
  const member = await startMember();
  onTestFinished(() => member.close());
  const { client } = member;
  let reads = 0;
  const call = (method, request) => {
    if (method === KV.range || method === KV.txn) reads++;
    return client.call(method, request);
  };
  const caller = { call, commandTimeoutMs: 60_000 };
  const [{ ID: lease }, { ID: former }] = [await client.grantLease(600), await client.grantLease(600)];
  await client.put('locks/7/data', 'older');
  await client.put(`locks/9/${former.toString(16)}`, '', { lease: former });
  await Promise.all(
    Array.from({ length: 160 }, (_, i) => client.put(`locks/${i}/${lease.toString(16)}`, '', { lease })),
  );
  await client.revokeLease(former);
  const { header } = await client.get('locks');
  const keys = await findLockKeysUnder(caller, Buffer.from('locks/'));
  const describe = async (some) =>
    (await describeLocks(caller, some)).map(({ name, foreign, queue }) => ({
      name: String(name),
      foreign: foreign.map(({ key }) => String(key)),
      since: queue.map(({ since }) => since),
    }));
  const separately = async () => [...(await describe(keys.slice(0, 80))), ...(await describe(keys.slice(80)))];

  reads = 0;
  const joined = await describe(keys);
  expect(reads).toBeLessThan(80);
  expect(joined).toEqual(await separately());
  expect(joined.find(({ name }) => name === 'locks/7')).toMatchObject({ foreign: ['locks/7/data'] });
  await client.compact(header.revision - 80);
  expect(await describe(keys)).toEqual(await separately());
});
