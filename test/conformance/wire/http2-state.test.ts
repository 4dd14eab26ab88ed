// Tests the state that our HTTP/2 server keeps between frames: the HPACK table and the peer's initial window size.
import { afterEach, beforeEach, expect, it } from 'vitest';
import { KV } from '../../../src/api/gen/methods.ts';
import { defaultWireLimits } from '../../../src/wire/server/limits.ts';
import { Http2Binding } from '../../../src/wire/server/http2.ts';
import { GrpcServer } from '../../../src/wire/server/server-call.ts';
import { FakeClock } from '../../support/fake-clock.ts';
import { nextTurn } from '../../support/wait.mjs';
import { createHandlers, createHandlerLog } from './fixture.ts';
import { headerBlock, FakeSocket, frame, grpcFields, hpackString, message, preface } from './raw-http2.ts';

const data = 0;
const headers = 1;
const settings = 4;
const endStream = 1;
const endHeaders = 4;

let clock: FakeClock;
let grpc: GrpcServer;
let binding: Http2Binding;
let socket: FakeSocket;
const errors: unknown[] = [];

beforeEach(() => {
  clock = new FakeClock({ startMs: 1000, defer: setImmediate });
  grpc = new GrpcServer({
    table: createHandlers(createHandlerLog()),
    limits: defaultWireLimits,
    clock,
    onHandlerError: (e) => errors.push(e),
  });
  binding = new Http2Binding({ grpc, http: (_request, response) => response.end() });
  socket = new FakeSocket();
  binding.accept(socket.duplex, undefined, { address: 'x', commonName: undefined, viaGateway: false }, false);
});
afterEach(() => {
  binding.close();
  grpc.close();
  expect(errors).toEqual([]);
});

const send = (...frames: Buffer[]): void => void socket.emit('data', Buffer.concat(frames));
const initialWindow = (bytes: number): Buffer => {
  const payload = Buffer.from([0, 4, 0, 0, 0, 0]);
  payload.writeUInt32BE(bytes, 2);
  return frame(settings, 0, 0, payload);
};
const ask = message(KV.range.request.encode({ key: Buffer.from('a') }));

/** Makes a call with this header block, and returns the number of DATA bytes in the response. */
async function call(id: number, head: Buffer): Promise<number> {
  send(frame(headers, endHeaders, id, head), frame(data, endStream, id, ask));
  return answered(id);
}
async function answered(id: number): Promise<number> {
  await nextTurn();
  clock.advance(1);
  await nextTurn();
  return socket
    .take()
    .filter((f) => f.type === data && f.id === id)
    .reduce((n, f) => n + f.payload.length, 0);
}

it('the server decodes an identical header block again after the HPACK table changed', async () => {
  send(preface, frame(settings, 0, 0));
  const others = headerBlock(
    grpcFields(KV.range.path).filter(([name]) => !name.startsWith(':') || name === ':authority'),
  );
  // 0x83 and 0x86 are the static table's `:method: POST` and `:scheme: http`.
  const withPath = (path: Buffer): Buffer => Buffer.concat([Buffer.from([0x83, 0x86]), path, others]);
  // `entering` adds its path to the dynamic table. `newest` uses the table's newest entry as its path.
  const entering = (path: string): Buffer => withPath(Buffer.concat([Buffer.from([0x44]), hpackString(path)]));
  const newest = withPath(Buffer.from([0xbe]));
  expect(await call(1, entering(KV.range.path))).toBeGreaterThan(0);
  expect(await call(3, newest)).toBeGreaterThan(0);
  expect(await call(5, entering('/etcdserverpb.KV/Nope'))).toBe(0);
  // The same bytes now refer to an unknown method, so the response has a status but no data.
  expect(await call(7, newest)).toBe(0);
});

it("request trailers update the server's HPACK dynamic table", async () => {
  send(preface, frame(settings, 0, 0));
  const others = headerBlock(
    grpcFields(KV.range.path).filter(([name]) => !name.startsWith(':') || name === ':authority'),
  );
  const withPath = (path: Buffer): Buffer => Buffer.concat([Buffer.from([0x83, 0x86]), path, others]);
  send(
    frame(headers, endHeaders, 1, withPath(Buffer.concat([Buffer.from([0x44]), hpackString(KV.range.path)]))),
    frame(data, 0, 1, ask),
  );
  // The trailer adds a table entry, which moves the path's index from 0xbe to 0xbf.
  const trailer = Buffer.concat([Buffer.from([0x40]), hpackString('x-sum'), hpackString('1')]);
  send(frame(headers, endHeaders | endStream, 1, trailer));
  expect(await answered(1)).toBeGreaterThan(0);
  expect(await call(3, withPath(Buffer.from([0xbf])))).toBeGreaterThan(0);
});

it('a blocked response resumes when SETTINGS raises the initial window size', async () => {
  send(preface, initialWindow(0));
  expect(await call(1, headerBlock(grpcFields(KV.range.path)))).toBe(0);
  send(initialWindow(3));
  expect(await answered(1)).toBe(3);
  send(initialWindow(0xffff));
  expect(await answered(1)).toBeGreaterThan(0);
});
