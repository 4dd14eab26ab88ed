/**
 * Parses the caller's trace from the headers `traceparent` and `tracestate` (W3C Trace Context).
 */

export interface TraceContext {
  /** The ID of the trace: 16 bytes. */
  readonly traceId: Uint8Array;
  /** The ID of the caller's span: 8 bytes, or empty for a trace without a parent span. */
  readonly spanId: Uint8Array;
  readonly sampled: boolean;
  /** The `tracestate` header, forwarded unchanged. */
  readonly state: string;
}

/**
 * Maximum length of `tracestate`, in characters: the standard requires forwarding this much. A longer one is dropped.
 */
const stateMax = 512;
const form = /^([0-9a-f]{2})-([0-9a-f]{32})-([0-9a-f]{16})-([0-9a-f]{2})(-.*)?$/;

/** Undefined for an invalid header, which is treated as missing. */
export function parseTraceparent(
  parent: string | Uint8Array,
  state: string | Uint8Array | undefined,
): TraceContext | undefined {
  if (typeof parent !== 'string') return undefined;
  const found = form.exec(parent);
  if (found === null) return undefined;
  const [, version = '', trace = '', span = '', flags = '', more] = found;
  // Version ff is forbidden, and 00 has exactly four fields.
  if (version === 'ff' || (version === '00' && more !== undefined) || /^0+$/.test(trace) || /^0+$/.test(span))
    return undefined;
  return {
    traceId: Buffer.from(trace, 'hex'),
    spanId: Buffer.from(span, 'hex'),
    sampled: (parseInt(flags, 16) & 1) === 1,
    state: typeof state === 'string' && state.length <= stateMax ? state : '',
  };
}
