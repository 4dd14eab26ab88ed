/** One call of the function of `shell --bash`: its output, and whether the program may still run it instead. */
import { statSync } from 'node:fs';
import { isPipeName } from '../../host/platform/read-limited.ts';
import type { AnyFlags } from '../cli/command-tree.ts';
import type { ParsedFlags } from '../cli/flags/flags.ts';
import type { RemoteCaller } from '../process/caller.ts';
import { CommandError, ExitCode } from '../process/exit.ts';
import { declinedReply, formatReply, type OutputPart } from './bash-protocol.ts';

/** Bash copies more output more slowly than a process starts. A write's output is bounded by its one response. */
export const outputBytesMax = 256 * 1024;
/** These select formats that depend on the terminal's size, or start a pager. */
const formatFlags = ['write-out', 'columns', 'jsonpath', 'template'];

export class BashCall implements RemoteCaller {
  readonly terminals: string;
  readonly #announceWrite: () => void;
  readonly #output: OutputPart[] = [];
  #outputBytes = 0;
  /** The writes that may have been applied. */
  #writes = 0;
  #isChecked = false;
  #needsProgram = false;

  constructor(terminals: string, announceWrite: () => void) {
    this.terminals = terminals;
    this.#announceWrite = announceWrite;
  }

  get mayHaveWritten(): boolean {
    return this.#writes > 0;
  }

  /** Whether the command has met something that only the program can do, even if it was too late to decline. */
  get needsProgram(): boolean {
    return this.#needsProgram;
  }

  /** Makes the caller run the program, unless a write may have been applied when the command ends. */
  preferProgram(): void {
    this.#needsProgram = true;
  }

  /** The error is shown only after a write, when a login has expired between two requests. */
  decline(): never {
    this.preferProgram();
    throw new CommandError(ExitCode.Error, 'the command needs a new login after it has begun to write: run it again');
  }

  /** Declines what depends on the caller's descriptors. Call it before a flag's file is read. */
  checkFlags(flags: ParsedFlags<AnyFlags>): void {
    for (const { name, type, complete } of flags.specs.values())
      if (complete === 'files' && flags.given(name) && (type !== 'string' || !isOrdinaryFile(flags.string(name))))
        this.decline();
    if (this.terminals.includes('1') && formatFlags.some((name) => flags.given(name))) this.decline();
    this.#isChecked = true;
  }

  /** Call it before each request. @throws CommandError if the program will run the command */
  beginRequest(isWrite: boolean): void {
    if (this.#needsProgram && !this.mayHaveWritten) this.decline();
    if (isWrite && this.#writes++ === 0) this.#announceWrite();
  }

  /** Records that a write has certainly not been applied. */
  retractWrite(): void {
    this.#writes--;
  }

  write(fd: number, bytes: Uint8Array): void {
    this.#outputBytes += bytes.length;
    if (fd === 1 && this.#outputBytes >= outputBytesMax && !this.mayHaveWritten) this.decline();
    this.#output.push({ fd, bytes: Buffer.from(bytes) });
  }

  /** Help and usage errors, which depend on the terminal's width, end before the flags are checked. */
  formatReply(status: number): string {
    const isDeclined = (this.#needsProgram || !this.#isChecked) && !this.mayHaveWritten;
    return isDeclined ? declinedReply : formatReply(this.#output, status);
  }
}

/** The files of /proc, which differ between processes, have no size. */
function isOrdinaryFile(path: string): boolean {
  try {
    const stats = statSync(path);
    return stats.isFile() && stats.size > 0 && !isPipeName(path);
  } catch {
    return false;
  }
}
