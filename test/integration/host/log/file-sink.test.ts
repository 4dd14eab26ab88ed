// Tests logging to a temporarily full disk. Lines must stay intact, and dropped lines must be counted and reported
// promptly.
import fs, { appendFileSync, existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { openLogSink } from '../../../../src/host/log/log.ts';
import { scratch } from '../../../support/member.ts';
import { until } from '../../../support/wait.mjs';
import type { LogSink } from '../../../../src/host/log/log-sink.ts';
import { mentioning } from '../../../support/error-reason.ts';

const temp = scratch();

/** The free space on the simulated disk, in bytes. */
let room = Infinity;
/** The number of writes that have not completed. */
let inFlight = 0;
let said: unknown[];
const losses = {
  began: (why: string) => said.push(why),
  ended: (dropped: number) => said.push(dropped),
  deleted: () => said.push('deleted'),
};
const noSpace = 'ENOSPC: no space left on device, write';

beforeEach(() => {
  said = [];
  const { write } = fs;
  const limited = (
    fd: number,
    bytes: Buffer,
    at: number,
    length: number,
    _to: null,
    done: (e: Error | null, n: number) => void,
  ): void => {
    const taken = Math.min(length, room);
    inFlight++;
    const answered = (error: Error | null, n: number): void => {
      inFlight--;
      done(error, n);
    };
    if (taken === 0) return void setImmediate(answered, new Error(noSpace), 0);
    room -= taken;
    write(fd, bytes, at, taken, null, answered);
  };
  vi.spyOn(fs, 'write').mockImplementation(limited as never);
  syncBuiltinESMExports();
});
afterEach(() => {
  vi.restoreAllMocks();
  syncBuiltinESMExports();
  room = Infinity;
});

const line = (n: number): string => `{"n":${n}}\n`;
const rows = (path: string): { readonly n?: number; readonly msg?: string; readonly dropped?: number }[] =>
  readFileSync(path, 'utf8')
    .trimEnd()
    .split('\n')
    .map((text) => JSON.parse(text) as object);
const numbers = (path: string): (number | undefined)[] => rows(path).flatMap(({ n }) => (n === undefined ? [] : [n]));
const put = async (sink: LogSink, ...ns: readonly number[]): Promise<void> => {
  for (const n of ns) sink.write(line(n));
  do await new Promise((r) => setImmediate(r));
  while (inFlight > 0);
};
const rotation = { bytesMax: 10_000, daysMax: 0, filesMax: 0, localTime: false, compress: false };

it.each([
  ['within a line', 12],
  ['between lines', 16],
  ['before the first line', 0],
])('a log file keeps lines intact and counts dropped ones when the disk fills %s', async (_where, bytes) => {
  const path = join(temp.dir, `full-${bytes}`);
  const sink = openLogSink(path, bytes === 12 ? rotation : undefined, undefined, losses);
  room = bytes;
  await put(sink, 1);
  for (const n of [2, 3, 4, 5]) await put(sink, n);
  await until('the loss to be told', () => said.length === 1);
  room = Infinity;
  await put(sink, 6, 7);
  await until('the lines after it', () => readFileSync(path, 'utf8').includes(line(7)));
  const there = numbers(path);
  const missing = 7 - there.length;
  // A partly written line is completed, and the count of dropped lines is logged in their place.
  expect(there).toEqual([...Array.from({ length: 5 - missing }, (_, i) => i + 1), 6, 7]);
  expect(missing).toBe(bytes === 0 ? 5 : 3);
  expect(rows(path)[5 - missing]).toMatchObject({
    event: 'logWriteFailed',
    msg: mentioning(noSpace),
    dropped: missing,
  });
  await until('the end to be told', () => said.length === 2);
  expect(said).toEqual([noSpace, missing]);
  sink.close();
});

it('a log file counts dropped lines exactly if the disk fills again while reporting them', async () => {
  const path = join(temp.dir, 'twice');
  const sink = openLogSink(path, undefined, undefined, losses);
  room = 0;
  await put(sink, 1);
  await put(sink, 2, 3);
  // Leave space for only part of the "lines dropped" message. The sink must write the rest later.
  room = 20;
  await put(sink, 4);
  room = 0;
  await put(sink, 5);
  room = Infinity;
  await put(sink, 6);
  await until('the last line', () => readFileSync(path, 'utf8').includes(line(6)));
  expect(numbers(path)).toEqual([6]);
  expect(rows(path).reduce((sum, { dropped = 0 }) => sum + dropped, 0)).toBe(5);
  expect(said).toEqual([noSpace, 5]);
  sink.close();
});

it("a log file ends an earlier process's partial line before appending", async () => {
  const path = join(temp.dir, 'unfinished');
  appendFileSync(path, `${line(1)}{"n":`);
  const sink = openLogSink(path);
  await put(sink, 2);
  sink.close();
  expect(readFileSync(path, 'utf8')).toBe(`${line(1)}{"n":\n${line(2)}`);
});

it.each([false, true])(
  'a log file deleted while open is recreated without losing later lines (rotated: %s)',
  async (isRotated) => {
    const dir = join(temp.dir, `deleted-${isRotated}`);
    mkdirSync(dir);
    const path = join(dir, 'log');
    const sink = openLogSink(path, isRotated ? rotation : undefined, undefined, losses);
    await put(sink, 1);
    rmSync(path);
    await put(sink, 2, 3);
    expect([numbers(path), said]).toEqual([[2, 3], ['deleted']]);
    // The file is also recreated if its directory was deleted and the sink is closing.
    rmSync(dir, { recursive: true });
    sink.write(line(4));
    sink.close();
    await until('the line', () => existsSync(path) && numbers(path).includes(4));
    expect(said).toEqual(['deleted', 'deleted']);
  },
);

it('a deleted log file reports the lines dropped while it could not be recreated', async () => {
  const dir = join(temp.dir, 'gone');
  mkdirSync(dir);
  const path = join(dir, 'log');
  const sink = openLogSink(path, undefined, undefined, losses);
  rmSync(dir, { recursive: true });
  writeFileSync(dir, 'a file in the way');
  await put(sink, 1, 2);
  rmSync(dir);
  await put(sink, 3);
  expect(said).toEqual([expect.stringMatching(/EEXIST|ENOTDIR/), 'deleted', 2]);
  expect(rows(path)).toMatchObject([{ dropped: 2 }, { n: 3 }]);
  sink.close();
});

it.each([true, false])('a log file follows a rename (new file created by the renamer: %s)', async (isCreated) => {
  const path = join(temp.dir, `renamed-${isCreated}`);
  const sink = openLogSink(path, undefined, undefined, losses);
  await put(sink, 1);
  renameSync(path, `${path}.1`);
  if (isCreated) writeFileSync(path, '');
  await put(sink, 2);
  expect({ old: numbers(`${path}.1`), now: numbers(path), said }).toEqual({ old: [1], now: [2], said: [] });
  sink.close();
});

it('a renamed log file stays in use while its path cannot be opened', async () => {
  const path = join(temp.dir, 'blocked');
  const sink = openLogSink(path, undefined, undefined, losses);
  renameSync(path, `${path}.1`);
  mkdirSync(path);
  await put(sink, 1);
  expect({ old: numbers(`${path}.1`), dropped: sink.droppedLines }).toEqual({ old: [1], dropped: 0 });
  sink.close();
});
