// Runs before each test file. The hooks stay for the life of the process, so they are registered once.
import { register } from 'node:module';

const registered = Symbol.for('tsetcd.type-stripping');
if (!(registered in globalThis)) {
  Object.assign(globalThis, { [registered]: true });
  register('./type-stripping.mjs', import.meta.url);
}
