/**
 * Asks for a password on the terminal without showing it. Without a terminal, reads a line of
 * standard input.
 */
import { raiseSignal } from '../../host/platform/signals.ts';
import { openTerminalInput } from '../../host/platform/terminal.ts';
import { isTerminal } from './caller.ts';
import { canceledError, CommandError, ExitCode } from './exit.ts';
import { stdin } from './input.ts';
import { announceOutput, writeStderr, writeStdout } from './output.ts';
import { currentCancellation } from './signals.ts';

const interrupt = '\x03';
const endOfInput = '\x04';

/** Applies one key to the typed text. As in a terminal, Backspace, Ctrl-W and Ctrl-U erase a character, a word and all. */
export function editHiddenText(typed: string, key: string): string {
  if (key === '\b' || key === '\x7f') return typed.replace(/.$/su, '');
  if (key === '\x17') return typed.replace(/[\p{L}\p{N}_]*[^\p{L}\p{N}_]*$/u, '');
  return key === '\x15' ? '' : typed + key;
}

/** @throws CommandError when there is no input */
export async function askPassword(prompt: string): Promise<string> {
  if (!isTerminal(0)) {
    writeStdout(prompt);
    const line = stdin.next() ?? stdin.rest();
    writeStdout('\n');
    return line.replace(/\r$/, '');
  }
  return askPasswordOnTerminal(prompt, writeStdout);
}

/** Asks without reading standard input. @throws CommandError */
export async function askPasswordOnTerminal(prompt: string, write = writeStderr): Promise<string> {
  const tty = openTerminalInput();
  // Disable echo before printing the prompt, so that quickly typed input is not shown.
  tty.setRawMode(true);
  write(prompt);
  // The prompt may reach the terminal through a pipe.
  announceOutput(2, false);
  try {
    return await readHidden(tty);
  } finally {
    tty.setRawMode(false);
    tty.destroy();
    write('\n');
    announceOutput(2, true);
  }
}

function readHidden(tty: NodeJS.ReadStream): Promise<string> {
  return new Promise((resolve, reject) => {
    let typed = '';
    tty.on('error', (error) => reject(new CommandError(ExitCode.Error, error.message)));
    const decoder = new TextDecoder();
    tty.on('data', (chunk: Buffer) => {
      for (const key of decoder.decode(chunk, { stream: true })) {
        if (key === interrupt) {
          writeStderr('\n');
          tty.setRawMode(false);
          if (currentCancellation() === undefined) raiseSignal('SIGINT');
          else reject(canceledError());
          return;
        }
        if (key === '\n' || key === '\r') return resolve(typed);
        if (key === endOfInput) return reject(new CommandError(ExitCode.Error, 'EOF'));
        typed = editHiddenText(typed, key);
      }
    });
  });
}
