/** Reads a transfer of store files (format: `store-transfer-format.ts`) and passes them to the inbox. */
import { MessageCodec } from '../../../api/gen/raftpb.ts';
import { DiskError, pageCacheBypassBytesMin } from '../../../base/disk.ts';
import { type Message, MessageType } from '../../../raft/types.ts';
import { parseSegmentName } from '../../../store/revlog/format.ts';
import { isIndexFileName } from '../../../store/revlog/checkpoint/index-files.ts';
import { SegmentRecordVerifier } from '../../../store/revlog/recovery/record-verifier.ts';
import type { HttpRequest } from '../../../wire/http/http.ts';
import { HttpBodySplitter } from './body-splitter.ts';
import { createFileChecksum } from './file-checksum.ts';
import type { IncomingStoreFile } from './incoming-file.ts';
import { storeTransferJsonBytesMax, parseStoreTransferHeader, parseStoreFileHeader } from './store-transfer-format.ts';
import type { StoreTransferConnection, StoreTransferInbox } from './store-inbox.ts';

/** Maximum size of the raft message that precedes the files, in bytes. It contains only the membership. */
const messageBytesMax = 64 * 1024 * 1024;
/**
 * Maximum number of received bytes waiting to be written and synced. Above this, the sender has to wait. Large enough
 * that the disk does not wait for the network between two syncs.
 */
const unsyncedBytesMax = 24 * 1024 * 1024;

/**
 * `busy`: another transfer is running, or the index of the last one is being built. `room`: no space is left on the
 * disk. In both cases the leader retries later.
 */
export type StoreTransferRejection = {
  readonly kind: 'decode' | 'type' | 'busy' | 'room' | 'save' | 'aborted';
  readonly text: string;
};

export interface StoreTransferCallbacks {
  /** Called when the raft message has arrived and the files are about to follow. */
  readonly begins: (m: Message) => void;
  /** Called when all files have arrived. Their index is built next, which may take minutes. */
  readonly arrived: (bytes: number) => void;
  /** Called once: with the reason for a rejection, or with the raft message once the store can be used. */
  readonly done: (refusal: StoreTransferRejection | undefined, message: Message | undefined, bytes: number) => void;
}

export function receiveStoreFiles(
  request: HttpRequest,
  inbox: StoreTransferInbox,
  events: StoreTransferCallbacks,
): void {
  new StoreReceiver(request, inbox, events).begin();
}

class StoreReceiver {
  readonly #request: HttpRequest;
  readonly #inbox: StoreTransferInbox;
  readonly #events: StoreTransferCallbacks;
  readonly #parts = new HttpBodySplitter();
  /** Names of the files that make up the incoming store. */
  readonly #names = new Set<string>();
  #delivery: StoreTransferConnection | undefined;
  #message: Message | undefined;
  #file: IncomingStoreFile | undefined;
  #bytes = 0;
  #isLarge = false;
  #hasIndex = false;
  #unsyncedBytes = 0;
  /** Number of files that have fully arrived, but are not yet synced and renamed. */
  #unfinishedFiles = 0;
  /** Whether the whole request body has arrived. */
  #isComplete = false;
  #isDone = false;

  constructor(request: HttpRequest, inbox: StoreTransferInbox, events: StoreTransferCallbacks) {
    this.#request = request;
    this.#inbox = inbox;
    this.#events = events;
  }

  begin(): void {
    const request = this.#request;
    request.onData = (chunk) => {
      this.#bytes += chunk.length;
      this.#inbox.moved();
      this.#catchDiskError(() => this.#parts.push(chunk));
    };
    request.onAbort = () => {
      // Once all files have arrived, a broken connection is harmless: the leader learns the outcome from raft.
      if (!this.#isComplete) this.#fail('aborted', 'the connection broke');
    };
    request.onEnd = () => {
      if (!this.#isComplete) this.#fail('decode', 'unexpected EOF');
    };
    this.#parts.whole(8, (length) => {
      const bytes = length.readBigUInt64BE(0);
      if (bytes > messageBytesMax) this.#fail('decode', 'the message is too long');
      else this.#parts.whole(Number(bytes), (encoded) => this.#takeMessage(encoded));
    });
  }

  #takeMessage(encoded: Buffer): void {
    let message: Message;
    try {
      message = MessageCodec.decode(encoded);
    } catch (error) {
      return this.#fail('decode', (error as Error).message);
    }
    if (message.type !== MessageType.MsgSnap || (message.snapshot?.metadata?.index ?? 0) === 0)
      return this.#fail('type', 'no snapshot');
    const delivery = { term: message.term, cancel: (reason: string) => this.#fail('aborted', reason) };
    if (!this.#inbox.begin(delivery)) return this.#fail('busy', 'another store is being received');
    this.#delivery = delivery;
    this.#message = message;
    this.#events.begins(message);
    this.#json((text) => {
      const announcement = text === undefined ? undefined : parseStoreTransferHeader(text);
      if (announcement === undefined) return this.#fail('decode', 'no announcement');
      const refusal = this.#inbox.prepare(announcement);
      if (refusal !== undefined) return this.#fail(refusal.kind, refusal.text);
      this.#isLarge = announcement.bytes >= pageCacheBypassBytesMin;
      for (const name of announcement.kept) this.#names.add(name);
      this.#nextFile();
    });
  }

  #nextFile(): void {
    this.#json((text) => {
      if (text === undefined) return this.#end();
      const head = parseStoreFileHeader(text);
      const isSegment = head !== undefined && parseSegmentName(head.name) !== undefined;
      if (head === undefined || !(isSegment || isIndexFileName(head.name)) || this.#names.has(head.name))
        return this.#fail('decode', 'not a store file');
      const { name, bytes } = head;
      this.#names.add(name);
      // Verify a segment's records as they arrive. If the leader also sends its key index, no later step reads all rows
      // before the store is used.
      const records = isSegment ? new SegmentRecordVerifier() : undefined;
      const checksum = createFileChecksum(name);
      // Bypass the page cache for segments only if the leader has sent its key index, which always comes first.
      // Otherwise all segments are read again right away to build the index.
      this.#hasIndex ||= !isSegment;
      const file = (this.#file = this.#inbox.create(isSegment && this.#isLarge && this.#hasIndex, (error, synced) => {
        this.#unsyncedBytes -= synced;
        this.#resume(error);
      }));
      this.#parts.stream(
        bytes,
        (chunk) => {
          records?.push(chunk);
          checksum.push(chunk);
          this.#unsyncedBytes += chunk.length;
          file.write(chunk);
          this.#applyBackpressure();
        },
        () =>
          this.#parts.whole(4, (sent) => {
            if (sent.readUInt32BE(0) === checksum.value) this.#endFile(file, name, checksum.value, records);
            else this.#fail('decode', `${name} arrived with a checksum mismatch`);
          }),
      );
    });
  }

  #endFile(file: IncomingStoreFile, name: string, crc: number, records: SegmentRecordVerifier | undefined): void {
    if (records?.isWhole === false)
      return this.#fail(
        'save',
        `${name}: record with a wrong checksum at ${records.offset}, caused by the sender's disk or the network`,
      );
    this.#file = undefined;
    this.#unfinishedFiles++;
    this.#inbox.finish(file, name, crc, () => {
      this.#unfinishedFiles--;
      this.#resume(undefined);
    });
    this.#nextFile();
  }

  #end(): void {
    this.#isComplete = true;
    this.#resume(undefined);
  }

  /**
   * Called after disk progress, and at the end of the request body. Completes the transfer if all files are on disk;
   * otherwise pauses or resumes reading, depending on the write backlog.
   */
  #resume(error: DiskError | undefined): void {
    if (this.#isDone) return;
    if (error !== undefined) return this.#failOnDisk(error);
    if (this.#isComplete && this.#unfinishedFiles === 0) this.#complete();
    else this.#applyBackpressure();
  }

  #complete(): void {
    const message = this.#message;
    this.#isDone = true;
    this.#events.arrived(this.#bytes);
    this.#inbox.complete(message?.snapshot?.metadata?.index ?? 0, this.#names).then(
      () => this.#events.done(undefined, message, this.#bytes),
      (error: Error) => this.#events.done({ kind: 'save', text: error.message }, undefined, this.#bytes),
    );
  }

  #applyBackpressure(): void {
    if (this.#isDone) return;
    if (this.#unsyncedBytes > unsyncedBytesMax) this.#request.pause();
    else this.#request.resume();
  }

  /** Reads a length-prefixed string; undefined if the length is 0. */
  #json(take: (text: string | undefined) => void): void {
    this.#parts.whole(4, (length) => {
      const bytes = length.readUInt32BE(0);
      if (bytes === 0) take(undefined);
      else if (bytes > storeTransferJsonBytesMax) this.#fail('decode', 'a string in the transfer is too long');
      else this.#parts.whole(bytes, (text) => take(text.toString('utf8')));
    });
  }

  #catchDiskError(work: () => void): void {
    try {
      work();
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      this.#failOnDisk(error);
    }
  }

  /**
   * Rejects the transfer after a disk error. A full disk gets its own rejection kind (`room`), so that the leader
   * retries later. After a general write failure (`save`), the leader would immediately send a bbolt file, which is
   * larger and would fill the disk again.
   */
  #failOnDisk({ code, message }: DiskError): void {
    this.#fail(code === 'ENOSPC' || code === 'EDQUOT' ? 'room' : 'save', message);
  }

  #fail(kind: StoreTransferRejection['kind'], text: string): void {
    if (this.#isDone) return;
    this.#isDone = true;
    this.#parts.stop();
    this.#file?.drop();
    if (this.#delivery !== undefined) this.#inbox.ended(this.#delivery);
    // Read and discard the rest of the body, so that the sender receives the response.
    this.#request.resume();
    this.#events.done({ kind, text }, undefined, this.#bytes);
  }
}
