/** Reads the encryption keys that the flags name. */
import { statSync } from 'node:fs';
import { readLimitedFile } from '../../host/platform/read-limited.ts';
import { decodeSecretText } from '../../base/text/file-text.ts';
import type { CommandInvocation } from '../cli/invocation.ts';
import type { FlagsOf } from '../cli/spec.ts';
import { badArgsError, CommandError, ExitCode } from '../process/exit.ts';
import { lendTerminal } from '../process/output.ts';
import { formatIoError } from '../../base/text/io-error.ts';
import { BackupSecretKey } from '../../backup/crypto/encrypted-file.ts';
import type { BackupEncryption } from '../../backup/crypto/encryption.ts';
import { DecryptionKeyRing } from '../../backup/crypto/key-ring.ts';
import {
  encryptionKeyCandidates,
  parseEncryptionKeyFile,
  parsePassphrase,
  passphraseCandidates,
} from '../../backup/crypto/secret-file.ts';
import { shellCommand } from '../../host/platform/commands.ts';
import { BackupError } from '../../backup/backup-error.ts';
import { type DecryptFlags, type EncryptFlags, type secretFlags } from './key-flags.ts';
import { ReloadedEncryption } from '../../backup/crypto/reloaded-encryption.ts';
import { processClock } from '../../host/process-clock.ts';
import { writeStderr } from '../process/output.ts';
import { AgeEncryption, isNativeAgeRecipient, isAgeText } from '../../backup/crypto/age-file.ts';

const keyCommandMs = 60_000;
const keyCommandBytesMax = 64 * 1024;

function readKeyFile(file: string): Buffer {
  try {
    return readLimitedFile(file);
  } catch (error) {
    throw new CommandError(ExitCode.IO, formatIoError(error));
  }
}

function runKeyCommand(command: string): Buffer {
  // Loaded only when needed, since it would slow down the start of every command.
  const { spawnSync } = process.getBuiltinModule('node:child_process');
  const { file, args, options } = shellCommand(command);
  const ran = lendTerminal(() =>
    spawnSync(file, args, {
      ...options,
      stdio: ['ignore', 'pipe', 'inherit'],
      timeout: keyCommandMs,
      maxBuffer: keyCommandBytesMax,
    }),
  );
  if (ran.status === 0) return ran.stdout;
  throw new CommandError(
    ExitCode.Error,
    `the key command failed (${ran.error?.message ?? ran.signal ?? `exit status ${ran.status}`})`,
    { reason: 'keyCommandFailed' },
  );
}

/** The lines of a recipients or identities file, without comments. */
function keyLines(
  inv: CommandInvocation<Partial<EncryptFlags & DecryptFlags>>,
  flag: 'recipients-file' | 'identity-file',
): string[] {
  const file = inv.flags.string(flag);
  if (file === '') return [];
  const text = decodeSecretText(readKeyFile(file));
  if (isAgeText(text))
    throw new CommandError(
      ExitCode.InvalidInput,
      `${file} is itself encrypted: decrypt it with \`age --decrypt ${file}\``,
    );
  const lines = text
    .split('\n')
    .map((line) => line.trim())
    .filter((line) => line !== '' && !line.startsWith('#'));
  if (lines.length === 0) throw new CommandError(ExitCode.InvalidInput, `${file} has no key`);
  return lines;
}

function readKeyBytes(inv: CommandInvocation<FlagsOf<typeof secretFlags>>): Buffer | undefined {
  const file = inv.flags.string('encryption-key-file');
  const command = inv.flags.string('encryption-key-command');
  if (file !== '' && command !== '')
    throw badArgsError('--encryption-key-file and --encryption-key-command cannot be given together');
  if (file === '' && command === '') return undefined;
  return file === '' ? runKeyCommand(command) : readKeyFile(file);
}

/**
 * Returns the secret keys to try for decryption: the given key, then the variants that earlier releases may have used,
 * such as the same text with a byte order mark.
 * @throws BackupError if none of them is a valid key
 */
function keysForReading(inv: CommandInvocation<FlagsOf<typeof secretFlags>>): BackupSecretKey[] {
  const bytes = readKeyBytes(inv);
  if (bytes === undefined) return [];
  return encryptionKeyCandidates(bytes).flatMap((candidate) => {
    try {
      return [new BackupSecretKey(candidate)];
    } catch (error) {
      if (error instanceof BackupError && !candidate.equals(bytes)) return [];
      throw error;
    }
  });
}

function passphraseForWriting(inv: CommandInvocation<FlagsOf<typeof secretFlags>>): string | undefined {
  const file = inv.flags.string('passphrase-file');
  if (file === '') return undefined;
  const text = parsePassphrase(readKeyFile(file));
  if (text === undefined)
    throw new CommandError(
      ExitCode.InvalidInput,
      `${file} is not valid UTF-8: save a copy as UTF-8 and use that; keep the original to decrypt older backups`,
    );
  if (text === '') throw new CommandError(ExitCode.InvalidInput, `${file} is empty`);
  return text;
}

/**
 * Returns the passphrases to try for decryption: the given one, then the variants that earlier releases may have used,
 * such as the same text with a byte order mark.
 */
function passphrasesForReading(inv: CommandInvocation<FlagsOf<typeof secretFlags>>): string[] {
  const file = inv.flags.string('passphrase-file');
  if (file === '') return [];
  const candidates = passphraseCandidates(readKeyFile(file));
  if (candidates.length === 0) throw new CommandError(ExitCode.InvalidInput, `${file} is empty`);
  return candidates;
}

/**
 * Filters out the keys of age plugins, which only the age tool can use. If there are no other keys, they are kept so
 * that they cause an error.
 */
function usableIdentities(lines: readonly string[]): readonly string[] {
  const native = lines.filter((line) => !line.startsWith('AGE-PLUGIN-'));
  return native.length > 0 ? native : lines;
}

/** Adds advice to errors about wrong keys. */
async function withKeyErrorAdvice<T>(read: () => Promise<T>): Promise<T> {
  try {
    return await read();
  } catch (error) {
    throw error instanceof BackupError
      ? new CommandError(ExitCode.InvalidInput, error.message, { cause: error })
      : error;
  }
}

/** Undefined unless the recipients are in a regular file, since a pipe cannot be read twice. */
export function followRecipientsFile(
  inv: Parameters<typeof loadBackupEncryption>[0],
  key: BackupEncryption | undefined,
): ReloadedEncryption | undefined {
  const file = inv.flags.string('recipients-file');
  if (key === undefined || file === '' || statSync(file, { throwIfNoEntry: false })?.isFile() !== true)
    return undefined;
  const log = (line: string): void => writeStderr(`${line}\n`);
  return new ReloadedEncryption(key, { clock: processClock, file, load: () => loadBackupEncryption(inv), log });
}

/** Returns the encryption for new backups; undefined if no key is given. @throws CommandError */
export function loadBackupEncryption(
  inv: CommandInvocation<EncryptFlags & { continuous: 'bool'; 'whole-every': 'duration' }>,
): Promise<BackupEncryption | undefined> {
  return withKeyErrorAdvice(async () => {
    const recipients = [
      ...inv.flags.strings('recipient').map((one) => one.trim()),
      ...keyLines(inv, 'recipients-file'),
    ];
    const keyBytes = readKeyBytes(inv);
    const key = keyBytes === undefined ? undefined : new BackupSecretKey(parseEncryptionKeyFile(keyBytes));
    const phrase = passphraseForWriting(inv);
    // An empty variable in a list must not lead to a backup that one of its readers cannot decrypt.
    if (recipients.includes('')) throw badArgsError('--recipient has an empty item');
    if ([key !== undefined, phrase !== undefined, recipients.length > 0].filter(Boolean).length > 1)
      throw badArgsError(
        'backups are encrypted with a secret key, with a passphrase, or for recipients: use only one of these',
      );
    if (recipients.length === 0) return phrase === undefined ? key : new AgeEncryption({ passphrase: phrase });
    const encryption = new AgeEncryption({ recipients });
    // Only tsetcd can restore continuous and differential backups, so they need a recipient whose key tsetcd supports.
    // A full backup can also be decrypted with `age --decrypt`.
    const needsTsetcd = inv.flags.bool('continuous') || inv.flags.duration('whole-every') > 0;
    if (needsTsetcd && !recipients.some(isNativeAgeRecipient))
      throw new BackupError(
        'continuous and differential backups for these recipients could not be restored: tsetcd cannot decrypt with hardware keys',
        'add a recipient from age-keygen, or make only full backups',
      );
    // Try the encryption now, since some invalid keys, or too many keys, are detected only when it starts.
    await encryption.begin().catch((error: Error) => {
      throw new BackupError(`cannot encrypt for these recipients: ${error.message}`, undefined, {
        cause: error,
      });
    });
    return encryption;
  });
}

/** Returns the keys for reading backups. @throws CommandError */
export function loadDecryptionKeyRing(inv: CommandInvocation<DecryptFlags>): Promise<DecryptionKeyRing> {
  return withKeyErrorAdvice(async () => {
    const [key, ...legacyKeys] = keysForReading(inv);
    const [passphrase, ...legacyPassphrases] = passphrasesForReading(inv);
    return DecryptionKeyRing.of({
      key,
      legacyKeys,
      identities: usableIdentities(keyLines(inv, 'identity-file')),
      passphrase,
      legacyPassphrases,
      allowUnencrypted: inv.flags.bool('allow-unencrypted'),
    });
  });
}
