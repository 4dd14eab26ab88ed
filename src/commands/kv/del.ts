import type { DeleteRangeRequest, DeleteRangeResponse } from '../../api/gen/etcdserverpb.ts';
import { KV } from '../../api/gen/methods.ts';
import type { MessageInit } from '../../api/proto-io.ts';
import { compare } from '../../client/client.ts';
import { confirmationFlags, confirmWithPreview } from '../cli/confirm.ts';
import { badArgsError, CommandError, ExitCode } from '../process/exit.ts';
import type { ParsedFlags } from '../cli/flags.ts';
import type { CommandInvocation } from '../cli/invocation.ts';
import { writeStderr } from '../process/output.ts';
import { outputFlags } from '../cli/output-flags.ts';
import { defineCommand, type FlagsOf, type FlagSpec } from '../cli/spec.ts';
import { pluralizeCount } from '../../base/text/plural.ts';
import { quoteIfUnprintable, quote } from '../../base/text/quote.ts';
import { checkRangeFlags, explainNoMatch, parseKeyRange } from './key-range.ts';
import { ifRevisionFlag, writeIfUnchanged } from './put.ts';
import type { ActionPreview } from '../../ops/action-preview.ts';
import { sleep } from '../../base/sleep.ts';
import { processClock } from '../../host/process-clock.ts';

/** How long to pause before deleting a range without `--range`, in ms, so that the user can still abort. */
const warningMs = 2000;
/** Maximum number of keys that are listed before they are deleted. */
const shownMax = 20;

/** Parses the arguments of `del`. @throws CommandError */
export function parseDelRequest(
  flags: ParsedFlags<DelFlags>,
  args: readonly string[],
): MessageInit<DeleteRangeRequest> {
  if (args.length === 0 || args.length > 2)
    throw badArgsError('del command needs one argument as key and an optional argument as range_end');
  checkRangeFlags(flags, args);
  return { ...parseKeyRange(flags, args), prevKv: flags.bool('prev-kv') };
}

interface DeletePreview extends ActionPreview {
  /** The revision at which the keys were read. */
  readonly revision: number;
}

async function previewDelete(inv: CommandInvocation, request: MessageInit<DeleteRangeRequest>): Promise<DeletePreview> {
  const found = await inv.call(KV.range, {
    key: request.key,
    rangeEnd: request.rangeEnd,
    keysOnly: true,
    limit: shownMax,
  });
  return {
    revision: found.header?.revision ?? 0,
    action: `delete ${pluralizeCount(found.count, 'key')}`,
    items: found.kvs.map((kv) => quoteIfUnprintable(kv.key)),
    more: found.count - found.kvs.length,
  };
}

/** Deletes the previewed range, unless it has been written to since. @throws CommandError */
async function deleteIfUnmodified(
  inv: CommandInvocation,
  request: MessageInit<DeleteRangeRequest>,
  { revision }: DeletePreview,
): Promise<DeleteRangeResponse> {
  const unchanged = {
    ...compare.modRevision(request.key ?? new Uint8Array(0), '<', revision + 1),
    rangeEnd: request.rangeEnd,
  };
  const { responses } = await inv.call(KV.txn, { compare: [unchanged], success: [{ requestDeleteRange: request }] });
  const answer = responses[0]?.responseDeleteRange;
  if (answer !== undefined) return answer;
  throw new CommandError(
    ExitCode.Error,
    'nothing was deleted: the keys changed while the prompt was open. Run the command again',
  );
}

const delFlags = [
  { name: 'from-key', type: 'bool', usage: 'all keys greater than or equal to the given key, in byte order' },
  ifRevisionFlag,
  { name: 'prefix', type: 'bool', usage: 'all keys with the given prefix' },
  { name: 'prev-kv', type: 'bool', usage: 'print the deleted key-value pairs' },
  { name: 'range', type: 'bool', usage: 'delete a range without the two-second delay' },
  ...confirmationFlags,
  ...outputFlags,
] as const satisfies readonly FlagSpec[];
export type DelFlags = FlagsOf<typeof delFlags>;

export const delCommand = defineCommand({
  name: 'del',
  args: '<key> [range_end]',
  group: 'Key-value commands',
  summary: 'Delete a key, or a range of keys',
  about: [
    'Atomically deletes one key, the range [key, range_end), all keys with a prefix, or all keys starting from a key, and prints the number of deleted keys.',
    'A range given as two keys is deleted after a two-second delay, so that you can interrupt a mistake; --range skips the delay.',
  ],
  examples: [
    { command: 'del greeting', about: 'one key' },
    { command: 'del sessions/ --prefix --dry-run', about: 'lists the keys without deleting them' },
  ],
  flags: delFlags,
  complete: ['keys'],
  async run(inv) {
    const request = parseDelRequest(inv.flags, inv.args);
    if (inv.args.length === 2 && !inv.flags.bool('range') && !inv.flags.bool('dry-run')) {
      writeStderr(
        `Warning: Keys between ${quote(inv.args[0] ?? '')} and ${quote(inv.args[1] ?? '')} will be deleted. ` +
          'Please interrupt the command within next 2 seconds to cancel. You can provide `--range` flag to avoid the delay.\n',
      );
      await sleep(processClock, warningMs);
    }
    const one = (request.rangeEnd?.length ?? 0) === 0;
    let seen: DeletePreview | undefined;
    const preview = async (): Promise<DeletePreview> => (seen = await previewDelete(inv, request));
    if (!(await confirmWithPreview(inv, preview, { weight: one ? 'small' : 'usual' }))) return;
    if (seen !== undefined && !inv.flags.given('if-rev'))
      inv.print('del', await deleteIfUnmodified(inv, request, seen));
    else if (!inv.flags.has('if-rev') || !inv.flags.given('if-rev')) {
      const answer = await inv.call(KV.deleteRange, request);
      inv.print('del', answer);
      if (answer.deleted === 0) await explainNoMatch(inv);
    } else {
      if (!one) throw badArgsError('--if-rev applies to a single key', 'singleKeyRequired');
      const { responses } = await writeIfUnchanged(inv, request.key ?? new Uint8Array(0), inv.flags.int('if-rev'), {
        requestDeleteRange: request,
      });
      const [answer] = responses;
      if (answer?.responseDeleteRange !== undefined) inv.print('del', answer.responseDeleteRange);
    }
  },
});
