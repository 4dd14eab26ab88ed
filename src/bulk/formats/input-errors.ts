/** Collects the errors of a file, so that one run reports them all. */
import { OperationError } from '../../base/operation-error.ts';
import { invalidInputError } from './input-text.ts';

/** Reading stops after this many errors: the file is probably in another format. */
const errorsMax = 100;

export class InputErrors {
  /** One line per error. */
  readonly #lines = new Set<string>();
  #reason: string | undefined;

  /** @throws the error itself if it is not about invalid input; all errors so far if there are too many */
  add(error: unknown): void {
    if (!(error instanceof OperationError) || error.kind !== 'invalidInput') throw error;
    if (this.#lines.size === 0) this.#reason = error.reason;
    for (const line of error.message.split('\n')) this.#lines.add(line);
    if (this.#lines.size > errorsMax) this.throwIfAny();
  }

  /** Returns the result of `read`, or records its error and returns undefined. */
  attempt<T>(read: () => T): T | undefined {
    try {
      return read();
    } catch (error) {
      this.add(error);
      return undefined;
    }
  }

  /** @throws OperationError with all messages, and the reason of the first */
  throwIfAny(): void {
    if (this.#lines.size === 0) return;
    const lines = [...this.#lines].slice(0, errorsMax);
    if (this.#lines.size > errorsMax) lines.push(`stopped after ${errorsMax} errors`);
    throw invalidInputError(lines.join('\n'), this.#reason);
  }
}

/** Like `items.map(read)`, but continues after invalid items. @throws OperationError with the errors of all items */
export function mapReportingAll<T, R>(items: readonly T[], read: (item: T) => R): R[] {
  const results: R[] = [];
  let errors: InputErrors | undefined;
  for (const item of items)
    try {
      results.push(read(item));
    } catch (error) {
      (errors ??= new InputErrors()).add(error);
    }
  errors?.throwIfAny();
  return results;
}

/** Yields the valid items of a reader. @throws OperationError at the end, with all errors that it recorded or threw */
export async function* readReportingAll<T>(read: (errors: InputErrors) => AsyncIterable<T>): AsyncGenerator<T, void> {
  const errors = new InputErrors();
  try {
    yield* read(errors);
  } catch (error) {
    errors.add(error);
  }
  errors.throwIfAny();
}
