// Entry point of the compiled executable. Like bin/tsetcd, but imports the source instead of the bundles in dist/.
import { startProgram } from '../../bin/start.cjs';
import { prepareBunChildProcesses } from '../../src/host/platform/bun.ts';

// Bun sets this to a path inside the executable, but the program needs the name under which it was invoked.
process.argv[1] = process.argv0;
prepareBunChildProcesses();

startProgram({
  serve: async (program, args) => (await import('../../src/main.ts')).serve(program, args),
  runControl: async (program, args) => (await import('../../src/commands/control.ts')).runControl(program, args),
});
