// Tests listing members for a membership change when one endpoint is partitioned, and hangs on requests that need a
// quorum.
import { expect, it } from 'vitest';
import { Cluster } from '../../../src/api/gen/methods.ts';
import { runCli } from '../../support/command-line.ts';
import { ScriptedMember } from '../commands/scripted-member.ts';

it.each(['first', 'last'])(
  'member remove gets the member list from another endpoint when the %s one hangs',
  async (place) => {
    const [cut, good] = [await ScriptedMember.start(), await ScriptedMember.start()];
    cut.hold(Cluster.memberList);
    const members = [cut, good].map(({ url }, i) => ({
      ID: BigInt(i + 1),
      name: `m${i + 1}`,
      peerURLs: [],
      clientURLs: [url],
    }));
    good.on(Cluster.memberList, () => ({ header: { clusterId: 1n }, members }));
    const endpoints = place === 'first' ? [cut, good] : [good, cut];
    try {
      const { code, stdout } = await runCli(['member', 'remove', '1', '--dry-run', '--command-timeout=2s'], {
        env: { ETCDCTL_ENDPOINTS: endpoints.map((m) => m.endpoint).join(',') },
      });
      expect([code, stdout.split('\n')[0]]).toEqual([0, 'would remove member 1, called m1, from a cluster of 2']);
    } finally {
      await Promise.all([cut.close(), good.close()]);
    }
  },
);
