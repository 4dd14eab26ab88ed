/**
 * The code in a disk thread: runs operations one after the other with synchronous calls on file
 * descriptors, so that other work in libuv's pool cannot delay them. Sleeps on shared memory while
 * there is nothing to do.
 */
import * as fs from 'node:fs';
import { type MessagePort, receiveMessageOnPort } from 'node:worker_threads';
import { renamePath, syncDirectory, unlinkFile } from '../platform/file-system.ts';
import * as ring from './disk-ring.ts';

/** Zeros written at a time when space is reserved, in bytes. */
const allocateStepBytes = 1 << 20;
/** An error without an errno, which is a bug in this file, is reported as EIO. */
const errnoUnknown = -5;

export class DiskWorker {
  readonly #ring: ring.DiskRing;
  readonly #port: MessagePort;
  #next = 0;
  /** Whether an operation of the current job failed, so that the others are skipped. */
  #failed = false;
  readonly #buffers: { readonly bytes: Uint8Array; readonly generation: number }[] = [];

  constructor(memory: SharedArrayBuffer, port: MessagePort) {
    this.#ring = ring.createDiskRingView(memory);
    this.#port = port;
  }

  /** Returns when the thread should end. */
  run(): void {
    const { control } = this.#ring;
    do
      while (Atomics.load(control, ring.submittedCounterIndex) === this.#next)
        Atomics.wait(control, ring.submittedCounterIndex, this.#next);
    while (this.runPart());
  }

  /**
   * Runs the next job in the ring, or the next part of a long one. Returns false when the thread
   * should end.
   */
  runPart(): boolean {
    const { control, ops } = this.#ring;
    for (let last: number = ring.opEndMarker.no; last === ring.opEndMarker.no;) {
      const slot = this.#next & (ring.ringOpSlotCount - 1);
      const at = slot * ring.intsPerRingOp;
      const code = ops[at + ring.opCodeField] as number;
      if (code === ring.diskOpCode.exit) return false;
      if (this.#failed) {
        if (code >= ring.diskOpCode.rename) this.#nextPaths();
        ops[at + ring.opStatusField] = ring.opStatusSkipped;
      } else {
        const status = this.#perform(code, at, slot);
        ops[at + ring.opStatusField] = status;
        this.#failed = status !== 0;
      }
      this.#next = (this.#next + 1) | 0;
      last = ops[at + ring.opEndMarkerField] as number;
      if (last === ring.opEndMarker.ofJob) this.#failed = false;
    }
    Atomics.store(control, ring.completedCounterIndex, this.#next);
    if (Atomics.exchange(control, ring.wakePendingFlagIndex, 1) === 0) this.#port.postMessage(null);
    return true;
  }

  #perform(code: number, at: number, slot: number): number {
    const { ops, positions } = this.#ring;
    const fd = ops[at + ring.opFdField] as number;
    const position = positions[slot] as number;
    try {
      switch (code) {
        case ring.diskOpCode.write: {
          const bytes = this.#bufferOf(
            ops[at + ring.opBufferSlotField] as number,
            ops[at + ring.opBufferGenerationField] as number,
          );
          writeAll(fd, bytes, ops[at + ring.opOffsetField] as number, ops[at + ring.opLengthField] as number, position);
          break;
        }
        case ring.diskOpCode.sync:
          this.#timed(slot, () => fs.fdatasyncSync(fd));
          break;
        case ring.diskOpCode.truncate:
          fs.ftruncateSync(fd, position);
          break;
        case ring.diskOpCode.allocate:
          allocate(fd, position);
          break;
        case ring.diskOpCode.rename: {
          const [from, to] = this.#nextPaths();
          renamePath(from as string, to as string);
          break;
        }
        case ring.diskOpCode.unlink:
          unlinkFile(this.#nextPaths()[0] as string);
          break;
        case ring.diskOpCode.syncDir: {
          const path = this.#nextPaths()[0] as string;
          this.#timed(slot, () => syncDirectory(path));
          break;
        }
      }
      return 0;
    } catch (error) {
      return (error as NodeJS.ErrnoException).errno ?? errnoUnknown;
    }
  }

  #timed(slot: number, sync: () => void): void {
    const start = performance.now();
    sync();
    this.#ring.durations[slot] = performance.now() - start;
  }

  /**
   * Returns the next message from the event loop. Never has to wait, since each message is sent before the operation
   * that needs it.
   */
  #nextMessage(): ring.DiskRingMessage {
    for (;;) {
      const received = receiveMessageOnPort(this.#port) as { message: ring.DiskRingMessage } | undefined;
      if (received !== undefined) return received.message;
    }
  }

  #handleMessage(message: Extract<ring.DiskRingMessage, { buffer: unknown }>): void {
    this.#buffers[message.slot] = { bytes: new Uint8Array(message.buffer), generation: message.generation };
  }

  #nextPaths(): readonly string[] {
    for (;;) {
      const message = this.#nextMessage();
      if ('paths' in message) return message.paths;
      // This message announces a buffer for a write that was skipped. Register the buffer, and keep looking for the
      // paths.
      this.#handleMessage(message);
    }
  }

  #bufferOf(slot: number, generation: number): Uint8Array {
    for (;;) {
      const known = this.#buffers[slot];
      if (known?.generation === generation) return known.bytes;
      const message = this.#nextMessage();
      if ('paths' in message) throw new Error('messages come in the order of their operations');
      this.#handleMessage(message);
    }
  }
}

function writeAll(fd: number, bytes: Uint8Array, offset: number, length: number, position: number): void {
  let done = 0;
  while (done < length) done += fs.writeSync(fd, bytes, offset + done, length - done, position + done);
}

function allocate(fd: number, upTo: number): void {
  const zeros = new Uint8Array(allocateStepBytes);
  for (let at = fs.fstatSync(fd).size; at < upTo; at += zeros.length)
    writeAll(fd, zeros, 0, Math.min(zeros.length, upTo - at), at);
}
