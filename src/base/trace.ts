/** The interface for tracing. Code gets a span only for calls that are sampled. */

/** Bigints and whole numbers are sent as 64-bit integers. */
export type SpanAttributeValue = string | number | bigint | boolean;
export type SpanAttributes = Readonly<Record<string, SpanAttributeValue>>;

/**
 * A timed part of the work for a traced request. A span that is still open when its call finishes is ended with the
 * call.
 */
export interface TraceSpan {
  /** Begins a child span. `startMs` is on the monotonic clock; default: now. */
  child(name: string, attributes?: SpanAttributes, startMs?: number): TraceSpan;
  /** Records a moment in the span. */
  event(name: string): void;
  /** Ends the span. `endMs` is on the monotonic clock; default: now. Only the first call counts. */
  end(endMs?: number): void;
}

/** The span of a whole call, from its arrival to its status. */
export interface CallSpan extends TraceSpan {
  /** The span that covers the service's handling of the call. The individual steps are its child spans. */
  work: TraceSpan | undefined;
  /** Ends the call with a gRPC status. */
  finish(code: number): void;
}

/** Decides for each arriving call whether it is traced. */
export interface CallTracer {
  /**
   * Undefined when the call is not sampled. `localAddress` is the server's end of the connection,
   * empty if there is no connection; `nowMs` is the monotonic time of arrival.
   */
  call(
    path: string,
    metadata: ReadonlyMap<string, readonly (string | Uint8Array)[]>,
    localAddress: string,
    nowMs: number,
  ): CallSpan | undefined;
}
