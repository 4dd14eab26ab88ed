/**
 * Reads passphrases and keys as the text that an editor shows, so that the same text typed into
 * another file opens the backups. Earlier releases took the file's bytes as they were, including a
 * byte order mark or UTF-16; their backups must stay readable.
 */
import { isUtf8 } from 'node:buffer';
import { decodeSecretText, detectUtf16Bom } from '../../base/text/file-text.ts';

const withoutLineEnd = (text: string): string => text.replace(/[\r\n]+$/, '');

/** The passphrase for new backups; undefined if the file is not UTF-8, nor UTF-16 with a byte order mark. */
export function parsePassphrase(file: Buffer): string | undefined {
  if (detectUtf16Bom(file) === undefined && !isUtf8(file)) return undefined;
  const text = decodeSecretText(file);
  return text.includes('\0') ? undefined : withoutLineEnd(text).replaceAll('\r\n', '\n');
}

/**
 * Returns the passphrases to try for decryption, the most likely first. They include the variants that earlier releases
 * derived from the same text in other file encodings.
 */
export function passphraseCandidates(file: Buffer): string[] {
  const text = parsePassphrase(file);
  const files = [file, ...(text ? windowsEncodings(text) : [])];
  return [...new Set([text ?? '', ...files.map((one) => withoutLineEnd(one.toString('utf8')))])].filter(
    (one) => one !== '',
  );
}

/** The key for new backups. A key may be binary, so only a file of ASCII text is converted. */
export function parseEncryptionKeyFile(file: Buffer): Buffer {
  const text = decodeSecretText(file);
  return /^[ -~\r\n]+$/.test(text) ? Buffer.from(text) : file;
}

/**
 * Returns the keys to try for decryption, the most likely first. They include the variants that earlier releases
 * derived from the same text in other file encodings.
 */
export function encryptionKeyCandidates(file: Buffer): Buffer[] {
  const key = parseEncryptionKeyFile(file);
  return [key, file, ...windowsEncodings(withoutLineEnd(key.toString('utf8')))];
}

/** Encodes a line as Notepad (UTF-8) and PowerShell's `>` (UTF-16) save it, each with a byte order mark. */
const windowsEncodings = (line: string): Buffer[] => [
  Buffer.from(`\ufeff${line}`, 'utf8'),
  Buffer.from(`\ufeff${line}\r\n`, 'utf16le'),
];
