/**
 * A stable handle that forwards calls to the current backend, which changes when a raft snapshot is received. The code
 * for leases, users, members and alarms uses it. Hot paths (mvcc, consensus) use the backend directly, and are notified
 * when it changes.
 */
import type { Backend, BucketName, BucketValueVisitor } from './backend.ts';

export type BackendDelegate = Pick<
  Backend,
  'get' | 'put' | 'delete' | 'entries' | 'eachValue' | 'leaseKeys' | 'consistentIndex' | 'sizeBytes'
>;

export class SwappableBackend implements BackendDelegate {
  current: Backend;

  constructor(backend: Backend) {
    this.current = backend;
  }

  get consistentIndex(): number {
    return this.current.consistentIndex;
  }
  get sizeBytes(): number {
    return this.current.sizeBytes;
  }
  get(bucket: BucketName, key: Uint8Array): Uint8Array | undefined {
    return this.current.get(bucket, key);
  }
  put(bucket: BucketName, key: Uint8Array, value: Uint8Array): void {
    this.current.put(bucket, key, value);
  }
  putLazily(bucket: Exclude<BucketName, 'meta'>, key: Uint8Array, encode: () => Uint8Array): void {
    this.current.putLazily(bucket, key, encode);
  }
  delete(bucket: BucketName, key: Uint8Array): void {
    this.current.delete(bucket, key);
  }
  entries(bucket: BucketName): [Uint8Array, Uint8Array][] {
    return this.current.entries(bucket);
  }
  eachValue(
    bucket: Exclude<BucketName, 'meta'>,
    from: Uint8Array,
    max: number,
    show: BucketValueVisitor,
  ): Uint8Array | undefined {
    return this.current.eachValue(bucket, from, max, show);
  }
  leaseKeys(lease: bigint, max?: number, from?: Uint8Array): Uint8Array[] {
    return this.current.leaseKeys(lease, max, from);
  }
}
