/** Reads tables of keys and values, as written by spreadsheets and `-w csv`. */
import { CsvRowReader } from './csv-rows.ts';
import { quoteExcerpt, invalidInputError, isCommentLine, type InputLine } from './input-text.ts';
import { tryDecodeBase64, type FileKeyValue, parseHexLeaseId, type PositionedKeyValue } from './records.ts';
import { OperationError } from '../../base/operation-error.ts';
import type { InputErrors } from './input-errors.ts';

/**
 * Possible separators: a comma, a semicolon (used by spreadsheets in many countries) or a tab. A space after it is
 * expected only if the header line has one.
 */
const separators = [', ', '; ', ',', ';', '\t'] as const;
/** Common headers of a two-column table, such as `Setting,Value` or `config_key,config_value`. */
const keyTitle =
  /^([a-z]+[ _-]?)?(keys?|names?|path|property|variable|setting|parameter|option|field|item|schlüssel|clé|clave|chave|chiave|nom|nombre|sleutel|klucz|klíč|nyckel|anahtar|ключ|имя|параметр|键|鍵|键名|名称|キー|키)$/i;
const valueTitle =
  /^([a-z]+[ _])?(?:values?|val|wert|valeur|valor|valore|waarde|wartość|hodnota|värde|değer|значение|значення|值|値|값)$/i;
/** The header that a spreadsheet adds to a table without one. */
const generatedHeader = /^"?(column|spalte|colonne|columna|colonna|coluna) ?1"?([,;] ?|\t)"?\1 ?2"?\s*$/i;
/** A column that only tsetcd's own `-w csv` output has. In such files, the prefix `base64:` marks binary data. */
const ownTitle = 'modRevision';
/** Matches the apostrophe that `-w csv` and spreadsheets put before a cell to mark it as text. */
const apostropheEscapedPattern = /^'(?='|base64:|[\s'"\ufeff]*[=+\-@\uff1d\uff0b\uff0d\uff20])/;

export interface CsvLayout {
  readonly separator: string;
  /** The line number of the header; 0 if there is none. */
  readonly headLine: number;
  readonly key: number;
  readonly value: number;
  /** The expected number of cells per row. A row with more cells suggests an unquoted separator in a value. */
  readonly cells: number;
  /** The lease column, in a table from `-w csv`. */
  readonly lease: number | undefined;
  readonly isOwn: boolean;
}

/** The cells of a line, or an empty list if the line is not a complete row. */
function parseHeaderCells({ text }: InputLine, separator: string): string[] {
  try {
    return new CsvRowReader(separator).read(text.trimEnd(), '')?.map((title) => title.trim()) ?? [];
  } catch (error) {
    if (error instanceof OperationError) return [];
    throw error;
  }
}

/**
 * Whether two cells look like the headers of a key column and a value column. If the value header has a prefix
 * (`config_value`), the key header must have the same one (`config_key`). Otherwise a data row like
 * `hostname,default value` would be taken for a header.
 */
function areHeaders(key: string, value: string): boolean {
  const [title, word = ''] = valueTitle.exec(value.toLowerCase()) ?? [];
  return title !== undefined && keyTitle.test(key) && key.toLowerCase().startsWith(word.slice(0, -1));
}

/** Whether the first row of a table without recognized headers may still be a header row. */
function mayBeHeaders([key = '', value = '']: readonly string[]): boolean {
  const [title, word] = valueTitle.exec(value) ?? [];
  if (title !== undefined && !key.includes('/') && (word === undefined || keyTitle.test(key))) return true;
  return /^([Kk]ey|KEY|Name|Setting|Parameter|Property|Variable)$/.test(key);
}

/** Whether a line has the column headers `key` and `value`. */
export const isCsvHeaderLine = (line: InputLine): boolean => layoutFromHeader(line) !== undefined;

/** Derives the layout of a table from its headers, which must include `key` and `value`. */
function layoutFromHeader(line: InputLine): CsvLayout | undefined {
  for (const separator of separators) {
    const titles = parseHeaderCells(line, separator);
    const small = titles.map((title) => title.toLowerCase());
    const [key, value] = [small.indexOf('key'), small.indexOf('value')];
    if (key < 0 || value < 0) continue;
    const isOwn = titles.includes(ownTitle);
    const lease = isOwn && titles.includes('lease') ? titles.indexOf('lease') : undefined;
    return { separator, headLine: line.number, key, value, cells: titles.length, lease, isOwn };
  }
  return undefined;
}

/** Whether a line could be a key-value pair rather than text above the header. */
const isKeyValueLine = (line: InputLine): boolean =>
  separators.some((separator) => {
    const cells = parseHeaderCells(line, separator);
    return cells.length === 2 && cells.every((cell) => cell !== '');
  });

/** Refuses a header that would make the reader skip data: a row above it, or a second key or value column. */
function checkHeader(name: string, lines: readonly InputLine[], shape: CsvLayout): void {
  for (const line of lines) {
    const cells = parseHeaderCells(line, shape.separator);
    if (
      line.number < shape.headLine &&
      cells.length === shape.cells &&
      cells[shape.key] !== '' &&
      cells[shape.value] !== ''
    )
      throw invalidInputError(
        `${name}:${line.number}: this row is above the column titles: move it below them, or remove it`,
        'rowAboveHeader',
      );
    if (line.number === shape.headLine && cells.filter((title) => /^(key|value)$/i.test(title)).length > 2)
      throw invalidInputError(
        `${name}:${line.number}: several columns have the title key or value: rename all but one`,
        'duplicateColumn',
      );
  }
}

/**
 * Detects the layout of a table from its first lines. A two-column table needs no header.
 * @throws OperationError
 */
export function detectCsvLayout(name: string, lines: readonly InputLine[]): CsvLayout {
  // Some spreadsheets write this line to name the separator.
  const named = /^sep=(.)$/i.exec(lines[0]?.text.trimEnd() ?? '')?.[1];
  const rows = named === undefined ? lines : lines.slice(1);
  const candidates = named === undefined ? separators : [named];
  const twoColumns = (separator: string, headLine: number): CsvLayout => {
    return { separator, headLine, key: 0, value: 1, cells: 2, lease: undefined, isOwn: false };
  };
  const [top, second] = rows;
  const generatedSeparator = generatedHeader.exec(top?.text ?? '')?.[2];
  if (top !== undefined && generatedSeparator !== undefined) {
    const [key = '', value = ''] = parseHeaderCells(second ?? top, generatedSeparator);
    return twoColumns(generatedSeparator, second !== undefined && areHeaders(key, value) ? second.number : top.number);
  }
  for (const line of rows) {
    const shape = layoutFromHeader(line);
    if (shape !== undefined) {
      checkHeader(name, rows, shape);
      return shape;
    }
    for (const separator of candidates) {
      const [key = '', value = '', ...more] = parseHeaderCells(line, separator);
      if (more.length === 0 && areHeaders(key, value)) return twoColumns(separator, line.number);
    }
    if (isKeyValueLine(line)) break;
  }
  const [first = { text: '', number: 1, at: 0 }] = rows;
  const [separator, another] = candidates.filter((candidate) => parseHeaderCells(first, candidate).length === 2);
  if (separator === undefined || another !== undefined || mayBeHeaders(parseHeaderCells(first, separator)))
    throw invalidInputError(
      `${name}:${first.number}: cannot identify the columns. Name them in the first line: key,value`,
    );
  return twoColumns(separator, first.number - 1);
}

function decodeCell(cell: string, { isOwn }: CsvLayout, where: string): Uint8Array {
  if (!isOwn && apostropheEscapedPattern.test(cell) && /^'[^']*'$/.test(cell))
    throw invalidInputError(
      `${where}: do the apostrophes belong to ${quoteExcerpt(cell)}? If so, write the first one twice; otherwise remove both`,
      'ambiguousCell',
    );
  if (!cell.startsWith('base64:')) return Buffer.from(cell.replace(apostropheEscapedPattern, ''), 'utf8');
  if (!isOwn)
    throw invalidInputError(
      `${where}: is ${quoteExcerpt(cell)} text, or bytes? If it is text, put an apostrophe before it`,
      'ambiguousCell',
    );
  const bytes = tryDecodeBase64(cell.slice('base64:'.length));
  if (bytes === undefined)
    throw invalidInputError(`${where}: ${quoteExcerpt(cell)} is not valid base64`, 'invalidBase64');
  return bytes;
}

interface Row extends InputLine {
  readonly cells: readonly string[];
  /** The indexes of the quoted cells. */
  readonly quoted: readonly number[];
}

/**
 * Whether a line that starts a row should be skipped: true for a comment that cannot be read as a key-value pair.
 * @throws OperationError for a comment or heading that could also be a key-value pair
 */
function isSkipped(line: InputLine, name: string, shape: CsvLayout): boolean {
  const isMarked = isCommentLine(line.text) || /^\s*\/\*\s/.test(line.text);
  // Files from `-w csv` contain no comments, and may have keys that begin with #.
  if (shape.isOwn)
    return isMarked && !/^(#|\/\/)\S/.test(line.text) && parseHeaderCells(line, shape.separator).length !== shape.cells;
  if (!isMarked && !/^\p{Lu}/u.test(line.text)) return false;
  const cells = parseHeaderCells(line, shape.separator);
  const [key, value] = [cells[shape.key], cells[shape.value]];
  if (isMarked) {
    const isPair = key !== undefined && value !== undefined && cells.slice(shape.cells).every((cell) => cell === '');
    // An empty `cells` means that the row continues on the next line.
    if (!isPair && cells.length > 0) return true;
  } else if (key === undefined || key !== cells.join('') || !key.includes(' ') || key.includes('/')) return false;
  const what = isMarked ? 'comment' : 'heading';
  throw invalidInputError(
    `${name}:${line.number}: is this a ${what} or a key? Remove the line, or put the key in double quotes`,
  );
}

/**
 * The rows below the header, without comments and empty rows. `text` is the first line of a row.
 * @throws OperationError
 */
async function* readRows(
  lines: AsyncIterable<InputLine>,
  name: string,
  shape: CsvLayout,
  errors: InputErrors,
): AsyncGenerator<Row, void> {
  let reader = new CsvRowReader(shape.separator);
  let first: InputLine | undefined;
  for await (const line of lines) {
    // A byte order mark before a row comes from concatenated files.
    const text = first === undefined && !shape.isOwn ? line.text.replace(/^\ufeff/, '') : line.text;
    if (
      first === undefined &&
      (line.number <= shape.headLine ||
        text.trim() === '' ||
        errors.attempt(() => isSkipped({ ...line, text }, name, shape)) !== false)
    )
      continue;
    first ??= line;
    let cells: string[] | undefined = [];
    try {
      cells = reader.read(text, `${name}:${first.number}`);
    } catch (error) {
      errors.add(error);
      reader = new CsvRowReader(shape.separator);
    }
    if (cells === undefined) continue;
    // Spreadsheets often leave empty rows at the end.
    if (cells.some((cell) => cell !== '')) yield { ...first, at: line.at, cells, quoted: reader.quoted };
    first = undefined;
  }
  if (first !== undefined)
    throw invalidInputError(`${name}:${first.number}: a quoted cell is not closed`, 'unclosedQuote');
}

/**
 * Looks for a mistyped separator that moves other text into the key or the value.
 * @returns a warning if the row is more likely to be correct
 * @throws OperationError
 */
function checkShiftedCells({ cells, quoted }: Row, shape: CsvLayout, where: string): string | undefined {
  const mark = shape.separator.charAt(0);
  const last = Math.max(shape.key, shape.value);
  const isShort = cells.length < shape.cells;
  let warning: string | undefined;
  for (const [i, cell] of cells.slice(0, last + 1).entries()) {
    if (quoted.includes(i)) continue;
    const describe = (): string =>
      `${where}: is ${quoteExcerpt(cell)} one cell? If so, put it in double quotes; otherwise separate the cells with ${JSON.stringify(shape.separator)}`;
    // A value in the last of these cells may be a list, as in `zones, a,b`.
    const mayBeList = i === last && i === shape.value;
    if (isShort && cell.includes(mark) && !mayBeList) throw invalidInputError(describe(), 'ambiguousCell');
    if (/^\s+"[^"]*$/.test(cell) && cells.slice(i + 1).some((later) => later.trimEnd().endsWith('"')))
      throw invalidInputError(
        `${where}: a space before the opening quote splits the cell ${quoteExcerpt(cell)}: remove the space`,
        'ambiguousCell',
      );
    if (cell.includes(mark) ? isShort || i < last : isShort && i < last && /[,;\s]/.test(cell)) warning ??= describe();
  }
  return warning;
}

/** @throws OperationError */
function parseRow(row: Row, shape: CsvLayout, where: string, warn: (text: string) => void): FileKeyValue {
  const { cells, text } = row;
  const [key, value] = [cells[shape.key], cells[shape.value]];
  if (key === undefined || value === undefined)
    throw invalidInputError(
      `${where}: ${cells.length} cells where a key and a value are expected, separated by ${JSON.stringify(shape.separator)}`,
      'tooFewCells',
    );
  if (cells.slice(shape.cells).some((cell) => cell !== ''))
    throw invalidInputError(
      `${where}: ${cells.length} cells where ${shape.cells} are expected: if a value contains ${JSON.stringify(shape.separator)}, put it in double quotes`,
      'tooManyCells',
    );
  if (key === '') throw invalidInputError(`${where}: no key`, 'missingKey');
  if (shape.key === 0 && /^[ \t]/.test(text))
    throw invalidInputError(
      `${where}: the row is indented: remove the space, or put the key in double quotes if the space belongs to it`,
      'ambiguousCell',
    );
  const warning = checkShiftedCells(row, shape, where);
  if (warning !== undefined) warn(warning);
  const lease = shape.lease === undefined ? '' : (cells[shape.lease] ?? '');
  return {
    key: decodeCell(key, shape, where),
    value: decodeCell(value, shape, where),
    lease: lease === '' ? 0n : parseHexLeaseId(lease, where),
    ttlSeconds: undefined,
  };
}

/**
 * The key-value pairs of a table.
 * @throws OperationError
 */
export async function* readCsvKeyValues(
  lines: AsyncIterable<InputLine>,
  name: string,
  shape: CsvLayout,
  errors: InputErrors,
  warn: (text: string) => void,
): AsyncGenerator<PositionedKeyValue, void> {
  // A row that looks like a header but lies between data rows is ambiguous, and is rejected: files may have been
  // concatenated, or a title above the real header was read as data. As the first or last row, it counts as data.
  let titles: Row | undefined;
  let isFirst = true;
  const placed = (row: Row): PositionedKeyValue[] =>
    errors.attempt(() => [
      { entry: parseRow(row, shape, `${name}:${row.number}`, warn), at: row.at, line: row.number },
    ]) ?? [];
  for await (const row of readRows(lines, name, shape, errors)) {
    if (titles !== undefined)
      errors.add(
        invalidInputError(
          `${name}:${titles.number}: are these column titles or a key? Titles belong in the first line only; if this is a key, move its row to the end of the file`,
        ),
      );
    titles = undefined;
    if (!isFirst && looksLikeHeader(row.cells, shape)) titles = row;
    else yield* placed(row);
    isFirst = false;
  }
  if (titles !== undefined) yield* placed(titles);
}

function looksLikeHeader(cells: readonly string[], shape: CsvLayout): boolean {
  if (shape.isOwn) return cells.includes(ownTitle) && cells[shape.value] === 'value';
  const [key = '', value = ''] = [cells[shape.key], cells[shape.value]];
  return /^\s*(key|name|setting|parameter|property|variable)\s*$/i.test(key) && /^\s*value\s*$/i.test(value);
}
