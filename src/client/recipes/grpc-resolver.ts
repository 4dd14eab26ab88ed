/**
 * Service names for @grpc/grpc-js: `etcd:///SERVICE` stands for all registered endpoints
 * (`services.ts`, or Go's `naming/endpoints`), and follows changes. The program passes its own copy
 * of grpc-js, since a resolver works only in the copy it was registered with.
 */
import { Code } from '../../api/status.ts';
import { checkClient, type Client } from '../client.ts';
import { type ServiceEndpoint, watchService } from './services.ts';
import { clientClock } from '../timers.ts';
import { sleep } from '../../base/sleep.ts';

/** Pause before the next attempt when no member answered, ms. */
const retryDelayMs = 1000;

interface Target {
  readonly path: string;
}
type Address = { readonly host: string; readonly port: number } | { readonly path: string };
interface Endpoint {
  addresses: Address[];
}
interface StatusLike {
  readonly code: number;
  readonly details: string;
  readonly metadata: unknown;
}

/** The parts of grpc-js 1.14 or later that the resolver needs. */
export interface GrpcModule {
  /** The class `Metadata`. */
  readonly Metadata: new () => unknown;
  /** The object with `registerResolver`. */
  readonly experimental: {
    // The parameter is typed `never` because grpc-js's own types change between releases. Tests check that the resolver
    // is compatible.
    registerResolver(scheme: string, resolver: never): void;
  };
}
type Listener = (
  endpoints: { readonly ok: true; readonly value: Endpoint[] } | { readonly ok: false; readonly error: StatusLike },
  attributes: Record<string, unknown>,
  serviceConfig: null,
  note: string,
) => boolean;

/**
 * Registers a grpc-js name resolver, so that `etcd:///SERVICE` resolves to the service's registered endpoints. Keep the
 * client open for as long as such names are used.
 *
 *   import * as grpc from '@grpc/grpc-js';
 *   registerGrpcResolver(grpc, client);
 *   new Greeter('etcd:///greeter', grpc.credentials.createInsecure(), { 'grpc.service_config': roundRobin });
 */
export function registerGrpcResolver(grpc: GrpcModule, client: Client, scheme = 'etcd'): void {
  checkClient(client, 'registerGrpcResolver');
  class EtcdResolver {
    readonly #service: string;
    readonly #listener: Listener;
    #running: AbortController | undefined;

    constructor(target: Target, listener: Listener) {
      this.#service = target.path.replace(/^\//, '');
      this.#listener = listener;
    }

    static getDefaultAuthority(target: Target): string {
      return target.path.replace(/^\//, '');
    }

    /**
     * Called by grpc-js to request an update. The first call starts the watch; later calls do nothing, since the watch
     * delivers all updates.
     */
    updateResolution(): void {
      if (this.#running !== undefined) return;
      this.#running = new AbortController();
      void this.#follow(this.#running.signal);
    }

    destroy(): void {
      this.#running?.abort();
      this.#running = undefined;
    }

    async #follow(signal: AbortSignal): Promise<void> {
      while (!signal.aborted) {
        try {
          for await (const found of watchService(client, this.#service, { signal })) {
            if (signal.aborted) return;
            const note = found.length === 0 ? `no endpoint of "${this.#service}" is registered` : '';
            this.#listener({ ok: true, value: found.flatMap(parseGrpcEndpoint) }, {}, null, note);
          }
        } catch (error) {
          if (signal.aborted) return;
          const details = `the endpoints of "${this.#service}" cannot be looked up: ${String(error)}`;
          this.#listener(
            { ok: false, error: { code: Code.Unavailable, details, metadata: new grpc.Metadata() } },
            {},
            null,
            '',
          );
        }
        await sleep(clientClock, retryDelayMs, signal);
      }
    }
  }
  grpc.experimental.registerResolver(scheme, EtcdResolver as never);
}

/** Parses `host:port`, `[::1]:port` or `unix:PATH`; returns an empty list for anything else. */
function parseGrpcEndpoint({ address }: ServiceEndpoint): Endpoint[] {
  if (address.startsWith('unix:'))
    return [{ addresses: [{ path: address.slice('unix:'.length).replace(/^\/\/(?=\/)/, '') }] }];
  const [, bracketed, plain, port] = /^(?:\[([^\]]+)\]|([^:]*)):(\d+)$/.exec(address) ?? [];
  if (port === undefined) return [];
  return [
    {
      addresses: [
        { host: bracketed ?? (plain === undefined || plain === '' ? 'localhost' : plain), port: Number(port) },
      ],
    },
  ];
}
