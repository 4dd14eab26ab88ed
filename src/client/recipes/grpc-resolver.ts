/**
 * Service names for @grpc/grpc-js: `etcd:///SERVICE` stands for all registered endpoints
 * (`services.ts`, or Go's `naming/endpoints`), and follows changes. The program passes its own copy
 * of grpc-js, since a resolver works only in the copy it was registered with.
 */
import { Code } from '../../api/status.ts';
import { checkClient, type Client } from '../client.ts';
import { type ServiceEndpoint, watchService } from './services.ts';
import { clientClosedError } from '../errors.ts';
import { pauseBeforeRetry } from '../failover/outage.ts';
import { checkArgumentCount, ignoredError } from '../checks/ignored-arguments.ts';
import { describeType } from '../checks/type-names.ts';

/** Pause before the next attempt when no member answered, ms. */
const retryDelayMs = 1000;

/** In grpc-js, `pick_first` keeps its connection when the list becomes empty. Changing the policy closes it. */
const emptyServiceConfig = { ok: true, value: { loadBalancingConfig: [{ round_robin: {} }], methodConfig: [] } };

interface Target {
  readonly authority?: string | undefined;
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
  serviceConfig: typeof emptyServiceConfig | null,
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
  checkArgumentCount(arguments, 3, 'registerGrpcResolver(grpc, client, scheme)');
  checkClient(client, 'registerGrpcResolver');
  if (typeof scheme !== 'string')
    throw ignoredError(`the scheme, ${describeType(scheme)}`, "registerGrpcResolver(grpc, client, 'etcd')");
  class EtcdResolver {
    readonly #service: string;
    readonly #listener: Listener;
    #running: AbortController | undefined;

    constructor(target: Target, listener: Listener) {
      // Only in the short form `etcd:/NAME` does the path begin with a slash that is not part of the name.
      this.#service = target.authority === undefined ? target.path.replace(/^\//, '') : target.path;
      this.#listener = listener;
    }

    static getDefaultAuthority(target: Target): string {
      // An HTTP/2 authority allows only the characters of a host and port.
      return target.path.replace(/^\//, '').replace(/[^\w.:~-]/g, '-');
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
            const value = found.flatMap(parseGrpcEndpoint);
            const config = value.length === 0 ? emptyServiceConfig : null;
            const note = value.length === 0 ? `no endpoint of "${this.#service}" is registered` : '';
            this.#listener({ ok: true, value }, {}, config, note);
            // An empty list only removes the connections. Calls wait until an error is reported too.
            if (value.length === 0) this.#fail(note, config);
          }
          throw clientClosedError();
        } catch (error) {
          if (signal.aborted) return;
          this.#fail(`the endpoints of "${this.#service}" cannot be looked up: ${String(error)}`, null);
          if (client.connection.closed) return;
          await pauseBeforeRetry('grpcResolver', error, signal, retryDelayMs);
        }
      }
    }

    #fail(details: string, config: Parameters<Listener>[2]): void {
      const error = { code: Code.Unavailable, details, metadata: new grpc.Metadata() };
      this.#listener({ ok: false, error }, {}, config, '');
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
