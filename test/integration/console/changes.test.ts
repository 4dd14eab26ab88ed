// Tests the console's recent changes, restores, imports and comparisons. Each job must match its preview, and be
// undoable.
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { utf8Text } from '../../../src/base/bytes.ts';
import type {
  BatchPlan,
  BatchProgressMessage,
  ImportBatch,
  KeyBatchJobSummary,
  KeyBatchOperation,
  RecentChange,
} from '../../../src/console/protocol.ts';
import { openConsole, type ConsoleTestClient } from './console-client.ts';

let consoleClient: ConsoleTestClient;
beforeAll(async () => {
  consoleClient = await openConsole();
});
afterEach(() => consoleClient.member.client.delete('', { prefix: true }));
afterAll(() => consoleClient.close());

/** Writes the keys, and returns the last revision. */
async function put(pairs: Readonly<Record<string, string>>): Promise<number> {
  let revision = 0;
  for (const [key, value] of Object.entries(pairs))
    revision = (await consoleClient.member.client.put(key, value)).header?.revision ?? 0;
  return revision;
}
async function all(): Promise<Record<string, string>> {
  const { kvs } = await consoleClient.member.client.get('', { prefix: true });
  return Object.fromEntries(kvs.map(({ key, value }) => [utf8Text(key), utf8Text(value)]));
}
const preview = (batch: KeyBatchOperation): Promise<BatchPlan> =>
  consoleClient.params('plan', { ...batch, withDiff: true });
const apply = async (batch: KeyBatchOperation, { revision }: BatchPlan): Promise<BatchProgressMessage | undefined> =>
  (await consoleClient.lines('carryOut', { batch, revision })).at(-1);
const undo = async ({ batch, revision }: KeyBatchJobSummary): Promise<BatchProgressMessage | undefined> =>
  (await consoleClient.lines('carryOut', { batch, revision, back: true })).at(-1);
async function newest(): Promise<RecentChange> {
  const [change] = (await consoleClient.params('recent', {})).changes;
  if (change === undefined) throw new Error('no change is listed');
  return change;
}
async function save(key: string, value: string): Promise<RecentChange> {
  const expected = (await consoleClient.member.client.getOne(key))?.modRevision ?? 0;
  await consoleClient.params('save', { key, value, expected });
  return newest();
}

describe('saved values', () => {
  it('have a diff, and are undone from the newest to the oldest', async () => {
    const [created, first, second] = [await save('k', '1'), await save('k', '2'), await save('k', '3')];
    expect((await consoleClient.params('jobDiff', first)).keys).toEqual([
      { key: 'k', change: 'changed', values: { before: '1', after: '2' } },
    ]);
    expect(await undo(first)).toMatchObject({ done: 0, lostKeys: ['k'] });
    expect(await all()).toEqual({ k: '3' });
    for (const change of [second, first, created]) expect(await undo(change)).toMatchObject({ done: 1, lost: 0 });
    expect(await all()).toEqual({});
    expect(await newest()).toMatchObject({ state: 'undone' });
  });

  it('stay undoable when the undo had to skip their key', async () => {
    const first = await save('k', '1');
    await save('k', '2');
    await undo(first);
    expect((await consoleClient.params('recent', {})).changes[1]).toMatchObject({ id: first.id, state: 'done' });
  });

  it('are not deleted by an undo after somebody else has created the key again', async () => {
    const created = await save('k', 'on');
    await consoleClient.member.client.delete('k');
    await put({ k: 'on' });
    expect(await undo(created)).toMatchObject({ done: 0, lostKeys: ['k'] });
    expect(await all()).toEqual({ k: 'on' });
  });

  it('are listed to their user only, and without an undo after a compaction', async () => {
    expect(await save('k', '1')).toMatchObject({ isCompacted: false });
    const authorization = `Bearer ${consoleClient.served.invite({ ...consoleClient.access, user: 'ann' })}`;
    expect((await consoleClient.post('recent', {}, { authorization })).text).toBe('{"changes":[]}');
    await consoleClient.member.client.compact(await put({ other: '' }));
    expect(await newest()).toMatchObject({ isCompacted: true });
    await expect(undo(await newest())).rejects.toThrow('compacted');
  });
});

it('a restore skips lock keys and concurrent writes, and can be undone', async () => {
  const { client } = consoleClient.member;
  const to = await put({ 'p/changed': '1', 'p/deleted': '2', 'p/raced': '3', q: '4' });
  const { ID: lease } = await client.grantLease(600);
  const lock = `p/lock/${lease.toString(16)}`;
  await client.put(lock, '', { lease });
  await client.delete('p/deleted');
  await put({ 'p/changed': 'x', 'p/new': 'x', 'p/raced': 'x', q: 'x' });
  const batch = { what: 'rollback', prefix: 'p/', to } as const;
  const plan = await preview(batch);
  expect(plan).toMatchObject({ notes: { lock: 1 }, diff: { counts: { added: 1, changed: 2, removed: 1 } } });
  await put({ 'p/raced': 'later' });
  const before = await all();
  expect(await apply(batch, plan)).toMatchObject({ done: 3, lostKeys: ['p/raced'] });
  expect(await all()).toEqual({ 'p/changed': '1', 'p/deleted': '2', 'p/raced': 'later', [lock]: '', q: 'x' });
  expect(await undo(await newest())).toMatchObject({ done: 3, lost: 0 });
  expect(await all()).toEqual(before);
  await expect(preview({ ...batch, to: 1e9 })).rejects.toThrow('does not exist yet');
});

describe('an import', () => {
  const file = (name: string, content: string, more?: Partial<ImportBatch>): ImportBatch => ({
    what: 'import',
    name,
    content,
    prefix: '',
    overwrite: false,
    ...more,
  });

  it('overwrites only on request, and is undone without its file', async () => {
    await put({ 'p/B': 'old', 'p/C': '3' });
    const batch = file('app.env', 'B=2\nA=1\nC=3\n', { prefix: 'p/' });
    expect(await preview(batch)).toMatchObject({ keys: ['p/A'], notes: { exists: 1 } });
    await apply({ ...batch, overwrite: true }, await preview({ ...batch, overwrite: true }));
    expect(await all()).toEqual({ 'p/A': '1', 'p/B': '2', 'p/C': '3' });
    const job = await newest();
    expect(JSON.stringify(job)).not.toContain('B=2');
    expect((await consoleClient.params('jobDiff', job)).counts).toEqual({ added: 1, changed: 1, removed: 0 });
    await undo(job);
    expect(await all()).toEqual({ 'p/B': 'old', 'p/C': '3' });
  });

  it('is undone except for the keys that somebody else has created again', async () => {
    const batch = file('a.env', 'A=1\nB=2\n');
    await apply(batch, await preview(batch));
    await consoleClient.member.client.delete('A');
    await put({ A: '1' });
    expect(await undo(await newest())).toMatchObject({ done: 1, lostKeys: ['A'] });
    expect(await all()).toEqual({ A: '1' });
  });

  it('does not detach a held lock from its lease', async () => {
    const { ID: lease } = await consoleClient.member.client.grantLease(600);
    const lock = `lock/${lease.toString(16)}`;
    await consoleClient.member.client.put(lock, 'a', { lease });
    const batch = file('a.json', JSON.stringify({ [lock]: 'a' }), { overwrite: true });
    expect(await preview(batch)).toMatchObject({ total: 0, notes: { lock: 1 } });
  });

  it('writes nothing when the revision of its preview is compacted', async () => {
    const batch = file('a.yaml', 'k: mine', { overwrite: true });
    const plan = await preview(batch);
    await consoleClient.member.client.compact(await put({ k: 'unseen' }));
    await expect(apply(batch, plan)).rejects.toThrow('compacted');
    expect(await all()).toEqual({ k: 'unseen' });
  });

  it.each([
    ['a.env', 'A=1\nB=2\nA=3\n', /400.*a\.env:3/],
    ['a.json', '{"a": ', /400.*a\.json:1/],
    ['package.json', '', /400.*the file is empty/],
    ['large.env', `A=${'x'.repeat(1024 * 1024)}`, /400.*too large/],
  ])('of a bad file %s is refused', async (name, content, message) => {
    await expect(preview(file(name, content))).rejects.toThrow(message);
  });
});

it('comparing two prefixes lists added, removed and changed keys, and counts equal ones', async () => {
  await put({ 'a/left': '', 'a/same': '1', 'a/x': '1', 'b/right': '', 'b/same': '1', 'b/x': '2' });
  const { keys, same } = await consoleClient.params('compare', { left: 'a/', right: 'b/' });
  expect(keys.map(({ key, change }) => [key, change])).toEqual([
    ['left', 'removed'],
    ['right', 'added'],
    ['x', 'changed'],
  ]);
  expect(same).toBe(1);
});
