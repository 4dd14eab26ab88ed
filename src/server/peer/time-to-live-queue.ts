/**
 * Forwards LeaseTimeToLive requests to the leader over few connections. Each concurrent request takes a connection, and a
 * TLS handshake costs as much as dozens of requests. So a burst waits here, where it cannot delay lease renewals.
 *
 * More connections help only if responses take long even without load, as with a distant leader. Their number therefore
 * follows the shortest recent response time.
 */
import { errors } from '../../api/status.ts';
import type { Clock } from '../../base/clock.ts';
import { Queue } from '../../base/queue.ts';
import { concurrentForwardsMax, type PeerClient } from './peer-client.ts';
import { forwardLeaseTimeToLive } from './peer-requests.ts';

/** Limits of concurrent requests. The maximum leaves connections for renewals. */
export const concurrentRequestsMin = 8;
export const concurrentRequestsMax = concurrentForwardsMax - 16;
/** The rate for which connections are added. */
const requestsPerMs = 2;
/** The limit changes at most this often, ms, so that a short pause of either member opens no connections. */
const sampleMsMin = 200;
/** Further requests are refused, and their callers retry. More than this would time out in the queue anyway. */
const waitingMax = 65_536;
/** The least timeout of a request that has waited long, ms, since a timeout closes the connection. */
const responseMsMin = 1000;

interface Request {
  readonly id: bigint;
  readonly withKeys: boolean;
  readonly deadlineMs: number;
  readonly done: Parameters<typeof forwardLeaseTimeToLive>[2];
}

/** The queue for one peer. */
export class TimeToLiveQueue {
  readonly #client: PeerClient;
  readonly #clock: Clock;
  readonly #timeoutMs: number;
  readonly #waiting = new Queue<Request>();
  #inFlight = 0;
  #limit = concurrentRequestsMin;
  /** The responses since the limit was last set; undefined while nothing waits. */
  #sample: { readonly startMs: number; count: number; shortestMs: number } | undefined;

  constructor(client: PeerClient, clock: Clock, timeoutMs: number) {
    this.#client = client;
    this.#clock = clock;
    this.#timeoutMs = timeoutMs;
  }

  forward(id: bigint, withKeys: boolean, done: Request['done']): void {
    if (this.#waiting.length >= waitingMax) return done(errors.requestTooManyRequests, undefined);
    this.#waiting.push({ id, withKeys, deadlineMs: this.#clock.mono() + this.#timeoutMs, done });
    this.#sendWaiting();
  }

  #sendWaiting(): void {
    while (this.#inFlight < this.#limit && this.#waiting.length > 0) this.#send(this.#waiting.shift() as Request);
    if (this.#waiting.length === 0) this.#sample = undefined;
  }

  #send({ id, withKeys, deadlineMs, done }: Request): void {
    const startMs = this.#clock.mono();
    if (startMs >= deadlineMs) return done(errors.timeout, undefined);
    this.#inFlight++;
    const timeoutMs = Math.max(deadlineMs - startMs, responseMsMin);
    forwardLeaseTimeToLive(this.#client, { id, withKeys, timeoutMs }, (error, info) => {
      if (error === undefined) this.#recordResponse(startMs);
      // The connection becomes idle only after this callback.
      this.#clock.defer(() => {
        this.#inFlight--;
        this.#sendWaiting();
      });
      done(error, info);
    });
  }

  #recordResponse(startMs: number): void {
    const nowMs = this.#clock.mono();
    const sample = (this.#sample ??= { startMs: nowMs, count: 0, shortestMs: Infinity });
    sample.shortestMs = Math.min(sample.shortestMs, nowMs - startMs);
    // The first response on each connection includes its handshake.
    if (++sample.count < 2 * this.#limit || nowMs - sample.startMs < sampleMsMin) return;
    const needed = Math.ceil(sample.shortestMs * requestsPerMs);
    this.#limit = Math.min(Math.max(needed, concurrentRequestsMin), concurrentRequestsMax);
    this.#sample = undefined;
  }
}
