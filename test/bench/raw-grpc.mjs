// A minimal gRPC client for load generators. To save CPU time, it neither retries calls nor decodes responses.
import { connect, constants } from 'node:http2';
import protobuf from 'protobufjs';

/** Encodes a protobuf message from an object that maps field numbers to values. */
function encode(fields) {
  const writer = protobuf.Writer.create();
  for (const [number, values] of Object.entries(fields))
    for (const value of [values].flat())
      if (typeof value === 'number') writer.uint32(number * 8).uint32(value);
      else writer.uint32(number * 8 + 2).bytes(typeof value === 'string' ? Buffer.from(value) : encode(value));
  return writer.finish();
}

export function frame(fields) {
  const message = Buffer.concat([Buffer.alloc(5), encode(fields)]);
  message.writeUInt32BE(message.length - 5, 1);
  return message;
}

export const openSession = (url) => connect(url, { maxSessionMemory: 1000 }).on('error', () => {});

/**
 * Makes one gRPC call, and resolves with its success flag and latency. The call is cancelled after the optional
 * `deadlineMs`.
 */
export const rawCall = (session, method, body, deadlineMs) =>
  new Promise((resolve) => {
    const startMs = performance.now();
    const headers = { ':method': 'POST', ':path': `/etcdserverpb.${method}`, 'content-type': 'application/grpc' };
    const stream = session.request(headers);
    const timer = deadlineMs && setTimeout(() => stream.close(constants.NGHTTP2_CANCEL), deadlineMs);
    let ok = false;
    const end = () => {
      clearTimeout(timer);
      resolve({ ok, ms: performance.now() - startMs });
    };
    stream.on('trailers', (trailers) => (ok = trailers['grpc-status'] === '0'));
    stream.on('error', end).on('close', end).resume().end(body);
  });
