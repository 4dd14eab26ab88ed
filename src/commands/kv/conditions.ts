/** The conditions of `put` and `del`: `--if-absent`, `--if-rev` and `--if-value`. */
import type { RequestOp, ResponseOp } from '../../api/gen/etcdserverpb.ts';
import { KV } from '../../api/gen/methods.ts';
import type { KeyValue } from '../../api/gen/mvccpb.ts';
import type { MessageInit } from '../../api/proto-io.ts';
import { equalBytes } from '../../base/bytes.ts';
import { argumentToBytes } from '../../base/text/quote.ts';
import { compare, op } from '../../client/txn.ts';
import { checkConflictStatus, conflictStatusFlag } from '../cli/flags/conflict-status.ts';
import type { ParsedFlags } from '../cli/flags/flags.ts';
import type { CommandInvocation } from '../cli/invocation.ts';
import type { FlagSpec, FlagsOf } from '../cli/spec.ts';
import { badArgsError, CommandError, ExitCode } from '../process/exit.ts';

export const conditionFlags = [
  conflictStatusFlag,
  {
    name: 'if-rev',
    type: 'int',
    value: 'REV',
    usage: "only if this is the key's mod revision; else exit with status 1",
    tsetcdOnly: true,
  },
  {
    name: 'if-value',
    type: 'string',
    value: 'VALUE',
    carriesValue: true,
    empty: 'allowed',
    usage: 'only if the key exists with this value; else exit with status 1',
    tsetcdOnly: true,
  },
] as const satisfies readonly FlagSpec[];

/** What a key must be. A missing key has the mod revision 0, and no value. */
export type Condition = { readonly modRevision: number } | { readonly value: Uint8Array };

/** Undefined if the write has no condition. @throws CommandError */
export function parseCondition(
  flags: ParsedFlags<FlagsOf<typeof conditionFlags> & { 'if-absent'?: 'bool' }>,
): Condition | undefined {
  const [name, another] = (['if-absent', 'if-rev', 'if-value'] as const).filter((flag) =>
    flag === 'if-absent' ? flags.bool(flag) : flags.given(flag),
  );
  if (another !== undefined)
    throw badArgsError(`--${name} and --${another} cannot be given together`, 'conflictingFlags');
  checkConflictStatus(flags, name === undefined ? 'a condition, such as --if-value or --if-rev' : undefined);
  if (name === 'if-value') return { value: argumentToBytes(flags.string(name)) };
  return name === undefined ? undefined : { modRevision: name === 'if-rev' ? flags.int(name) : 0 };
}

/** Runs an operation if a key meets a condition. @throws CommandError if it does not */
export async function runIfMet(
  inv: CommandInvocation,
  key: Uint8Array,
  condition: Condition,
  operation: MessageInit<RequestOp>,
): Promise<ResponseOp | undefined> {
  const isValue = 'value' in condition;
  const { succeeded, responses } = await inv.call(KV.txn, {
    compare: [
      isValue ? compare.value(key, '=', condition.value) : compare.modRevision(key, '=', condition.modRevision),
    ],
    success: [operation],
    failure: [op.get(key, { keysOnly: !isValue })],
  });
  if (succeeded) return responses[0];
  throw unmetConditionError(responses[0]?.responseRange?.kvs[0], condition);
}

/** Says why a key does not meet a condition. Neither value is shown, since either may be a secret. */
export function unmetConditionError(now: KeyValue | undefined, condition: Condition): CommandError {
  const refused = (why: string, reason: string): CommandError =>
    new CommandError(ExitCode.Error, `nothing was written: ${why}`, { reason });
  if (now === undefined) return refused('there is no such key', 'noSuchKey');
  if ('modRevision' in condition)
    return condition.modRevision === 0
      ? refused('the key exists', 'keyExists')
      : refused(`the key was changed at revision ${now.modRevision}`, 'keyChanged');
  return differsInLineEnd(now.value, condition.value)
    ? refused('the value differs only in a final newline, which $(…) drops', 'keyChanged')
    : refused('the key has another value', 'keyChanged');
}

const trimLineEnds = (value: Uint8Array): Uint8Array =>
  value.subarray(0, value.findLastIndex((byte) => byte !== 0x0a && byte !== 0x0d) + 1);

/** Whether two values differ only in the LF or CRLF at their ends, as after `echo ready | tsetcd put KEY`. */
export const differsInLineEnd = (a: Uint8Array, b: Uint8Array): boolean =>
  !equalBytes(a, b) && equalBytes(trimLineEnds(a), trimLineEnds(b));
