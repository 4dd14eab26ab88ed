/** Writes an earlier version of a key again, and says what becomes of the key's lease. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { JsonBytes, KeyHistoryVersion } from '../../protocol.ts';
import { callConsoleApi } from '../api-client.ts';
import { Dialog, ErrorNotice, Notice, usePolling } from '../components.tsx';
import { Checkbox } from '../controls.tsx';
import { ConsoleRequestError } from '../request-error.ts';
import { revisionFirstSeenAt } from '../revision-times.ts';
import { t } from '../texts.ts';
import { WriteReview } from './write-review.tsx';

/** Allows for the rounding of TTLs and revision times, and for clocks that differ slightly. */
const toleranceSeconds = 5;

/**
 * Returns the value of a version. Long values do not come with the list.
 * @throws Error if the version was compacted meanwhile
 */
export async function fetchVersionValue(
  name: JsonBytes,
  { type, value, revision }: KeyHistoryVersion,
): Promise<JsonBytes> {
  if (value !== undefined || type === 'delete') return value ?? '';
  const { pair } = await callConsoleApi('key', { key: name, revision });
  if (pair === undefined) throw new Error(t.history.gone(revision));
  return pair.value;
}

/**
 * Whether a key's lease is more than a TTL of that key: it is a lock's, has other keys, or has been renewed. Undefined
 * if that is unknown, as on etcd for a lease that was attached before this page was opened.
 */
async function isOwnedLease(lease: string, versions: readonly KeyHistoryVersion[]): Promise<boolean | undefined> {
  const first = versions.findLast((version) => version.lease === lease);
  if (first?.isLock === true) return true;
  try {
    const { isRenewed, keyCount, unusedSeconds } = await callConsoleApi('leaseUse', { lease });
    // Only tsetcd reports renewals, and only to administrators. They also show in a TTL that is too high for its age.
    if (isRenewed || keyCount > 1) return true;
    const attachedAt = first?.time ?? revisionFirstSeenAt(first?.revision ?? 0)?.getTime();
    return attachedAt === undefined ? undefined : (Date.now() - attachedAt) / 1000 > unusedSeconds + toleranceSeconds;
  } catch (error) {
    // The lease has keys that the user may not read.
    if (error instanceof ConsoleRequestError && error.reason === 'denied') return true;
    throw error;
  }
}

export interface RestoreVersionDialogProps {
  readonly name: JsonBytes;
  /** The key's history, the newest version first. */
  readonly versions: readonly KeyHistoryVersion[];
  readonly version: KeyHistoryVersion;
  readonly onClose: (done: boolean) => void;
}

export function RestoreVersionDialog({ name, versions, version, onClose }: RestoreVersionDialogProps): JSX.Element {
  const { lease, isLock = false } = version;
  const [choice, setChoice] = useState<boolean>();
  const { value: found, error } = usePolling(async () => {
    const old = await fetchVersionValue(name, version);
    const now = (await callConsoleApi('key', { key: name })).pair;
    const needsLease = now === undefined && lease !== '';
    const reusesLease = isLock || (needsLease && (await callConsoleApi('mayReuseLease', { lease })).isReusable);
    const hasLaterLease = now !== undefined && now.lease !== '' && lease === '';
    const isOwned = hasLaterLease && (await isOwnedLease(now.lease, versions));
    return { old, now, reusesLease, losesLease: needsLease && !reusesLease, hasLaterLease, isOwned };
  }, 0);
  const keepsLease = choice ?? found?.isOwned !== false;
  const dropsLease = found?.hasLaterLease === true && !keepsLease;
  // If the lease expires while the dialog is open, the write fails instead of leaving a key that never expires.
  const life = found?.reusesLease === true ? { lease } : dropsLease ? { lease: '0' } : undefined;
  const explainLease = (): string | undefined => {
    if (found?.now === undefined) return found?.losesLease === true ? t.history.unleased : undefined;
    if (found.now.lease === '') return lease === '' ? undefined : t.history.staysPermanent;
    if (dropsLease) return t.history.permanent;
    return found.isOwned === true ? `${t.history.keepsLease} ${t.history.owned}` : t.history.keepsLease;
  };
  const explanation = explainLease();
  return (
    <Dialog wide title={`${t.history.restore}: ${version.revision}`} onClose={() => onClose(false)}>
      <p>{t.history.restoreAbout(version.revision)}</p>
      <ErrorNotice error={error} />
      {explanation !== undefined && <Notice>{explanation}</Notice>}
      {found?.hasLaterLease === true && (
        <Checkbox label={t.history.keepLease} checked={keepsLease} onChange={setChoice} />
      )}
      {found !== undefined && (
        <WriteReview name={name} seen={found.now} value={found.old} life={life} onDone={() => onClose(true)} />
      )}
    </Dialog>
  );
}
