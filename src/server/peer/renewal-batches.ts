/**
 * Forwards the lease renewals of one event-loop turn to the leader in one request. etcd's `/leases` takes a request,
 * and so a connection, for each renewal. That path is still used for a single renewal, and for a leader without batches.
 *
 *     POST /leases/batch    for each renewal, the lease id: int64, big-endian
 *     200                   for each renewal, in the same order and format: the TTL, `notFound` or `unresolved`
 */
import { errors, type Status } from '../../api/status.ts';
import { asBuffer } from '../../base/bytes.ts';
import type { Clock, Timer } from '../../base/clock.ts';
import type { MemberFacade } from '../consensus/facade.ts';
import type { PeerClient, PeerHttpResponse } from './peer-client.ts';
import { forwardLeaseRenew } from './peer-requests.ts';

export const renewalBatchUrlPath = '/leases/batch';
/** Maximum number of renewals in a batch, which take the leader about 1 ms. */
export const batchRenewalsMax = 512;
const fieldBytes = 8;
/** Maximum size of a response, which may be a proxy's error page, in bytes. */
const responseBytesMax = 1024 * 1024;
const notFound = -1;
/** The renewal has failed or is still waiting. The follower repeats it in a request of its own. */
const unresolved = -2;
/** How long a renewal that needs the disk or a quorum may delay the others in its batch, ms. */
export const batchWaitMs = 10;
/** A leader without batches may be upgraded, so they are tried again after this many ms. */
export const batchProbeIntervalMs = 60_000;
/**
 * For each this many unanswered batches, the next one collects renewals for 1 ms longer. A slow leader thus gets larger
 * batches instead of more connections.
 */
const batchesPerDelayMs = 4;

interface Renewal {
  readonly id: bigint;
  readonly done: (error: Status | undefined, ttl: number) => void;
}

/** The follower's side, for one peer. */
export class RenewalBatcher {
  readonly #client: PeerClient;
  readonly #clock: Clock;
  readonly #timeoutMs: number;
  #pending: Renewal[] = [];
  #batchesInFlight = 0;
  #unsupportedUntilMs = -Infinity;

  constructor(client: PeerClient, clock: Clock, timeoutMs: number) {
    this.#client = client;
    this.#clock = clock;
    this.#timeoutMs = timeoutMs;
  }

  renew(id: bigint, done: Renewal['done']): void {
    if (this.#clock.mono() < this.#unsupportedUntilMs) return this.#sendSingly({ id, done });
    const count = this.#pending.push({ id, done });
    if (count === batchRenewalsMax) return this.#flush();
    if (count > 1) return;
    const delayMs = Math.floor(this.#batchesInFlight / batchesPerDelayMs);
    if (delayMs === 0) this.#clock.defer(() => this.#flush());
    else this.#clock.after(delayMs, () => this.#flush());
  }

  #sendSingly({ id, done }: Renewal): void {
    forwardLeaseRenew(this.#client, { id, timeoutMs: this.#timeoutMs }, done);
  }

  #flush(): void {
    const batch = this.#pending;
    this.#pending = [];
    const [first] = batch;
    if (first === undefined) return;
    this.#batchesInFlight++;
    if (batch.length === 1)
      return this.#sendSingly({
        id: first.id,
        done: (error, ttl) => {
          this.#batchesInFlight--;
          first.done(error, ttl);
        },
      });
    const body = Buffer.alloc(batch.length * fieldBytes);
    batch.forEach(({ id }, i) => body.writeBigInt64BE(id, i * fieldBytes));
    this.#client.request(
      {
        method: 'POST',
        path: renewalBatchUrlPath,
        body,
        timeoutMs: this.#timeoutMs,
        bytesMax: responseBytesMax,
        isForwarded: true,
      },
      (_error, response) => this.#complete(batch, response),
    );
  }

  #complete(batch: readonly Renewal[], response: PeerHttpResponse | undefined): void {
    this.#batchesInFlight--;
    if (response === undefined || response.status >= 500) return batch.forEach(({ done }) => done(errors.noLeader, 0));
    const isSupported = response.status === 200 && response.body.length === batch.length * fieldBytes;
    if (!isSupported) this.#unsupportedUntilMs = this.#clock.mono() + batchProbeIntervalMs;
    batch.forEach((renewal, i) => {
      const result = isSupported ? Number(response.body.readBigInt64BE(i * fieldBytes)) : unresolved;
      if (result >= 0) renewal.done(undefined, result);
      else if (result === notFound) renewal.done(errors.leaseNotFound, 0);
      else this.#sendSingly(renewal);
    });
  }
}

/**
 * The leader's side: renews the leases of a request, and calls `respond` once.
 * @throws RangeError if the request is malformed
 */
export function renewBatch(
  member: Pick<MemberFacade, 'clock' | 'renewLease'>,
  request: Uint8Array,
  respond: (body: Uint8Array) => void,
): void {
  const ids = asBuffer(request);
  let left = ids.length / fieldBytes;
  if (!Number.isInteger(left) || left === 0 || left > batchRenewalsMax) throw new RangeError('invalid batch size');
  const results = Buffer.alloc(ids.length);
  let timer: Timer | undefined;
  const finish = (): void => {
    left = 0;
    timer?.cancel();
    respond(results);
  };
  for (let at = 0; at < ids.length; at += fieldBytes) {
    results.writeBigInt64BE(BigInt(unresolved), at);
    member.renewLease(ids.readBigInt64BE(at), (error, ttl) => {
      if (left === 0) return;
      if (error === undefined) results.writeBigInt64BE(BigInt(ttl), at);
      else if (error === errors.leaseNotFound) results.writeBigInt64BE(BigInt(notFound), at);
      if (--left === 0) finish();
    });
  }
  if (left > 0) timer = member.clock.after(batchWaitMs, finish);
}
