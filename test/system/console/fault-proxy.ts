/** A TCP proxy between browser, console and cluster that can close, delay or silently drop connections. */
import { type AddressInfo, connect as dial, type Server, type Socket } from 'node:net';
import { sleep } from '../../support/wait.mjs';

/** Forwards connections to a local port. */
export class FaultProxy {
  /** The delay added to each chunk sent to the target port. */
  delayMs = 0;
  /** Maps the browser-side socket of each WebSocket connection to its server-side socket. */
  readonly webSockets = new Map<Socket, Socket>();
  /** The last HTTP request line of each connection, keyed by the browser-side socket. */
  readonly #asked = new Map<Socket, { readonly line: string; readonly far: Socket }>();
  readonly #sockets = new Set<Socket>();
  readonly #lost = new Set<Socket>();

  to(port: number): (near: Socket) => void {
    return (near) => {
      const far = dial(port, '127.0.0.1');
      let sent = Promise.resolve();
      near.on('data', (chunk: Buffer) => {
        const text = chunk.toString('latin1');
        if (/^upgrade: websocket/im.test(text)) this.webSockets.set(near, far);
        const [line] = /^[A-Z]+ \/.* HTTP/.exec(text) ?? [];
        if (line !== undefined) this.#asked.set(near, { line, far });
        sent = sent.then(async () => {
          if (this.delayMs > 0) await sleep(this.delayMs);
          if (!this.#lost.has(far) && !far.destroyed) far.write(chunk);
        });
      });
      far.pipe(near);
      for (const socket of [near, far]) {
        this.#sockets.add(socket);
        socket.on('error', () => undefined);
      }
      near.on('close', () => {
        if (!this.#lost.has(far)) far.destroy();
      });
      far.on('close', () => near.destroy());
    };
  }

  /** Silently drops all further data sent to the browser on the open WebSockets. */
  silence(): void {
    for (const [near, far] of this.webSockets) far.unpipe(near).resume();
    this.webSockets.clear();
  }

  /** Silently drops all traffic on connections whose last request was for `path`. Neither side sees the other close. */
  lose(path: string): void {
    for (const [near, { line, far }] of this.#asked) {
      if (!line.includes(path)) continue;
      this.#lost.add(far);
      far.unpipe(near).resume();
    }
  }

  cut(): void {
    for (const socket of this.#sockets) socket.destroy();
    this.#sockets.clear();
  }

  close(server: Server): void {
    this.cut();
    server.close();
  }
}

export async function listen(server: Server, port = 0): Promise<number> {
  await new Promise<void>((resolve) => server.listen(port, '127.0.0.1', resolve));
  return (server.address() as AddressInfo).port;
}
