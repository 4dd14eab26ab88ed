// Tests that a batch operation interrupted by a closed tab can later be completed or undone.
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import type { TxnRequest } from '../../../src/api/gen/etcdserverpb.ts';
import { Auth, KV } from '../../../src/api/gen/methods.ts';
import { errors, RpcError } from '../../../src/api/status.ts';
import { utf8Bytes, utf8Text } from '../../../src/base/bytes.ts';
import { Client } from '../../../src/client/client.ts';
import { op } from '../../../src/client/txn.ts';
import type { ClusterAccess } from '../../../src/console/access.ts';
import { BatchRunScheduler } from '../../../src/console/batch-runs.ts';
import { ClusterMismatchError } from '../../../src/console/cluster-identity.ts';
import { handleApplyBatch, handleForgetBatch, handlePlanBatch } from '../../../src/console/methods/batch.ts';
import { handleListInterrupted, handleListRecent } from '../../../src/console/methods/changes.ts';
import type { ConsoleRequest } from '../../../src/console/methods/request.ts';
import type {
  ConsoleParams,
  KeyBatchOperation,
  BatchProgressMessage,
  KeyBatchJobSummary,
  ConsoleMethodName,
} from '../../../src/console/protocol.ts';
import { createStoreIdentityProof } from '../../../src/console/cluster-identity.ts';
import { RealClock } from '../../../src/host/real-clock.ts';
import { openConsole, type ConsoleTestClient } from './console-client.ts';

/** Too many for one revision. */
const keys = 4_300;
const ranges = [{ start: 'd/', end: 'd0' }];
const deletion: KeyBatchOperation = { what: 'delete', ranges, includeLeased: true };
const nameOf = (i: number): string => `d/${String(i).padStart(4, '0')}`;

let consoleClient: ConsoleTestClient;
beforeAll(async () => {
  consoleClient = await openConsole();
});
afterEach(() => consoleClient.member.client.delete('', { prefix: true }));
afterAll(() => consoleClient.close());

/** The server-side state of one console, shared by all its tabs. */
class Served {
  readonly runs = new BatchRunScheduler();
  readonly access: ClusterAccess;
  cluster = '';

  constructor(access = consoleClient.access) {
    this.access = access;
  }

  question<M extends ConsoleMethodName>(ask: ConsoleParams<M>, access: ClusterAccess): ConsoleRequest<M> {
    const { signal } = new AbortController();
    const send = (): Promise<void> => Promise.resolve();
    const checkCluster = (): Promise<void> => Promise.resolve();
    return {
      access,
      params: ask,
      clock: new RealClock(),
      signal,
      runs: this.runs,
      cluster: this.cluster,
      checkCluster,
      send,
    };
  }

  /** Runs a batch, and simulates closing the tab after `goneAt` keys. Returns the last progress message. */
  async carryOut(ask: ConsoleParams<'carryOut'>, goneAt = Infinity): Promise<BatchProgressMessage | undefined> {
    const page = new AbortController();
    let last: BatchProgressMessage | undefined;
    const send = (line: BatchProgressMessage): Promise<void> => {
      last = line;
      if (line.done >= goneAt) page.abort();
      return Promise.resolve();
    };
    const done = handleApplyBatch({ ...this.question<'carryOut'>(ask, this.access), signal: page.signal, send });
    if (goneAt === Infinity) await done;
    else await expect(done).rejects.toThrow('stopped');
    return last;
  }

  async interrupted(access = this.access): Promise<readonly KeyBatchJobSummary[]> {
    return (await handleListInterrupted(this.question<'interrupted'>({}, access))).changes;
  }

  async plan(batch: KeyBatchOperation): Promise<number> {
    return (await handlePlanBatch(this.question<'plan'>(batch, this.access))).revision;
  }

  /** Interrupts a batch delete midway, and returns the unfinished job that a new tab is shown. */
  async deleteSome(count = 300): Promise<KeyBatchJobSummary> {
    const revision = await this.plan(deletion);
    await this.carryOut({ batch: deletion, revision, id: 'mine' }, count);
    const [change] = await this.interrupted();
    expect(change).toMatchObject({
      id: 'mine',
      batch: deletion,
      revision,
      done: count,
      state: 'interrupted',
    });
    if (change === undefined) throw new Error('unreachable');
    return change;
  }
}

const isDeletion = ({ path }: { path: string }, request: unknown): boolean =>
  path === KV.txn.path && (request as TxnRequest).success[0]?.requestDeleteRange !== undefined;
const undoOf = ({ batch, revision }: KeyBatchJobSummary): ConsoleParams<'carryOut'> => ({
  batch,
  revision,
  back: true,
});
const fill = async (prefix = 'd/', client = consoleClient.member.client): Promise<void> => {
  for (let i = 0; i < keys; i += 100)
    await client
      .txn()
      .then(...Array.from({ length: 100 }, (_, k) => op.put(nameOf(i + k).replace('d/', prefix), 'x')))
      .commit();
};
const count = async (prefix = 'd/'): Promise<number> =>
  (await consoleClient.member.client.get(prefix, { prefix: true, countOnly: true })).count;

describe('a batch delete interrupted by a closed tab', () => {
  it('can be completed, skipping keys written since', async () => {
    await fill();
    const served = new Served();
    const change = await served.deleteSome();
    expect(await count()).toBe(keys - 300);
    await consoleClient.member.client.put(nameOf(5), 'new');
    await consoleClient.member.client.put(nameOf(900), 'newer');
    const last = await served.carryOut({ batch: change.batch, revision: change.revision });
    expect(last).toMatchObject({ done: keys - 2, lost: 2, end: true });
    expect([
      await consoleClient.member.client.getText(nameOf(5)),
      await consoleClient.member.client.getText(nameOf(900)),
    ]).toEqual(['new', 'newer']);
    expect(await count()).toBe(2);
    expect(await served.interrupted()).toEqual([]);
  });

  it.each(['kept', 'compacted'])(
    "can be undone with the history %s, preserving other clients' writes and deletes",
    async (history) => {
      await fill();
      const { client } = consoleClient.member;
      const lease = (await client.grantLease(600)).ID;
      await client.put(nameOf(7), 'leased', { lease });
      const served = new Served();
      const change = await served.deleteSome();
      await client.put(nameOf(5), 'new');
      await client.put(nameOf(900), 'newer');
      const { header } = await client.delete(nameOf(901));
      if (history === 'compacted') await client.compact(header?.revision ?? 0);
      expect(await served.carryOut(undoOf(change))).toMatchObject({ done: 299, lost: 1, end: true });
      expect(await client.getText(nameOf(5))).toBe('new');
      expect(await client.getText(nameOf(900))).toBe('newer');
      expect((await client.getOne(nameOf(7)))?.lease).toBe(lease);
      expect(await count()).toBe(keys - 1);
      expect(await served.interrupted()).toEqual([]);
      expect(served.runs.jobs.all).toMatchObject([{ state: 'partly-undone', recordedBytes: 0 }]);
    },
  );

  it('can still be undone when its undo was interrupted, too', async () => {
    await fill();
    const served = new Served();
    const change = await served.deleteSome(keys - 100);
    await served.carryOut(undoOf(change), 100);
    expect(await served.interrupted()).toMatchObject([{ id: 'mine', state: 'undo-interrupted' }]);
    expect(await count()).toBeLessThan(keys);
    await served.carryOut(undoOf(change));
    expect(await count()).toBe(keys);
    expect(await served.interrupted()).toEqual([]);
  });

  it('is listed only for its user, until that user dismisses it', async () => {
    await fill();
    const served = new Served();
    const change = await served.deleteSome();
    expect(await served.interrupted({ ...consoleClient.access, user: 'ann' })).toEqual([]);
    await handleForgetBatch(served.question<'forget'>(change, { ...consoleClient.access, user: 'ann' }));
    expect(await served.interrupted()).toHaveLength(1);
    await handleForgetBatch(served.question<'forget'>(change, consoleClient.access));
    expect(await served.interrupted()).toEqual([]);
  });

  it('is neither listed nor undoable in another cluster', async () => {
    await fill();
    const other = await openConsole();
    try {
      const served = new Served();
      const all = { key: new Uint8Array(1), rangeEnd: new Uint8Array(1) };
      served.cluster = (
        await createStoreIdentityProof(consoleClient.access, all, '', new AbortController().signal)
      ).proof;
      const change = await served.deleteSome();
      expect(await served.interrupted(other.access)).toEqual([]);
      const undo = handleApplyBatch(served.question<'carryOut'>(undoOf(change), other.access));
      await expect(undo).rejects.toThrow(ClusterMismatchError);
      expect((await other.member.client.get('', { prefix: true })).kvs).toEqual([]);
      expect(await served.interrupted()).toEqual([change]);
    } finally {
      await other.close();
    }
  });
});

it('a batch delete whose tab closes during the last transaction is still listed for undo', async () => {
  await fill();
  const { client } = consoleClient.member;
  const page = new AbortController();
  let transactions = 0;
  const call: Client['call'] = async (method, request, options) => {
    const answer = await client.call(method, request, options);
    if (isDeletion(method, request) && ++transactions === keys / 100) page.abort();
    return answer;
  };
  const served = new Served({
    ...consoleClient.access,
    client: { endpoints: client.endpoints, call } as unknown as Client,
  });
  const revision = await served.plan(deletion);
  await handleApplyBatch({
    ...served.question<'carryOut'>({ batch: deletion, revision }, served.access),
    signal: page.signal,
  });
  expect(page.signal.aborted).toBe(true);
  const [change] = await served.interrupted(consoleClient.access);
  expect(change).toMatchObject({ done: keys, state: 'done' });
  expect(served.runs.unfinished).toEqual([{ keys: ['d/'], revision }]);
});

it('a completed batch delete is listed as recent, not as interrupted', async () => {
  await fill();
  const served = new Served();
  await served.carryOut({ batch: deletion, revision: await served.plan(deletion), id: 'mine' });
  expect(await served.interrupted()).toEqual([]);
  const [change] = (await handleListRecent(served.question<'recent'>({}, consoleClient.access))).changes;
  expect(change).toMatchObject({ id: 'mine', done: keys, state: 'done' });
});

it.each(['copy', 'move'] as const)(
  'a batch %s interrupted by a closed tab can be completed or undone',
  async (what) => {
    await fill('a/');
    const served = new Served();
    const batch: KeyBatchOperation = { what, from: 'a/', to: 'b/', one: false, overwrite: false };
    const revision = await served.plan(batch);
    const afterwards = async (): Promise<readonly number[]> => [await count('a/'), await count('b/')];
    await served.carryOut({ batch, revision }, keys - 100);
    expect(await served.interrupted()).toMatchObject([{ batch, revision, state: 'interrupted' }]);
    await served.carryOut({ batch, revision, back: true }, 100);
    expect(await served.interrupted()).toMatchObject([{ batch, revision, state: 'undo-interrupted' }]);
    await served.carryOut({ batch, revision, back: true });
    expect(await afterwards()).toEqual([keys, 0]);
    const again = await served.plan(batch);
    await served.carryOut({ batch, revision: again }, 300);
    await served.carryOut({ batch, revision: again });
    expect(await afterwards()).toEqual([what === 'copy' ? keys : 0, keys]);
    expect(await served.interrupted()).toEqual([]);
  },
);

it.each(['copy', 'move'] as const)(
  'undoing a %s skips keys that others have written, even with the same value',
  async (what) => {
    await fill('a/');
    const { client } = consoleClient.member;
    const served = new Served();
    const batch: KeyBatchOperation = { what, from: 'a/', to: 'b/', one: false, overwrite: true };
    const [before, within, beyond] = [3, 5, 900].map((i) => nameOf(i).replace('d/', 'b/')) as [string, string, string];
    await client.put(before, 'old');
    const revision = await served.plan(batch);
    await served.carryOut({ batch, revision }, 300);
    for (const key of [before, within, beyond]) await client.put(key, 'x');
    // Simulate another client completing the move of this key.
    if (what === 'move') await client.delete(beyond.replace('b/', 'a/'));
    expect(await served.carryOut({ batch, revision, back: true })).toMatchObject({ done: 298, lost: 2, end: true });
    expect(
      (await client.get('b/', { prefix: true })).kvs.map(({ key, value }) => `${utf8Text(key)}=${utf8Text(value)}`),
    ).toEqual([before, within, beyond].map((key) => `${key}=x`));
  },
);

it('undoing an interrupted delete does not restore a key that another client deleted', async () => {
  await fill();
  const served = new Served();
  const change = await served.deleteSome();
  // Another client deletes a key that the interrupted batch would have deleted in its next transaction.
  await consoleClient.member.client.delete(nameOf(305));
  expect(await served.carryOut(undoOf(change))).toMatchObject({ done: 300, lost: 0, end: true });
  expect(await count()).toBe(keys - 1);
});

it('a batch delete interrupted by an outage can be undone after a compaction', async () => {
  await fill();
  const { client } = consoleClient.member;
  let transactions = 0;
  let isDown = false;
  const call: Client['call'] = (method, request, options) => {
    if (isDeletion(method, request) && ++transactions === 4) isDown = true;
    return isDown ? Promise.reject(new RpcError(errors.noSpace)) : client.call(method, request, options);
  };
  const served = new Served({
    ...consoleClient.access,
    client: { endpoints: client.endpoints, call } as unknown as Client,
  });
  const revision = await served.plan(deletion);
  await expect(served.carryOut({ batch: deletion, revision })).rejects.toThrow(errors.noSpace.message);
  await client.compact((await client.put('other', '')).header?.revision ?? 0);
  isDown = false;
  expect(await served.carryOut({ batch: deletion, revision, back: true })).toMatchObject({ done: 300, end: true });
  expect(await count()).toBe(keys);
});

it('an undo in a previously connected cluster does not block deletes in the current one', async () => {
  await fill();
  const served = new Served();
  await served.carryOut(undoOf(await served.deleteSome()));
  const other = await openConsole();
  try {
    await other.member.client.put(nameOf(1), 'x');
    const { revision } = await handlePlanBatch(served.question<'plan'>(deletion, other.access));
    await handleApplyBatch(served.question<'carryOut'>({ batch: deletion, revision }, other.access));
    expect(await other.member.client.getText(nameOf(1))).toBeUndefined();
  } finally {
    await other.close();
  }
});

it('an interrupted batch is hidden once its user may no longer read the keys', async () => {
  const guarded: ConsoleTestClient = await openConsole();
  try {
    const { client } = guarded.member;
    await fill('d/', client);
    const administer = (change: ConsoleParams<'administer'>): Promise<object> => guarded.params('administer', change);
    const permission = { type: 'readwrite', range: ranges[0] ?? { start: '' } } as const;
    await administer({ what: 'add-user', name: 'ann', password: 'pass', permission });
    await administer({ what: 'add-role', role: 'root' });
    await administer({ what: 'add-user', name: 'root', password: 'pass' });
    await administer({ what: 'give-role', name: 'root', role: 'root' });
    await administer({ what: 'switch', on: true });
    const as = (name: string): ClusterAccess => ({
      ...guarded.access,
      user: name,
      client: new Client({ ...guarded.access.network, username: name, password: 'pass' }),
    });
    const [ann, root] = [as('ann'), as('root')];
    const served = new Served(ann);
    await served.carryOut({ batch: deletion, revision: await served.plan(deletion) }, 100);
    expect(await served.interrupted()).toHaveLength(1);
    await root.client.call(Auth.roleRevokePermission, { role: 'ann', key: utf8Bytes('d/'), rangeEnd: utf8Bytes('d0') });
    expect(await served.interrupted()).toEqual([]);
    for (const { client: one } of [ann, root]) one.close();
  } finally {
    await guarded.close();
  }
});
