/** Identifies a plan, so that a command can carry out the plan of an earlier dry run, or nothing. */
import { createHash } from 'node:crypto';
import { KV } from '../api/gen/methods.ts';
import type { PlannedChange } from './planned-change.ts';

/** 64 bits: the ID guards against accidents, and people copy it. */
const idDigits = 16;

/** Hashes the namespace, and each change's guards and operations. Keys that the plan leaves alone do not count. */
export class PlanIdHasher {
  readonly #hash = createHash('sha256');

  constructor(namespace: Uint8Array) {
    this.#append(namespace);
  }

  add({ compare, operations }: PlannedChange): void {
    this.#append(KV.txn.request.encode({ compare, success: operations }));
  }

  /** Call it once, after the last change. */
  finish(): string {
    return this.#hash.digest('hex').slice(0, idDigits);
  }

  #append(bytes: Uint8Array): void {
    this.#hash.update(`${bytes.length}:`).update(bytes);
  }
}
