// Captures the real timers and clocks when the library is loaded. The build substitutes them for the globals, also in
// grpc-js. So a test with fake timers pauses only the code under test, not its connections or an embedded member.
// Each is assigned separately: Next.js mistakes variables that esbuild assigns by destructuring for constants, and uses
// the value that they had before the assignment.
const setTimeout = findReal(globalThis, 'setTimeout');
const clearTimeout = findReal(globalThis, 'clearTimeout');
const setInterval = findReal(globalThis, 'setInterval');
const clearInterval = findReal(globalThis, 'clearInterval');
const setImmediate = findReal(globalThis, 'setImmediate');
const clearImmediate = findReal(globalThis, 'clearImmediate');
const queueMicrotask = findReal(globalThis, 'queueMicrotask');
const performance = findReal(globalThis, 'performance');
const Date = findReal(globalThis, 'Date');
// Use an alias for `process`, because the build replaces the expression `process.nextTick`.
const node = process;
const __nextTick = findReal(node, 'nextTick');

/** Fake timers may be installed already. Those of jest, vitest and sinon have a `clock`, which keeps the originals. */
function findReal(owner, name) {
  const current = owner[name];
  if (current?.clock === undefined && current?._isMockFunction !== true) return current;
  return current.clock?.[`_${name}`] ?? process.getBuiltinModule('node:timers')[name] ?? current;
}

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
