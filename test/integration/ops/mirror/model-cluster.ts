/**
 * A fake cluster and client with only the features that a mirror uses. It has no timers, so a simulation takes
 * milliseconds.
 */
import type { Compare, RangeRequest, RequestOp, TxnRequest } from '../../../../src/api/gen/etcdserverpb.ts';
import type { KeyValue } from '../../../../src/api/gen/mvccpb.ts';
import { Code, errors, RpcError, type Status } from '../../../../src/api/status.ts';
import type { Client } from '../../../../src/client/client.ts';
import { EtcdError } from '../../../../src/client/errors.ts';

export interface ModelState {
  revision: number;
  compacted: number;
  /** Every version of every key, oldest first. A deletion has version 0. */
  readonly log: Row[];
  readonly leases: Map<bigint, number>;
}
type Row = KeyValue & { readonly name: string };
export type Write = readonly [name: string, value: string | undefined];

const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString('latin1');
const failure = (status: Status): EtcdError => new EtcdError(new RpcError(status), 'model');
const copyState = (state: ModelState): ModelState => ({ ...state, log: [...state.log], leases: new Map(state.leases) });
export const emptyState: ModelState = { revision: 1, compacted: 0, log: [], leases: new Map() };
let lastLeaseId = 0n;

function inRange({ key, rangeEnd }: Partial<RangeRequest>): (row: Row) => boolean {
  const [from, to] = [text(key!), rangeEnd && text(rangeEnd)];
  return ({ name }) => (to === undefined ? name === from : name >= from && name < to);
}

export class ModelCluster {
  readonly prefix = Buffer.from('app/');
  readonly #clusterId: bigint;
  #state = copyState(emptyState);
  #waiting: (() => void)[] = [];
  /** Called before each request that a mirror sends to this cluster. */
  onCall = (): void => {};
  /** Called for each value that a mirror deletes or overwrites. */
  onDiscard = (_value: string): void => {};
  /** Whether watches hold back their events, as on a slow link. */
  isWatchPaused = false;
  /** Every lease id that was ever granted. It is tracked because etcd keeps such ids in memory. */
  readonly leaseIds = new Set<bigint>();

  readonly client = {
    endpoints: ['model'],
    connection: { endpoints: ['model'], closed: false },
    keepLease: (id: bigint) => ({ stop: () => this.#state.leases.delete(id) }),
    call: async ({ name }: { name: string }, request: never, { signal }: { signal?: AbortSignal }) => {
      this.onCall();
      signal?.throwIfAborted();
      return { ...this.#handle(name, request), header: { clusterId: this.#clusterId, revision: this.#state.revision } };
    },
    watchRange: (range: RangeRequest, options: { startRevision: number; signal: AbortSignal }) =>
      Object.assign(this.#watch(range, options.startRevision, options.signal), {
        observe() {},
        cancel() {},
        requestProgress() {},
      }),
  } as unknown as Client;

  constructor(clusterId: bigint) {
    this.#clusterId = clusterId;
  }

  contents(): Map<string, string> {
    return new Map(
      [...this.#read()].filter(([name]) => name.startsWith('app/')).map(([name, { value }]) => [name, text(value)]),
    );
  }

  write(writes: readonly Write[]): void {
    const [now, modRevision] = [this.#read(), this.#state.revision + 1];
    for (const [name, value] of writes) {
      const { createRevision = modRevision, version = 0 } = now.get(name) ?? {};
      if (value === undefined && version === 0) continue;
      const pair = { name, key: Buffer.from(name), value: Buffer.from(value ?? ''), lease: 0n };
      this.#state.log.push({ ...pair, createRevision, modRevision, version: value === undefined ? 0 : version + 1 });
      this.#state.revision = modRevision;
    }
    for (const wake of this.#waiting.splice(0)) wake();
  }

  compact(): void {
    this.#state.compacted = this.#state.revision;
  }

  backUp(): ModelState {
    return copyState(this.#state);
  }

  /** Restores a backup, closes all watches, and expires the short leases of running mirrors. */
  restore(backup: ModelState, bumpRevision = 0): void {
    this.#state = { ...copyState(backup), revision: backup.revision + bumpRevision };
    for (const [id, ttl] of this.#state.leases) if (ttl < 60) this.#state.leases.delete(id);
    if (bumpRevision > 0) this.compact();
    this.write([]);
  }

  #read(revision = Infinity): Map<string, Row> {
    const rows = new Map<string, Row>();
    for (const row of this.#state.log) {
      if (row.modRevision > revision) break;
      if (row.version === 0) rows.delete(row.name);
      else rows.set(row.name, row);
    }
    return rows;
  }

  #handle(method: string, request: RangeRequest & TxnRequest & { ID: bigint; TTL: number }): object {
    const { leases, compacted, revision } = this.#state;
    switch (method) {
      case 'Range': {
        const at = request.revision || revision;
        if (at > revision || at < compacted) throw failure(at > revision ? errors.futureRev : errors.compacted);
        const rows = [...this.#read(at).values()].filter(inRange(request)).sort((a, b) => (a.name < b.name ? -1 : 1));
        return { kvs: rows.slice(0, request.limit), more: rows.length > request.limit };
      }
      case 'Txn': {
        const now = this.#read();
        const holds = ({ key, rangeEnd, value, modRevision }: Compare): boolean =>
          rangeEnd === undefined
            ? now.get(text(key))?.value.toString() === (value && text(value))
            : [...now.values()].filter(inRange({ key, rangeEnd })).every((row) => row.modRevision < modRevision!);
        const succeeded = request.compare.every(holds);
        const writes = (succeeded ? request.success : request.failure)?.flatMap(listWrites) ?? [];
        for (const [name] of writes) if (now.has(name)) this.onDiscard(text(now.get(name)!.value));
        this.write(writes);
        return { succeeded, responses: [] };
      }
      case 'Put':
        this.write(listWrites({ requestPut: request as never }));
        return {};
      case 'LeaseGrant': {
        const ID = request.ID ?? ++lastLeaseId;
        if (leases.has(ID)) throw failure(errors.leaseExist);
        leases.set(ID, request.TTL);
        this.leaseIds.add(ID);
        return { ID };
      }
      case 'LeaseTimeToLive':
        return { grantedTTL: leases.get(request.ID) ?? 0 };
      case 'LeaseRevoke':
        leases.delete(request.ID);
        return {};
      default:
        throw failure({ code: Code.Unimplemented, message: method });
    }
  }

  async *#watch(range: RangeRequest, startRevision: number, signal: AbortSignal): AsyncGenerator<object> {
    const state = this.#state;
    for (let next = startRevision; state === this.#state && !signal.aborted;) {
      if (this.isWatchPaused) {
        await new Promise<void>((wake) => this.#waiting.push(wake));
        continue;
      }
      const rows = state.log.filter(({ modRevision }) => modRevision >= next).filter(inRange(range));
      next = Math.max(next, state.revision + 1);
      if (rows.length > 0) yield { events: rows.map((kv) => ({ type: Number(kv.version === 0), kv })) };
      else await new Promise<void>((wake) => this.#waiting.push(wake));
    }
    throw new Error('the watch was interrupted');
  }
}

function listWrites({ requestPut: put, requestDeleteRange: del, requestTxn: txn }: RequestOp): Write[] {
  if ((put ?? del) === undefined) return txn?.success.flatMap(listWrites) ?? [];
  return [[text((put ?? del)!.key), put && text(put.value ?? Buffer.of())]];
}
