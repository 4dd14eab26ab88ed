/** File downloads. A link cannot carry the session token, so it contains a short-lived, single-use ticket. */
import { randomBytes } from 'node:crypto';
import { Lease, Maintenance } from '../api/gen/methods.ts';
import { Code, RpcError } from '../api/status.ts';
import type { Clock } from '../base/clock.ts';
import { emptyBytes, equalBytes, prefixEnd, utf8Text } from '../base/bytes.ts';
import { exportEndRecord, exportHeaderRecord, exportKeyValueRecord } from '../bulk/export-records.ts';
import { isSkippedMirrorKey } from '../bulk/mirror-keys.ts';
import { snapshotChecksumBytes, SnapshotVerifier } from '../bulk/snapshot-checksum.ts';
import type { HttpResponse } from '../wire/http/http.ts';
import { clusterCallTimeoutMs, type ClusterAccess } from './access.ts';
import { BadRequest, parseJsonBytes, mergeOverlappingRanges, parseWireRange, type WireRange } from './bytes.ts';
import { requireArrayField, requireUintField } from './methods/request.ts';
import { connectToMemberById } from './methods/operations.ts';
import { isClusterLeaderless } from './methods/cluster-health.ts';
import type { DownloadRequest } from './protocol.ts';
import { readRangePages, readRangeWithStaleFallback } from './reads.ts';
import { waitForResponseDrain } from './http.ts';

const ticketsMax = 1_000;
const ticketMs = 60_000;
/** Maximum number of ranges in one export. */
const rangesMax = 10_000;

/** Writes the entire response. A failure before the first byte is reported; a later one aborts the download. */
type Writer = (response: HttpResponse, signal: AbortSignal) => Promise<void>;

export class DownloadTickets {
  readonly #clock: Clock;
  readonly #tickets = new Map<string, { readonly writer: Writer; readonly untilMs: number }>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Prepares a download, and returns the URL path from which the browser fetches it. Foreseeable failures are reported
   * here, since a browser does not show why a download failed.
   * @param sessionEnd  makes the download fail, even if it has started
   * @throws BadRequest, RpcError
   */
  async add(
    access: ClusterAccess,
    download: DownloadRequest,
    signal: AbortSignal,
    sessionEnd?: AbortSignal,
  ): Promise<string> {
    const write = createDownloadWriter(access, download, this.#clock);
    const writer: Writer = (response, gone) => write(response, sessionEnd ? AbortSignal.any([gone, sessionEnd]) : gone);
    await preflightDownload(access, download, signal);
    const now = this.#clock.mono();
    for (const [id, ticket] of this.#tickets)
      if (ticket.untilMs < now || this.#tickets.size >= ticketsMax) this.#tickets.delete(id);
    const ticket = randomBytes(24).toString('base64url');
    this.#tickets.set(ticket, { writer, untilMs: now + ticketMs });
    return `/download/${ticket}`;
  }

  take(path: string): Writer | undefined {
    const ticket = path.slice('/download/'.length);
    const found = this.#tickets.get(ticket);
    this.#tickets.delete(ticket);
    return found === undefined || found.untilMs < this.#clock.mono() ? undefined : found.writer;
  }
}

async function preflightDownload(access: ClusterAccess, download: DownloadRequest, signal: AbortSignal): Promise<void> {
  if (download.what === 'snapshot') await connectToMemberById(access, download.member);
  else if (download.what === 'export') {
    const [first] = download.ranges;
    if (first !== undefined)
      await readRangeWithStaleFallback(access, { ...parseWireRange(first), limit: 1, keysOnly: true }, signal);
    if (await isClusterLeaderless(access, { timeoutMs: clusterCallTimeoutMs, signal }))
      await refuseLeased(access, parseRanges(download.ranges), signal);
  } else {
    const request = { key: parseJsonBytes(download.key, 'the key'), revision: download.revision ?? 0, countOnly: true };
    if ((await readRangeWithStaleFallback(access, request, signal)).count === 0)
      throw new BadRequest('there is no such key any more');
  }
}

const parseRanges = (ranges: unknown): readonly WireRange[] =>
  mergeOverlappingRanges(requireArrayField(ranges, 'ranges', rangesMax).map(parseWireRange));

/**
 * Refuses to export keys that have a lease; called while the cluster has no leader. An export includes the TTL of each
 * lease, which members can report only while there is a leader.
 * @throws BadRequest if a key has a lease
 */
async function refuseLeased(access: ClusterAccess, ranges: readonly WireRange[], signal: AbortSignal): Promise<void> {
  for (const range of ranges)
    // Since 3.7, etcd omits leases from keys-only responses.
    for await (const { kvs } of readRangePages(access, range, { keysOnly: false, signal })) {
      const leased = kvs.find(({ lease }) => lease !== 0n);
      if (leased !== undefined)
        throw new BadRequest(
          `The cluster has no leader, so lease TTLs are not available. Export again when there is a leader: ${JSON.stringify(utf8Text(leased.key))} has a lease.`,
        );
    }
}

function createDownloadWriter(access: ClusterAccess, download: DownloadRequest, clock: Clock): Writer {
  switch (download.what) {
    case 'snapshot':
      return (response, signal) => sendSnapshot(access, download.member, clock, response, signal);
    case 'export': {
      const ranges = parseRanges(download.ranges);
      const prefix = download.prefix === undefined ? prefixOf(ranges) : parseJsonBytes(download.prefix, 'the prefix');
      return (response, signal) => sendExport(access, { ranges, prefix }, clock, response, signal);
    }
    case 'value': {
      const key = parseJsonBytes(download.key, 'the key');
      const revision = download.revision === undefined ? 0 : requireUintField(download.revision, 'the revision');
      return async (response, signal) => {
        const { kvs } = await readRangeWithStaleFallback(access, { key, revision }, signal);
        const [kv] = kvs;
        if (kv === undefined) throw new BadRequest('there is no such key any more');
        writeDownloadHeaders(response, fileName(utf8Text(key).split('/').at(-1) ?? '', 'value'));
        response.end(kv.value);
      };
    }
    default:
      throw new BadRequest('there is no such download');
  }
}

/**
 * A file name that every file system accepts, without characters that have a meaning in headers or
 * shells.
 */
function fileName(text: string, otherwise: string): string {
  const safe = text.replace(/[^A-Za-z0-9._-]+/g, '-').replace(/^[.-]+|-+$/g, '');
  return safe === '' ? otherwise : safe.slice(0, 100);
}

/** Returns a name such as `m0-2026-03-04-0215.db`, in UTC, so that several backups can be saved in one directory. */
function datedName(name: string, clock: Clock, ending: string): string {
  const time = new Date(clock.wall()).toISOString();
  return `${name}-${time.slice(0, 10)}-${time.slice(11, 16).replace(':', '')}.${ending}`;
}

function writeDownloadHeaders(response: HttpResponse, name: string, bytes?: number): void {
  response.head(200, {
    ...(bytes === undefined ? {} : { 'content-length': String(bytes) }),
    'content-type': 'application/octet-stream',
    'content-disposition': `attachment; filename="${name}"`,
    'x-content-type-options': 'nosniff',
    'cache-control': 'no-store',
  });
}

/**
 * Streams a snapshot with its length, so that a truncated one is recognized behind any proxy. The checksum is held back
 * until it is verified, so that a corrupt one is truncated too.
 */
async function sendSnapshot(
  access: ClusterAccess,
  id: string,
  clock: Clock,
  response: HttpResponse,
  signal: AbortSignal,
): Promise<void> {
  const { client, name } = await connectToMemberById(access, id);
  const { stream } = await client.connection.stream(Maintenance.snapshot, { signal });
  const verifier = new SnapshotVerifier();
  let fileBytes = 0;
  const checksum: Uint8Array[] = [];
  await new Promise<void>((resolve, reject) => {
    stream.onMessage = ({ blob, remainingBytes }) => {
      if (!response.headSent) {
        fileBytes = blob.length + remainingBytes;
        writeDownloadHeaders(response, datedName(fileName(name, id), clock, 'db'), fileBytes + snapshotChecksumBytes);
      }
      verifier.add(blob);
      if (verifier.bytes > fileBytes) return void checksum.push(blob);
      if (response.write(blob)) return;
      stream.pause();
      void waitForResponseDrain(response, signal).then(() => stream.resume());
    };
    stream.onEnd = (status) => (status.code === Code.OK ? resolve() : reject(new RpcError(status)));
    stream.send({});
    stream.halfClose();
  });
  verifier.verify();
  response.end(Buffer.concat(checksum));
}

/**
 * Returns the prefix of the exported keys, which `import --to` replaces. Empty unless the export covers exactly one
 * prefix.
 */
function prefixOf([first, ...others]: readonly WireRange[]): Uint8Array {
  const isFolder = first !== undefined && others.length === 0 && equalBytes(first.rangeEnd, prefixEnd(first.key));
  return isFolder ? first.key : emptyBytes;
}

async function sendExport(
  access: ClusterAccess,
  { ranges, prefix }: { readonly ranges: readonly WireRange[]; readonly prefix: Uint8Array },
  clock: Clock,
  response: HttpResponse,
  signal: AbortSignal,
): Promise<void> {
  const { header } = await readRangeWithStaleFallback(
    access,
    { key: ranges[0]?.key ?? new Uint8Array(1), countOnly: true },
    signal,
  );
  const revision = header?.revision ?? 0;
  const ttls = new Map<bigint, number>();
  const fetchTtl = async (lease: bigint): Promise<number> => {
    if (lease === 0n) return 0;
    let ttl = ttls.get(lease);
    if (ttl === undefined) {
      ttl = Math.max(
        0,
        (await access.client.call(Lease.leaseTimeToLive, { ID: lease }, { timeoutMs: clusterCallTimeoutMs, signal }))
          .grantedTTL,
      );
      ttls.set(lease, ttl);
    }
    return ttl;
  };
  const line = (o: object): string => `${JSON.stringify(o)}\n`;
  writeDownloadHeaders(response, datedName('keys', clock, 'jsonl'));
  response.write(line(exportHeaderRecord(prefix, revision)));
  for (const range of ranges) {
    for await (const { kvs } of readRangePages(access, range, { keysOnly: false, signal, revision })) {
      let text = '';
      for (const kv of kvs)
        if (!isSkippedMirrorKey(kv.key, range.key)) text += line(exportKeyValueRecord(kv, await fetchTtl(kv.lease)));
      if (text !== '' && !response.write(text)) await waitForResponseDrain(response, signal);
    }
  }
  response.end(line(exportEndRecord));
}
