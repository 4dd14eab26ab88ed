// Tests that a compaction, whose replaced segments are truncated as they are removed, harms no reader and no restart.
import { createHash } from 'node:crypto';
import { existsSync, linkSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { type Client, connect, rpc } from '../../../src/client/index.ts';
import { startSingleMember } from '../../support/member.ts';
import { until } from '../../support/wait.mjs';

const keys = 180;
const valueBytes = 400_000;
const sha256 = (bytes: Uint8Array): string => createHash('sha256').update(bytes).digest('hex');

/** Starts a member whose first segment is full, and is mostly overwritten. */
async function startFilledMember() {
  const member = await startSingleMember();
  const client = connect({ endpoints: [member.endpoint], requestTimeoutMs: 60_000 });
  onTestFinished(async () => {
    client.close();
    await member.remove();
  });
  for (let i = 0; i < keys; i++) await client.put(`k/${i}`, Buffer.alloc(valueBytes, i));
  for (let i = 0; i < keys; i++) if (i % 6 !== 0) await client.put(`k/${i}`, 'small');
  const revision = (await client.status()).header!.revision;
  const dir = join(member.options.dataDir, 'member/snap/db.store');
  const segments = () => readdirSync(dir).filter((name) => name.endsWith('.seg'));
  await until('a second segment', () => segments().length > 1, 30_000);
  return { member, client, revision, firstSegment: join(dir, segments().sort()[0]!) };
}

async function expectLatestValues(client: Client): Promise<void> {
  for (let i = 0; i < keys; i++) {
    const expected = i % 6 === 0 ? Buffer.alloc(valueBytes, i) : Buffer.from('small');
    expect(sha256((await client.getBytes(`k/${i}`))!)).toBe(sha256(expected));
  }
}

/** Reads a snapshot's first message, and returns a function that reads the whole file. */
async function beginSnapshot(client: Client): Promise<() => Promise<Buffer>> {
  const { stream } = await client.connection.stream(rpc.Maintenance.snapshot);
  const chunks: Buffer[] = [];
  stream.onMessage = ({ blob }) => {
    if (chunks.push(Buffer.from(blob)) === 1) stream.pause();
  };
  const ended = new Promise((resolve) => (stream.onEnd = resolve));
  stream.send({});
  stream.halfClose();
  await until('the snapshot to begin', () => chunks.length > 0, 30_000);
  return async () => {
    stream.resume();
    expect(await ended).toMatchObject({ code: 0 });
    return Buffer.concat(chunks);
  };
}

it('a snapshot, a hash and a watch run through a compaction', { timeout: 120_000 }, async () => {
  const { client, revision, firstSegment } = await startFilledMember();
  const hashKV = () => client.call(rpc.Maintenance.hashKV, { revision });
  const { hash } = await hashKV();
  const finishSnapshot = await beginSnapshot(client);
  const watched = client.watch('k/', { prefix: true, startRevision: 1 })[Symbol.asyncIterator]();
  let batch = await watched.next();
  // The member takes both requests in order.
  const hashed = hashKV();

  await client.call(rpc.KV.compact, { revision, physical: true });

  expect(await hashed).toMatchObject({ hash });
  let events = 0;
  const readEvents = async (): Promise<void> => {
    for (; ; batch = await watched.next()) {
      for (const { kv } of batch.value.events.slice(0, keys - events))
        expect(sha256(kv.value)).toBe(sha256(Buffer.alloc(valueBytes, events++)));
      if (events === keys) return;
    }
  };
  // As in etcd, a watch that is still behind ends at the compaction.
  await readEvents().catch((error) => expect(error.message).toContain('compacted'));
  await watched.return?.();
  const file = await finishSnapshot();
  expect(file.length).toBeGreaterThan(keys * valueBytes);
  expect(file.subarray(-32).toString('hex')).toBe(sha256(file.subarray(0, -32)));
  for (let i = 0; i < keys; i += 20) expect(file.includes(Buffer.alloc(valueBytes, i))).toBe(true);
  await until('the replaced segment to be removed', () => !existsSync(firstSegment), 60_000);
  await expectLatestValues(client);
});

it('a member that is killed as it removes a segment restarts with all its data', { timeout: 120_000 }, async () => {
  const { member, client, revision, firstSegment } = await startFilledMember();
  await client.call(rpc.KV.compact, { revision });
  await until('the replaced segment to be unlinked', () => !existsSync(firstSegment), 60_000, 1);
  await member.stop('SIGKILL');
  await member.start();
  await expectLatestValues(client);
});

it('a hard link keeps the content of a replaced segment', { timeout: 120_000 }, async () => {
  const { member, client, revision, firstSegment } = await startFilledMember();
  const link = `${member.options.dataDir}.segment`;
  await member.stop();
  linkSync(firstSegment, link);
  const content = sha256(readFileSync(link));
  await member.start();
  await client.call(rpc.KV.compact, { revision });
  await until('the replaced segment to be removed', () => !existsSync(firstSegment), 60_000);
  await member.stop();
  expect(sha256(readFileSync(link))).toBe(content);
});
