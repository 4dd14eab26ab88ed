/**
 * Blocks connections to non-loopback IP addresses, so that an example address such as 10.0.0.1 is never dialled. This
 * module is loaded for every test file.
 */
import net, { isIP } from 'node:net';

const mark = Symbol.for('tsetcd.loopback-only');
const isOwn = (host: string): boolean => isIP(host) === 0 || /^(127\.|0\.0\.0\.0$|::1?$|::ffff:127\.)/.test(host);

const prototype = net.Socket.prototype as net.Socket & { [mark]?: true };
if (prototype[mark] !== true) {
  prototype[mark] = true;
  const connect = prototype.connect as (this: net.Socket, ...args: unknown[]) => net.Socket;
  prototype.connect = function (this: net.Socket, ...args: unknown[]): net.Socket {
    // When Node calls `connect` internally, it passes all arguments as one array.
    const [first, second] = (Array.isArray(args[0]) ? args[0] : args) as unknown[];
    const host = typeof first === 'object' && first !== null ? (first as { host?: unknown }).host : second;
    if (typeof host !== 'string' || isOwn(host)) return connect.apply(this, args);
    setImmediate(() =>
      this.destroy(Object.assign(new Error(`connect EHOSTUNREACH ${host}`), { code: 'EHOSTUNREACH' })),
    );
    return this;
  } as typeof prototype.connect;
}
