/**
 * The key of a lock or an election contains its session's lease id, so two owners with the same session and name would
 * share one key. They therefore take an in-process lock before they contact the cluster.
 */
import type { LockKeyMonitor } from './lock-key-monitor.ts';
import type { Session, WaitOptions } from './session.ts';
import { allowManyAbortListeners } from '../signals.ts';
import { shareBetweenCopies } from '../cross-copy-state.ts';

interface LocalLock {
  readonly owner: object;
  /** The monitor of the lock's key; undefined until the cluster has granted the lock. */
  held: LockKeyMonitor | undefined;
  /** Called when the local lock is released or the cluster grants the lock, so that waiting owners check again. */
  readonly waiting: Set<() => void>;
}

const localLocks = shareBetweenCopies('localLocks', () => new WeakMap<Session, Map<string, LocalLock>>());

function sessionLocalLocks(session: Session): Map<string, LocalLock> {
  const known = localLocks.get(session) ?? new Map<string, LocalLock>();
  localLocks.set(session, known);
  return known;
}

const localLockName = (key: Uint8Array): string => Buffer.from(key).toString('latin1');

/** Whether another owner with this session holds the local lock. */
export function isLocalLockTaken(session: Session, key: Uint8Array, owner: object): boolean {
  const turn = sessionLocalLocks(session).get(localLockName(key));
  return turn !== undefined && turn.owner !== owner && turn.held?.isDeleted !== true;
}

/**
 * Checks in the store whether the holder with this session still has its key: another program may have deleted it.
 * @throws EtcdError
 */
export async function checkLocalHolder(session: Session, key: Uint8Array, options: WaitOptions): Promise<void> {
  await sessionLocalLocks(session).get(localLockName(key))?.held?.check(options);
}

/**
 * Waits for the local lock, in order of arrival. Resolves immediately if `isLocalLockTaken` is false, or if `owner`
 * already holds it.
 * @throws the signal's reason
 */
export async function acquireLocalLock(
  session: Session,
  key: Uint8Array,
  owner: object,
  signal: AbortSignal,
): Promise<void> {
  const all = sessionLocalLocks(session);
  const name = localLockName(key);
  for (let turn = all.get(name); turn !== undefined && turn.owner !== owner; turn = all.get(name)) {
    // An owner that has lost its cluster lock must not block others, even if it has not noticed the loss yet.
    if (turn.held?.isDeleted === true) {
      releaseLocalLock(session, key, turn.owner);
      continue;
    }
    await waitForLockChange(turn, [signal, turn.held?.lost]);
    signal.throwIfAborted();
  }
  if (!all.has(name)) all.set(name, { owner, held: undefined, waiting: new Set() });
}

/**
 * Acquires the in-process lock in order to delete a stray key, which a write created at `revision` after its caller had
 * given up. Returns false if an owner with this session has since acquired the distributed lock with that key, since
 * that owner will delete the key itself.
 * @throws the signal's reason
 */
export async function acquireLocalLockForCleanup(
  session: Session,
  key: Uint8Array,
  revision: number,
  owner: object,
  signal: AbortSignal,
): Promise<boolean> {
  const all = sessionLocalLocks(session);
  const name = localLockName(key);
  for (let turn = all.get(name); turn !== undefined; turn = all.get(name)) {
    if (turn.held?.revision === revision) return false;
    await waitForLockChange(turn, [signal]);
    signal.throwIfAborted();
  }
  all.set(name, { owner, held: undefined, waiting: new Set() });
  return true;
}

/** Records that the holder of the in-process lock has also acquired the distributed lock, and wakes the waiters. */
export function setLocalLockKey(session: Session, key: Uint8Array, held: LockKeyMonitor): void {
  const turn = sessionLocalLocks(session).get(localLockName(key));
  if (turn === undefined || turn.held === held) return;
  turn.held = held;
  for (const check of turn.waiting) check();
}

export function releaseLocalLock(session: Session, key: Uint8Array, owner: object): void {
  const all = sessionLocalLocks(session);
  const turn = all.get(localLockName(key));
  if (turn?.owner !== owner) return;
  all.delete(localLockName(key));
  for (const check of turn.waiting) check();
}

/** Resolves when the local lock changes state or a signal fires. */
function waitForLockChange({ waiting }: LocalLock, signals: readonly (AbortSignal | undefined)[]): Promise<void> {
  return new Promise((resolve) => {
    const check = (): void => {
      waiting.delete(check);
      for (const signal of signals) signal?.removeEventListener('abort', check);
      resolve();
    };
    waiting.add(check);
    for (const signal of signals) {
      if (signal === undefined) continue;
      if (signal.aborted) {
        check();
        return;
      }
      allowManyAbortListeners(signal);
      signal.addEventListener('abort', check);
    }
  });
}
