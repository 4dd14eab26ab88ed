// Compares the local time zone with the one that `date` uses.
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { parsePastTime } from '../../../src/commands/cli/flags/time-flag.ts';
import { findLocalZone } from '../../../src/host/platform/local-zone.ts';

const newYork = '/usr/share/zoneinfo/America/New_York';
const hourMs = 3_600_000;
afterEach(() => void vi.unstubAllEnvs());

describe.skipIf(process.platform !== 'linux' || !existsSync(newYork))('the local time zone', () => {
  // Zone files list transitions until 2037 at most, and have a rule for later years.
  const hours = [2026, 2040].flatMap((year) => Array.from({ length: 366 * 24 }, (_, i) => Date.UTC(year) + i * hourMs));

  it.each([
    '',
    'CST-8',
    'EST5',
    'UTC+3',
    '<+0545>-5:45',
    'CET-1CEST,M3.5.0,M10.5.0/3',
    'AEST-10AEDT,M10.1.0,M4.1.0/3',
    'AAA3BBB1,J60/-1,300/26',
    'Europe/Dublin',
    'Australia/Lord_Howe',
    'Africa/Casablanca',
    `:${newYork}`,
  ])('agrees with date in every hour for TZ=%s', (TZ) => {
    const input = hours.map((ms) => `@${ms / 1000}\n`).join('');
    const printed = execFileSync('date', ['-f', '-', '+%FT%TZ'], {
      input,
      env: { ...process.env, TZ },
      encoding: 'utf8',
    }).split('\n');
    const { zone } = findLocalZone({ TZ });
    expect(hours.find((ms, i) => zone?.(ms) !== Date.parse(printed[i] ?? '') - ms)).toBeUndefined();
  });

  it('comes from the content of /etc/localtime', () => {
    const { zone } = findLocalZone({}, (path) => (path === '/etc/localtime' ? readFileSync(newYork) : undefined));
    expect(zone?.(Date.UTC(2026, 6))).toBe(-4 * hourMs);
  });

  it('is unknown if the file is truncated', () => {
    expect(findLocalZone({}, () => readFileSync(newYork).subarray(0, 200))).toEqual({
      problem: '/etc/localtime is not a valid time zone file',
    });
  });

  it.each([undefined, 'UTC', 'Etc/UTC', ':/etc/localtime'])('is silently UTC without zone files, for TZ=%s', (TZ) => {
    const { zone, problem } = findLocalZone({ TZ }, () => undefined);
    expect({ offsetMs: zone?.(0), problem }).toEqual({ offsetMs: 0, problem: undefined });
  });

  it('is unknown if the file of the named zone is missing, since date then shows UTC', () => {
    expect(findLocalZone({ TZ: 'Asia/Tokyo' }, () => undefined)).toEqual({ problem: expect.stringContaining('Tokyo') });
  });

  it('applies to the flags that take a time', () => {
    vi.stubEnv('TZ', 'CET-1CEST,M3.5.0,M10.5.0/3');
    expect(parsePastTime('2020-07-01 12:00').epochMs).toBe(Date.UTC(2020, 6, 1, 10));
  });

  it.each(['UTC+0800', 'CET-1CEST', 'America/NewYork', 'JST', 'Etc/Unknown', '/UTC', '"UTC"', 'Z', '+00:00'])(
    'must be given explicitly for TZ=%s',
    (TZ) => {
      vi.stubEnv('TZ', TZ);
      expect(() => parsePastTime('2020-07-01 12:00')).toThrow('add a time zone');
      expect(parsePastTime('2020-07-01 12:00Z').epochMs).toBe(Date.UTC(2020, 6, 1, 12));
      expect(parsePastTime('1h').agoMs).toBe(hourMs);
    },
  );
});
