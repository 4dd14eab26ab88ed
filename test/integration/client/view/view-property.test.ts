// Tests that a view (a live local copy of a prefix) matches the store under random faults.
// For a long run: TSETCD_FULL=1 TSETCD_SEED=2 npm test view-property
// @module-tag long
import { it, onTestFinished } from 'vitest';
import { startCluster } from '../../../../src/testing/index.ts';
import { checkViews } from '../../../support/view-property.ts';

const rounds = process.env['TSETCD_FULL'] === '1' ? 100 : 12;

it('a view equals the store at its revision under random faults', { timeout: 60_000 + rounds * 2000 }, async () => {
  const cluster = await startCluster({ flags: { 'snapshot-count': 20, 'snapshot-catchup-entries': 5 } });
  onTestFinished(() => cluster.close());
  const name = (i: number): string => cluster.members[i]!;
  const faults = [
    async (i: number) => (await cluster.stop(name(i)), () => cluster.start(name(i))),
    async (i: number) => (await cluster.isolate(name(i)), () => cluster.heal()),
    async () => (await cluster.dropConnections(), () => cluster.elect()),
  ];
  const readers = [cluster.connect(), ...cluster.members.map((member) => cluster.connect({ member }))];
  await checkViews({ client: cluster.client, readers, faults }, Number(process.env['TSETCD_SEED'] ?? 1), rounds);
});
