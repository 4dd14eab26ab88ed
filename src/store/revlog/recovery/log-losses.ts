/** Works out what the unreadable ranges of a replay may have held, from their remains and from the records around. */
import { crc32c } from '../../../base/crc32c.ts';
import type { BucketName } from '../../backend.ts';
import { bucketNameToNumber } from '../../bucket-numbers.ts';
import { isRowRecordType, recordHeaderBytes, revlogRecordType } from '../format.ts';
import { correctSingleByteError } from '../repair/single-byte-error.ts';

export const authBuckets: readonly BucketName[] = ['auth', 'authRoles', 'authUsers'];

/** The state that a commit record shows. */
interface CommitPosition {
  readonly consistentIndex: number;
  readonly lastMain: number;
}

export class LogLosses {
  /** The newest revision that may have lost a row; 0 if none has. */
  revisionMax = 0;
  /** Whether rows may be lost after the last one that was read. */
  #mayLackRows = false;
  /** Whether a change of users, roles or the authentication switch may be lost: since the last commit, and before it. */
  #mayLackAuth = { uncommitted: false, committed: false };
  /** Whether an image of the small buckets has begun since the last loss. */
  #isImageIntact = false;

  get mayLackAuthChange(): boolean {
    return this.#mayLackAuth.committed || this.#mayLackAuth.uncommitted;
  }

  /** Call this for each range whose records could not be replayed. */
  lost(bytes: Buffer): void {
    const record = restoreRecord(bytes);
    const type = record?.[8];
    const isAuthChange = (name: BucketName): boolean =>
      type === revlogRecordType.change && record?.[recordHeaderBytes] === bucketNameToNumber(name);
    this.#mayLackRows ||= type === undefined || isRowRecordType(type);
    this.#mayLackAuth.uncommitted ||= type === undefined || authBuckets.some(isAuthChange);
    this.#isImageIntact = false;
  }

  row(main: number, sub: number): void {
    if (this.#mayLackRows) this.#rowsLostUpTo(sub === 0 ? main - 1 : main);
  }

  commit(previous: CommitPosition, next: CommitPosition): void {
    if (this.#mayLackRows) this.#rowsLostUpTo(next.lastMain);
    // If each raft entry between two commits made a revision, none of them changed a user.
    const isKeysOnly = next.consistentIndex - previous.consistentIndex === next.lastMain - previous.lastMain;
    const { committed, uncommitted } = this.#mayLackAuth;
    this.#mayLackAuth = { uncommitted: false, committed: committed || (uncommitted && !isKeysOnly) };
  }

  /** A complete image makes all earlier changes irrelevant. */
  image({ first, last }: { readonly first: boolean; readonly last: boolean }): void {
    this.#isImageIntact ||= first;
    if (last && this.#isImageIntact) this.#mayLackAuth = { uncommitted: false, committed: false };
  }

  #rowsLostUpTo(main: number): void {
    this.#mayLackRows = false;
    this.revisionMax = Math.max(this.revisionMax, main);
  }
}

/** Returns the record that `bytes` were, if one wrong byte explains their checksum. */
function restoreRecord(bytes: Buffer): Buffer | undefined {
  if (bytes.length <= recordHeaderBytes) return undefined;
  const record = Buffer.from(bytes);
  record.writeUInt32LE(record.length, 4);
  const difference = crc32c(0, record, 4) ^ record.readUInt32LE(0);
  if ([0, 8, 16, 24].some((shift) => (difference & ~(0xff << shift)) === 0)) return record;
  const corrected = correctSingleByteError(bytes);
  return corrected === bytes ? undefined : corrected;
}
