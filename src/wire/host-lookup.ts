/**
 * Looks up members' names with the system's resolver, for clients, the gateway and the proxy. Such a lookup cannot be
 * cancelled, and Node runs only two at a time. Names whose servers are silent would therefore fill its queue, and delay
 * every other lookup of the process. So each name has at most one pending lookup, and its last known addresses are used
 * while that lookup is overdue.
 */
import type { LookupAddress } from 'node:dns';
import type { LookupFunction, Socket } from 'node:net';
import { describeAllAttempts, isLocalhost } from '../host/platform/localhost.ts';

/** How long a lookup may take before it is overdue, ms. It leaves half of the commands' dial timeout for connecting. */
export const lookupOverdueMs = 1000;
/**
 * How long the answer to an overdue lookup is used without asking again, ms. It exceeds the longest pause between two
 * attempts to connect, so that the attempt after a move does not wait for a slow server a second time.
 */
const lateAnswerMs = 1500;
/** Maximum number of names whose addresses are remembered. */
const namesMax = 1024;

export interface HostAddresses {
  /** Never empty. The caller must not change it. */
  readonly addresses: readonly LookupAddress[];
  /** Set if these are the last known addresses. Resolves when the lookup ends: with true if it found none of them. */
  readonly hasMoved?: Promise<boolean>;
}

interface PendingLookup {
  readonly hints: number;
  /** Resolves when the lookup ends, or earlier if it is overdue and the name has known addresses. */
  readonly result: Promise<HostAddresses>;
}

const pending = new Map<string, PendingLookup>();
const lastKnown = new Map<string, { readonly addresses: readonly LookupAddress[]; readonly reusedUntilMs: number }>();

const isMissingName = (error: unknown): boolean =>
  ['ENOTFOUND', 'ENODATA'].includes((error as NodeJS.ErrnoException).code ?? '');

/**
 * Returns the addresses of a name. If the name servers fail or are slow, these are its last known ones.
 * @param hints  the flags of `dns.lookup`
 * @throws the error of `dns.lookup`, if the name does not exist or has no known address
 */
export async function findHostAddresses(host: string, hints = 0): Promise<HostAddresses> {
  const known = lastKnown.get(host);
  if (known !== undefined && performance.now() < known.reusedUntilMs) return { addresses: known.addresses };
  const lookup = pending.get(host) ?? startLookup(host, hints);
  try {
    return await lookup.result;
  } catch (error) {
    // Another caller's hints may have hidden the only address family that the name has.
    if (hints === 0 && lookup.hints !== 0 && isMissingName(error)) return findHostAddresses(host);
    throw error;
  }
}

function startLookup(host: string, hints: number): PendingLookup {
  const before = lastKnown.get(host)?.addresses;
  let overdue: NodeJS.Timeout | undefined;
  let isOverdue = false;
  const answer = querySystem(host, hints)
    .then(
      (addresses): HostAddresses => {
        if (lastKnown.size >= namesMax) lastKnown.clear();
        lastKnown.set(host, { addresses, reusedUntilMs: isOverdue ? performance.now() + lateAnswerMs : 0 });
        return { addresses };
      },
      (error: unknown): HostAddresses => {
        if (before !== undefined && !isMissingName(error)) return { addresses: before };
        lastKnown.delete(host);
        throw error;
      },
    )
    .finally(() => {
      clearTimeout(overdue);
      pending.delete(host);
    });
  const result = new Promise<HostAddresses>((resolve, reject) => {
    answer.then(resolve, reject);
    if (before === undefined) return;
    const isKnown = ({ address }: LookupAddress): boolean => before.some((old) => old.address === address);
    overdue = setTimeout(() => {
      isOverdue = true;
      const hasMoved = answer.then(
        ({ addresses }) => !addresses.some(isKnown),
        () => true,
      );
      resolve({ addresses: before, hasMoved });
    }, lookupOverdueMs);
  });
  pending.set(host, { hints, result });
  return { hints, result };
}

function querySystem(host: string, hints: number): Promise<LookupAddress[]> {
  return new Promise((resolve, reject) => {
    // Loaded only now, since most commands are given an IP address.
    process.getBuiltinModule('node:dns').lookup(host, { hints, all: true }, (error, found) => {
      if (error === null) resolve(found);
      else reject(error);
    });
  });
}

/** One attempt to connect to a host: its `options` for `net.connect` or `http.request`, and what it has dialled. */
export class HostDial {
  readonly options: { readonly lookup: LookupFunction; readonly autoSelectFamily: true };
  /** See `HostAddresses.hasMoved`. */
  hasMoved: Promise<boolean> | undefined;
  #socket: Socket | undefined;

  /** @param rank  addresses with a lower rank are tried first; by default, they keep the system's order */
  constructor(rank: (address: string) => number = () => 0) {
    const lookup: LookupFunction = (host, { hints, all }, done) => {
      // The callback runs outside of the promise, so that an exception in it is not swallowed.
      findHostAddresses(host, isLocalhost(host) ? 0 : hints).then(
        ({ addresses, hasMoved }) => {
          this.hasMoved = hasMoved;
          void hasMoved?.then((isMoved) => isMoved && this.#abandon(host));
          const sorted = addresses.toSorted((a, b) => rank(a.address) - rank(b.address));
          if (all === true) process.nextTick(done, null, sorted);
          else process.nextTick(done, null, sorted[0]?.address, sorted[0]?.family);
        },
        (error: unknown) => process.nextTick(done, error),
      );
    };
    this.options = { lookup, autoSelectFamily: true };
  }

  /** Takes the attempt's socket, to end it if it is still dialling a former address when the new one is known. */
  track<T extends Socket>(socket: T): T {
    this.#socket = socket;
    return socket.prependListener('error', describeAllAttempts);
  }

  #abandon(host: string): void {
    if (this.#socket?.connecting === true) this.#socket.destroy(new Error(`the address of ${host} has changed`));
  }
}
