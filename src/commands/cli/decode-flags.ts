/** `--decode` and its related flags, for all commands that show values. */
import { readFileSync } from 'node:fs';
import { markedEncoding } from '../../base/file-text.ts';
import type { Decode, Decoded } from '../../decode/values.ts';
import { badArgs, CommandError, ExitCode } from '../process/exit.ts';
import { ioText } from '../process/io-text.ts';
import { stderr } from '../process/output.ts';
import { terminalText } from '../text/quote.ts';
import type { Flags } from './flags.ts';
import type { FlagSpec } from './spec.ts';

export const decodeFlags: readonly FlagSpec[] = [
  {
    name: 'decode',
    type: 'string',
    value: 'FORM',
    usage: 'decode values: auto, kubernetes, json, yaml, msgpack, cbor, proto or text',
    tsetcdOnly: true,
    complete: ['auto', 'kubernetes', 'json', 'yaml', 'msgpack', 'cbor', 'proto', 'text'],
  },
  {
    name: 'proto-file',
    type: 'string',
    value: 'FILE',
    usage: 'a .proto file that says what values are; of types that it imports, the bytes are shown',
    tsetcdOnly: true,
    complete: 'files',
  },
  {
    name: 'proto-type',
    type: 'string',
    value: 'NAME',
    usage: 'the message in that file, when it has several',
    tsetcdOnly: true,
  },
];

/** The decoder selected by the flags; undefined without one. @throws CommandError */
export async function decodeOf(flags: Flags): Promise<Decode | undefined> {
  if (!decodeFlags.some(({ name }) => flags.given(name))) return undefined;
  const file = flags.string('proto-file');
  const form = flags.string('decode') || 'proto';
  if (form === 'proto' && file === '') throw badArgs('--proto-file is needed to decode protobuf');
  if (form !== 'proto' && file !== '') throw badArgs(`--proto-file goes with --decode=proto, not with ${form}`);
  // Import everything from one module: in the build, another module could have its own copy of the
  // error class.
  const { decoderOf, forms, isForm, ProtoError } = await import('../../decode/values.ts');
  if (!isForm(form)) throw new CommandError(ExitCode.BadFeature, `--decode knows no ${form}: give ${forms.join(', ')}`);
  try {
    const bytes = file === '' ? new Uint8Array(0) : readFileSync(file);
    const schema = new TextDecoder(markedEncoding(bytes) ?? 'utf-8').decode(bytes);
    return decoderOf(form, { schema, type: flags.string('proto-type') || undefined });
  } catch (error) {
    if (error instanceof ProtoError) throw badArgs(`${file}: ${error.message}`);
    throw new CommandError(ExitCode.IO, ioText(error));
  }
}

/**
 * Like `decodeOf`, for output. The function returns undefined for a value that cannot be decoded,
 * which is then shown as it is, and prints a hint the first time.
 */
export async function shownDecoded(flags: Flags): Promise<((value: Uint8Array) => Decoded | undefined) | undefined> {
  const decode = await decodeOf(flags);
  if (decode === undefined) return undefined;
  let told = false;
  return (value) => {
    // The key was deleted, or its value was not requested.
    if (value.length === 0) return undefined;
    try {
      return decode(value);
    } catch (error) {
      if (!told) stderr(terminalText(`hint: what cannot be decoded is shown as it is: ${(error as Error).message}\n`));
      told = true;
      return undefined;
    }
  };
}
