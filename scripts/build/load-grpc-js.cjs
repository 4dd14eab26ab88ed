'use strict';
// Loads the installed @grpc/grpc-js for the library. grpc-js uses the global timers, so a test that fakes them would
// stall every connection. Its files are therefore evaluated, unchanged, in a scope that has the real timers.
const { __nextTick, ...timers } = require('../real-timers.mjs');
const { existsSync, readFileSync } = process.getBuiltinModule('node:fs');

function requireWithRealTimers(name, from) {
  const { createRequire } = process.getBuiltinModule('node:module');
  const { dirname } = process.getBuiltinModule('node:path');
  const globals = { ...timers, process: Object.create(process, { nextTick: { value: __nextTick } }) };
  const modules = new Map();

  function load(filename) {
    if (modules.has(filename)) return modules.get(filename).exports;
    const loaded = { exports: {} };
    modules.set(filename, loaded);
    const nodeRequire = createRequire(filename);
    const isOwnCode = (path) => path.startsWith('.') && !path.endsWith('.json');
    const scope = {
      ...globals,
      module: loaded,
      exports: loaded.exports,
      require: (path) => (isOwnCode(path) ? load(nodeRequire.resolve(path)) : nodeRequire(path)),
      __filename: filename,
      __dirname: dirname(filename),
    };
    const evaluate = compile(filename, Object.keys(scope));
    evaluate.apply(loaded.exports, Object.values(scope));
    return loaded.exports;
  }
  return load(createRequire(from).resolve(name));
}

function compile(filename, parameters) {
  const code = readFileSync(filename, 'utf8');
  const compiled = process.getBuiltinModule('node:vm').compileFunction(code, parameters, { filename });
  // Jest runs the library in another context than Node's. grpc-js must share it, since it checks `instanceof Object`.
  return compiled instanceof Function ? compiled : new Function(...parameters, code);
}

// In a user's bundle, this module is not a file, and grpc-js is part of the bundle.
const file = typeof __filename === 'string' ? __filename : '';
const isInstalled = /dist.load-grpc-js\.cjs$/.test(file) && existsSync(file);
// The plain `require` must come last: Node reads the names of the exports from it.
if (isInstalled) module.exports = requireWithRealTimers('@grpc/grpc-js', file);
else module.exports = require('@grpc/grpc-js');
