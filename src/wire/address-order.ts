/**
 * Orders the addresses of a host name. Node tries the next address only if TCP cannot connect, but the kernel of a
 * frozen member still accepts connections.
 */
import type { Socket } from 'node:net';
import { HostDial } from './host-lookup.ts';

/** How many failed addresses are remembered: more than a cluster has. */
const failedMax = 32;

export class AddressOrder {
  /** The latest failure comes last. */
  #failed: string[] = [];
  #current: string | undefined;

  /** Calls `connect` with options that put failed addresses last, and notes the address to which its socket connects. */
  dial<T extends Socket>(connect: (options: HostDial['options']) => T): T {
    const dial = new HostDial((address) => this.#failed.indexOf(address));
    const socket = dial.track(connect(dial.options));
    return socket.once('connect', () => (this.#current = socket.remoteAddress));
  }

  /** Records that the latest connection has failed. */
  markFailed(): void {
    if (this.#current === undefined) return;
    this.#failed = [...this.#failed.filter((address) => address !== this.#current), this.#current].slice(-failedMax);
  }
}
