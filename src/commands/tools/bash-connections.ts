/** The connections that the calls of `shell --bash` share. Nothing else is kept from one call to the next. */
import type { MethodDef } from '../../api/gen/methods.ts';
import { Code, RpcError } from '../../api/status.ts';
import { Client } from '../../client/client.ts';
import { FailoverConnection } from '../../client/connection.ts';
import { etcdErrorName } from '../../client/errors.ts';
import { isWriteRequest, mayWriteHaveApplied, passwordFailures } from '../../client/failover/retry.ts';
import { type CallLayer, PassThroughLayer } from '../../client/layers/layer.ts';
import type { ClientOptions } from '../../client/options.ts';
import type { ClientStream } from '../../wire/channel.ts';
import type { BashCall } from './bash-call.ts';

/** How long a connection is used, ms. After that, new DNS records and revoked access apply as for a new process. */
export const connectionLifetimeMs = 5000;
/** The most connections that are kept. The oldest is closed first. */
export const connectionsMax = 16;

interface KeptConnection {
  readonly layer: CallLayer;
  readonly openedMs: number;
}

export class ConnectionPool {
  readonly #connections = new Map<string, KeptConnection>();
  readonly #nowMs: () => number;
  readonly #open: (options: ClientOptions) => CallLayer;

  /** @param nowMs  the wall clock, which also counts the time of a suspended machine */
  constructor(nowMs: () => number, open = (options: ClientOptions): CallLayer => new FailoverConnection(options)) {
    this.#nowMs = nowMs;
    this.#open = open;
  }

  /** Returns a client for one call. Closing it leaves a working connection open. */
  async connect(call: BashCall, options: ClientOptions): Promise<Client> {
    const key = await identifyConnection(options).catch(() => call.decline());
    this.closeExpired();
    const kept = this.#connections.get(key);
    if (kept !== undefined) return new Client(new SharedLayer(kept.layer, call, true));
    if (this.#connections.size >= connectionsMax) this.#connections.values().next().value?.layer.close();
    // The key has the certificates' content, and a relative name may mean another file in a later call.
    const layer = this.#open({ ...options, tls: options.tls && { ...options.tls, renew: undefined } });
    this.#connections.set(key, { layer, openedMs: this.#nowMs() });
    return new Client(new SharedLayer(layer, call, false));
  }

  /** Call it only while no command uses a connection. */
  closeExpired(): void {
    for (const [key, { layer, openedMs }] of this.#connections)
      if (layer.closed || Math.abs(this.#nowMs() - openedMs) >= connectionLifetimeMs) {
        this.#connections.delete(key);
        layer.close();
      }
  }
}

/** Everything that goes into a connection. With a saved token, a new process would not need the password either. */
async function identifyConnection(options: ClientOptions): Promise<string> {
  const { endpoints, password, tls, tokens } = options;
  const token = tokens?.load();
  const secret = token === undefined && typeof password === 'function' ? await password() : undefined;
  const pem = [tls?.ca, tls?.cert, tls?.key].map((bytes) => bytes && Buffer.from(bytes).toString('latin1'));
  // The path of a socket may be relative.
  const directory = endpoints.some((endpoint) => /^unix/i.test(endpoint)) ? process.cwd() : undefined;
  return JSON.stringify([{ ...options, tls: tls?.insecureSkipVerify }, pem, token, secret, directory]);
}

/** One call's use of a connection. It counts the call's writes, and closes the connection after a failure. */
class SharedLayer extends PassThroughLayer {
  readonly #call: BashCall;
  readonly #isReused: boolean;
  #hasFailed = false;

  constructor(below: CallLayer, call: BashCall, isReused: boolean) {
    super(below);
    this.#call = call;
    this.#isReused = isReused;
  }

  override call: CallLayer['call'] = async (method, request, options) => {
    const isWrite = isWriteRequest(method as MethodDef, request);
    this.#call.beginRequest(isWrite);
    try {
      return await this.below.call(method, request, options);
    } catch (error) {
      const wasNotRun = isLoginFailure(error) || (error instanceof RpcError && error.unsent);
      if (isWrite && wasNotRun) this.#call.retractWrite();
      // Any other error is the cluster's answer, such as a denial.
      if (wasNotRun || mayWriteHaveApplied(error)) this.#recordFailure();
      throw error;
    }
  };

  override stream: CallLayer['stream'] = async (method, options) => {
    this.#call.beginRequest(false);
    const opened = await this.below.stream(method, options).catch((error: unknown) => {
      this.#recordFailure();
      throw error;
    });
    return { ...opened, stream: observeFailure(opened.stream, () => this.#recordFailure()) };
  };

  override login(timeoutMs: number): Promise<void> {
    return this.below.login(timeoutMs).catch((error: unknown) => {
      this.#recordFailure();
      throw error;
    });
  }

  override close(): void {
    if (this.#hasFailed) this.below.close();
  }

  /** A new process might not fail, or would fail at its login, with another status. */
  #recordFailure(): void {
    this.#hasFailed = true;
    if (this.#isReused) this.#call.preferProgram();
  }
}

/** A request is sent only after a login, and is repeated only if the cluster has refused its token. */
const isLoginFailure = (error: unknown): boolean =>
  passwordFailures.has(error as object) || (error instanceof RpcError && etcdErrorName(error.status) === 'authFailed');

/** Calls `onFailure` before the stream's own listener, if the transport ends it. */
function observeFailure<Req, Res>(stream: ClientStream<Req, Res>, onFailure: () => void): ClientStream<Req, Res> {
  return {
    set onMessage(listener: ClientStream<Req, Res>['onMessage']) {
      stream.onMessage = listener;
    },
    set onEnd(listener: ClientStream<Req, Res>['onEnd']) {
      stream.onEnd = (status) => {
        if (status.code !== Code.Canceled && mayWriteHaveApplied(new RpcError(status))) onFailure();
        listener?.(status);
      };
    },
    send: (request) => stream.send(request),
    halfClose: () => stream.halfClose(),
    cancel: () => stream.cancel(),
    pause: () => stream.pause(),
    resume: () => stream.resume(),
  };
}
