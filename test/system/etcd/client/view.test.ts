// Tests views (the client's live copies of a prefix) against server processes that fail.
// Longer: TSETCD_FULL=1 TSETCD_SEED=2 npm test etcd/client/view
// @module-tag builtin-transport
// @module-tag long
import { it, onTestFinished } from 'vitest';
import { connect } from '../../../../src/client/index.ts';
import { type ServerKind, ProcessCluster } from '../../../support/cluster.ts';
import { referenceProgram } from '../../../support/member.ts';
import { checkViews } from '../../../support/view-property.ts';

const rounds = process.env['TSETCD_FULL'] === '1' ? 100 : 4;
const kinds: ServerKind[] = referenceProgram('etcd') === undefined ? ['tsetcd'] : ['tsetcd', 'etcd'];

it.each(kinds)(
  'a client view matches the store of %s under kills and partitions',
  { timeout: 120_000 + rounds * 20_000 },
  async (kind) => {
    const args = ['--heartbeat-interval=50', '--election-timeout=500', '--unsafe-no-fsync'];
    const cluster = await ProcessCluster.start({ kinds: [kind, kind, kind], args, network: true });
    const all = cluster.members.map((m) => m.endpoint);
    const [client, ...readers] = [all, all, ...all].map((endpoints) => connect(endpoints));
    onTestFinished(async () => {
      for (const c of [client!, ...readers]) c.close();
      await cluster.remove();
    });
    /** Routes writes away from the failed member, so that the other members get ahead of it. */
    const avoid = (i: number): void => void (client!.endpoints = all.filter((_, other) => other !== i));
    const faults = [
      async (i: number) => {
        avoid(i);
        await cluster.member(i).stop('SIGKILL');
        return () => cluster.member(i).start();
      },
      async (i: number) => {
        avoid(i);
        for (const other of [0, 1, 2]) if (other !== i) cluster.net?.sever(`m${i}`, `m${other}`);
        return async () => cluster.net?.heal();
      },
    ];
    await checkViews({ client: client!, readers, faults }, Number(process.env['TSETCD_SEED'] ?? 1), rounds);
  },
);
