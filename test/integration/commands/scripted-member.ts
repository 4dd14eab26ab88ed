/** A fake member whose responses a test can set at any time. It serves gRPC and HTTP on one port of 127.0.0.1. */
import { Auth, Cluster, KV, Lease, Maintenance, type MethodDef, Watch } from '../../../src/api/gen/methods.ts';
import { Backup, History } from '../../../src/api/gen/tsetcdpb.ts';
import type { MessageInit } from '../../../src/api/proto-io.ts';
import { Code, type Status } from '../../../src/api/status.ts';
import { RealClock } from '../../../src/host/real-clock.ts';
import { GrpcHandlerTable, type StreamCall } from '../../../src/wire/call.ts';
import { defaultWireLimits } from '../../../src/wire/server/limits.ts';
import { ClientListener, type ClientListenerOptions } from '../../../src/wire/server/listener.ts';
import { GrpcServer } from '../../../src/wire/server/server-call.ts';

const methods = [KV, Watch, Lease, Cluster, Maintenance, Auth, Backup, History].flatMap(
  (service) => Object.values(service) as MethodDef[],
);
const unknown = ({ name }: MethodDef): Status => ({ code: Code.Unimplemented, message: `unknown method ${name}` });

export class ScriptedMember {
  /** The received requests in order: method names for gRPC, and paths for HTTP. */
  readonly requests: string[] = [];
  /** HTTP response bodies by path. All other paths are not found. */
  readonly pages: Record<string, () => string> = {};
  readonly #answers = new Map<string, (request: unknown) => Uint8Array>();
  readonly #held = new Set<string>();
  readonly #streams = new Map<string, (call: StreamCall) => void>();
  #listener: ClientListener | undefined;

  static async start(options: Partial<Pick<ClientListenerOptions, 'tls' | 'grpcOnly'>> = {}): Promise<ScriptedMember> {
    const member = new ScriptedMember();
    const listener = new ClientListener({
      ...options,
      grpc: new GrpcServer({ table: member.#table(), limits: defaultWireLimits, clock: new RealClock() }),
      http: ({ path }, response) => {
        member.requests.push(path);
        const page = member.pages[path];
        response.head(page === undefined ? 404 : 200, {});
        response.end(page?.() ?? 'nothing here');
      },
    });
    await listener.listen({ host: '127.0.0.1', port: 0 });
    member.#listener = listener;
    return member;
  }

  #table(): GrpcHandlerTable {
    const table = new GrpcHandlerTable();
    for (const method of methods)
      if (method.requestStream || method.responseStream)
        table.addStream(method, (call) => {
          this.requests.push(method.name);
          const answer = this.#streams.get(method.path);
          if (answer === undefined) call.fail(unknown(method));
          else answer(call);
        });
      else
        table.addUnary(method, (call) => {
          this.requests.push(method.name);
          const answer = this.#answers.get(method.path);
          if (this.#held.has(method.path)) return;
          if (answer === undefined) call.fail(unknown(method));
          else call.replyEncoded([answer(call.request)]);
        });
    return table;
  }

  get endpoint(): string {
    return `127.0.0.1:${this.#listener?.port ?? 0}`;
  }

  get url(): string {
    return `http://${this.endpoint}`;
  }

  /** Sets the handler of a unary method. It can throw an `RpcError` to fail the call. */
  on<Req, Res>(method: MethodDef<Req, Res>, answer: (request: Req) => MessageInit<Res>): this {
    this.#answers.set(method.path, (request) => method.response.encode(answer(request as Req)));
    return this;
  }

  /** Makes all further calls of a method hang. */
  hold(method: Pick<MethodDef, 'path'>): this {
    this.#held.add(method.path);
    return this;
  }

  /**
   * Sets the handler of a streaming method. It returns the messages to send and the final status, which is OK by
   * default.
   */
  onStream<Req, Res>(
    method: MethodDef<Req, Res>,
    answer: (request: Req) => { readonly messages: readonly MessageInit<Res>[]; readonly end?: Status },
  ): this {
    this.#streams.set(method.path, (call) => {
      call.onMessage = (request) => {
        const { messages, end } = answer(request as Req);
        for (const message of messages) call.sendEncoded([method.response.encode(message)]);
        if (end === undefined) call.end();
        else call.fail(end);
      };
    });
    return this;
  }

  async close(): Promise<void> {
    await this.#listener?.close(0);
  }
}
