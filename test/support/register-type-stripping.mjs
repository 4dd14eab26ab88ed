// Lets this process import TypeScript. It runs before each test file, and scripts import it.
// The hooks stay for the life of the process, so they are registered once.
import { register } from 'node:module';

const registered = Symbol.for('tsetcd.type-stripping');
if (!(registered in globalThis)) {
  Object.assign(globalThis, { [registered]: true });
  register('./type-stripping.mjs', import.meta.url);
}
