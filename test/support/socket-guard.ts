/**
 * Prevents connections from this process to any server that the test has not started, whatever
 * address a command line names or uses by default.
 */
import net from 'node:net';
import { stubModule } from './stub-module.ts';

export interface SocketGuard {
  /** Refused addresses, as `host:port`. */
  readonly refused: readonly string[];
  /** Allows all connections again. */
  restore(): void;
}

/**
 * @param ports  allowed ports of 127.0.0.1
 * @param onDial  called with each socket that begins to connect to one of them
 */
export function installSocketGuard(
  ports: readonly number[],
  onDial: (socket: net.Socket) => void = () => undefined,
): SocketGuard {
  const refused: string[] = [];
  const connect = net.Socket.prototype.connect as (this: net.Socket, ...args: unknown[]) => net.Socket;
  const guarded = function (this: net.Socket, ...args: unknown[]): net.Socket {
    // When Node calls `connect` internally, it passes all arguments as one array.
    const [first, second] = (Array.isArray(args[0]) ? args[0] : args) as unknown[];
    const { port, host, path } = (typeof first === 'object' ? first : { port: first, host: second }) as Partial<
      net.TcpSocketConnectOpts & net.IpcSocketConnectOpts
    >;
    // Node's HTTP client passes `path: null` for a TCP connection, so treat null like undefined.
    if (
      (path ?? undefined) === undefined &&
      ['127.0.0.1', 'localhost', undefined].includes(host) &&
      ports.includes(Number(port))
    ) {
      onDial(this);
      return connect.apply(this, args);
    }
    refused.push(path ?? `${host}:${port}`);
    setImmediate(() =>
      this.destroy(Object.assign(new Error('connect ECONNREFUSED: not of this test'), { code: 'ECONNREFUSED' })),
    );
    return this;
  };
  const restore = stubModule(net.Socket.prototype, { connect: guarded as typeof net.Socket.prototype.connect });
  return { refused, restore };
}
