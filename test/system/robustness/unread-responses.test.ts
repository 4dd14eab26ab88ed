// Reads on one connection beside responses that the client does not read, as behind a reverse proxy or in a watch's
// callback.
import { once } from 'node:events';
import { connect as connectHttp2 } from 'node:http2';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { KV, Watch } from '../../../src/api/gen/methods.ts';
import { connect } from '../../../src/client/index.ts';
import { startSingleMember } from '../../support/member.ts';

let member;
beforeAll(async () => {
  member = await startSingleMember();
  const client = connect({ endpoints: member.endpoint, transport: 'builtin' });
  for (let first = 0; first < 1000; first += 100)
    await Promise.all(Array.from({ length: 100 }, (_, i) => client.put(`d/${first + i}`, 'x'.repeat(8000))));
  client.close();
});
afterAll(() => member?.stop());

const all = { key: Buffer.from('d/'), rangeEnd: Buffer.from('d0') };
const reads = [{ key: Buffer.from('d/1') }, { key: Buffer.from('d/99'), rangeEnd: Buffer.from('d/9a') }, all];

it.each([
  ['watches that catch up', Watch.watch, { createRequest: { ...all, startRevision: 1 } }],
  ['ranges', KV.range, all],
  ['sorted ranges', KV.range, { ...all, sortTarget: 3, sortOrder: 2 }],
  ['transactions', KV.txn, { success: [{ requestRange: all }] }],
  ['range streams', KV.rangeStream, all],
])('a connection serves short and long reads beside five unread %s', async (_name, method, request) => {
  const session = connectHttp2(`http://${member.endpoint}`, {
    settings: { initialWindowSize: 1 << 20 },
    maxSessionMemory: 1000,
  });
  onTestFinished(() => session.destroy());
  await once(session, 'connect');
  session.setLocalWindowSize(1 << 28);
  const call = ({ path, request: codec, requestStream }, message) => {
    const body = Buffer.concat([Buffer.alloc(5), codec.encode(message)]);
    body.writeUInt32BE(body.length - 5, 1);
    const stream = session.request({ ':method': 'POST', ':path': path, 'content-type': 'application/grpc' });
    stream.on('error', () => {})[requestStream ? 'write' : 'end'](body);
    return stream;
  };
  const unread = Array.from({ length: 5 }, () => call(method, request));
  // A watch's first bytes are only its confirmation.
  const hasData = (stream) => (stream.read(0), stream.readableLength > 1000);
  await expect.poll(() => unread.filter(hasData).length).toBe(unread.length);
  for (const read of reads) {
    const [trailers] = await once(call(KV.range, read).resume(), 'trailers', { signal: AbortSignal.timeout(20_000) });
    expect(trailers['grpc-status']).toBe('0');
  }
});
