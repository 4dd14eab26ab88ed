/**
 * Receives a raft snapshot with its database (POST /raft/snapshot): a message, then a bbolt file,
 * which is written to disk as it arrives. Once the file is complete and synced, it gets its name
 * `<index>.snap.db`, and raft gets the message (rule D-8).
 */
import { MessageCodec } from '../../../api/gen/raftpb.ts';
import type { Disk, DiskError, DiskFile, DiskThread } from '../../../base/disk.ts';
import { type Message, MessageType } from '../../../raft/types.ts';
import type { HttpRequest } from '../../../wire/http/http.ts';

/** Maximum size of the raft message that precedes the database, in bytes. It contains only the membership. */
const envelopeBytesMax = 64 * 1024 * 1024;
/** Maximum number of received bytes waiting to be written to disk. Above this, the sender has to wait. */
const unwrittenBytesMax = 4 * 1024 * 1024;

export type SnapshotReceiveError =
  | { readonly kind: 'decode'; readonly text: string }
  | { readonly kind: 'type' }
  | { readonly kind: 'save'; readonly text: string }
  | { readonly kind: 'aborted' };

export interface SnapshotReceiveOptions {
  readonly disk: Disk;
  readonly thread: DiskThread;
  readonly dir: string;
  /**
   * Name of the temporary file in `dir`. It begins with `tmp`, so that the next start deletes
   * leftovers.
   */
  readonly temporary: string;
  readonly databasePath: (index: number) => string;
  /** Called when the message has arrived and the database follows. */
  readonly begins: (m: Message) => void;
  /** Called when the database is synced, with the duration of the sync. */
  readonly saved?: ((syncMs: number) => void) | undefined;
}

/** Receives a snapshot. Calls `done` once: with an error, or with the raft message once the database is synced. */
export function receiveSnapshot(
  request: HttpRequest,
  options: SnapshotReceiveOptions,
  done: (error: SnapshotReceiveError | undefined, message: Message | undefined, bytes: number) => void,
): void {
  const { disk, thread, dir, databasePath } = options;
  const path = `${dir}/${options.temporary}`;
  let head: Uint8Array[] = [];
  let headBytes = 0;
  let wanted: number | undefined;
  let message: Message | undefined;
  let file: DiskFile | undefined;
  let position = 0;
  let unwritten = 0;
  let over = false;
  const fail = (error: SnapshotReceiveError): void => {
    if (over) return;
    over = true;
    head = [];
    const opened = file;
    if (opened !== undefined) {
      // Close the file after the queued writes, but before the unlink, which then frees its blocks off the event loop.
      thread.submit([], () => opened.close());
      thread.submit([{ kind: 'unlink', path }], () => undefined);
    }
    request.resume();
    done(error, undefined, position);
  };
  const save = (error: DiskError | undefined): boolean => {
    if (error !== undefined) fail({ kind: 'save', text: error.message });
    return error === undefined;
  };
  const write = (chunk: Uint8Array): void => {
    if (chunk.length === 0) return;
    unwritten += chunk.length;
    if (unwritten > unwrittenBytesMax) request.pause();
    thread.submit([{ kind: 'write', file: file as DiskFile, bytes: chunk, position }], (error) => {
      unwritten -= chunk.length;
      if (!over && save(error) && unwritten <= unwrittenBytesMax) request.resume();
    });
    position += chunk.length;
  };
  const takeHead = (chunk: Uint8Array): void => {
    head.push(chunk);
    headBytes += chunk.length;
    if (headBytes < (wanted ?? 8)) return;
    const all = head.length === 1 ? (head[0] as Uint8Array) : Buffer.concat(head);
    if (wanted === undefined) {
      const length = Number(Buffer.from(all.buffer, all.byteOffset, 8).readBigUInt64BE(0));
      if (length > envelopeBytesMax) return fail({ kind: 'decode', text: 'error limit exceeded' });
      wanted = 8 + length;
      if (headBytes < wanted) return;
    }
    head = [];
    try {
      // Decode a copy, so that the message does not keep the much larger network chunk in memory.
      message = MessageCodec.decode(Buffer.from(all.subarray(8, wanted)));
    } catch (error) {
      return fail({ kind: 'decode', text: (error as Error).message });
    }
    if (message.type !== MessageType.MsgSnap || (message.snapshot?.metadata?.index ?? 0) === 0)
      return fail({ kind: 'type' });
    options.begins(message);
    try {
      file = disk.open(path, { write: true, create: true, truncate: true });
    } catch (error) {
      return fail({ kind: 'save', text: (error as Error).message });
    }
    write(all.subarray(wanted));
  };
  request.onData = (chunk) => {
    if (over) return;
    if (message === undefined) takeHead(chunk);
    else write(chunk);
  };
  request.onAbort = () => fail({ kind: 'aborted' });
  request.onEnd = () => {
    if (over) return;
    const opened = file;
    const m = message;
    if (opened === undefined || m === undefined) return fail({ kind: 'decode', text: 'unexpected EOF' });
    const to = databasePath(m.snapshot?.metadata?.index ?? 0);
    thread.submit(
      [
        { kind: 'sync', file: opened },
        { kind: 'rename', from: path, to },
        { kind: 'syncDir', path: dir },
      ],
      (error, syncMs) => {
        if (over || !save(error)) return;
        over = true;
        opened.close();
        options.saved?.(syncMs);
        done(undefined, m, position);
      },
    );
  };
}
