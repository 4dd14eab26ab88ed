// Tests the syntax of failpoint terms, and the effect of each failpoint action.
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { afterEach, expect, it, vi } from 'vitest';
import {
  FailpointError,
  Failpoints,
  parseLoopbackAddress,
  parseFailpoints,
  parseFailpointTerms,
} from '../../../src/host/failpoints.ts';

afterEach(() => {
  vi.restoreAllMocks();
  syncBuiltinESMExports();
});

/** Captures the lines that are written to stderr with `fs.writeSync`. */
function told(): string[] {
  const lines: string[] = [];
  vi.spyOn(fs, 'writeSync').mockImplementation((fd: number, text: unknown) => {
    lines.push(`${fd}: ${String(text)}`);
    return 0;
  });
  syncBuiltinESMExports();
  return lines;
}

it.each<[string, string, string | undefined, number, number]>([
  ['return', 'return', undefined, Infinity, 100],
  ['return()', 'return', undefined, Infinity, 100],
  [' return(true) ', 'return', 'true', Infinity, 100],
  ['return(-5)', 'return', '-5', Infinity, 100],
  ['2*return("a\\"->b")', 'return', 'a"->b', 2, 100],
  ['50%3*panic', 'panic', undefined, 3, 50],
  ['3*0.5%print("x)(")', 'print', 'x)(', 3, 0.5],
  ['sleep(5)', 'sleep', '5', Infinity, 100],
  ['sleep("0s")', 'sleep', '0s', Infinity, 100],
])('parseFailpointTerms parses %s', (text, action, value, left, percent) => {
  expect(parseFailpointTerms(text)).toEqual([{ action, value, left, percent }]);
});

it('failpoint parsing rejects invalid arguments, and handles spaces and quoted semicolons', () => {
  for (const bad of ['sleep("-1s")', 'sleep(-1)', 'sleep()', 'return(["a"])', 'return(1.5)', 'sleep(true)'])
    expect(() => parseFailpointTerms(bad), bad).toThrow(FailpointError);
  expect([...parseFailpoints(' a = off ; ;b=return("\\";")')]).toEqual([
    ['a', 'off'],
    ['b', 'return("\\";")'],
  ]);
});

it('a failpoint yields a value only for the return action', () => {
  const points = new Failpoints({ names: ['a'] });
  const passed = (terms: string): unknown[] => {
    points.enable('a', terms);
    const values: unknown[] = [];
    points.pass('a', (value) => values.push(value));
    return [...values, points.hit('a')];
  };
  expect(passed('return("v")')).toEqual(['v', 'v']);
  expect(passed('return')).toEqual(['', '']);
  expect(passed('off')).toEqual([undefined, undefined]);
  expect(passed('1*return("v")')).toEqual(['v', undefined]);
  // Both hits are counted, although the action ran only for the first.
  expect(points.status('a')?.count).toBe(2);
});

it('a sleep failpoint calls back without a value', async () => {
  const points = new Failpoints({ names: ['a'] });
  points.enable('a', 'sleep(1)');
  expect(await new Promise((resolve) => points.pass('a', (value) => resolve([value])))).toEqual([undefined]);
});

it('a print failpoint writes to standard error', () => {
  const lines = told();
  const points = new Failpoints({ names: ['a'] });
  points.enable('a', '1*print("text")->print');
  expect([points.hit('a'), points.hit('a')]).toEqual([undefined, undefined]);
  expect(lines).toEqual(['2: failpoint print: a text\n', '2: failpoint print: a \n']);
});

it('a panic failpoint exits with status 2 without running exit handlers', () => {
  const lines = told();
  const gone = vi.spyOn(process, 'removeAllListeners').mockReturnValue(process);
  const exit = vi.spyOn(process, 'exit').mockImplementation((code) => {
    throw new Error(`exit ${String(code)}`);
  });
  const points = new Failpoints();
  points.enable('walBeforeSync', 'panic');
  expect(() => points.hit('walBeforeSync')).toThrow('exit 2');
  expect([lines, gone.mock.calls, exit.mock.calls.length]).toEqual([
    ['2: panic: failpoint panic: {}\n'],
    [['exit']],
    1,
  ]);
});

it('Failpoints sorts its names, and parseLoopbackAddress accepts localhost', () => {
  expect(new Failpoints({ names: ['b', 'c', 'a'] }).names).toEqual(['a', 'b', 'c']);
  expect(parseLoopbackAddress('localhost:7')).toEqual({ host: 'localhost', port: 7 });
});
