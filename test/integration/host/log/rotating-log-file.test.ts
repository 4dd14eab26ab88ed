// Tests log rotation: the names of rotated files, their retention, and that unrelated files are left alone.
import {
  closeSync,
  existsSync,
  fstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import type { LogRotation } from '../../../../src/base/log.ts';
import { RotatingLogFile } from '../../../../src/host/log/rotating-log-file.ts';
import { scratch } from '../../../support/member.ts';
import { until } from '../../../support/wait.mjs';

const temp = scratch();
let dir: string;
let made = 0;
beforeEach(() => {
  dir = join(temp.dir, String(++made));
  mkdirSync(dir);
});
afterEach(() => vi.restoreAllMocks());

const rotation: LogRotation = { bytesMax: 10, daysMax: 0, filesMax: 0, localTime: false, compress: false };
const now = Date.UTC(2026, 4, 10, 12, 0, 0, 5);
const names = (): string[] => readdirSync(dir).sort();
const put = (...files: string[]): void => files.forEach((name) => writeFileSync(join(dir, name), name));
const days = [1, 2, 3, 4, 5].map((day) => `m-2026-05-0${day}T00-00-00.000.log`);

describe('RotatingLogFile.replace', () => {
  it('renames the full file with a timestamp and avoids name collisions', () => {
    vi.spyOn(Date, 'now').mockReturnValue(now);
    const file = new RotatingLogFile(join(dir, 'm.log'), rotation);
    expect(file.bytesMax).toBe(10);
    for (const text of ['first', 'second']) {
      writeFileSync(join(dir, 'm.log'), text);
      const fd = file.replace() ?? -1;
      expect([fstatSync(fd).size, fstatSync(fd).mode & 0o777]).toEqual([0, 0o600]);
      closeSync(fd);
    }
    const [one, two] = ['m-2026-05-10T12-00-00.005.log', 'm-2026-05-10T12-00-00.006.log'];
    expect(names()).toEqual([one, two, 'm.log']);
    expect([one, two].map((name) => readFileSync(join(dir, name), 'utf8'))).toEqual(['first', 'second']);
  });

  it('uses local time in the file name with localTime', () => {
    vi.spyOn(Date, 'now').mockReturnValue(now);
    vi.spyOn(Date.prototype, 'getTimezoneOffset').mockReturnValue(-90);
    put('m');
    closeSync(new RotatingLogFile(join(dir, 'm'), { ...rotation, localTime: true }).replace() ?? -1);
    expect(names()).toEqual(['m', 'm-2026-05-10T13-30-00.005']);
  });

  it('returns no new file while the directory is missing, and recovers later', () => {
    const file = new RotatingLogFile(join(dir, 'm.log'), rotation);
    rmSync(dir, { recursive: true });
    expect(file.replace()).toBeUndefined();
    // On the next attempt, the directory exists again, but there is no file to rename.
    mkdirSync(dir);
    closeSync(file.replace() ?? -1);
    expect(names()).toEqual(['m.log']);
  });
});

describe('RotatingLogFile retention', () => {
  const strangers = [
    'm.log',
    'm-notes.log',
    'm-2026-05-01T00-00-00.000.txt',
    'n-2026-05-01T00-00-00.000.log',
    'm-2026-05-01T00-00-00.000.log.bak',
  ];

  it('keeps only the newest filesMax files, compressed or not', async () => {
    put(...strangers, ...days.slice(0, 4), `${days[4]}.gz`);
    new RotatingLogFile(join(dir, 'm.log'), { ...rotation, filesMax: 2 });
    const kept = [...strangers, days[3], `${days[4]}.gz`].sort();
    await until('the others to go', () => names().length === kept.length);
    expect(names()).toEqual(kept);
  });

  it('keeps the newest files when the clock is set back', async () => {
    const clock = vi.spyOn(Date, 'now');
    const file = new RotatingLogFile(join(dir, 'm.log'), { ...rotation, filesMax: 3 });
    // The clock is set back from 02:30 to 01:30, and then reaches 02:30 again.
    for (const [text, minutes] of [
      ['a', 150],
      ['b', 90],
      ['c', 100],
      ['d', 150],
      ['e', 151],
    ] as const) {
      clock.mockReturnValue(Date.UTC(2026, 9, 25, 0, minutes));
      writeFileSync(join(dir, 'm.log'), text);
      closeSync(file.replace() ?? -1);
    }
    await until('the others to go', () => names().length === 4);
    expect(names().map((name) => readFileSync(join(dir, name), 'utf8'))).toEqual(['c', 'd', 'e', '']);
  });

  it('uses the modification time for files whose name has a future timestamp', async () => {
    put(...days);
    const [old = '', young = ''] = ['m-2099-01-01T00-00-00.000.log', 'm-2099-01-01T00-00-00.001.log'];
    put(old, young);
    utimesSync(join(dir, old), 1, 1);
    new RotatingLogFile(join(dir, 'm.log'), { ...rotation, daysMax: 1 });
    await until('the others to go', () => names().length === 1);
    expect(names()).toEqual([young]);
  });

  it('deletes old files even when compression fails', async () => {
    mkdirSync(join(dir, days[4] ?? ''));
    put(...days.slice(0, 4));
    new RotatingLogFile(join(dir, 'm.log'), { ...rotation, filesMax: 2, compress: true });
    await until(
      'the old ones to go',
      () => !existsSync(join(dir, days[0] ?? '')) && !existsSync(join(dir, days[2] ?? '')),
    );
  });

  it('deletes files older than daysMax', async () => {
    vi.spyOn(Date, 'now').mockReturnValue(Date.UTC(2026, 4, 6));
    put(...strangers, ...days);
    new RotatingLogFile(join(dir, 'm.log'), { ...rotation, daysMax: 3 });
    await until('the others to go', () => !existsSync(join(dir, days[0] ?? '')));
    expect(names()).toEqual([...strangers, ...days.slice(2)].sort());
  });

  it('compresses old files with owner-only mode and leaves already compressed ones unchanged', async () => {
    put(...strangers, ...days.slice(0, 2));
    writeFileSync(join(dir, `${days[2]}.gz`), 'as it was');
    new RotatingLogFile(join(dir, 'm.log'), { ...rotation, compress: true });
    const packed = days.slice(0, 3).map((name) => `${name}.gz`);
    await until(
      'all to be compressed',
      () => names().length === strangers.length + 3 && packed.every((name) => names().includes(name)),
    );
    expect(packed.slice(0, 2).map((name) => gunzipSync(readFileSync(join(dir, name))).toString())).toEqual(
      days.slice(0, 2),
    );
    for (const name of packed.slice(0, 2)) expect(statSync(join(dir, name)).mode & 0o777).toBe(0o600);
    expect(readFileSync(join(dir, packed[2] ?? ''), 'utf8')).toBe('as it was');
  });

  it('removes the partial output of a failed compression and compresses other files', async () => {
    const [bad = '', ...good] = days;
    mkdirSync(join(dir, bad));
    put('m.log', ...good);
    const file = new RotatingLogFile(join(dir, 'm.log'), { ...rotation, compress: true });
    const packed = (): string[] => names().filter((name) => name.endsWith('.gz') && !name.startsWith(bad));
    await until('the others to be compressed', () => packed().length === 4);
    closeSync(file.replace() ?? -1);
    await until(
      'the next one to be compressed',
      () => packed().length === 5 && names().filter((name) => name.endsWith('.log')).length === 2,
    );
    await until('the half to be gone', () => !existsSync(join(dir, `${bad}.gz`)));
  });
});
