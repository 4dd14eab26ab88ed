/**
 * The private protocol between bash-function.bash and its helper process.
 *
 * A request is a list of words, each ended by NUL: the number of variables and arguments together, the number of
 * arguments, the directory, the descriptors that are terminals (such as `02`), each variable as `NAME=VALUE`, and the
 * arguments.
 *
 * A reply is a list of lines. `w` announces the first write. `1LENGTH` and `2LENGTH` precede that many bytes of output,
 * escaped for `printf %b`. The last line is `sSTATUS`, or `r` if the caller must run the program.
 */
import { bytesToArgument } from '../../base/text/quote.ts';

/** Linux refuses an argument of this size, and a call must not succeed only when the helper is free. */
export const requestBytesMax = 128 * 1024;
const headerWords = 4;

export const writeAnnouncement = 'w\n';
export const declinedReply = 'r\n';

export interface BashRequest {
  readonly directory: string;
  readonly terminals: string;
  readonly variables: Readonly<Record<string, string>>;
  readonly argv: readonly string[];
}

export interface OutputPart {
  readonly fd: number;
  readonly bytes: Uint8Array;
}

/** Joins the chunks of one request at a time. A caller waits for its reply, so no chunk has parts of two requests. */
export class RequestParser {
  #chunks: Buffer[] = [];
  #bytes = 0;
  #words = 0;

  /** Returns undefined while the request is incomplete. The chunk is copied. */
  push(chunk: Buffer): BashRequest | 'too large' | undefined {
    for (let at = chunk.indexOf(0); at >= 0; at = chunk.indexOf(0, at + 1)) this.#words++;
    if (this.#bytes < requestBytesMax) this.#chunks.push(Buffer.from(chunk));
    this.#bytes += chunk.length;
    const text = Buffer.concat(this.#chunks);
    if (this.#words === 0 || this.#words < headerWords + Number(text.toString('latin1', 0, text.indexOf(0))))
      return undefined;
    const isTooLarge = this.#bytes >= requestBytesMax;
    this.#chunks = [];
    this.#bytes = this.#words = 0;
    return isTooLarge ? 'too large' : parseRequest(text);
  }
}

function parseRequest(text: Buffer): BashRequest {
  const [, count, directory = '', terminals = '', ...words] = bytesToArgument(text).split('\0').slice(0, -1);
  const argv = words.splice(words.length - Number(count));
  const variables = Object.fromEntries(words.map((word) => word.split(/=(.*)/s, 2) as [string, string]));
  return { directory, terminals, variables, argv };
}

/** Only ASCII is left, since a bash variable cannot hold NUL, and `read -N` counts the characters of the locale. */
function escapeForPrintf(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
    .toString('latin1')
    .replace(/[^\n -[\]-~]/g, (c) => `\\x${c.charCodeAt(0).toString(16).padStart(2, '0')}`);
}

export function formatReply(output: readonly OutputPart[], status: number): string {
  const parts: { readonly fd: number; text: string }[] = [];
  for (const { fd, bytes } of output) {
    const last = parts.at(-1);
    if (last?.fd === fd) last.text += escapeForPrintf(bytes);
    else parts.push({ fd, text: escapeForPrintf(bytes) });
  }
  return `${parts.map(({ fd, text }) => `${fd}${text.length}\n${text}`).join('')}s${status}\n`;
}
