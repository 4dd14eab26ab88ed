/** Kills a process tree when this process dies, even by SIGKILL. On Windows, Node's job object does that. */
import type { ChildProcess } from 'node:child_process';
import type { Writable } from 'node:stream';
import type { TreeDefinition } from './process-table.ts';
import { findProgramScript } from './runtime.ts';

/**
 * A shell waits for the end of a pipe, and then has this program call `killTree`. Its own `kill` covers a program that
 * was uninstalled, and systems without /proc. Paths are in variables, so that `pkill -f tsetcd` spares the guard.
 */
const script = `trap '' HUP INT QUIT TERM USR1 USR2
while read -r a b; do target=$a tree=$b; done <&3
[ -n "$tree" ] && "$GUARD_RUNTIME" \${GUARD_SCRIPT:+"$GUARD_SCRIPT"} __kill-tree "$tree" || kill -s KILL -- "$target"`;

export class TreeGuard {
  readonly #shell: ChildProcess;
  /** Not the shell's standard input, since Bun buffers writes to that, and SIGKILL would discard them. */
  readonly #pipe: Writable | undefined;
  #line = '';

  constructor() {
    const { spawn } = process.getBuiltinModule('node:child_process');
    const env = { ...process.env, GUARD_RUNTIME: process.execPath, GUARD_SCRIPT: findProgramScript() ?? '' };
    this.#shell = spawn('/bin/sh', ['-c', script], {
      stdio: ['ignore', 'ignore', 'ignore', 'pipe'],
      detached: true,
      env,
    });
    this.#pipe = this.#shell.stdio?.[3] as Writable | undefined;
    // A container image may have no shell. Its processes end with the container.
    for (const emitter of [this.#shell, this.#pipe]) emitter?.on('error', () => undefined);
  }

  /** @param target  the process, or if negative the group, to kill if `tree` cannot be used */
  update(target: number, tree: TreeDefinition | undefined): void {
    const line = `${target} ${JSON.stringify(tree) ?? ''}\n`;
    if (line !== this.#line) this.#pipe?.write((this.#line = line));
  }

  cancel(): void {
    if (this.#shell.pid !== undefined) this.#shell.kill('SIGKILL');
  }
}
