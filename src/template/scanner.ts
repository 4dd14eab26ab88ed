/** The lexer shared by the parsers of the `--template` and `--jsonpath` flags. */
import { OperationError } from '../base/operation-error.ts';

export class ExpressionScanner {
  protected readonly text: string;
  protected at = 0;
  readonly #flag: string;

  constructor(flag: string, text: string) {
    this.#flag = flag;
    this.text = text;
  }

  /** @throws OperationError that names the current position */
  protected fail(what: string, reason?: string): never {
    throw new OperationError('usage', `--${this.#flag}: ${what} at ${describePosition(this.text, this.at)}`, {
      reason,
    });
  }

  /**
   * Consumes text that matches a sticky pattern at the current position.
   * @returns the first capture group, or the whole match if there is none; undefined if the pattern does not match
   */
  protected take(pattern: RegExp): string | undefined {
    pattern.lastIndex = this.at;
    const found = pattern.exec(this.text);
    if (found === null) return undefined;
    this.at += found[0].length;
    return found[1] ?? found[0];
  }
}

export function describePosition(text: string, at: number): string {
  const lines = text.slice(0, at).split('\n');
  return `character ${(lines.at(-1)?.length ?? 0) + 1} of line ${lines.length}`;
}
