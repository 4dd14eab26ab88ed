/**
 * Looks up members' names with the system's resolver, for clients, the gateway and the proxy. Such a lookup cannot be
 * cancelled, and Node runs only two at a time. Names whose servers are silent would therefore fill its queue, and delay
 * every other lookup of the process. So each name has at most one pending lookup, and its last known addresses are used
 * while that lookup is overdue. A name without any is then sent to the name servers directly, since the system's
 * resolver repeats a lost query only after 5 s.
 */
import type { LookupAddress } from 'node:dns';
import type { LookupFunction, Socket } from 'node:net';
import { describeAllAttempts, isLocalhost } from '../host/platform/localhost.ts';

/** How long a lookup may at least take before it is overdue, ms: half of the commands' dial timeout. */
const overdueMsMin = 1000;
/**
 * A lookup may take twice as long as the name's previous one, so that slow name servers do not hide a move. A previous
 * lookup that took longer than this has met an outage, and does not count, ms.
 */
const usualLookupMsMax = 3000;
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
  /** Set if the lookup is overdue. Resolves when it ends: with true if it found none of them. */
  readonly hasMoved?: Promise<boolean>;
}

interface PendingLookup {
  readonly hints: number;
  /** Resolves when the lookup ends, or earlier if it is overdue and other addresses are at hand. */
  readonly result: Promise<HostAddresses>;
}

interface KnownName {
  readonly addresses: readonly LookupAddress[];
  readonly reusedUntilMs: number;
  /** How long its next lookup may take, ms. */
  readonly overdueMs: number;
}

const pending = new Map<string, PendingLookup>();
const lastKnown = new Map<string, KnownName>();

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
  const { addresses: before, overdueMs = overdueMsMin } = lastKnown.get(host) ?? {};
  const beganMs = performance.now();
  let overdue: NodeJS.Timeout | undefined;
  let isOverdue = false;
  const answer = querySystem(host, hints)
    .then(
      (addresses): HostAddresses => {
        if (lastKnown.size >= namesMax) lastKnown.clear();
        const tookMs = performance.now() - beganMs;
        lastKnown.set(host, {
          addresses,
          reusedUntilMs: isOverdue && before !== undefined ? performance.now() + lateAnswerMs : 0,
          overdueMs: tookMs > usualLookupMsMax ? overdueMsMin : Math.max(overdueMsMin, 2 * tookMs),
        });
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
    const offer = (addresses: readonly LookupAddress[]): void => {
      if (addresses.length === 0) return;
      const isOffered = ({ address }: LookupAddress): boolean => addresses.some((old) => old.address === address);
      resolve({ addresses, hasMoved: answer.then((found) => !found.addresses.some(isOffered), isMissingName) });
    };
    overdue = setTimeout(() => {
      isOverdue = true;
      // The pending lookup reports any failure.
      if (before === undefined) queryDirectly(host).then(offer, () => undefined);
      else offer(before);
    }, overdueMs);
  });
  pending.set(host, { hints, result });
  return { hints, result };
}

/** Empty if the name has no address in the hosts file or DNS, and on systems without `resolv.conf`. */
async function queryDirectly(host: string): Promise<LookupAddress[]> {
  const [{ lookupInHostsFile }, { resolvConfPath }, { SystemDns }] = await Promise.all([
    import('../host/platform/hosts-file.ts'),
    import('../host/platform/paths.ts'),
    import('../host/platform/system-dns.ts'),
  ]);
  if (resolvConfPath === undefined) return [];
  const listed = lookupInHostsFile(host);
  const { addresses } = await new Promise<{ readonly addresses: readonly string[] }>((resolve) =>
    listed.length > 0 ? resolve({ addresses: listed }) : new SystemDns(resolvConfPath).find(host, resolve),
  );
  return addresses.map((address) => ({ address, family: address.includes(':') ? 6 : 4 }));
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

  /** Takes the attempt's socket, to end it if an overdue lookup shows that it went to a former address. */
  track<T extends Socket>(socket: T): T {
    this.#socket = socket;
    return socket.prependListener('error', describeAllAttempts);
  }

  #abandon(host: string): void {
    this.#socket?.destroy(new Error(`the address of ${host} has changed`));
  }
}
