/** Starts a user's program, and makes up for the differences between Bun's `spawn` and Node's. */
import type { ChildProcess, SpawnOptions, StdioOptions } from 'node:child_process';
import { accessSync, constants, existsSync, statSync } from 'node:fs';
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
  const env = { ...(options.env ?? process.env) };
  // Bun reads an empty TZ, which means UTC, as undefined.
  if ('TZ' in env) env['TZ'] ??= '';
  const bunOptions = { ...options, env, stdio: addNamedDescriptors(options.stdio, args) };
  try {
    return spawn(searchPath(file, env['PATH']), args, { argv0: file, ...bunOptions });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOEXEC') throw error;
    // Node, like execvp(3), runs a script without a `#!` line in the shell.
    return spawn('/bin/sh', ['-c', 'exec "$@"', 'sh', file, ...args], bunOptions);
  }
}

/** Bun skips an empty entry of PATH, which means the working directory. */
function searchPath(file: string, path: string | undefined): string {
  const dirs = path?.split(':') ?? [];
  if (file.includes('/') || !dirs.includes('')) return file;
  return dirs.map((dir) => `${dir || '.'}/${file}`).find(isExecutableFile) ?? file;
}

function isExecutableFile(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return statSync(path).isFile();
  } catch {
    return false;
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
