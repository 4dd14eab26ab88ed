export interface ReasonOptions extends ErrorOptions {
  /** See `ErrorWithReason.reason`. Defaults to the reason of `cause`. */
  readonly reason?: string | undefined;
}

/** An error that a program can identify without reading its message. */
export class ErrorWithReason extends Error {
  /**
   * A name for the cause in camel case, such as `nameTaken`. Unlike the message, it does not change between versions.
   * Undefined if the error has no name of its own.
   */
  readonly reason: string | undefined;

  constructor(message: string, options?: ReasonOptions) {
    super(message, options);
    this.reason = options?.reason ?? reasonOf(options?.cause);
  }
}

export function reasonOf(error: unknown): string | undefined {
  return error instanceof ErrorWithReason ? error.reason : undefined;
}
