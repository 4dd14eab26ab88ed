import { isUtf8 } from 'node:buffer';
import { chmodSync, existsSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { KV } from '../../api/gen/methods.ts';
import { bytesToLatin1, equalBytes, utf8Text } from '../../base/bytes.ts';
import { ProtoDecodeError } from '../../api/proto-io.ts';
import type { EditableValue } from '../../decode/editable.ts';
import { stripAddedFinalNewline } from '../../decode/line-end.ts';
import { decodeFlags, displayDecoderFromFlags } from '../cli/flags/decode-flags.ts';
import { defineCommand } from '../cli/spec.ts';
import { badArgsError, CommandError, ExitCode } from '../process/exit.ts';
import { formatIoError } from '../../base/text/io-error.ts';
import { writeStderr } from '../process/output.ts';
import { argumentToBytes } from '../../base/text/quote.ts';
import { putIfUnmodified } from './guarded-writes.ts';
import { OperationError } from '../../base/operation-error.ts';
import { defaultEditor, shellCommand } from '../../host/platform/commands.ts';
import { ignoreInterrupt } from '../process/signals.ts';

/** Longest name of the temporary file; with its extension, it must fit in 255 bytes. */
const fileNameMax = 100;
/** How much a file may grow in the editor, bytes. It is far above any request, and a larger file is not read. */
const addedBytesMax = 32 * 1024 * 1024;

/** A file name from the last part of the key, whose extension tells the editor the format. */
function fileNameFor(key: string): string {
  const name = basename(key)
    .replace(/[^A-Za-z0-9._-]+/g, '-')
    .slice(-fileNameMax);
  return /^\.*$/.test(name) ? 'value' : name;
}

/**
 * Runs the editor. Does not block the event loop, so that connections stay open even if editing takes hours.
 * @throws CommandError
 */
async function runEditor(env: NodeJS.ProcessEnv, file: string): Promise<void> {
  const editor = env['VISUAL'] || env['EDITOR'] || defaultEditor;
  const { spawn } = await import('node:child_process');
  const restoreInterrupt = ignoreInterrupt();
  try {
    // Run the editor in a shell, since EDITOR may contain arguments. The file name is passed
    // separately.
    const command = shellCommand(editor, env, [file]);
    const child = spawn(command.file, command.args, { ...command.options, stdio: 'inherit' });
    const ended = await new Promise<string>((resolve) => {
      child.on('error', (error) => resolve(error.message));
      child.on('close', (code, signal) => resolve(signal === null ? `exit code ${code}` : signal));
    });
    if (ended !== 'exit code 0')
      throw new CommandError(ExitCode.Error, `nothing was written: the editor exited with ${ended}`, {
        reason: 'editorFailed',
      });
  } finally {
    restoreInterrupt();
  }
}

/** @throws CommandError if the file is too large for a value */
function readSavedFile(file: string, before: Uint8Array): Uint8Array {
  const { size } = statSync(file);
  if (size <= before.length + addedBytesMax) return readFileSync(file);
  throw new CommandError(ExitCode.Error, `nothing was written: the file has ${size} bytes, too many for a value`, {
    reason: 'editRejected',
  });
}

const isChanged = (file: string, before: Uint8Array): boolean =>
  existsSync(file) && (statSync(file).size !== before.length || !equalBytes(readFileSync(file), before));

const hasBom = (text: Uint8Array): boolean => text[0] === 0xef && text[1] === 0xbb && text[2] === 0xbf;

/** Removes a byte order mark that the editor has added. */
const stripAddedBom = (saved: Uint8Array, before: Uint8Array): Uint8Array =>
  hasBom(saved) && !hasBom(before) ? saved.subarray(3) : saved;

/** Converts the edited text to the new value. @throws CommandError */
function parseEditedValue(changed: Uint8Array, before: Uint8Array, form: EditableValue | undefined): Uint8Array {
  const refused = (why: string): CommandError =>
    new CommandError(ExitCode.Error, `nothing was written: ${why}`, { reason: 'editRejected' });
  if (/^(\r?\n)?$/.test(bytesToLatin1(changed.subarray(0, 3))))
    throw refused("the file is empty; to store an empty value, run `put KEY ''`");
  if (form === undefined) return stripAddedFinalNewline(before, changed);
  if (form.readOnly !== undefined) throw refused(form.readOnly);
  if (!isUtf8(changed)) throw refused('your text is not valid UTF-8');
  try {
    return form.encode(utf8Text(changed));
  } catch (error) {
    throw error instanceof ProtoDecodeError ? refused(error.message) : error;
  }
}

export const editCommand = defineCommand({
  name: 'edit',
  args: '<key>',
  group: 'Data management commands',
  tsetcdOnly: true,
  summary: 'Change a value in your editor',
  namespace: 'applied',
  permission: 'read-then-write',
  about: [
    "Opens the value in VISUAL, EDITOR or the system's default editor, and writes it back if you changed it. A graphical editor must wait for the file to be closed, as with `EDITOR='code --wait'`. A missing key is created, and an emptied file cancels the edit. If the value had no trailing newline, the one that the editor adds is removed, except from a new value of several lines.",
    'If another client changes the key in the meantime, or the editor fails, nothing is written; your text is kept in a file whose path is printed.',
    'With --decode you edit the decoded value: single-line JSON is pretty-printed and compacted again on save, and MessagePack is shown as JSON. Invalid JSON or YAML is not written. Protobuf and Kubernetes objects are read-only.',
  ],
  examples: [
    { command: 'edit config/app.yaml', about: 'the temporary file has the same extension, for syntax highlighting' },
    { command: 'edit config/app --decode=json', about: 'pretty-prints single-line JSON for editing' },
  ],
  flags: decodeFlags,
  complete: ['keys'],
  async run(inv) {
    const [name] = inv.args;
    if (inv.args.length !== 1 || name === undefined || name === '') throw badArgsError('edit command needs one key');
    const key = argumentToBytes(name);
    const decode = await displayDecoderFromFlags(inv.flags);
    const [kv] = (await inv.call(KV.range, { key })).kvs;
    const value = kv?.value ?? new Uint8Array(0);
    const decoded = decode?.(value);
    const form =
      decode && (await import('../../decode/editable.ts')).toEditableValue(value, decoded, inv.flags.string('decode'));
    const before = form === undefined ? value : Buffer.from(form.text, 'utf8');
    const dir = mkdtempSync(join(tmpdir(), 'tsetcd-edit-'));
    const base = fileNameFor(name);
    const file = join(dir, form === undefined || base.endsWith(form.ending) ? base : base + form.ending);
    let keep = false;
    try {
      chmodSync(dir, 0o700);
      writeFileSync(file, before, { mode: 0o600 });
      try {
        await runEditor(inv.program.env, file);
        const changed = stripAddedBom(readSavedFile(file, before), before);
        const newValue = equalBytes(changed, before) ? value : parseEditedValue(changed, before, form);
        if (equalBytes(newValue, value)) {
          writeStderr('nothing was changed\n');
          await inv.printResult({ unchanged: true }, '');
        } else
          await putIfUnmodified(inv, { key, value: newValue, ignoreLease: kv !== undefined }, kv?.modRevision ?? 0);
        return;
      } catch (problem) {
        // If the editor was killed or lost its terminal, keep the file: it may contain hours of
        // work.
        keep = isChanged(file, before);
        if (keep) writeStderr(`Your text is in ${file}\n`);
        throw problem;
      }
    } catch (problem) {
      if (problem instanceof OperationError) throw problem;
      throw new CommandError(ExitCode.IO, formatIoError(problem));
    } finally {
      if (!keep) rmSync(dir, { recursive: true, force: true });
    }
  },
});
