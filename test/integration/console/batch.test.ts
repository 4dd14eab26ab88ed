// Tests that the web console's batch operations change only the previewed keys, and never overwrite concurrent writes.
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { Client } from '../../../src/client/client.ts';
import { op } from '../../../src/client/txn.ts';
import { loginClientOptions } from '../../../src/console/access.ts';
import type { ConsoleOptions } from '../../../src/console/console.ts';
import type {
  AuthChangeRequest,
  KeyBatchOperation,
  BatchProgressMessage,
  BatchPlan,
  JsonBytes,
} from '../../../src/console/protocol.ts';
import { openConsole, type ConsoleTestClient } from './console-client.ts';

let consoleClient: ConsoleTestClient;
beforeAll(async () => {
  consoleClient = await openConsole();
});
afterEach(() => consoleClient.member.client.delete('', { prefix: true }));
afterAll(() => consoleClient.close());

const below = (prefix: string): { readonly start: string; readonly end: string } => ({
  start: prefix,
  end: `${prefix.slice(0, -1)}0`,
});
const plan = (batch: KeyBatchOperation): Promise<BatchPlan> => consoleClient.params('plan', batch);
const carryOut = async (
  batch: KeyBatchOperation,
  revision: number,
  back = false,
): Promise<BatchProgressMessage | undefined> => whole(await consoleClient.lines('carryOut', { batch, revision, back }));
/** Returns the last progress message, with the `lostKeys` of all messages combined. */
const whole = (lines: readonly BatchProgressMessage[]): BatchProgressMessage | undefined => {
  const last = lines.at(-1);
  return last === undefined ? undefined : { ...last, lostKeys: lines.flatMap(({ lostKeys }) => lostKeys) };
};
const all = async (): Promise<Record<string, string>> => {
  const { kvs } = await consoleClient.member.client.get('', { prefix: true });
  return Object.fromEntries(kvs.map((kv) => [Buffer.from(kv.key).toString(), Buffer.from(kv.value).toString()]));
};
const put = async (pairs: Readonly<Record<string, string>>): Promise<void> => {
  for (const [key, value] of Object.entries(pairs)) await consoleClient.member.client.put(key, value);
};

describe('a batch delete', () => {
  it('deletes the planned keys, and skips those written since the plan', async () => {
    await put({ 'd/a': '1', 'd/b': '2', 'd/c': '3', e: '4' });
    const batch: KeyBatchOperation = { what: 'delete', ranges: [below('d/'), { start: 'd/a', single: true }] };
    const { revision, total, keys } = await plan(batch);
    expect([total, keys]).toEqual([3, ['d/a', 'd/b', 'd/c']]);
    await put({ 'd/b': 'theirs', 'd/new': '5' });
    expect(await carryOut(batch, revision)).toEqual({ done: 2, lost: 1, lostKeys: ['d/b'], end: true });
    expect(await all()).toEqual({ 'd/b': 'theirs', 'd/new': '5', e: '4' });
  });

  it('does not restore lock keys on undo', async () => {
    const { ID: lease } = await consoleClient.member.client.grantLease(600);
    const lockKey = `d/job/${lease.toString(16)}`;
    for (const key of [lockKey, 'd/leased']) await consoleClient.member.client.put(key, 'candidate', { lease });
    const batch = { what: 'delete', ranges: [below('d/')], includeLeased: true } as const;
    const { revision, notes } = await plan(batch);
    expect(notes).toEqual({ deletesLock: 1, deletesLeased: 1 });
    await carryOut(batch, revision);
    expect(await carryOut(batch, revision, true)).toMatchObject({ done: 1, lostKeys: [lockKey] });
    expect(await all()).toEqual({ 'd/leased': 'candidate' });
  });

  it('does not restore skipped keys or keys with an expired lease on undo', async () => {
    const { client } = consoleClient.member;
    const { ID: lease } = await client.grantLease(600);
    await client.put('d/leased', '', { lease });
    await put({ 'd/plain': '1', 'd/skipped': '2' });
    const batch: KeyBatchOperation = { what: 'delete', ranges: [below('d/')], includeLeased: true };
    const { revision } = await plan(batch);
    await put({ 'd/skipped': 'theirs' });
    await carryOut(batch, revision);
    await client.revokeLease(lease);
    await client.delete('d/skipped');
    expect(await carryOut(batch, revision, true)).toEqual({ done: 1, lost: 1, lostKeys: ['d/leased'], end: true });
    expect(await all()).toEqual({ 'd/plain': '1' });
  });

  it('is split across transactions when large, and can be undone', async () => {
    const pairs = Object.fromEntries(
      Array.from({ length: 300 }, (_, i) => [`d/${String(i).padStart(3, '0')}`, `value ${i}`]),
    );
    await put(pairs);
    const ranges = [below('d/')];
    const { revision } = await plan({ what: 'delete', ranges });
    await put({ 'd/007': 'theirs' });
    expect(await carryOut({ what: 'delete', ranges }, revision)).toMatchObject({ lost: 1, lostKeys: ['d/007'] });
    await put({ 'd/009': 'new' });
    const undone = await carryOut({ what: 'delete', ranges }, revision, true);
    expect(undone).toMatchObject({ lost: 1, lostKeys: ['d/009'] });
    expect(await all()).toEqual({ ...pairs, 'd/007': 'theirs', 'd/009': 'new' });
  });
});

it('a batch delete reports each skipped key once', async () => {
  const keys = Array.from({ length: 350 }, (_, i) => `d/${String(i).padStart(3, '0')}`);
  await put(Object.fromEntries(keys.map((key) => [key, ''])));
  const batch: KeyBatchOperation = { what: 'delete', ranges: [below('d/')] };
  const { revision } = await plan(batch);
  const changed = keys.filter((_, i) => i % 50 === 7);
  await put(Object.fromEntries(changed.map((key) => [key, 'theirs'])));
  expect(await carryOut(batch, revision)).toEqual({ done: 343, lost: 7, lostKeys: changed, end: true });
});

describe('a batch copy or move', () => {
  const folders = { from: 'a/', to: 'b/', one: false, overwrite: false } as const;

  it('gives the copy of a leased key its own lease, and undoes the copy of a prefix', async () => {
    const { ID } = await consoleClient.member.client.grantLease(60);
    await put({ 'a/x': '1', 'a/y/z': '2' });
    await consoleClient.member.client.put('a/leased', '3', { lease: ID });
    const batch = { what: 'copy', ...folders, includeLeased: true } as const;
    const { revision } = await plan(batch);
    expect(await carryOut(batch, revision)).toMatchObject({ done: 3, lost: 0 });
    expect(await all()).toMatchObject({ 'a/x': '1', 'b/x': '1', 'b/y/z': '2', 'b/leased': '3' });
    expect((await consoleClient.member.client.getOne('b/leased'))?.lease).not.toBeOneOf([0n, ID]);
    expect(await carryOut(batch, revision, true)).toMatchObject({ done: 3, lost: 0 });
  });

  it('reports conflicts, and does not overwrite a key changed since the plan', async () => {
    await put({ 'a/x': '1', 'a/y': '2', 'b/x': 'other', 'b/y': '2' });
    expect(await plan({ what: 'copy', ...folders })).toMatchObject({ total: 0, conflicts: 1, inTheWay: ['b/x'] });
    const { revision, total } = await plan({ what: 'copy', ...folders, overwrite: true });
    expect(total).toBe(1);
    await put({ 'b/x': 'newer' });
    expect(await carryOut({ what: 'copy', ...folders, overwrite: true }, revision)).toMatchObject({
      done: 0,
      lostKeys: ['b/x'],
    });
    expect((await all())['b/x']).toBe('newer');
  });

  it('moves all keys except those written since the plan', async () => {
    await put({ 'a/x': '1', 'a/y': '2' });
    const { revision } = await plan({ what: 'move', ...folders });
    await put({ 'a/y': 'newer' });
    expect(await carryOut({ what: 'move', ...folders }, revision)).toMatchObject({ done: 1, lostKeys: ['a/y'] });
    expect(await all()).toEqual({ 'a/y': 'newer', 'b/x': '1' });
  });

  it.each(['move', 'copy'] as const)('can be completed or undone after an interruption: %s', async (what) => {
    const { ID } = await consoleClient.member.client.grantLease(60);
    const before = { 'a/1': 'one', 'a/2': 'two', 'a/3': 'three', 'a/4': 'four', 'b/2': 'old', 'b/4': 'four' };
    const after = { 'b/1': 'one', 'b/2': 'two', 'b/3': 'three', 'b/4': 'four' };
    await put(before);
    await consoleClient.member.client.put('a/1', 'one', { lease: ID });
    const batch: KeyBatchOperation = { what, ...folders, overwrite: true, includeLeased: true };
    const { revision } = await plan(batch);
    const { client } = consoleClient.member;
    // Simulate a batch that stopped after two keys because its browser tab was closed.
    const half = client.txn().then(op.put('b/1', 'one', { lease: ID }), op.put('b/2', 'two'));
    await half.commit();
    if (what === 'move') for (const key of ['a/1', 'a/2']) await client.delete(key);
    expect(await carryOut(batch, revision, true)).toMatchObject({ done: 2, lost: 0, end: true });
    expect(await all()).toEqual(before);
    if (what === 'move') expect((await client.getOne('a/1'))?.lease).toBe(ID);
    const again = await plan(batch);
    // Another copy of the leased key would have a lease of its own.
    const name = what === 'move' ? 1 : 2;
    await carryOut({ ...batch, from: `a/${name}`, to: `b/${name}`, one: true }, again.revision);
    expect(await carryOut(batch, again.revision)).toMatchObject({ lost: 0, end: true });
    expect(await all()).toEqual(what === 'move' ? after : { ...before, ...after });
    await put({ 'b/3': 'theirs' });
    expect(await carryOut(batch, again.revision, true)).toMatchObject({
      lostKeys: [what === 'move' ? 'a/3' : 'b/3'],
      end: true,
    });
    const { 'a/3': moved, ...others } = before;
    expect(await all()).toEqual({ ...others, ...(what === 'move' ? {} : { 'a/3': moved }), 'b/3': 'theirs' });
  });

  it('of a single key does not affect keys that have it as a prefix', async () => {
    await put({ a: '1', ab: '2' });
    const one: KeyBatchOperation = { what: 'move', from: 'a', to: 'ab/c', one: true, overwrite: false };
    await carryOut(one, (await plan(one)).revision);
    expect(await all()).toEqual({ ab: '2', 'ab/c': '1' });
  });

  it.each<readonly [JsonBytes, JsonBytes, boolean]>([
    ['a/', 'a/b/', false],
    ['a/b/', 'a/', false],
    ['a', 'a', true],
    ['', 'b', false],
  ])('from %j to %j is refused', async (from, to, one) => {
    await expect(plan({ what: 'copy', from, to, one, overwrite: false })).rejects.toThrow('400');
  });
});

it('saving a key with a TTL leaves no lease when the save is rejected', async () => {
  await put({ there: '1' });
  const before = (await consoleClient.member.client.leases()).length;
  expect(await consoleClient.params('save', { key: 'there', value: '2', expected: 0, ttl: 60 })).toMatchObject({
    saved: false,
  });
  expect((await consoleClient.member.client.leases()).length).toBe(before);
  expect(await consoleClient.params('save', { key: 'brief', value: '2', expected: 0, ttl: 60 })).toMatchObject({
    saved: true,
  });
  const lease = (await consoleClient.member.client.getOne('brief'))?.lease ?? 0n;
  expect((await consoleClient.params('left', { lease: lease.toString(16) })).ttl).toBeGreaterThan(50);
});

it('a user can delete, restore, copy and move only the keys that their role allows', async () => {
  const open: ConsoleOptions['open'] = (login, token) => ({
    ...guarded.access,
    user: login.name,
    client: new Client({ ...guarded.access.network, ...loginClientOptions(login, token) }),
  });
  const guarded: ConsoleTestClient = await openConsole({ open }, { 'max-txn-ops': 10 });
  try {
    const [own, seen] = [below('own/'), below('seen/')];
    await guarded.member.client.put('seen/a', '1');
    await guarded.member.client.put('own/a', '1');
    await guarded.member.client.put('theirs', '2');
    const changes: readonly AuthChangeRequest[] = [
      { what: 'add-user', name: 'ann', password: 'pass', permission: { type: 'readwrite', range: own } },
      { what: 'grant', role: 'ann', permission: { type: 'read', range: seen } },
      { what: 'add-role', role: 'root' },
      { what: 'add-user', name: 'root', password: 'pass' },
      { what: 'give-role', name: 'root', role: 'root' },
      { what: 'switch', on: true },
    ];
    for (const change of changes) await guarded.params('administer', change);
    const { token } = JSON.parse((await guarded.post('login', { name: 'ann', password: 'pass' })).text) as {
      readonly token: string;
    };
    const linesFor = async (method: string, question: object): Promise<(BatchPlan & BatchProgressMessage)[]> => {
      const { text } = await guarded.post(method, question, { authorization: `Bearer ${token}` });
      return text
        .trim()
        .split('\n')
        .map((line) => JSON.parse(line) as BatchPlan & BatchProgressMessage);
    };
    const asAnn = async (method: string, question: object): Promise<(BatchPlan & BatchProgressMessage) | undefined> =>
      (await linesFor(method, question)).at(-1);
    const removal: KeyBatchOperation = { what: 'delete', ranges: [own] };
    const revision = (await asAnn('plan', removal))?.revision;
    expect(await asAnn('carryOut', { batch: removal, revision })).toMatchObject({ done: 1, end: true });
    expect(await asAnn('carryOut', { batch: removal, revision, back: true })).toMatchObject({
      done: 1,
    });
    for (const what of ['copy', 'move'] as const) {
      const batch: KeyBatchOperation = { what, from: 'own/a', to: `own/${what}`, one: true, overwrite: false };
      const found = await asAnn('plan', batch);
      expect(await asAnn('carryOut', { batch, revision: found?.revision })).toMatchObject({ done: 1, end: true });
    }
    expect(await asAnn('plan', removal)).toMatchObject({ keys: ['own/copy', 'own/move'] });
    expect(await asAnn('plan', { what: 'delete', ranges: [{ start: 'theirs', single: true }] })).toMatchObject({
      reason: 'denied',
    });
    // In batches, deletions made before a permission error are reported, so that they can be undone.
    for (let i = 0; i < 30; i++) await asAnn('save', { key: `own/${i}`, value: '', expected: 0 });
    const both: KeyBatchOperation = { what: 'delete', ranges: [own, seen] };
    const all = (await asAnn('plan', both))?.total ?? 0;
    const [told, refused] = await linesFor('carryOut', {
      batch: both,
      revision: (await asAnn('plan', both))?.revision,
    });
    expect(refused).toMatchObject({ reason: 'denied' });
    expect(told?.done).toBeGreaterThan(0);
    expect((await asAnn('plan', both))?.total).toBe(all - (told?.done ?? 0));
  } finally {
    await guarded.close();
  }
});
