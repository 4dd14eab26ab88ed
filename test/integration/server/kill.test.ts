// Kills a member's process with SIGKILL at random moments. Every acknowledged put must survive, and the revision must
// never decrease.
// For a long run with 50 kills: TSETCD_FULL=1 npm test server/kill.test.ts
// @module-tag long
import { beforeAll, describe, expect, it } from 'vitest';
import { SeededRandom } from '../../support/seeded-random.ts';
import { Code, connect, EtcdError } from '../../../src/client/index.ts';
import { startSingleMember, type MemberProcess } from '../../support/member.ts';
import { sleep, until } from '../../support/wait.mjs';

const kills = process.env['TSETCD_FULL'] === '1' ? 50 : 8;
const seed = Number(process.env['TSETCD_SEED'] ?? 1);
const writers = 8;

describe(`SIGKILL in a loop (${kills} kills, seed ${seed})`, () => {
  let member: MemberProcess & { remove(): Promise<void> };
  beforeAll(async () => {
    member = await startSingleMember({ args: ['--snapshot-count', '500'] });
  });

  it(
    'loses no acknowledged write, and watches resume without gap or repeat',
    async () => {
      const random = new SeededRandom(seed);
      const client = connect({ endpoints: [member.endpoint], requestTimeoutMs: 3000 });
      /** The newest acknowledged value and revision of each key. The store may hold a later, unacknowledged value. */
      const acked = new Map<string, { n: number; revision: number }>();
      const tried = new Map<string, number>();
      let highest = 0;
      let stop = false;
      const seen = new Map<string, number>();
      let events = 0;
      const watcher = client.watch('kill/', { prefix: true });
      const problems: string[] = [];
      let lastRevision = 0;
      watcher.onBatch = (batch) => {
        for (const e of batch.events) {
          const key = Buffer.from(e.kv!.key).toString();
          const n = Number(Buffer.from(e.kv!.value).toString());
          events++;
          if (e.kv!.modRevision < lastRevision) problems.push(`revision ${e.kv!.modRevision} after ${lastRevision}`);
          if (e.kv!.modRevision === lastRevision) problems.push(`revision ${lastRevision} twice`);
          lastRevision = e.kv!.modRevision;
          if (n <= (seen.get(key) ?? -1)) problems.push(`${key}: ${n} after ${seen.get(key)}`);
          seen.set(key, n);
        }
      };
      watcher.onEnd = (error) => {
        if (error !== undefined) problems.push(`watch ended: ${error.message}`);
      };
      await until('the watch', () => watcher.id >= 0);

      const writer = async (w: number): Promise<void> => {
        for (let n = 0; !stop; n++) {
          const key = `kill/${w}/${n % 20}`;
          tried.set(key, n);
          try {
            const r = await client.put(key, String(n));
            const revision = r.header!.revision;
            acked.set(key, { n, revision });
            highest = Math.max(highest, revision);
          } catch (error) {
            // After a timeout or a lost connection, the put may or may not be applied. The next put overwrites it
            // anyway.
            if (
              !(error instanceof EtcdError) ||
              (error.code !== Code.Unavailable && error.code !== Code.DeadlineExceeded)
            )
              throw error;
            await sleep(5);
          }
        }
      };
      const running = Promise.all(Array.from({ length: writers }, (_, w) => writer(w)));

      for (let k = 0; k < kills; k++) {
        const before = highest;
        await until('some writes', () => highest > before + 50);
        await sleep(random.u32() % 300);
        await member.stop('SIGKILL');
        const floor = new Map(acked);
        const floorRevision = highest;
        await member.start();
        const fresh = connect({ endpoints: [member.endpoint] });
        const response = await fresh.get('kill/', { prefix: true });
        fresh.close();
        expect(response.header!.revision).toBeGreaterThanOrEqual(floorRevision);
        const stored = new Map(response.kvs.map((kv) => [Buffer.from(kv.key).toString(), kv]));
        for (const [key, { n, revision }] of floor) {
          const kv = stored.get(key);
          expect(kv, `${key} of revision ${revision}`).toBeDefined();
          expect(Number(Buffer.from(kv!.value).toString())).toBeGreaterThanOrEqual(n);
          expect(kv!.modRevision).toBeGreaterThanOrEqual(revision);
        }
      }
      stop = true;
      await running;
      await until('all events', () => [...acked].every(([key, { n }]) => (seen.get(key) ?? -1) >= n));
      expect(problems).toEqual([]);
      expect(events).toBeGreaterThan(kills * 50);
      watcher.cancel();
      client.close();
    },
    60_000 + kills * 20_000,
  );
});
