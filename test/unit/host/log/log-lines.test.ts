// Tests log levels, and how log lines format values, times and source locations.
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { createLog, type HostLog, type LogLevel, formatLogTimestamp } from '../../../../src/host/log/log.ts';

let lines: string[];
let flushes: number;
const sink = {
  write: (line: string): void => void lines.push(line),
  flush: (): void => void flushes++,
  close: (): void => void lines.push('closed'),
};
const make = (level: LogLevel = 'info', format: 'json' | 'console' = 'json', wholeSeconds = false): HostLog =>
  createLog({ level, format, wholeSeconds, sinks: [sink] });
const last = (): Record<string, unknown> => JSON.parse(lines.at(-1) ?? '{}') as Record<string, unknown>;

beforeEach(() => {
  [lines, flushes] = [[], 0];
});
afterEach(() => vi.restoreAllMocks());

it.each<[string, unknown, unknown]>([
  ['a bigint ID as hex', 255n, 'ff'],
  ['a nested bigint ID as hex', { ids: [255n] }, { ids: ['ff'] }],
  ['an error as its message', new Error('why'), 'why'],
  ['bytes as base64', Uint8Array.from([255]), '/w=='],
  ['a map as an object', new Map([['a', 1n]]), { a: '1' }],
  ['an undefined field', undefined, null],
  ['null', null, null],
  ['a string', 'a"b', 'a"b'],
  ['a number', 1.5, 1.5],
  ['a value that JSON cannot represent', () => undefined, null],
])('the logger serializes %s', (_, value, written) => {
  make().info('m', { value });
  expect(last()['value']).toEqual(written);
});

describe('log levels', () => {
  it('below the configured level are dropped', () => {
    const all = (level: LogLevel): string[] => {
      lines = [];
      const log = make(level);
      for (const name of ['debug', 'info', 'warn', 'error', 'fatal'] as const) log[name](name);
      expect(log.debugEnabled).toBe(level === 'debug');
      return lines.map((l) => (JSON.parse(l) as { level: string }).level);
    };
    expect(all('debug')).toEqual(['debug', 'info', 'warn', 'error', 'fatal']);
    expect(all('info')).toEqual(['info', 'warn', 'error', 'fatal']);
    expect(all('warn')).toEqual(['warn', 'error', 'fatal']);
    expect(all('fatal')).toEqual(['fatal']);
  });

  it('error and above include a stack trace, and fatal flushes the log', () => {
    const log = make();
    log.warn('m');
    expect(last()).not.toHaveProperty('stacktrace');
    log.error('m');
    expect([last()['stacktrace'], flushes]).toEqual([expect.stringMatching(/^at .*log-lines\.test\.ts/), 0]);
    log.fatal('m');
    expect([last()['caller'], flushes]).toEqual([expect.stringMatching(/^log\/log-lines\.test\.ts:\d+$/), 1]);
    log.flush();
    log.close();
    expect([flushes, lines.at(-1)]).toEqual([2, 'closed']);
  });
});

it('nested logger names are joined with dots', () => {
  const log = make();
  log.info('m');
  expect(last()).not.toHaveProperty('logger');
  log.named('a').named('b').info('m');
  expect(last()['logger']).toBe('a.b');
});

it('the console log format puts stack traces on separate lines, and omits empty fields', () => {
  const log = make('info', 'console');
  log.info('m');
  log.named('a').error('e', { x: 1, y: 'z' });
  expect(lines[0]).toMatch(/^\S+\tinfo\tlog\/log-lines\.test\.ts:\d+\tm\n$/);
  expect(lines[1]).toMatch(/^\S+\terror\ta\tlog\/\S+\te\t\{"x": 1, "y": "z"\}\nat .*\n/);
  expect(lines[1]?.endsWith('\n')).toBe(true);
});

it('the logger writes 100 identical messages per second, then every 100th', () => {
  const now = vi.spyOn(Date, 'now').mockReturnValue(5_000_999);
  const log = make();
  const storm = (n: number): number => {
    lines = [];
    for (let i = 0; i < n; i++) log.info('again');
    return lines.length;
  };
  expect([storm(100), storm(99), storm(1), storm(99), storm(801)]).toEqual([100, 0, 1, 0, 9]);
  log.info('another');
  log.warn('again');
  expect(lines.length).toBe(9 + 2);
  now.mockReturnValue(5_001_000);
  expect(storm(101)).toBe(100);
});

it('log.drops predicts which messages are dropped, and counts them for sampling', () => {
  vi.spyOn(Date, 'now').mockReturnValue(5_000_999);
  const log = make('warn');
  expect([log.drops('info', 'm'), log.drops('warn', 'm')]).toEqual([true, false]);
  const storm = (n: number): number => {
    lines = [];
    for (let i = 0; i < n; i++) if (!log.drops('warn', 'again')) log.warn('again');
    return lines.length;
  };
  expect([storm(100), storm(99), storm(1), storm(99), storm(801)]).toEqual([100, 0, 1, 0, 9]);
});

describe('a log timestamp', () => {
  const wall = Date.UTC(2026, 0, 2, 3, 4, 5, 678);
  const at = (monotonic: number, minutesWest: number): string => {
    vi.spyOn(Date, 'now').mockReturnValue(wall);
    vi.spyOn(performance, 'now').mockReturnValue(monotonic - performance.timeOrigin);
    vi.spyOn(Date.prototype, 'getTimezoneOffset').mockReturnValue(minutesWest);
    return formatLogTimestamp();
  };

  it.each([
    [0, '2026-01-02T03:04:05.678250Z'],
    [-330, '2026-01-02T08:34:05.678250+0530'],
    [210, '2026-01-01T23:34:05.678250-0330'],
  ])('has microseconds and the zone offset at %i minutes west of UTC', (minutesWest, written) => {
    expect(at(wall + 0.2505, minutesWest)).toBe(written);
  });

  it('follows the wall clock after a clock adjustment', () => {
    expect(at(wall - 1.5, 0)).toMatch(/:05\.6765\d\dZ$/);
    for (const set of [2.5, -2.5, 3_600_000]) expect(at(wall + set, 0)).toBe('2026-01-02T03:04:05.678000Z');
  });

  it.each([
    [0, '2026-01-02T03:04:05Z'],
    [-330, '2026-01-02T08:34:05+05:30'],
  ])("can use Go's whole-second format at %i minutes west of UTC", (minutesWest, written) => {
    at(wall, minutesWest);
    make('info', 'console', true).info('m');
    expect(lines[0]?.split('\t')[0]).toBe(written);
  });
});
