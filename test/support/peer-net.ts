/**
 * TCP proxies between the members of a cluster, with which tests simulate partitions. Each member advertises a proxy
 * port, which forwards to its real peer port.
 *
 * A link can be cut in either direction. Its data is held back instead of dropped, since TCP would retransmit it, until
 * the members' own timeouts apply. The dialling member is identified by the `X-Server-From` header of a connection's
 * first request, or by `registerDial`.
 */
import { connect, createServer, type Server, type Socket } from 'node:net';

/** Maximum size of the request header that is examined. */
const headBytesMax = 16 * 1024;

interface Link {
  readonly client: Socket;
  /** The local port of the member that dialled. */
  readonly port: number;
  readonly server: Socket;
  /** Name of the member that dialled, if it is known. */
  from: string | undefined;
  /** The id of the member that dialled, taken from its first request; undefined if that request has none. */
  fromId: string | undefined;
  readonly to: string;
}

export class PeerNet {
  readonly #doors = new Map<string, { readonly server: Server; readonly port: number }>();
  readonly #links = new Set<Link>();
  readonly #names = new Map<string, string>();
  /** Names of the members that will dial, by the local port of their connection. */
  readonly #expected = new Map<number, string>();
  /** The links that are cut, each as the string `from>to` with the members' names. */
  readonly #cut = new Set<string>();
  /** The added latency of each link in ms, keyed by `from>to`. */
  readonly #delays = new Map<string, number>();
  /** The links, as `from>to`, on which every connection is closed. */
  readonly #severed = new Set<string>();

  /** Opens the proxy port that the member `name` advertises. If `port` is 0, the system chooses one. */
  async add(name: string, peerPort: number, port = 0): Promise<number> {
    const server = createServer((client) => this.#accept(client, name, peerPort));
    await listen(server, port);
    const taken = (server.address() as { port: number }).port;
    this.#doors.set(name, { server, port: taken });
    return taken;
  }

  /** Refuses connections to `name` from now on, as if the member did not run. */
  async closePort(name: string): Promise<void> {
    const server = this.#doors.get(name)?.server;
    if (server?.listening !== true) return;
    const closed = new Promise((resolve) => server.close(resolve));
    for (const link of this.#links) if (link.to === name) end(link);
    await closed;
  }

  /** Refuses new connections to `name`, but keeps existing ones open. */
  refuse(name: string): void {
    this.#doors.get(name)?.server.close();
  }

  /** Opens the port of `name` again after `closePort` or `refuse`. */
  async reopen(name: string): Promise<void> {
    const door = this.#doors.get(name);
    if (door?.server.listening === false) await listen(door.server, door.port);
  }

  /** Assigns an id to a member's name. */
  registerId(name: string, id: bigint): void {
    this.#names.set(id.toString(16), name);
    for (const link of this.#links) this.#apply(link);
  }

  /** Records that the member `name` dials from `port`. With TLS, the proxy cannot read that from the request. */
  registerDial(port: number, name: string): void {
    const link = [...this.#links].find((l) => l.port === port);
    if (link === undefined) {
      this.#expected.set(port, name);
      return;
    }
    link.from = name;
    this.#apply(link);
  }

  /** From now on, holds back all data that the member `from` sends to the member `to`. */
  cut(from: string, to: string): void {
    this.#cut.add(`${from}>${to}`);
    for (const link of this.#links) this.#apply(link);
  }

  /** Delays everything that `from` sends to `to` by `ms`. */
  delay(from: string, to: string, ms: number): void {
    this.#delays.set(`${from}>${to}`, ms);
  }

  /** Ends the connections between two members, and each new one from now on. */
  sever(a: string, b: string): void {
    this.#severed.add(`${a}>${b}`).add(`${b}>${a}`);
    for (const link of this.#links) this.#apply(link);
  }

  heal(): void {
    this.#cut.clear();
    this.#severed.clear();
    this.#delays.clear();
    for (const link of this.#links) this.#apply(link);
  }

  async close(): Promise<void> {
    for (const link of this.#links) end(link);
    await Promise.all([...this.#doors.keys()].map((name) => this.closePort(name)));
  }

  #accept(client: Socket, to: string, peerPort: number): void {
    const server = connect(peerPort, '127.0.0.1');
    const port = client.remotePort ?? 0;
    const link: Link = { client, port, server, from: this.#expected.get(port), fromId: undefined, to };
    this.#expected.delete(port);
    this.#links.add(link);
    const over = (): void => {
      this.#links.delete(link);
      end(link);
    };
    for (const s of [client, server]) {
      s.setNoDelay(true);
      s.on('error', over);
      s.on('close', over);
      s.on('end', over);
    }
    const there = this.#sender(server, () => `${this.#from(link) ?? ''}>${to}`);
    const back = this.#sender(client, () => `${to}>${this.#from(link) ?? ''}`);
    let head = '';
    let read = false;
    client.on('data', (bytes: Buffer) => {
      if (!read) {
        head += bytes.toString('latin1');
        const id = /^x-server-from:\s*([0-9a-f]+)\s*$/im.exec(head)?.[1];
        read = id !== undefined || head.length > headBytesMax;
        if (id !== undefined) {
          link.fromId = id;
          head = '';
          this.#apply(link);
          // These bytes have just identified the sender. If its link is cut, hold them back too.
          if (client.isPaused()) {
            client.unshift(bytes);
            return;
          }
        } else if (head.includes('\r\n\r\n')) head = '';
      }
      there(bytes);
    });
    server.on('data', back);
    this.#apply(link);
  }

  /** Returns a function that writes to `socket` in order, after the delay of the link that `way` names. */
  #sender(socket: Socket, way: () => string): (bytes: Buffer) => void {
    const waiting: Buffer[] = [];
    let dueMs = 0;
    return (bytes) => {
      const now = performance.now();
      dueMs = Math.max(dueMs, now + (this.#delays.get(way()) ?? 0));
      if (dueMs <= now && waiting.length === 0) return void socket.write(bytes);
      waiting.push(bytes);
      // Timers may fire late or out of order, so each writes the oldest queued bytes.
      setTimeout(() => socket.write(waiting.shift() as Buffer), dueMs - now);
    };
  }

  #from(link: Link): string | undefined {
    return link.from ?? (link.fromId === undefined ? undefined : this.#names.get(link.fromId));
  }

  #apply(link: Link): void {
    const from = this.#from(link);
    if (from !== undefined && this.#severed.has(`${from}>${link.to}`)) {
      end(link);
      return;
    }
    hold(link.client, this.#isCut(from, link.to));
    hold(link.server, this.#isCut(link.to, from));
  }

  /** Whether a link is cut. If one end is unknown, the link counts as cut only if it is cut for every member. */
  #isCut(from: string | undefined, to: string | undefined): boolean {
    if (from !== undefined && to !== undefined) return this.#cut.has(`${from}>${to}`);
    const known = [...this.#names.values()];
    return (
      known.length > 1 &&
      known.every((n) => n === from || n === to || this.#cut.has(from === undefined ? `${n}>${to}` : `${from}>${n}`))
    );
  }
}

function listen(server: Server, port: number): Promise<void> {
  return new Promise((resolve, reject) => {
    server.once('error', reject);
    server.listen(port, '127.0.0.1', () => {
      server.off('error', reject);
      resolve();
    });
  });
}

function end({ client, server }: Link): void {
  client.destroy();
  server.destroy();
}

function hold(socket: Socket, held: boolean): void {
  if (held === socket.isPaused()) return;
  if (held) socket.pause();
  else socket.resume();
}
