/**
 * Looks up members' names with the system's resolver. Such a lookup cannot be cancelled, and Node runs only two at a
 * time. Names whose servers are silent would therefore fill its queue, and delay every other lookup of the process. So
 * each name has at most one pending lookup. While that is overdue, the name servers are also asked directly, since the
 * system's resolver repeats a lost query only after 5 s.
 */
import { isIP, type LookupFunction, type Socket } from 'node:net';
import type { Timer } from '../../base/clock.ts';
import { describeAllAttempts, getDialHints, isLocalhost } from '../../host/platform/localhost.ts';
import { systemDialClock as clock } from './dial-clock.ts';

/** How long a lookup may take before it is overdue, ms: half of the commands' dial timeout. */
const overdueMs = 1000;
/** The interval of direct queries, ms. A query repeats itself too, but with growing pauses. */
const directIntervalMs = 2000;

const pending = new Map<string, PendingLookup>();

/** Whether the error of a lookup says that the name has no address, rather than that nobody could tell. */
const isMissingName = (error: unknown): boolean =>
  ['ENOTFOUND', 'ENODATA'].includes((error as NodeJS.ErrnoException).code ?? '');

/**
 * Returns the addresses of a host, at least one. The two families alternate (RFC 8305 §4).
 * @param hints  the flags of `dns.lookup`
 * @throws the error of `dns.lookup`
 */
export async function findHostAddresses(host: string, hints = 0): Promise<readonly string[]> {
  if (isIP(host) !== 0) return [host];
  const lookup = pending.get(host) ?? new PendingLookup(host, hints);
  try {
    return alternateFamilies(await lookup.wait());
  } catch (error) {
    // Another caller's hints may have hidden the only address family that the name has.
    if (hints === 0 && lookup.hints !== 0 && isMissingName(error)) return findHostAddresses(host);
    throw error;
  }
}

/** Like `findHostAddresses`, but only in the families that this machine can use, as `net.connect` looks them up. */
export function findUsableAddresses(host: string): Promise<readonly string[]> {
  if (host === '') return findHostAddresses('localhost');
  return findHostAddresses(host, isIP(host) !== 0 || isLocalhost(host) ? 0 : getDialHints());
}

const lookup: LookupFunction = (host, { all }, done) => {
  // The callback runs outside of the promise, so that an exception in it is not swallowed.
  findUsableAddresses(host).then(
    (addresses) => {
      const found = addresses.map((address) => ({ address, family: isIP(address) }));
      if (all === true) process.nextTick(done, null, found);
      else process.nextTick(done, null, found[0]?.address, found[0]?.family);
    },
    (error: unknown) => process.nextTick(done, error),
  );
};

/** Options for `net.connect` or `http.request`, for a single attempt that its caller ends. */
export const hostLookupOptions = { lookup, autoSelectFamily: true } as const;

/** Makes a socket that uses `hostLookupOptions` name each address in its error. */
export const describeDialErrors = <S extends Socket>(socket: S): S =>
  socket.prependListener('error', describeAllAttempts);

class PendingLookup {
  readonly hints: number;
  readonly #host: string;
  readonly #overdueAtMs = clock.mono() + overdueMs;
  readonly #waiters: { resolve(addresses: readonly string[]): void; reject(error: unknown): void }[] = [];
  /** Cancels the direct queries under way, which would keep the process alive. */
  readonly #cancels = new Set<() => void>();
  #timer: Timer | undefined;

  constructor(host: string, hints: number) {
    this.#host = host;
    this.hints = hints;
    pending.set(host, this);
    const ended = querySystem(host, hints).finally(() => pending.delete(host));
    ended.then(
      (addresses) => this.#answer(addresses),
      (error: unknown) => this.#release().forEach(({ reject }) => reject(error)),
    );
  }

  /** Resolves with the next answer, of the system or of a direct query. Only the system reports a failure. */
  wait(): Promise<readonly string[]> {
    if (this.#waiters.length === 0) this.#scheduleQuery(this.#overdueAtMs - clock.mono());
    return new Promise((resolve, reject) => this.#waiters.push({ resolve, reject }));
  }

  #scheduleQuery(ms: number): void {
    this.#timer = clock.after(ms, () => {
      this.#scheduleQuery(directIntervalMs);
      this.#queryDirectly().catch(() => undefined);
    });
  }

  async #queryDirectly(): Promise<void> {
    const [{ lookupInHostsFile }, { resolvConfPath }, { SystemDns }] = await Promise.all([
      import('../../host/platform/hosts-file.ts'),
      import('../../host/platform/paths.ts'),
      import('../../host/platform/system-dns.ts'),
    ]);
    if (resolvConfPath === undefined || this.#waiters.length === 0) return;
    const listed = lookupInHostsFile(this.#host);
    if (listed.length > 0) return this.#answer(listed);
    const dns = new SystemDns(resolvConfPath, { endsAtFailure: true });
    const cancel = (): void => dns.cancel();
    this.#cancels.add(cancel);
    dns.find(this.#host, ({ addresses }) => {
      if (this.#cancels.delete(cancel) && addresses.length > 0) this.#answer(addresses);
    });
  }

  #answer(addresses: readonly string[]): void {
    for (const { resolve } of this.#release()) resolve(addresses);
  }

  #release() {
    this.#timer?.cancel();
    for (const cancel of this.#cancels) cancel();
    this.#cancels.clear();
    return this.#waiters.splice(0);
  }
}

function querySystem(host: string, hints: number): Promise<string[]> {
  return new Promise((resolve, reject) => {
    // Loaded only now, since most commands are given an IP address.
    process.getBuiltinModule('node:dns').lookup(host, { hints, all: true }, (error, found) => {
      if (error === null) resolve(found.map(({ address }) => address));
      else reject(error);
    });
  });
}

function alternateFamilies(addresses: readonly string[]): string[] {
  const unique = [...new Set(addresses)];
  const isPreferred = (address: string): boolean => address.includes(':') === unique[0]?.includes(':');
  const preferred = unique.filter(isPreferred);
  const others = unique.filter((address) => !isPreferred(address));
  return [
    ...preferred.flatMap((address, i) => [address, ...others.slice(i, i + 1)]),
    ...others.slice(preferred.length),
  ];
}
