/** A member's peer port without a network: passes requests directly to the handler, and records the responses. */
import { silentLog } from '../../../../src/base/log.ts';
import { encodeRevisionTimes } from '../../../../src/store/times/times-file.ts';
import { RevisionTimesTable } from '../../../../src/store/times/times-table.ts';
import type { HttpTransport } from '../../../../src/server/peer/transport.ts';
import { MetricsRegistry } from '../../../../src/base/metrics.ts';
import type { PeerHttpResponse, PeerRequestOptions, PeerClient } from '../../../../src/server/peer/peer-client.ts';
import { PeerMetrics } from '../../../../src/server/peer/peer-metrics.ts';
import { type PeerRoutes, type PeerRoutesOptions, createPeerRoutes } from '../../../../src/server/peer/routes.ts';
import { StoreTransferInbox } from '../../../../src/server/peer/snapshot/store-inbox.ts';
import { indexReceivedStore } from '../../../../src/server/start/index-received-store.ts';
import type { HttpHeaders, HttpRequest, HttpResponse } from '../../../../src/wire/http/http.ts';
import { FaultyDisk } from '../../../support/faulty-disk.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { PeerTimeoutError } from '../../../../src/server/peer/peer-client.ts';

export type Headers = Readonly<Record<string, string>>;

/** The response to a request so far. `status` is 0 until the response starts. */
export interface Exchange {
  readonly status: number;
  readonly headers: Headers;
  readonly text: string;
  readonly ended: boolean;
  readonly request: HttpRequest;
  readonly response: HttpResponse;
}

export const localIdentity = { memberId: 1n, clusterId: 0x9cn, serverVersion: '3.7.1', peerUrls: () => ['http://a:1'] };

export class PeerPort {
  readonly clock = new FakeClock();
  readonly disk = new FaultyDisk(this.clock);
  readonly times = new RevisionTimesTable();
  readonly inbox = new StoreTransferInbox({
    disk: this.disk,
    clock: this.clock,
    dir: 'snap',
    databasePath: (index) => `snap/${index}.snap.db`,
    buildIndex: (dir) => indexReceivedStore(dir, { disk: this.disk, clock: this.clock, log: silentLog }),
  });
  readonly #routes: PeerRoutes;

  /** `member` is a partial fake. A route that needs one of its missing properties fails. */
  constructor(member: object, transport: object = {}, rowCopy: PeerRoutesOptions['rowCopy'] = () => undefined) {
    this.disk.mkdir('snap', 0o700);
    this.#routes = createPeerRoutes({
      member: {
        memberId: localIdentity.memberId,
        clock: this.clock,
        log: silentLog,
        random: { u64: () => 7n },
        ...member,
      } as never,
      serverVersion: localIdentity.serverVersion,
      transport: { own: localIdentity, ...transport } as unknown as HttpTransport,
      metrics: new PeerMetrics(new MetricsRegistry()),
      disk: this.disk,
      snapDir: 'snap',
      databasePath: (index) => `snap/${index}.snap.db`,
      rowCopy,
      inbox: this.inbox,
      timesFrom: (revision) => encodeRevisionTimes(this.times, revision),
    });
  }

  /** Sends a request. Without `body`, the request stays open so that the test can stream one. */
  request(method: string, path: string, headers: Headers = {}, body?: Uint8Array | string): Exchange {
    const exchange = { status: 0, headers: {} as Headers, text: '', ended: false };
    const lower = Object.entries(headers).map(([name, value]) => [name.toLowerCase(), value] as const);
    const request = {
      method,
      path,
      headers: new Map(lower),
      pause: () => undefined,
      resume: () => undefined,
    } as unknown as HttpRequest;
    const parts: Buffer[] = [];
    const response = {
      head: (status: number, sent: HttpHeaders) => Object.assign(exchange, { status, headers: sent }),
      write: (chunk: Uint8Array) => parts.push(Buffer.from(chunk)) > 0,
      end: (chunk: Uint8Array | string = '') => {
        parts.push(Buffer.from(chunk as string));
        Object.assign(exchange, { text: Buffer.concat(parts).toString('latin1'), ended: true });
      },
    } as unknown as HttpResponse;
    this.#routes.handler(request, response);
    if (body !== undefined) {
      request.onData?.(Buffer.from(body as string));
      request.onEnd?.();
    }
    return Object.assign(exchange, { request, response });
  }

  /** A PeerClient that sends its requests to this port. */
  get client(): PeerClient {
    const ask = (
      options: PeerRequestOptions,
      done: (error: Error | undefined, answer: PeerHttpResponse | undefined) => void,
    ): { cancel(): void } => {
      const { status, headers, text } = this.request(options.method, options.path, options.headers, options.body ?? '');
      if (status === 0) done(new PeerTimeoutError('timed out'), undefined);
      else done(undefined, { status, headers, body: Buffer.from(text, 'latin1') });
      return { cancel: () => undefined };
    };
    return { request: ask } as unknown as PeerClient;
  }

  close(): void {
    this.#routes.close();
  }
}
