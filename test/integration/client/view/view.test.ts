// Tests views, which keep a live local copy of a prefix.
import { type } from 'arktype';
import * as v from 'valibot';
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { z } from 'zod';
import {
  type Client,
  Code,
  InvalidValueError,
  op,
  type ViewChange,
  withNamespace,
} from '../../../../src/client/index.ts';
import { startCluster, type TestCluster } from '../../../../src/testing/index.ts';
import { nextTurn, until } from '../../../support/wait.mjs';

let cluster: TestCluster;
let client: Client;
beforeEach(async () => {
  cluster = await startCluster();
  ({ client } = cluster);
});
afterEach(() => cluster.close());

const put = async (key: string | Uint8Array, value: string): Promise<number> =>
  (await client.put(key, value)).header.revision;

it('a view loads its prefix, then reports each transaction as one change', async () => {
  await put('c/b', '1');
  await put('d', 'outside');
  const seen: [ViewChange<string>, unknown][] = [];
  const view = await client.view('c/', { onChange: (change): unknown => seen.push([change, [...view]]) });
  expect([view.get('c/b'), view.get('d'), view.size, view.stale, view.revision]).toEqual(['1', undefined, 1, false, 3]);
  const { header } = await client.txn().then(op.put('c/z', '2'), op.put('c/a', '3'), op.delete('c/b')).commit();
  await view.waitFor(header.revision);
  const changes = [
    { key: 'c/z', value: '2', previous: undefined },
    { key: 'c/a', value: '3', previous: undefined },
    { key: 'c/b', value: undefined, previous: '1' },
  ];
  expect(seen).toEqual([[{ revision: 4, changes }, Object.entries({ 'c/a': '3', 'c/z': '2' })]]);
});

it.each([
  ['zod', z.object({ max: z.number() })],
  ['an asynchronous zod schema', z.object({ max: z.number() }).refine(() => nextTurn().then(() => true))],
  ['valibot', v.object({ max: v.number() })],
  ['arktype', type({ max: 'number' })],
])('a view validates with %s, and keeps the last valid value', async (_, schema) => {
  await put('c/never', '{"max": 1');
  await put('c/a', '{"max": 1}');
  const errors: InvalidValueError[] = [];
  const view = await client.view('c/', { schema, onInvalid: (error) => errors.push(error) });
  await view.waitFor(await put('c/a', '{"max": "many"}'));
  expect([...view]).toEqual([['c/a', { max: 1 }]]);
  expect(errors.map((e) => e.key)).toEqual(['c/never', 'c/a']);
  expect(errors[1]).toBeInstanceOf(InvalidValueError);
  expect(errors[1]?.message).toContain('max');
  await view.waitFor(await put('c/a', '{"max": 2}'));
  expect([view.get('c/a'), [...view.invalid.keys()]]).toEqual([{ max: 2 }, ['c/never']]);
  await view.waitFor((await client.delete('c/never')).header.revision);
  expect(view.invalid.size).toBe(0);
});

it('a view emits a process warning for an invalid value when onInvalid is not set', async () => {
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => undefined);
  await put('c/a', 'x');
  await client.view('c/', { parse: (text) => BigInt(text) });
  expect(warn.mock.calls).toEqual([[expect.any(InvalidValueError)]]);
  warn.mockRestore();
});

it('view.waitFor reaches a revision that changed nothing in the namespaced prefix', async () => {
  await put('ns/c/a', '1');
  const view = await withNamespace(client, 'ns/').view('c/');
  const revision = await put('elsewhere', 'x');
  await view.waitFor(revision);
  expect([view.revision, [...view]]).toEqual([revision, [['c/a', '1']]]);
});

it('view.waitFor rejects when its signal aborts or the client closes', async () => {
  const view = await client.view('c/');
  const abort = new AbortController();
  const [aborted, closed] = [view.waitFor(99, { signal: abort.signal }), view.waitFor(99)];
  abort.abort('enough');
  await expect(aborted).rejects.toBe('enough');
  client.close();
  await expect(closed).rejects.toMatchObject({ code: Code.Canceled });
  expect(view.stale).toBe(true);
});

it('a view is stale while its member is down, and recovers from a compaction in one change', async () => {
  for (const key of ['c/same', 'c/changed', 'c/deleted']) await put(key, '1');
  const log: unknown[] = [];
  const view = await cluster.connect({ member: 'm1' }).view('c/', {
    onChange: ({ changes }) => log.push(changes.map(({ key, value }) => `${key}=${value}`)),
    onStale: (stale, cause) => cause ?? log.push(stale),
  });
  await cluster.stop('m1');
  await until(() => view.stale);
  await put('c/changed', '2');
  await client.delete('c/deleted');
  await put('c/new', '3');
  await cluster.compact();
  await cluster.start('m1');
  await until(() => !view.stale);
  expect(log).toEqual([true, ['c/changed=2', 'c/new=3', 'c/deleted=undefined'], false]);
});

it('a view catches up one transaction at a time after a reconnect', async () => {
  for (const key of ['c/a', 'c/b', 'c/b']) await put(key, '0');
  const log: unknown[] = [];
  const view = await cluster
    .connect({ member: 'm1' })
    .view('c/', { onChange: ({ changes }) => log.push(changes[0]?.value) });
  await view.waitFor((await client.delete('c/b')).header.revision);
  await cluster.stop('m1');
  for (const value of ['1', '2']) await put('c/a', value);
  await cluster.start('m1');
  await until(() => !view.stale);
  expect(log).toEqual([undefined, '1', '2']);
});

it('a view stops being stale after a reconnect without changes', async () => {
  const log: boolean[] = [];
  await client.view('c/', { onStale: (stale) => log.push(stale) });
  await put('c/a', '1');
  await cluster.dropConnections();
  await until(() => log.length === 2);
  expect(log).toEqual([true, false]);
});

it.each([
  ['an earlier revision', 0],
  ['the same revision', 5],
  ['a later revision', 9],
])('a view reloads when the cluster was replaced by one at %s', async (_, writes) => {
  const other = await startCluster({ members: 1 });
  onTestFinished(() => other.close());
  await other.client.put('c/a', 'restored');
  for (let i = 0; i < writes; i++) await other.client.put('elsewhere', '');
  for (let i = 0; i < 5; i++) await put('c/a', String(i));
  const [before, after] = [cluster, other].map((c) => c.connect().connection);
  let current = before!;
  const layer = new Proxy(before!, { get: (_, name: keyof typeof current) => bind(current, current[name]) });
  const log: boolean[] = [];
  const view = await new (client.constructor as typeof Client)(layer).view('c/', {
    onStale: (stale) => log.push(stale),
  });
  await view.waitFor(await put('c/a', 'lost'));
  current = after!;
  await cluster.dropConnections();
  await until(() => log.includes(false));
  expect([[...view], view.revision]).toEqual([[['c/a', 'restored']], 2 + writes]);
  view.close();
});
const bind = (self: object, value: unknown): unknown => (typeof value === 'function' ? value.bind(self) : value);

it("a view's async iterator merges changes for a slow consumer, and ends on close()", async () => {
  await put('c/a', '0');
  const view = await client.view('c/');
  const loop = view[Symbol.asyncIterator]();
  for (const value of ['1', '2']) await put('c/a', value);
  await put('c/brief', 'x');
  const { revision } = (await client.delete('c/brief')).header;
  await view.waitFor(revision);
  expect((await loop.next()).value).toEqual({ revision, changes: [{ key: 'c/a', value: '2', previous: '0' }] });
  const waiting = loop.next();
  view.close();
  expect((await waiting).done).toBe(true);
});

it("iterating over a view's entries does not see concurrent updates", async () => {
  for (const key of ['c/a', 'c/b']) await put(key, 'old');
  const view = await client.view('c/');
  const values: string[] = [];
  for (const [, value] of view) {
    values.push(value);
    await view.waitFor(await put('c/b', 'new'));
  }
  expect(values).toEqual(['old', 'old']);
});

it('a view loads several pages and keeps non-UTF-8 keys distinct', async () => {
  for (const byte of [0xfe, 0xff]) await put(Buffer.from([0x63, byte]), 'x');
  for (let t = 0; t < 20; t++)
    await client
      .txn()
      .then(...Array.from({ length: 110 }, (_, i) => op.put(`c/${t}/${i}`, '')))
      .commit();
  expect((await client.view('')).size).toBe(2202);
});

it('client.view rejects invalid options and an already aborted signal', async () => {
  for (const wrong of [{ shema: z.string() }, { schema: {} }, { schema: z.string(), parse: String }, { parse: 1 }])
    await expect(client.view('c/', wrong as object)).rejects.toThrow(TypeError);
  await expect(client.view('c/', { signal: AbortSignal.abort('enough') })).rejects.toBe('enough');
});
