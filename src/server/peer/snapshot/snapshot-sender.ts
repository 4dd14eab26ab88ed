/**
 * Sends a raft snapshot with its database: one message, then the store as a bbolt file, which is
 * created while it is sent.
 */
import { MessageCodec } from '../../../api/gen/raftpb.ts';
import type { Message } from '../../../raft/types.ts';
import type { BoltSnapshot } from '../../../store/bbolt/bolt-snapshot.ts';
import {
  type PeerUpload,
  uploadToPeer,
  type UploadBodyWriter,
  type UploadCallback,
  type PeerUploadOptions,
} from './upload.ts';

export interface SnapshotSendOptions extends Pick<PeerUploadOptions, 'own' | 'client' | 'clock' | 'rate'> {
  readonly message: Message;
  readonly snapshot: BoltSnapshot;
}

/** Sends and closes `snapshot`. Calls `done` once, without an error if the peer has received everything. */
export function sendSnapshot({ message, snapshot, ...common }: SnapshotSendOptions, done: UploadCallback): PeerUpload {
  const body = async (to: UploadBodyWriter): Promise<void> => {
    // The first pass over the rows only computes the size. Do it before sending: with many millions of rows, it takes
    // longer than the idle timeout of the connection.
    await snapshot.totalBytes();
    await to.write(lengthPrefixedRaftMessage(message));
    for (;;) {
      const chunk = to.isOver ? undefined : await snapshot.next();
      if (to.isOver || chunk === undefined) return;
      // Reuse the buffer once the kernel has copied it or the connection is closed.
      await to.write(chunk, () => snapshot.giveBack(chunk));
    }
  };
  return uploadToPeer({ ...common, path: '/raft/snapshot', body, close: () => snapshot.close() }, done);
}

/** The message with its length in front, a big-endian u64. */
export function lengthPrefixedRaftMessage(message: Message): Buffer {
  const encoded = MessageCodec.encode(message);
  const head = Buffer.alloc(8);
  head.writeBigUInt64BE(BigInt(encoded.length));
  return Buffer.concat([head, encoded]);
}
