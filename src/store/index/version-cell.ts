/** The payload of key tree cells, as described in `page-format.ts`. */
import type { NewestVersion, StoredVersion } from '../backend.ts';
import { invariant } from '../../base/invariant.ts';
import type { LeafCellView } from './cell.ts';
import { indexCellFlag } from './page-format.ts';

/**
 * A version with the position and the size of its row, so that a single read fetches it. `position`
 * is the offset in the segment.
 */
export interface IndexVersion extends StoredVersion {
  /**
   * The segment in which the row was first written. Stored separately from the offset, since a JavaScript number cannot
   * hold two 32-bit values.
   */
  readonly segment: number;
  /** Size of the whole record in the log, in bytes. */
  readonly size: number;
}

/** Size of the payload field with version and create revision, in bytes. */
export const versionFieldBytes = 10;

/** The size of a payload in bytes, without the optional field for version and create revision. */
export function basePayloadBytes(flags: number): number {
  return (flags & indexCellFlag.lease) !== 0 ? 20 : 12;
}

/** Size of the largest payload, in bytes. */
export const versionPayloadBytesMax = 20 + versionFieldBytes;

/** The largest key `version` that a cell can store; a larger one is recorded as unknown. */
const versionCountMax = 0xffffffff;

/**
 * Writes the payload of a key version's index entry at offset `at`.
 * @param lease  the lease id; 0n = none
 * @param version  the key's `version` field; 0 = unknown
 * @returns the payload's size in bytes
 */
export function writeVersionPayload(
  p: DataView,
  at: number,
  main: number,
  segment: number,
  offset: number,
  size: number,
  lease: bigint,
  version: number,
  createRevision: number,
): number {
  // Larger numbers would be truncated, and the row would be read from the wrong position.
  invariant(segment <= 0xffffffff && offset <= 0xffffffff, 'the place of a row fits into its index entry', {
    segment,
    offset,
  });
  p.setUint32(at, segment, true);
  p.setUint32(at + 4, offset, true);
  p.setUint32(at + 8, size, true);
  let end = 12;
  if (lease !== 0n) {
    p.setBigUint64(at + 12, BigInt.asUintN(64, lease));
    end = 20;
  }
  if (version === 0 || version > versionCountMax || (version === 1 && createRevision === main)) return end;
  p.setUint32(at + end, version, true);
  p.setUint16(at + end + 4, Math.floor(createRevision / 4294967296), true);
  p.setUint32(at + end + 6, createRevision % 4294967296, true);
  return end + versionFieldBytes;
}

/** Returns the cell flags for a version, matching the payload that `writeVersionPayload` writes for it. */
export function versionCellFlags(tombstone: boolean, lease: bigint, version: number): number {
  const isCounted = version > 0 && version <= versionCountMax;
  return (
    (tombstone ? indexCellFlag.tombstone : 0) |
    (lease === 0n ? 0 : indexCellFlag.lease) |
    (isCounted ? indexCellFlag.counted : 0)
  );
}

export function readCellLease(t: LeafCellView): bigint {
  return t.view.getBigInt64(t.payload + 12);
}

export function readCellVersion(t: LeafCellView): IndexVersion {
  const p = t.payload;
  const v = t.view;
  return {
    main: t.main,
    sub: t.sub,
    tombstone: (t.flags & indexCellFlag.tombstone) !== 0,
    segment: v.getUint32(p, true),
    position: v.getUint32(p + 4, true),
    size: v.getUint32(p + 8, true),
  };
}

export function readCellNewestVersion(t: LeafCellView): IndexVersion & NewestVersion {
  const p = t.payload;
  const v = t.view;
  const flags = t.flags;
  const main = t.main;
  let version = 0;
  let createRevision = 0;
  if ((flags & indexCellFlag.counted) !== 0) {
    const at = basePayloadBytes(flags);
    if (t.payloadBytes > at) {
      version = v.getUint32(p + at, true);
      createRevision = v.getUint16(p + at + 4, true) * 4294967296 + v.getUint32(p + at + 6, true);
    } else {
      version = 1;
      createRevision = main;
    }
  }
  return {
    main,
    sub: t.sub,
    tombstone: (flags & indexCellFlag.tombstone) !== 0,
    segment: v.getUint32(p, true),
    position: v.getUint32(p + 4, true),
    size: v.getUint32(p + 8, true),
    version,
    createRevision,
  };
}
