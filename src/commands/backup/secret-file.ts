/**
 * Reads passphrases and keys as the text that an editor shows, so that the same text typed into
 * another file opens the backups. Earlier releases took the file's bytes as they were, including a
 * byte order mark or UTF-16; their backups must stay readable.
 */
import { isUtf8 } from 'node:buffer';
import { decodeText, markedEncoding } from '../../base/file-text.ts';

const withoutLineEnd = (text: string): string => text.replace(/[\r\n]+$/, '');

/** The passphrase for new backups; undefined if the file is not UTF-8, nor UTF-16 with a byte order mark. */
export function parsePassphrase(file: Buffer): string | undefined {
  if (markedEncoding(file) === undefined && !isUtf8(file)) return undefined;
  const text = decodeText(file);
  return text.includes('\0') ? undefined : withoutLineEnd(text).replaceAll('\r\n', '\n');
}

/** All passphrases that a backup made with this text may have, the most likely first. */
export function passphraseCandidates(file: Buffer): string[] {
  const text = parsePassphrase(file);
  const files = [file, ...(text ? windowsFiles(text) : [])];
  return [...new Set([text ?? '', ...files.map((one) => withoutLineEnd(one.toString('utf8')))])].filter((one) => one !== '');
}

/** The key for new backups. A key may be binary, so only a file of ASCII text is converted. */
export function parseKey(file: Buffer): Buffer {
  const text = decodeText(file);
  return /^[ -~\r\n]+$/.test(text) ? Buffer.from(text) : file;
}

/** All keys that a backup made with this text may have, the most likely first. */
export function keyCandidates(file: Buffer): Buffer[] {
  const key = parseKey(file);
  return [key, file, ...windowsFiles(withoutLineEnd(key.toString('utf8')))];
}

/** A line as Notepad and PowerShell's `>` save it. */
const windowsFiles = (line: string): Buffer[] => [Buffer.from(`\ufeff${line}`, 'utf8'), Buffer.from(`\ufeff${line}\r\n`, 'utf16le')];
