/**
 * Prints the error of a failed command. The first line is always etcd's message. On a terminal or on request, a second
 * line explains it. An unreachable endpoint and the reason are always printed, since scripts and logs need them most.
 */
import { isatty } from 'node:tty';
import { Chalk } from 'chalk';
import { grpcCodeName, RpcError } from '../../api/status.ts';
import { etcdErrorName } from '../../client/errors.ts';
import { shouldUseColor } from './colors.ts';
import { ErrorHint, exitCodeFor } from '../process/exit.ts';
import { explainError, reportUnreachableEndpoint } from './explain-error.ts';
import type { CommandInvocation } from './invocation.ts';
import { escapesControlChars, writeStderr, writeControlSequences } from '../process/output.ts';
import { escapeTextForTerminal } from '../../base/text/quote.ts';
import type { OperationError } from '../../base/operation-error.ts';

export function reportCommandError(error: OperationError, inv: CommandInvocation): void {
  const { isTsetcd: own } = inv;
  const json = own && inv.flags.has('error-format') && inv.flags.string('error-format') === 'json';
  const hint = own && (json || isatty(2) || error.cause instanceof ErrorHint) ? explainError(error, inv) : undefined;
  if (json) {
    const cause = error.cause instanceof RpcError ? error.cause : undefined;
    writeStderr(
      `${JSON.stringify({
        error: error.message,
        exit: exitCodeFor(error),
        ...(cause === undefined
          ? { reason: error.reason }
          : { code: grpcCodeName(cause.code), reason: etcdErrorName(cause.status), detail: cause.message }),
        ...(hint === undefined ? {} : { hint }),
      })}\n`,
    );
    return;
  }
  const paint = new Chalk({ level: shouldUseColor(inv) ? 1 : 0 });
  const labeled = (label: string, text: string): void =>
    writeControlSequences(2, `${label} ${escapesControlChars(2) ? escapeTextForTerminal(text) : text}\n`);
  if (error.message !== '') labeled(paint.red('Error:'), error.message);
  if (hint !== undefined) labeled(paint.cyan('hint:'), hint);
  else if (!own || !isatty(2)) reportUnreachableEndpoint(error.cause, inv);
}
