import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { parseTime } from '../../../../src/base/text/time.ts';

const now = '2026-03-02T14:00:00Z';
const read = (text: string, at = now): string =>
  new Date(parseTime(text, Date.parse(at)).epochMs).toISOString().replace('.000', '');
const refusal = (code: string): unknown => expect.objectContaining({ code });

beforeEach(() => void vi.stubEnv('TZ', 'Europe/Berlin'));
afterEach(() => void vi.unstubAllEnvs());

it.each([
  '2026-03-01T09:03:20Z',
  '2026-03-01t09:03:20z',
  ' "2026-03-01T09:03:20Z", ',
  '2026-03-01 10:03:20',
  '2026/03/01 10:03:20',
  '2026-03-01 11:03:20+02',
  '2026-03-01T11:03:20+0200',
  '2026-03-01 01:03:20 -08:00',
  '2026-03-01 14:33:20+05:30',
  '2026-03-01 09:03:20 UTC',
  '2026-03-01 09:03:20 (UTC)',
  '2026-03-01 10:03:20 +0100 CET m=+0.001',
  '2026-03-01T10:03:20+01:00[Europe/Berlin]',
  '2026-03-01 18:03:20 Asia/Seoul',
  '20260301T090320Z',
  'Sun Mar  1 09:03:20 UTC 2026',
  'Sun Mar  1 10:03:20 AM CET 2026',
  'Sun Mar  1 06:03:20 -03 2026',
  'Sun 01 Mar 2026 01:03:20 AM PST',
  'Sun, 01 Mar 2026 09:03:20 GMT',
  'Sun Mar 1 10:03:20 2026 +0100',
  'Sun 2026-03-01 10:03:20 CET',
  'Sun Mar 01 2026 10:03:20 GMT+0100 (Central European Standard Time)',
  'March 1, 2026, 6:03:20\u202fPM JST',
  '[01/Mar/2026:09:03:20 +0000]',
  'Mar 01 10:03:20',
  'I0301 10:03:20.000000',
  'yesterday 10:03:20',
  '@1772355800',
  '1772355800',
  '1772355800000',
])('parseTime parses %j', (text) => {
  expect(read(text)).toBe('2026-03-01T09:03:20Z');
});

it.each(['2026-03-01T09:03:20.123456789Z', '2026-03-01 10:03:20,123', '1772355800.1234', '1772355800123456'])(
  'parseTime keeps the milliseconds of %j',
  (text) => {
    expect(read(text)).toBe('2026-03-01T09:03:20.123Z');
  },
);

it.each([
  ['14:30', '2026-03-02T13:30:00Z'],
  ['23:30:05', '2026-03-01T22:30:05Z'],
  ['14:30Z', '2026-03-01T14:30:00Z'],
  ['12:05 AM', '2026-03-01T23:05:00Z'],
  ['Dec 31 23:00:00', '2025-12-31T22:00:00Z'],
  ['Feb 29 12:00', '2024-02-29T11:00:00Z'],
])('parseTime resolves %s to its most recent occurrence', (text, instant) => {
  expect(read(text)).toBe(instant);
});

it.each(['America/Los_Angeles', 'Asia/Seoul'])('parseTime reads a bare date as local midnight in %s', (zone) => {
  vi.stubEnv('TZ', zone);
  expect(read('2026-03-02')).toBe(read('2026-03-02 00:00'));
  expect(read('2026-03-02Z')).toBe('2026-03-02T00:00:00Z');
});

it.each([
  ['10m', 10],
  ['-1h30m', 90],
  ['2d', 2880],
  ['1w', 10_080],
  ['1 hour 5 minutes ago', 65],
  ['now', 0],
])('parseTime reads %s as relative to the current time', (text, minutes) => {
  expect(parseTime(text, 1e12)).toEqual({ epochMs: 1e12 - minutes * 60_000, agoMs: minutes * 60_000 });
});

it.each([
  '',
  'yesterday',
  '24:00',
  '13:00 PM',
  '123456',
  '2026-13-01',
  '2026-02-31',
  '2026-02-30T10:00',
  '01/03/2026',
  '2026-03-01 and more',
])('parseTime rejects %j', (text) => {
  expect(() => read(text)).toThrow(refusal('invalid'));
});

it("parseTime accepts an ambiguous zone abbreviation only if it is the local zone's", () => {
  for (const zone of ['CST', 'IST', 'XYZ', 'No/Where'])
    expect(() => read(`2026-03-01 10:00 ${zone}`)).toThrow(refusal('unknown-zone'));
  vi.stubEnv('TZ', 'Asia/Shanghai');
  expect(read('2026-03-01 10:00 CST')).toBe('2026-03-01T02:00:00Z');
  vi.stubEnv('TZ', 'Asia/Kolkata');
  expect(read('2026-03-01 10:00 IST')).toBe('2026-03-01T04:30:00Z');
  vi.stubEnv('TZ', 'Asia/Jerusalem');
  expect(read('2026-03-01 10:00 IST')).toBe('2026-03-01T08:00:00Z');
});

it('parseTime requires a zone for a time that daylight saving repeats or skips', () => {
  expect(() => read('2026-10-25 02:30')).toThrow(refusal('repeated'));
  expect(() => read('2026-03-29T02:30:10')).toThrow(refusal('skipped'));
  expect(read('2026-10-25 02:30 CET')).toBe('2026-10-25T01:30:00Z');
  expect(read('2026-10-25 01:59')).toBe('2026-10-24T23:59:00Z');
  expect(read('2026-10-25 03:00')).toBe('2026-10-25T02:00:00Z');
  expect(read('2026-03-29 03:00')).toBe('2026-03-29T01:00:00Z');
  expect(read('2026-03-29 24:00')).toBe('2026-03-29T22:00:00Z');
  expect(read('02:30', '2026-10-25T01:10Z')).toBe('2026-10-25T00:30:00Z');
  expect(read('02:30', '2026-10-25T09:00Z')).toBe('2026-10-25T01:30:00Z');
  expect(read('02:30', '2026-03-29T09:00Z')).toBe('2026-03-28T01:30:00Z');
  vi.stubEnv('TZ', 'Australia/Lord_Howe');
  expect(read('02:00', '2026-10-03T20:00Z')).toBe('2026-10-02T15:30:00Z');
  // In Santiago, daylight saving time skips midnight on this day.
  vi.stubEnv('TZ', 'America/Santiago');
  expect(read('2026-09-06')).toBe('2026-09-06T04:00:00Z');
});
