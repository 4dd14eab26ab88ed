// `make-mirror --sync` between two clusters in memory.
import { readFileSync } from 'node:fs';
import { describe, expect, it, type TestContext } from 'vitest';
import { KV, Maintenance } from '../../../../src/api/gen/methods.ts';
import { utf8Bytes } from '../../../../src/base/bytes.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { setPromoted } from '../../../../src/commands/tools/sync-mirror.ts';
import { processClock as clock } from '../../../../src/host/process-clock.ts';
import { MirrorStatus } from '../../../../src/ops/mirror/status.ts';
import { SyncMirror, type SyncMirrorOptions } from '../../../../src/ops/mirror/sync-mirror.ts';
import { startMemoryTarget } from '../../../support/recovery/memory-target.ts';
import { until } from '../../../support/wait.mjs';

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
          () => pick(restores)(pick([0, 1000])),
          () => destination.client.put(`b/${random.u32() % 30}`, 'stray'),
          async () => {
            expect(await running.kill()).toBeUndefined();
            running = mirror();
          },
        ])();
        if (step % 4 === 0) await converged();
      }
      const racing = source.client.put('a/kept', 'racing');
      await setPromoted(destination.client, true, 10_000);
      await racing.then(() => source.client.put('a/kept', 'late'));
      expect(await running.ended).toBe('mirrorPromoted');
      expect(await mirror({ force: true }).ended).toBe('mirrorPromoted');
      expect(await destination.revision()).toBe(
        (await destination.client.getOne('tsetcd-mirror/promoted'))!.modRevision,
      );
    },
  );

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

  it('continues from a record of format 1', async (context) => {
    const { source, destination, mirror, converged } = await setUp(context);
    await destination.client.put(
      'tsetcd-mirror/copy/b/',
      readFileSync(new URL('../../../data/mirror-record-1.json', import.meta.url)),
    );
    await source.client.put('a/key', 'v');
    const { ended } = mirror();
    expect(await Promise.race([ended, converged()])).toBe(true);
  });
});
