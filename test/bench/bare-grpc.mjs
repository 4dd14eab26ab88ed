// A minimal HTTP/2 server for bare-put.mjs, which measures the lowest possible cost of a put in Node. `node:http2` is
// unsuitable because it is slower than tsetcd's own server. Request headers and the client's flow-control windows are
// ignored.
const Type = { data: 0, headers: 1, settings: 4, ping: 6, windowUpdate: 8 };
const Flag = { endStream: 1, ack: 1, endHeaders: 4 };
const prefaceBytes = 24;
const frameHeaderBytes = 9;
/**
 * In HPACK encoding, `responseHeaders` holds `:status: 200` and `content-type`, and `trailers` holds `grpc-status: 0`.
 */
const responseHeaders = Buffer.from('\x88\x0f\x10\x10application/grpc', 'latin1');
const trailers = Buffer.from('\x00\x0bgrpc-status\x010', 'latin1');
const emptyMessage = Buffer.alloc(5);

function encodeFrame(type, flags, stream, payload) {
  const frame = Buffer.allocUnsafe(frameHeaderBytes + payload.length);
  frame.writeUIntBE(payload.length, 0, 3);
  frame[3] = type;
  frame[4] = flags;
  frame.writeUInt32BE(stream, 5);
  frame.set(payload, frameHeaderBytes);
  return frame;
}

/**
 * Serves one connection. A request message that ends its stream is passed to `onCall`, and all other messages to
 * `onStream`. HTTP/1 requests get a response that reports the server as healthy.
 */
export function serveGrpc(socket, { onCall, onStream }) {
  const output = [];
  const flush = () => socket.write(Buffer.concat(output.splice(0)));
  function send(type, flags, stream, payload) {
    if (!socket.destroyed && output.push(encodeFrame(type, flags, stream, payload)) === 1) process.nextTick(flush);
  }

  function onFrame(type, flags, stream, payload) {
    if (type === Type.ping) send(type, Flag.ack, 0, payload);
    if (type === Type.settings && flags !== Flag.ack) send(type, Flag.ack, 0, Buffer.alloc(0));
    if (type !== Type.data) return;
    if (flags === Flag.endStream) {
      onCall(payload, () => {
        send(Type.headers, Flag.endHeaders, stream, responseHeaders);
        send(Type.data, 0, stream, emptyMessage);
        send(Type.headers, Flag.endHeaders | Flag.endStream, stream, trailers);
      });
    } else {
      send(Type.headers, Flag.endHeaders, stream, responseHeaders);
      onStream((body) => send(Type.data, 0, stream, Buffer.concat([Buffer.from([0, 0, 0, 0, body.length]), body])));
    }
  }

  let input = Buffer.alloc(0);
  function onData(chunk) {
    input = input.length === 0 ? chunk : Buffer.concat([input, chunk]);
    while (input.length >= frameHeaderBytes) {
      const end = frameHeaderBytes + input.readUIntBE(0, 3);
      if (end > input.length) return;
      onFrame(input[3], input[4], input.readUInt32BE(5), input.subarray(frameHeaderBytes, end));
      input = input.subarray(end);
    }
  }

  socket.on('error', () => socket.destroy());
  socket.once('data', (first) => {
    if (first.toString('latin1', 0, 3) !== 'PRI') {
      socket.end('HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n{"health":"true"}');
      return;
    }
    send(Type.settings, 0, 0, Buffer.alloc(0));
    // Grant a connection window of almost 2 GiB, which no workload uses up.
    send(Type.windowUpdate, 0, 0, Buffer.from([0x7f, 0, 0, 0]));
    socket.on('data', onData);
    onData(first.subarray(prefaceBytes));
  });
}
