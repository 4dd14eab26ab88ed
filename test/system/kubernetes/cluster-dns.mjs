// A DNS server for a test's network namespace. Like CoreDNS, it caches each answer for 30 s, including "no such name".
// Usage: `node cluster-dns.mjs FILE`, where FILE is a JSON object that maps names to addresses.
import { createSocket } from 'node:dgram';
import { readFileSync } from 'node:fs';

const cacheMs = 30_000;
const headerBytes = 12;
const typeA = 1;
const authoritativeResponse = 0x8580;
const noSuchName = 3;

export function serveClusterDns(resolve) {
  const cache = new Map();
  const socket = createSocket('udp4', (query, sender) => {
    const { name, type, end } = parseQuestion(query);
    if ((cache.get(name)?.expiresMs ?? 0) <= performance.now())
      cache.set(name, { address: resolve(name), expiresMs: performance.now() + cacheMs });
    const { address } = cache.get(name);
    const records = address !== undefined && type === typeA ? [encodeRecord(address)] : [];
    const response = Buffer.concat([query.subarray(0, end), ...records]).fill(0, 6, headerBytes);
    response.writeUInt16BE(authoritativeResponse | (address === undefined ? noSuchName : 0), 2);
    response.writeUInt16BE(records.length, 6);
    socket.send(response, sender.port, sender.address, () => undefined);
  });
  socket.bind(53);
  return cache;
}

/** Parses the question section of a DNS query (RFC 1035 §4.1.2). */
function parseQuestion(query) {
  const labels = [];
  let offset = headerBytes;
  while (query[offset] > 0) {
    const length = query[offset++];
    labels.push(query.subarray(offset, offset + length).toString());
    offset += length;
  }
  return { name: labels.join('.').toLowerCase(), type: query.readUInt16BE(offset + 1), end: offset + 5 };
}

/**
 * Encodes a DNS answer record: a pointer to the question's name, type A, class IN, TTL 0, and the four-byte address.
 */
function encodeRecord(address) {
  return Buffer.concat([Buffer.from('c00c00010001000000000004', 'hex'), Buffer.from(address.split('.').map(Number))]);
}

if (process.argv[1] === import.meta.filename)
  serveClusterDns((name) => JSON.parse(readFileSync(process.argv[2], 'utf8'))[name]);
