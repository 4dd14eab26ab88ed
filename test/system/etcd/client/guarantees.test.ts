// Tests the client library's watch and lock guarantees against real etcd releases, directly and through our gRPC proxy,
// under progress requests, compactions and member kills.
// @module-tag builtin-transport
// @module-tag long
import { expect, it } from 'vitest';
import { connect } from '../../../../src/client/index.ts';
import { referenceProgram } from '../../../support/member.ts';
import { startProxy } from '../../../support/proxy.ts';
import { random } from '../../../support/random.ts';
import { until } from '../../../support/wait.mjs';
import { LockWorkload } from './lock-workload.ts';
import { releases, startRelease } from './releases.ts';
import { RecordedWatch, Writer } from './watch-workload.ts';

const eventsMin = process.env['TSETCD_FULL'] === '1' ? 1_000_000 : 5000;
const seed = Number(process.env['TSETCD_SEED'] ?? 1);
/** The test writes in rounds of this many transactions, and kills a member in the middle of each round. */
const roundSteps = 60;
const watchesMax = 24;

for (const release of releases)
  it.skipIf(referenceProgram(release) === undefined)(
    `${release}: watches deliver the history, and a lock has one owner (seed ${seed})`,
    async ({ onTestFinished }) => {
      const next = random(seed);
      const pick = <T>(items: readonly T[]): T => items[Math.floor(next() * items.length)] as T;
      const cluster = await startRelease(release, 3);
      onTestFinished(cluster.remove);
      const proxy = await startProxy('grpc-proxy', cluster.endpoints);
      onTestFinished(() => proxy.remove());
      const direct = connect({ endpoints: cluster.endpoints });
      const clients = [
        direct,
        connect({ endpoints: cluster.endpoints.toReversed() }),
        connect(proxy.endpoint),
        connect(proxy.endpoint),
      ];
      onTestFinished(() => clients.forEach((client) => client.close()));

      const writer = new Writer(direct, random(seed + 1));
      const locks = new LockWorkload(clients, random(seed + 2));
      onTestFinished(() => locks.stop());
      const watches: RecordedWatch[] = [];
      const events = (): number => watches.reduce((sum, { count }) => sum + count, 0);
      let compacted = 0;

      const changeWatches = (): void => {
        const open = watches.filter(({ watcher }) => !watcher.ended);
        if (open.length >= watchesMax) pick(open).watcher.cancel();
        const client = pick(clients);
        // Request progress just before creating a watch, so that the responses may arrive after the watch is confirmed.
        for (let i = pick([0, 1, 6]); i > 0; i--) client.requestWatchProgress();
        const from = next() < 0.2 ? 0 : pick(writer.steps.slice(-roundSteps / 2)).revision;
        watches.push(new RecordedWatch(client, pick(['k/', 'k/', `k/${pick([1, 2])}`, 'k/33']), from));
      };
      const compact = async (): Promise<void> => {
        // Compact only at a revision without deletions, because watches in older etcd releases silently omit deletions
        // at the compacted revision.
        const step = writer.steps
          .slice(0, -roundSteps / 3)
          .findLast(({ changes }) => changes.every(({ value }) => value !== undefined));
        if (step === undefined || step.revision <= compacted) return;
        compacted = step.revision;
        await direct.compact(compacted, { timeoutMs: 1000 }).catch(() => undefined);
      };

      await writer.write(1);
      do {
        const victim = pick(cluster.members);
        for (let step = 0; step < roundSteps; step++) {
          await writer.write(pick([0.05, 0.3, 0.9]));
          if (next() < 0.5) changeWatches();
          if (next() < 0.3) pick(clients).requestWatchProgress();
          if (next() < 0.03) await compact();
          if (step === roundSteps / 2) await victim.stop('SIGKILL');
          if (step === (roundSteps * 3) / 4) victim.spawn();
        }
        await victim.ready();
      } while (events() < eventsMin);

      await until('a lock to be checked', () => locks.checks > 0);
      await locks.stop();
      await Promise.allSettled(watches.map(({ watcher }) => watcher.ready));
      await writer.write(1);
      const last = writer.steps.at(-1)?.revision ?? 0;
      await until('the last write to reach every watch', () => watches.every((watch) => watch.isDone(last)));
      for (const watch of watches) watch.verify(writer.steps, compacted);
      expect(locks.violations).toEqual([]);
      if (process.env['TSETCD_FULL'] === '1')
        console.log(
          `${release}: ${events()} events in ${watches.length} watches, ${writer.steps.length} writes, ${locks.checks} owners`,
        );
    },
    60_000 + eventsMin,
  );
