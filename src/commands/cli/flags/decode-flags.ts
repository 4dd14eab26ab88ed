/** `--decode` and its related flags, for all commands that show values. */
import { existsSync } from 'node:fs';
import { readLimitedFile } from '../../../host/platform/read-limited.ts';
import { dirname, join } from 'node:path';
import { decodeText } from '../../../base/text/file-text.ts';
import type { DisplayDecoder, ValueDecoder } from '../../../decode/values.ts';
import { badArgsError, CommandError, ExitCode } from '../../process/exit.ts';
import { formatIoError } from '../../../base/text/io-error.ts';
import { writeStderr } from '../../process/output.ts';
import { escapeTextForTerminal } from '../../../base/text/quote.ts';
import type { ParsedFlags } from './flags.ts';
import type { FlagSpec, FlagsOf } from '../command-tree.ts';

export const decodeFlags = [
  {
    name: 'decode',
    type: 'string',
    value: 'FORM',
    usage: 'decode values: auto, kubernetes, json, yaml, msgpack, cbor, proto or text',
    tsetcdOnly: true,
    isOutputFlag: true,
    complete: ['auto', 'kubernetes', 'json', 'yaml', 'msgpack', 'cbor', 'proto', 'text'],
  },
  {
    name: 'proto-file',
    type: 'string',
    value: 'FILE',
    usage: '.proto file that describes the values',
    tsetcdOnly: true,
    isOutputFlag: true,
    complete: 'files',
  },
  {
    name: 'proto-path',
    type: 'strings',
    value: 'DIR',
    usage: 'directories to search for imported .proto files, before that of --proto-file and the current one',
    tsetcdOnly: true,
    isOutputFlag: true,
    complete: 'files',
  },
  {
    name: 'proto-type',
    type: 'string',
    value: 'NAME',
    usage: 'message type in the .proto file, if it defines several',
    tsetcdOnly: true,
    isOutputFlag: true,
  },
] as const satisfies readonly FlagSpec[];
export type DecodeFlags = FlagsOf<typeof decodeFlags>;

/** For `put` and `del`, which print a value only with `--prev-kv`. @throws CommandError */
export function checkDecodingUsed(flags: ParsedFlags<DecodeFlags & { 'prev-kv': 'bool' }>): void {
  const given = decodeFlags.find(({ name }) => flags.given(name));
  if (given !== undefined && !flags.bool('prev-kv'))
    throw badArgsError(
      `nothing was written: --${given.name} only decodes the old value that --prev-kv prints, and encodes nothing. Leave it out, or add --prev-kv`,
      'unusedFlag',
    );
}

const readSchemaFile = (file: string): string => decodeText(readLimitedFile(file), file);

/** A missing import is not an error, since many imports only declare options. */
function readImportedSchema(name: string, directories: readonly string[]): string | undefined {
  const file = directories.map((directory) => join(directory, name)).find((path) => existsSync(path));
  if (file !== undefined) return readSchemaFile(file);
  if (!name.startsWith('google/protobuf/'))
    writeStderr(
      `hint: the imported file ${name} was not found, so its types are shown as bytes; name its root directory with --proto-path\n`,
    );
  return undefined;
}

/** Number of unknown fields that one command names. */
const unknownFieldsMax = 20;

/** Wraps a decoder so that it names each unknown field once. */
function hintAtUnknownFields(decode: ValueDecoder): ValueDecoder {
  const named = new Set<string>();
  return (value) => {
    const decoded = decode(value);
    const fields = [...(decoded.unknownFields ?? [])]
      .filter((field) => !named.has(field))
      .slice(0, unknownFieldsMax - named.size);
    if (fields.length === 0) return decoded;
    for (const field of fields) named.add(field);
    const cause =
      decoded.form === 'proto'
        ? 'check --proto-file and --proto-type'
        : 'another version of Kubernetes wrote the object';
    writeStderr(`hint: fields that the schema lacks are left out: number ${fields.join(', ')}; ${cause}\n`);
    return decoded;
  };
}

/** The decoder selected by the flags; undefined without one. @throws CommandError */
export async function valueDecoderFromFlags(
  flags: ParsedFlags<Partial<DecodeFlags>>,
): Promise<ValueDecoder | undefined> {
  if (!decodeFlags.some(({ name }) => flags.given(name))) return undefined;
  const file = flags.string('proto-file');
  const form = flags.string('decode') || 'proto';
  if (form === 'proto' && file === '') throw badArgsError('--proto-file is needed to decode protobuf');
  const protoFlag = decodeFlags.find(({ name }) => name !== 'decode' && flags.given(name));
  if (form !== 'proto' && protoFlag !== undefined)
    throw badArgsError(`--${protoFlag.name} requires --decode=proto, not ${form}`);
  // Import the error class from the same module as the decoder. In the bundled build, another module could have its own
  // copy of the class, which would break `instanceof`.
  const { createValueDecoder, valueFormats, isValueFormat, ProtoSchemaError } =
    await import('../../../decode/values.ts');
  if (!isValueFormat(form))
    throw new CommandError(ExitCode.BadFeature, `unknown --decode format ${form}: use ${valueFormats.join(', ')}`);
  const roots = flags.strings('proto-path');
  const path = [file, ...roots.map((root) => join(root, file))].find((candidate) => existsSync(candidate)) ?? file;
  try {
    const decode = createValueDecoder(form, {
      schema: file === '' ? '' : readSchemaFile(path),
      type: flags.string('proto-type') || undefined,
      readImport: (name) => readImportedSchema(name, [...roots, dirname(path), '.']),
    });
    return hintAtUnknownFields(decode);
  } catch (error) {
    if (error instanceof ProtoSchemaError) throw badArgsError(`${file}: ${error.message}`, 'unusableProtoSchema');
    throw new CommandError(ExitCode.IO, formatIoError(error));
  }
}

/**
 * Like `valueDecoderFromFlags`, but for displaying values. If a value cannot be decoded, the returned decoder gives
 * undefined so that the value is shown unchanged. It prints a hint at the first such value.
 */
export async function displayDecoderFromFlags(
  flags: ParsedFlags<Partial<DecodeFlags & { 'keys-only': 'bool' }>>,
): Promise<DisplayDecoder | undefined> {
  const decode = await valueDecoderFromFlags(flags);
  if (decode === undefined) return undefined;
  let isReported = false;
  const show: DisplayDecoder = (value) => {
    // The key was deleted, or its value was not requested.
    if (value.length === 0) return undefined;
    try {
      return decode(value);
    } catch (error) {
      if (!isReported)
        writeStderr(
          escapeTextForTerminal(
            `hint: values that cannot be decoded are shown unchanged: ${(error as Error).message}\n`,
          ),
        );
      isReported = true;
      return undefined;
    }
  };
  const hasValues = !(flags.has('keys-only') && flags.bool('keys-only'));
  const isProto = flags.string('proto-file') !== '';
  return Object.assign(show, { emptyMessage: isProto && hasValues ? decode(new Uint8Array(0)) : undefined });
}
