/** Lists the stored versions of a key. Each can be compared with the one before, and restored. */
import { Fragment, type JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { JsonBytes, JsonKeyValue, KeyHistoryVersion } from '../../protocol.ts';
import type { ValueChange } from '../../secrets.ts';
import { formatByteSize } from '../bytes.ts';
import { DiffView } from './diff-view.tsx';
import { WriteReview } from './write-review.tsx';
import { formatRevisionTime } from '../revision-times.ts';
import { callConsoleApi } from '../api-client.ts';
import { Dialog, ErrorNotice, Loaded, Notice, Pending, usePolling } from '../components.tsx';
import { t } from '../texts.ts';

export interface HistoryViewProps {
  readonly name: JsonBytes;
  /** The current key-value pair; undefined if the key does not exist. */
  readonly now: JsonKeyValue | undefined;
  readonly readOnly: boolean;
  readonly onRestored: () => void;
}

/**
 * Returns the value of a version. Long values do not come with the list.
 * @throws Error if the version was compacted meanwhile
 */
async function fetchVersionValue(name: JsonBytes, { type, value, revision }: KeyHistoryVersion): Promise<JsonBytes> {
  if (value !== undefined || type === 'delete') return value ?? '';
  const { pair } = await callConsoleApi('key', { key: name, revision });
  if (pair === undefined) throw new Error(t.history.gone(revision));
  return pair.value;
}

const changesLease = (version: KeyHistoryVersion, earlier: KeyHistoryVersion | undefined): boolean =>
  version.type === 'put' && earlier?.type === 'put' && earlier.lease !== version.lease;

export function HistoryView({ name, now, readOnly, onRestored }: HistoryViewProps): JSX.Element {
  const { value: found, error } = usePolling(
    (signal) => callConsoleApi('history', { key: name }, signal),
    0,
    now?.modRevision,
  );
  const [open, setOpen] = useState<number>();
  const [restoring, setRestoring] = useState<KeyHistoryVersion>();
  if (error !== undefined || found === undefined) return <Pending error={error} />;
  const { versions, compacted, more } = found;
  const isKnown = versions.some(({ time }) => time !== undefined);
  const isEndedLock = ({ isLock, lease }: KeyHistoryVersion): boolean => isLock === true && now?.lease !== lease;
  const hasUsers = versions.some(({ user = '' }) => user !== '');
  return (
    <div class="history">
      <p class="quiet">
        {t.history.about} {!isKnown && t.history.seenTimes}
      </p>
      {!readOnly && versions.some(isEndedLock) && <Notice>{t.history.lock}</Notice>}
      <table>
        <thead>
          <tr>
            <th>{t.history.revision}</th>
            <th>{t.history.change}</th>
            <th>{t.history.size}</th>
            <th>{t.history.time}</th>
            {hasUsers && <th>{t.history.user}</th>}
            <td />
          </tr>
        </thead>
        <tbody>
          {versions.map((version, at) => {
            const { revision, type, size } = version;
            const isOpen = open === revision;
            // Compare with `>=`, since the history list may be newer than the value that the page shows.
            const isNow = at === 0 && type === 'put' && revision >= (now?.modRevision ?? 0);
            return (
              <Fragment key={revision}>
                <tr class={isOpen ? 'open' : ''}>
                  <td>
                    <button
                      type="button"
                      class="link"
                      aria-expanded={isOpen}
                      onClick={() => setOpen(isOpen ? undefined : revision)}
                    >
                      {revision}
                    </button>{' '}
                    {isNow && <span class="badge">{t.history.current}</span>}
                  </td>
                  <td>
                    {type === 'delete'
                      ? t.history.delete
                      : changesLease(version, versions[at + 1])
                        ? t.history.leaseChanged
                        : t.history.put}
                  </td>
                  <td>{type === 'put' ? formatByteSize(size) : ''}</td>
                  <td>{formatRevisionTime(revision, version.time)}</td>
                  {hasUsers && (
                    <td>
                      <bdi>{version.user}</bdi>
                    </td>
                  )}
                  <td>
                    {!readOnly && type === 'put' && !isNow && !isEndedLock(version) && (
                      <button type="button" onClick={() => setRestoring(version)}>
                        {t.history.restore}
                      </button>
                    )}
                  </td>
                </tr>
                {isOpen && (
                  <tr class="changes">
                    <td colSpan={hasUsers ? 6 : 5}>
                      <VersionChange name={name} version={version} earlier={versions[at + 1]} />
                    </td>
                  </tr>
                )}
              </Fragment>
            );
          })}
        </tbody>
      </table>
      {more && <p class="quiet">{t.history.more}</p>}
      {compacted > 0 && <p class="quiet">{t.history.compacted(compacted)}</p>}
      {restoring !== undefined && (
        <RestoreDialog
          name={name}
          version={restoring}
          onClose={(done) => {
            setRestoring(undefined);
            if (!done) return;
            setOpen(undefined);
            onRestored();
          }}
        />
      )}
    </div>
  );
}

/** Shows the difference between a version and the one before. */
function VersionChange({
  name,
  version,
  earlier,
}: {
  name: JsonBytes;
  version: KeyHistoryVersion;
  earlier: KeyHistoryVersion | undefined;
}): JSX.Element {
  const load = async (): Promise<ValueChange> => ({
    before: earlier === undefined ? '' : await fetchVersionValue(name, earlier),
    after: await fetchVersionValue(name, version),
  });
  return (
    <>
      {earlier === undefined && <p class="quiet">{t.history.first}</p>}
      {changesLease(version, earlier) && <p>{t.history.lease(earlier?.lease ?? '', version.lease)}</p>}
      <Loaded load={load}>{(values) => <DiffView name={name} {...values} />}</Loaded>
    </>
  );
}

interface RestoreDialogProps {
  readonly name: JsonBytes;
  readonly version: KeyHistoryVersion;
  readonly onClose: (done: boolean) => void;
}

function RestoreDialog({ name, version, onClose }: RestoreDialogProps): JSX.Element {
  const { value, error } = usePolling(async () => {
    const old = await fetchVersionValue(name, version);
    const now = (await callConsoleApi('key', { key: name })).pair;
    const { lease, isLock = false } = version;
    // An existing key keeps its current lease.
    const needsLease = now === undefined && lease !== '';
    const keepsLease = isLock || (needsLease && (await callConsoleApi('mayReuseLease', { lease })).isReusable);
    return { old, now, keepsLease, losesLease: needsLease && !keepsLease };
  }, 0);
  // If the lease expires while the dialog is open, the write fails instead of leaving a key that never expires.
  const life = value?.keepsLease === true ? { lease: version.lease } : undefined;
  return (
    <Dialog wide title={`${t.history.restore}: ${version.revision}`} onClose={() => onClose(false)}>
      <p>{t.history.restoreAbout(version.revision)}</p>
      <ErrorNotice error={error} />
      {value?.losesLease === true && <Notice>{t.history.unleased}</Notice>}
      {value !== undefined && (
        <WriteReview name={name} seen={value.now} value={value.old} life={life} onDone={() => onClose(true)} />
      )}
    </Dialog>
  );
}
