#!/usr/bin/env node
// tsetcd as the robustness suite starts it. The suite ignores a member's exit status, so this reports it in the output.
// A failpoint's panic and SIGKILL, the two exits that the suite causes, run no listener.
process.on('exit', (status) => {
  if (status !== 0) require('node:fs').writeSync(2, `member exited unexpectedly with status ${status}\n`);
});
// The suite does not pass on its environment, so a link beside this one names the build under test.
require(require('node:path').join(process.argv[1], '../tsetcd'));
