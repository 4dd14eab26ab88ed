/**
 * Registers and finds services, in the layout of Go's `naming/endpoints`: the key `SERVICE/ADDRESS`
 * has the value `{"Op":0,"Addr":"10.0.0.1:80","Metadata":…}`, and is attached to the lease of the
 * process that serves there.
 */
import type { CallOptions } from '../../wire/channel.ts';
import { checkClient, type Client } from '../client.ts';
import {
  callOptionSchema,
  validateOptions,
  type OptionSchema,
  waitOptionSchema,
  checkOptions,
} from '../known-options.ts';
import type { WaitOptions } from '../concurrency/session.ts';
import { EtcdError, isHistoryLost } from '../errors.ts';
import { interruptibleGenerator } from '../interruptible-generator.ts';
import { keepKeys } from './keep-key.ts';
import { keyWithPrefix } from './keys.ts';
import type { View, ViewOptions } from '../view/view.ts';
import { decideRecovery } from '../failover/retry.ts';
import { checkJsonValue } from '../checks/json-values.ts';

/** How long an endpoint stays registered after its process crashes, in seconds. */
const ttlSecondsDefault = 10;

/** An address at which a service can be reached. */
export interface ServiceEndpoint {
  /** The address, as `host:port`. */
  readonly address: string;
  /** Any JSON value; null when there is none. */
  readonly metadata: unknown;
}

/** The options of `registerService`. */
export interface RegistrationOptions extends WaitOptions {
  /** Any JSON value; `listService` and `watchService` return it. */
  readonly metadata?: unknown;
  /** How long the endpoint stays registered after its process crashes, in seconds. Default 10. */
  readonly ttlSeconds?: number | undefined;
}

const knownOptions = {
  ...waitOptionSchema,
  metadata: 'any',
  ttlSeconds: true,
} as const satisfies OptionSchema<RegistrationOptions>;

/** A registered endpoint. */
export interface Registration {
  /**
   * Removes the endpoint; resolves when it is removed. During an outage it throws after the TTL at the latest, and
   * the endpoint is left to expire, so a shutdown need not wait for it.
   */
  close(): Promise<void>;
}

/**
 * Registers an endpoint of a service until `close` is called or the process exits. Re-registers automatically if the
 * key is deleted or the lease expires, for example after a long outage.
 */
export async function registerService(
  client: Client,
  service: string,
  address: string,
  options: RegistrationOptions = {},
): Promise<Registration & AsyncDisposable> {
  options = checkOptions(options, arguments, 3, 'registerService(client, name, address, { ttlSeconds, metadata })');
  checkClient(client, 'registerService');
  validateOptions(options, knownOptions, 'registerService');
  for (const [what, text] of Object.entries({ service, address }))
    if (typeof text !== 'string' || text === '') throw new TypeError(`the ${what} must be a non-empty string`);
  const key = keyWithPrefix(service, `/${address}`);
  const { metadata, signal } = options;
  const ttlSeconds = options.ttlSeconds ?? ttlSecondsDefault;
  checkJsonValue(key, metadata, 'registerService');
  const kept = await keepKeys(client, [{ key, value: formatEndpoint(address, metadata) }], { ttlSeconds, signal });
  return { close: () => kept.close(), [Symbol.asyncDispose]: () => kept.close() };
}

/** The value of an endpoint's key. */
export const formatEndpoint = (address: string, metadata: unknown = null): string =>
  JSON.stringify({ Op: 0, Addr: address, Metadata: metadata });

/**
 * Returns the endpoints of a service, sorted by address. Keys that do not hold a valid registration are ignored, as in
 * etcd's Go client.
 */
export async function listService(
  client: Client,
  service: string,
  options: CallOptions = {},
): Promise<ServiceEndpoint[]> {
  options = checkOptions(options, arguments, 2, 'listService(client, name, { timeoutMs })');
  checkClient(client, 'listService');
  validateOptions(options, callOptionSchema, 'listService');
  const { kvs } = await client.get(keyWithPrefix(service, '/'), { ...options, prefix: true });
  return kvs.flatMap(({ key, value }) => parseEndpoint(service, String(key), String(value)));
}

/** Yields the current endpoints of a service, then the full list again after each change, until the signal fires. */
export function watchService(
  client: Client,
  service: string,
  options: WaitOptions = {},
): AsyncGenerator<ServiceEndpoint[], void, void> {
  options = checkOptions(options, arguments, 2, 'watchService(client, name, { signal })');
  checkClient(client, 'watchService');
  validateOptions(options, waitOptionSchema, 'watchService');
  return interruptibleGenerator(options.signal, (signal) => follow(client, service, signal));
}

async function* follow(
  client: Client,
  service: string,
  signal: AbortSignal,
): AsyncGenerator<ServiceEndpoint[], void, void> {
  let refusal: Error | undefined;
  const onStale = (_: boolean, cause?: Error): void => {
    if (!(cause instanceof EtcdError) || isHistoryLost(cause) || decideRecovery(cause, 'stream') === 'retry') return;
    refusal = cause;
    view?.close();
  };
  const view = await viewService(client, service, { signal, onStale }).catch((error: unknown) => {
    if (!signal.aborted) throw error;
  });
  if (view === undefined) return;
  try {
    const changes = view.changes();
    do yield listEndpoints(view);
    while ((await changes.next()).done !== true && !signal.aborted);
    if (refusal !== undefined) throw refusal;
  } finally {
    view.close();
  }
}

/** The endpoints of a service, kept current in memory. */
export interface Service {
  /** The registered endpoints, sorted by address. During an outage, the last known ones. */
  readonly endpoints: readonly ServiceEndpoint[];
  /** Whether `endpoints` may be out of date, as `View.stale` is. Always set by `discoverService`. */
  readonly stale?: boolean;
  /** Returns the next endpoint in round-robin order, or undefined if there is none. */
  pick(): ServiceEndpoint | undefined;
  /** Stops watching for changes. */
  close(): void;
}

/**
 * Keeps the endpoints of a service up to date in memory, until the result is closed or the signal fires.
 *
 *   const web = await discoverService(client, 'web');
 *   await fetch(`http://${web.pick()?.address}/`);
 */
export async function discoverService(
  client: Client,
  service: string,
  options: WaitOptions = {},
): Promise<Service & Disposable> {
  options = checkOptions(options, arguments, 2, 'discoverService(client, name, { signal })');
  checkClient(client, 'discoverService');
  validateOptions(options, waitOptionSchema, 'discoverService');
  let endpoints: readonly ServiceEndpoint[] | undefined;
  const view = await viewService(client, service, { signal: options.signal, onChange: () => (endpoints = undefined) });
  const current = (): readonly ServiceEndpoint[] => (endpoints ??= listEndpoints(view));
  // Processes that start together must not all begin with the same endpoint.
  let picks = Math.floor(Math.random() * current().length);
  return {
    get endpoints() {
      return current();
    },
    get stale() {
      return view.stale;
    },
    pick: () => current()[picks++ % current().length],
    close: () => view.close(),
    [Symbol.dispose]: () => view.close(),
  };
}

/**
 * Creates a live view of a service's endpoints. A key with an invalid value yields no endpoint, rather than its last
 * valid one.
 */
function viewService(
  client: Client,
  service: string,
  options: ViewOptions<ServiceEndpoint[]>,
): Promise<View<ServiceEndpoint[]>> {
  return client.view(keyWithPrefix(service, '/'), {
    ...options,
    parse: (text, key) => parseEndpoint(service, key, text),
  });
}

const listEndpoints = (view: View<ServiceEndpoint[]>): ServiceEndpoint[] =>
  [...view].flatMap(([, endpoints]) => endpoints);

function parseEndpoint(service: string, key: string, text: string): ServiceEndpoint[] {
  try {
    const { Addr, Metadata } = JSON.parse(text) as { readonly Addr?: unknown; readonly Metadata?: unknown };
    if (typeof Addr !== 'string' || Addr === '') return [];
    // Skip the keys of nested services: `api/v2/ADDRESS` is an endpoint of the service `api/v2`, not of `api`.
    return key.slice(service.length + 1).endsWith(`/${Addr}`) ? [] : [{ address: Addr, metadata: Metadata ?? null }];
  } catch {
    return [];
  }
}
