/**
 * Sends the store to a tsetcd member as raw files, read on a disk thread. Omits the files that the member already has
 * from an interrupted transfer, and an index whose format it cannot read.
 */
import { type DiskFile, type DiskThread, pageCacheBypassBytesMin } from '../../../base/disk.ts';
import type { Message } from '../../../raft/types.ts';
import type { StoreFile, StoreFiles } from '../../../store/backend.ts';
import { createFileChecksum } from './file-checksum.ts';
import { lengthPrefixedRaftMessage } from './snapshot-sender.ts';
import {
  lengthPrefixedJson,
  type PeerStoreInventory,
  storeTransferUrlPath,
  storeAcceptedLine,
  uint32Buffer,
} from './store-transfer-format.ts';
import {
  type PeerUpload,
  uploadToPeer,
  type UploadResponse,
  type UploadBodyWriter,
  type UploadCallback,
  type PeerUploadOptions,
} from './upload.ts';

/**
 * Bytes read and sent at a time: about 0.5 ms on the event loop. With smaller chunks, a busy machine spends more time
 * waking threads than sending.
 */
const chunkBytes = 1024 * 1024;

export interface StoreSendOptions extends Pick<PeerUploadOptions, 'own' | 'client' | 'clock' | 'rate'> {
  readonly message: Message;
  readonly files: StoreFiles;
  /** The files that the member already has. */
  readonly held: PeerStoreInventory;
  readonly thread: DiskThread;
}

/**
 * Sends the store's files and releases them. Calls `done` once, without an error if the peer responded. Status 204
 * means that the peer can use the store.
 */
export function sendStoreFiles(
  { message, files, held, thread, ...common }: StoreSendOptions,
  done: UploadCallback,
): PeerUpload {
  const body = (to: UploadBodyWriter): Promise<void> => writeStoreTransferBody(to, { message, files, held, thread });
  return uploadToPeer(
    {
      ...common,
      path: storeTransferUrlPath,
      body,
      close: () => files.release(),
      answersSlowly: true,
    },
    (error, bytes, answer) => done(error, bytes, answer === undefined ? undefined : parseTransferOutcome(answer)),
  );
}

/**
 * Extracts the outcome of a transfer from the receiver's response. The receiver sends status 200 before it knows the
 * outcome, then keepalive lines while it builds the index, and the outcome as the last line. Success is mapped to
 * status 204, and failure to 500.
 */
function parseTransferOutcome({ status, text }: UploadResponse): UploadResponse {
  if (status !== 200) return { status, text };
  const last = text.trim().split('\n').at(-1) ?? '';
  return last === storeAcceptedLine ? { status: 204, text: '' } : { status: 500, text: last };
}

/** @throws DiskError, StoreClosedError */
export async function writeStoreTransferBody(
  to: UploadBodyWriter,
  { message, files, held, thread }: Pick<StoreSendOptions, 'message' | 'files' | 'held' | 'thread'>,
): Promise<void> {
  const wanted = files.files.filter(({ indexLayout = 0 }) => indexLayout <= held.index);
  const kept = wanted.filter((f) => isSame(f.sum, held.files[f.name]));
  const sent = wanted.filter((f) => !kept.includes(f));
  // Release the index files that the receiver cannot read. While an index file is held, its old pages cannot be reused,
  // so it would grow until the end of the transfer.
  for (const file of files.files) if (!wanted.includes(file)) file.release?.();
  await to.write(lengthPrefixedRaftMessage(message));
  const bytes = sent.reduce((sum, f) => sum + f.bytesAbout, 0);
  await to.write(lengthPrefixedJson({ bytes, kept: kept.map((f) => f.name) }));
  const reader = new ChunkReader(thread);
  for (const file of sent) {
    if (to.isOver) return;
    await writeFile(to, file, reader, bytes >= pageCacheBypassBytesMin && file.indexLayout === undefined);
    file.release?.();
  }
  await to.write(uint32Buffer(0));
}

async function writeFile(to: UploadBodyWriter, from: StoreFile, reader: ChunkReader, uncached: boolean): Promise<void> {
  const opened = from.open();
  if (opened instanceof Uint8Array) return writeContent(to, from.name, opened);
  const { file, bytes } = opened;
  try {
    await to.write(lengthPrefixedJson({ name: from.name, bytes }));
    const checksum = createFileChecksum(from.name);
    let next = reader.read(file, 0, bytes, uncached);
    for (let at = 0; at < bytes;) {
      const chunk = await next;
      if (to.isOver) return;
      at += chunk.length;
      // Read ahead while this chunk is sent.
      if (at < bytes) next = reader.read(file, at, bytes, uncached);
      checksum.push(chunk);
      await to.write(chunk, () => reader.giveBack(chunk));
    }
    await to.write(uint32Buffer(checksum.value));
    from.sum = { bytes, crc: checksum.value };
  } finally {
    file.close();
  }
}

async function writeContent(to: UploadBodyWriter, name: string, content: Uint8Array): Promise<void> {
  await to.write(lengthPrefixedJson({ name, bytes: content.length }));
  const checksum = createFileChecksum(name);
  for (let at = 0; at < content.length && !to.isOver; at += chunkBytes) {
    const chunk = content.subarray(at, at + chunkBytes);
    checksum.push(chunk);
    await to.write(chunk);
  }
  await to.write(uint32Buffer(checksum.value));
}

function isSame(a: StoreFile['sum'], b: StoreFile['sum']): boolean {
  return a !== undefined && a.bytes === b?.bytes && a.crc === b.crc;
}

/** Reads chunks on a disk thread, into reusable buffers. */
class ChunkReader {
  readonly #thread: DiskThread;
  readonly #free: Buffer[] = [];

  constructor(thread: DiskThread) {
    this.#thread = thread;
  }

  /** Reads the chunk at `position`. The last chunk of the file's `bytes` may be shorter. */
  read(file: DiskFile, position: number, bytes: number, uncached: boolean): Promise<Buffer> {
    const length = Math.min(chunkBytes, bytes - position);
    const into = (this.#free.pop() ?? Buffer.allocUnsafeSlow(chunkBytes)).subarray(0, length);
    const read = new Promise<Buffer>((resolve, reject) => {
      this.#thread.submit([{ kind: 'read', file, into, position, uncached }], (error) => {
        if (error === undefined) resolve(into);
        else reject(error);
      });
    });
    // Avoid an unhandled rejection: nothing awaits this read if the transfer has ended meanwhile.
    read.catch(() => undefined);
    return read;
  }

  giveBack(chunk: Buffer): void {
    this.#free.push(Buffer.from(chunk.buffer));
  }
}
