// One connection makes many large reads and reads no response. On no route may the server's memory grow with their number.
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { connect as connectHttp2 } from 'node:http2';
import { expect, it, onTestFinished } from 'vitest';
import { WebSocket } from 'ws';
import { KV } from '../../../src/api/gen/methods.ts';
import { connect } from '../../../src/client/index.ts';
import { startSingleMember } from '../../support/member.ts';
import { startProxy } from '../../support/proxy.ts';
import { sleep } from '../../support/wait.mjs';

const calls = 1200;
const valueBytes = 1_000_000;
/** A third of what all responses take. */
const growthBytesMax = (calls * valueBytes) / 3;

const key = { key: Buffer.from('big/0') };
const range = { key: Buffer.from('big/'), rangeEnd: Buffer.from('big0') };
const jsonRange = { key: btoa('big/'), range_end: btoa('big0') };

const overHttp2 = (headers, body?) => async (endpoint: string) => {
  const session = connectHttp2(`http://${endpoint}`, { maxSessionMemory: 4000 }).on('error', () => {});
  onTestFinished(() => session.destroy());
  await once(session, 'connect');
  session.setLocalWindowSize(2 ** 30);
  const streams = Array.from({ length: calls }, () => session.request(headers, { endStream: false }));
  for (const stream of streams) stream.on('error', () => {}).end(body);
  await Promise.any(streams.map((stream) => once(stream, 'response')));
};
function overGrpc({ path, request }, message) {
  const body = Buffer.concat([Buffer.alloc(5), request.encode(message)]);
  body.writeUInt32BE(body.length - 5, 1);
  return overHttp2({ ':method': 'POST', ':path': path, 'content-type': 'application/grpc' }, body);
}
const overJson = (path: string, message) => overHttp2({ ':method': 'POST', ':path': path }, JSON.stringify(message));
/** A WebSocket carries one call, so many responses need a stream of requests: watches that replay the value. */
async function overWebSocket(endpoint: string): Promise<void> {
  const socket = new WebSocket(`ws://${endpoint}/v3/watch`).on('error', () => {});
  onTestFinished(() => socket.terminate());
  await once(socket, 'open');
  for (let i = 0; i < calls; i++) socket.send(JSON.stringify({ create_request: { ...jsonRange, start_revision: 1 } }));
  await once(socket, 'message');
  socket.pause();
}

const readPeakBytes = (pid: number): number =>
  1024 * Number(/^VmHWM:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))[1]);

it.runIf(process.platform === 'linux').each([
  ['gRPC reads of a key', 'member', overGrpc(KV.range, key)],
  ['gRPC ranges', 'member', overGrpc(KV.range, range)],
  ['gRPC range streams', 'member', overGrpc(KV.rangeStream, range)],
  ['JSON ranges', 'member', overJson('/v3/kv/range', jsonRange)],
  ['JSON transactions', 'member', overJson('/v3/kv/txn', { success: [{ request_range: jsonRange }] })],
  ['reads of /kv', 'member', overHttp2({ ':path': '/kv/big/0' })],
  ['watches over a WebSocket', 'member', overWebSocket],
  ['gRPC ranges', 'proxy', overGrpc(KV.range, range)],
  ['gRPC transactions', 'proxy', overGrpc(KV.txn, { success: [{ requestRange: range }] })],
  ['gRPC range streams', 'proxy', overGrpc(KV.rangeStream, range)],
])('unread %s do not fill the memory of a %s', { timeout: 120_000 }, async (_route, kind, flood) => {
  const member = await startSingleMember();
  onTestFinished(member.remove);
  const proxy = kind === 'proxy' ? await startProxy('grpc-proxy', [member.endpoint]) : undefined;
  onTestFinished(() => proxy?.remove());
  const { endpoint, child } = proxy ?? member;
  const other = connect({ endpoints: endpoint, transport: 'builtin' });
  onTestFinished(() => other.close());
  await other.put('big/0', 'x'.repeat(valueBytes));
  const before = readPeakBytes(child.pid);
  await flood(endpoint);
  for (let peak = 0; peak < readPeakBytes(child.pid) - 1_000_000 && peak < before + growthBytesMax;) {
    peak = readPeakBytes(child.pid);
    // Another connection is served meanwhile.
    expect(await other.getText('big/0', { timeoutMs: 60_000 })).toHaveLength(valueBytes);
    await sleep(1000);
  }
  expect(readPeakBytes(child.pid) - before).toBeLessThan(growthBytesMax);
});
