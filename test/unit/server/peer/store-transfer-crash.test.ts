// Tests crashing a member at each disk operation while it receives a store.
// @module-tag windows-disk
import { expect, it } from 'vitest';
import { silentLog } from '../../../../src/base/log.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { StoreTransferInbox } from '../../../../src/server/peer/snapshot/store-inbox.ts';
import { receiveStoreFiles } from '../../../../src/server/peer/snapshot/store-receiver.ts';
import { partialStoreDirName, Snapshotter } from '../../../../src/server/snap/snapshotter.ts';
import { indexReceivedStore } from '../../../../src/server/start/index-received-store.ts';
import type { HttpRequest } from '../../../../src/wire/http/http.ts';
import { SimCrash, SimDisk } from '../../../simulation/sim-disk.ts';
import { compare, open } from '../../store/revlog/harness.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { Leader } from './store-delivery.ts';

it('a crash at any point of a store transfer leaves a complete store or none', async () => {
  const leader = new Leader(1, 150);
  const body = await leader.body();
  const dir = 'member/snap';
  const path = `${dir}/000000000000000a.snap.db`;
  let [whole, none, crashes] = [0, 0, 0];
  for (let k = 1; ; k++) {
    const clock = new FakeClock();
    const disk = new SimDisk({ clock, random: new SeededRandom(k) });
    disk.mkdir(dir, 0o700);
    disk.settle();
    disk.crashAt = disk.operations + k;
    const { epoch } = disk;
    let taken = false;
    const live = async (): Promise<void> => {
      try {
        const buildIndex = (at: string): Promise<void> => indexReceivedStore(at, { disk, clock, log: silentLog });
        const inbox = new StoreTransferInbox({ disk, clock, dir, databasePath: () => path, buildIndex });
        const request = { pause: () => undefined, resume: () => undefined } as unknown as HttpRequest;
        receiveStoreFiles(request, inbox, {
          begins: () => undefined,
          arrived: () => undefined,
          done: (refusal) => (taken = refusal === undefined),
        });
        for (let at = 0; at < body.length; at += 3000) {
          request.onData?.(body.subarray(at, at + 3000));
          clock.step(1000);
        }
        await clock.run(() => taken || disk.epoch !== epoch);
      } catch (error) {
        if (!(error instanceof SimCrash)) throw error;
      }
    };
    await live();
    if (disk.epoch === epoch) {
      expect(taken).toBe(true);
      break;
    }
    crashes++;
    const snapshotter = new Snapshotter({ disk, dir, log: silentLog });
    snapshotter.removeOrphans();
    if (disk.stat(path) === undefined) {
      none++;
      // The snapshot was not passed to raft. Only the partial files remain, so that the transfer can resume.
      expect([taken, disk.list(dir).filter((name) => name !== partialStoreDirName)]).toEqual([false, []]);
      continue;
    }
    whole++;
    const opened = open(disk, new FakeClock(), { dir: path });
    compare(opened, leader.model, leader.random);
    opened.abandon();
  }
  expect(crashes).toBeGreaterThan(30);
  expect([none > 0, whole > 0]).toEqual([true, true]);
});
