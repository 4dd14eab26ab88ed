// A stub server that shows the limit of Node for the loads `watch` and `connect` of `secure`. It verifies client
// certificates, and sends each watcher one message for each put, as a member does. It has no raft, disk, store or users:
// a put reaches the other processes as one byte. Every other call gets an empty response.
import { readFileSync } from 'node:fs';
import { createSecureServer } from 'node:http2';
import net from 'node:net';

const args = process.argv.flatMap((arg) => (arg.startsWith('--') ? arg.split(/=(.*)/, 2) : arg));
const flag = (name) => args[args.indexOf(`--${name}`) + 1];
const address = (url) => ({ port: Number(new URL(url).port), host: new URL(url).hostname, noDelay: true });

const varint = (n) => (n < 128 ? [n] : [(n & 127) | 128, ...varint(n >> 7)]);
/** Encodes a protobuf field that holds a number or a few bytes. */
const field = (number, value) =>
  typeof value === 'number' ? [number * 8, ...varint(value)] : [number * 8 + 2, value.length, ...value];
const frame = (...fields) => Buffer.from([0, 0, 0, 0, fields.flat().length, ...fields.flat()]);

/** For each watch stream: its number of watchers, and their messages for one put. */
const streams = new Map();
const header = field(1, field(3, 1));
const event = field(11, field(2, [...field(1, Buffer.alloc(32)), ...field(3, 1), ...field(5, Buffer.from('data'))]));
const notify = () => streams.forEach(({ messages }, stream) => stream.write(messages));

function serveWatch(stream) {
  const own = { watchers: 0, messages: Buffer.alloc(0) };
  streams.set(stream, own);
  stream.on('close', () => streams.delete(stream));
  // etcd's client creates one watcher at a time, so each chunk is one request.
  stream.on('data', (request) => {
    const isCreate = request[5] === 0x0a;
    if (!isCreate) return;
    const id = field(2, own.watchers++);
    own.messages = Buffer.concat([own.messages, frame(header, id, event)]);
    stream.write(frame(header, id, field(3, 1)));
  });
}

let peers;
function put() {
  peers ??= flag('initial-cluster')
    .split(',')
    .map((member) => member.slice(member.indexOf('=') + 1))
    .filter((url) => url !== flag('listen-peer-urls'))
    .map((url) => net.connect(address(url)).on('error', () => {}));
  for (const peer of peers) peer.write('p');
  notify();
}

net
  .createServer((peer) => peer.on('error', () => {}).on('data', (puts) => puts.forEach(notify)))
  .listen(address(flag('listen-peer-urls')));

const [cert, key, ca] = ['cert-file', 'key-file', 'trusted-ca-file'].map((name) => readFileSync(flag(name)));
createSecureServer({ cert, key, ca, requestCert: true, allowHTTP1: true, noDelay: true }, (request, response) => {
  if (request.httpVersionMajor === 1) return response.end('{"health":"true"}');
  response.writeHead(200, { 'content-type': 'application/grpc' });
  if (request.url.endsWith('/Watch')) return serveWatch(request.stream);
  if (request.url.endsWith('/Put')) put();
  response.addTrailers({ 'grpc-status': '0' });
  response.end(frame(header));
}).listen(address(flag('listen-client-urls')));
