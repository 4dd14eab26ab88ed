/** A seed that differs between test runs. It is the runner's process id, so the rerun of a failed file gets the same. */
export const runSeed = Number(process.env['TSETCD_SEED'] ?? process.ppid);
