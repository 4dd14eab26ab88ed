'use strict';
// What V8 needs to write the same code cache in every run. The cache includes the uninitialised padding of each bytecode
// array. That is zero in fresh memory, but holds stale heap data once a major GC has freed memory for reuse.
const { GCProfiler, setFlagsFromString } = require('node:v8');

/** Flags that V8 reads only at start-up, each with its default. */
const startupFlags = {
  '--hash-seed=1': '--hash-seed=0',
  // These sizes, in MiB, exceed all that the run allocates.
  '--min-semi-space-size=128': '--min-semi-space-size=0',
  '--max-semi-space-size=128': '--max-semi-space-size=0',
  '--initial-old-space-size=512': '--initial-old-space-size=0',
  // The memory reducer starts a major GC on a timer, which a slow run could reach.
  '--no-memory-reducer': '--memory-reducer',
};
const reproducibleFlags = Object.keys(startupFlags);

function resetStartupFlags() {
  for (const flag of Object.values(startupFlags)) setFlagsFromString(flag);
}

/** Returns a function that throws if a major GC has run since this call. */
function forbidMajorGc() {
  const profiler = new GCProfiler();
  profiler.start();
  return () => {
    if (profiler.stop().statistics.some(({ gcType }) => gcType === 'MarkSweepCompact'))
      throw new Error(`a major GC ran, so the code cache would not be reproducible. Raise the sizes in ${__filename}`);
  };
}

module.exports = { forbidMajorGc, reproducibleFlags, resetStartupFlags };
