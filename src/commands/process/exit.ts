/** etcdctl's exit codes, and an error that contains one. */
import type { ReasonOptions } from '../../base/error-with-reason.ts';
import { OperationError, type FailureKind } from '../../base/operation-error.ts';

export const ExitCode = {
  Success: 0,
  Error: 1,
  BadConnection: 2,
  InvalidInput: 3,
  BadFeature: 4,
  Interrupted: 5,
  IO: 6,
  /** `EX_TEMPFAIL` of sysexits.h. etcdctl does not have it. */
  LockLost: 75,
  /** As in timeout(1), a failure of `lock` itself, where the statuses of its command must stay apart. */
  NotStarted: 125,
  BadArgs: 128,
} as const;
export type ExitCode = (typeof ExitCode)[keyof typeof ExitCode];

/**
 * Makes the command print `Error: text` on standard error and exit with the given code. An empty text prints nothing.
 */
export class CommandError extends OperationError {
  readonly exit: number;

  constructor(exit: number, text: string, options?: ReasonOptions) {
    super('failed', text, options);
    this.name = 'CommandError';
    this.exit = exit;
  }
}

/**
 * A human-readable explanation, attached as the cause of an error with etcd's message. It is printed even without a
 * terminal.
 */
export class ErrorHint extends Error {
  readonly hint: string;

  constructor(hint: string) {
    super(hint);
    this.hint = hint;
  }
}

const exitCodeByKind: Readonly<Record<FailureKind, ExitCode>> = {
  failed: ExitCode.Error,
  usage: ExitCode.BadArgs,
  invalidInput: ExitCode.InvalidInput,
  interrupted: ExitCode.Interrupted,
  io: ExitCode.IO,
};

export function exitCodeFor(error: OperationError): number {
  return error instanceof CommandError ? error.exit : exitCodeByKind[error.kind];
}

export function badArgsError(text: string, reason?: string): CommandError {
  return new CommandError(ExitCode.BadArgs, text, { reason });
}

/** The error of a command that Ctrl-C has canceled. It has the status of a process terminated by SIGINT. */
export const canceledError = (text = ''): CommandError => new CommandError(130, text);
