/**
 * The interface through which metrics, tracing and logging observe calls. Each gRPC method gets its `MethodObserver` at
 * server startup, so that observing a call costs only a few function calls.
 */
import type { MethodDef } from '../../api/gen/methods.ts';
import type { Code, Status } from '../../api/status.ts';
import type { CallMetadata, CallPeerInfo } from '../call.ts';

/** Information about a call at its end. */
export interface CompletedCallInfo {
  readonly method: MethodDef;
  readonly peer: CallPeerInfo;
  readonly metadata?: CallMetadata;
  /** The decoded request of a unary call. */
  readonly request: unknown;
  readonly requestBytes: Uint8Array;
  /** The encoded response, or its beginning if it was sent in parts. Set only while `handled` runs. */
  readonly answer?: readonly Uint8Array[] | undefined;
  /** The response as an object, if the handler gave one rather than bytes. */
  readonly response?: unknown;
  readonly failure?: Status | undefined;
  /** The caller's user name, if known. */
  readonly user?: string | undefined;
  /** Set for ranges: the number of returned rows, and of all matching rows. */
  readonly rows?: number;
  readonly rowsInAll?: number;
  readonly keysScanned?: number;
  /**
   * Monotonic timestamps in ms. `agreedMs`: when a linearizable read was confirmed. `workedMs`: when the main work was
   * done, such as reading a large range or applying a compaction.
   */
  readonly agreedMs?: number | undefined;
  readonly workedMs?: number | undefined;
}

export interface MethodObserver {
  /** Called when a call is accepted (`grpc_server_started_total`). */
  started(): void;
  /**
   * Called once, when a call has its status (`grpc_server_handled_total`). `durationMs` begins with
   * the arrival of its headers.
   */
  handled(call: CompletedCallInfo, code: Code, durationMs: number): void;
  /**
   * Called for each received or sent message, with its uncompressed size
   * (`grpc_server_msg_received_total`, `…_sent_total`).
   */
  received(bytes: number, call?: CompletedCallInfo): void;
  sent(bytes: number, call?: CompletedCallInfo): void;
}

export interface GrpcCallObserver {
  method(method: MethodDef): MethodObserver;
}

const noopMethodObserver: MethodObserver = { started() {}, handled() {}, received() {}, sent() {} };
export const noopCallObserver: GrpcCallObserver = { method: () => noopMethodObserver };
