/**
 * The shared memory between the event loop and a disk thread.
 *
 * It contains a ring of operations. The event loop fills slots and increases `submitted`. The
 * thread runs them in order, writes result and duration into the slot, and increases `completed` at
 * the end of each job, or of a part of a long one. Both counters wrap at 32 bits; operation n uses
 * slot n modulo `ringOpSlotCount`. The bytes to write are not in the ring: an operation refers to one of
 * `ringBufferSlotCount` shared buffers, which are announced by a message.
 */

/**
 * The maximum number of operations in the ring; further ones are queued on the event loop's side. A WAL has at most ten
 * operations in progress.
 */
export const ringOpSlotCount = 256;
/**
 * Maximum number of shared buffers registered with a thread: 16 staging buffers, plus callers' buffers that are written
 * directly.
 */
export const ringBufferSlotCount = 64;

/** Indexes into the shared `control` array. */
export const submittedCounterIndex = 0;
export const completedCounterIndex = 1;
/** 1 while a wake-up message to the event loop is in flight. Jobs that finish meanwhile need no further message. */
export const wakePendingFlagIndex = 2;
const controlInts = 16;

/** The number of integers that each operation occupies in `ops`. The constants below are the offsets of its fields. */
export const intsPerRingOp = 8;
export const opCodeField = 0;
export const opFdField = 1;
export const opBufferSlotField = 2;
export const opBufferGenerationField = 3;
export const opOffsetField = 4;
export const opLengthField = 5;
/** Result: 0, or the negative errno in libuv's numbering. */
export const opStatusField = 6;
/** Whether the operation is the last one of a job, or of a part of it. */
export const opEndMarkerField = 7;
export const opEndMarker = { no: 0, ofJob: 1, ofPart: 2 } as const;

export const diskOpCode = {
  nothing: 0,
  write: 1,
  sync: 2,
  truncate: 3,
  allocate: 4,
  rename: 5,
  unlink: 6,
  syncDir: 7,
  exit: 8,
} as const;

/** The result of an operation that was skipped because an earlier one of its job failed. */
export const opStatusSkipped = 1;

export interface DiskRing {
  readonly control: Int32Array;
  readonly ops: Int32Array;
  /** Write position or file length, bytes. */
  readonly positions: Float64Array;
  /** Duration of a sync, ms. */
  readonly durations: Float64Array;
}

export const diskRingBytes = controlInts * 4 + ringOpSlotCount * (intsPerRingOp * 4 + 8 + 8);

export function createDiskRingView(memory: SharedArrayBuffer): DiskRing {
  const opsFrom = controlInts * 4;
  const positionsFrom = opsFrom + ringOpSlotCount * intsPerRingOp * 4;
  return {
    control: new Int32Array(memory, 0, controlInts),
    ops: new Int32Array(memory, opsFrom, ringOpSlotCount * intsPerRingOp),
    positions: new Float64Array(memory, positionsFrom, ringOpSlotCount),
    durations: new Float64Array(memory, positionsFrom + ringOpSlotCount * 8, ringOpSlotCount),
  };
}

/** Messages sent to the thread outside the ring, in the order in which operations need them. */
export type DiskRingMessage =
  | { readonly buffer: SharedArrayBuffer; readonly slot: number; readonly generation: number }
  | { readonly paths: readonly string[] };

export interface DiskWorkerData {
  readonly memory: SharedArrayBuffer;
}
