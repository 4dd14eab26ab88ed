/**
 * Registers and finds services, in the layout of Go's `naming/endpoints`: the key `SERVICE/ADDRESS`
 * has the value `{"Op":0,"Addr":"10.0.0.1:80","Metadata":…}`, and is attached to the lease of the
 * process that serves there.
 */
import type { KeyValue } from '../../api/gen/mvccpb.ts';
import { utf8Text } from '../../base/bytes.ts';
import type { CallOptions } from '../../wire/channel.ts';
import type { GetAnswer } from '../answers.ts';
import { checkClient, type Client } from '../client.ts';
import { callOptions, checkOptions, type Known, waitOptions } from '../known-options.ts';
import { Session, type WaitOptions } from '../session.ts';
import { sleep } from '../connection.ts';
import { leavable } from '../leavable.ts';
import { despiteOutages } from '../outage.ts';
import { keepKey } from './keep-key.ts';
import { changed, keyUnder } from './keys.ts';
import { revisionOf } from '../revision.ts';

/** How long the endpoint of a dead process is still found, seconds. */
const ttlSecondsDefault = 10;
/** Pause before a lost registration is tried again, ms. */
const againMs = 1000;

/** An address at which a service can be reached. */
export interface ServiceEndpoint {
  /** `host:port`. */
  readonly address: string;
  /** Any JSON value; null when there is none. */
  readonly metadata: unknown;
}

/** How an endpoint is registered. */
export interface RegistrationOptions extends WaitOptions {
  /** Any JSON value; `listService` and `watchService` return it. */
  readonly metadata?: unknown;
  /** How long the endpoint is still found after its process died, seconds. Default 10. */
  readonly ttlSeconds?: number | undefined;
}

const knownOptions = { ...waitOptions, metadata: true, ttlSeconds: true } as const satisfies Known<RegistrationOptions>;

/** A registered endpoint. */
export interface Registration {
  /** Removes the endpoint; resolves when it is removed. */
  close(): Promise<void>;
}

/**
 * Registers an endpoint until `close` is called or the process dies. Registers again by itself when
 * somebody deleted its key, or when the lease expired, for example after a long outage.
 */
export async function registerService(
  client: Client,
  service: string,
  address: string,
  options: RegistrationOptions = {},
): Promise<Registration> {
  checkClient(client, 'registerService');
  checkOptions(options, knownOptions, 'registerService');
  for (const [what, text] of Object.entries({ service, address }))
    if (typeof text !== 'string' || text === '') throw new TypeError(`the ${what} must be a text that is not empty`);
  const key = keyUnder(service, `/${address}`);
  const value = JSON.stringify({ Op: 0, Addr: address, Metadata: options.metadata ?? null });
  let revision = 0;
  const enter = async (signal: AbortSignal | undefined): Promise<Session> => {
    const session = await Session.create(client, { ttlSeconds: options.ttlSeconds ?? ttlSecondsDefault, signal });
    try {
      revision = revisionOf(await client.put(key, value, { lease: session.lease, signal }));
      return session;
    } catch (error) {
      await session.close({ timeoutMs: againMs }).catch(() => undefined);
      throw error;
    }
  };
  const over = new AbortController();
  let session = await enter(options.signal);
  const stay = async (): Promise<void> => {
    while (!over.signal.aborted && !client.connection.closed) {
      await keepKey(session, { key, value, revision }, over.signal);
      while (session.lost.aborted && !over.signal.aborted && !client.connection.closed) {
        try {
          session = await enter(over.signal);
        } catch {
          await sleep(againMs, over.signal).catch(() => undefined);
        }
      }
    }
  };
  const staying = stay();
  return {
    async close() {
      over.abort();
      await staying;
      await session.close();
    },
  };
}

/** The endpoints of a service, sorted by address. Keys with other content are ignored, as in Go. */
export async function listService(client: Client, service: string, options: CallOptions = {}): Promise<ServiceEndpoint[]> {
  checkClient(client, 'listService');
  checkOptions(options, callOptions, 'listService');
  const prefix = keyUnder(service, '/');
  const { kvs } = await client.get(prefix, { ...options, prefix: true });
  return kvs.flatMap((kv) => endpointOf(kv, prefix));
}

/**
 * Yields all endpoints of a service: first the present ones, then the new list after each change,
 * until the signal fires.
 */
export function watchService(client: Client, service: string, options: WaitOptions = {}): AsyncGenerator<ServiceEndpoint[], void, void> {
  checkClient(client, 'watchService');
  checkOptions(options, waitOptions, 'watchService');
  return leavable(options.signal, (signal) => follow(client, service, { signal }));
}

async function* follow(client: Client, service: string, options: WaitOptions): AsyncGenerator<ServiceEndpoint[], void, void> {
  const key = keyUnder(service, '/');
  const stopped = (): boolean => options.signal?.aborted === true;
  const read = (): Promise<GetAnswer> => client.get(key, { prefix: true, signal: options.signal });
  for (let isFirst = true; !stopped(); isFirst = false) {
    try {
      const { kvs, header } = await (isFirst ? read() : despiteOutages(read, options.signal));
      yield kvs.flatMap((kv) => endpointOf(kv, key));
      const changes = [
        { key, prefix: true, type: 'put' },
        { key, prefix: true, type: 'delete' },
      ] as const;
      await changed(client, changes, revisionOf({ header }), options);
    } catch (error) {
      if (stopped()) return;
      throw error;
    }
  }
}

/** @param prefix  the service's name and a slash */
function endpointOf(kv: KeyValue, prefix: Uint8Array): ServiceEndpoint[] {
  try {
    const { Addr, Metadata } = JSON.parse(utf8Text(kv.value)) as { readonly Addr?: unknown; readonly Metadata?: unknown };
    if (typeof Addr !== 'string' || Addr === '') return [];
    // `api/v2/ADDRESS` is an endpoint of the service `api/v2`, not of `api`.
    return utf8Text(kv.key.subarray(prefix.length)).endsWith(`/${Addr}`) ? [] : [{ address: Addr, metadata: Metadata ?? null }];
  } catch {
    return [];
  }
}
