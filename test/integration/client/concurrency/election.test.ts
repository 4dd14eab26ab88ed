// Tests leader election: campaigning, proclaiming, resigning and observing.
import { expect, it } from 'vitest';
import { type Client, Election, LeaseExpiredError, Session } from '../../../../src/client/index.ts';
import { memberForEach } from '../../../support/member-hooks.ts';
import { until } from '../../../support/wait.mjs';

let client: Client;
let a: Election;
let b: Election;

memberForEach(async (member) => {
  client = member.client;
  [a, b] = (await Promise.all([Session.create(client), Session.create(client)])).map((s) => new Election(s, 'e')) as [
    Election,
    Election,
  ];
});

const leads = async (): Promise<string | undefined> => {
  const kv = await a.leader();
  return kv === undefined ? undefined : Buffer.from(kv.value).toString();
};
const candidates = async (): Promise<number> => (await client.get('e/', { prefix: true, countOnly: true })).count;

it('the next candidate is elected when the leader resigns', async () => {
  expect(await leads()).toBeUndefined();
  await a.resign();
  await a.campaign('one');
  let elected = false;
  const second = b.campaign('two').then(() => (elected = true));
  await until('the other to wait', async () => (await candidates()) === 2);
  expect([await leads(), elected, a.lost.aborted, b.lost.aborted]).toEqual(['one', false, false, true]);
  const { lost, revision } = a;
  await a.resign();
  await second;
  expect([await leads(), lost.aborted, a.key, b.revision > revision]).toEqual(['two', true, undefined, true]);
});

it('a leader whose resign() fails stays leader and can resign again', async () => {
  await a.campaign('one');
  const { lost } = a;
  await expect(a.resign({ signal: AbortSignal.abort() })).rejects.toThrow('context canceled');
  expect([await leads(), lost.aborted]).toEqual(['one', false]);
  await a.resign();
  expect([await leads(), lost.aborted]).toEqual([undefined, true]);
});

it('a candidate can update its value with proclaim() or campaign() only while it leads', async () => {
  await expect(a.proclaim('early')).rejects.toThrow('not leader');
  await a.campaign('one');
  const { revision, lost } = a;
  await a.proclaim('two');
  expect(await leads()).toBe('two');
  await a.campaign('three');
  expect([await leads(), a.revision, a.lost === lost]).toEqual(['three', revision, true]);
  const modified = (await a.leader())?.modRevision;
  await a.campaign('three');
  expect((await a.leader())?.modRevision).toBe(modified);
  await client.delete(a.key ?? '');
  await expect(a.proclaim('four')).rejects.toThrow('not leader');
  expect([a.key, await leads()]).toEqual([undefined, undefined]);
});

it('an aborted campaign deletes its key, and a campaign whose key was deleted fails', async () => {
  await a.campaign('one');
  const abort = new AbortController();
  const given = b.campaign('two', { signal: abort.signal });
  await until('it to wait', async () => (await candidates()) === 2);
  abort.abort(new Error('enough'));
  await expect(given).rejects.toThrow('enough');
  expect(await candidates()).toBe(1);
  const lost = expect(b.campaign('two')).rejects.toBeInstanceOf(LeaseExpiredError);
  await until('it to wait', async () => (await candidates()) === 2);
  await client.delete(b.key ?? '');
  await a.resign();
  await lost;
});

it('observe() started before any campaign yields every leader and proclaimed value', async () => {
  const seen: string[] = [];
  const abort = new AbortController();
  const observed = (async () => {
    for await (const kv of b.observe({ signal: abort.signal })) seen.push(Buffer.from(kv.value).toString());
  })();
  await a.campaign('one');
  await until('the first', () => seen.length === 1);
  await a.proclaim('two');
  const next = b.campaign('three');
  await until('the second', () => seen.length === 2);
  await a.resign();
  await next;
  await until('the third', () => seen.length === 3);
  expect(seen).toEqual(['one', 'two', 'three']);
  abort.abort();
  await observed;
});

it('observe() follows a leader whose last write is older than the compaction', async () => {
  await a.campaign('one');
  for (let i = 0; i < 3; i++) await client.put('other', String(i));
  const { header } = await client.put('other', 'last');
  await client.compact(header?.revision ?? 0, { physical: true });
  const seen = b.observe();
  expect(String((await seen.next()).value?.value)).toBe('one');
  const next = seen.next();
  await a.proclaim('two');
  expect(String((await next).value?.value)).toBe('two');
  await seen.return();
});

it('observe() does not yield a leader that resigned before it started', async () => {
  await a.campaign('old');
  await a.resign();
  const seen = b.observe();
  const next = seen.next();
  // This round trip ensures that the observer's initial read, which finds no leader, has completed.
  await client.get('e/');
  await b.campaign('new');
  expect(String((await next).value?.value)).toBe('new');
  await seen.return();
});

it('a waiting candidate that campaigns again is elected with its latest value', async () => {
  await a.campaign('one');
  const campaigns = [b.campaign('two')];
  await until('it to wait', () => b.key !== undefined);
  for (const value of ['three', 'four']) {
    campaigns.push(b.campaign(value));
    await until(`its value to be ${value}`, async () => (await client.getText(b.key!)) === value);
  }
  const { modRevision } = (await client.getOne(b.key!))!;
  await a.resign();
  await Promise.all(campaigns);
  expect(await a.leader()).toMatchObject({ modRevision });
});

it('a campaign does not store the value of a cancelled proclaim', async () => {
  await a.campaign('one');
  const campaign = a.campaign('two');
  await expect(a.proclaim('three', { signal: AbortSignal.abort() })).rejects.toThrow('context canceled');
  await campaign;
  expect(await client.getText(a.key!)).toBe('two');
});

it('a campaign succeeds although the value of an overlapping one is too large', async () => {
  const results = await Promise.allSettled([a.campaign('one'), a.campaign(new Uint8Array(1_700_000))]);
  expect(results.map(({ status }) => status)).toEqual(['fulfilled', 'rejected']);
  expect(await client.getText(a.key!)).toBe('one');
});

it.each(['campaign', 'proclaim'] as const)('an earlier campaign does not undo a later %s', async (method) => {
  await a.campaign('one');
  const calls = [b.campaign('two'), b.campaign('three')];
  await until('it to wait', () => b.key !== undefined);
  calls.push(b[method]('four'));
  await until('its value to be four', async () => (await client.getText(b.key!)) === 'four');
  await a.resign();
  await Promise.all(calls);
  expect(await client.getText(b.key!)).toBe('four');
});

it.each(['e/eu', 'e/eu/west', 'e//eu', 'e/permit-x'])('an election ignores the nested election %s', async (name) => {
  const nested = new Election(await Session.create(client), name);
  const observed = b.observe();
  const first = observed.next();
  await nested.campaign('nested');
  // More than the second read for the leader lists.
  for (let i = 0; i < 40; i++) await client.put(`${name}/${i}`, 'waiting');
  expect(await leads()).toBeUndefined();
  await a.campaign('global');
  expect({ leader: await leads(), observed: String((await first).value?.value) }).toEqual({
    leader: 'global',
    observed: 'global',
  });
  await observed.return();
});

it.each(['e//1a', 'e/permit-2/1a', 'e/config', 'e/write/1799413002868139843'])(
  'an election waits for the older key %s, as etcd does',
  async (key) => {
    await client.put(key, 'older', { ttl: 600 });
    const elected = a.campaign('later').then(leads);
    await until('the candidate', async () => (await candidates()) === 2);
    expect(await leads()).toBe('older');
    await client.delete(key);
    expect(await elected).toBe('later');
  },
);
