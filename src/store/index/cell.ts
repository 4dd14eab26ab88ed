/** Reads the fields of a cell (one entry) in a leaf page of the index's B+tree. `page-format.ts` has the layout. */
import {
  indexCellFlag,
  inlineKeyLengthOffset,
  leafCellHeaderBytes,
  mainRevHighOffset,
  mainRevLowOffset,
  payloadLengthOffset,
  subRevOffset,
} from './page-format.ts';

const emptyMemory = Buffer.alloc(0);

/** Points at a leaf cell in a buffer. */
export abstract class LeafCellView {
  /** The buffer with the current cell, and the cell's offset. */
  bytes: Buffer = emptyMemory;
  view: DataView = new DataView(emptyMemory.buffer, emptyMemory.byteOffset, 0);
  cell = 0;

  get flags(): number {
    return this.bytes[this.cell] as number;
  }
  get main(): number {
    return (
      this.view.getUint16(this.cell + mainRevHighOffset, true) * 4294967296 +
      this.view.getUint32(this.cell + mainRevLowOffset, true)
    );
  }
  get sub(): number {
    return this.view.getUint32(this.cell + subRevOffset, true);
  }
  /** Offset of the payload in `bytes`. */
  get payload(): number {
    const c = this.cell;
    return (
      c +
      leafCellHeaderBytes +
      this.view.getUint16(c + inlineKeyLengthOffset, true) +
      ((this.bytes[c] as number) & indexCellFlag.longKey ? 8 : 0)
    );
  }
  get payloadBytes(): number {
    return this.view.getUint16(this.cell + payloadLengthOffset, true);
  }
  /** The first overflow page of the key; 0 if the key is short. */
  get keyPages(): number {
    const inline = this.view.getUint16(this.cell + inlineKeyLengthOffset, true);
    return this.flags & indexCellFlag.longKey
      ? this.view.getUint32(this.cell + leafCellHeaderBytes + inline + 4, true)
      : 0;
  }
  get keyBytes(): number {
    const inline = this.view.getUint16(this.cell + inlineKeyLengthOffset, true);
    return this.flags & indexCellFlag.longKey
      ? this.view.getUint32(this.cell + leafCellHeaderBytes + inline, true)
      : inline;
  }
}
