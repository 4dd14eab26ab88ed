/**
 * Fixtures for transferring a leader's store files to another member. The request body is passed as a buffer, without a
 * network.
 */
import { silentLog } from '../../../../src/base/log.ts';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { newRaftMessage } from '../../../../src/raft/message.ts';
import { type Message, MessageType } from '../../../../src/raft/types.ts';
import type { PeerStoreInventory } from '../../../../src/server/peer/snapshot/store-transfer-format.ts';
import { Snapshotter } from '../../../../src/server/snap/snapshotter.ts';
import { StoreTransferInbox } from '../../../../src/server/peer/snapshot/store-inbox.ts';
import { receiveStoreFiles, type StoreTransferRejection } from '../../../../src/server/peer/snapshot/store-receiver.ts';
import { writeStoreTransferBody } from '../../../../src/server/peer/snapshot/store-sender.ts';
import { indexReceivedStore } from '../../../../src/server/start/index-received-store.ts';
import { indexPageLayout } from '../../../../src/store/index/page-format.ts';
import type { StoreFiles } from '../../../../src/store/backend.ts';
import type { LogBackend } from '../../../../src/store/revlog/log-backend.ts';
import type { HttpRequest } from '../../../../src/wire/http/http.ts';
import { FaultyDisk } from '../../../support/faulty-disk.ts';
import { compare, randomOp, applyOp, Model, open, settle } from '../../store/revlog/harness.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

export const snapshotOf = (index: number, term = 2): Message => ({
  ...newRaftMessage(MessageType.MsgSnap, 2n),
  from: 1n,
  term,
  snapshot: { data: Buffer.from('members'), metadata: { index, term, confState: undefined } },
});

/** A leader whose store has several segments, with some superseded rows. */
export class Leader {
  readonly clock = new FakeClock();
  readonly disk = new MemoryDisk(this.clock);
  readonly model = new Model();
  readonly random: SeededRandom;
  readonly backend: LogBackend;

  constructor(seed = 1, changes = 600) {
    this.random = new SeededRandom(seed);
    this.disk.mkdir('/data/snap', 0o700);
    this.backend = open(this.disk, this.clock);
    this.change(changes);
  }

  change(changes: number): void {
    for (let i = 0; i < changes; i++) {
      const op = randomOp(this.random, this.model, { keys: 100, valueBytes: 300 });
      this.model.apply(op);
      applyOp(this.backend, op, this.model.index);
      if (i % 50 === 0) while (this.clock.step(100));
    }
  }

  files(): Promise<StoreFiles> {
    return settle(
      this.clock,
      this.backend.files(() => undefined),
    );
  }

  /** Encodes the store's current files as the body of a transfer request. */
  async body(held: PeerStoreInventory['files'] = {}, term = 2, index: number = indexPageLayout.runs): Promise<Buffer> {
    return this.bodyOf(await this.files(), held, term, index);
  }

  /** Like `body`, but for a set of files that was captured earlier. */
  async bodyOf(files: StoreFiles, held: PeerStoreInventory['files'], term: number, index: number): Promise<Buffer> {
    const pieces: Buffer[] = [];
    const to = {
      isOver: false,
      write: (piece: Uint8Array, written?: () => void) => {
        pieces.push(Buffer.from(piece));
        written?.();
        return Promise.resolve();
      },
    };
    const thread = this.disk.thread();
    const options = {
      message: snapshotOf(files.consistentIndex, term),
      files,
      held: { format: 1, index, isBusy: false, files: held },
      thread,
    };
    await settle(this.clock, writeStoreTransferBody(to, options));
    files.release();
    return Buffer.concat(pieces);
  }
}

export interface Outcome {
  readonly refusal: StoreTransferRejection | undefined;
  readonly index: number | undefined;
}

export class Receiver {
  readonly clock = new FakeClock();
  readonly disk = new FaultyDisk(this.clock);
  inbox: StoreTransferInbox;
  freeBytes = 2 ** 40;

  constructor() {
    this.disk.mkdir('snap', 0o700);
    this.disk.freeBytes = () => this.freeBytes;
    this.inbox = this.#openInbox();
  }

  /** Stops the member, and starts it again. */
  restart(): void {
    this.inbox.close();
    this.clock.clear();
    new Snapshotter({ disk: this.disk, dir: 'snap', log: silentLog }).removeOrphans();
    this.inbox = this.#openInbox();
  }

  #openInbox(): StoreTransferInbox {
    const { disk, clock } = this;
    return new StoreTransferInbox({
      disk,
      clock,
      dir: 'snap',
      databasePath: (index) => `snap/${index}.snap.db`,
      buildIndex: (dir) => indexReceivedStore(dir, { disk, clock, log: silentLog }),
    });
  }

  begin(): Delivery {
    return new Delivery(this);
  }

  /** Runs the disk operations and timers that are due within a second. */
  async settle(): Promise<void> {
    for (let idle = 0; idle < 3;) {
      idle = this.clock.step(1000) ? 0 : idle + 1;
      for (let k = 0; k < 20; k++) await Promise.resolve();
    }
  }

  /** Opens the received store and compares it with the leader's. */
  compare(index: number, { model, random }: Leader): void {
    const opened = open(this.disk, this.clock, { dir: `snap/${index}.snap.db` });
    compare(opened, model, random);
    opened.abandon();
  }
}

/** One store transfer request to the receiver. */
export class Delivery {
  readonly outcomes: Outcome[] = [];
  begun = 0;
  arrived = 0;
  paused = false;
  readonly request = {
    pause: () => (this.paused = true),
    resume: () => (this.paused = false),
  } as unknown as HttpRequest;

  constructor({ inbox }: Receiver) {
    receiveStoreFiles(this.request, inbox, {
      begins: () => this.begun++,
      arrived: () => this.arrived++,
      done: (refusal, message) => this.outcomes.push({ refusal, index: message?.snapshot?.metadata?.index }),
    });
  }

  send(bytes: Uint8Array, chunkBytes = 10_000): this {
    for (let at = 0; at < bytes.length; at += chunkBytes) this.request.onData?.(bytes.subarray(at, at + chunkBytes));
    return this;
  }
}
