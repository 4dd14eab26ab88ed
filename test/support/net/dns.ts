/**
 * A DNS server for tests: SRV records and addresses of a few names, over UDP, by default on a free port of
 * 127.0.0.1. All other names do not exist.
 */
import { createSocket, type Socket } from 'node:dgram';
import { isIPv4 } from 'node:net';

export interface Srv {
  readonly target: string;
  readonly port: number;
  readonly priority?: number;
  readonly weight?: number;
}

const typeA = 1;
const typePtr = 12;
const typeAaaa = 28;
const typeSrv = 33;

const failureCodes = { SERVFAIL: 2, NXDOMAIN: 3, REFUSED: 5 };

export class DnsServer {
  /** SRV records by name, in lower case without a final dot. */
  readonly records = new Map<string, readonly Srv[]>();
  /** IP addresses by name, in lower case without a final dot. */
  readonly addresses = new Map<string, readonly string[]>();
  /** The targets of PTR records, by the record's name. */
  readonly pointers = new Map<string, string>();
  /** If set, the answer to every query. */
  failure: keyof typeof failureCodes | undefined;
  /** While true, answers to IPv6 (AAAA) queries are held back. Each function in `late` sends one of them. */
  silentOnIpv6 = false;
  readonly late: (() => void)[] = [];
  /** The number of upcoming queries to ignore. */
  silentFor = 0;
  /** Whether to ignore the queries for a name. */
  ignores: (name: string) => boolean = () => false;
  /** How long each answer takes, ms. */
  delayMs = 0;
  /** Names that were queried. */
  readonly queries: string[] = [];
  /** The TTL of address records. */
  ttlSeconds = 0;
  readonly #socket: Socket = createSocket('udp4');

  static async start(host = '127.0.0.1', port = 0): Promise<DnsServer> {
    const server = new DnsServer();
    server.#socket.on('message', (question, from) => {
      const answer = server.#answer(question);
      if (server.silentFor > 0) return void server.silentFor--;
      if (server.ignores(answer.name)) return;
      const send = (): void => server.#socket.send(answer.bytes, from.port, from.address);
      if (answer.isLate) server.late.push(send);
      else if (server.delayMs > 0) setTimeout(send, server.delayMs);
      else send();
    });
    await new Promise<void>((resolve) => server.#socket.bind(port, host, resolve));
    return server;
  }

  get address(): string {
    const { address, port } = this.#socket.address();
    return `${address}:${port}`;
  }

  close(): void {
    this.#socket.close();
  }

  /** Builds a DNS response (RFC 1035 §4): a 12-byte header, the unchanged question, and the answer records. */
  #answer(question: Buffer): { readonly name: string; readonly bytes: Buffer; readonly isLate: boolean } {
    const labels: string[] = [];
    let at = 12;
    for (let length = question[at] ?? 0; length > 0; length = question[at] ?? 0) {
      labels.push(question.toString('latin1', at + 1, at + 1 + length));
      at += 1 + length;
    }
    const name = labels.join('.').toLowerCase();
    this.queries.push(name);
    const type = question.readUInt16BE(at + 1);
    const records = this.failure === undefined ? this.#findRecords(name, type) : undefined;
    const header = Buffer.alloc(12);
    question.copy(header, 0, 0, 2);
    // 0x8180 marks a response with recursion available.
    header.writeUInt16BE(0x8180 | (records === undefined ? failureCodes[this.failure ?? 'NXDOMAIN'] : 0), 2);
    header.writeUInt16BE(1, 4);
    header.writeUInt16BE(records?.length ?? 0, 6);
    return {
      name,
      bytes: Buffer.concat([header, question.subarray(12, at + 5), ...(records ?? [])]),
      isLate: type === typeAaaa && this.silentOnIpv6,
    };
  }

  #findRecords(name: string, type: number): Buffer[] | undefined {
    if (type === typeSrv) return this.records.get(name)?.map(srvRecord);
    if (type === typePtr)
      return this.pointers.has(name) ? [record(type, encodeName(this.pointers.get(name)))] : undefined;
    return this.addresses
      .get(name)
      ?.filter((a) => type === (isIPv4(a) ? typeA : typeAaaa))
      .map((a) => record(type, isIPv4(a) ? Buffer.from(a.split('.').map(Number)) : ipv6Bytes(a), this.ttlSeconds));
  }
}

const encodeName = (name: string): Buffer =>
  Buffer.concat([...name.split('.').map((l) => Buffer.concat([Buffer.of(l.length), Buffer.from(l)])), Buffer.of(0)]);

function srvRecord({ priority = 0, weight = 0, port, target }: Srv): Buffer {
  const head = Buffer.alloc(6);
  [priority, weight, port].forEach((v, i) => head.writeUInt16BE(v, 2 * i));
  return record(typeSrv, Buffer.concat([head, encodeName(target)]));
}

/** Encodes a DNS answer record for the queried name. */
function record(type: number, data: Buffer, ttlSeconds = 0): Buffer {
  const head = Buffer.alloc(12);
  head.writeUInt16BE(0xc00c, 0);
  head.writeUInt16BE(type, 2);
  head.writeUInt16BE(1, 4);
  head.writeUInt32BE(ttlSeconds, 6);
  head.writeUInt16BE(data.length, 10);
  return Buffer.concat([head, data]);
}

/** Converts an IPv6 address, with or without `::`, to its 16 bytes. */
function ipv6Bytes(address: string): Buffer {
  const [head = '', tail] = address.split('::');
  const groups = (part: string | undefined): number[] => (part ? part.split(':').map((g) => parseInt(g, 16)) : []);
  const out = Buffer.alloc(16);
  groups(head).forEach((g, i) => out.writeUInt16BE(g, 2 * i));
  groups(tail).forEach((g, i, all) => out.writeUInt16BE(g, 16 - 2 * (all.length - i)));
  return out;
}
