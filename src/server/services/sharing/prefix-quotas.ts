/**
 * Enforces `--quota-prefix-bytes` before a write is proposed. Nothing is replicated, so a quota can be exceeded by the
 * writes that other members have in progress.
 */
import type { PutRequest, RequestOp, TxnRequest } from '../../../api/gen/etcdserverpb.ts';
import type { PrefixUsage } from '../../../api/gen/tsetcdpb.ts';
import { Code, type Status } from '../../../api/status.ts';
import { hasPrefix, utf8Bytes, utf8Text } from '../../../base/bytes.ts';
import { CooperativeScheduler, type CooperativeTask } from '../../../base/slicing/cooperative-scheduler.ts';
import type { MetricsRegistry } from '../../../base/metrics.ts';
import type { Backend } from '../../../store/backend.ts';
import type { IndexVersion } from '../../../store/index/version-cell.ts';
import { PrefixCounter } from '../../../store/prefix-counter.ts';
import type { MemberFacade } from '../../consensus/facade.ts';

/** About what a record takes besides its key and value, in bytes. */
const recordOverheadBytes = 48;

interface Quota {
  readonly prefix: Uint8Array;
  readonly quotaBytes: number;
  counter: PrefixCounter;
  /** The bytes of this member's writes that are admitted, and not applied yet. */
  reservedBytes: number;
}

/** The bytes that one write has reserved in a quota. A list, since several quotas may apply. */
export interface QuotaReservation {
  readonly quota: Quota;
  readonly bytes: number;
  readonly next: QuotaReservation | undefined;
}

export class PrefixQuotas {
  readonly #member: MemberFacade;
  readonly #quotas: readonly Quota[];
  #countedStore: Backend | undefined;

  constructor(member: MemberFacade) {
    this.#member = member;
    this.#quotas = [...member.config.quotaPrefixBytes].map(([text, quotaBytes]) => {
      const prefix = utf8Bytes(text);
      return { prefix, quotaBytes, counter: new PrefixCounter(prefix), reservedBytes: 0 };
    });
    this.#countCurrentStore();
  }

  usage(): PrefixUsage[] {
    this.#countCurrentStore();
    return this.#quotas.map(({ prefix, quotaBytes, counter }) => ({ prefix, quotaBytes, usedBytes: counter.bytes }));
  }

  /** Reserves space for a write until `releaseQuota`. Returns an error if it does not fit; undefined if no quota applies. */
  reserve(request: PutRequest | TxnRequest): QuotaReservation | Status | undefined {
    this.#countCurrentStore();
    let reservation: QuotaReservation | undefined;
    for (const quota of this.#quotas) {
      const bytes = bytesUnder(this.#member.backend, quota.prefix, request);
      if (bytes === 0) continue;
      if (quota.counter.bytes + quota.reservedBytes + bytes > quota.quotaBytes) {
        releaseQuota(reservation);
        return quotaExceeded(quota);
      }
      quota.reservedBytes += bytes;
      reservation = { quota, bytes, next: reservation };
    }
    return reservation;
  }

  /** Starts counting, and again when a received snapshot has replaced the store. */
  #countCurrentStore(): void {
    const { backend, clock } = this.#member;
    if (this.#quotas.length === 0 || backend === this.#countedStore) return;
    this.#countedStore = backend;
    for (const quota of this.#quotas) quota.counter = new PrefixCounter(quota.prefix);
    backend.prefixCounters = this.#quotas.map((quota) => quota.counter);
    new CooperativeScheduler(clock).run(this.#scan(backend));
  }

  *#scan(backend: Backend): CooperativeTask {
    for (const { counter } of this.#quotas) {
      do {
        yield;
        if (this.#member.stopped || this.#member.backend !== backend) return;
      } while (counter.scan(backend));
    }
  }
}

export function registerQuotaMetrics(registry: MetricsRegistry, quotas: PrefixQuotas): void {
  const byPrefix = (field: 'usedBytes' | 'quotaBytes') => (): [string, number][] =>
    quotas.usage().map((quota) => [utf8Text(quota.prefix), quota[field]]);
  registry.readGauges('tsetcd_prefix_quota_bytes', 'The quota of a prefix.', 'prefix', byPrefix('quotaBytes'));
  registry.readGauges(
    'tsetcd_prefix_used_bytes',
    'Bytes stored under a prefix that has a quota, including history.',
    'prefix',
    byPrefix('usedBytes'),
  );
}

export function releaseQuota(reservation: QuotaReservation | undefined): void {
  for (let r = reservation; r !== undefined; r = r.next) r.quota.reservedBytes -= r.bytes;
}

/** The bytes that a request may add under a prefix. Of a transaction, the larger branch counts. */
function bytesUnder(store: Backend, prefix: Uint8Array, request: PutRequest | TxnRequest | undefined): number {
  if (request === undefined) return 0;
  if (!('key' in request))
    return Math.max(branchBytes(store, prefix, request.success), branchBytes(store, prefix, request.failure));
  if (!hasPrefix(request.key, prefix)) return 0;
  // Such a put stores the current value again.
  const stored = request.ignoreValue ? (store.latest(request.key) as IndexVersion | undefined) : undefined;
  return stored?.size ?? recordOverheadBytes + request.key.length + request.value.length;
}

function branchBytes(store: Backend, prefix: Uint8Array, branch: readonly RequestOp[]): number {
  return branch.reduce((sum, op) => sum + bytesUnder(store, prefix, op.requestPut ?? op.requestTxn), 0);
}

function quotaExceeded({ prefix, quotaBytes }: Quota): Status {
  return {
    code: Code.ResourceExhausted,
    message: `etcdserver: this write would exceed the quota of ${quotaBytes} bytes for the prefix ${JSON.stringify(utf8Text(prefix))}, which includes history; delete keys, then ask an administrator to compact, or to raise --quota-prefix-bytes`,
  };
}
