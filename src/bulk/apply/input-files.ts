/** Finds the files that `apply` reads in a directory, and those that it skips. */
import { createReadStream, readdirSync, statSync } from 'node:fs';
import { join, relative, resolve, sep } from 'node:path';
import { asBuffer } from '../../base/bytes.ts';
import { OperationError } from '../../base/operation-error.ts';
import { checkFileName } from '../../base/text/file-name.ts';
import { formatIoError } from '../../base/text/io-error.ts';
import { splitByteLines } from '../../base/text/lines.ts';
import { argumentToBytes, bytesToArgument } from '../../base/text/quote.ts';
import { isCsvHeaderLine } from '../formats/csv-file.ts';
import { openInputAsUtf8 } from '../formats/input-text.ts';

/** Maximum directory depth that is read. */
const depthMax = 32;
const fileExtensions = /\.(ya?ml|json|jsonl|ndjson|env)$/i;
/**
 * Matches the files that are skipped when a directory is read, since such files often serve another purpose. They are
 * read only when named explicitly.
 */
const explicitOnlyExtensions = /^\.env\.|\.(csv|tsv|properties|jsonc|json5)$/i;

/** Matches all names but dot names, and editors' backup files: `a.conf~` and `#a.conf#`. */
export const visibleNames = /^(?!\.|#.*#$|.*~$)/s;

/** Like `join`, but keeps `..`, which after a symbolic link leads elsewhere than the text suggests. */
export const joinPath = (directory: string, name: string): string =>
  directory.split(/[/\\]/).includes('..') ? directory.replace(/[/\\]*$/, sep) + name : join(directory, name);

/** The input files for a path: the file itself, or the files in a directory, sorted by name. */
export function listInputFiles(name: string, wanted = fileExtensions, depth = 0): string[] {
  if (name === '-') return [name];
  if (depth > depthMax)
    throw new OperationError('io', `${name}: more than ${depthMax} folders deep`, { reason: 'directoryTooDeep' });
  checkFileName(name);
  try {
    if (!statSync(name).isDirectory()) return [name];
    const entries = readdirSync(name, { encoding: 'buffer' }).map(bytesToArgument).sort();
    return entries.flatMap((entry) => {
      // Hidden files belong to editors and version control, except `.env` files.
      if (wanted === visibleNames ? !wanted.test(entry) : /^\.(?!env(\.|$))/.test(entry)) return [];
      const path = joinPath(name, entry);
      // An unrelated file may have any name.
      const stats = statSync(asBuffer(argumentToBytes(path)));
      if (stats.isDirectory()) return listInputFiles(path, wanted, depth + 1);
      // Reading a stray named pipe would wait for ever.
      if (wanted === visibleNames && !stats.isFile())
        throw new OperationError('io', `${path} is not a regular file: move it out of the directory`, {
          reason: 'notRegularFile',
        });
      return wanted.test(entry) ? [path] : [];
    });
  } catch (error) {
    if (error instanceof OperationError) throw error;
    throw new OperationError('io', formatIoError(error));
  }
}

/** The key-value files in the given directories that are not read. */
export function listSkippedFiles(given: readonly string[]): string[] {
  const isRead = new Set(given.flatMap((name) => listInputFiles(name)).map((name) => resolve(name)));
  return given
    .flatMap((name) => listInputFiles(name, explicitOnlyExtensions))
    .filter((name) => !isRead.has(resolve(name)));
}

/**
 * The key-value files below a directory that are skipped for a dot name. Leaves out what cannot be listed, `.git`, and
 * the `..data` of a mounted ConfigMap.
 */
export function listHiddenFiles(name: string, isHidden = false, depth = 0): string[] {
  try {
    const stats = statSync(name);
    if (!stats.isDirectory())
      return isHidden && stats.isFile() && (fileExtensions.test(name) || explicitOnlyExtensions.test(name))
        ? [name]
        : [];
    return (depth > depthMax ? [] : readdirSync(name))
      .filter((entry) => entry !== '.git' && !entry.startsWith('..'))
      .flatMap((entry) => listHiddenFiles(joinPath(name, entry), isHidden || entry.startsWith('.'), depth + 1));
  } catch {
    return [];
  }
}

/**
 * Splits the files of a directory into layers by the numbers that begin their names. Without such numbers, or if they
 * sort differently as text, as 2 and 10 do, all files are one layer.
 * @param names  sorted
 * @throws OperationError if a base file would override its variant
 */
export function splitIntoLayers(directory: string, names: readonly string[]): string[][] {
  checkLayerOrder(names);
  const readRank = (name: string): string =>
    (/^\d+(?:[._-]\d+)*/.exec(relative(directory, name))?.[0] ?? '').replace(/\d+/g, (n) => n.padStart(20, '0'));
  const layers = Map.groupBy(names, readRank);
  const ranks = [...layers.keys()];
  return ranks.every((rank, i) => rank > (ranks[i - 1] ?? '')) ? [...layers.values()] : [[...names]];
}

/**
 * The files of a directory are layered by name, in which `app-prod.yml` and `app.Production.json` precede their base.
 * @throws OperationError if a base file would override its variant
 */
function checkLayerOrder(names: readonly string[]): void {
  for (const [i, base] of names.entries()) {
    const stem = base.replace(fileExtensions, '');
    const variant = names[i - 1];
    if (variant?.startsWith(stem) === true && /^[-.].*\./.test(variant.slice(stem.length)))
      throw new OperationError('usage', `${base} would override ${variant}: name the layers in order, each with -f`, {
        reason: 'ambiguousLayerOrder',
      });
  }
}

/** Whether a file is a table with other data: it has no key and value columns, and the prefix occurs nowhere in it. */
export async function isUnrelatedTable(name: string, prefix: Uint8Array): Promise<boolean> {
  if (!/\.[ct]sv$/i.test(name)) return false;
  for await (const line of splitByteLines(createReadStream(name, { fd: openInputAsUtf8(name), start: 0 }))) {
    const bytes = asBuffer(line);
    // NUL is the sign of another encoding, in which neither the prefix nor the header would be found.
    if (bytes.includes(asBuffer(prefix)) || bytes.includes(0)) return false;
    if (
      bytes
        .toString()
        .split('\r')
        .some((text) => isCsvHeaderLine({ text, number: 0, at: 0 }))
    )
      return false;
  }
  return true;
}
