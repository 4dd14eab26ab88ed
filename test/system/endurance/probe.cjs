// Preloaded into a program under test. For each line on its control socket, it lets that many simulated ms pass, and
// responds with a `Sample` (see `subject.ts`).
const { readdirSync, readFileSync } = require('node:fs');
const http2 = require('node:http2');
const { Session } = require('node:inspector');
const net = require('node:net');

const counts = { dials: 0, calls: 0 };
/** Native objects are freed only by a collection, which their small handles would rarely cause. */
const collectionMs = 20_000;
const preface = 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n';
const frameHeaderBytes = 9;
const headersFrame = 1;

function countDialsAndCalls() {
  const { connect } = net.Socket.prototype;
  net.Socket.prototype.connect = function (...args) {
    counts.dials++;
    return connect.apply(this, args);
  };
  const { write } = net.Socket.prototype;
  const unparsed = new WeakMap();
  // The builtin transport writes its own frames.
  net.Socket.prototype.write = function (chunk, ...rest) {
    if (chunk instanceof Uint8Array) {
      const isFirst = preface === Buffer.from(chunk.subarray(0, preface.length)).toString('latin1');
      if (isFirst) unparsed.set(this, countRequests(Buffer.from(chunk.subarray(preface.length))));
      else if (unparsed.has(this)) unparsed.set(this, countRequests(Buffer.concat([unparsed.get(this), chunk])));
    }
    return write.call(this, chunk, ...rest);
  };
  const connectHttp2 = http2.connect;
  http2.connect = (...args) => {
    const session = connectHttp2(...args);
    const { request } = session;
    session.request = (...more) => {
      counts.calls++;
      return request.apply(session, more);
    };
    return session;
  };
  require('node:diagnostics_channel').subscribe('http.client.request.start', () => counts.calls++);
}

/** Returns the incomplete last frame. */
function countRequests(frames) {
  while (frames.length >= frameHeaderBytes && frames.length >= frameHeaderBytes + frames.readUIntBE(0, 3)) {
    if (frames[3] === headersFrame) counts.calls++;
    frames = frames.subarray(frameHeaderBytes + frames.readUIntBE(0, 3));
  }
  return frames;
}

/** Counts the live objects by constructor. That takes a tenth of the time of a heap snapshot. */
function countObjects() {
  const session = new Session();
  session.connect();
  const post = (method, parameters) => {
    let response;
    session.post(`Runtime.${method}`, parameters, (error, result) => (response = { error, ...result }));
    if (response.error || response.exceptionDetails) throw new Error(JSON.stringify(response));
    return response;
  };
  const prototypeObjectId = post('evaluate', { expression: 'Object.prototype' }).result.objectId;
  const { objectId } = post('queryObjects', { prototypeObjectId }).objects;
  const { result } = post('callFunctionOn', { objectId, functionDeclaration: String(tally), returnByValue: true });
  session.disconnect();
  return result.value;
}

function tally() {
  const byPrototype = new Map();
  for (const object of this) {
    const prototype = Object.getPrototypeOf(object);
    byPrototype.set(prototype, (byPrototype.get(prototype) ?? 0) + 1);
  }
  const byName = {};
  for (const [prototype, count] of byPrototype) {
    const name = Object.getOwnPropertyDescriptor(prototype ?? {}, 'constructor')?.value?.name || 'Object';
    byName[name] = (byName[name] ?? 0) + count;
  }
  return byName;
}

function takeSample() {
  const objects = countObjects();
  gc();
  return {
    ...counts,
    atMs: performance.now(),
    objects,
    heapBytes: process.memoryUsage().heapUsed,
    rssAnonBytes: 1024 * Number(/RssAnon:\s*(\d+)/.exec(readFileSync('/proc/self/status', 'latin1'))[1]),
    descriptors: readdirSync('/proc/self/fd').length,
  };
}

if (require('node:worker_threads').isMainThread) {
  const { skip } = require('./skipping-clock.cjs');
  const control = net.connect(process.env.ENDURANCE_CONTROL).unref();
  countDialsAndCalls();
  setInterval(() => void gc(), collectionMs).unref();
  // A program must not outlive its test.
  control.on('error', () => undefined).on('close', () => process.kill(process.pid, 'SIGKILL'));
  const answer = async (line) => {
    if (Number(line) > 0) await skip(Number(line));
    control.write(`${JSON.stringify(takeSample())}\n`);
  };
  control.on('data', (line) => void answer(line));
}
