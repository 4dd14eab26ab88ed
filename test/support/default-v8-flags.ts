/**
 * Refuses to tune V8 in a test process. A flag would outlast its test, and slow down whichever files share the process
 * later. This module is loaded for every test file.
 */
import v8 from 'node:v8';
import { stubModule } from './stub-module.ts';

const { setFlagsFromString } = v8;

function setOnlyHarmlessFlag(flag: string): void {
  if (!/^--(no-)?expose-gc$/.test(flag)) throw new Error(`${flag} would affect other tests: use a child process`);
  setFlagsFromString(flag);
}

if (setFlagsFromString.name !== setOnlyHarmlessFlag.name) stubModule(v8, { setFlagsFromString: setOnlyHarmlessFlag });
