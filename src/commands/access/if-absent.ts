/** `--if-absent` of `user add` and `role add`, so that a runbook can be repeated. */
import type { ErrorName } from '../../api/status.ts';
import { findEtcdErrorName } from '../../bulk/txn-splitter.ts';
import type { CommandInvocation } from '../cli/invocation.ts';
import type { FlagSpec } from '../cli/spec.ts';
import { writeStderr } from '../process/output.ts';

export const ifAbsentFlag = {
  name: 'if-absent',
  type: 'bool',
  usage: 'if it exists already, leave it as it is and exit with status 0',
  tsetcdOnly: true,
} as const satisfies FlagSpec;

/** Ignores the error `exists` under `--if-absent`, with a note that names `what`. @throws any other error */
export function tolerateExisting(
  inv: CommandInvocation<{ 'if-absent': 'bool' }>,
  what: string,
  exists: ErrorName,
  error: unknown,
): undefined {
  if (!inv.flags.bool('if-absent') || findEtcdErrorName(error) !== exists) throw error;
  writeStderr(`${what} exists already, and was left as it is\n`);
}
