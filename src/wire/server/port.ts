/**
 * A listening port. It is bound before anything is served on it, so that an address conflict is detected before any
 * work is done.
 */
import { unlinkSync } from 'node:fs';
import { createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import { toListenOptions } from '../../base/host-port.ts';

export interface ListenAddress {
  /**
   * For TCP: the host (an IP address, a name, or empty for all interfaces) and the port (0 chooses
   * a free one).
   */
  readonly host?: string | undefined;
  readonly port?: number | undefined;
  /** For a unix socket: its path. A leftover socket file is deleted first. */
  readonly path?: string | undefined;
}

/**
 * Connections that may wait until the port is served; about as many as in the kernel's own queue.
 */
const waitingMax = 1024;
/** Maximum bytes read from a waiting connection to detect that it has closed; more than a health probe's request. */
const waitingBytesMax = 16 * 1024;
/** Length of the kernel's accept queue, which fills while the process is busy. */
const backlog = 4096;

/** The connections that count against one limit. */
export interface SharedConnectionCount {
  open: number;
  /** When a refused connection was last logged, monotonic ms. */
  refusalLoggedMs?: number;
  /** The open connections of each listener, from which that log line finds the busiest address. */
  listeners?: Set<ReadonlySet<Socket>>;
}

/** Limits for the connections that arrive before a port is being served. Connections beyond the limits are closed. */
export interface PendingConnectionLimits {
  /**
   * The shared connection count. Waiting connections count towards it, since they hold file descriptors just as served
   * ones do.
   */
  readonly shared: SharedConnectionCount;
  readonly sharedMax: number;
  /** The number of connections that may wait on this port even if other ports have used up the shared limit. */
  readonly own: number;
}

export class BoundPort {
  readonly #server: Server;
  /** The limits for waiting connections. Set this before the first connection arrives. */
  room: PendingConnectionLimits = { shared: { open: 0 }, sharedMax: waitingMax, own: 0 };
  /** Waiting sockets, each with a function that ends its wait and pushes back the bytes that were read. */
  readonly #waiting = new Map<Socket, () => void>();
  #serve: ((socket: Socket) => void) | undefined;

  protected constructor(server: Server) {
    this.#server = server;
    server.on('connection', (socket: Socket) => {
      if (this.#serve !== undefined) {
        this.#serve(socket);
        return;
      }
      socket.on('error', () => socket.destroy());
      const { shared, sharedMax, own } = this.room;
      const here = this.#waiting.size;
      if (here >= waitingMax || (here >= own && shared.open >= sharedMax)) {
        socket.destroy();
        return;
      }
      this.#wait(socket);
    });
  }

  /**
   * Holds a connection until the port is being served or the client disconnects. The socket is read meanwhile, since
   * that is the only way to detect a disconnect.
   */
  #wait(socket: Socket): void {
    const { shared } = this.room;
    const chunks: Buffer[] = [];
    let bytes = 0;
    const onData = (chunk: Buffer): void => {
      chunks.push(chunk);
      bytes += chunk.length;
      if (bytes >= waitingBytesMax) socket.pause();
    };
    const onEnd = (): void => {
      leave();
      socket.destroy();
    };
    const leave = (): void => {
      this.#waiting.delete(socket);
      shared.open--;
      socket.off('data', onData).off('end', onEnd).off('close', onEnd).pause();
    };
    this.#waiting.set(socket, () => {
      leave();
      if (bytes > 0 && !socket.destroyed) socket.unshift(Buffer.concat(chunks));
    });
    shared.open++;
    socket.on('data', onData).on('end', onEnd).on('close', onEnd).resume();
  }

  /**
   * @param failed  called when a connection could not be accepted
   * @throws the system's error, such as EADDRINUSE
   */
  static async bind(address: ListenAddress, failed: (error: Error) => void = () => {}): Promise<BoundPort> {
    return new BoundPort(await bindServer(address, failed));
  }

  /** `host:port`, or the socket's path; empty once it is closed. */
  get address(): string {
    const address = this.#server.address() as AddressInfo | string | null;
    if (address === null) return '';
    if (typeof address === 'string') return address;
    return address.family === 'IPv6' ? `[${address.address}]:${address.port}` : `${address.address}:${address.port}`;
  }

  /** The port's number; 0 for a unix socket. */
  get number(): number {
    const address = this.#server.address();
    return typeof address === 'object' && address !== null ? address.port : 0;
  }

  /** Passes all waiting and future connections to `accept`. They are paused, and have `noDelay` set. */
  serve(accept: (socket: Socket) => void): void {
    this.#serve = accept;
    for (const socket of this.#takeWaiting()) if (!socket.destroyed) accept(socket);
  }

  #takeWaiting(): Socket[] {
    const sockets = [...this.#waiting.keys()];
    for (const endWait of this.#waiting.values()) endWait();
    return sockets;
  }

  /**
   * Stops accepting connections, and closes the waiting ones. Connections that are already being served are left to
   * their listener.
   */
  close(): void {
    for (const socket of this.#takeWaiting()) socket.destroy();
    this.#server.close();
  }
}

/** Opens a listening server. @throws the system's error, such as EADDRINUSE */
export function bindServer(address: ListenAddress, failed: (error: Error) => void = () => {}): Promise<Server> {
  const server = createServer({ noDelay: true, pauseOnConnect: true });
  return new Promise((resolve, reject) => {
    server.once('error', reject);
    const listening = (): void => {
      server.removeListener('error', reject);
      server.on('error', failed);
      resolve(server);
    };
    if (address.path !== undefined) {
      removeSocketFile(address.path);
      server.listen(address.path, listening);
    } else server.listen({ ...toListenOptions(address), backlog }, listening);
  });
}

/** Deletes a stale socket file left by an earlier process. */
function removeSocketFile(path: string): void {
  try {
    unlinkSync(path);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
  }
}
