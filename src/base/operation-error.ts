import { ErrorWithReason, type ReasonOptions } from './error-with-reason.ts';

/** Why an operation failed. The command line turns each kind into an exit status. */
export type FailureKind = 'failed' | 'usage' | 'invalidInput' | 'interrupted' | 'io';

/** An expected failure with a message for the user, as opposed to a bug. */
export class OperationError extends ErrorWithReason {
  readonly kind: FailureKind;

  constructor(kind: FailureKind, message: string, options?: ReasonOptions) {
    super(message, options);
    this.name = 'OperationError';
    this.kind = kind;
  }
}
