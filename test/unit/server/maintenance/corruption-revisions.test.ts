// Tests that the leader checks compaction hashes only back to the newest revision on which all members agreed.
import { expect, it } from 'vitest';
import { silentLog } from '../../../../src/base/log.ts';
import { RealClock } from '../../../../src/host/real-clock.ts';
import type { MemberFacade } from '../../../../src/server/consensus/facade.ts';
import type { PeerKvHash } from '../../../../src/server/consensus/peer-transport.ts';
import { CorruptionMonitor } from '../../../../src/server/maintenance/corruption.ts';

it('CorruptionMonitor rechecks a compaction hash until all members have confirmed it', async () => {
  let asked: number[] = [];
  let away = true;
  const own = (rev: number): PeerKvHash => ({ hash: rev, hashRevision: rev, compactRevision: rev - 10, revision: 100 });
  const monitor = new CorruptionMonitor(
    {
      memberId: 1n,
      log: silentLog,
      clock: new RealClock(),
      isLeader: true,
      config: {},
      kv: { compactionHashes: () => [30, 50, 40].map((rev) => ({ ...own(rev), bare: false })) },
      propose: () => expect.unreachable('nobody is to blame'),
    } as unknown as MemberFacade,
    {
      hashes: (rev, done) => {
        asked.push(rev);
        done(
          new Map([
            [2n, own(rev)],
            [3n, away && rev !== 40 ? undefined : own(rev)],
          ]),
        );
      },
    },
  );
  await monitor.checkCompactions();
  expect(asked).toEqual([50, 40]);
  asked = [];
  away = false;
  await monitor.checkCompactions();
  expect(asked).toEqual([50]);
  asked = [];
  await monitor.checkCompactions();
  expect(asked).toEqual([]);
});
