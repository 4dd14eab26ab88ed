/** A round-robin TCP load balancer in front of several members. */
import { connect, createServer, type Server, type Socket } from 'node:net';

export class Balancer {
  readonly #server: Server;
  readonly #sockets = new Set<Socket>();

  /** @param ports  the members' client ports on 127.0.0.1 */
  constructor(ports: readonly number[]) {
    let next = 0;
    this.#server = createServer((client) => {
      const member = connect(ports[next++ % ports.length] ?? 0, '127.0.0.1');
      for (const [from, to] of [
        [client, member],
        [member, client],
      ] as const) {
        this.#sockets.add(from);
        from.pipe(to);
        from.on('error', () => to.destroy());
        from.on('close', () => {
          this.#sockets.delete(from);
          to.destroy();
        });
      }
    });
  }

  listen(port: number): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#server.once('error', reject);
      this.#server.listen(port, '127.0.0.1', resolve);
    });
  }

  close(): void {
    this.#server.close();
    for (const socket of this.#sockets) socket.destroy();
  }
}
