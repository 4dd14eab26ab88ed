/**
 * Asks for a password on the terminal without showing it. Without a terminal, reads a line of
 * standard input.
 */
import { isatty } from 'node:tty';
import { raiseSignal } from '../../host/platform/signals.ts';
import { openTerminalInput } from '../../host/platform/terminal.ts';
import { CommandError, ExitCode } from './exit.ts';
import { writeStderr, stdin, writeStdout } from './output.ts';

const interrupt = 3;
const endOfInput = 4;
const backspaces = new Set([8, 127]);

/** @throws CommandError when there is no input */
export async function askPassword(prompt: string): Promise<string> {
  if (!isatty(0)) {
    writeStdout(prompt);
    const line = stdin.next() ?? stdin.rest();
    writeStdout('\n');
    return line.replace(/\r$/, '');
  }
  const tty = openTerminalInput();
  // Disable echo before printing the prompt, so that quickly typed input is not shown.
  tty.setRawMode(true);
  writeStdout(prompt);
  try {
    return await readHidden(tty);
  } finally {
    tty.setRawMode(false);
    tty.destroy();
    writeStdout('\n');
  }
}

function readHidden(tty: NodeJS.ReadStream): Promise<string> {
  return new Promise((resolve, reject) => {
    let typed: number[] = [];
    tty.on('error', (error) => reject(new CommandError(ExitCode.Error, error.message)));
    tty.on('data', (chunk: Buffer) => {
      for (const byte of chunk) {
        if (byte === interrupt) {
          writeStderr('\n');
          tty.setRawMode(false);
          raiseSignal('SIGINT');
          return;
        }
        if (byte === 10 || byte === 13) return resolve(Buffer.from(typed).toString('utf8'));
        if (byte === endOfInput) return reject(new CommandError(ExitCode.Error, 'EOF'));
        if (backspaces.has(byte)) typed = typed.slice(0, -1);
        else typed.push(byte);
      }
    });
  });
}
