// A stub server that shows the lowest possible cost of a put in Node. It responds to every gRPC call with an empty
// message, once the request is synced to disk locally and on one peer. It has no raft, store or header decoding.
// Watchers get one event per call. The addresses and the data directory come from the usual server flags.
import { fdatasyncSync, fsyncSync, mkdirSync, openSync, writeSync } from 'node:fs';
import net from 'node:net';
import { join } from 'node:path';
import { serveGrpc } from './bare-grpc.mjs';

const flag = (name) => process.argv[process.argv.indexOf(`--${name}`) + 1];
const address = (url) => ({ port: Number(new URL(url).port), host: new URL(url).hostname, noDelay: true });

const logBytes = 64 * 1024 * 1024;
mkdirSync(flag('data-dir'), { recursive: true });
const log = openSync(join(flag('data-dir'), 'log'), 'w');
writeSync(log, Buffer.alloc(logBytes));
fsyncSync(log);
let offset = 0;
function save(bytes) {
  if (offset + bytes.length > logBytes) offset = 0;
  offset += writeSync(log, bytes, 0, bytes.length, offset);
  fdatasyncSync(log);
}

// A peer message is a four-byte length followed by a batch of calls. The receiver acknowledges each message with one
// byte.
function servePeer(socket) {
  let bytes = Buffer.alloc(0);
  socket.on('error', () => socket.destroy());
  socket.on('data', (chunk) => {
    bytes = Buffer.concat([bytes, chunk]);
    let [end, batches] = [0, 0];
    for (; end + 4 <= bytes.length && end + bytes.readUInt32LE(end) <= bytes.length; batches++)
      end += bytes.readUInt32LE(end);
    if (batches === 0) return;
    save(bytes.subarray(0, end));
    socket.write(Buffer.alloc(batches));
    bytes = bytes.subarray(end);
  });
}

const peerUrls = flag('initial-cluster')
  .split(',')
  .map((member) => member.slice(member.indexOf('=') + 1))
  .filter((url) => url !== flag('listen-peer-urls'));
let peers;
let committed = 0;
const queued = [];
const inFlight = [];

function connectPeer(url) {
  let acknowledged = 0;
  const socket = net.connect(address(url)).on('error', () => socket.destroy());
  return socket.on('data', (acks) => commit((acknowledged += acks.length)));
}

function replicate() {
  const batch = queued.splice(0);
  const message = Buffer.concat([Buffer.alloc(4), ...batch.map((call) => call.bytes)]);
  message.writeUInt32LE(message.length);
  inFlight.push(batch);
  peers ??= peerUrls.map(connectPeer);
  for (const peer of peers) peer.write(message);
  save(message);
  if (peers.length === 0) commit(committed + 1);
}

/** Encodes a protobuf field that holds a small number or a few bytes. */
const field = (number, value) =>
  typeof value === 'number'
    ? Buffer.from([number * 8, value])
    : Buffer.concat([Buffer.from([number * 8 + 2, value.length]), value]);
const watchResponse = (content) => Buffer.concat([field(1, field(3, 1)), content]);
const created = watchResponse(field(3, 1));
const event = watchResponse(
  field(11, field(2, Buffer.concat([field(1, Buffer.from('latency/1')), field(3, 1), field(5, Buffer.alloc(100))]))),
);
const watchers = [];

function commit(batches) {
  for (; committed < batches; committed++)
    for (const { respond } of inFlight.shift()) {
      for (const send of watchers) send(event);
      respond();
    }
}

const handlers = {
  onCall(bytes, respond) {
    if (queued.push({ bytes, respond }) === 1) setImmediate(replicate);
  },
  onStream(send) {
    watchers.push(send);
    send(created);
  },
};
net.createServer({ noDelay: true }, servePeer).listen(address(flag('listen-peer-urls')));
net
  .createServer({ noDelay: true }, (socket) => serveGrpc(socket, handlers))
  .listen(address(flag('listen-client-urls')));
