import type { DeleteRangeRequest, DeleteRangeResponse } from '../../api/gen/etcdserverpb.ts';
import { KV } from '../../api/gen/methods.ts';
import type { Init } from '../../api/proto-io.ts';
import { compare } from '../../client/client.ts';
import { guardFlags, mayProceed, type Outlook } from '../cli/confirm.ts';
import { badArgs, CommandError, ExitCode } from '../process/exit.ts';
import type { Flags } from '../cli/flags.ts';
import type { Invocation } from '../cli/invocation.ts';
import { stderr } from '../process/output.ts';
import { outputFlags } from '../cli/output-flags.ts';
import type { CommandSpec } from '../cli/spec.ts';
import { counted } from '../cli/words.ts';
import { printable, quote } from '../text/quote.ts';
import { checkSpanFlags, explainNoMatch, keyRange } from './keys.ts';
import { ifRevision, writeIf } from './put.ts';

/** Pause in which the user can still abort, when a range is deleted without `--range`, ms. */
const warningMs = 2000;
/** Maximum number of keys that are named before they are deleted. */
const shownMax = 20;

/** Parses the arguments of `del`. @throws CommandError */
export function delRequest(flags: Flags, args: readonly string[]): Init<DeleteRangeRequest> {
  if (args.length === 0 || args.length > 2) throw badArgs('del command needs one argument as key and an optional argument as range_end');
  checkSpanFlags(flags, args);
  return { ...keyRange(flags, args), prevKv: flags.bool('prev-kv') };
}

interface Seen extends Outlook {
  /** The revision at which the keys were read. */
  readonly revision: number;
}

async function outlook(inv: Invocation, request: Init<DeleteRangeRequest>): Promise<Seen> {
  const found = await inv.call(KV.range, { key: request.key, rangeEnd: request.rangeEnd, keysOnly: true, limit: shownMax });
  return {
    revision: found.header?.revision ?? 0,
    deed: `delete ${counted(found.count, 'key')}`,
    items: found.kvs.map((kv) => printable(kv.key)),
    more: found.count - found.kvs.length,
  };
}

/** Deletes what was shown, unless somebody has written there since. @throws CommandError */
async function deleteSeen(inv: Invocation, request: Init<DeleteRangeRequest>, { revision }: Seen): Promise<DeleteRangeResponse> {
  const unchanged = { ...compare.modRevision(request.key ?? new Uint8Array(0), '<', revision + 1), rangeEnd: request.rangeEnd };
  const { responses } = await inv.call(KV.txn, { compare: [unchanged], success: [{ requestDeleteRange: request }] });
  const answer = responses[0]?.responseDeleteRange;
  if (answer !== undefined) return answer;
  throw new CommandError(ExitCode.Error, 'nothing was deleted: somebody has written there since you were asked. Run the command again');
}

export const del: CommandSpec = {
  name: 'del',
  args: '<key> [range_end]',
  group: 'Key-value commands',
  summary: 'Delete a key, or a range of keys',
  about: [
    'Deletes one key, the keys in [key, range_end), all keys with a prefix, or all keys from one on, as one revision; prints how many there were.',
    'A range given by two keys waits two seconds first, so that a mistake can be interrupted; --range says that it is meant.',
  ],
  examples: [
    { command: 'del greeting', about: 'one key' },
    { command: 'del sessions/ --prefix --dry-run', about: 'says how many keys, and which, without deleting' },
  ],
  flags: [
    { name: 'from-key', type: 'bool', usage: 'all keys from the given one on, by bytes' },
    ifRevision,
    { name: 'prefix', type: 'bool', usage: 'all keys that begin with the given one' },
    { name: 'prev-kv', type: 'bool', usage: 'print the deleted pairs' },
    { name: 'range', type: 'bool', usage: 'delete a range without the pause of two seconds' },
    ...guardFlags,
    ...outputFlags,
  ],
  complete: ['keys'],
  async run(inv) {
    const request = delRequest(inv.flags, inv.args);
    if (inv.args.length === 2 && !inv.flags.bool('range') && !inv.flags.bool('dry-run')) {
      stderr(
        `Warning: Keys between ${quote(inv.args[0] ?? '')} and ${quote(inv.args[1] ?? '')} will be deleted. ` +
          'Please interrupt the command within next 2 seconds to cancel. You can provide `--range` flag to avoid the delay.\n',
      );
      await new Promise((resolve) => setTimeout(resolve, warningMs));
    }
    const one = (request.rangeEnd?.length ?? 0) === 0;
    let seen: Seen | undefined;
    const look = async (): Promise<Seen> => (seen = await outlook(inv, request));
    if (!(await mayProceed(inv, look, { weight: one ? 'small' : 'usual' }))) return;
    if (seen !== undefined && !inv.flags.given('if-rev')) inv.print('del', await deleteSeen(inv, request, seen));
    else if (!inv.flags.has('if-rev') || !inv.flags.given('if-rev')) {
      const answer = await inv.call(KV.deleteRange, request);
      inv.print('del', answer);
      if (answer.deleted === 0) await explainNoMatch(inv);
    } else {
      if (!one) throw badArgs('--if-rev is about one key');
      const { responses } = await writeIf(inv, request.key ?? new Uint8Array(0), inv.flags.int('if-rev'), { requestDeleteRange: request });
      const [answer] = responses;
      if (answer?.responseDeleteRange !== undefined) inv.print('del', answer.responseDeleteRange);
    }
  },
};
