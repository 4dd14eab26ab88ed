/** `--format raw`: the bytes of a file are a value, and its path is the key. */
import { basename, relative, sep } from 'node:path';
import { argumentToBytes } from '../../base/text/quote.ts';
import { invalidInputError, readInputBytes } from '../formats/input-text.ts';
import type { DesiredKeyValue } from './desired-keys.ts';
import { listInputFiles, visibleNames } from './input-files.ts';

export interface RawFile {
  readonly name: string;
  /** The path below the given directory, with slashes; the last part of a file that was given itself. */
  readonly path: Uint8Array;
}

/** The file itself, or all files of a directory apart from dot names. @throws OperationError */
export const listRawFiles = (given: string): RawFile[] =>
  listInputFiles(given, visibleNames).map((name) => ({
    name,
    path: argumentToBytes(name === given ? basename(name) : relative(given, name).replaceAll(sep, '/')),
  }));

/** @throws OperationError */
export async function* readRawFile(name: string, key: Uint8Array): AsyncGenerator<DesiredKeyValue> {
  const location = name === '-' ? 'standard input' : name;
  const value = readInputBytes(name);
  // A command that fails before a pipe leaves it empty.
  if (name === '-' && value.length === 0)
    throw invalidInputError("standard input is empty; to store an empty value, use `put KEY ''`", 'emptyFile');
  yield { key, value, lease: 0n, ttlSeconds: 0, location };
}
