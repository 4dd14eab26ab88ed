/**
 * Turns grpc-js's errors into those of grpc-go, which `http2-channel.ts` also uses. grpc-js keeps only the text of an
 * error of Node, so this file must be checked after an upgrade of either.
 */
import type { Metadata, StatusObject } from '@grpc/grpc-js';
import { Code, type Status } from '../../api/status.ts';
import { isGrpcContentType, notGrpcStatus } from '../grpc-headers.ts';
import { Http2ErrorCode } from '../h2/frames.ts';
import {
  canceledStatus,
  channelClosedStatus,
  deadlineExceededStatus,
  missingResponseStatus,
  missingTrailersStatus,
  receiveTooLargeStatus,
  unexpectedCompressionStatus,
} from './channel-options.ts';
import { resetNames, rstStreamToGrpcStatus } from './reset-status.ts';

type GrpcJsStatus = Pick<StatusObject, 'code' | 'details'>;

/** The text of the error with which Node ended a stream. grpc-js words it differently if a write was in flight. */
function findNodeError(details: string): string | undefined {
  return /^(?:Write error|Received RST_STREAM with code \d+ triggered by internal client error): (.*)/s.exec(
    details,
  )?.[1];
}

/** The HTTP/2 error code with which a stream was reset; undefined if it ended in another way. */
function findResetCode(details: string): number | undefined {
  const name = /^(?:Received RST_STREAM with code|Stream closed with error code) (?:NGHTTP2_)?(\w+)/.exec(
    findNodeError(details) ?? details,
  )?.[1];
  if (name === undefined) return resetMessages.get(details);
  return resetNames.includes(name) ? resetNames.indexOf(name) : Number(name);
}

/**
 * Whether the server certainly did not process the call: its stream was refused, comes after the
 * last one named in a GOAWAY (RFC 9113 §8.7), or was never opened.
 */
export function wasNotProcessed({ code, details }: GrpcJsStatus): boolean {
  if ((code as Code) !== Code.Unavailable && (code as Code) !== Code.Internal) return false;
  return (
    findResetCode(details) === Http2ErrorCode.refusedStream ||
    details.startsWith('Failed to start HTTP/2 stream') ||
    closedSessionErrors.has(findNodeError(details) ?? '')
  );
}

/** Node's errors for a stream that it did not open, because the connection was closing or closed. */
const closedSessionErrors = new Set([
  'New streams cannot be created after receiving a GOAWAY',
  'The session has been destroyed',
]);

/**
 * Maps grpc-js's error texts for streams reset by the server to HTTP/2 error codes. For all other codes, its text
 * contains the number.
 */
const resetMessages = new Map<string, Http2ErrorCode>([
  ['Stream refused by server', Http2ErrorCode.refusedStream],
  ['Call cancelled', Http2ErrorCode.cancel],
  ['Bandwidth exhausted or memory limit exceeded', Http2ErrorCode.enhanceYourCalm],
  ['Protocol not secure enough', Http2ErrorCode.inadequateSecurity],
]);

/** Extracts the underlying OS or TLS error text from a grpc-js error. */
export function extractErrorReason(details: string): string {
  if (details.startsWith('Name resolution failed')) return 'no such host';
  return /Last error: (?:Error: )?(.*?)(?: \(\d{4}-.*)?(?:\. Resolution note|$)/m.exec(details)?.[1] ?? '';
}

const abandonedText = 'Received RST_STREAM with code 0 ';

/** Whether Node did not send the call because of `ERR_HTTP2_OUT_OF_STREAMS`. */
export function isOutOfStreamIds({ details }: GrpcJsStatus): boolean {
  return findNodeError(details)?.startsWith('No stream ID is available') === true;
}

const lostStatus: Status = { code: Code.Unavailable, message: 'error reading from server: EOF' };

/**
 * Recognizes a response with HTTP status 200 that is not gRPC. grpc-js ignores the content type, and reports a missing
 * status or an oversized message. For any other HTTP status, it reports that instead.
 */
export function findPlainOkStatus({ details = '', metadata }: StatusObject, headers?: Metadata): Status | undefined {
  const isEmpty = details === 'Received HTTP status code 200';
  const isUnreadable = details.startsWith(abandonedText) || details.startsWith('Received message larger than max');
  if (!isEmpty && !(isUnreadable && headers !== undefined)) return undefined;
  const contentType = String((headers ?? metadata).get('content-type')[0] ?? '');
  return isGrpcContentType(contentType) ? undefined : notGrpcStatus(200, contentType);
}

/** Replaces the messages of client-side errors with grpc-go's. */
export function localStatus(
  status: GrpcJsStatus,
  { canceled, closed, deadline }: { readonly canceled: boolean; readonly closed: boolean; readonly deadline: number },
): Status {
  const code = status.code as Code;
  if (code === Code.Canceled && closed) return channelClosedStatus;
  if (code === Code.Canceled && canceled) return canceledStatus;
  // Timers may fire a millisecond early.
  const isOver = Date.now() >= deadline - 2;
  // The server also enforces the deadline, and may reset the stream before our own timer fires.
  if (isOver && (code === Code.DeadlineExceeded || findResetCode(status.details) === Http2ErrorCode.cancel))
    return deadlineExceededStatus;
  // grpc-js reports Internal if it started a call on a connection that it closed in the same event loop turn. Only the
  // error text shows that this did not come from a server. Report it as a lost connection, so that the client fails
  // over.
  if (code === Code.Internal && status.details.startsWith(abandonedText)) return lostStatus;
  if (findNodeError(status.details) !== undefined && findResetCode(status.details) === undefined) return lostStatus;
  // The member died during the call. Return the same error as etcd's client, whichever transport carried the call.
  if (
    code === Code.Unavailable &&
    (status.details === 'Connection dropped' || /^(read|write) E[A-Z]+$/.test(status.details))
  )
    return lostStatus;
  return toGrpcGoStatus(status);
}

/** Replaces grpc-js's messages about an invalid response with grpc-go's. */
function toGrpcGoStatus({ code, details }: Partial<GrpcJsStatus>): Status {
  // For an unsupported compression, grpc-js reports an error that has no status.
  if (code === undefined || details === undefined) return unexpectedCompressionStatus;
  const tooLarge = /^Received message larger than max \((\d+) vs (\d+)\)$/.exec(details);
  if (tooLarge !== null) return receiveTooLargeStatus(Number(tooLarge[1]), Number(tooLarge[2]));
  const http = /^Received HTTP status code (\d+)$/.exec(details)?.[1];
  if (http === '200') return missingTrailersStatus;
  if (http !== undefined) return notGrpcStatus(Number(http), '');
  if (details === 'No message received') return missingResponseStatus;
  const reset = findResetCode(details);
  if (reset !== undefined) return rstStreamToGrpcStatus(reset);
  return { code: code as Code, message: details };
}
