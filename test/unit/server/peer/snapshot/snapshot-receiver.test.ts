// Tests receiving a database snapshot. The file gets its final name only when complete and durable, and an interrupted
// transfer leaves nothing behind.
import { describe, expect, it } from 'vitest';
import { MessageCodec } from '../../../../../src/api/gen/raftpb.ts';
import { type Message, MessageType } from '../../../../../src/raft/types.ts';
import {
  type SnapshotReceiveError,
  receiveSnapshot,
} from '../../../../../src/server/peer/snapshot/snapshot-receiver.ts';
import type { HttpRequest } from '../../../../../src/wire/http/http.ts';
import { FaultyDisk } from '../../../../support/faulty-disk.ts';
import { FakeClock } from '../../../../support/fake-clock.ts';

const snapshot = (index: number, data = Buffer.alloc(500, 'm')): Message => ({
  ...MessageCodec.create(),
  type: MessageType.MsgSnap,
  snapshot: { data, metadata: { index, term: 2, confState: undefined } },
});

/** Encodes the length-prefixed raft message that precedes the database. */
function framed(message: Message): Buffer {
  const body = MessageCodec.encode(message);
  const length = Buffer.alloc(8);
  length.writeBigUInt64BE(BigInt(body.length));
  return Buffer.concat([length, body]);
}

interface Outcome {
  readonly error: SnapshotReceiveError | undefined;
  readonly index: number | undefined;
  readonly bytes: number;
}

/** One snapshot transfer, with a record of its callbacks. */
class Transfer {
  readonly clock = new FakeClock();
  readonly disk = new FaultyDisk(this.clock);
  readonly outcomes: Outcome[] = [];
  readonly begun: (number | undefined)[] = [];
  saved = 0;
  paused = false;
  /** The number of open files. */
  open = 0;
  readonly request = {
    pause: () => (this.paused = true),
    resume: () => (this.paused = false),
  } as unknown as HttpRequest;

  constructor() {
    this.disk.mkdir('snap', 0o700);
    const opening = this.disk.open.bind(this.disk);
    this.disk.open = (path, how) => {
      const file = opening(path, how);
      this.open++;
      return { ...file, close: () => (this.open--, file.close()) };
    };
    const options = {
      disk: this.disk,
      thread: this.disk.thread(),
      dir: 'snap',
      temporary: 'tmp-1',
      databasePath: (index: number) => `snap/${index}.snap.db`,
      begins: (m: Message) => this.begun.push(m.snapshot?.metadata?.index),
      saved: () => this.saved++,
    };
    receiveSnapshot(this.request, options, (error, message, bytes) =>
      this.outcomes.push({ error, index: message?.snapshot?.metadata?.index, bytes }),
    );
  }

  send(bytes: Uint8Array, pieceBytes = bytes.length): this {
    for (let at = 0; at < bytes.length; at += pieceBytes) this.request.onData?.(bytes.subarray(at, at + pieceBytes));
    return this;
  }

  /** Completes all pending disk operations. */
  settle(): this {
    while (this.clock.step());
    return this;
  }

  content(path: string): Buffer {
    const file = this.disk.open(path, { write: false });
    const bytes = Buffer.alloc(file.size());
    file.read(bytes, 0);
    return bytes;
  }
}

describe('receiveSnapshot', () => {
  const database = Buffer.from(Array.from({ length: 5000 }, (_, i) => i & 255));

  it.each([1, 7, 8, 9, 512, 1 << 20])(
    'saves the complete database when it arrives in chunks of %i bytes',
    (pieceBytes) => {
      const t = new Transfer().send(Buffer.concat([framed(snapshot(42)), database]), pieceBytes).settle();
      expect([t.begun, t.outcomes, t.disk.list('snap')]).toEqual([[42], [], ['tmp-1']]);
      t.request.onEnd?.();
      expect(t.outcomes).toEqual([]);
      t.settle();
      expect(t.outcomes).toEqual([{ error: undefined, index: 42, bytes: database.length }]);
      expect([t.saved, t.open, t.disk.list('snap')]).toEqual([1, 0, ['42.snap.db']]);
      expect(t.content('snap/42.snap.db').equals(database)).toBe(true);
      // A disconnect after the request has completed has no effect.
      t.request.onAbort?.();
      expect([t.outcomes.length, t.disk.list('snap')]).toEqual([1, ['42.snap.db']]);
    },
  );

  it('truncates a leftover temporary file', () => {
    const t = new Transfer();
    const file = t.disk.open('snap/tmp-1', { write: true, create: true });
    file.write(Buffer.alloc(10_000, 'x'), 0);
    t.send(framed(snapshot(42)))
      .send(database)
      .request.onEnd?.();
    t.settle();
    expect(t.content('snap/42.snap.db').equals(database)).toBe(true);
  });

  it('pauses the request while more than 4 MiB wait for the disk', () => {
    const t = new Transfer().send(framed(snapshot(42)));
    expect(t.begun).toEqual([42]);
    const mebibyte = Buffer.alloc(1 << 20);
    for (let i = 0; i < 4; i++) t.send(mebibyte);
    expect(t.paused).toBe(false);
    t.send(mebibyte.subarray(0, 1));
    expect(t.paused).toBe(true);
    t.settle();
    expect(t.paused).toBe(false);
  });

  it.each<[string, (t: Transfer) => unknown, Partial<SnapshotReceiveError> & { text?: string }]>([
    ['transfer is aborted', (t) => t.request.onAbort?.(), { kind: 'aborted' }],
    [
      'does not fit on the disk',
      (t) => ((t.disk.fault = (op) => (op === 'write' ? 'ENOSPC' : undefined)), t.send(database)),
      { kind: 'save' },
    ],
    [
      'cannot be synced',
      (t) => ((t.disk.fault = (op) => (op === 'sync' ? 'EIO' : undefined)), t.request.onEnd?.()),
      { kind: 'save' },
    ],
    [
      'cannot be renamed',
      (t) => ((t.disk.fault = (op) => (op === 'rename' ? 'EIO' : undefined)), t.request.onEnd?.()),
      { kind: 'save' },
    ],
  ])('reports one error and leaves no file when the database %s', (_, strike, error) => {
    const t = new Transfer()
      .send(framed(snapshot(42)))
      .send(database)
      .settle();
    t.paused = true;
    strike(t);
    t.settle();
    expect(t.outcomes).toMatchObject([{ error, index: undefined }]);
    expect([t.disk.list('snap'), t.open, t.saved]).toEqual([[], 0, 0]);
    // The rest of the body is read and discarded, so that the sender receives the response.
    expect(t.paused).toBe(false);
    t.send(database).request.onEnd?.();
    t.request.onAbort?.();
    t.settle();
    expect([t.outcomes.length, t.paused, t.disk.list('snap')]).toEqual([1, false, []]);
  });

  it('reports an error when the directory cannot be synced after the rename', () => {
    const t = new Transfer().send(framed(snapshot(42))).send(database);
    t.disk.fault = (op) => (op === 'syncDir' ? 'EIO' : undefined);
    t.request.onEnd?.();
    t.settle();
    expect(t.outcomes).toMatchObject([{ error: { kind: 'save' }, index: undefined }]);
    expect([t.open, t.saved]).toEqual([0, 0]);
  });
});

describe('receiveSnapshot errors', () => {
  const sized = (bytes: number): Buffer => {
    const head = Buffer.alloc(8);
    head.writeBigUInt64BE(BigInt(bytes));
    return head;
  };
  const limit = 64 * 1024 * 1024;

  it.each<[string, Buffer, SnapshotReceiveError]>([
    ['an oversized message', sized(limit + 1), { kind: 'decode', text: 'error limit exceeded' }],
    [
      'a malformed message',
      Buffer.concat([sized(2), Buffer.from([0xff, 0xff])]),
      { kind: 'decode', text: 'unexpected EOF' },
    ],
    ['a message of another type', framed({ ...snapshot(42), type: MessageType.MsgApp }), { kind: 'type' }],
    ['a message without its snapshot', framed({ ...snapshot(42), snapshot: undefined }), { kind: 'type' }],
    ['an empty snapshot', framed(snapshot(0)), { kind: 'type' }],
  ])('rejects %s before creating a file', (_, bytes, error) => {
    const t = new Transfer().send(bytes).settle();
    expect(t.outcomes).toEqual([{ error, index: undefined, bytes: 0 }]);
    expect([t.begun, t.disk.list('snap')]).toEqual([[], []]);
  });

  it('reports unexpected EOF when the request ends inside the raft message', () => {
    const t = new Transfer().send(sized(limit)).send(Buffer.alloc(10));
    expect(t.outcomes).toEqual([]);
    t.request.onEnd?.();
    expect(t.outcomes).toEqual([{ error: { kind: 'decode', text: 'unexpected EOF' }, index: undefined, bytes: 0 }]);
  });

  it('reports a save error when the file cannot be created', () => {
    const t = new Transfer();
    t.disk.fault = (op) => (op === 'open' ? 'EMFILE' : undefined);
    t.send(framed(snapshot(42))).settle();
    expect(t.outcomes).toMatchObject([{ error: { kind: 'save' }, bytes: 0 }]);
  });
});
