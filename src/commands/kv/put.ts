import { readFileSync } from 'node:fs';
import { ioText } from '../process/io-text.ts';
import { KV, Lease } from '../../api/gen/methods.ts';
import type { PutRequest, PutResponse, RequestOp, TxnResponse } from '../../api/gen/etcdserverpb.ts';
import type { KeyValue } from '../../api/gen/mvccpb.ts';
import type { Init } from '../../api/proto-io.ts';
import { compare, op } from '../../client/client.ts';
import { rpcErrorIn } from '../../client/portions.ts';
import { mayBeDone } from '../../client/retry.ts';
import { badArgs, CommandError, ExitCode } from '../process/exit.ts';
import type { Flags } from '../cli/flags.ts';
import type { Invocation } from '../cli/invocation.ts';
import { stderr, stdin } from '../process/output.ts';
import { outputFlags } from '../cli/output-flags.ts';
import type { CommandSpec, FlagSpec } from '../cli/spec.ts';
import { parsed, parseInt64 } from '../text/go-numbers.ts';
import { toBytes } from '../text/quote.ts';
import { reportExtraWords } from './keys.ts';

/** The content of `--file`; undefined if the flag is not given. @throws CommandError */
function fileValue(flags: Flags, args: readonly string[]): Uint8Array | undefined {
  if (!flags.has('file') || !flags.given('file')) return undefined;
  if (args.length > 1 || flags.bool('ignore-value')) throw badArgs('--file gives the value: leave out the other one');
  try {
    return readFileSync(flags.string('file'));
  } catch (error) {
    throw new CommandError(ExitCode.IO, ioText(error));
  }
}

/**
 * Parses the arguments of `put`; a missing value is read from standard input. @throws CommandError
 */
export function putRequest(flags: Flags, args: readonly string[], readValue = () => stdin.all()): Init<PutRequest> {
  const [key] = args;
  if (key === undefined) throw badArgs('put command needs 1 argument and input from stdin or 2 arguments');
  if (flags.bool('ignore-value') && args.length > 1) throw badArgs("put command needs only 1 argument when 'ignore-value' is set");
  let value = fileValue(flags, args);
  if (value === undefined && !flags.bool('ignore-value')) {
    value = args[1] === undefined ? readValue() : toBytes(args[1]);
    if (args[1] === undefined && value.length === 0) throw badArgs('put command needs 1 argument and input from stdin or 2 arguments');
  }
  return {
    key: toBytes(key),
    value,
    lease: leaseFlag(flags.string('lease')),
    prevKv: flags.bool('prev-kv'),
    ignoreValue: flags.bool('ignore-value'),
    ignoreLease: flags.bool('ignore-lease'),
  };
}

const leaseFlag = (text: string): bigint =>
  parsed(
    () => parseInt64(text, 16),
    (why) => badArgs(`bad lease ID (${why}), expecting ID in Hex`),
  );

/** Flags for conditional writes, and for a write with its own lease. */
export const ifRevision: FlagSpec = {
  name: 'if-rev',
  type: 'int',
  value: 'REV',
  usage: 'only when the key was changed last at this revision; else exit code 1',
  tsetcdOnly: true,
};

/** Writes a key if it is unchanged. @throws CommandError when it has changed */
export async function writeIf(inv: Invocation, key: Uint8Array, revision: number, operation: Init<RequestOp>): Promise<TxnResponse> {
  const response = await inv.call(KV.txn, {
    compare: [compare.modRevision(key, '=', revision)],
    success: [operation],
    failure: [op.get(key, { keysOnly: true })],
  });
  if (response.succeeded) return response;
  throw refused(response.responses[0]?.responseRange?.kvs[0], revision);
}

/** The error when a key is not as it was at `revision`; 0 means that it did not exist. */
export function refused(now: KeyValue | undefined, revision: number): CommandError {
  const text =
    now === undefined ? 'there is no such key' : revision === 0 ? 'the key is there' : `the key was changed at revision ${now.modRevision}`;
  return new CommandError(ExitCode.Error, `nothing was written: ${text}`);
}

/** Writes with a condition, or with a new lease for this key. */
async function putSpecially(inv: Invocation, request: Init<PutRequest>): Promise<PutResponse | undefined> {
  const { flags } = inv;
  const absent = flags.bool('if-absent');
  if (absent && flags.given('if-rev')) throw badArgs('--if-absent and --if-rev cannot be given together');
  const ttl = Number(flags.bigint('ttl'));
  if (ttl > 0 && (flags.given('lease') || flags.bool('ignore-lease')))
    throw badArgs('--ttl grants a lease of its own: leave out --lease and --ignore-lease');
  const lease = ttl > 0 ? (await inv.call(Lease.leaseGrant, { TTL: ttl })).ID : request.lease;
  try {
    const write = { ...request, lease };
    if (!absent && !flags.given('if-rev')) return await inv.call(KV.put, write);
    const response = await writeIf(inv, request.key ?? new Uint8Array(0), absent ? 0 : flags.int('if-rev'), { requestPut: write });
    return response.responses[0]?.responsePut;
  } catch (error) {
    // If nothing was written, the new lease is not needed. Otherwise, ending it would delete the
    // key.
    if (ttl > 0 && !mayBeDone(rpcErrorIn(error))) await inv.call(Lease.leaseRevoke, { ID: lease }).catch(() => undefined);
    throw error;
  }
}

export const put: CommandSpec = {
  name: 'put',
  args: '<key> [value]',
  group: 'Key-value commands',
  summary: 'Write one key',
  about: [
    'Writes a value under a key, as one new revision of the store. Without a value argument the value is read from standard input.',
    'Put a value with spaces in quotes. Further arguments are ignored, with a warning on a terminal; in `shell` they are an error.',
    'A value that begins with a dash looks like a flag: put `--` before it, as in `put key -- -1`.',
  ],
  examples: [
    { command: 'put greeting hello', about: 'one key' },
    { command: 'put config/app --lease=694d81417acd4754 < app.json', about: 'a file, gone when the lease is' },
    { command: 'put jobs/nightly running --if-absent --ttl=1h', about: 'only one at a time, and not for ever' },
  ],
  flags: [
    { name: 'file', type: 'string', value: 'FILE', usage: 'file that the value is read from', tsetcdOnly: true, complete: 'files' },
    { name: 'if-absent', type: 'bool', usage: 'only when there is no such key; else exit code 1', tsetcdOnly: true },
    ifRevision,
    { name: 'ignore-lease', type: 'bool', usage: 'keep the lease that the key has' },
    { name: 'ignore-value', type: 'bool', usage: 'keep the value that the key has' },
    { name: 'lease', type: 'string', default: '0', value: 'ID', usage: 'lease to attach the key to (hexadecimal)', complete: 'leases' },
    { name: 'prev-kv', type: 'bool', usage: 'print the pair as it was before' },
    { name: 'ttl', type: 'seconds', value: 'TIME', usage: 'remove the key after this time, such as 30s or 5m', tsetcdOnly: true },
    ...outputFlags,
  ],
  complete: ['keys'],
  async run(inv) {
    reportExtraWords(inv, inv.args.slice(2));
    const request = putRequest(inv.flags, inv.args, () => {
      if (inv.showsHints && process.stdin.isTTY === true)
        stderr('hint: no value was given (`put KEY VALUE`), so it is read from the terminal: Ctrl-D ends it, Ctrl-C cancels\n');
      return stdin.all();
    });
    const special = inv.flags.has('ttl') && ['if-absent', 'if-rev', 'ttl'].some((name) => inv.flags.given(name));
    const answer = special ? await putSpecially(inv, request) : await inv.call(KV.put, request);
    if (answer !== undefined) inv.print('put', answer);
  },
};
