/**
 * Orders the addresses of a host name. Node tries the next address only if TCP cannot connect, but the kernel of a
 * frozen member still accepts connections.
 */
import type { LookupFunction, Socket } from 'node:net';

/** How many failed addresses are remembered: more than a cluster has. */
const failedMax = 32;

export class AddressOrder {
  /** The latest failure comes last. */
  #failed: string[] = [];
  #current: string | undefined;

  /** Options for `net.connect` that put failed addresses last. */
  get dialOptions(): { readonly lookup?: LookupFunction; readonly autoSelectFamily?: true } {
    return this.#failed.length === 0 ? {} : { lookup: this.#lookup, autoSelectFamily: true };
  }

  /** Notes the address to which a new socket connects. */
  track(socket: Socket): Socket {
    return socket.once('connect', () => (this.#current = socket.remoteAddress));
  }

  /** Records that the latest connection has failed. */
  markFailed(): void {
    if (this.#current === undefined) return;
    this.#failed = [...this.#failed.filter((address) => address !== this.#current), this.#current].slice(-failedMax);
  }

  readonly #lookup: LookupFunction = (host, options, done) =>
    process.getBuiltinModule('node:dns').lookup(host, { ...options, all: true }, (error, found) => {
      found?.sort((a, b) => this.#failed.indexOf(a.address) - this.#failed.indexOf(b.address));
      done(error, found);
    });
}
