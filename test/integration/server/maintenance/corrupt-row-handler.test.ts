// Tests that a corrupt record on a single member affects only that record, while everything else keeps working.
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, describe, expect, it } from 'vitest';
import { AlarmType } from '../../../../src/api/gen/etcdserverpb.ts';
import { errors } from '../../../../src/api/status.ts';
import type { Clock } from '../../../../src/base/clock.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { rpc } from '../../../../src/client/index.ts';
import { mayWriteHaveApplied } from '../../../../src/client/failover/retry.ts';
import { RealDisk } from '../../../../src/host/disk/real-disk.ts';
import { RealClock } from '../../../../src/host/real-clock.ts';
import { restoreSnapshot } from '../../../../src/server/offline/restore.ts';
import { type EmbeddedMember, startMember } from '../../../../src/server/embed.ts';
import { nullPeerTransport } from '../../../../src/server/consensus/peer-transport.ts';
import { CorruptRowHandler } from '../../../../src/server/maintenance/corrupt-row-handler.ts';
import { StoreCorruptError, type RowScan } from '../../../../src/store/backend.ts';
import { ModelBackend } from '../../../unit/server/mvcc/model-backend.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { sleep } from '../../../support/wait.mjs';
import { withReason } from '../../../support/error-reason.ts';

const damaged = 'a key of this request is damaged on disk';
const places: string[] = [];
afterEach(() => {
  for (const dir of places.splice(0)) rmSync(dir, { recursive: true, force: true });
});

const damageValue = (bytes: Buffer): void => void (bytes[bytes.indexOf('DAMAGE-ME')] = 0x21);

/**
 * Creates a data directory with 200 intact keys, and applies `damage`, which by default corrupts the newest value of
 * `bad`.
 */
async function withDamage(damage = damageValue): Promise<string> {
  const dataDir = join(mkdtempSync(join(tmpdir(), 'tsetcd-damaged-')), 'data');
  places.push(join(dataDir, '..'));
  const member = await startMember({ dataDir });
  for (let i = 0; i < 100; i++) await member.client.put(`a/${String(i).padStart(2, '0')}`, String(i));
  await member.client.put('bad', 'former');
  await member.client.put('bad', 'DAMAGE-ME');
  for (let i = 0; i < 100; i++) await member.client.put(`c/${String(i).padStart(2, '0')}`, String(i));
  await member.close();
  damageSegment(dataDir, damage);
  return dataDir;
}

function damageSegment(dataDir: string, damage: (bytes: Buffer) => void): void {
  const store = join(dataDir, 'member/snap');
  const file = readdirSync(store, { recursive: true, encoding: 'utf8' }).find(
    (name) => name.endsWith('.seg') && readFileSync(join(store, name)).includes('DAMAGE-ME'),
  );
  const bytes = readFileSync(join(store, file as string));
  damage(bytes);
  writeFileSync(join(store, file as string), bytes);
}

function loseIndex(dataDir: string): void {
  const snap = join(dataDir, 'member/snap');
  const index = readdirSync(snap, { recursive: true, encoding: 'utf8' }).filter((name) => /\/index[^/]*$/.test(name));
  expect(index.length).toBeGreaterThan(1);
  for (const name of index) rmSync(join(snap, name));
}

/** Restores a directory as a new cluster, whose WAL has none of its writes. Then applies `damage`, and deletes the index. */
async function withDamageBeyondWal(damage = damageValue): Promise<string> {
  const source = await withDamage(() => undefined);
  const dataDir = `${source}.restored`;
  const peerUrl = 'http://localhost:2380';
  await restoreSnapshot(
    { disk: new RealDisk(), clock: new RealClock(), log: silentLog, storageLog: silentLog, lockTimeoutMs: 5000 },
    {
      path: join(source, 'member/snap/db'),
      name: 'default',
      dataDir,
      walDir: '',
      initialCluster: `default=${peerUrl}`,
      initialClusterToken: 'restored',
      initialAdvertisePeerUrls: peerUrl,
      skipHashCheck: true,
      bumpRevision: 0,
      markCompacted: false,
    },
  );
  damageSegment(dataDir, damage);
  loseIndex(dataDir);
  return dataDir;
}

async function alarms(member: EmbeddedMember): Promise<number[]> {
  const { alarms } = await member.client.call(rpc.Maintenance.alarm, { action: 0, memberID: 0n, alarm: 0 });
  return alarms.map((a) => a.alarm);
}

async function corruptRaised(member: EmbeddedMember): Promise<void> {
  while (!(await alarms(member)).includes(AlarmType.CORRUPT)) await sleep(10);
}

describe('a single member with a corrupt record', () => {
  it('fails reads of that record and serves all others across restarts and compactions', async () => {
    const dataDir = await withDamage();
    const fatal: Error[] = [];
    for (const round of [1, 2]) {
      const member = await startMember({ dataDir, onFatal: (error) => fatal.push(error) });
      const { client } = member;
      expect(await client.getText('a/07')).toBe('7');
      await expect(client.getText('bad')).rejects.toThrow(damaged);
      await expect(client.call(rpc.KV.range, { key: Buffer.from('a'), rangeEnd: Buffer.from('d') })).rejects.toThrow(
        damaged,
      );
      expect((await client.call(rpc.KV.range, { key: Buffer.from('c'), rangeEnd: Buffer.from('d') })).kvs).toHaveLength(
        100,
      );
      await corruptRaised(member);
      // The member keeps serving despite the CORRUPT alarm, since only one record is affected.
      await client.put('a/07', '7');
      const { header } = await client.call(rpc.KV.range, { key: Buffer.from('a/07') });
      await client.call(rpc.KV.compact, { revision: header?.revision ?? 0, physical: true });
      expect(await client.getText('c/99')).toBe('99');
      await member.close();
      expect(fatal, `round ${String(round)}`).toEqual([]);
    }
  });

  it('serves the other records and raises CORRUPT when the index is lost too', async () => {
    const dataDir = await withDamageBeyondWal();
    for (const round of [1, 2]) {
      const member = await startMember({ dataDir });
      const { client } = member;
      expect(await client.getText('c/99')).toBe('99');
      await expect(client.getText('bad'), `round ${String(round)}`).rejects.toThrow(damaged);
      expect((await client.call(rpc.KV.range, { key: Buffer.from('a'), rangeEnd: Buffer.from('b') })).kvs).toHaveLength(
        100,
      );
      await corruptRaised(member);
      await client.put('a/07', String(round));
      await member.close();
    }
  });

  it('serves the intact records when many records are zeroed and the index is lost', async () => {
    const dataDir = await withDamageBeyondWal((bytes) =>
      bytes.fill(0, bytes.indexOf('DAMAGE-ME') - 40, bytes.indexOf('c/50')),
    );
    const member = await startMember({ dataDir });
    const { kvs } = await member.client.call(rpc.KV.range, { key: Buffer.from('a'), rangeEnd: Buffer.from('d') });
    expect(kvs.length).toBeGreaterThanOrEqual(148);
    expect(await member.client.getText('a/99')).toBe('99');
    expect(await member.client.getText('c/51')).toBe('51');
    await corruptRaised(member);
    // The history has a gap, although the index no longer shows it.
    const watch = member.client.watchRange({ key: Buffer.from('c'), rangeEnd: Buffer.from('d') }, { startRevision: 2 });
    await expect(watch[Symbol.asyncIterator]().next()).rejects.toThrow(errors.compacted.message);
    await member.client.put('c/10', 'again');
    await member.close();
  });

  it('replays the record from the WAL when the index is lost too', async () => {
    const dataDir = await withDamage();
    loseIndex(dataDir);
    const member = await startMember({ dataDir });
    expect({ value: await member.client.getText('bad'), alarms: await alarms(member) }).toEqual({
      value: 'DAMAGE-ME',
      alarms: [],
    });
    await member.close();
  });

  it('refuses to start when the record held membership data', async () => {
    const dataDir = await withDamageBeyondWal((bytes) => void (bytes[bytes.lastIndexOf('peerURLs')] = 0x21));
    await expect(startMember({ dataDir })).rejects.toThrow(
      withReason('criticalEntriesLost', ' members,', '--skip-corrupt'),
    );
  });

  it('keeps a txn that touches the record atomic', async () => {
    const member = await startMember({ dataDir: await withDamage() });
    const { client } = member;
    const range = { requestRange: { key: Buffer.from('bad') } };
    const put = (key: string): object => ({ requestPut: { key: Buffer.from(key), value: Buffer.from('x') } });
    const compare = { key: Buffer.from('bad'), target: 3, result: 0, value: Buffer.from('x') };
    await expect(
      client.call(rpc.KV.txn, { compare: [compare], success: [put('t1')], failure: [put('t1')] }),
    ).rejects.toThrow(damaged);
    await expect(client.call(rpc.KV.txn, { success: [range, put('t1')] })).rejects.toThrow(damaged);
    expect(await client.getText('t1')).toBeUndefined();
    const applied = await client.call(rpc.KV.txn, { success: [put('t2'), range, put('t3')] }).catch((e: unknown) => e);
    expect(applied).toMatchObject({ reason: 'damagedRow', message: expect.stringMatching(/may have been applied/) });
    expect(mayWriteHaveApplied(applied)).toBe(true);
    // The library has not repeated it.
    expect((await client.get('t2')).kvs).toMatchObject([{ version: 1 }]);
    expect([await client.getText('t2'), await client.getText('t3')]).toEqual(['x', 'x']);
    await expect(client.call(rpc.KV.put, { key: Buffer.from('bad'), prevKv: true })).rejects.toThrow(damaged);
    await expect(client.call(rpc.KV.deleteRange, { key: Buffer.from('bad'), prevKv: true })).rejects.toThrow(damaged);
    await member.close();
  });

  it('fails a read-only txn on the record and keeps running', async () => {
    const fatal: Error[] = [];
    const member = await startMember({ dataDir: await withDamage(), onFatal: (error) => fatal.push(error) });
    const { client } = member;
    const [one, many] = [{ key: Buffer.from('bad') }, { key: Buffer.from('a'), rangeEnd: Buffer.from('d') }];
    const compare = { ...one, target: 3, result: 0, value: Buffer.from('x') };
    for (const requestRange of [one, many])
      await expect(client.call(rpc.KV.txn, { success: [{ requestRange }] })).rejects.toThrow(damaged);
    await expect(
      client.call(rpc.KV.txn, { compare: [compare], success: [{ requestRange: { key: Buffer.from('c/10') } }] }),
    ).rejects.toThrow(damaged);
    expect(await client.getText('c/10')).toBe('10');
    await member.close();
    expect(fatal).toEqual([]);
  });

  it('rejects MemberAdd after the corruption was detected', async () => {
    const member = await startMember({ dataDir: await withDamage() });
    const { client } = member;
    await expect(client.getText('bad')).rejects.toThrow(damaged);
    await corruptRaised(member);
    // MemberAdd must fail: a new member replaying the log would reject this put because of the alarm, and diverge.
    await client.put('bad', 'good');
    for (const isLearner of [true, false])
      await expect(client.call(rpc.Cluster.memberAdd, { peerURLs: ['http://127.0.0.1:1'], isLearner })).rejects.toThrow(
        errors.memberWasDamaged.message,
      );
    expect(await client.members()).toHaveLength(1);
    await member.close();
  });

  it('rejects MemberAdd even before any client has read the record', async () => {
    const member = await startMember({ dataDir: await withDamage() });
    await expect(member.client.call(rpc.Cluster.memberAdd, { peerURLs: ['http://127.0.0.1:1'] })).rejects.toThrow(
      errors.memberWasDamaged.message,
    );
    expect(await member.client.members()).toHaveLength(1);
    await member.close();
  });

  it('advises a compaction when it rejects MemberAdd, unless a client has needed the record', async () => {
    const member = await startMember({ dataDir: await withDamage() });
    const add = (): Promise<unknown> => member.client.call(rpc.Cluster.memberAdd, { peerURLs: ['http://127.0.0.1:1'] });
    const advice = expect.stringContaining('and then compact') as string;
    await expect(add()).rejects.toMatchObject({ reason: 'memberWasDamaged', message: advice });
    await expect(member.client.getText('bad')).rejects.toThrow(damaged);
    await corruptRaised(member);
    await expect(add()).rejects.toMatchObject({ message: errors.memberWasDamaged.message });
    await member.close();
  });

  it('serves the key again after it is overwritten or deleted', async () => {
    const member = await startMember({ dataDir: await withDamage() });
    const { client } = member;
    await client.put('bad', 'good');
    expect(await client.getText('bad')).toBe('good');
    const { kvs } = await client.call(rpc.KV.range, { key: Buffer.from('a'), rangeEnd: Buffer.from('d') });
    expect(kvs).toHaveLength(201);
    expect(kvs.find((kv) => Buffer.from(kv.key).toString() === 'bad')).toMatchObject({ version: 3 });
    await member.close();
    const other = await startMember({ dataDir: await withDamage() });
    await other.client.delete('bad');
    expect(await other.client.getText('bad')).toBeUndefined();
    await other.close();
  });
});

it('CorruptRowHandler stops retrying its alarm and leaves the store alone after close', () => {
  const later: (() => void)[] = [];
  const run = (): void => {
    for (const fn of later.splice(0)) fn();
  };
  const clock = {
    mono: () => 0,
    defer: (fn: () => void) => later.push(fn),
    after: (_ms: number, fn: () => void) => later.push(fn),
  };
  const backend = new ModelBackend();
  let asked = 0;
  const rows = new CorruptRowHandler({
    clock: clock as unknown as Clock,
    log: silentLog,
    hasPeers: () => false,
    store: () => ({ repairRow: () => undefined, lostRows: () => [], missingRows: () => [] }),
    adviseReplacement: () => '',
    backend: () => {
      asked++;
      return backend;
    },
  });
  rows.bind(
    { memberId: 1n, propose: (_request, _auth, completion) => completion.complete(errors.stopped, undefined) },
    nullPeerTransport,
  );
  rows.met(new StoreCorruptError({ path: 'log', offset: 0, what: 'a bad row', revision: { main: 2, sub: 0 } }));
  run();
  run();
  expect([asked > 0, later.length]).toEqual([true, 1]);
  rows.close();
  asked = 0;
  run();
  expect([asked, later.length]).toEqual([0, 0]);
});

it('CorruptRowHandler.inspect stops scanning after 3 s', () => {
  const clock = new FakeClock();
  const backend = new ModelBackend();
  let read = 0;
  const row = { value: Buffer.alloc(100_000) };
  // Reading each of the 10,000 records advances the fake clock by 1 ms.
  const rows = { next: () => (clock.now++, read++ < 10_000 ? row : undefined), close: () => undefined };
  backend.scan = () => rows as unknown as RowScan;
  const search = new CorruptRowHandler({
    clock,
    log: silentLog,
    hasPeers: () => false,
    store: () => ({ repairRow: () => undefined, lostRows: () => [], missingRows: () => [] }),
    adviseReplacement: () => '',
    backend: () => backend,
  });
  let done = 0;
  search.inspect(() => done++);
  while (clock.step());
  expect([done, Math.round(read / 100)]).toEqual([1, 30]);
});
