// Tests that messages sent on a stream in one event loop turn share DATA frames, and arrive intact.
import { afterEach, beforeEach, expect, it } from 'vitest';
import { Watch } from '../../../../src/api/gen/methods.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { Http2Binding } from '../../../../src/wire/server/http2.ts';
import { defaultWireLimits } from '../../../../src/wire/server/limits.ts';
import { GrpcServer } from '../../../../src/wire/server/server-call.ts';
import { createHandlers, createHandlerLog, type HandlerLog } from '../../../conformance/wire/fixture.ts';
import {
  headerBlock,
  FakeSocket,
  type Frame,
  frame,
  grpcFields,
  message,
  preface,
  u32,
} from '../../../conformance/wire/raw-http2.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

const [data, headers, settings, windowUpdate] = [0, 1, 4, 8];
const frameBytesMax = 16_384;
let seen: HandlerLog;
let grpc: GrpcServer;
let binding: Http2Binding;
let socket: FakeSocket;

beforeEach(() => {
  seen = createHandlerLog();
  grpc = new GrpcServer({
    table: createHandlers(seen),
    limits: defaultWireLimits,
    clock: new FakeClock({ startMs: 1000, defer: setImmediate }),
  });
  binding = new Http2Binding({ grpc, http: (_request, response) => response.end() });
  socket = new FakeSocket();
  binding.accept(socket.duplex, undefined, { address: 'x', commonName: undefined, viaGateway: false }, false);
  const open = (id: number): Buffer => frame(headers, 4, id, headerBlock(grpcFields(Watch.watch.path)));
  const room = [1, 3].map((id) => frame(windowUpdate, 0, id, u32(1 << 24)));
  socket.emit(
    'data',
    Buffer.concat([preface, frame(settings, 0, 0), frame(windowUpdate, 0, 0, u32(1 << 24)), open(1), open(3), ...room]),
  );
  socket.drop();
});
afterEach(() => {
  binding.close();
  grpc.close();
});

const sent = async (): Promise<Frame[]> => {
  await new Promise((resolve) => setImmediate(resolve));
  return socket.take().filter((f) => f.type === data);
};
const send = (stream: number, ...parts: Buffer[]): unknown => seen.streams[stream]?.sendEncoded(parts);
const bodies = (frames: readonly Frame[], id: number): Buffer =>
  Buffer.concat(frames.filter((f) => f.id === id).map((f) => f.payload));

it('consecutive messages of one stream in one event loop turn share a DATA frame', async () => {
  for (const text of ['a', 'b', 'c']) send(0, Buffer.from(text), Buffer.from('!'));
  send(1, Buffer.from('d'));
  send(0, Buffer.from('e'));
  const frames = await sent();
  expect(frames.map((f) => [f.id, f.payload.toString('latin1').replace(/\0{4}./g, '|')])).toEqual([
    [1, '|a!|b!|c!'],
    [3, '|d'],
    [1, '|e'],
  ]);
  send(0, Buffer.from('f'));
  expect((await sent()).map((f) => f.payload.length)).toEqual([6]);
});

it('messages of random sizes on two streams arrive intact within the frame size limit', async () => {
  const random = new SeededRandom(1);
  for (let turn = 0; turn < 30; turn++) {
    const wanted: Buffer[][] = [[], []];
    for (let n = random.u32() % 40; n > 0; n--) {
      const stream = random.float() < 0.2 ? 1 : 0;
      const body = Buffer.from(random.bytes(random.u32() % [20, 300, 6000, 40_000][random.u32() % 4]!));
      wanted[stream]?.push(message(body));
      send(stream, body);
    }
    const frames = await sent();
    for (const [i, id] of [1, 3].entries())
      expect(bodies(frames, id).equals(Buffer.concat(wanted[i]!)), `turn ${turn}`).toBe(true);
    for (const f of frames) expect(f.payload.length).toBeLessThanOrEqual(frameBytesMax);
  }
});
