/**
 * The lookups of one channel of the default transport, which also reconnects during a DNS outage. While lookups fail, it
 * dials the addresses of its previous answer. The next answer then closes the sockets whose address it lacks.
 */
import type { Socket } from 'node:net';
import type { Timer } from '../../base/clock.ts';
import { lookupIntervalMs } from './decide.ts';
import type { DialClock } from './dial-clock.ts';

/**
 * Silence counts as an outage after this time, ms. It is long enough to repeat a lost query, and short enough to keep a
 * session of 5 s that is renewed after a third of its TTL.
 */
const silenceMsMax = 1500;
/** Even during an outage, each lookup gets this long to end it, ms. */
const lookupMsMin = 250;
/**
 * The answer that ends an outage is used for this long without asking again, ms. Otherwise very slow name servers with
 * rotating answers would close one connection after another.
 */
const firstAnswerMs = 2000;

type Addresses = readonly string[];

export class OutageLookup {
  readonly #query: () => Promise<Addresses>;
  readonly #clock: DialClock;
  /** The sockets that were opened during the outage, and their addresses. */
  readonly #unconfirmed = new Map<Socket, string>();
  #previous: Addresses = [];
  #isOutage = false;
  #unansweredSinceMs: number | undefined;
  #outageEndedMs = -Infinity;
  #pending: Promise<Addresses> | undefined;
  #retry: Timer | undefined;

  constructor(query: () => Promise<Addresses>, clock: DialClock) {
    this.#query = query;
    this.#clock = clock;
  }

  /** @throws the error of the lookup, if the name has never had an answer */
  find(): Promise<Addresses> {
    if (this.#hasOutageJustEnded) return Promise.resolve(this.#previous);
    const answer = this.#ask();
    if (this.#previous.length === 0) return answer;
    const silentMs = this.#clock.mono() - (this.#unansweredSinceMs ?? 0);
    return new Promise((resolve) => {
      const fallBack = (): void => {
        this.#isOutage = true;
        resolve(this.#previous);
      };
      const timer = this.#clock.after(Math.max(lookupMsMin, silenceMsMax - silentMs), fallBack);
      void answer.finally(() => timer.cancel()).then(resolve, fallBack);
    });
  }

  /** Takes each new socket to an address that `find` has returned. */
  track(socket: Socket, address: string): void {
    if (this.#isOutage) {
      this.#unconfirmed.set(socket, address);
      socket.once('close', () => this.#unconfirmed.delete(socket));
      this.#scheduleRetry();
    } else if (!this.#previous.includes(address)) socket.destroy();
  }

  get #hasOutageJustEnded(): boolean {
    return this.#clock.mono() - this.#outageEndedMs < firstAnswerMs;
  }

  #ask(): Promise<Addresses> {
    this.#unansweredSinceMs ??= this.#clock.mono();
    this.#pending ??= this.#query()
      .finally(() => (this.#pending = undefined))
      .then(
        (addresses) => this.#accept(addresses),
        (error: unknown) => {
          this.#scheduleRetry();
          throw error;
        },
      );
    return this.#pending;
  }

  #scheduleRetry(): void {
    this.#retry ??= this.#clock.after(lookupIntervalMs, () => {
      this.#retry = undefined;
      if (this.#unconfirmed.size > 0) this.#ask().catch(() => undefined);
    });
  }

  #accept(addresses: Addresses): Addresses {
    if (this.#isOutage) this.#outageEndedMs = this.#clock.mono();
    this.#isOutage = false;
    this.#unansweredSinceMs = undefined;
    this.#previous = addresses;
    for (const [socket, address] of this.#unconfirmed) if (!addresses.includes(address)) socket.destroy();
    this.#unconfirmed.clear();
    return addresses;
  }
}
