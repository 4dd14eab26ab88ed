// Tests `make-mirror --sync` between two in-memory clusters.
// @module-tag long
import { readFileSync } from 'node:fs';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { describe, expect, it, type TestContext, vi } from 'vitest';
import { AlarmRequest_AlarmAction as AlarmAction, AlarmType } from '../../../../src/api/gen/etcdserverpb.ts';
import { Auth, KV, Lease, Maintenance } from '../../../../src/api/gen/methods.ts';
import { utf8Bytes } from '../../../../src/base/bytes.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { previewSync } from '../../../../src/commands/tools/sync-mirror.ts';
import { demote, promote } from '../../../../src/ops/mirror/promotion.ts';
import { processClock as clock } from '../../../../src/host/process-clock.ts';
import { rangeOfPrefix } from '../../../../src/ops/mirror/compare.ts';
import { DestinationWriter } from '../../../../src/ops/mirror/destination-writer.ts';
import { MarkerLeases } from '../../../../src/ops/mirror/marker.ts';
import { ContinuityLost } from '../../../../src/ops/mirror/side.ts';
import { MirrorStatus } from '../../../../src/ops/mirror/status.ts';
import { SyncMirror, type SyncMirrorOptions } from '../../../../src/ops/mirror/sync-mirror.ts';
import { startMemoryTarget } from '../../../support/recovery/memory-target.ts';
import { sleep, until } from '../../../support/wait.mjs';

async function startSide({ onTestFinished }: TestContext, prefix: string, flags = {}) {
  const cluster = await startMemoryTarget({ members: 1, flags });
  const client = cluster.connect({});
  onTestFinished(() => (client.close(), cluster.close()));
  const revision = async () => (await client.status()).header!.revision;
  return {
    cluster,
    client,
    revision,
    prefix: utf8Bytes(prefix),
    contents: async () =>
      [...(await client.listText(prefix))].map(([key, value]) => `${key.slice(prefix.length)}=${value}`).join(),
    compact: async () => client.call(KV.compact, { revision: await revision() }).catch(() => {}),
    async backUp() {
      const parts: Uint8Array[] = [];
      await revision();
      const { stream } = await client.connection.stream(Maintenance.snapshot);
      stream.onMessage = ({ blob }) => void parts.push(Buffer.from(blob));
      stream.send({});
      stream.halfClose();
      await new Promise((resolve) => (stream.onEnd = resolve));
      return async (bumpRevision = 0) => {
        await cluster.stop();
        await cluster.restore(Buffer.concat(parts), bumpRevision);
        await cluster.start();
      };
    },
  };
}

async function setUp(context: TestContext) {
  const [source, destination] = await Promise.all([startSide(context, 'a/'), startSide(context, 'b/')]);
  function mirror(options: Partial<SyncMirrorOptions> = {}) {
    const [stop, status] = [new AbortController(), new MirrorStatus(clock)];
    const defaults = { source, destination, txnOpsMax: 128, deletesMax: Infinity, force: false, log() {} };
    const ended = new SyncMirror({ ...defaults, clock, status, ...options })
      .run(stop.signal)
      .catch((e) => e.reason ?? e);
    const kill = () => (stop.abort(), ended);
    context.onTestFinished(kill);
    return { ended, status, kill, ready: () => until('readiness', () => status.problem === undefined) };
  }
  const converged = () =>
    until('equal contents', async () => (await source.contents()) === (await destination.contents()));
  return { source, destination, mirror, converged };
}
const put = (key: string, value = 'v') => ({ requestPut: { key: utf8Bytes(key), value: utf8Bytes(value) } });
const fill = ({ client }: Side, prefix: string, count: number, value = 'v') =>
  client.call(KV.txn, { success: Array.from({ length: count }, (_, i) => put(`${prefix}${i}`, value)) });
type Side = Awaited<ReturnType<typeof startSide>>;
const readRecord = (file: string) =>
  JSON.parse(readFileSync(new URL(`../../../data/${file}`, import.meta.url), 'utf8'));
/** Calls `write`, and waits until the mirror's state key has a new `markerLease`. Returns that lease's id. */
async function renewMarker({ client }: Side, write: () => Promise<unknown>) {
  const read = async () => JSON.parse((await client.getText('tsetcd-mirror/copy/b/'))!).markerLease.id;
  const before = await read();
  await write();
  return until('the next marker lease', () => read().then((id) => id !== before && id));
}
const deleteAll = { key: utf8Bytes('a/'), rangeEnd: utf8Bytes('a0') };

describe.concurrent('make-mirror --sync', { timeout: 120_000 }, () => {
  const seeds = Array.from({ length: process.env['TSETCD_FULL'] === '1' ? 30 : 4 }, (_, i) => i + 1);
  it.for(seeds)(
    'converges through restarts, compactions and restores, until promoted (seed %i)',
    async (seed, context) => {
      const { source, destination, mirror, converged } = await setUp(context);
      const random = new SeededRandom(seed);
      const pick = <T>(list: T[]): T => list[random.u32() % list.length]!;
      await source.client.put('a/kept', 'v');
      const restores = [await source.backUp(), await destination.backUp()];
      let running = mirror();
      await running.ready();
      for (let step = 1; step <= 20; step++) {
        for (let i = 0; i < 5; i++) {
          const key = utf8Bytes(`a/${random.u32() % 30}`);
          await (random.float() < 0.3
            ? source.client.call(KV.deleteRange, { key })
            : source.client.put(key, `${step}`));
        }
        const side = pick([source, destination]);
        await pick<() => Promise<unknown>>([
          () => side.compact(),
          () => side.cluster.stop().then(() => side.cluster.start()),
          async () => restores.push(await side.backUp()),
          async () => {
            await pick(restores)(pick([0, 1000]));
            // The mirror may refuse to continue without --force if the restore has lost most keys.
            let refusal: unknown;
            void running.ended.then((reason) => (refusal = reason));
            await source.client.put('a/kept', `restored ${step}`);
            await until(
              'a decision',
              async () => refusal ?? (await destination.client.getText('b/kept')) === `restored ${step}`,
            );
            if (refusal === undefined) return;
            expect(refusal).toMatch(/^mirror(SourceReset|NotACopy)$/);
            await (running = mirror({ force: true })).ready();
          },
          () => destination.client.delete(`b/${random.u32() % 30}`),
          async () => {
            expect(await running.kill()).toBeUndefined();
            running = mirror();
          },
        ])();
        if (step % 4 === 0) await converged();
      }
      const racing = source.client.put('a/kept', 'racing');
      await promote(destination.client, {});
      await racing.then(() => source.client.put('a/kept', 'late'));
      expect(await running.ended).toBe('mirrorPromoted');
      expect(await mirror({ force: true }).ended).toBe('mirrorPromoted');
      expect(await destination.revision()).toBe(
        (await destination.client.getOne('tsetcd-mirror/promoted'))!.modRevision,
      );
    },
  );

  it('refuses to discard a stray write that was made while it waited for the source', async (context) => {
    const { source, destination, mirror } = await setUp(context);
    await source.client.put('a/key', 'v');
    const first = mirror();
    await first.ready();
    await first.kill();
    const call = source.client.call.bind(source.client);
    let stray: Promise<unknown> | undefined;
    vi.spyOn(source.client, 'call').mockImplementation(async (...args) => {
      // The mirror has read the destination's revision by now.
      await (stray ??= sleep(500).then(() => destination.client.put('b/stray', 'v')));
      return call(...args);
    });
    expect(await mirror().ended).toBe('mirrorForeignWrites');
    expect(await destination.contents()).toBe('key=v,stray=v');
  });

  it.for([
    ['names the later writes as its own', { lease: '694d9b6a3c1e0f04', ownRevisions: [3] }, undefined],
    ['does not name a later write', { lease: '694d9b6a3c1e0f04', ownRevisions: [] }, 'mirrorForeignWrites'],
    ['was last written by an earlier version', { lease: '1', ownRevisions: [] }, undefined],
  ] as const)('judges the copy by a record that %s', async ([, authorship, refusal], context) => {
    const { source, destination } = await setUp(context);
    const record = readRecord('mirror-record-1-authorship.json');
    for (const name of 'xy') await Promise.all([fill(source, `a/${name}`, 1), fill(destination, `b/${name}`, 1)]);
    const value = { ...record, revision: 3, authorship: { ...record.authorship, ...authorship } };
    await destination.client.put('tsetcd-mirror/copy/b/', JSON.stringify(value));
    await fill(source, 'a/y', 1, 'newer');
    const { counts } = await previewSync({ source, destination, deletesMax: Infinity, force: false }, 30_000);
    expect(counts).toMatchObject({ changed: 1, refusal });
  });

  it('notices a restore of the source between the comparison and the watch', async (context) => {
    const { source, destination, mirror } = await setUp(context);
    const restore = await source.backUp();
    await source.client.put('a/key', 'lost');
    const call = destination.client.call.bind(destination.client);
    const spy = vi.spyOn(destination.client, 'call').mockImplementation(async (method, ...args) => {
      const response = await call(method, ...args);
      if (method === KV.txn && (await destination.contents()) === 'key=lost') {
        spy.mockRestore();
        await restore();
        // The source is back at the compared revision, so its watch has nothing to report.
        await source.client.put('a/key', 'new');
      }
      return response;
    });
    let refusal: unknown;
    const messages: string[] = [];
    void mirror({ log: (message) => messages.push(message) }).ended.then((reason) => (refusal = reason));
    expect(await until('a refusal', () => refusal)).toBe('mirrorSourceReset');
    expect(await destination.contents()).toBe('key=lost');
    expect(messages.join('\n')).not.toMatch(/in sync|following the source/);
  });

  it('writes a transaction of 128 operations in one revision', async (context) => {
    const { source, destination, mirror, converged } = await setUp(context);
    await mirror().ready();
    await source.client.call(KV.txn, { success: Array.from({ length: 128 }, (_, i) => put(`a/${i}`)) });
    await converged();
    expect(new Set((await destination.client.list('b/')).map((kv) => kv.modRevision)).size).toBe(1);
  });

  it('copies many pages, and splits a deletion that exceeds the limits of the destination', async (context) => {
    const { source, mirror, converged } = await setUp(context);
    for (let n = 0; n < 50; n++)
      await source.client.call(KV.txn, { success: Array.from({ length: 100 }, (_, i) => put(`a/${n}/${i}`)) });
    await mirror().ready();
    await converged();
    await source.client.call(KV.deleteRange, deleteAll);
    await converged();
  });

  it('skips leased keys, and removes a key that gets a lease', async (context) => {
    const { source, destination, mirror } = await setUp(context);
    const { ID: lease } = await source.client.grantLease(600);
    await source.client.put('a/before', 'v', { lease });
    await source.client.put('a/key', 'v');
    await mirror().ready();
    expect(await destination.contents()).toBe('key=v');
    for (const key of ['a/after', 'a/key']) await source.client.put(key, 'v', { lease });
    await until('an empty copy', async () => (await destination.contents()) === '');
  });

  it('refuses an empty, reset, different or reversed source, and keeps the copy', async (context) => {
    const { source, destination, mirror, converged } = await setUp(context);
    const wipe = await source.backUp();
    for (const value of '123') await source.client.put('a/key', value);
    const running = mirror();
    await running.ready();
    await wipe();
    expect(await running.ended).toBe('mirrorEmptySource');
    await source.client.put('a/new', 'v');
    expect(await mirror().ended).toBe('mirrorSourceReset');
    const other = await startSide(context, 'a/', { 'initial-cluster-token': 'other' });
    expect(await mirror({ source: other }).ended).toBe('mirrorOtherSource');
    expect(await mirror({ source: destination, destination: source }).ended).toBe('mirrorReversed');
    expect(await mirror({ destination: { ...source, prefix: utf8Bytes('') } }).ended).toBe('mirrorLoop');
    expect(await destination.contents()).toBe('key=3');
    mirror({ force: true });
    await converged();
  });

  it('stops before a transaction that deletes more than --max-deletes', async (context) => {
    const { source, destination, mirror } = await setUp(context);
    await source.client.call(KV.txn, { success: [put('a/1'), put('a/2')] });
    const running = mirror({ deletesMax: 1 });
    await running.ready();
    await source.client.call(KV.deleteRange, deleteAll);
    expect(await running.ended).toBe('tooManyDeletes');
    expect(await destination.contents()).toBe('1=v,2=v');
  });

  it('waits while a second mirror runs, and takes over when that stops', async (context) => {
    const { source, mirror, converged } = await setUp(context);
    const first = mirror();
    await first.ready();
    const second = mirror();
    await until('the first to wait', () => first.status.problem?.startsWith('waiting'));
    await second.kill();
    await source.client.put('a/key', 'v');
    await converged();
  });

  it('reports lag while the destination is down, and none for writes outside of the prefix', async (context) => {
    const { source, destination, mirror } = await setUp(context);
    const { status, ready } = mirror();
    await ready();
    await destination.cluster.stop();
    for (const key of ['a/key', 'elsewhere']) await source.client.put(key, 'v');
    await until('the lag', () => status.metrics.text().includes('_lag_revisions 2\n'));
    await destination.cluster.start();
    await until('no lag', () => status.metrics.text().includes('_lag_revisions 0\n'));
  });

  it.for([3, 100])('ordinary case: continues after a long outage that replaced all %i keys', async (count, context) => {
    const { source, mirror, converged } = await setUp(context);
    await fill(source, 'a/old', count);
    const first = mirror();
    await first.ready();
    await first.kill();
    await source.client.call(KV.deleteRange, deleteAll);
    await fill(source, 'a/new', count);
    await source.compact();
    expect(await Promise.race([mirror().ended, converged()])).toBe(true);
  });

  it.for(['updated and compacted', 'replaced'])(
    'ordinary case: accepts a seeded standby whose keys were since %s',
    async (change, context) => {
      const { source, destination, mirror, converged } = await setUp(context);
      // Give both clusters the same revisions, as if the standby had been restored from the source's backup.
      await Promise.all([fill(source, 'a/', 100), fill(destination, 'b/', 100)]);
      if (change === 'replaced') await source.client.call(KV.deleteRange, deleteAll);
      await fill(source, 'a/', 100, 'newer');
      if (change !== 'replaced') await source.compact();
      expect(await Promise.race([mirror().ended, converged()])).toBe(true);
    },
  );

  it.for([0, 1000])('refuses a wiped source that has one of its keys again (revision + %i)', async (bump, context) => {
    const { source, destination, mirror } = await setUp(context);
    const wipe = await source.backUp();
    await fill(source, 'a/', 100);
    const first = mirror();
    await first.ready();
    await first.kill();
    await wipe(bump);
    await source.client.put('a/0', 'v');
    expect(await mirror().ended).toBe('mirrorSourceReset');
    expect(await destination.client.list('b/')).toHaveLength(100);
    expect((await source.client.call(Lease.leaseLeases, {})).leases).toEqual([]);
  });

  it('refuses swapped arguments if the standby was seeded from a recent backup', async (context) => {
    const { source, destination, mirror } = await setUp(context);
    await Promise.all([fill(source, 'a/', 100), fill(destination, 'b/', 100)]);
    await fill(source, 'a/', 20, 'newer');
    await fill(source, 'a/new', 20);
    const good = await source.contents();
    const swapped = await new Promise(
      (log) =>
        void mirror({
          source: destination,
          destination: source,
          log: (line) => line.startsWith('in sync') && log(line),
        }).ended.then(log),
    );
    expect(swapped).toBe('mirrorNotACopy');
    expect(await source.contents()).toBe(good);
  });

  it('follows a backlog that is drained in batches below --max-deletes', async (context) => {
    const { source, mirror, converged } = await setUp(context);
    const { ready, ended } = mirror({ deletesMax: 150 });
    await ready();
    for (const batch of 'xyz') await fill(source, `a/${batch}`, 100).then(converged);
    for (const batch of 'xyz') await source.client.delete(`a/${batch}`, { prefix: true });
    expect(await Promise.race([ended, converged()])).toBe(true);
  });

  it('counts the batches of a bulk deletion together with --sum-batches', async (context) => {
    const { source, destination, mirror, converged } = await setUp(context);
    for (const batch of 'xyz') await fill(source, `a/${batch}`, 100);
    const running = mirror({
      deletesMax: 150,
      sumsBatches: true,
      clock: { after: (ms, fire) => clock.after(ms, fire), mono: () => 0, wall: () => 0 },
    });
    await running.ready();
    await source.client.delete('a/x', { prefix: true });
    await converged();
    await source.client.delete('a/y', { prefix: true });
    expect(await running.ended).toBe('tooManyDeletes');
    expect(await destination.client.list('b/')).toHaveLength(200);
  });

  it('follows a queue that deletes more than --max-deletes in batches, and is refilled', async (context) => {
    const { source, mirror, converged } = await setUp(context);
    await mirror({ deletesMax: 150, sumsBatches: true }).ready();
    for (const batch of 'xyz') {
      await fill(source, `a/${batch}`, 100).then(converged);
      await source.client.call(KV.deleteRange, deleteAll).then(converged);
    }
  });

  it('follows a full source, which grants no marker lease', async (context) => {
    const { source, mirror, converged } = await setUp(context);
    await fill(source, 'a/', 10);
    const alarm = { memberID: (await source.client.status()).header!.memberId, alarm: AlarmType.NOSPACE };
    await source.client.call(Maintenance.alarm, { ...alarm, action: AlarmAction.ACTIVATE });
    await mirror().ready();
    await source.client.delete('a/0').then(converged);
    await source.client.call(Maintenance.alarm, { ...alarm, action: AlarmAction.DEACTIVATE });
    await fill(source, 'a/', 10, 'newer').then(converged);
    await until('one marker', async () => (await source.client.call(Lease.leaseLeases, {})).leases.length === 1);
  });

  it('reports a full destination, and continues when the alarm is disarmed', async (context) => {
    const { source, destination, mirror, converged } = await setUp(context);
    const { ready, status } = mirror();
    await ready();
    const alarm = { memberID: (await destination.client.status()).header!.memberId, alarm: AlarmType.NOSPACE };
    await destination.client.call(Maintenance.alarm, { ...alarm, action: AlarmAction.ACTIVATE });
    await source.client.put('a/key', 'v');
    expect(await until('the error', () => status.problem)).toMatch(/"b\/key" at the destination m0: .*space exceeded/);
    await destination.client.call(Maintenance.alarm, { ...alarm, action: AlarmAction.DEACTIVATE });
    await converged();
  });

  it('compares again only if a leased key at the destination replaces a mirrored one', async (context) => {
    const { source, destination, mirror, converged } = await setUp(context);
    const lines: string[] = [];
    await source.client.put('a/key', 'v');
    await mirror({ log: (line) => lines.push(line) }).ready();
    const { ID: lease } = await destination.client.grantLease(600);
    for (const value of '12') await destination.client.put('b/lock', value, { lease });
    await destination.client.delete('b/lock');
    const calls = vi.spyOn(destination.client, 'call');
    await until(
      'four checks of the copy',
      () => calls.mock.calls.filter(([method]) => method.name === 'Txn').length >= 4,
    );
    expect(lines.filter((line) => line.startsWith('in sync'))).toHaveLength(1);
    await destination.client.put('b/key', 'leased', { lease });
    await converged();
  });

  it('uses the history of the source if the record has no marker lease', async (context) => {
    const { source, destination, mirror, converged } = await setUp(context);
    const record = readRecord('mirror-record-1.json');
    await Promise.all([fill(source, 'a/', 100), fill(destination, 'b/', 100)]);
    await destination.client.put(
      'tsetcd-mirror/copy/b/',
      JSON.stringify({ ...record, revision: await source.revision() }),
    );
    await fill(source, 'a/', 100, 'newer');
    expect(await Promise.race([mirror().ended, converged()])).toBe(true);
  });

  it('uses the last copied write as proof if the record has no marker lease and the history is compacted', async (context) => {
    const { source, destination, mirror, converged } = await setUp(context);
    const early = await fill(source, 'a/', 10).then(() => source.backUp());
    await Promise.all([fill(source, 'a/last', 1), fill(destination, 'b/', 10), fill(destination, 'b/last', 1)]);
    const record = JSON.stringify({ ...readRecord('mirror-record-1.json'), revision: await source.revision() });
    await destination.client.put('tsetcd-mirror/copy/b/', record);
    await fill(source, 'a/', 10, 'newer');
    await source.compact();
    const intact = await source.backUp();
    await early(1000);
    expect(await mirror().ended).toBe('mirrorSourceReset');
    await intact();
    expect(await Promise.race([mirror().ended, converged()])).toBe(true);
  });

  it('accepts the marker lease of version 0.3.0 after a compaction', async (context) => {
    const { source, destination, mirror, converged } = await setUp(context);
    await fill(destination, 'b/', 10);
    const marker = (await source.client.grantLease(90 * 24 * 3600)).ID.toString(16);
    const record = { ...readRecord('mirror-record-1-generation.json'), marker };
    await destination.client.put('tsetcd-mirror/copy/b/', JSON.stringify(record));
    await fill(source, 'a/new', 10);
    await source.compact();
    expect(await Promise.race([mirror().ended, converged()])).toBe(true);
  });

  it('leaves its record alone when it stops, since a successor may be comparing', async (context) => {
    const { destination, mirror } = await setUp(context);
    const running = mirror();
    await running.ready();
    const record = await destination.client.getText('tsetcd-mirror/copy/b/');
    await running.kill();
    expect(await destination.client.getText('tsetcd-mirror/copy/b/')).toBe(record);
  });

  it('refuses a wiped source that has most of its keys again', async (context) => {
    const { source, destination, mirror } = await setUp(context);
    const wipe = await source.backUp();
    await Promise.all([fill(source, 'a/setting', 60), fill(source, 'a/order', 40)]);
    const first = mirror();
    await first.ready();
    await first.kill();
    await wipe();
    await fill(source, 'a/setting', 60);
    expect(await mirror().ended).toBe('mirrorSourceReset');
    expect(await destination.client.list('b/')).toHaveLength(100);
  });

  it('notices a source that was restored from a backup one marker lease earlier', async (context) => {
    const { source, destination, mirror } = await setUp(context);
    await fill(source, 'a/', 10);
    const running = mirror();
    await running.ready();
    const restore = await source.backUp();
    await renewMarker(destination, () => source.client.put('a/order', 'v'));
    await restore(1000);
    expect(await running.ended).toBe('mirrorSourceReset');
    expect(await destination.client.getText('b/order')).toBe('v');
  });

  it('notices a source that was restored from a backup with the lease of an interrupted renewal', async (context) => {
    const { source, destination, mirror } = await setUp(context);
    await fill(source, 'a/', 10);
    const first = mirror();
    await first.ready();
    await first.kill();
    const { markerLease } = JSON.parse((await destination.client.getText('tsetcd-mirror/copy/b/'))!);
    await new MarkerLeases(source).grantNext(markerLease, context.signal);
    const restore = await source.backUp();
    await source.client.put('a/order', 'v');
    const second = mirror();
    await second.ready();
    await second.kill();
    await restore(1000);
    const { counts } = await previewSync({ source, destination, deletesMax: Infinity, force: false }, 30_000);
    expect(counts).toMatchObject({ refusal: 'mirrorSourceReset' });
  });

  it('grants its marker leases under two ids, so that etcd retains no more', async (context) => {
    const { source, destination, mirror } = await setUp(context);
    await mirror().ready();
    const ids = new Set();
    for (const value of '1234') ids.add(await renewMarker(destination, () => source.client.put('a/key', value)));
    expect(ids.size).toBe(2);
  });

  it.for(['running', 'stopped'])(
    'catches up after a restore of the standby, while it was %s',
    async (state, context) => {
      const { source, destination, mirror, converged } = await setUp(context);
      await fill(source, 'a/', 20);
      const first = mirror();
      await first.ready();
      const restore = await destination.backUp();
      await renewMarker(destination, () => fill(source, 'a/', 20, 'newer'));
      await source.compact();
      if (state === 'stopped') await first.kill();
      await restore();
      expect(await Promise.race([(state === 'stopped' ? mirror() : first).ended, converged()])).toBe(true);
    },
  );

  it('keeps a cloned standby and its original in sync without further comparisons', async (context) => {
    const { source, destination, mirror } = await setUp(context);
    const clone = await startSide(context, 'b/');
    const lines: string[] = [];
    const log = (line: string) => void lines.push(line);
    await mirror({ log }).ready();
    await clone.client.put('tsetcd-mirror/copy/b/', (await destination.client.getText('tsetcd-mirror/copy/b/'))!);
    await mirror({ destination: clone, log }).ready();
    for (const value of '123')
      await renewMarker(clone, () => renewMarker(destination, () => source.client.put('a/key', value)));
    expect(lines.filter((line) => line.startsWith('in sync'))).toHaveLength(2);
  });

  it.for([
    'mirror-record-1.json',
    'mirror-record-1-marker.json',
    'mirror-record-1-generation.json',
    'mirror-record-1-authorship.json',
  ])('continues from the record %s', async (file, context) => {
    const { source, destination, mirror, converged } = await setUp(context);
    await destination.client.put(
      'tsetcd-mirror/copy/b/',
      readFileSync(new URL(`../../../data/${file}`, import.meta.url)),
    );
    await source.client.put('a/key', 'v');
    const { ended } = mirror();
    expect(await Promise.race([ended, converged()])).toBe(true);
  });

  it('names the permission that proves a fail-back to a rebuilt primary', async (context) => {
    const { source, destination, mirror } = await setUp(context);
    const wipe = await source.backUp();
    for (const value of ['1', '2', '3', '4', '5', '6', '7', '8']) await fill(source, 'a/', 3, value);
    const first = mirror();
    await first.ready();
    await promote(destination.client, {});
    await first.ended;
    await wipe();
    const back = mirror({ source: destination, destination: source });
    await back.ready();
    await promote(source.client, {});
    await back.ended;
    await demote(destination.client, {});
    await source.client.put('a/0', 'later');

    for (const name of ['root', 'reader']) {
      await source.client.call(Auth.userAdd, { name, password: 'secret' });
      await source.client.call(Auth.roleAdd, { name });
      await source.client.call(Auth.userGrantRole, { user: name, role: name });
    }
    await source.client.call(Auth.roleGrantPermission, { name: 'reader', perm: rangeOfPrefix(source.prefix) });
    await source.client.call(Auth.authEnable, {});
    const [root, client] = ['root', 'reader'].map((username) =>
      source.cluster.connect({ username, password: 'secret' }),
    );
    context.onTestFinished(() => (root!.close(), client!.close()));
    const limited = { source: { client: client!, prefix: source.prefix }, destination };
    expect((await previewSync({ ...limited, deletesMax: Infinity, force: false }, 30_000)).items.at(-1)).toMatch(
      /read "tsetcd-mirror\/"/,
    );

    await root!.call(Auth.roleGrantPermission, { name: 'reader', perm: rangeOfPrefix(utf8Bytes('tsetcd-mirror/')) });
    await mirror(limited).ready();
    expect(await destination.contents()).toBe('0=later,1=8,2=8');
  });
});

it('a mirror releases the writers of its earlier rounds', { timeout: 120_000 }, async (context) => {
  const { source, mirror, converged } = await setUp(context);
  const writers: WeakRef<DestinationWriter>[] = [];
  const { write } = DestinationWriter.prototype;
  context.onTestFinished(() => void (DestinationWriter.prototype.write = write));
  // A spy would retain its callers.
  DestinationWriter.prototype.write = async function (txns, update) {
    if (writers.at(-1)?.deref() !== this) writers.push(new WeakRef(this));
    // Only a round that follows the source renews its marker.
    if (update?.markerLease !== undefined && txns.length > 0) throw new ContinuityLost('interrupted by the test');
    return write.call(this, txns, update);
  };
  await mirror().ready();
  for (let round = 1; writers.length < 8; round++) {
    await source.client.put('a/k', `${round}`);
    await converged();
  }
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc');
  await expect.poll(() => (collect(), writers.filter((writer) => writer.deref()).length)).toBeLessThan(4);
});
