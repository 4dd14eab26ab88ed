/** A logger that keeps a member's most recent warnings, to explain a failed start. */
import { type Log, type LogFields, silentLog } from '../../../../src/base/log.ts';

const linesMax = 4;

export class RecentWarnings implements Log {
  readonly #lines: string[] = [];
  readonly debug = silentLog.debug;
  readonly info = silentLog.info;
  readonly debugEnabled = false;

  named(): Log {
    return this;
  }
  drops(level: 'info' | 'warn'): boolean {
    return level === 'info';
  }
  warn(message: string, fields?: LogFields): void {
    const error = fields?.['error'];
    this.#lines.push(error === undefined ? message : `${message}: ${String(error)}`);
    if (this.#lines.length > linesMax) this.#lines.shift();
  }
  readonly error = this.warn.bind(this);
  readonly fatal = this.warn.bind(this);

  toString(): string {
    return this.#lines.join('; ');
  }
}
