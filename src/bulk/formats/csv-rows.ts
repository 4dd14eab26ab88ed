/**
 * Splits CSV into rows and cells. A quote has a meaning only at the beginning of a cell, so
 * `24" screen` is ordinary text, as spreadsheets read it.
 */
import { invalidInputError, multilineAdvice, multilineBytesMax } from './input-text.ts';

/** Maximum number of cells in a row: the number of columns of a spreadsheet. */
const cellsMax = 16_384;

/** Collects one row at a time from lines; a quoted cell may span several. */
export class CsvRowReader {
  readonly #separator: string;
  #cells: string[] = [];
  /** The lines so far of a quoted cell that is not closed yet. */
  #open: string[] | undefined;
  #openChars = 0;
  /** The indexes of the quoted cells in the last row. */
  quoted: number[] = [];

  constructor(separator: string) {
    this.#separator = separator;
  }

  /**
   * Reads a line. Returns the cells of the row that it completes; undefined while a cell is open.
   * @param where  the position of the row, for messages.
   * @throws OperationError
   */
  read(line: string, where: string): string[] | undefined {
    if (this.#open === undefined) this.quoted = [];
    const length = line.length - (line.endsWith('\r') ? 1 : 0);
    for (let at = 0; ; at += this.#separator.length) {
      if (this.#open !== undefined || line.charAt(at) === '"') {
        at = this.#readQuotedCell(line, this.#open === undefined ? at + 1 : at, where);
        if (at < 0) return undefined;
        if (at < length && !line.startsWith(this.#separator, at))
          throw invalidInputError(
            `${where}: text follows the closing quote of a cell: write a quote inside a quoted cell as ""`,
          );
      } else {
        const end = line.indexOf(this.#separator, at);
        this.#cells.push(line.slice(at, end < 0 ? length : end));
        at = end < 0 ? length : end;
      }
      if (this.#cells.length > cellsMax) throw invalidInputError(`${where}: more than ${cellsMax} cells in one row`);
      if (at >= length) return this.#cells.splice(0);
    }
  }

  /** Reads the inside of a quoted cell. Returns the position after its closing quote, or -1. */
  #readQuotedCell(line: string, from: number, where: string): number {
    let end = line.indexOf('"', from);
    while (end >= 0 && line.charAt(end + 1) === '"') end = line.indexOf('"', end + 2);
    const part = line.slice(from, end < 0 ? line.length : end);
    (this.#open ??= []).push(part);
    this.#openChars += part.length + 1;
    if (end < 0 && this.#openChars > multilineBytesMax)
      throw invalidInputError(
        `${where}: a quoted cell is not closed within ${multilineBytesMax} characters: close the quote, or ${multilineAdvice}`,
      );
    if (end < 0) return -1;
    this.quoted.push(this.#cells.length);
    this.#cells.push(this.#open.join('\n').replaceAll('""', '"'));
    this.#open = undefined;
    this.#openChars = 0;
    return end + 1;
  }
}
