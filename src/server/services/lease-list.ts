/**
 * Handles `LeaseLeases`. There may be millions of leases, so only one list is built at a time, in time slices, and it
 * serves all requests that arrived before it was started.
 *
 * LeaseLeasesResponse { 1 header, 2 leases }, LeaseStatus { 1 ID }
 */
import { writeBigVarint } from '../../base/varint.ts';
import type { LeaseLeasesRequest, LeaseLeasesResponse } from '../../api/gen/etcdserverpb.ts';
import { CooperativeScheduler, type CooperativeTask } from '../../base/slicing/cooperative-scheduler.ts';
import type { UnaryCall } from '../../wire/call.ts';
import type { AuthInfo } from '../../api/proposal.ts';
import type { Lease } from '../lease/lessor.ts';
import type { ServiceContext } from './context.ts';

type LeaseListCall = UnaryCall<LeaseLeasesRequest, LeaseLeasesResponse>;

/** Number of leases encoded between yields, which takes about 0.2 ms. */
const leasesPerPart = 1024;
/** Number of leases whose permissions are checked between yields; each takes a few microseconds. */
const checksPerPart = 32;
/** Maximum encoded size of one lease in the response: tag, length, tag, and a 64-bit varint ID. */
const leaseBytesMax = 13;

export class LeaseListResponder {
  readonly #context: ServiceContext;
  readonly #turns: CooperativeScheduler;
  #waiting: { readonly call: LeaseListCall; readonly info: AuthInfo | undefined }[] = [];
  #busy = false;

  constructor(context: ServiceContext) {
    this.#context = context;
    this.#turns = new CooperativeScheduler(context.member.clock);
  }

  answer(call: LeaseListCall, info: AuthInfo | undefined): void {
    const { auth } = this.#context.member;
    if (!auth.enabled || auth.checkAdmin(info) === undefined) this.#enqueue(call, info);
    else this.#turns.run(this.#check(call, info));
  }

  /**
   * A lease may be listed only if the caller may read its keys. A single forbidden key fails the whole request. That is
   * not recorded as a denial: the caller did not ask for that key, which is usually another team's.
   */
  *#check(call: LeaseListCall, info: AuthInfo | undefined): CooperativeTask {
    const { auth, lessor } = this.#context.member;
    let left = checksPerPart;
    for (const id of lessor.ids()) {
      const denied = auth.checkLease(info, id, false);
      if (denied !== undefined) {
        call.fail(denied);
        return;
      }
      if (--left > 0) continue;
      left = checksPerPart;
      yield;
      if (call.cancelled) return;
    }
    this.#enqueue(call, info);
  }

  #enqueue(call: LeaseListCall, info: AuthInfo | undefined): void {
    this.#waiting.push({ call, info });
    if (!this.#busy) this.#begin();
  }

  #begin(): void {
    const pending = this.#waiting;
    if (pending.length === 0) return;
    this.#waiting = [];
    this.#busy = true;
    const { member } = this.#context;
    const header = this.#context.header(member.kv.currentRev);
    const answerAll = (parts: readonly Uint8Array[]): void => {
      for (const { call, info } of pending) {
        // Roles may have changed while the list was created.
        const refused = this.#context.recheckAuth(info);
        if (refused === undefined) call.replyEncoded(parts);
        else call.fail(refused);
      }
      this.#busy = false;
      this.#begin();
    };
    member.lessor.list((leases) => this.#turns.run(encodeLeaseList(header, leases, answerAll)));
  }
}

function* encodeLeaseList(
  header: Uint8Array,
  leases: readonly Lease[],
  done: (parts: readonly Uint8Array[]) => void,
): CooperativeTask {
  const parts = [header];
  for (let from = 0; from < leases.length; from += leasesPerPart) {
    const to = Math.min(from + leasesPerPart, leases.length);
    const part = Buffer.allocUnsafe((to - from) * leaseBytesMax);
    let at = 0;
    for (let i = from; i < to; i++) {
      const start = at;
      part[at] = 0x12;
      part[at + 2] = 0x08;
      at = writeBigVarint(part, at + 3, (leases[i] as Lease).id);
      part[start + 1] = at - start - 2;
    }
    parts.push(part.subarray(0, at));
    yield;
  }
  done(parts);
}
