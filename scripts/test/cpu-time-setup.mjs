// Measures the CPU time of each test file, for `file-times.mjs`. Vitest loads this module before each file.
import { readFileSync } from 'node:fs';
import { afterAll } from 'vitest';

/** Linux reports times in hundredths of a second. */
const tickMs = 10;

/** The CPU time of this process, and on Linux also of its descendants that have exited, ms. */
function readCpuMs() {
  const { user, system } = process.cpuUsage();
  const fields =
    process.platform === 'linux' ? readFileSync('/proc/self/stat', 'latin1').replace(/.*\) /s, '').split(' ') : [];
  return (user + system) / 1000 + (Number(fields[13] ?? 0) + Number(fields[14] ?? 0)) * tickMs;
}

const beganMs = readCpuMs();
// oxlint-disable-next-line no-empty-pattern -- Vitest demands this pattern.
afterAll(({}, file) => void Object.assign(file.meta, { cpuMs: readCpuMs() - beganMs }));
