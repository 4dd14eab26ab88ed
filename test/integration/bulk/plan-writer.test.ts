// Tests how a plan is written: its size rule, conflicts, lost responses, and a full database.
import { beforeAll, beforeEach, describe, expect, it } from 'vitest';
import type { RequestOp, TxnRequest } from '../../../src/api/gen/etcdserverpb.ts';
import { KV, Maintenance } from '../../../src/api/gen/methods.ts';
import type { MessageInit } from '../../../src/api/proto-io.ts';
import { errors, RpcError } from '../../../src/api/status.ts';
import { batchChanges } from '../../../src/bulk/change-batcher.ts';
import { GuardedChangeWriter } from '../../../src/bulk/guarded-writer.ts';
import { type PlannedChange, planWrite } from '../../../src/bulk/planned-change.ts';
import type { RpcCaller } from '../../../src/bulk/txn-splitter.ts';
import { type WriteMode, writePlan } from '../../../src/bulk/write/plan-writer.ts';
import type { Client } from '../../../src/client/client.ts';
import { notGrpcStatus } from '../../../src/wire/grpc-headers.ts';
import { CliFixture } from '../../support/command-line.ts';
import { exitsWith, withReason } from '../../support/error-reason.ts';
import { atTestEnd } from '../../support/teardown.ts';

let cli: CliFixture;
let client: Client;
beforeAll(async () => {
  cli = await CliFixture.open();
  client = cli.member.client;
});
beforeEach(async () => void (await client.delete('', { prefix: true })));

const name = (i: number): string => `k/${String(i).padStart(4, '0')}`;
const readRevision = async (): Promise<number> => (await client.get('k')).header.revision;
const create = (count: number, value = 'old'): PlannedChange[] =>
  Array.from({ length: count }, (_, i) => planWrite(Buffer.from(name(i)), undefined, { value: Buffer.from(value) }));
/** Plans to give every key this value, or to delete it. */
const replace = async (value?: string, { keysOnly = false } = {}): Promise<PlannedChange[]> =>
  (await client.get('k/', { prefix: true, keysOnly })).kvs.map((kv) =>
    planWrite(kv.key, kv, value === undefined ? undefined : { value: Buffer.from(value) }),
  );
const toJson = (count: number, value: string): string =>
  JSON.stringify(Object.fromEntries(Array.from({ length: count }, (_, i) => [name(i), value])));

/** Runs in place of each transaction that writes. `attempt` counts from 1. */
type Intercept = (send: () => Promise<unknown>, attempt: number, timeoutMs: number) => Promise<unknown>;

function createWriter(intercept: Intercept = (send) => send()): GuardedChangeWriter {
  let attempts = 0;
  const isRead = ({ requestRange }: MessageInit<RequestOp>): boolean => requestRange !== undefined;
  const call = (method, request, options) => {
    const send = () => client.call(method, request, options);
    const isWrite = method === KV.txn && !(request as TxnRequest).success.every(isRead);
    return isWrite ? intercept(send, ++attempts, options.timeoutMs) : send();
  };
  return new GuardedChangeWriter({ call, commandTimeoutMs: 30_000 } as RpcCaller);
}

async function write(changes: PlannedChange[], mode: WriteMode = {}, writer = createWriter()) {
  await writePlan(writer, batchChanges(changes), mode);
  return writer;
}

/** Returns the number of revisions that the work has written. */
async function countRevisions(work: () => Promise<unknown>): Promise<number> {
  const before = await readRevision();
  await work();
  return (await readRevision()) - before;
}

describe('the size of a plan', () => {
  it.each([
    { count: 128, revisions: 1 },
    { count: 129, revisions: 1 },
    { count: 4096, revisions: 1 },
    { count: 4097, revisions: 41 },
  ])('of $count keys gives $revisions revisions, and the writer reports their range', async ({ count, revisions }) => {
    const before = await readRevision();
    expect(await write(create(count))).toMatchObject({
      done: { '+': count },
      firstRevision: before + 1,
      lastRevision: before + revisions,
    });
  });

  it.each([
    { count: 2048, revisions: 1 },
    { count: 2049, revisions: 41 },
  ])('of $count renames gives $revisions revisions', async ({ count, revisions }) => {
    await write(create(count));
    expect(await countRevisions(() => cli.ok(['rename', 'k/', 'n/']))).toBe(revisions);
  });

  it.each([
    { count: 150, oldBytes: 20_000, keysOnly: false, revisions: 1 },
    { count: 150, oldBytes: 20_000, keysOnly: true, revisions: 1 },
    { count: 150, oldBytes: 25_000, keysOnly: false, revisions: 2 },
    { count: 150, oldBytes: 25_000, keysOnly: true, revisions: 2 },
    { count: 100, oldBytes: 50_000, keysOnly: false, revisions: 1 },
  ])('includes $count replaced values of $oldBytes bytes (keysOnly: $keysOnly)', async (row) => {
    await write(create(row.count, 'v'.repeat(row.oldBytes)));
    const changes = await replace(undefined, row);
    expect(await countRevisions(() => write(changes))).toBe(row.revisions);
  });

  it('includes the replaced values of few keys that batches would split, unless the plan is atomic', async () => {
    await write(create(100, 'a'.repeat(30_000)));
    const changes = await replace('b'.repeat(14_000));
    expect(await countRevisions(() => write(changes))).toBe(2);
    await write(await replace('a'.repeat(30_000)));
    const again = await replace('b'.repeat(14_000));
    expect(await countRevisions(() => write(again, { atomic: true }))).toBe(1);
  });

  it('may exceed the limit of a reverse proxy, which then carries the batches', async () => {
    const refusal = new RpcError(notGrpcStatus(413, 'text/html'));
    const writer = createWriter((send, attempt) => (attempt === 1 ? Promise.reject(refusal) : send()));
    expect(await countRevisions(() => write(create(300), {}, writer))).toBe(3);
  });

  it.each([
    { count: 100, bytes: 10, batches: 1 },
    { count: 120, bytes: 10, batches: 2 },
    { count: 90, bytes: 12_000, batches: 2 },
    { count: 4000, bytes: 10, batches: 40 },
  ])('of $count values of $bytes bytes gives it the time of $batches batches', async ({ count, bytes, batches }) => {
    const limits: number[] = [];
    const writer = createWriter((send, _, timeoutMs) => (limits.push(timeoutMs), send()));
    await write(create(count, 'v'.repeat(bytes)), {}, writer);
    expect(limits).toEqual([batches * 30_000]);
  });

  it('makes `apply` warn and print `firstRevision`, and `rollback --atomic` write nothing', async () => {
    const before = await readRevision();
    const { stdout, stderr } = await cli.run(['apply', '-f', '-', '-w', 'json'], { stdin: toJson(4097, 'v') });
    expect(JSON.parse(stdout)).toMatchObject({ firstRevision: before + 1, revision: before + 41 });
    expect(stderr).toContain('did not fit into one revision');
    expect(await cli.failure(['rollback', 'k/', `--to=${before}`, '--atomic'])).toEqual(
      exitsWith(1, 'tooLargeForAtomic'),
    );
    expect(await readRevision()).toBe(before + 41);
  });
});

describe.each([10, 300])('a plan of %i keys', (count) => {
  beforeEach(async () => void (await write(create(count))));

  describe.each(['new', undefined])('that sets them to %s', (value) => {
    it('writes nothing with `allOrNothing` if a key has changed', async () => {
      const changes = await replace(value);
      const { revision } = (await client.put(name(7), 'theirs')).header;
      const writer = createWriter();
      await expect(write(changes, { allOrNothing: true }, writer)).rejects.toThrow(withReason('keyChanged'));
      expect(writer.lost.map(({ key }) => Buffer.from(key).toString())).toEqual([name(7)]);
      expect(writer.done).toEqual({});
      expect(await readRevision()).toBe(revision);
    });

    it('otherwise writes the rest as one revision, though that key changes before each attempt', async () => {
      const changes = await replace(value);
      const writer = createWriter((send) => client.put(name(7), 'theirs').then(send));
      await write(changes, {}, writer);
      expect(Object.values(writer.done)).toEqual([count - 1]);
      expect(writer).toMatchObject({ firstRevision: await readRevision(), lost: { length: 1 } });
      expect(await client.getText(name(7))).toBe('theirs');
    });

    it('ignores a write between its keys', async () => {
      const changes = await replace(value);
      const writer = createWriter((send) => client.put(`${name(7)}/heartbeat`, '').then(send));
      expect(Object.values((await write(changes, { atomic: true }, writer)).done)).toEqual([count]);
    });

    it.each(['other', name(0), name(7)])('finds its revision after a lost response and a put of %s', async (key) => {
      const changes = await replace(value);
      const revision = (await readRevision()) + 1;
      const writer = createWriter(loseFirstResponse(() => client.put(key, 'theirs')));
      await write(changes, { allOrNothing: true }, writer);
      expect(writer).toMatchObject({ firstRevision: revision, lastRevision: revision, lost: [], unanswered: 0 });
      expect(Object.values(writer.done)).toEqual([count]);
      expect(await client.getText(key)).toBe('theirs');
    });

    it('reports a conflict if the lost response was a refusal', async () => {
      const changes = await replace(value);
      await client.put(name(7), 'theirs');
      const writer = createWriter(loseFirstResponse());
      await expect(write(changes, { allOrNothing: true }, writer)).rejects.toThrow(withReason('keyChanged'));
      expect(writer).toMatchObject({ firstRevision: undefined, unanswered: 0 });
    });

    it('claims nothing if the outcome of a lost response was compacted', async () => {
      const changes = await replace(value);
      const hide = async () => client.compact((await client.put(name(7), 'theirs')).header.revision);
      const writer = createWriter(loseFirstResponse(hide));
      await expect(write(changes, { allOrNothing: true }, writer)).rejects.toThrow('was lost');
      expect(writer).toMatchObject({ firstRevision: undefined, unanswered: count });
    });
  });

  it('leaves out a key whose lease has ended, and writes the rest as one revision', async () => {
    const { ID: lease } = await client.grantLease(600);
    const changes = [...(await replace('new')), planWrite(Buffer.from('leased'), undefined, { lease })];
    await client.revokeLease(lease);
    const revision = (await readRevision()) + 1;
    expect(await write(changes)).toMatchObject({ done: { '~': count }, lost: { length: 1 }, lastRevision: revision });
  });
});

function loseFirstResponse(meanwhile?: () => Promise<unknown>, lostAttempt = 1): Intercept {
  return async (send, attempt) => {
    if (attempt !== lostAttempt) return send();
    await Promise.allSettled([send()]);
    await meanwhile?.();
    throw new RpcError(errors.leaderChanged);
  };
}

it.each([1, 41])('batches report their true revisions if response %i is lost', async (attempt) => {
  const before = await readRevision();
  const writer = createWriter(loseFirstResponse(() => client.put(name(0), 'theirs'), attempt));
  expect(await write(create(4097), {}, writer)).toMatchObject({
    done: { '+': 4097 },
    firstRevision: before + 1,
    lastRevision: before + (attempt === 1 ? 42 : 41),
  });
});

it('a plan falls back to batches if another key changes before each attempt', async () => {
  await write(create(300));
  const changes = await replace('new');
  const writer = createWriter(async (send, attempt) => {
    if (attempt <= 10) await client.put(name(attempt), 'theirs');
    return send();
  });
  expect(await write(changes, {}, writer)).toMatchObject({ done: { '~': 290 }, lost: { length: 10 } });
});

it('a prune at the quota is one revision, and raises no alarm', async () => {
  const full = await CliFixture.open({ 'quota-backend-bytes': 1_000_000 });
  atTestEnd(() => full.close());
  const { client: own } = full.member;
  await full.ok(['apply', '-f', '-'], { stdin: toJson(1000, 'v') });
  await expect(async () => {
    for (;;) await own.put('filler', 'v'.repeat(5000));
  }).rejects.toMatchObject({ reason: 'noSpace' });
  for (const alarm of (await own.call(Maintenance.alarm, {})).alarms)
    await own.call(Maintenance.alarm, { ...alarm, action: 2 });
  const { revision } = (await own.get('k')).header;
  const result = await full.ok(['apply', '-f', '-', '--prune=k/', '-w', 'json'], { stdin: toJson(1, 'v') });
  expect(JSON.parse(result)).toMatchObject({ deleted: 999, revision: revision + 1 });
  expect((await own.call(Maintenance.alarm, {})).alarms).toEqual([]);
});

it('a plan that exceeds the quota of a prefix writes nothing', async () => {
  const limited = await CliFixture.open({ 'quota-prefix-bytes': 'k/=30000' });
  atTestEnd(() => limited.close());
  const { code, stderr } = await limited.run(['apply', '-f', '-'], { stdin: toJson(300, 'v'.repeat(100)) });
  expect({ code, stderr }).toEqual({ code: 1, stderr: expect.stringContaining('quota of 30000 bytes') });
  expect(await limited.pairs('')).toEqual({});
});
