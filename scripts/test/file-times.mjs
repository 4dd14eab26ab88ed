// Records the wall and CPU time of test files, and prints those that take and wait longest.
import { appendFileSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { top } from '../lib/project.mjs';

const filesShown = 10;
const formatSeconds = (ms) => (ms / 1000).toFixed(1);

/** @param {readonly { file: string, ms: number, cpuMs: number }[]} files */
export function reportFileTimes(files) {
  const now = new Date().toISOString();
  mkdirSync(join(top, '.cache'), { recursive: true });
  appendFileSync(
    join(top, '.cache/test-times.tsv'),
    files.map(({ file, ms, cpuMs }) => `${[now, formatSeconds(ms), formatSeconds(cpuMs), file].join('\t')}\n`).join(''),
  );
  for (const [heading, measure] of [
    ['Slowest files', ({ ms }) => ms],
    ['Files that wait longest', ({ ms, cpuMs }) => ms - cpuMs],
  ]) {
    console.log(`\n${heading}:\n   wall s    CPU s`);
    for (const { file, ms, cpuMs } of files.toSorted((a, b) => measure(b) - measure(a)).slice(0, filesShown))
      console.log(`${formatSeconds(ms).padStart(9)}${formatSeconds(cpuMs).padStart(9)}  ${file}`);
  }
}
