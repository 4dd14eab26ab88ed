// Helpers that wait in real time. They are plain JavaScript, so that scripts and benchmarks can use them too.

/** The real timer functions are saved at load time, so that `until` also works under fake timers. */
const realSetTimeout = setTimeout;
const realNowNs = process.hrtime.bigint;

export const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

export const nextTurn = () => new Promise((resolve) => setImmediate(resolve));

export async function until(...args) {
  const [what, probe, timeoutMs = 30_000, pollMsMax = 10] =
    typeof args[0] === 'string' ? args : [String(args[0]), ...args];
  const deadlineNs = realNowNs() + BigInt(Math.ceil(timeoutMs)) * 1_000_000n;
  for (let pollMs = 1; ; pollMs = Math.min(2 * pollMs, pollMsMax)) {
    const value = await probe();
    if (value !== undefined && value !== false) return value;
    if (realNowNs() > deadlineNs) throw new Error(`waited ${timeoutMs} ms for ${what}`);
    await new Promise((resolve) => realSetTimeout(resolve, pollMs));
  }
}
