// Tests that a member defragments when its store nears the quota, and warns once if that cannot help.
import { beforeEach, describe, expect, it } from 'vitest';
import { AlarmType } from '../../../../src/api/gen/etcdserverpb.ts';
import type { ProposalCallback } from '../../../../src/api/proposal.ts';
import { errors, type Status } from '../../../../src/api/status.ts';
import { silentLog } from '../../../../src/base/log.ts';
import type { MemberFacade } from '../../../../src/server/consensus/facade.ts';
import type { AutoCompactor } from '../../../../src/server/maintenance/auto-compaction.ts';
import { AutoSpaceReclaimer } from '../../../../src/server/maintenance/space-reclaimer.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

let clock: FakeClock;
let backend: { sizeBytes: number; sizeInUseBytes: number; defragment: () => Promise<void> };
let member: { isLeader: boolean };
let alarms: { memberId: bigint; alarm: number }[];
let allowed: number;
let proposed: unknown[];
let failure: Status | undefined;
/** The callbacks that complete the running defragmentations. */
let defragments: ((error?: Error) => void)[];
let warnings: string[];
let freeSpace: AutoSpaceReclaimer;
let compacting: boolean;

beforeEach(() => {
  compacting = false;
  clock = new FakeClock();
  [alarms, allowed, proposed, failure, defragments, warnings] = [[], 0, [], undefined, [], []];
  backend = {
    sizeBytes: 799,
    sizeInUseBytes: 799,
    defragment: () =>
      new Promise((resolve, reject) => defragments.push((error) => (error === undefined ? resolve() : reject(error)))),
  };
  const made = {
    isLeader: true,
    memberId: 1n,
    clock,
    config: { quotaBackendBytes: 1000, dataDir: 'data' },
    backend,
    alarms: { list: (type: number) => alarms.filter((a) => a.alarm === type) },
    propose: (request: unknown, _auth: undefined, completion: ProposalCallback) => {
      proposed.push(request);
      completion.complete(failure, undefined);
    },
  };
  member = made;
  const log = { ...silentLog, warn: (message: string) => void warnings.push(message) };
  const compaction = { allowedRevision: () => allowed } as AutoCompactor;
  freeSpace = new AutoSpaceReclaimer(made as unknown as MemberFacade, log, compaction, () => compacting);
});

const look = async (times = 1): Promise<void> => {
  for (let i = 0; i < times; i++) clock.step();
  await new Promise((resolve) => setImmediate(resolve));
};

describe('AutoSpaceReclaimer at 80% of the quota', () => {
  it('runs one defragmentation at a time and retries after a failure', async () => {
    await look(3);
    expect(defragments).toEqual([]);
    Object.assign(backend, { sizeBytes: 800, sizeInUseBytes: 720 });
    await look(3);
    expect(defragments).toHaveLength(1);
    defragments[0]?.(new Error('disk full'));
    await look(0);
    expect(warnings).toEqual(['failed to defragment']);
    await look();
    expect(defragments).toHaveLength(2);
  });

  it('skips defragmentation if under a tenth is free, and warns once until usage drops', async () => {
    Object.assign(backend, { sizeBytes: 800, sizeInUseBytes: 721 });
    await look(3);
    expect([defragments.length, warnings.length]).toEqual([0, 1]);
    backend.sizeBytes = 700;
    await look();
    backend.sizeBytes = 800;
    await look();
    expect(warnings).toHaveLength(2);
  });

  it('proposes a compaction only on the leader, once per allowed revision', async () => {
    backend.sizeBytes = backend.sizeInUseBytes = 900;
    await look();
    expect(proposed).toEqual([]);
    allowed = 7;
    member.isLeader = false;
    await look();
    expect(proposed).toEqual([]);
    member.isLeader = true;
    failure = errors.timeout;
    await look();
    failure = undefined;
    await look(3);
    expect(proposed).toEqual([{ compaction: { revision: 7 } }, { compaction: { revision: 7 } }]);
    allowed = 8;
    await look();
    expect(proposed).toHaveLength(3);
  });
});

describe('AutoSpaceReclaimer during a compaction', () => {
  it('defragments once after the compaction finishes, then clears the NOSPACE alarm', async () => {
    Object.assign(backend, { sizeBytes: 900, sizeInUseBytes: 890 });
    alarms = [{ memberId: 1n, alarm: AlarmType.NOSPACE }];
    [allowed, compacting] = [7, true];
    await look(3);
    expect([proposed, defragments, warnings]).toEqual([[{ compaction: { revision: 7 } }], [], []]);
    compacting = false;
    backend.sizeInUseBytes = 400;
    const before = clock.now;
    await look();
    expect([defragments.length, clock.now - before]).toEqual([1, 200]);
    backend.sizeBytes = 400;
    defragments[0]?.();
    await look(0);
    expect(proposed.slice(1)).toEqual([{ alarm: { memberID: 1n, action: 2, alarm: AlarmType.NOSPACE } }]);
  });

  it('defragments even while the compactable revision keeps advancing', async () => {
    Object.assign(backend, { sizeBytes: 900, sizeInUseBytes: 400 });
    for (allowed = 1; allowed < 5; allowed++) await look();
    expect([proposed.length, defragments.length]).toEqual([1, 1]);
  });

  it('waits for the compaction on a follower before warning that nothing can be freed', async () => {
    Object.assign(backend, { sizeBytes: 900, sizeInUseBytes: 890 });
    member.isLeader = false;
    await look();
    expect(warnings).toEqual([]);
    compacting = true;
    await look(2);
    expect(warnings).toEqual([]);
    compacting = false;
    await look(2);
    expect(warnings).toHaveLength(1);
  });
});

it('AutoSpaceReclaimer clears only this member’s NOSPACE alarm when space is available', async () => {
  alarms = [{ memberId: 2n, alarm: AlarmType.NOSPACE }];
  await look();
  alarms.push({ memberId: 1n, alarm: AlarmType.CORRUPT });
  await look();
  expect(proposed).toEqual([]);
  alarms.push({ memberId: 1n, alarm: AlarmType.NOSPACE });
  await look();
  expect(proposed).toEqual([{ alarm: { memberID: 1n, action: 2, alarm: AlarmType.NOSPACE } }]);
  freeSpace.stop();
  expect(clock.step()).toBe(false);
});
