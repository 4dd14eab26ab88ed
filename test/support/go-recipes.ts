/**
 * Controls a Go program that uses etcd's own recipes (`test/reference/recipes`), with one command
 * per line.
 */
import { spawn, type ChildProcess } from 'node:child_process';
import { createInterface } from 'node:readline';
import { referenceProgram } from './member.ts';

/** The path of the Go program, or undefined if `scripts/reference.mjs` has not built it. */
export const goRecipes = referenceProgram('recipes');

/** A running instance of the Go program, which replies to each command once it has completed. */
export class GoRecipesProcess {
  readonly #child: ChildProcess;
  readonly #open = new Map<string, { resolve: (result: string) => void; reject: (error: Error) => void }>();
  #next = 0;

  constructor(path: string, endpoint: string, ttlSeconds = 60) {
    this.#child = spawn(path, ['-endpoints', endpoint, '-ttl', String(ttlSeconds)], {
      stdio: ['pipe', 'pipe', 'inherit'],
    });
    createInterface({ input: this.#child.stdout! }).on('line', (line) => {
      const [, id = '', how, result = ''] = /^(\S+) (ok|error) ?(.*)$/.exec(line) ?? [];
      if (how === 'ok') this.#open.get(id)?.resolve(result);
      else this.#open.get(id)?.reject(new Error(result));
      this.#open.delete(id);
    });
  }

  run(...words: readonly string[]): Promise<string> {
    const id = String(this.#next++);
    return new Promise((resolve, reject) => {
      this.#open.set(id, { resolve, reject });
      this.#child.stdin!.write(`${id} ${words.join(' ')}\n`);
    });
  }

  async end(signal?: NodeJS.Signals): Promise<void> {
    const gone = new Promise((resolve) => this.#child.once('exit', resolve));
    if (signal === undefined) this.#child.stdin!.end();
    else this.#child.kill(signal);
    await gone;
  }
}
