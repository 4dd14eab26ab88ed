// Captures the real timers and clocks when the library is loaded. The build substitutes them for the globals, also in
// @grpc/grpc-js. So a test with fake timers pauses only the code under test, not its connections or an embedded member.
// Each is assigned separately: Next.js mistakes variables that esbuild assigns by destructuring for constants, and uses
// the value that they had before the assignment.
const setTimeout = globalThis.setTimeout;
const clearTimeout = globalThis.clearTimeout;
const setInterval = globalThis.setInterval;
const clearInterval = globalThis.clearInterval;
const setImmediate = globalThis.setImmediate;
const clearImmediate = globalThis.clearImmediate;
const queueMicrotask = globalThis.queueMicrotask;
const performance = globalThis.performance;
const Date = globalThis.Date;
// Use an alias for `process`, because the build replaces the expression `process.nextTick`.
const node = process;
const __nextTick = node.nextTick;

export {
  setTimeout,
  clearTimeout,
  setInterval,
  clearInterval,
  setImmediate,
  clearImmediate,
  queueMicrotask,
  performance,
  Date,
  __nextTick,
};
