/**
 * Compares the newest write of a peer that missed this member's first start with this member's data.
 *
 * In an intact cluster, all writes of such a peer are older than that start, so this member has them.
 * If it lacks one, the peer belongs to a cluster that was founded again.
 */
import { ProtoDecodeError } from '../../api/proto-io.ts';
import { equalBytes } from '../../base/bytes.ts';
import { StoreCorruptError, type Revision } from '../../store/backend.ts';
import { decodeRevisionTimes } from '../../store/times/times-file.ts';
import { RevisionTimesTable } from '../../store/times/times-table.ts';

/** Clock differences up to this, between two members, do not show which of two writes is newer, seconds. */
const skewSeconds = 30;

export interface PeerNewestWrite {
  readonly revision: number;
  /** The record of its first row; undefined if the peer does not have it, or runs etcd. */
  readonly row: Uint8Array | undefined;
  /** When the peer's newest revisions were written; see `PeerTransport.revisionTimes`. */
  readonly times: Buffer | undefined;
}

export interface LocalWriteHistory {
  readonly revision: number;
  /** See `LogBackend.rowCopy`. */
  readonly rowCopy: (revision: Revision) => Uint8Array | undefined;
  readonly times: Pick<RevisionTimesTable, 'newestTime'>;
}

/** Whether this member lacks a peer's newest write. False if that cannot be told. */
export function lacksPeerNewestWrite(own: LocalWriteHistory, { revision, row, times }: PeerNewestWrite): boolean {
  // Revision 1 is the empty store.
  if (revision <= 1) return false;
  if (revision > own.revision) return true;
  const there = rowAt(own, revision);
  if (row !== undefined && there !== undefined) return !equalBytes(row, there);
  // The row was compacted. Clocks may be wrong by any amount, so they decide only then.
  return wroteLater(times, own.times);
}

/** All members have the same bytes for a row. */
function rowAt({ rowCopy }: LocalWriteHistory, main: number): Uint8Array | undefined {
  try {
    return rowCopy({ main, sub: 0 });
  } catch (error) {
    if (!(error instanceof StoreCorruptError)) throw error;
    return undefined;
  }
}

/** Compares the times of the newest writes. False if one of them is unknown. */
function wroteLater(times: Buffer | undefined, own: LocalWriteHistory['times']): boolean {
  const theirs = new RevisionTimesTable();
  try {
    const steps = decodeRevisionTimes(times ?? Buffer.alloc(0), theirs);
    while (steps.next().done !== true);
  } catch (error) {
    if (!(error instanceof ProtoDecodeError)) throw error;
  }
  return own.newestTime > 0 && theirs.newestTime > own.newestTime + skewSeconds;
}
