/**
 * Constants of HPACK: the static table and the Huffman code. Source: RFC 7541, appendices A and B.
 */

/** Name and value of static entries 1 to 61. */
export const hpackStaticTable: readonly (readonly [string, string])[] = [
  [':authority', ''],
  [':method', 'GET'],
  [':method', 'POST'],
  [':path', '/'],
  [':path', '/index.html'],
  [':scheme', 'http'],
  [':scheme', 'https'],
  [':status', '200'],
  [':status', '204'],
  [':status', '206'],
  [':status', '304'],
  [':status', '400'],
  [':status', '404'],
  [':status', '500'],
  ['accept-charset', ''],
  ['accept-encoding', 'gzip, deflate'],
  ['accept-language', ''],
  ['accept-ranges', ''],
  ['accept', ''],
  ['access-control-allow-origin', ''],
  ['age', ''],
  ['allow', ''],
  ['authorization', ''],
  ['cache-control', ''],
  ['content-disposition', ''],
  ['content-encoding', ''],
  ['content-language', ''],
  ['content-length', ''],
  ['content-location', ''],
  ['content-range', ''],
  ['content-type', ''],
  ['cookie', ''],
  ['date', ''],
  ['etag', ''],
  ['expect', ''],
  ['expires', ''],
  ['from', ''],
  ['host', ''],
  ['if-match', ''],
  ['if-modified-since', ''],
  ['if-none-match', ''],
  ['if-range', ''],
  ['if-unmodified-since', ''],
  ['last-modified', ''],
  ['link', ''],
  ['location', ''],
  ['max-forwards', ''],
  ['proxy-authenticate', ''],
  ['proxy-authorization', ''],
  ['range', ''],
  ['referer', ''],
  ['refresh', ''],
  ['retry-after', ''],
  ['server', ''],
  ['set-cookie', ''],
  ['strict-transport-security', ''],
  ['transfer-encoding', ''],
  ['user-agent', ''],
  ['vary', ''],
  ['via', ''],
  ['www-authenticate', ''],
];

/**
 * The code lengths of the 256 byte values, one letter each: `a` is 5 bits, `z` 30. EOS has 30 bits,
 * all ones. The code is canonical: sorted by length, then by symbol, codes count upwards.
 */
const codeLengths =
  'isxxxxxxxtzxxzxxxxxxxxzxxxxxxxxxbffhibdgffdgdbbbaaabbbbbbbcdkbhf' +
  'ibccccccccccccccccccccccdcdioijbkabababbbaccbbbabcbaabccccckgjix' +
  'prpprrrsrssssststtrstssssqrsrsstrqprrssqsrrtqrssqqrqsrssprrrsrrs' +
  'vvporsruvvvwwvtuoqvwwvwtqqvvxwwwptpqrqqsrruuttvsvwvvwwwwwxwwwwwv';

export interface HuffmanCode {
  /** The code of each byte value. */
  readonly codes: Uint32Array;
  readonly lengths: Uint8Array;
}

function canonicalCode(): HuffmanCode {
  const lengths = Uint8Array.from(Buffer.from(codeLengths, 'latin1'), (letter) => letter - 92);
  const counts = new Uint32Array(32);
  for (const length of lengths) (counts[length] as number)++;
  /** The next free code of each length. */
  const next = new Uint32Array(32);
  for (let length = 5; length < 31; length++)
    next[length + 1] = ((next[length] as number) + (counts[length] as number)) * 2;
  return { codes: Uint32Array.from(lengths, (length) => (next[length] as number)++), lengths };
}

export const hpackHuffmanCode: HuffmanCode = canonicalCode();
