// Tests how the JSON gateway translates requests and responses, using fake gRPC handlers.
import { beforeEach, describe, expect, it } from 'vitest';
import { Election, KV, Lease, Maintenance } from '../../../../src/api/gen/methods.ts';
import { Code, errors, RpcError } from '../../../../src/api/status.ts';
import { callOptionsFromHeaders, JsonGateway } from '../../../../src/server/http/gateway.ts';
import { GrpcHandlerTable, type StreamCall, type UnaryCall } from '../../../../src/wire/call.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { nextTurn } from '../../../support/wait.mjs';
import { type FakeRequestOptions, FakeRequest, FakeResponse } from './support.ts';

type RangeCall = UnaryCall<{ readonly key: Uint8Array }>;
type LeaseCall = StreamCall<{ readonly ID: bigint }, { ID: bigint }>;
let ranges: RangeCall[];
let leases: LeaseCall[];
/** The requests that the election Observe handler has received. */
let observed: string[];
let observer: StreamCall | undefined;
let gateway: JsonGateway;
const requestBytesMax = 100;
const json = { 'Content-Type': 'application/json' };
const answered = { ...json, 'Grpc-Metadata-Content-Type': 'application/grpc' };

beforeEach(() => {
  [ranges, leases, observed] = [[], [], []];
  const table = new GrpcHandlerTable();
  table.addUnary(KV.range, (call) => {
    ranges.push(call as RangeCall);
    if (String(call.request.key) === 'later') return;
    call.reply({ header: undefined, kvs: [], more: false, count: call.request.key.length });
  });
  table.addStream(Lease.leaseKeepAlive, (call) => {
    leases.push(call as unknown as LeaseCall);
    call.onMessage = ({ ID }) => call.send({ header: undefined, ID, TTL: 0 });
    call.onHalfClose = () => call.end();
  });
  table.addStream(Maintenance.snapshot, (call) => {
    call.onMessage = () => call.end();
  });
  table.addStream(Election.observe, (call) => {
    observer = call as unknown as StreamCall;
    call.onMessage = ({ name }) => observed.push(String(name));
  });
  gateway = new JsonGateway({ table, clock: new FakeClock({ startMs: 1000, defer: setImmediate }), requestBytesMax });
});

function begin(path: string, asked?: FakeRequestOptions): { request: FakeRequest; response: FakeResponse } {
  const [request, response] = [new FakeRequest(path, { method: 'POST', ...asked }), new FakeResponse()];
  gateway.handle(request, response);
  return { request, response };
}
async function post(path: string, body: string | Uint8Array, asked?: FakeRequestOptions): Promise<FakeResponse> {
  const { request, response } = begin(path, asked);
  request.body(body);
  await response.finished;
  return response;
}
const base64 = (text: string): string => Buffer.from(text).toString('base64');

it.each([
  ['/v3/kv/range', KV.range],
  ['/v3/kv/range?pretty=1', KV.range],
  ['/v3/kv/r%61nge', KV.range],
  ['/v3/kv/range%zz', undefined],
  ['/v3beta/kv/range', KV.range],
  ['/v3/kv/lease/revoke', Lease.leaseRevoke],
  ['/v3/kv/lease/timetolive', Lease.leaseTimeToLive],
  ['/v3/kv/lease/leases', Lease.leaseLeases],
  ['/v3/kv/rangestream', undefined],
  ['/v3/', undefined],
  ['', undefined],
])('JsonGateway routes %j to its RPC, or returns 404 if there is none', async (path, method) => {
  expect(gateway.route(path)).toBe(method);
  if (method === undefined)
    expect(await post(path, '{}')).toMatchObject({
      status: 404,
      headers: json,
      text: '{"code":5,"message":"Not Found"}',
    });
});

it.each([
  ['/v3/kv/range', true],
  ['/v3beta/kv/range', true],
  ['/v3', false],
  ['/version', false],
])('JsonGateway.owns(%s) returns %s', (path, own) => {
  expect(JsonGateway.owns(path)).toBe(own);
});

it.each([
  ['POST', {}, 200],
  ['GET', {}, 501],
  ['PUT', {}, 501],
  // X-HTTP-Method-Override applies only to form submissions.
  ['POST', { 'x-http-method-override': 'GET' }, 200],
  ['POST', { 'content-type': 'application/x-www-form-urlencoded', 'x-http-method-override': 'GET' }, 501],
  ['POST', { 'content-type': 'application/x-www-form-urlencoded', 'x-http-method-override': 'post' }, 200],
  ['POST', { 'content-type': 'application/x-www-form-urlencoded' }, 200],
  ['GET', { 'content-type': 'application/x-www-form-urlencoded', 'x-http-method-override': 'POST' }, 501],
])('JsonGateway answers %s with headers %j with status %i', async (method, headers, status) => {
  expect((await post('/v3/kv/range', '{}', { method, headers })).status).toBe(status);
});

it.each([
  ['2H', 7_200_000],
  ['3M', 180_000],
  ['4S', 4000],
  ['5m', 5],
  ['5000u', 5],
  ['6000000n', 6],
])('a Grpc-Timeout header of %s is parsed as %i ms', (text, ms) => {
  expect(callOptionsFromHeaders(new Map([['grpc-timeout', text]]))).toEqual({
    metadata: {},
    timeoutMs: expect.closeTo(ms, 6) as number,
  });
});

it.each(['', 'S', '1', '1s', '-1S', '12345678901234567890S'])('a Grpc-Timeout header of %j is rejected', (text) => {
  expect(callOptionsFromHeaders(new Map([['grpc-timeout', text]]))).toEqual({
    code: Code.InvalidArgument,
    message: `invalid grpc-timeout: ${text}`,
  });
});

it('JsonGateway forwards the token and client address, but no certificate user', async () => {
  await post('/v3/kv/range', '{}', { headers: { authorization: 'token', 'grpc-metadata-one': '1', 'x-two': '2' } });
  expect([...(ranges[0]?.metadata ?? [])]).toEqual([
    ['authorization', ['token']],
    ['one', ['1']],
  ]);
  // The certificate's name is passed on only for the audit log, not for authentication.
  expect(ranges[0]?.peer).toEqual({
    address: '10.0.0.1:5',
    commonName: undefined,
    holder: 'somebody',
    viaGateway: true,
  });
});

describe('JsonGateway: unary calls', () => {
  it.each([
    ['{"key":"YWJj"}', '{"count":"3"}'],
    [' {"key":"YWJj"} {"key":"YQ=="}', '{"count":"3"}'],
    ['', '{}'],
    [' \n', '{}'],
  ])('answers the body %j with %s', async (body, text) => {
    expect(await post('/v3/kv/range', body)).toMatchObject({ status: 200, headers: answered, text });
  });

  it.each([
    ['{', 'unexpected EOF'],
    [Buffer.from([0xef, 0xbb, 0xbf, 123, 125]), "invalid character 'ï' looking for beginning of value"],
    [Buffer.from('{"key":"\xff"}', 'latin1'), 'proto: syntax error (line 1:8): invalid UTF-8 in string'],
    // A literal U+FFFD replacement character is valid, so the error points at the later string.
    [
      Buffer.concat([Buffer.from('{"a":"\ufffd\ufffd","key":"'), Buffer.of(0xff), Buffer.from('"}')]),
      'proto: syntax error (line 1:17): invalid UTF-8 in string',
    ],
    [
      Buffer.concat([Buffer.from('{"key":"\ufffd'), Buffer.of(0xff), Buffer.from('"}')]),
      'proto: syntax error (line 1:8): invalid UTF-8 in string',
    ],
    // The first error is reported. Line and column count from the start of the JSON value.
    [
      '\n {"key":"\\ud800aaaaaa","limit":"x"}',
      'proto: syntax error (line 1:8): invalid escape code "aaaaaa" in string',
    ],
    ['\n {"limit":"x","key":"\\ud800aaaaaa"}', 'proto: (line 1:10): invalid value for int64 field limit: "x"'],
    [
      Buffer.from(' {"limit":"x","key":"\xff"}', 'latin1'),
      'proto: (line 1:10): invalid value for int64 field limit: "x"',
    ],
    [Buffer.from('{"key":\xff}', 'latin1'), "invalid character 'ï' looking for beginning of value"],
  ])('rejects the body %j with 400: %s', async (body, message) => {
    expect(await post('/v3/kv/range', body)).toMatchObject({
      status: 400,
      headers: json,
      text: JSON.stringify({ code: 3, message }),
    });
    expect(ranges).toHaveLength(0);
  });

  it('limits the message to the request size limit and its JSON to twice that', async () => {
    // The field's tag and length take up two bytes of the message.
    const most = base64('x'.repeat(requestBytesMax - 2));
    expect((await post('/v3/kv/range', `{"key":"${most}"}`)).text).toBe(`{"count":"${requestBytesMax - 2}"}`);
    expect(await post('/v3/kv/range', `{"key":"${base64('x'.repeat(requestBytesMax - 1))}"}`)).toMatchObject({
      status: 429,
      text: '{"code":8,"message":"grpc: received message larger than max (101 vs. 100)"}',
    });
    expect((await post('/v3/kv/range', `{}${' '.repeat(198)}`)).status).toBe(200);
    const { status, text } = await post('/v3/kv/range', `{}${' '.repeat(199)}`);
    expect([status, text]).toEqual([400, JSON.stringify(errors.requestTooLarge)]);
  });

  it.each([
    [Code.Canceled, 499],
    [Code.NotFound, 404],
    [Code.FailedPrecondition, 400],
    [Code.Unavailable, 503],
    [Code.Unauthenticated, 401],
  ])('maps gRPC code %i to HTTP status %i', async (code, status) => {
    const { request, response } = begin('/v3/kv/range');
    request.body(`{"key":"${base64('later')}"}`);
    ranges[0]?.fail({ code, message: 'why' });
    await response.finished;
    expect(response).toMatchObject({ status, headers: json, text: `{"code":${code},"message":"why"}` });
  });

  it('cancels the call when the client disconnects', () => {
    const { request } = begin('/v3/kv/range');
    request.body(`{"key":"${base64('later')}"}`);
    expect(ranges[0]?.cancelled).toBe(false);
    request.onAbort?.();
    expect(ranges[0]?.cancelled).toBe(true);
    // If the client disconnects before the body is complete, no call is made and no response is sent.
    const early = begin('/v3/kv/range');
    early.request.onData?.(Buffer.from('{'));
    early.request.onAbort?.();
    expect([ranges.length, early.response.headSent]).toEqual([1, false]);
  });

  it('ends pending calls with status 499 on close', async () => {
    const { request, response } = begin('/v3/kv/range');
    request.body(`{"key":"${base64('later')}"}`);
    gateway.close();
    await response.finished;
    expect(response.status).toBe(499);
  });
});

describe('JsonGateway: streaming calls', () => {
  const path = '/v3/lease/keepalive';
  const line = (id: number): string => `{"result":{"ID":"${id}"}}\n`;

  it('writes one response line per request as requests arrive', async () => {
    const { request, response } = begin(path);
    request.onData?.(Buffer.from('{"ID":1}{"I'));
    await nextTurn();
    expect(response).toMatchObject({ status: 200, headers: answered, text: line(1) });
    request.onData?.(Buffer.from('D":2}'));
    request.onData?.(Buffer.from(' \n'));
    request.onEnd?.();
    await response.finished;
    expect(response.text).toBe(line(1) + line(2));
  });

  it('returns an empty 200 response for an empty body', async () => {
    expect(await post(path, '')).toMatchObject({ status: 200, headers: {}, text: '' });
    expect(await post('/v3/maintenance/snapshot', '')).toMatchObject({ status: 200, headers: {}, text: '' });
  });

  it('reads only the first request of a server-streaming method', async () => {
    const { request, response } = begin('/v3/election/observe');
    request.body('{"name":"YQ=="}{"name":"Yg=="}', '{', '');
    await nextTurn();
    expect(observed).toEqual(['a']);
    observer?.end();
    await response.finished;
    expect(response.status).toBe(200);
  });

  it('decodes a UTF-8 character that is split across chunks', async () => {
    const { request, response } = begin(path);
    const body = Buffer.from('{"é":0,"ID":1}');
    request.body(body.subarray(0, 3), body.subarray(3));
    await response.finished;
    expect(response.text).toBe(line(1));
  });

  it('pauses responses until a slow client drains', async () => {
    const { request, response } = begin(path);
    response.writable = false;
    request.onData?.(Buffer.from('{"ID":1}{"ID":2}'));
    await nextTurn();
    expect(response.text).toBe(line(1));
    response.writable = true;
    response.onDrain?.();
    await nextTurn();
    expect(response.text).toBe(line(1) + line(2));
    request.onEnd?.();
    await response.finished;
  });

  it('writes an error as the last line of the stream', async () => {
    for (const first of ['', '{"ID":1}']) {
      const { request, response } = begin(path);
      request.onData?.(Buffer.from(first));
      await nextTurn();
      leases.at(-1)?.fail(errors.noLeader);
      await response.finished;
      const text = `${first === '' ? '' : line(1)}{"error":{"code":14,"message":"etcdserver: no leader"}}\n`;
      expect(response).toMatchObject({
        status: first === '' ? 503 : 200,
        headers: first === '' ? json : answered,
        text,
      });
    }
  });

  it.each([
    ['[1]', 400, 'proto: syntax error (line 1:1): unexpected token ['],
    ['{"ID"', 400, 'unexpected EOF'],
    [Buffer.of(0xff), 400, 'proto: syntax error: invalid UTF-8'],
    [Buffer.from('{"é').subarray(0, 3), 400, 'proto: syntax error: invalid UTF-8'],
    [`{"ID":"${'1'.repeat(200)}`, 400, errors.requestTooLarge.message],
  ])('rejects the invalid body %s and cancels the call', async (body, status, message) => {
    const response = await post(path, body);
    expect([response.status, response.headers, (JSON.parse(response.text) as { message: string }).message]).toEqual([
      status,
      json,
      message,
    ]);
    await nextTurn();
    expect(leases[0]?.cancelled).toBe(true);
  });

  it('buffers incomplete JSON up to twice the request size limit', async () => {
    const { request, response } = begin(path);
    request.onData?.(Buffer.from(`{"ID":1${' '.repeat(193)}`));
    expect(response.headSent).toBe(false);
    request.body('}');
    await response.finished;
    expect(response.text).toBe(line(1));
  });

  it('answers the requests before invalid JSON and stops reading', async () => {
    const { request, response } = begin(path);
    request.onData?.(Buffer.from('{"ID":1}x'));
    expect([request.onData, request.onEnd]).toEqual([undefined, undefined]);
    await response.finished;
    expect(response).toMatchObject({ status: 200, text: line(1) });
  });

  it('ignores request data that arrives after the call has failed', async () => {
    const { request, response } = begin(path);
    leases[0]?.fail(errors.noLeader);
    await response.finished;
    request.body('x');
    expect(response.text).toContain('no leader');
  });

  it('cancels the call when the client disconnects', async () => {
    const { request, response } = begin(path);
    request.onAbort?.();
    expect(leases[0]?.cancelled).toBe(true);
    await response.finished;
    expect(response.status).toBe(499);
  });
});

it('JsonGateway returns a generic 500 error when a handler throws unexpectedly', async () => {
  const table = new GrpcHandlerTable();
  const bugs: unknown[] = [];
  table.addUnary(KV.range, () => {
    throw new TypeError('secret');
  });
  table.addUnary(KV.put, () => {
    throw new RpcError(errors.noSpace);
  });
  gateway = new JsonGateway({
    table,
    clock: new FakeClock({ startMs: 1000, defer: setImmediate }),
    requestBytesMax,
    onHandlerError: (error) => bugs.push(error),
  });
  expect(await post('/v3/kv/range', '{}')).toMatchObject({
    status: 500,
    text: '{"code":13,"message":"internal error"}',
  });
  expect((await post('/v3/kv/put', '{}')).status).toBe(429);
  expect(bugs).toHaveLength(1);
});
