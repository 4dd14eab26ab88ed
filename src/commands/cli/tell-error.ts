/**
 * Prints the error of a failed command. The first line is always etcd's. On a terminal or on
 * request, a second one explains it. The unreachable endpoint and the reason are always printed,
 * since scripts and logs need them most.
 */
import { isatty } from 'node:tty';
import { Chalk } from 'chalk';
import { codeName, RpcError } from '../../api/status.ts';
import { reasonOf } from '../../client/errors.ts';
import { colourful } from './colours.ts';
import { type CommandError, Hint } from '../process/exit.ts';
import { explain, tellUnreachable } from './explain.ts';
import type { Invocation } from './invocation.ts';
import { escapesControls, stderr, writeControls } from '../process/output.ts';
import { terminalText } from '../text/quote.ts';

export function tellError(error: CommandError, inv: Invocation): void {
  const { isTsetcd: own } = inv;
  const json = own && inv.flags.has('error-format') && inv.flags.string('error-format') === 'json';
  const hint = own && (json || isatty(2) || error.cause instanceof Hint) ? explain(error, inv) : undefined;
  if (json) {
    const cause = error.cause instanceof RpcError ? error.cause : undefined;
    stderr(
      `${JSON.stringify({
        error: error.message,
        exit: error.exit,
        ...(cause === undefined ? {} : { code: codeName(cause.code), reason: reasonOf(cause.status), detail: cause.message }),
        ...(hint === undefined ? {} : { hint }),
      })}\n`,
    );
    return;
  }
  const paint = new Chalk({ level: colourful(inv) ? 1 : 0 });
  const labeled = (label: string, text: string): void => writeControls(2, `${label} ${escapesControls(2) ? terminalText(text) : text}\n`);
  if (error.message !== '') labeled(paint.red('Error:'), error.message);
  if (hint !== undefined) labeled(paint.cyan('hint:'), hint);
  else if (!own || !isatty(2)) tellUnreachable(error.cause, inv);
}
