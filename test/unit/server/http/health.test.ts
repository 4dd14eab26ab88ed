// Tests the health endpoints of a member that has an alarm, no leader or an unreadable store.
import { beforeEach, expect, it } from 'vitest';
import { errors, type Status } from '../../../../src/api/status.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { HealthPages } from '../../../../src/server/http/health.ts';
import { openEndedKeyRange } from '../../../../src/store/key-ranges.ts';
import { type FakeRequestOptions, FakeRequest, FakeResponse } from './support.ts';
import { CompactedError, CorruptRowError } from '../../../../src/server/mvcc/errors.ts';

type Parts = ConstructorParameters<typeof HealthPages>;

const corrupt = 2;
const noSpace = 1;
let alarms: { readonly memberId: bigint; readonly alarm: number }[];
let leader: bigint;
let isLearner: boolean;
let servesClients: boolean;
let readError: Status | undefined;
let rangeError: Error | undefined;
const ranged: unknown[] = [];

const figure = { inc() {}, set() {} };
const family = { with: () => figure };
const member = {
  // Alarm type 0 lists alarms of all types.
  alarms: { list: (kind: number) => (kind === 0 ? alarms : []) },
  get isLearner() {
    return isLearner;
  },
  get leader() {
    return leader;
  },
  clock: { mono: () => 0 },
  kv: {
    range: (range: unknown) => {
      ranged.push(range);
      if (rangeError !== undefined) throw rangeError;
      return {};
    },
  },
  stall: { state: 'none' },
  linearizableRead: (done: (error: Status | undefined) => void) => done(readError),
} as unknown as Parts[0];
const metrics = {
  success: figure,
  failures: figure,
  check: family,
  checks: family,
  ranged() {},
} as unknown as Parts[2];

/** Requests a path. Returns undefined if it is not a health endpoint. */
function ask(path: string, query = '', asked?: FakeRequestOptions): FakeResponse | undefined {
  const response = new FakeResponse();
  const served = new HealthPages(member, silentLog, metrics, () => servesClients).serve(
    path,
    new URLSearchParams(query),
    new FakeRequest(path, asked),
    response,
  );
  expect(served).toBe(response.ended);
  return served ? response : undefined;
}
function get(path: string, query = ''): { readonly status: number; readonly body: string } {
  const { status = 0, text: body = '' } = ask(path, query) ?? {};
  return { status, body };
}
const status = (path: string, query?: string): number => get(path, query).status;

beforeEach(() => {
  servesClients = true;
  [alarms, leader, isLearner, readError, rangeError] = [[], 1n, false, undefined, undefined];
  ranged.length = 0;
});

it('/health, /readyz and /livez return 200 for a healthy member', () => {
  for (const path of ['/health', '/readyz', '/livez']) expect(status(path)).toBe(200);
  expect(get('/health').body).toBe('{"health":"true","reason":""}');
});

it('a CORRUPT alarm fails /readyz unless it is excluded, but not /livez', () => {
  alarms = [{ memberId: 1n, alarm: corrupt }];
  expect(status('/readyz')).toBe(503);
  expect(get('/readyz').body).toMatch(/\[-\]data_corruption failed/);
  expect(get('/readyz').body).toMatch(/\[\+\]serializable_read ok/);
  expect(status('/readyz', 'exclude=data_corruption')).toBe(200);
  // The liveness check passes, since a restart would not fix the corruption.
  expect(status('/livez')).toBe(200);
});

it('without a leader only /livez and the serializable /health check pass', () => {
  leader = 0n;
  readError = errors.noLeader;
  expect(get('/health')).toEqual({ status: 503, body: '{"health":"false","reason":"RAFT NO LEADER"}\n' });
  expect(status('/health', 'serializable=true')).toBe(200);
  expect(status('/readyz')).toBe(503);
  expect(status('/livez')).toBe(200);
});

it('an alarm fails /health unless it is excluded', () => {
  alarms = [{ memberId: 1n, alarm: noSpace }];
  expect(get('/health')).toEqual({ status: 503, body: '{"health":"false","reason":"ALARM NOSPACE"}\n' });
  expect(status('/health', 'exclude=NOSPACE')).toBe(200);
  expect(status('/health', 'exclude=CORRUPT')).toBe(503);
  expect(status('/readyz')).toBe(200);
});

it('health checks fail with the error message when their read fails', () => {
  rangeError = new CompactedError('compacted');
  expect(get('/health')).toEqual({ status: 503, body: '{"health":"false","reason":"RANGE ERROR:compacted"}\n' });
  expect(get('/livez')).toEqual({ status: 503, body: '[-]serializable_read failed: compacted\n\n' });
  [rangeError, readError] = [undefined, errors.timeout];
  expect(get('/health').body).toContain(`RANGE ERROR:${errors.timeout.message}`);
  expect(get('/readyz/linearizable_read').body).toBe(`[-]linearizable_read failed: ${errors.timeout.message}\n\n`);
  expect(status('/readyz/serializable_read')).toBe(200);
  // An unexpected error is thrown, not reported as a failed check.
  rangeError = new TypeError('a bug');
  expect(() => get('/livez')).toThrow('a bug');
});

it('health checks pass on a single member whose first key is corrupt', () => {
  rangeError = new CorruptRowError('damaged');
  for (const path of ['/livez', '/readyz', '/health']) expect(status(path)).toBe(200);
});

it('/health reads only the first key of the keyspace', () => {
  get('/health');
  expect(ranged).toEqual([{ ...openEndedKeyRange(Uint8Array.of(0)), rev: 0, limit: 1, countOnly: false }]);
});

it('a learner fails /readyz but passes /livez and /health', () => {
  isLearner = true;
  expect(get('/readyz/non_learner')).toEqual({
    status: 503,
    body: '[-]non_learner failed: not supported for learner\n\n',
  });
  expect([status('/readyz'), status('/livez'), status('/health')]).toEqual([503, 200, 200]);
});

it('/livez and /readyz serve individual checks and a verbose list', () => {
  expect(get('/livez')).toEqual({ status: 200, body: 'ok\n' });
  expect(get('/livez', 'verbose')).toEqual({ status: 200, body: '[+]serializable_read ok\nok\n' });
  expect(get('/readyz', 'verbose').body.split('\n')).toEqual([
    '[+]data_corruption ok',
    '[+]serializable_read ok',
    '[+]linearizable_read ok',
    '[+]non_learner ok',
    'ok',
    '',
  ]);
  expect(get('/readyz/data_corruption', 'verbose').body).toBe('[+]data_corruption ok\nok\n');
  expect(get('/livez', 'verbose&exclude=serializable_read').body).toBe('ok\n');
  for (const path of ['/livez/nope', '/livez/data_corruption', '/livezz', '/readyz/', '/'])
    expect(ask(path), path).toBeUndefined();
});

it.each(['/health', '/livez', '/readyz', '/readyz/non_learner'])('%s rejects POST with 405', (path) => {
  expect(ask(path, '', { method: 'POST' })).toMatchObject({
    status: 405,
    headers: { allow: 'GET' },
    text: 'Method Not Allowed\n',
  });
});

it('a member that does not serve its client ports passes /livez but fails /readyz', () => {
  servesClients = false;
  expect([status('/readyz'), status('/readyz', 'exclude=linearizable_read'), status('/health')]).toEqual([
    503, 503, 503,
  ]);
  expect([status('/livez'), status('/health', 'serializable=true')]).toEqual([200, 200]);
});
