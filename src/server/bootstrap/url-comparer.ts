/**
 * Compares lists of peer URLs. One list may contain a host's name, the other its address, so hosts
 * are resolved when the texts differ. `localhost` is not resolved, since it means a different
 * machine on each member.
 *
 * Source: etcd pkg/netutil, `URLStringsEqual`.
 */
import type { Clock } from '../../base/clock.ts';
import { sleep } from '../../base/sleep.ts';
import { bracketHost } from '../../base/host-port.ts';
import { normalizeMemberUrl } from '../../base/text/member-url.ts';

/** Returns the first address of a host; undefined while there is none. */
export type HostResolver = (host: string) => Promise<string | undefined>;

/**
 * Time limit for resolving names, ms. Some names, such as those of pods, appear only while the
 * members of a cluster start, so the lookup is repeated.
 */
const resolveMsMax = 30_000;
const retryMs = 1000;

/** The result of comparing two URL lists. `unknownHost` is set if a host name could not be resolved. */
export interface UrlComparisonResult {
  readonly same: boolean;
  readonly left: readonly string[];
  readonly right: readonly string[];
  readonly unknownHost: string | undefined;
}

export class PeerUrlComparer {
  readonly #clock: Pick<Clock, 'mono' | 'after'>;
  readonly #resolve: HostResolver | undefined;
  readonly #addresses = new Map<string, string>();
  #endMs: number | undefined;

  /**
   * Use one instance for all comparisons during startup, so that they share DNS results and the resolution timeout.
   * Without `resolve`, URLs are compared only as strings.
   */
  constructor(clock: Pick<Clock, 'mono' | 'after'>, resolve: HostResolver | undefined) {
    this.#clock = clock;
    this.#resolve = resolve;
  }

  async compare(a: readonly string[], b: readonly string[]): Promise<UrlComparisonResult> {
    const left = a.map(normalizeMemberUrl).sort();
    const right = b.map(normalizeMemberUrl).sort();
    const asText = { same: equalLists(left, right), left, right, unknownHost: undefined };
    if (asText.same || left.length !== right.length || this.#resolve === undefined) return asText;
    const resolved: string[][] = [];
    for (const list of [left, right]) {
      const out: string[] = [];
      for (const url of list) {
        const host = hostToResolve(url);
        const address = host === undefined ? undefined : await this.#address(host);
        if (host !== undefined && address === undefined) return { ...asText, unknownHost: host };
        out.push(address === undefined ? url : withHost(url, address));
      }
      resolved.push(out.sort());
    }
    const [l = [], r = []] = resolved;
    return { same: equalLists(l, r), left: l, right: r, unknownHost: undefined };
  }

  async #address(host: string): Promise<string | undefined> {
    const known = this.#addresses.get(host);
    if (known !== undefined) return known;
    this.#endMs ??= this.#clock.mono() + resolveMsMax;
    for (;;) {
      const address = await this.#resolve?.(host);
      if (address !== undefined) this.#addresses.set(host, address);
      if (address !== undefined || this.#clock.mono() + retryMs > this.#endMs) return address;
      await sleep(this.#clock, retryMs);
    }
  }
}

/**
 * The host of a URL if it has to be resolved; undefined for addresses, `localhost` and unix
 * sockets.
 */
function hostToResolve(url: string): string | undefined {
  const host = /^https?:\/\/([^:/[\]]+):\d+/.exec(url)?.[1];
  return host === undefined || host === 'localhost' || /^[\d.]+$/.test(host) ? undefined : host;
}

function withHost(url: string, address: string): string {
  return url.replace(/^(https?:\/\/)[^:/]+/, (_all, scheme: string) => scheme + bracketHost(address));
}

function equalLists(a: readonly string[], b: readonly string[]): boolean {
  return a.length === b.length && a.every((url, i) => url === b[i]);
}
