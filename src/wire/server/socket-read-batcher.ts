/**
 * Batches a socket's incoming data, so that many small messages are processed together: waking up for each one takes
 * more CPU time than processing it.
 *
 * The socket must be created with `onread`. Node then delivers each read immediately, and between two reads the bytes
 * wait in the kernel. With `data` events, a paused socket would keep reading into a buffer of its own.
 */
import type { OnReadOpts, Socket } from 'node:net';
import { pausesSocketsCheaply } from '../../host/platform/runtime.ts';

/**
 * Bounds for the number of bytes that may accumulate in the kernel while the socket is paused. A pause must not fill
 * the TCP receive window, or it would slow down a fast sender. The minimum is smaller than any such window.
 *
 * Windows grow, but their size cannot be queried, so the amount adapts. It is raised after a pause that yields the
 * expected bytes, and otherwise cut to half of what arrived.
 */
const pauseBytesMin = 32 * 1024;
const pauseBytesMax = 192 * 1024;
const pauseGrowth = 1.125;
/** If a pause yields less than this fraction of the expected bytes, the receive window may have been full. */
const enoughShare = 0.8;
/** Once this many bytes are batched, they are processed immediately, and the event loop then gets a turn. */
const gatheredBytesMax = 256 * 1024;
/**
 * If two event loop turns in a row each read a full batch, the sender has a backlog. The socket is then
 * not paused for this long, ms. A gap in a backlog, as while the sender waits for flow control, would otherwise look like
 * a low rate, and cause a long pause.
 */
const backlogMs = 100;
/** Where pauses limit the throughput, a batch of `pauseBytesMin` suspends them for this long, ms. */
const busyMs = 5000;
/** Reads are appended to buffers of this size. */
const bufferBytes = 512 * 1024;
const readBytesMin = 64 * 1024;

export class SocketReadBatcher {
  /** An option for `connect` of `node:net` and `node:tls`. */
  readonly onread: OnReadOpts = {
    buffer: () => this.#freeSpace(),
    callback: (bytes) => {
      this.#used += bytes;
      this.#newBytes += bytes;
      this.#scheduleCheck();
      // Returning false pauses the socket. Over TLS, data that is already decrypted is still delivered.
      return this.#newBytes < gatheredBytesMax;
    },
  };
  readonly #gatherMs: number;
  readonly #pausesCheaply: boolean;
  /** The batch consists of `#full`, followed by this buffer's bytes from `#from` to `#used`. */
  #buffer = Buffer.allocUnsafeSlow(bufferBytes);
  #from = 0;
  #used = 0;
  #full: Buffer[] = [];
  /** The number of bytes read since the batcher last checked whether to process its batch. */
  #newBytes = 0;
  #pauseBytes = pauseBytesMin;
  /** Bytes expected to arrive during the current pause. */
  #expectedBytes = 0;
  #isCheckScheduled = false;
  #checkedAt = performance.now();
  #processedAt = -Infinity;
  #fullTurns = 0;
  #unpausedUntil = -Infinity;
  #socket: Socket | undefined;
  #take: (bytes: Buffer) => void = () => undefined;

  /** @param gatherMs  maximum delay before received bytes are processed */
  constructor(gatherMs: number, pausesCheaply = pausesSocketsCheaply) {
    this.#gatherMs = gatherMs;
    this.#pausesCheaply = pausesCheaply;
  }

  /** Calls `take` with everything that arrives over this socket, or has arrived before. */
  begin(socket: Socket, take: (bytes: Buffer) => void): void {
    this.#socket = socket;
    this.#take = take;
    // Process the pending batch when the socket ends. Over TLS, the end may be reported in the same event loop turn as
    // the last bytes.
    for (const event of ['end', 'error', 'close']) socket.on(event, () => this.#process());
    this.#scheduleCheck();
  }

  /** The part of the buffer into which the next read goes. */
  #freeSpace(): Buffer {
    if (this.#buffer.length - this.#used < readBytesMin) {
      if (this.#used > this.#from) this.#full.push(this.#buffer.subarray(this.#from, this.#used));
      this.#buffer = Buffer.allocUnsafeSlow(bufferBytes);
      this.#from = this.#used = 0;
    }
    return this.#buffer.subarray(this.#used);
  }

  /** Schedules a check for after all reads of this event loop turn. */
  #scheduleCheck(): void {
    if (this.#isCheckScheduled || this.#socket === undefined) return;
    this.#isCheckScheduled = true;
    setImmediate(() => {
      this.#isCheckScheduled = false;
      this.#check(this.#socket as Socket);
    });
  }

  #check(socket: Socket): void {
    const gathered = this.#gatheredBytes;
    if (gathered === 0) return;
    const now = performance.now();
    const waitedMs = now - this.#processedAt;
    this.#fullTurns = this.#newBytes >= gatheredBytesMax ? this.#fullTurns + 1 : 0;
    if (!this.#pausesCheaply && gathered >= pauseBytesMin) this.#unpausedUntil = now + busyMs;
    else if (this.#fullTurns >= 2) this.#unpausedUntil = now + backlogMs;
    const hasBacklog = now < this.#unpausedUntil;
    // Timers may fire up to a millisecond early.
    const isDue = hasBacklog || waitedMs + 1 >= this.#gatherMs || gathered >= gatheredBytesMax;
    const untilDueMs = isDue ? this.#gatherMs : this.#gatherMs - waitedMs;
    if (this.#newBytes < this.#expectedBytes * enoughShare)
      this.#pauseBytes = Math.max(pauseBytesMin, this.#newBytes / 2);
    else if (this.#expectedBytes > 0) this.#pauseBytes = Math.min(pauseBytesMax, this.#pauseBytes * pauseGrowth);
    const bytesPerMs = this.#newBytes / Math.max(1, now - this.#checkedAt);
    const pauseMs = hasBacklog ? 0 : Math.min(untilDueMs, this.#pauseBytes / Math.max(1, bytesPerMs));
    this.#expectedBytes = pauseMs < 1 ? 0 : pauseMs * bytesPerMs;
    this.#checkedAt = now;
    this.#newBytes = 0;
    if (pauseMs < 1) {
      socket.resume();
      if (!isDue) this.#scheduleCheck();
    } else {
      socket.pause();
      setTimeout(() => {
        socket.resume();
        this.#scheduleCheck();
      }, pauseMs);
    }
    if (isDue) this.#process();
  }

  get #gatheredBytes(): number {
    return this.#full.reduce((sum, { length }) => sum + length, this.#used - this.#from);
  }

  #process(): void {
    if (this.#gatheredBytes === 0) return;
    const last = this.#buffer.subarray(this.#from, this.#used);
    const bytes = this.#full.length === 0 ? last : Buffer.concat([...this.#full, last]);
    this.#full = [];
    this.#from = this.#used;
    this.#processedAt = performance.now();
    this.#take(bytes);
  }
}
