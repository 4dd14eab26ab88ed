// Tests FailoverConnection over scripted channels: the options of each attempt, retries and logins.
import { getEventListeners, getMaxListeners } from 'node:events';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { Auth, Cluster, KV, type MethodDef, Watch } from '../../../src/api/gen/methods.ts';
import { Code, errors, RpcError, type Status } from '../../../src/api/status.ts';
import { leaderlessPauseMs } from '../../../src/client/failover/call-retrier.ts';
import { Client } from '../../../src/client/client.ts';
import { FailoverConnection } from '../../../src/client/connection.ts';
import { EtcdError } from '../../../src/client/errors.ts';
import { MemberProbe } from '../../../src/client/failover/hang-detection.ts';
import type { ClientOptions } from '../../../src/client/options.ts';
import { type CallOptions, type Channel, responseLimit } from '../../../src/wire/channel.ts';
import { channelClosedStatus, type ChannelOptions } from '../../../src/wire/client/channel-options.ts';
import { sleepOrCancel } from '../../../src/client/timers.ts';
import { typeError } from './type-error.ts';
import { withReason } from '../../support/error-reason.ts';

interface Asked {
  readonly endpoint: string;
  readonly method: string;
  readonly request: unknown;
  readonly options: CallOptions;
  readonly at: number;
}
let asked: Asked[];
/** The queued responses of the endpoints. A Status makes the call fail, and an empty queue yields `{}`. */
let answers: (Status | object | Promise<unknown>)[];
let connection: FailoverConnection;
let channelOptions: ChannelOptions;
let closed: string[];
/** The total number of bytes received from all endpoints. */
let bytesRead: number;

const make = (options: Partial<ClientOptions> = {}): FailoverConnection => {
  connection = new FailoverConnection({
    endpoints: ['a'],
    connect: (target, given) => {
      channelOptions = given;
      const ask = (method: MethodDef, request: unknown, asWanted: CallOptions): void =>
        void asked.push({
          endpoint: target.text,
          method: method.name,
          request,
          options: asWanted,
          at: performance.now(),
        });
      return {
        ready: true,
        get bytesRead() {
          return bytesRead;
        },
        unary: async (method: MethodDef, request: unknown, asWanted: CallOptions) => {
          ask(method, request, asWanted);
          const answer = (await answers.shift()) ?? {};
          if (answer instanceof Error) throw answer;
          if ('code' in (answer as object))
            throw new RpcError(answer as Status, { unsent: 'unsent' in (answer as object) });
          return answer;
        },
        stream: (method: MethodDef, asWanted: CallOptions) => ask(method, undefined, asWanted),
        close: () => closed.push(target.text),
        drain: (done: () => void) => done(),
      } as unknown as Channel;
    },
    ...options,
  });
  return connection;
};
const read = (options?: CallOptions): Promise<unknown> => connection.call(KV.range, { key: Buffer.from('k') }, options);
const put = (options?: CallOptions): Promise<unknown> => connection.call(KV.put, { key: Buffer.from('k') }, options);
const failure = async (call: Promise<unknown>): Promise<EtcdError> => {
  const error: unknown = await call.then(
    () => undefined,
    (e: unknown) => e,
  );
  expect(error).toBeInstanceOf(EtcdError);
  return error as EtcdError;
};
const away = { code: Code.Unavailable, message: 'away' };
const methods = (): string[] => asked.map(({ endpoint, method }) => `${endpoint} ${method}`);
const tokens = (): unknown[] => asked.map(({ options }) => options.metadata?.['token']);
const login = { username: 'root', password: 'secret' };

beforeEach(() => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] });
  vi.advanceTimersByTime(10_000);
  vi.spyOn(Math, 'random').mockReturnValue(0.25);
  [asked, answers, closed, bytesRead] = [[], [], [], 0];
});
afterEach(() => {
  vi.restoreAllMocks();
  vi.useRealTimers();
});

it('sleepOrCancel rejects when aborted, and removes its listener when it finishes', async () => {
  vi.useRealTimers();
  const abort = new AbortController();
  await sleepOrCancel(1, abort.signal);
  expect(getEventListeners(abort.signal, 'abort')).toEqual([]);
  const paused = sleepOrCancel(60_000, abort.signal);
  abort.abort();
  await expect(paused).rejects.toThrow('context canceled');
  await expect(sleepOrCancel(60_000, abort.signal)).rejects.toThrow('context canceled');
});

describe('FailoverConnection', () => {
  it('requires endpoints and a connect function', () => {
    expect(() => new FailoverConnection({ endpoints: ['a'] })).toThrow(typeError('connect', 'option'));
    expect(() => make({ endpoints: [] })).toThrow(typeError('endpoints'));
  });

  it("defaults to the limits and timeouts of etcd's client", () => {
    make();
    expect(channelOptions).toEqual({
      connectTimeoutMs: 2000,
      keepaliveMs: 0,
      keepaliveTimeoutMs: 6000,
      sendBytesMax: 2_097_152,
      receiveBytesMax: 2_147_483_647,
    });
    expect([connection.reachTimeoutMs, connection.endpoints, connection.closed]).toEqual([Infinity, ['a'], false]);
    const given = {
      connectTimeoutMs: 1,
      keepaliveMs: 2,
      keepaliveTimeoutMs: 3,
      sendBytesMax: 4,
      receiveBytesMax: 5,
      failFast: true,
    };
    make({ ...given, keepaliveWithoutCalls: true, reachTimeoutMs: 6 });
    expect(channelOptions).toEqual({ ...given, keepaliveWithoutCalls: true });
    expect(connection.reachTimeoutMs).toBe(6);
  });

  it('switches to new endpoints, and closes its channels on close()', async () => {
    make().endpoints = ['b'];
    await read();
    connection.close();
    expect([methods(), connection.closed, closed]).toEqual([['b Range'], true, ['b']]);
    expect(await failure(connection.stream(Watch.watch))).toMatchObject({
      message: channelClosedStatus.message,
      unsent: true,
    });
    make().endpoints = [];
    await expect(connection.stream(Watch.watch)).rejects.toThrow(TypeError);
  });
});

describe('FailoverConnection.call', () => {
  it('merges client and per-call metadata, and passes on the timeout', async () => {
    make({ metadata: { a: '1', b: '1' }, requestTimeoutMs: 500 });
    await read({ metadata: { b: '2' } });
    await read({ timeoutMs: 70 });
    expect(asked.map(({ options }) => [options.metadata, options.timeoutMs])).toEqual([
      [{ a: '1', b: '2' }, 500],
      [{ a: '1', b: '1' }, 70],
    ]);
    make();
    await read();
    expect(asked[2]?.options).toStrictEqual({
      metadata: {},
      [responseLimit]: undefined,
      signal: undefined,
      timeoutMs: undefined,
    });
  });

  it('sends nothing when the deadline has already passed', async () => {
    make();
    expect((await failure(read({ timeoutMs: 0 }))).reason).toBe('contextDeadlineExceeded');
    expect(asked).toEqual([]);
  });

  it('rejects a string with a lone surrogate without sending it', async () => {
    make({ endpoints: ['a', 'b'] });
    const error = await failure(connection.call(Auth.userGet, { name: 'x\ud800' }));
    expect(error).toMatchObject({ code: Code.Internal, unsent: true, endpoint: 'a,b' });
    expect(error.message).toContain('invalid UTF-8');
    expect(asked).toEqual([]);
    await connection.call(Auth.userGet, { name: 'x😀' });
    expect(asked.length).toBe(1);
  });

  it("counts as pending until it settles, and resets the endpoint's backoff on success", async () => {
    make();
    const { slot } = await connection.stream(Watch.watch);
    let answer!: (value: object) => void;
    answers = [new Promise((resolve) => (answer = resolve))];
    const call = read();
    await vi.advanceTimersByTimeAsync(0);
    expect(slot.pending).toBe(1);
    answer({});
    await call;
    expect(slot.pending).toBe(0);
    answers = [away];
    await failure(put());
    expect([slot.pending, slot.failures]).toEqual([0, 1]);
    connection.streamFailed(slot);
    expect(slot.failures).toBe(1);
    await read();
    expect([slot.failures, slot.restsUntil]).toEqual([0, 0]);
    connection.streamFailed(slot);
    expect(slot.failures).toBe(1);
  });

  it('retries on the other endpoints first, then again after about 25 ms', async () => {
    make({ endpoints: ['a', 'b'] });
    answers = [away, away, away, away];
    const call = read();
    await vi.advanceTimersByTimeAsync(1000);
    await call;
    const at = asked.map((a) => a.at - (asked[0]?.at ?? 0));
    expect(methods().slice(0, 2)).toEqual(['a Range', 'b Range']);
    // Each delay has a random jitter of ±10%.
    expect(at.map((ms) => Math.round(ms / 25))).toEqual([0, 0, 1, 1, 2]);
    expect(at[2]).toBeLessThan(25);
    expect(at[2]).toBeGreaterThan(22);
  });

  it('gives up after 100 attempts', async () => {
    make();
    answers = Array.from({ length: 200 }, () => away);
    const error = failure(read());
    await vi.advanceTimersByTimeAsync(10_000);
    expect([(await error).message, asked.length]).toEqual(['away', 100]);
  });

  it('stops retrying at its deadline, with the last failure as the cause', async () => {
    make();
    answers = Array.from({ length: 9 }, () => away);
    const error = failure(read({ timeoutMs: 50 }));
    await vi.advanceTimersByTimeAsync(1000);
    expect(await error).toMatchObject({
      reason: 'contextDeadlineExceeded',
      endpoint: 'a',
      cause: { cause: { message: 'away' } },
    });
    expect(asked.map(({ options }) => options.timeoutMs)).toEqual([50, 27, 4]);
  });

  it('does not retry after its signal is aborted', async () => {
    make();
    const abort = new AbortController();
    answers = [away];
    const other = new Error('other');
    expect(await failure(read({ signal: AbortSignal.abort(other) }))).toMatchObject({
      reason: 'contextCanceled',
      cause: other,
    });
    answers = [away];
    abort.abort('enough');
    expect(await failure(read({ signal: abort.signal }))).toMatchObject({
      reason: 'contextCanceled',
      cause: 'enough',
      endpoint: 'a',
    });
    const late = new Error('late');
    late.name = 'TimeoutError';
    answers = [away];
    expect(await failure(read({ signal: AbortSignal.abort(late) }))).toMatchObject({
      reason: 'contextDeadlineExceeded',
      cause: late,
    });
    expect(asked.length).toBe(3);
    expect(getMaxListeners(abort.signal)).toBe(0);
  });

  it('can poll for a leader less often, and gives up after the same time', async () => {
    make();
    answers = Array.from({ length: 100 }, () => errors.noLeader);
    const call = failure(read({ [leaderlessPauseMs]: 500 }));
    await vi.advanceTimersByTimeAsync(3000);
    expect(await call).toMatchObject({ reason: 'noLeader' });
    expect(asked).toHaveLength(6);
    expect(asked.at(-1)!.at - asked[0]!.at).toBeGreaterThan(2000);
  });

  it('allows many streams to share a signal', async () => {
    const { signal } = new AbortController();
    await make().stream(Watch.watch, { signal });
    expect(getMaxListeners(signal)).toBe(0);
  });

  it('can be aborted during the pause between retries', async () => {
    make();
    const abort = new AbortController();
    answers = [away];
    const call = failure(read({ signal: abort.signal }));
    await vi.advanceTimersByTimeAsync(5);
    abort.abort('enough');
    expect(await call).toMatchObject({ reason: 'contextCanceled', cause: 'enough', endpoint: 'a' });
    expect([asked.length, vi.getTimerCount()]).toEqual([1, 0]);
  });

  it('attaches the earlier connection failure as the cause of DeadlineExceeded', async () => {
    make();
    answers = [away, errors.contextDeadlineExceeded];
    const call = failure(read());
    await vi.advanceTimersByTimeAsync(50);
    expect(await call).toMatchObject({ reason: 'contextDeadlineExceeded', cause: { cause: { message: 'away' } } });
    answers = [errors.contextDeadlineExceeded];
    expect(((await failure(read())).cause as Error).cause).toBeUndefined();
    answers = [away, errors.permissionDenied];
    const other = failure(read());
    await vi.advanceTimersByTimeAsync(50);
    expect(((await other).cause as Error).cause).toBeUndefined();
  });

  it('stops retrying on close(), and rejects later calls', async () => {
    make();
    answers = [away];
    const call = failure(read());
    connection.close();
    expect((await call).message).toBe('away');
    expect(await failure(read())).toMatchObject({ message: channelClosedStatus.message });
    expect(asked.length).toBe(1);
  });

  it('rethrows a non-gRPC error unchanged', async () => {
    make();
    const odd = new Error('odd');
    answers = [odd];
    await expect(read()).rejects.toBe(odd);
  });

  it('fails as unreachable when no endpoint connects within reachTimeoutMs', async () => {
    make({ reachTimeoutMs: 46 });
    const { slot } = await connection.stream(Watch.watch);
    asked = [];
    const refusals = (): Status[] => Array.from({ length: 9 }, () => ({ ...away, unsent: true }));
    // A connected endpoint counts as reached, even if it rejects the calls.
    answers = refusals();
    const reached = put();
    await vi.advanceTimersByTimeAsync(1000);
    await reached;
    expect(asked.length).toBe(10);
    asked = [];
    Object.assign(slot.channel, { ready: false });
    answers = refusals();
    const told = failure(put());
    await vi.advanceTimersByTimeAsync(1000);
    expect(await told).toEqual(withReason('unreachable', ' a ', '0.046 s', 'away'));
    expect(asked.length).toBe(3);
  });
});

describe('FailoverConnection login', () => {
  it('runs once before concurrent first calls, and saves the token', async () => {
    const saved: string[] = [];
    make({
      ...login,
      password: async () => 'asked',
      tokens: { load: () => undefined, save: (token) => saved.push(token) },
    });
    answers = [{ token: 't1' }];
    await Promise.all([read(), read(), connection.stream(Watch.watch)]);
    expect(methods()).toEqual(['a Authenticate', 'a Range', 'a Range', 'a Watch']);
    expect([asked[0]?.request, tokens().slice(1), saved]).toEqual([
      { name: 'root', password: 'asked' },
      ['t1', 't1', 't1'],
      ['t1'],
    ]);
    expect(asked[0]?.options.timeoutMs).toBeUndefined();
  });

  it('is repeated once with a rotated password', async () => {
    make({ ...login, password: (refused) => (refused === 'old' ? 'new' : 'old') });
    answers = [errors.authFailed, { token: 't1' }];
    await read();
    expect(asked.slice(0, 2).map(({ request }) => request)).toMatchObject([{ password: 'old' }, { password: 'new' }]);
    expect(tokens().at(-1)).toBe('t1');
  });

  it('is skipped when a token is given or cached', async () => {
    make({ ...login, tokens: { load: () => 'kept', save: () => undefined } });
    await read();
    make({ ...login, token: 'given', tokens: { load: () => 'kept', save: () => undefined } });
    await read();
    expect(connection.forgetToken()).toBe(false);
    await read();
    // Without a password, the token cache is not used, since an expired token could not be renewed.
    make({ username: 'root', tokens: { load: () => 'kept', save: () => undefined } });
    await read();
    expect([methods(), tokens()]).toEqual([Array(4).fill('a Range'), ['kept', 'given', 'given', undefined]]);
  });

  it('honours the timeout and signal of each waiting caller separately', async () => {
    make(login);
    let answer = (_: object): void => {};
    answers = [new Promise((resolve) => (answer = resolve))];
    const abort = new AbortController();
    const [hurried, leaving, patient] = [
      failure(read({ timeoutMs: 50 })),
      failure(read({ signal: abort.signal })),
      read(),
    ];
    abort.abort('enough');
    expect(await leaving).toMatchObject({ reason: 'contextCanceled', cause: 'enough', unsent: true });
    await vi.advanceTimersByTimeAsync(50);
    expect(await hurried).toMatchObject({ reason: 'contextDeadlineExceeded', unsent: true });
    answer({ token: 't' });
    await patient;
    expect(methods()).toEqual(['a Authenticate', 'a Range']);
    expect([vi.getTimerCount(), getEventListeners(abort.signal, 'abort')]).toEqual([0, []]);
  });

  it('can be done in advance with login(), under its own timeout', async () => {
    make(login);
    answers = [{ token: 't1' }];
    await connection.login(300);
    expect([methods(), asked[0]?.options.timeoutMs]).toEqual([['a Authenticate'], 300]);
    await connection.login(300);
    expect(asked.length).toBe(1);
    expect(connection.forgetToken()).toBe(true);
    answers = [{ token: 't2' }];
    await read();
    expect(tokens()).toEqual([undefined, undefined, 't2']);
  });

  it('is repeated when a token is rejected: immediately at first, then with pauses', async () => {
    make(login);
    const old = errors.invalidAuthToken;
    answers = [{ token: '1' }, old, { token: '2' }, old, { token: '3' }, old, { token: '4' }];
    const call = put();
    await vi.advanceTimersByTimeAsync(1000);
    await call;
    const puts = asked.filter(({ method }) => method === 'Put');
    expect(puts.map(({ options }) => options.metadata?.['token'])).toEqual(['1', '2', '3', '4']);
    expect(puts.map(({ at }) => Math.round((at - (puts[0]?.at ?? 0)) / 25))).toEqual([0, 0, 1, 2]);
  });

  it('fails the call after 100 attempts if every new token is rejected', async () => {
    make({ ...login, tokens: { load: () => 'old', save: () => undefined } });
    answers = Array.from({ length: 400 }, (_, i) => (i % 2 === 0 ? errors.invalidAuthToken : { token: 't' }));
    const call = failure(put());
    await vi.advanceTimersByTimeAsync(10_000);
    expect((await call).reason).toBe('invalidAuthToken');
    expect(asked.filter(({ method }) => method === 'Put').length).toBe(100);
  });

  it('falls back to calls without a token when auth is not enabled', async () => {
    make(login);
    answers = [errors.authNotEnabled];
    await read();
    await read();
    expect([methods(), tokens()]).toEqual([
      ['a Authenticate', 'a Range', 'a Range'],
      [undefined, undefined, undefined],
    ]);
  });

  it('tries the next member after 2 s without a response, and uses the first token', async () => {
    make({ ...login, endpoints: ['a', 'b', 'c'] });
    answers = [new Promise(() => undefined), { token: 't' }];
    const reading = read();
    await vi.advanceTimersByTimeAsync(1999);
    expect(methods()).toEqual(['b Authenticate']);
    await vi.advanceTimersByTimeAsync(1);
    await reading;
    expect([methods(), tokens().at(-1)]).toEqual([['b Authenticate', 'a Authenticate', 'a Range'], 't']);
    expect(asked[0]?.options.signal?.aborted).toBe(true);
    make({ ...login, endpoints: ['a', 'b'] });
    answers = [new Promise((resolve) => setTimeout(() => resolve({ token: 'slow' }), 3000)), away, {}];
    const late = read();
    await vi.advanceTimersByTimeAsync(3000);
    await late;
    expect(tokens().at(-1)).toBe('slow');
  });

  it('fails over to another member when a learner rejects it', async () => {
    make({ ...login, endpoints: ['a', 'b'] });
    answers = [errors.notSupportedForLearner, { token: 't' }];
    await connection.login(100);
    expect(methods()).toEqual(['a Authenticate', 'b Authenticate']);
    await read();
    expect(tokens().at(-1)).toBe('t');
  });

  it('fails over when a member is down, and fails when all are down or one rejects it', async () => {
    make({ ...login, endpoints: ['a', 'b'] });
    answers = [new Promise((resolve) => setTimeout(() => resolve(new RpcError(away)), 40)), { token: 't' }];
    const logged = connection.login(100);
    await vi.advanceTimersByTimeAsync(40);
    await logged;
    expect(asked.map(({ options }) => options.timeoutMs)).toEqual([100, 60]);
    expect(methods()).toEqual(['a Authenticate', 'b Authenticate']);
    make({ ...login, endpoints: ['a', 'b'] });
    answers = [away, away];
    expect(await failure(connection.login(100))).toMatchObject({ message: 'away', endpoint: 'b' });
    answers = [errors.authFailed];
    expect(await failure(connection.login(100))).toMatchObject({ reason: 'authFailed' });
    expect(asked.length).toBe(5);
    make({ ...login, password: 'x\udfff' });
    expect(await failure(connection.login(100))).toMatchObject({ code: Code.Internal, unsent: true });
    connection.close();
    expect(await failure(connection.login(100))).toMatchObject({ code: Code.Internal });
    expect(asked.length).toBe(5);
  });
});

describe('FailoverConnection with a stalled or leaderless member', () => {
  const never = new Promise(() => undefined);
  const at = (ms: number, answer: object): Promise<unknown> =>
    new Promise((resolve) => setTimeout(() => resolve(answer), ms));
  const silentProbe = (ms = 2500): Promise<unknown> => at(ms, errors.contextDeadlineExceeded);
  const calls = (): string[] => methods().filter((call) => !call.endsWith('MemberList'));
  beforeEach(() => void make({ endpoints: ['a', 'b'] }));

  it('retries a read elsewhere, and avoids the member until it answers a probe', async () => {
    answers = [never, silentProbe(), {}, { count: 1 }];
    const reading = read();
    await vi.advanceTimersByTimeAsync(2500);
    expect(await reading).toEqual({ count: 1 });
    expect(asked[0]?.options.signal?.aborted).toBe(true);
    expect(vi.getTimerCount()).toBe(0);
    await vi.advanceTimersByTimeAsync(60_000);
    answers = [errors.noLeader];
    for (let i = 0; i < 3; i++) await put();
    expect(calls()).toEqual(['a Range', 'b Range', 'b Put', 'b Put', 'b Put']);
    await vi.advanceTimersByTimeAsync(1000);
    for (let i = 0; i < 4; i++) await put();
    expect(calls()).toContain('a Put');
  });

  it('retries a read on a member that answered a probe, not on another stalled one', async () => {
    make({ endpoints: ['a', 'b', 'c', 'd', 'e'], balance: 'least-pending' });
    answers = [never, silentProbe(), silentProbe(4000)];
    const reading = read();
    await vi.advanceTimersByTimeAsync(2600);
    await reading;
    expect(calls()).toEqual(['a Range', 'c Range']);
  });

  it('keeps waiting for a write at a hung member, and sends later ones elsewhere', async () => {
    answers = [at(15_000, { late: true }), silentProbe(), {}, {}, silentProbe(4100)];
    const writing = put();
    await vi.advanceTimersByTimeAsync(4500);
    answers = [errors.noLeader];
    for (let i = 0; i < 2; i++) await put();
    await vi.advanceTimersByTimeAsync(11_000);
    expect(await writing).toEqual({ late: true });
    expect(calls()).toEqual(['a Put', 'b Put', 'b Put']);
  });

  describe('behind a proxy that answers pings', () => {
    /** Member `a` responds only to the requests that `responds` accepts. */
    function freeze(responds: (request) => boolean, options: Partial<ClientOptions> = {}, sent = () => 0): void {
      const connect = ({ text }) => ({
        ready: true,
        get bytesSent() {
          return sent();
        },
        close: () => undefined,
        unary: (method: MethodDef, request: unknown, { signal }: CallOptions) => {
          asked.push({ endpoint: text, method: method.name });
          return text === 'b' || responds(request) ? Promise.resolve({}) : sleepOrCancel(1e6, signal);
        },
      });
      make({ endpoints: ['a', 'b'], connect, ...options });
    }

    it.each([
      [{ keepaliveMs: 0 }, 20_000],
      [{ keepaliveMs: 10_000, keepaliveTimeoutMs: 10_000 }, 20_000],
      [{ keepaliveMs: 50_000, keepaliveTimeoutMs: 10_000 }, 60_000],
    ])('fails a write at a frozen member with %o within %i ms, and does not repeat it', async (options, limitMs) => {
      freeze(() => false, options);
      let error: unknown;
      put().catch((thrown) => (error = thrown));
      await vi.advanceTimersByTimeAsync(limitMs - 3000);
      expect(error).toBeUndefined();
      await vi.advanceTimersByTimeAsync(3000);
      expect(error).toMatchObject({ reason: 'timeout', unsent: false });
      expect(calls()).toEqual(['a Put']);
      expect(vi.getTimerCount()).toBe(0);
    });

    it('keeps waiting for a member that is busy but alive, as during a defragmentation', async () => {
      freeze((request) => Object.keys(request).length === 0);
      const settled = vi.fn<() => void>();
      put().then(settled, settled);
      await vi.advanceTimersByTimeAsync(120_000);
      expect(settled).not.toHaveBeenCalled();
    });

    it('keeps waiting while a slow upload holds up the probe, but not after it has stopped', async () => {
      const beganMs = performance.now();
      const sent = (): number => 10 * Math.min(performance.now() - beganMs, 60_000);
      freeze(() => false, {}, sent);
      let error: unknown;
      put().catch((thrown) => (error = thrown));
      await vi.advanceTimersByTimeAsync(60_000);
      expect(error).toBeUndefined();
      await vi.advanceTimersByTimeAsync(40_000);
      expect(error).toMatchObject({ reason: 'timeout' });
    });

    it('does not take the probes of many waiting writes for an upload', async () => {
      const channel = {
        bytesSent: 0,
        unary: (_method, _request, { signal }: CallOptions) => ((channel.bytesSent += 5), sleepOrCancel(1e6, signal)),
      };
      const probe = new MemberProbe(channel as never);
      const probes = Array.from({ length: 1000 }, () => probe.staysSilent(250, new AbortController().signal));
      vi.advanceTimersByTime(250);
      expect(await Promise.all(probes)).not.toContain(false);
    });

    it('leaves the frozen member of an idle watcher within 4.5 s, with at most 0.3 calls per second', async () => {
      let isFrozen = false;
      const streams: string[] = [];
      const connect = ({ text }) => ({
        ready: true,
        close: () => undefined,
        stream: () => (streams.push(text), { send: () => undefined, cancel: () => undefined }),
        unary: (method: MethodDef, _: unknown, { signal }: CallOptions) => {
          asked.push({ endpoint: text, method: method.name });
          return isFrozen && text === streams[0]
            ? sleepOrCancel(1e6, signal)
            : Promise.resolve({ header: { revision: 1 } });
        },
      });
      const client = new Client(make({ endpoints: ['a', 'b', 'c'], connect }));
      client.watch('k', { startRevision: 2 });
      await vi.advanceTimersByTimeAsync(102_001);
      expect(methods()).toEqual(Array(30).fill(`${streams[0]} Range`));
      isFrozen = true;
      await vi.advanceTimersByTimeAsync(4550);
      expect(new Set(streams).size).toBe(2);
      client.close();
    });
  });

  it('keeps waiting for a slow write after the term has changed', async () => {
    answers = [{ header: { raftTerm: 2 } }, at(6000, { late: true }), { header: { raftTerm: 3 } }];
    await read();
    const writing = put();
    await vi.advanceTimersByTimeAsync(6000);
    expect(await writing).toEqual({ late: true });
  });

  it("probes a stream's member only while it serves no calls", async () => {
    const { slot } = await connection.stream(Watch.watch);
    const stop = connection.monitor(slot, () => undefined);
    for (let i = 0; i < 10; i++) await Promise.all([read(), read(), vi.advanceTimersByTimeAsync(1000)]);
    expect(methods()).not.toContain('a MemberList');
    asked = [];
    await vi.advanceTimersByTimeAsync(60_000);
    expect(methods()).toEqual(Array(17).fill('a MemberList'));
    stop();
  });

  it('keeps waiting for a write if the member answers the second probe', async () => {
    answers = [at(9000, { late: true }), silentProbe()];
    const writing = put();
    await vi.advanceTimersByTimeAsync(9000);
    expect(await writing).toEqual({ late: true });
    expect(calls()).toEqual(['a Put']);
  });

  it.each([
    ['the member answers probes', () => [{ code: Code.Unimplemented, message: 'unknown' }], 0],
    ['the other member is slow too', () => [silentProbe(), silentProbe(4000)], 0],
    ['a large response is still arriving', () => [silentProbe()], 100_000],
  ])('keeps waiting for a slow read if %s', async (_, probes, bytes) => {
    answers = [at(9000, { late: true }), ...probes()];
    const reading = read();
    await vi.advanceTimersByTimeAsync(2000);
    bytesRead += bytes;
    await vi.advanceTimersByTimeAsync(7000);
    expect(await reading).toEqual({ late: true });
    expect(calls()).toEqual(['a Range']);
  });

  it('cancels the retry on another member if the original read completes first', async () => {
    answers = [at(3000, { late: true }), silentProbe(), {}, never];
    const reading = read();
    await vi.advanceTimersByTimeAsync(3000);
    expect(await reading).toEqual({ late: true });
    expect(asked.at(-1)).toMatchObject({ endpoint: 'b', method: 'Range', options: { signal: { aborted: true } } });
    connection.close();
  });

  it('retries a write elsewhere after "no leader", but not after a timeout', async () => {
    answers = [errors.noLeader, {}, errors.timeout];
    await put();
    expect(asked[0]?.options.metadata).toEqual({ hasleader: 'true', 'tsetcd-failover': 'true' });
    expect(await failure(put())).toMatchObject({ reason: 'timeout', unsent: false });
    expect(calls()).toEqual(['a Put', 'b Put', 'b Put']);
  });

  it('fails a write after 7 s if no other member has a leader either', async () => {
    answers = Array.from({ length: 1000 }, () => errors.noLeader);
    const writing = failure(put());
    await vi.advanceTimersByTimeAsync(8000);
    expect(await writing).toMatchObject({ reason: 'noLeader', unsent: true });
    expect((asked.at(-1)?.at ?? 0) - (asked[0]?.at ?? 0)).toBeGreaterThanOrEqual(7000);
  });

  it('keeps waiting for a write if a fresh token stalls too, as during a defragmentation', async () => {
    make(login);
    answers = [
      { token: 'old' },
      at(9000, { late: true }),
      silentProbe(),
      errors.userEmpty,
      { token: 'new' },
      silentProbe(4000),
    ];
    const writing = put();
    await vi.advanceTimersByTimeAsync(9000);
    expect(await writing).toEqual({ late: true });
  });

  it('logs in again if only calls with the old token stall, as in etcd after a restore', async () => {
    make(login);
    answers = [
      { token: 'old' },
      never,
      silentProbe(),
      errors.userEmpty,
      { token: 'new' },
      {},
      silentProbe(4000),
      { count: 1 },
    ];
    const reading = read();
    await vi.advanceTimersByTimeAsync(4000);
    expect(await reading).toEqual({ count: 1 });
    expect(tokens().at(-1)).toBe('new');
  });
});

it.each([
  ['a password', login, [{ token: 't' }, errors.authOldRevision], 'ok'],
  ['a certificate', {}, [errors.authOldRevision], 'ok'],
  ['no credentials', {}, [errors.userEmpty], 'userEmpty'],
  ['a fixed token', { token: 't' }, [errors.authOldRevision], 'authOldRevision'],
])('a call with %s is repeated after an auth error only if that can help', async (_, options, responses, outcome) => {
  make(options);
  answers = responses;
  expect(
    await put().then(
      () => 'ok',
      (error: EtcdError) => error.reason,
    ),
  ).toBe(outcome);
});

it('the timeout of a login or a stream covers a password function that hangs', async () => {
  make({ ...login, password: () => new Promise(() => undefined) });
  const results = Promise.allSettled([connection.login(100), connection.stream(Watch.watch, { timeoutMs: 50 })]);
  await vi.advanceTimersByTimeAsync(100);
  expect(await results).toMatchObject(Array(2).fill({ reason: { code: Code.DeadlineExceeded } }));
});

it('a call fails with notSupportedForLearner when the only endpoint is a learner', async () => {
  make();
  answers = [errors.notSupportedForLearner];
  expect((await failure(connection.call(Cluster.memberList, {}))).reason).toBe('notSupportedForLearner');
});
