/**
 * Merges adjacent runs (the key trees of a large index, see `run.ts`) into a new run that is placed just before them.
 * The merge proceeds in small steps, in key order. Each step also removes the moved cells from their old run, so each
 * version is in exactly one run at any time. Searches, compactions and checkpoints therefore need not know about
 * merges.
 *
 * A step may end in the middle of a key's versions. The new run then has the newest versions of that key, which
 * preserves the rule that earlier runs hold newer versions.
 */
import { emptyBytes } from '../../base/bytes.ts';
import {
  indexCellFlag,
  inlineKeyLengthOffset,
  inlineKeyBytesMax,
  leafCellHeaderBytes,
  payloadLengthOffset,
  mainRevisionSentinel,
  subRevisionSentinel,
} from './page-format.ts';
import { murmurHashKey } from './key-filter.ts';
import type { IndexLeafReader } from './leaf-reader.ts';
import { MergedCellCursor } from './merged-cells.ts';
import { updateVersionFlags, type IndexRun } from './run.ts';
import { versionFieldBytes, basePayloadBytes } from './version-cell.ts';

/** Largest cell of a key tree: a long key, and all fields of the payload. */
const cellBytesMax = leafCellHeaderBytes + inlineKeyBytesMax + 8 + 20 + versionFieldBytes;
const cellBytesMin = leafCellHeaderBytes + 12;

/** A key whose versions are split across two merge steps. */
interface SplitKey {
  readonly key: Uint8Array;
  /** Whether the key exists (is not deleted) in the key trees that are older than those being merged. */
  readonly live: boolean;
}

export class IndexRunMerger {
  readonly #cells = new MergedCellCursor();
  readonly #sliceBytes: number;
  readonly #staged: Buffer;
  readonly #stagedView: DataView;
  readonly #sizes: Uint16Array;

  /** @param sliceBytes  bytes of cells moved per step */
  constructor(sliceBytes: number) {
    this.#sliceBytes = sliceBytes;
    this.#staged = Buffer.allocUnsafeSlow(sliceBytes + cellBytesMax);
    this.#stagedView = new DataView(this.#staged.buffer, this.#staged.byteOffset, this.#staged.length);
    this.#sizes = new Uint16Array(Math.ceil(sliceBytes / cellBytesMin) + 1);
  }

  /**
   * Runs one merge step: moves the next cells from the input trees to the output tree.
   * @returns false if the inputs are empty
   */
  move(output: IndexRun, inputs: readonly IndexRun[]): boolean {
    const cells = this.#cells;
    const trees = inputs.map((run) => run.tree);
    if (!cells.seek(trees, emptyBytes, mainRevisionSentinel, subRevisionSentinel)) return false;
    const split: SplitKey[] = [];
    const before = output.tree.lastKey();
    /** Whether the key of the current cell already has newer versions in the output. */
    let isContinued = before !== undefined && cells.current.compareKey(before) === 0;
    let live = isLive(cells.oldest);
    if (isContinued && before !== undefined) split.push({ key: before, live });
    /** The first overflow page of the current long key, which the key's further versions can share; 0 = none. */
    let shared = isContinued ? output.tree.keyPages : 0;
    const exchanged: { readonly former: number; readonly shared: number }[] = [];
    if (before !== undefined && output.filter?.isFull === true) {
      const next = cells.current.key();
      output.filter.divide(before, next);
      for (const { filter } of inputs) filter?.freeBefore(next);
    }

    const taken = inputs.map(() => 0);
    let count = 0;
    let bytes = 0;
    let more = true;
    while (more && bytes < this.#sliceBytes) {
      const cell = cells.current;
      const run = inputs[cell.age] as IndexRun;
      if (cells.isFirst && count > 0) {
        isContinued = false;
        live = isLive(cells.oldest);
      }
      const isNewest = cells.isFirst && !isContinued;
      if (isNewest) output.filter?.add(hashCellKey(cell));
      const size = isNewest ? this.#stageNewest(cell, bytes, live) : this.#stageOlder(cell, bytes);
      const { keyPages } = cell;
      if (isNewest) shared = keyPages;
      else if (keyPages !== shared) {
        this.#staged.writeUInt32LE(
          shared,
          bytes + leafCellHeaderBytes + cell.view.getUint16(cell.cell + inlineKeyLengthOffset, true) + 4,
        );
        exchanged.push({ former: keyPages, shared });
      }
      this.#sizes[count++] = size;
      bytes += size;
      run.bytes = Math.max(0, run.bytes - size);
      taken[cell.age] = (taken[cell.age] as number) + 1;
      more = cells.step();
    }
    if (more && !cells.isFirst) split.push({ key: cells.current.key(), live });

    // Apply the step to the trees. Up to here, it has modified only the output's Bloom filter.
    output.tree.appendCells(this.#staged, this.#sizes, count);
    output.bytes += bytes;
    for (const [i, tree] of trees.entries()) tree.removeFirst(taken[i] as number);
    for (const pages of exchanged) output.tree.exchangeKeyPages(pages);
    for (const { key, live } of split) updateVersionFlags([output, ...inputs], key, live);
    return more;
  }

  #stageNewest(cell: IndexLeafReader, at: number, live: boolean): number {
    const size = this.#copy(cell, at);
    this.#staged[at] =
      (cell.flags & ~indexCellFlag.olderLive) | indexCellFlag.newest | (live ? indexCellFlag.olderLive : 0);
    return size;
  }

  /**
   * Copies a cell into the merge's output buffer as a non-newest version of its key. Drops the field with the key's
   * `version` and `create_revision`, since only the newest version stores it.
   */
  #stageOlder(cell: IndexLeafReader, at: number): number {
    const size = this.#copy(cell, at);
    const { flags, payloadBytes } = cell;
    const plain = flags & ~(indexCellFlag.newest | indexCellFlag.olderLive);
    const isLong = (flags & indexCellFlag.counted) !== 0 && payloadBytes > basePayloadBytes(flags);
    this.#staged[at] = isLong ? plain & ~indexCellFlag.counted : plain;
    if (!isLong) return size;
    this.#staged.writeUInt16LE(payloadBytes - versionFieldBytes, at + payloadLengthOffset);
    return size - versionFieldBytes;
  }

  #copy(cell: IndexLeafReader, at: number): number {
    const size = cell.payload + cell.payloadBytes - cell.cell;
    const from = cell.view;
    const to = this.#stagedView;
    const c = cell.cell;
    // Copy 32-bit words; the last one may overlap the previous one.
    for (let i = 0; i < size - 4; i += 4) to.setInt32(at + i, from.getInt32(c + i, true), true);
    to.setInt32(at + size - 4, from.getInt32(c + size - 4, true), true);
    return size;
  }
}

/** Whether the cell's key exists (is not deleted) in the key trees that are older than the cell's own tree. */
function isLive(cell: IndexLeafReader): boolean {
  return (cell.flags & indexCellFlag.olderLive) !== 0;
}

function hashCellKey(cell: IndexLeafReader): number {
  if (cell.flags & indexCellFlag.longKey) return murmurHashKey(cell.key());
  const from = cell.cell + leafCellHeaderBytes;
  return murmurHashKey(cell.bytes, from, from + cell.view.getUint16(cell.cell + inlineKeyLengthOffset, true));
}
