/**
 * Counts what each client has asked of this member in the last 10 to 20 seconds. A client is an IP address, a user and a
 * user agent, so one that keeps reconnecting stays one row.
 */
import { clientLoadScore } from '../../api/client-ranking.ts';
import type { ClientUsage, UsageResponse } from '../../api/gen/tsetcdpb.ts';
import type { Clock, Timer } from '../../base/clock.ts';
import { HandleList } from '../../base/handle-list.ts';
import type { CallPeerInfo } from '../../wire/call.ts';
import type { CompletedCallInfo, GrpcCallObserver, MethodObserver } from '../../wire/server/observer.ts';

const periodMs = 10_000;
/** Maximum number of rows per period. When it is reached, the less busy half is dropped. */
const rowsMax = 1024;
const reportedMax = 10;
/** Longer user names and user agents are truncated. */
const nameCharsMax = 120;

type Caller = Pick<CompletedCallInfo, 'metadata' | 'peer' | 'user'>;
type ClientName = Pick<ClientUsage, 'address' | 'user' | 'userAgent'>;

class ClientRows {
  readonly startMs: number;
  #rows = new Map<string, ClientUsage>();
  /** The row of each connection's last call, which spares most calls from building a name. */
  #recent = new WeakMap<CallPeerInfo, { readonly user: string | undefined; readonly row: ClientUsage }>();

  constructor(startMs: number) {
    this.startMs = startMs;
  }

  rowOfCaller({ metadata, peer, user }: Caller): ClientUsage {
    const recent = this.#recent.get(peer);
    if (recent !== undefined && recent.user === user) return recent.row;
    const row = this.row({
      address: peer.address.replace(/:\d+$/, ''),
      user: (user ?? '').slice(0, nameCharsMax),
      userAgent: String(metadata?.get('user-agent')?.[0] ?? '').slice(0, nameCharsMax),
    });
    this.#recent.set(peer, { user, row });
    return row;
  }

  row({ address, user, userAgent }: ClientName): ClientUsage {
    const name = JSON.stringify([address, user, userAgent]);
    const known = this.#rows.get(name);
    if (known !== undefined) return known;
    if (this.#rows.size >= rowsMax) {
      const kept = new Set(this.busiest(rowsMax / 2));
      this.#rows = new Map([...this.#rows].filter(([, row]) => kept.has(row)));
      this.#recent = new WeakMap();
    }
    const row = { address, user, userAgent, calls: 0, bytes: 0, keysScanned: 0, watchers: 0 };
    this.#rows.set(name, row);
    return row;
  }

  busiest(count: number, overMs = periodMs): ClientUsage[] {
    return [...this.#rows.values()]
      .sort((a, b) => clientLoadScore(b, overMs) - clientLoadScore(a, overMs))
      .slice(0, count);
  }
}

export class ClientTable {
  readonly #clock: Clock;
  /** The open watch streams. */
  readonly watchStreams = new HandleList<{ readonly caller: Caller; readonly stream: { readonly size: number } }>();
  #current: ClientRows;
  #previous: ClientRows;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#previous = new ClientRows(clock.mono());
    this.#current = new ClientRows(this.#previous.startMs);
  }

  /** Begins a new period at intervals, until the timer is cancelled. */
  start(): Timer {
    return this.#clock.every(periodMs, () => {
      [this.#previous, this.#current] = [this.#current, new ClientRows(this.#clock.mono())];
    });
  }

  /** Returns an observer that counts each call, and passes it on to `inner`. */
  over(inner: GrpcCallObserver): GrpcCallObserver {
    return { method: (m) => this.#observe(inner.method(m), m.requestStream || m.responseStream) };
  }

  #observe(inner: MethodObserver, isStream: boolean): MethodObserver {
    /** The size of the unary response that was just sent; `handled` follows at once. */
    let responseBytes = 0;
    return {
      started: () => inner.started(),
      received: (bytes, call) => {
        inner.received(bytes);
        if (isStream && call !== undefined) this.#count(call, 1, bytes);
      },
      sent: (bytes, call) => {
        inner.sent(bytes);
        if (isStream && call !== undefined) this.#count(call, 0, bytes);
        else responseBytes = bytes;
      },
      handled: (call, code, durationMs) => {
        inner.handled(call, code, durationMs);
        const row = this.#count(call, isStream ? 0 : 1, call.requestBytes.length + responseBytes);
        row.keysScanned += call.keysScanned ?? 0;
        responseBytes = 0;
      },
    };
  }

  countScanned(caller: Caller, keys: number): void {
    this.#current.rowOfCaller(caller).keysScanned += keys;
  }

  #count(caller: Caller, calls: number, bytes: number): ClientUsage {
    const row = this.#current.rowOfCaller(caller);
    row.calls += calls;
    row.bytes += bytes;
    return row;
  }

  /** Runs in steps, since there may be tens of thousands of watch streams. */
  *findBusiest(): Generator<undefined, Pick<UsageResponse, 'clients' | 'periodMs'>, undefined> {
    const total = new ClientRows(this.#previous.startMs);
    const overMs = Math.max(periodMs, Math.round(this.#clock.mono() - total.startMs));
    for (const part of [this.#previous, this.#current].flatMap((rows) => rows.busiest(rowsMax / 4))) {
      const row = total.row(part);
      for (const counter of ['calls', 'bytes', 'keysScanned'] as const) row[counter] += part[counter];
    }
    for (const { caller, stream } of this.watchStreams.items()) {
      total.rowOfCaller(caller).watchers += stream.size;
      yield;
    }
    return { clients: total.busiest(reportedMax, overMs), periodMs: overMs };
  }
}
