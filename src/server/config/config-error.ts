import { ErrorWithReason, type ReasonOptions } from '../../base/error-with-reason.ts';

/** An invalid configuration, with which the member does not start. */
export class ConfigError extends ErrorWithReason {
  readonly code = 'config';
  /**
   * How the error is reported:
   * - `usage`: a bad command line; prints the usage text, exit code 2
   * - `panic`: like `usage`, but without the usage text
   * - `verify`: an invalid value; exit code 1
   * - `setup`: found while the member is being set up; exit code 1
   * - `fatal`: logged at level fatal, with `fields`; exit code 1
   */
  readonly kind: 'usage' | 'panic' | 'verify' | 'setup' | 'fatal';
  readonly fields: Readonly<Record<string, unknown>>;

  constructor(
    kind: 'usage' | 'panic' | 'verify' | 'setup' | 'fatal',
    message: string,
    fields: Readonly<Record<string, unknown>> = {},
    options?: ReasonOptions,
  ) {
    super(message, options);
    this.kind = kind;
    this.fields = fields;
  }
}
