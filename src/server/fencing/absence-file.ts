/**
 * Writes the file of the `AbsenceLog`. It stays open, and is overwritten in place on another thread, which works on a
 * full disk, and does not block the member if the file system hangs.
 */
import { utf8Bytes } from '../../base/bytes.ts';
import { type Disk, type DiskFile, type DiskThread, periodicThreadName } from '../../base/disk.ts';
import { tryUnlink } from '../../store/files.ts';
import type { MemberTimes } from './evidence.ts';

/** The file is padded to this size, in bytes. */
const reservedBytes = 1024;

export class AbsenceFile {
  readonly #disk: Disk;
  readonly #path: string;
  readonly #format: (times: MemberTimes) => string;
  readonly #onError: (error: unknown) => void;
  #open: { readonly file: DiskFile; readonly thread: DiskThread } | undefined;
  #bytes = reservedBytes;
  /** The text that waits for the write in progress. */
  #next: string | undefined;

  constructor(disk: Disk, path: string, format: (times: MemberTimes) => string, onError: (error: unknown) => void) {
    this.#disk = disk;
    this.#path = path;
    this.#format = format;
    this.#onError = onError;
  }

  /** Writes on the calling thread: for the start and the shutdown. */
  writeNow(times: MemberTimes): void {
    this.#attempt(({ file }) => file.write(this.#pad(this.#format(times)), 0));
  }

  writeInBackground(times: MemberTimes): void {
    this.#next = this.#format(times);
    this.#submit();
  }

  close(): void {
    this.#open?.thread.close();
    this.#open?.file.close();
    this.#open = this.#next = undefined;
  }

  #submit(): void {
    const text = this.#next;
    if (text === undefined || (this.#open?.thread.pending ?? 0) > 0) return;
    this.#next = undefined;
    this.#attempt((open) =>
      open.thread.submit([{ kind: 'write', file: open.file, bytes: this.#pad(text), position: 0 }], (error) => {
        if (this.#open !== open) return;
        if (error === undefined) this.#submit();
        else this.#fail(error);
      }),
    );
  }

  #pad(text: string): Uint8Array {
    this.#bytes = Math.max(this.#bytes, text.length);
    return utf8Bytes(text.padEnd(this.#bytes, '\n'));
  }

  #attempt(write: (open: { readonly file: DiskFile; readonly thread: DiskThread }) => void): void {
    try {
      write(this.#open ?? this.#openFile());
    } catch (error) {
      this.#fail(error);
    }
  }

  #openFile(): { readonly file: DiskFile; readonly thread: DiskThread } {
    const file = this.#disk.open(this.#path, { write: true, create: true });
    const open = (this.#open = { file, thread: this.#disk.thread(periodicThreadName) });
    this.#bytes = Math.max(this.#bytes, file.size());
    return open;
  }

  /** Deletes the file, since its stale times would wrongly imply that the cluster has had no leader since. */
  #fail(error: unknown): void {
    this.close();
    tryUnlink(this.#disk, this.#path);
    this.#onError(error);
  }
}
