/** `txn --fail` and `--interactive`: names the comparisons that were false. */
import type { TxnRequest } from '../../api/gen/etcdserverpb.ts';
import { KV } from '../../api/gen/methods.ts';
import type { MessageInit } from '../../api/proto-io.ts';
import { emptyBytes } from '../../base/bytes.ts';
import { quoteIfUnprintable } from '../../base/text/quote.ts';
import { isTxnTooLarge } from '../../bulk/txn-splitter.ts';
import type { CommandInvocation } from '../cli/invocation.ts';
import { CommandError, ExitCode } from '../process/exit.ts';

/** Probes count towards the server's limit of operations, which is 128 by default. */
const probedOpsMax = 100;

/**
 * Runs a transaction, and prints its response. The failure branch may change the compared keys, so the comparisons
 * cannot be repeated afterwards. That branch gets a probe for each: an empty transaction, which sees the earlier state.
 * Probes also keep a member without a quorum from answering with stale data when the branches are empty.
 * @returns the error that names the false comparisons, if there are any
 */
export async function commitWithProbes(
  inv: CommandInvocation,
  request: MessageInit<TxnRequest>,
): Promise<CommandError | undefined> {
  const { compare = [], failure = [] } = request;
  const fits = compare.length + failure.length <= probedOpsMax;
  const probes = fits ? compare.map((one) => ({ requestTxn: { compare: [one] } })) : [];
  const response = await inv.call(KV.txn, { ...request, failure: [...failure, ...probes] }).catch((error: unknown) => {
    // A transaction that is too large has no effect, and may fit without its probes.
    if (probes.length === 0 || !isTxnTooLarge(error)) throw error;
    return inv.call(KV.txn, request);
  });
  const probed = response.succeeded ? [] : response.responses.splice(failure.length);
  inv.print('txn', response);
  const results = probed.map(({ responseTxn }) => responseTxn?.succeeded);
  return response.succeeded ? undefined : falseComparisonError(request, results);
}

/** @param results  of a dry run, by comparison. @throws CommandError unless all are true */
export function checkPreviewedComparisons(
  request: MessageInit<TxnRequest>,
  results: readonly (boolean | undefined)[],
): void {
  if (results.includes(undefined))
    throw new CommandError(ExitCode.Error, 'the comparisons could not be evaluated', { reason: 'comparisonUnknown' });
  if (results.includes(false)) throw falseComparisonError(request, results);
}

/** Leaves out the compared values, which may be secrets. */
function falseComparisonError(
  { compare = [] }: MessageInit<TxnRequest>,
  results: readonly (boolean | undefined)[],
): CommandError {
  const names = compare.flatMap(({ key = emptyBytes }, i) =>
    results[i] === false ? `${i + 1} (${quoteIfUnprintable(key)})` : [],
  );
  const text = names.length === 0 ? 'a comparison is false' : `false comparison: ${names.join(', ')}`;
  return new CommandError(ExitCode.Error, text, { reason: 'comparisonFailed' });
}
