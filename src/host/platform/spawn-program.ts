/** Starts a user's program, and makes up for the differences between Bun's `spawn` and Node's. */
import type { ChildProcess, SpawnOptions, StdioOptions } from 'node:child_process';
import { existsSync } from 'node:fs';
import { isBun } from './runtime.ts';

/** Node passes on the inherited descriptors from this number on. Lower ones may be the runtime's own. */
const inheritedDescriptorMin = 16;

/** @throws some errors of `spawn`; the child emits the others */
export function spawnProgram(
  file: string,
  args: readonly string[],
  options: SpawnOptions & { readonly stdio: StdioOptions },
): ChildProcess {
  const { spawn } = process.getBuiltinModule('node:child_process');
  if (!isBun) return spawn(file, args, options);
  const bunOptions = { ...options, stdio: addNamedDescriptors(options.stdio, args) };
  try {
    return spawn(file, args, bunOptions);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOEXEC') throw error;
    // Node, like execvp(3), runs a script without a `#!` line in the shell.
    return spawn('/bin/sh', ['-c', 'exec "$@"', 'sh', file, ...args], bunOptions);
  }
}

/**
 * Bun marks inherited descriptors as close-on-exec when it starts, after which they look like its own. This passes on
 * those that an argument names, such as the `/dev/fd/63` of Bash's `<(command)`.
 */
function addNamedDescriptors(stdio: StdioOptions, args: readonly string[]): StdioOptions {
  const all = typeof stdio === 'string' ? [stdio, stdio, stdio] : [...stdio];
  for (const [path, digits] of args.join(' ').matchAll(/\/(?:dev|proc\/self)\/fd\/(\d+)/g)) {
    const fd = Number(digits);
    if (fd >= inheritedDescriptorMin && existsSync(path)) all[fd] = fd;
  }
  return Array.from(all, (entry) => entry ?? 'ignore');
}
