/**
 * A random seed that differs between test runs. It defaults to the test runner's process id, so a failed file is rerun
 * with the same seed.
 */
export const runSeed = Number(process.env['TSETCD_SEED'] ?? process.ppid);
