/**
 * Reads PEM files. Like Go, it accepts spaces, empty lines, Windows line ends and headers in a block, and any text between
 * blocks. OpenSSL is stricter, so pass it the result of `normalizePem`.
 */
import { asBuffer } from './bytes.ts';

export interface PemBlock {
  /** The label, such as `CERTIFICATE`. */
  readonly type: string;
  /** The block is at `[from, to)` in the text. */
  readonly from: number;
  readonly to: number;
  /** Whether BEGIN is at the start of a line. Go and OpenSSL skip other blocks. */
  readonly startsLine: boolean;
  /**
   * Whether text such as `#` precedes BEGIN. Indentation, a quotation mark, the end of another block and
   * `shellSyntax` do not count.
   */
  readonly isCommentedOut: boolean;
  /** Whether the block has its END line. */
  readonly isComplete: boolean;
  readonly isEncrypted: boolean;
  /** The content without white space; undefined if the block is truncated or corrupt. */
  readonly base64: string | undefined;
  /** The block in the form that OpenSSL reads. Unchanged if it is corrupt, encrypted, or does not start a line. */
  readonly text: string;
}

/** Returns every block in order, including corrupt ones. A block whose content is commented out counts as text. */
export function readPemBlocks(text: string): PemBlock[] {
  const blocks: PemBlock[] = [];
  for (const { 0: begin, 1: type = '', index: from } of text.matchAll(/-----BEGIN ([A-Z0-9 ]+)-----/g)) {
    const end = `-----END ${type}-----`;
    const boundary = text.indexOf('-----', from + begin.length);
    const bodyTo = boundary < 0 ? text.length : boundary;
    const body = text.slice(from + begin.length, bodyTo);
    const isComplete = text.startsWith(end, bodyTo);
    const to = isComplete ? bodyTo + end.length : bodyTo;
    const base64 = isComplete ? extractBase64(body) : undefined;
    // A byte order mark may precede the line, decoded as UTF-8 or as latin1.
    const startsLine = /(^|\n)(\ufeff|\xef\xbb\xbf)?$/.test(text.slice(Math.max(0, from - 4), from));
    if (!startsLine && base64 === undefined) continue;
    const isEncrypted = type === 'ENCRYPTED PRIVATE KEY' || body.includes('Proc-Type: 4,ENCRYPTED');
    blocks.push({
      type,
      from,
      to,
      startsLine,
      isCommentedOut: isCommentedOut(text, from),
      isComplete,
      isEncrypted,
      base64,
      get text(): string {
        if (base64 === undefined || isEncrypted || !startsLine) return text.slice(from, to);
        return [begin, ...(base64.match(/.{1,64}/g) ?? []), end].join('\n');
      },
    });
  }
  return blocks;
}

/** A variable assignment, or an option of `echo` that the shell printed. Scripts leave these before a block by mistake. */
const shellSyntax = /^\s*(?:(?:export )?\w+=|-[en]+ )/;

function isCommentedOut(text: string, from: number): boolean {
  const line = text.slice(text.lastIndexOf('\n', from) + 1, from);
  // An unquoted `echo $BUNDLE` puts all blocks on one line.
  const before = line.replace(/-----BEGIN [A-Z0-9 ]+-----[^-]*-----END [A-Z0-9 ]+-----/g, '');
  return !/^(?:\s*-----END [A-Z0-9 ]+-----)?(?:\xef\xbb\xbf)?[\s"']*$/.test(before.replace(shellSyntax, ''));
}

/** The warning for a CA file with a certificate that is commented out, wholly or in its BEGIN line. */
export function describeCommentedCa(text: string, path: string): string | undefined {
  const found = [...text.matchAll(/-----BEGIN CERTIFICATE-----/g)].find(({ index }) => isCommentedOut(text, index));
  return found && `${path} has a CA that is commented out, and is not trusted`;
}

function extractBase64(body: string): string | undefined {
  const content = body.replace(/^[ \t\r]*\n(?:[^:\n]*:[^\n]*\n)+/, '').replace(/\s+/g, '');
  return /[^A-Za-z0-9+/=]/.test(content) ? undefined : content;
}

/** Rewrites the blocks of a file in the form that OpenSSL reads. All other bytes stay. */
export function normalizePem(file: Uint8Array): Buffer {
  const text = asBuffer(file).toString('latin1');
  let normalized = '';
  let at = 0;
  for (const block of readPemBlocks(text)) {
    normalized += text.slice(at, block.from) + block.text;
    at = block.to;
  }
  return Buffer.from(normalized + text.slice(at), 'latin1');
}

/** Whether a block is a certificate in use, with the standard label or one of OpenSSL's. */
export const isCertificateBlock = (block: PemBlock): boolean =>
  !block.isCommentedOut && /^(TRUSTED |X509 )?CERTIFICATE$/.test(block.type);

export const isPrivateKeyBlock = ({ type }: PemBlock): boolean => type.endsWith('PRIVATE KEY');

/** The text of each certificate with the standard label, which is the only one that Go trusts. */
export function splitPemCertificates(text: string): string[] {
  return readPemBlocks(text).flatMap((block) =>
    block.type === 'CERTIFICATE' && block.isComplete && !block.isCommentedOut ? block.text : [],
  );
}

/** Replaces the first certificate of a file, and keeps the rest, such as a chain or a key. */
export function replacePemCertificate(text: string, certificate: string): string {
  const old = readPemBlocks(text).find((block) => isCertificateBlock(block) && block.isComplete);
  return old === undefined ? text : text.slice(0, old.from) + certificate.trim() + text.slice(old.to);
}
