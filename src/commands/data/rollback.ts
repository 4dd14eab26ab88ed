import { Lease } from '../../api/gen/methods.ts';
import type { KeyValue } from '../../api/gen/mvccpb.ts';
import { equalBytes } from '../../base/bytes.ts';
import { readKeyHistory } from '../../bulk/key-history.ts';
import { isLockKey } from '../../bulk/lock-key.ts';
import { type PlannedChange, modRevisionGuard } from '../../bulk/planned-change.ts';
import { findEtcdErrorName } from '../../bulk/txn-splitter.ts';
import { confirmationFlags } from '../cli/confirm.ts';
import type { CommandInvocation } from '../cli/invocation.ts';
import type { CommandSpec } from '../cli/spec.ts';
import { pluralizeCount } from '../../base/text/plural.ts';
import { resolveRevisionOrTime } from '../kv/revision-at-time.ts';
import { badArgsError, CommandError, ExitCode } from '../process/exit.ts';
import { writeStderr } from '../process/output.ts';
import { argumentToBytes } from '../../base/text/quote.ts';
import { diffKeyRanges, type DiffSide } from './diff.ts';
import { putIfUnmodified } from './guarded-writes.ts';
import { confirmAndApplyPlan } from './apply-plan.ts';

/**
 * What keeps a key from its old lease: it has ended, or it has keys that the user may not read.
 * Members refuse to attach a key to a lease whose other keys the user may not write.
 */
type LeaseBlocker = 'ended' | 'foreign' | undefined;

/** Finds out which leases can be used again; asks for each one once. */
class LeaseReuseChecker {
  readonly #inv: CommandInvocation;
  readonly #known = new Map<bigint, LeaseBlocker>();

  constructor(inv: CommandInvocation) {
    this.#inv = inv;
  }

  async findBlocker(id: bigint): Promise<LeaseBlocker> {
    if (id === 0n) return undefined;
    if (!this.#known.has(id)) this.#known.set(id, await this.#queryLease(id));
    return this.#known.get(id);
  }

  async #queryLease(id: bigint): Promise<LeaseBlocker> {
    try {
      return (await this.#inv.call(Lease.leaseTimeToLive, { ID: id, keys: true })).TTL > 0 ? undefined : 'ended';
    } catch (error) {
      if (findEtcdErrorName(error) === 'permissionDenied') return 'foreign';
      throw error;
    }
  }
}

/** What a rollback reports about keys, after their number. */
const notes = {
  ended: 'left out, whose lease has ended since',
  foreign: 'left out, whose lease also has keys that you may not read',
  lock: 'of locks or elections left as they are',
  keepsLease: 'kept on the current lease, since the earlier lease cannot be used',
  leased: 'to delete with a live lease: a running program may depend on them',
} as const;

interface RollbackStep {
  /** Undefined leaves the key alone. */
  readonly write?: 'put' | 'put-value' | 'delete' | undefined;
  readonly note?: keyof typeof notes | undefined;
}

/**
 * Decides what becomes of one key that differs in its value or its lease.
 * @param hindrance  what prevents using the lease of `then`
 */
function planKeyRollback(now: KeyValue | undefined, then: KeyValue | undefined, hindrance: LeaseBlocker): RollbackStep {
  if (now !== undefined && isLockKey(now)) return { note: 'lock' };
  if (then === undefined) return { write: 'delete', note: now?.lease === 0n ? undefined : 'leased' };
  // Without its lease, the key of a program that has exited would stay forever.
  if (now === undefined && hindrance !== undefined) return { note: hindrance };
  if (isLockKey(then)) return { note: 'lock' };
  if (now === undefined) return { write: 'put' };
  if (now.lease === then.lease) return { write: 'put-value' };
  if (hindrance === undefined) return { write: 'put' };
  return {
    write: equalBytes(now.value, then.value) ? undefined : 'put-value',
    note: now.lease === 0n ? undefined : 'keepsLease',
  };
}

async function* planRollback(
  inv: CommandInvocation,
  present: DiffSide,
  past: DiffSide,
): AsyncGenerator<PlannedChange, void> {
  const leases = new LeaseReuseChecker(inv);
  const counts = new Map<keyof typeof notes, number>();
  for await (const d of diffKeyRanges(inv, present, past, { same: true })) {
    if (d === undefined || (d.change === 'same' && d.old?.lease === d.new?.lease)) continue;
    const { old: now, new: then } = d;
    const key = (now ?? then)?.key ?? d.key;
    const hindrance =
      then === undefined || then.lease === now?.lease ? undefined : await leases.findBlocker(then.lease);
    const { write, note } = planKeyRollback(now, then, hindrance);
    if (note !== undefined) counts.set(note, (counts.get(note) ?? 0) + 1);
    if (write === undefined) continue;
    const put = { key, value: then?.value, ...(write === 'put' ? { lease: then?.lease } : { ignoreLease: true }) };
    yield {
      sign: write === 'delete' ? '-' : now === undefined ? '+' : '~',
      key,
      compare: [modRevisionGuard(key, now?.modRevision ?? 0)],
      operations: [write === 'delete' ? { requestDeleteRange: { key } } : { requestPut: put }],
      bytes: key.length + (then?.value.length ?? 0),
    };
  }
  for (const [note, count] of counts) writeStderr(`${pluralizeCount(count, 'key')} ${notes[note]}\n`);
}

export const rollbackCommand: CommandSpec = {
  name: 'rollback',
  args: '<prefix>',
  group: 'Key-value commands',
  tsetcdOnly: true,
  summary: 'Bring keys back to what they were',
  about: [
    'Writes the keys with a prefix as they were at an earlier revision or time, and deletes those that were not there yet, as new revisions: nothing of the history is lost. It reaches back to the last compaction. Each key gets the lease that it had, or none; a deleted key whose lease has expired is left out. Keys of locks and elections are never changed. Times are known to members of tsetcd, not to an etcd.',
    'On a terminal it first says what it would change, and asks; --yes leaves that out. What was interrupted is finished by running it again.',
  ],
  examples: [
    { command: 'rollback config/ --to=1000 --dry-run', about: 'what would change' },
    { command: 'rollback config/ --to=10m', about: 'as it was ten minutes ago' },
  ],
  flags: [
    ...confirmationFlags,
    {
      name: 'to',
      type: 'string',
      value: 'REV|TIME',
      usage: 'the revision to go back to, or a time such as 10m or 14:30',
    },
  ],
  required: ['to'],
  complete: ['keys'],
  async run(inv) {
    const prefix = inv.onlyArg('rollback command needs one prefix; "" stands for all keys');
    const revision = await resolveRevisionOrTime(inv, inv.flags.string('to'));
    const client = await inv.client();
    const side = (at: number): DiffSide => ({ client, prefix: argumentToBytes(prefix), revision: at });
    await confirmAndApplyPlan(inv, planRollback(inv, side(0), side(revision)), 'large');
  },
};

export const undeleteCommand: CommandSpec = {
  name: 'undelete',
  args: '<key>',
  group: 'Key-value commands',
  tsetcdOnly: true,
  summary: 'Bring a deleted key back',
  about: ['Writes the last value that a deleted key had, as long as the history still has it.'],
  examples: [
    { command: 'undelete config/app', about: 'as it was before it was deleted' },
    { command: 'history config/app', about: 'what there is to go back to' },
  ],
  complete: ['keys'],
  async run(inv) {
    const [name] = inv.args;
    if (inv.args.length !== 1 || name === undefined || name === '')
      throw badArgsError('undelete command needs one key');
    const key = argumentToBytes(name);
    const last = await readKeyHistory(await inv.client(), key, { limit: 2, timeoutMs: inv.commandTimeoutMs });
    const newest = last.changes.at(-1);
    if (newest !== undefined && !newest.deleted) throw new CommandError(ExitCode.Error, 'the key is there');
    const before = last.changes.findLast((c) => !c.deleted);
    if (before === undefined) throw new CommandError(ExitCode.Error, 'the history has no value of this key any more');
    if (isLockKey(before.kv))
      throw new CommandError(
        ExitCode.Error,
        'this is the key of a lock or an election, and restoring it would block it; its owner has to acquire it again',
      );
    const { value, lease } = before.kv;
    const hindrance = await new LeaseReuseChecker(inv).findBlocker(lease);
    await putIfUnmodified(inv, { key, value, lease: hindrance === undefined ? lease : 0n }, 0);
    const why = hindrance === 'ended' ? 'has ended' : 'also has keys that you may not read';
    if (hindrance !== undefined) writeStderr(`its lease ${why}: the key now stays until somebody deletes it\n`);
  },
};
