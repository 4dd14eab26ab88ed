/** A TCP relay on a free port of 127.0.0.1, whose link to a local server a test can slow down or break. */
import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import { Link } from '../../bench/outages/link.mjs';

export class Relay {
  /** The server's endpoint, for new connections. */
  target: string;
  /** The bytes that the server has sent, on all connections. */
  responseBytes = 0;
  /** The number of connections that clients have opened. */
  connections = 0;
  readonly #requests = new Link({ isExact: false });
  readonly #responses = new Link({ isExact: false });
  readonly #sockets = new Set<Socket>();
  readonly #server = createServer({ noDelay: true }, (near) => this.#serve(near));
  #isDown = false;

  private constructor(target: string) {
    this.target = target;
  }

  static async start(target: string): Promise<Relay> {
    const relay = new Relay(target);
    await once(relay.#server.listen(0, '127.0.0.1'), 'listening');
    return relay;
  }

  get endpoint(): string {
    return `127.0.0.1:${(this.#server.address() as { port: number }).port}`;
  }

  /** The number of open sockets, on both sides. */
  get socketCount(): number {
    return this.#sockets.size;
  }

  /** Limits the rate of the responses, which all connections share. */
  throttleResponses(bytesPerSecond: number): void {
    this.#responses.mbitPerSecond = bytesPerSecond / 125_000;
  }

  delayResponses(ms: number): void {
    this.#responses.delayMs = ms;
  }

  /** Holds all data back, and keeps the connections open. */
  freeze(): void {
    this.#requests.cut();
    this.#responses.cut();
  }

  /** Delivers requests, but holds their responses back. */
  holdResponses(): void {
    this.#responses.cut();
  }

  /** Closes the open connections, and still accepts new ones. */
  closeConnections(): void {
    for (const socket of this.#sockets) socket.destroy();
  }

  /** Closes the open connections, and each new one. */
  disconnect(): void {
    this.#isDown = true;
    this.closeConnections();
  }

  heal(): void {
    this.#isDown = false;
    this.delayResponses(0);
    this.#requests.heal();
    this.#responses.heal();
  }

  close(): void {
    this.disconnect();
    this.#server.close();
  }

  #serve(near: Socket): void {
    this.connections++;
    if (this.#isDown) return void near.destroy();
    const far = connect({ host: '127.0.0.1', port: Number(this.target.split(':').at(-1)), noDelay: true });
    for (const socket of [near, far]) {
      this.#sockets.add(socket);
      socket.on('error', () => undefined).on('close', () => this.#sockets.delete(socket));
    }
    void this.#requests.relay(near, far);
    void this.#responses.relay(far, near);
    far.on('data', ({ length }) => (this.responseBytes += length));
  }
}
