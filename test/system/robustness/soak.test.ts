// Tests that a member's memory, disk use and open handles level off under mixed requests, compactions, metric scrapes
// and watches.
// For ten minutes: TSETCD_FULL=1 npm test test/system/robustness/soak. TSETCD_SOAK_SECONDS sets another duration.
// @module-tag slow
// @module-tag long
import { readdirSync } from 'node:fs';
import { beforeAll, describe, expect, it } from 'vitest';
import { SeededRandom } from '../../support/seeded-random.ts';
import { type Client, compare, connect, EtcdError, op, rpc } from '../../../src/client/index.ts';
import { measureDiskBytes, countOpenFiles, mb, readMemoryUsage } from '../../support/resource-usage.ts';
import { httpGet, startSingleMember } from '../../support/member.ts';
import { sleep } from '../../support/wait.mjs';

const seconds = Number(process.env['TSETCD_SOAK_SECONDS'] ?? (process.env['TSETCD_FULL'] === '1' ? 600 : 15));
const keys = 5_000;
const valueBytes = 500;

interface Sample {
  readonly at: number;
  readonly rssAnon: number;
  readonly vmRss: number;
  readonly disk: number;
  readonly db: number;
  readonly handles: number;
  readonly ops: number;
}

describe(`a member under mixed load for ${seconds} s`, () => {
  let member: Awaited<ReturnType<typeof startSingleMember>>;
  beforeAll(async () => {
    member = await startSingleMember({
      args: [
        '--auto-compaction-mode=revision',
        '--auto-compaction-retention=1000',
        '--snapshot-count=5000',
        '--max-wals=1',
      ],
    });
  });

  it(
    'keeps memory, disk use and open handles bounded',
    async () => {
      const random = new SeededRandom(1);
      let over = false;
      let ops = 0;
      let events = 0;
      const key = (): string => `soak/${String(random.u32() % keys).padStart(5, '0')}`;
      const value = (): string => 'v'.repeat(random.u32() % (2 * valueBytes));
      const kinds: ((c: Client) => Promise<unknown>)[] = [
        (c) => c.put(key(), value()),
        (c) => c.put(key(), value()),
        (c) => c.put(key(), value()),
        (c) => c.get(key()),
        (c) => c.get(key(), { serializable: true }),
        (c) => c.get('soak/', { prefix: true, limit: 50 }),
        (c) => c.delete(key()),
        (c) =>
          c
            .txn()
            .if(compare.version(key(), '>', 0))
            .then(op.put(key(), value()), op.get(key()))
            .else(op.delete(key()))
            .commit()
            .catch((e: Error) => {
              if (!e.message.includes('duplicate key')) throw e;
            }),
        async (c) => {
          const { ID } = await c.grantLease(2);
          try {
            await c.put(`lease/${ID}`, '', { lease: ID });
            if (random.u32() % 2 === 0) await c.revokeLease(ID);
          } catch (error) {
            // On a busy machine, the two-second lease may already have expired.
            if (!(error instanceof EtcdError && error.reason === 'leaseNotFound')) throw error;
          }
        },
      ];
      const client = connect({ endpoints: [member.endpoint] });
      // Compact and defragment once up front, so that their worker threads exist before memory is measured.
      for (const v of ['first', 'second']) await client.put('soak/00000', v);
      await client.compact(3, { physical: true });
      await client.call(rpc.Maintenance.defragment, {});
      // Use both long-lived watches, and short-lived ones on their own connections.
      const watched = (c: Client): void => {
        const from = random.u32() % keys;
        const watcher = c.watch(`soak/${String(from).padStart(5, '0')}`, {
          end: `soak/${String(from + 500).padStart(5, '0')}`,
          prevKv: true,
        });
        watcher.onBatch = (batch) => (events += batch.events.length);
      };
      for (let i = 0; i < 20; i++) watched(client);
      const workers = Array.from({ length: 16 }, async () => {
        while (!over) {
          await kinds[random.u32() % kinds.length]!(client);
          ops++;
        }
      });
      const visitors = (async () => {
        while (!over) {
          const visitor = connect({ endpoints: [member.endpoint] });
          for (let i = 0; i < 5; i++) watched(visitor);
          const { ID } = await visitor.grantLease(5);
          const kept = visitor.keepLease(ID, 5);
          await visitor.put('visitor', String(ID), { lease: ID });
          await sleep(200);
          kept.stop();
          if (random.u32() % 2 === 0) await visitor.revokeLease(ID);
          visitor.close();
        }
      })();
      const duties = (async () => {
        for (let n = 1; !over; n++) {
          await sleep(500);
          const { header } = await client.get('soak/', { countOnly: true });
          await client.compact(Math.max(1, header!.revision - 500)).catch(() => undefined);
          expect((await httpGet(`${member.url}/metrics`, 30_000)).status).toBe(200);
          if (n % 10 === 0) await client.call(rpc.Maintenance.defragment, {});
        }
      })();

      const samples: Sample[] = [];
      const start = performance.now();
      while (performance.now() - start < seconds * 1000) {
        await sleep(Math.max(250, seconds * 10));
        samples.push({
          at: (performance.now() - start) / 1000,
          ...readMemoryUsage(member.pid),
          disk: measureDiskBytes(member.options.dataDir),
          db: (await client.status()).dbSize,
          handles: countOpenFiles(member.pid),
          ops,
        });
      }
      over = true;
      await Promise.all([...workers, visitors, duties]);
      client.close();

      const every = Math.max(1, Math.floor(samples.length / 12));
      for (const s of samples.filter((_, i) => i % every === every - 1))
        console.log(
          `${s.at.toFixed(0).padStart(4)} s: RssAnon ${mb(s.rssAnon)} MB, VmRSS ${mb(s.vmRss)} MB, disk ${mb(s.disk)} MB, db ${mb(s.db)} MB, ${s.handles} handles, ${s.ops} ops`,
        );
      console.log(`${ops} operations, ${events} events in ${seconds} s`);
      expect(events).toBeGreaterThan(ops / 10);

      const median = (part: readonly Sample[], of: (s: Sample) => number): number =>
        part.map(of).sort((a, b) => a - b)[Math.floor(part.length / 2)] ?? 0;
      const third = Math.floor(samples.length / 3);
      const middle = samples.slice(third, 2 * third);
      const last = samples.slice(2 * third);
      const grown = (of: (s: Sample) => number): number => median(last, of) - median(middle, of);
      // A short test gets looser limits, because the member is still filling its caches and its first WAL segments.
      const long = seconds >= 300;
      expect(grown((s) => s.rssAnon)).toBeLessThan(long ? 12e6 : 60e6);
      expect(median(last, (s) => s.rssAnon)).toBeLessThan(250e6);
      expect(grown((s) => s.handles)).toBeLessThanOrEqual(4);
      expect(grown((s) => s.db)).toBeLessThan(long ? 10e6 : 60e6);
      // The limit allows for the usual two WAL segments of 64 MB: the current segment and a preallocated segment.
      expect(median(last, (s) => s.disk)).toBeLessThan(150e6);
      const segments = readdirSync(`${member.options.dataDir}/member/wal`);
      const hasFirstSegment = segments.some((name) => name.startsWith('0000000000000000-'));
      expect(long && hasFirstSegment, 'a long run purges the first WAL segment').toBe(false);
    },
    60_000 + seconds * 1500,
  );
});
