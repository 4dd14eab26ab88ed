/** Sends browser-like requests to the console without a network. The cluster is an in-process member. */
import { type ClusterAccess } from '../../../src/console/access.ts';
import { WebConsole, type ConsoleOptions } from '../../../src/console/console.ts';
import type { ConsoleParams, ConsoleResponse, ConsoleMethodName } from '../../../src/console/protocol.ts';
import { silentLog } from '../../../src/base/log.ts';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { RealClock } from '../../../src/host/real-clock.ts';
import { type EmbeddedMember, startMember, type StartMemberOptions } from '../../../src/server/embed.ts';
import type { HttpHeaders, HttpRequest, HttpResponse } from '../../../src/wire/http/http.ts';

export interface Reply {
  readonly status: number;
  readonly headers: HttpHeaders;
  readonly text: string;
}

export interface RequestOptions {
  readonly method?: string;
  readonly host?: string;
  readonly secure?: boolean;
  readonly peer?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string;
}

const here = '127.0.0.1:8080';

export function request(served: WebConsole, path: string, options: RequestOptions = {}): Promise<Reply> {
  return new Promise((resolve) => {
    const asked: HttpRequest = {
      method: options.method ?? 'GET',
      path,
      headers: new Map(Object.entries(options.headers ?? {})),
      host: options.host ?? here,
      protocol: '1.1',
      secure: options.secure ?? false,
      peer: { address: options.peer ?? '127.0.0.1:1', commonName: undefined, viaGateway: false },
      onData: undefined,
      onEnd: undefined,
      onAbort: undefined,
      pause: () => undefined,
      resume: () => undefined,
    };
    let status = 200;
    let headers: HttpHeaders = {};
    const parts: Buffer[] = [];
    const add = (chunk: Uint8Array | string | undefined): void => {
      if (chunk !== undefined) parts.push(Buffer.from(chunk as string));
    };
    const reply: { -readonly [K in keyof HttpResponse]: HttpResponse[K] } = {
      headSent: false,
      ended: false,
      bufferedBytes: 0,
      onDrain: undefined,
      head(code: number, given: HttpHeaders) {
        [status, headers] = [code, given];
        reply.headSent = true;
      },
      write(chunk: Uint8Array | string) {
        add(chunk);
        return true;
      },
      end(chunk?: Uint8Array | string) {
        add(chunk);
        reply.ended = true;
        resolve({ status, headers, text: Buffer.concat(parts).toString('utf8') });
      },
      abort: () => resolve({ status: 0, headers, text: '' }),
    };
    served.handle(asked, reply);
    asked.onData?.(utf8Bytes(options.body ?? ''));
    asked.onEnd?.();
  });
}

export interface ConsoleTestClient {
  readonly member: EmbeddedMember;
  readonly access: ClusterAccess;
  readonly served: WebConsole;
  readonly token: string;
  post(method: string, question: unknown, headers?: Readonly<Record<string, string>>): Promise<Reply>;
  params<M extends ConsoleMethodName>(method: M, question: ConsoleParams<M>): Promise<ConsoleResponse<M>>;
  /** Calls a streaming method, and returns all its responses. */
  lines<M extends ConsoleMethodName>(method: M, question: ConsoleParams<M>): Promise<ConsoleResponse<M>[]>;
  close(): Promise<void>;
}

export async function openConsole(
  options: Partial<ConsoleOptions> = {},
  flags: StartMemberOptions['flags'] = {},
): Promise<ConsoleTestClient> {
  const member = await startMember({ flags });
  const access: ClusterAccess = {
    user: '',
    client: member.client,
    detours: new Map(),
    network: { endpoints: ['in-process'], connect: () => member.channel() },
    member: () => member.client,
    metrics: () => Promise.resolve(member.metrics()),
    close: () => undefined,
  };
  const served = new WebConsole({
    page: '<style>a{}</style><script>1</script>',
    clock: new RealClock(),
    log: silentLog,
    readOnly: false,
    hosts: ['known.example'],
    publicUrls: [],
    publicFlag: '--public-url',
    client: member.client,
    open: ({ name }) => ({ ...access, user: name }),
    withoutUsers: 'there are no users',
    program: 'tsetcd',
    ...options,
  });
  const token = served.invite(access);
  const post: ConsoleTestClient['post'] = (method, question, headers = {}) =>
    request(served, `/api/${method}`, {
      method: 'POST',
      headers: { 'content-type': 'application/json', authorization: `Bearer ${token}`, ...headers },
      body: typeof question === 'string' ? question : JSON.stringify(question),
    });
  const fetchText = async (method: string, question: unknown): Promise<string> => {
    const { status, text } = await post(method, question);
    if (status !== 200) throw new Error(`${status} ${text}`);
    return text;
  };
  return {
    member,
    access,
    served,
    token,
    post,
    params: async (method, question) => JSON.parse(await fetchText(method, question)) as never,
    lines: async (method, question) =>
      (await fetchText(method, question))
        .trim()
        .split('\n')
        .map((line) => JSON.parse(line) as never),
    async close() {
      served.close();
      await member.close();
    },
  };
}
