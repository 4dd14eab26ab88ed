// What Node itself costs: answers every gRPC call with nothing, once its bytes are written and synced, in a cluster by one more member too. A
// watcher gets an event for each.
// Takes its addresses and the folder from a member's flags.
import { fdatasyncSync, fsyncSync, mkdirSync, openSync, writeSync } from 'node:fs';
import http from 'node:http';
import http2 from 'node:http2';
import net from 'node:net';
import { join } from 'node:path';

const flag = (name) => process.argv[process.argv.indexOf(`--${name}`) + 1];
const logBytes = 64 * 1024 * 1024;
mkdirSync(flag('data-dir'), { recursive: true });
const log = openSync(join(flag('data-dir'), 'log'), 'w');
writeSync(log, Buffer.alloc(logBytes));
fsyncSync(log);
let at = 0;
function save(bytes) {
  if (at + bytes.length > logBytes) at = 0;
  at += writeSync(log, bytes, 0, bytes.length, at);
  fdatasyncSync(log);
}

const listenAt = (server, url) => server.listen(Number(new URL(url).port), new URL(url).hostname);

// One call at a time. A message is its length, a byte that tells it from the one before, and the call's bytes; the answer is that byte.
const own = flag('listen-peer-urls');
const others = flag('initial-cluster')
  .split(',')
  .map((member) => member.slice(member.indexOf('=') + 1))
  .filter((url) => url !== own);
const headBytes = 5;
listenAt(
  net.createServer({ noDelay: true }, (socket) => {
    let bytes = Buffer.alloc(0);
    socket.on('data', (part) => {
      bytes = Buffer.concat([bytes, part]);
      if (bytes.length < headBytes || bytes.length < headBytes + bytes.readUInt32LE(0)) return;
      save(bytes);
      socket.write(bytes.subarray(headBytes - 1, headBytes));
      bytes = Buffer.alloc(0);
    });
  }),
  own,
);
let sockets;
let calls = 0;
let waiting;
function copyToOthers(bytes, saved) {
  sockets ??= others.map((url) => {
    const socket = net.connect({ port: Number(new URL(url).port), host: new URL(url).hostname, noDelay: true });
    return socket.on('data', (answers) => {
      if (answers.at(-1) !== calls % 256) return;
      const done = waiting;
      waiting = undefined;
      done?.();
    });
  });
  const head = Buffer.alloc(headBytes);
  head.writeUInt32LE(bytes.length);
  head[headBytes - 1] = ++calls % 256;
  waiting = saved;
  const message = Buffer.concat([head, bytes]);
  for (const socket of sockets) socket.write(message);
}

/** Messages of gRPC: each field is its number in etcd's definitions, and a short text or a small number. */
const field = (number, value) =>
  typeof value === 'number'
    ? Buffer.from([number * 8, value])
    : Buffer.concat([Buffer.from([number * 8 + 2, value.length]), value]);
const watchResponse = (...fields) => {
  const body = Buffer.concat([field(1, field(3, 1)), ...fields]);
  const head = Buffer.alloc(5);
  head.writeUInt32BE(body.length, 1);
  return Buffer.concat([head, body]);
};
const created = watchResponse(field(3, 1));
const event = watchResponse(
  field(11, field(2, Buffer.concat([field(1, Buffer.from('latency/1')), field(3, 1), field(5, Buffer.alloc(100))]))),
);
const watchers = new Set();

const grpc = http2.createServer();
grpc.on('stream', (stream, { ':path': path }) => {
  if (path === '/etcdserverpb.Watch/Watch') {
    stream.on('error', () => undefined).on('close', () => watchers.delete(stream));
    stream.respond({ ':status': 200, 'content-type': 'application/grpc' });
    stream.once('data', () => watchers.add(stream) && stream.write(created));
    return;
  }
  const answer = () => {
    for (const watcher of watchers) watcher.write(event);
    stream.respond({ ':status': 200, 'content-type': 'application/grpc' }, { waitForTrailers: true });
    stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }));
    stream.end(Buffer.alloc(5));
  };
  const parts = [];
  stream.on('data', (part) => parts.push(part));
  stream.on('end', () => {
    const bytes = Buffer.concat(parts);
    if (others.length > 0) copyToOthers(bytes, answer);
    save(bytes);
    if (others.length === 0) answer();
  });
});
const health = http.createServer((_request, response) => response.end('{"health":"true"}'));
listenAt(
  net.createServer((socket) => {
    // HTTP/2 begins with "PRI".
    socket.once('readable', () => {
      const first = socket.read();
      if (first === null) return;
      socket.unshift(first);
      (first[0] === 0x50 ? grpc : health).emit('connection', socket);
    });
  }),
  flag('listen-client-urls'),
);
