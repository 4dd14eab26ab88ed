/** etcdctl's exit codes, and an error that contains one. */

export const ExitCode = {
  Success: 0,
  Error: 1,
  BadConnection: 2,
  InvalidInput: 3,
  BadFeature: 4,
  Interrupted: 5,
  IO: 6,
  BadArgs: 128,
} as const;
export type ExitCode = (typeof ExitCode)[keyof typeof ExitCode];

/**
 * Ends the command with `Error: text` on standard error and the exit code. An empty text prints
 * nothing.
 */
export class CommandError extends Error {
  readonly exit: number;

  constructor(exit: number, text: string, options?: ErrorOptions) {
    super(text, options);
    this.name = 'CommandError';
    this.exit = exit;
  }
}

/**
 * Added as the cause of an error with etcd's message: an explanation for people, which is also
 * printed without a terminal.
 */
export class ErrorHint extends Error {
  readonly hint: string;

  constructor(hint: string) {
    super(hint);
    this.hint = hint;
  }
}

export function badArgsError(text: string): CommandError {
  return new CommandError(ExitCode.BadArgs, text);
}
