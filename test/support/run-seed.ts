/** A random seed that differs between test runs: by default, the test runner's process id. */
export const runSeed = Number(process.env['TSETCD_SEED'] ?? process.ppid);
