/**
 * Distinguishes Ctrl-C, which reaches the whole process group, from `kill -INT`. Node does not report the sender of a
 * signal, so a `cat` in our group serves as a witness: Ctrl-C ends it.
 */
import type { ChildProcess } from 'node:child_process';

export class InterruptWitness {
  #current = startCat();

  /** Call it for each SIGINT. Without `cat`, every signal counts as Ctrl-C. */
  wasGroupInterrupted(): Promise<boolean> {
    const { hasFailed } = this.#current;
    this.close();
    this.#current = startCat();
    return hasFailed;
  }

  close(): void {
    this.#current.cat.stdin?.destroy();
  }
}

function startCat(): { readonly cat: ChildProcess; readonly hasFailed: Promise<boolean> } {
  const cat = process.getBuiltinModule('node:child_process').spawn('cat', [], { stdio: ['pipe', 'ignore', 'ignore'] });
  return {
    cat,
    hasFailed: new Promise((resolve) => cat.on('error', () => resolve(true)).on('exit', (code) => resolve(code !== 0))),
  };
}
