'use strict';
// The library's first import. When esbuild bundles a user's program as an ES module, CommonJS packages such as grpc-js
// can load Node's modules only if there is a global `require`. Everywhere else, this file changes nothing.
try {
  require('node:path').join();
} catch {
  globalThis.require ??= (name) => {
    const builtIn = process.getBuiltinModule(name);
    if (builtIn === undefined) throw new Error(`Dynamic require of "${name}" is not supported`);
    return builtIn;
  };
}
