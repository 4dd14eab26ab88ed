// Lets this process import TypeScript. It runs before each test file, and scripts import it.
// The hooks stay for the life of the process, so they are registered once.
import nodeModule from 'node:module';
import { load, resolve } from './type-stripping.mjs';

const registered = Symbol.for('tsetcd.type-stripping');
if (!(registered in globalThis)) {
  Object.assign(globalThis, { [registered]: true });
  // Node 26 deprecates `register`, and Node 20 lacks `registerHooks`.
  if (Number.parseInt(process.versions.node, 10) >= 26) nodeModule.registerHooks({ load, resolve });
  else nodeModule.register('./type-stripping.mjs', import.meta.url);
}
