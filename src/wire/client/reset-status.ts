/** grpc-go's errors for streams that a server has reset. */
import { Code, type Status } from '../../api/status.ts';
import { missingTrailersStatus } from './channel-options.ts';
import { Http2ErrorCode } from '../h2/frames.ts';

export function rstStreamToGrpcStatus(reset: number): Status {
  if (reset === Http2ErrorCode.noError) return missingTrailersStatus;
  const code = grpcCodesByResetCode.get(reset) ?? Code.Internal;
  return { code, message: `stream terminated by RST_STREAM with error code: ${resetNames[reset] ?? String(reset)}` };
}

const grpcCodesByResetCode = new Map<number, Code>([
  [Http2ErrorCode.refusedStream, Code.Unavailable],
  [Http2ErrorCode.cancel, Code.Canceled],
  [Http2ErrorCode.enhanceYourCalm, Code.ResourceExhausted],
  [Http2ErrorCode.inadequateSecurity, Code.PermissionDenied],
]);

/** The names of HTTP/2's error codes, by number. */
export const resetNames: readonly string[] = [
  'NO_ERROR',
  'PROTOCOL_ERROR',
  'INTERNAL_ERROR',
  'FLOW_CONTROL_ERROR',
  'SETTINGS_TIMEOUT',
  'STREAM_CLOSED',
  'FRAME_SIZE_ERROR',
  'REFUSED_STREAM',
  'CANCEL',
  'COMPRESSION_ERROR',
  'CONNECT_ERROR',
  'ENHANCE_YOUR_CALM',
  'INADEQUATE_SECURITY',
  'HTTP_1_1_REQUIRED',
];

/** Whether a server was reached but did not take the call, as after a GOAWAY. */
export const isRefusedStream = ({ message }: Status): boolean =>
  message === rstStreamToGrpcStatus(Http2ErrorCode.refusedStream).message;
