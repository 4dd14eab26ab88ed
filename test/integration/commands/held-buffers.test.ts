// Tests that a reader that keeps a little of a large source holds only that, and not the buffers in which it arrived.
import { afterAll, beforeAll, expect, it } from 'vitest';
import { KeyValue } from '../../../src/api/gen/mvccpb.ts';
import { EntryBuffer } from '../../../src/bulk/history/entry-buffer.ts';
import { readKeyHistory } from '../../../src/bulk/key-history.ts';
import { findLockKeysUnder } from '../../../src/bulk/locks/find-lock-keys.ts';
import { planWrite } from '../../../src/bulk/planned-change.ts';
import { op, Topic } from '../../../src/client/index.ts';
import { readBackupKeyValues } from '../../../src/commands/backup/backup-keys.ts';
import { createChangeSink } from '../../../src/commands/printers/changes.ts';
import { Job, JobStore } from '../../../src/console/jobs.ts';
import { ChangeFeed } from '../../../src/ops/mirror/change-feed.ts';
import { type EmbeddedMember, startMember } from '../../../src/server/embed.ts';
import { countHeldBytes } from '../../support/held-bytes.ts';

let member: EmbeddedMember;
const caller = { call: (method, request) => member.client.call(method, request), commandTimeoutMs: 60_000 };
const other = Buffer.alloc(100_000);
const readWanted = async () => (await member.client.list('app/')).find(({ key }) => String(key) === 'app/wanted');

beforeAll(async () => {
  member = await startMember();
  const { ID: lease } = await member.client.grantLease(600);
  const filler = Array.from({ length: 100 }, (_, i) => op.put(`names/${i}`.padEnd(100, '.'), ''));
  await member.client
    .txn()
    .then(
      op.put('app/other', other, { lease }),
      op.put('app/wanted', 'wanted'),
      op.put(`names/lock/${lease.toString(16)}`, 'wanted', { lease }),
      ...filler,
    )
    .commit();
  await member.client.put('counter', other);
  await member.client.put('counter', 'wanted');
  await new Topic(member.client, 'news').publish('wanted');
});
afterAll(() => member.close());

const readers = {
  "a console job's undo record": async () => {
    const kv = await readWanted();
    const job = new Job({ batch: {}, plan: '' });
    new JobStore().record(job, [planWrite(kv.key, kv)]);
    return job.recorded;
  },
  "a prefix's history": async () => {
    const buffer = new EntryBuffer({ onlyDeletions: false, summarizes: false, limit: 1 });
    buffer.add({ kv: await readWanted(), deleted: false });
    return buffer.finish();
  },
  "a key's history": () =>
    readKeyHistory(member.client, Uint8Array.from(Buffer.from('counter')), { limit: 1, timeoutMs: 60_000 }),
  'a list of locks': () => findLockKeysUnder(caller, Buffer.from('names/')),
  "a backup's keys": async () => {
    const window = Buffer.concat([KeyValue.encode(await readWanted()), other]);
    const rows = [{ value: window.subarray(0, -other.length) }];
    const content = { rows: () => ({ next: () => rows.shift(), close() {} }) };
    return readBackupKeyValues(content, { namespace: Buffer.alloc(0), prefix: Buffer.from('app/') });
  },
  'the rows of a diff': async () => {
    const printed = [];
    const printer = {
      format: 'csv',
      options: {},
      supports: (kind) => kind === 'rows',
      print: (_, { rows }) => printed.push(rows),
    };
    const sink = createChangeSink(printer, []);
    sink.add({ rows: [{ cells: [], kv: await readWanted() }] });
    sink.end();
    return printed;
  },
  "a mirror's queue": async () => {
    const stop = new AbortController();
    const prefix = Buffer.from('app/');
    const feed = new ChangeFeed({ client: member.client, prefix }, prefix, { revision: 1 }, stop.signal);
    return feed.take().finally(() => stop.abort());
  },
  'a view of bytes': async () => {
    using view = await member.client.view('app/', { parse: (_text, _key, bytes) => bytes });
    return view.get('app/wanted');
  },
  "a topic's message": async () => {
    for await (const message of new Topic(member.client, 'news').subscribe('reader', { from: 'oldest' }))
      return message;
  },
};

it.each(Object.entries(readers))('%s holds only the selected bytes', async (_, read) => {
  const held = countHeldBytes(await read());
  expect(held).toBeGreaterThanOrEqual('wanted'.length);
  expect(held).toBeLessThan(50);
});
