/** Describes what a transaction would do now, without changing anything. */
import type { Compare, RequestOp, TxnRequest } from '../../api/gen/etcdserverpb.ts';
import { KV } from '../../api/gen/methods.ts';
import type { MessageInit } from '../../api/proto-io.ts';
import { emptyBytes, equalBytes, isUnboundedRangeEnd, prefixEnd } from '../../base/bytes.ts';
import { OperationError } from '../../base/operation-error.ts';
import { pluralizeCount } from '../../base/text/plural.ts';
import { bytesToArgument, quote } from '../../base/text/quote.ts';
import { checkTxnRequest } from '../../server/txn/checks.ts';
import type { CommandInvocation } from '../cli/invocation.ts';
import { quoteWord } from '../cli/terminal/words.ts';
import { promptOnStderr, writeStderr } from '../process/output.ts';
import { compareResults, compareTargets } from './txn-syntax.ts';

/** Longer values are shown by their beginning and size. */
const shownValueBytesMax = 200;
/** A count is only a help, so it must not hold up the prompt for longer than this, ms. */
const countTimeoutMs = 2000;

interface KeyRange {
  readonly key?: Uint8Array | undefined;
  readonly rangeEnd?: Uint8Array | undefined;
}

type Branch = 'success' | 'failure';

export interface TxnPreview {
  /** The fields of `-w json`. Whatever the cluster could not tell is left out. */
  readonly fields: {
    readonly conditions: readonly { readonly condition: string; readonly holds: boolean | undefined }[];
    readonly branch: Branch | undefined;
    readonly operations: readonly string[] | undefined;
  };
  readonly text: string;
}

export const isRange = ({ rangeEnd }: KeyRange): boolean => (rangeEnd?.length ?? 0) > 0;

/** @param willRun  also lists the other branch, since the keys may change before the transaction runs */
export async function previewTxn(
  inv: CommandInvocation,
  request: MessageInit<TxnRequest>,
  willRun: boolean,
): Promise<TxnPreview> {
  warnIfInvalid(request);
  const { compare = [] } = request;
  const results = await evaluateConditions(inv, compare);
  const branch = results && (results.includes(false) ? 'failure' : 'success');
  const conditions = compare.map((one, i) => ({ condition: formatCompare(one), holds: results?.[i] }));
  let text = formatList(
    'conditions',
    conditions.map(({ condition, holds }) => `${condition}: ${holds ?? 'unknown'}`),
  );
  let operations: string[] | undefined;
  for (const name of ['success', 'failure'] as const) {
    const requests = request[name] ?? [];
    if (branch !== undefined && name !== branch && !(willRun && requests.length > 0)) continue;
    const lines = await Promise.all(
      requests.map((one) =>
        formatOperation(one, (range) =>
          results === undefined ? describeRange(range) : describeRangeWithCount(inv, range),
        ),
      ),
    );
    if (name === branch) operations = lines;
    text += formatList(`${name} branch${name === branch ? ', which would run now' : ''}`, lines);
  }
  return { fields: { conditions, branch, operations }, text };
}

/** Runs a member's checks, except for `--max-txn-ops`, which the client does not know. */
function warnIfInvalid(request: MessageInit<TxnRequest>): void {
  const codec = KV.txn.request;
  const rejection = checkTxnRequest(codec.decode(codec.encode(request)), Infinity);
  if (rejection !== undefined)
    writeStderr(`Warning: the cluster would reject this transaction: ${rejection.message}\n`);
}

const formatList = (title: string, lines: readonly string[]): string =>
  lines.length === 0 ? `${title}: none\n` : `${title}:\n${lines.map((line) => `  ${line}\n`).join('')}`;

/** Undefined if the cluster cannot tell. A dry run also serves as a syntax check, which needs no cluster. */
async function evaluateConditions(
  inv: CommandInvocation,
  compare: readonly MessageInit<Compare>[],
): Promise<boolean[] | undefined> {
  const holds = async (one: MessageInit<Compare>): Promise<boolean> => {
    // Without a linearizable read in it, a transaction may see stale data.
    const success = [{ requestRange: { key: one.key, countOnly: true } }];
    return (await inv.call(KV.txn, { compare: [one], success })).succeeded;
  };
  try {
    await promptOnStderr(() => inv.client());
    return await Promise.all(compare.map(holds));
  } catch (error) {
    inv.scope.throwIfInterrupted();
    if (!(error instanceof OperationError)) throw error;
    writeStderr(`Warning: the conditions could not be evaluated: ${error.message}\n`);
    return undefined;
  }
}

function formatCompare({ key = emptyBytes, target, result, value, lease, ...counters }: MessageInit<Compare>): string {
  const findName = (names: Readonly<Record<string, number>>, code: number | undefined): string | undefined =>
    Object.keys(names).findLast((name) => names[name] === code);
  const number = lease?.toString(16) ?? counters.version ?? counters.createRevision ?? counters.modRevision;
  return `${findName(compareTargets, target)}(${quote(key)}) ${findName(compareResults, result)} ${value === undefined ? `"${number}"` : formatValue(value)}`;
}

const formatValue = (value: Uint8Array): string =>
  value.length <= shownValueBytesMax
    ? quote(value)
    : `${quote(value.subarray(0, shownValueBytesMax))}… (${value.length} bytes)`;

const formatKey = ({ key = emptyBytes }: KeyRange): string => quoteWord(bytesToArgument(key));

async function formatOperation(
  { requestPut: put, requestDeleteRange: del, requestRange: get = {} }: MessageInit<RequestOp>,
  describeDeleted: (range: KeyRange) => Promise<string> | string,
): Promise<string> {
  if (del !== undefined) return `del ${isRange(del) ? await describeDeleted(del) : formatKey(del)}`;
  if (put === undefined) return `get ${isRange(get) ? describeRange(get) : formatKey(get)}`;
  const value = put.ignoreValue === true ? '--ignore-value' : formatValue(put.value ?? emptyBytes);
  const lease = put.lease ? ` --lease=${put.lease.toString(16)}` : '';
  return `put ${formatKey(put)} ${value}${put.ignoreLease === true ? ' --ignore-lease' : lease}`;
}

function describeRange({ key = emptyBytes, rangeEnd = emptyBytes }: KeyRange): string {
  if (isUnboundedRangeEnd(rangeEnd)) return equalBytes(key, rangeEnd) ? 'all keys' : `all keys from ${quote(key)}`;
  return equalBytes(rangeEnd, prefixEnd(key))
    ? `all keys with the prefix ${quote(key)}`
    : `all keys from ${quote(key)} up to ${quote(rangeEnd)}`;
}

export async function describeRangeWithCount(inv: CommandInvocation, { key, rangeEnd }: KeyRange): Promise<string> {
  const size = await inv.call(KV.range, { key, rangeEnd, countOnly: true }, { timeoutMs: countTimeoutMs }).then(
    ({ count }) => `${pluralizeCount(count, 'key')} now`,
    (error: Error) => `not counted: ${error.message}`,
  );
  return `${describeRange({ key, rangeEnd })} (${size})`;
}
