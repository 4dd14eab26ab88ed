/** Lists the stored versions of a key. Each can be compared with the one before, and restored. */
import { Fragment, type JSX } from 'preact';
import { useContext, useState } from 'preact/hooks';
import type { JsonBytes, JsonKeyValue, KeyHistoryVersion } from '../../protocol.ts';
import type { ValueChange } from '../../secrets.ts';
import { formatByteSize } from '../bytes.ts';
import { DiffView } from './diff-view.tsx';
import { fetchVersionValue, RestoreVersionDialog } from './restore-version-dialog.tsx';
import { KeyActionContext, parentKeyPrefix } from '../batch/key-actions.tsx';
import { storedKeySeparator } from '../tree/separator.ts';
import { formatRevisionTime } from '../revision-times.ts';
import { callConsoleApi } from '../api-client.ts';
import { Loaded, Notice, Pending, usePolling } from '../components.tsx';
import { t } from '../texts.ts';

export interface HistoryViewProps {
  readonly name: JsonBytes;
  /** The current key-value pair; undefined if the key does not exist. */
  readonly now: JsonKeyValue | undefined;
  readonly readOnly: boolean;
  readonly onRestored: () => void;
}

const changesLease = (version: KeyHistoryVersion, earlier: KeyHistoryVersion | undefined): boolean =>
  version.type === 'put' && earlier?.type === 'put' && earlier.lease !== version.lease;

export function HistoryView({ name, now, readOnly, onRestored }: HistoryViewProps): JSX.Element {
  const { value: found, error } = usePolling(
    (signal) => callConsoleApi('history', { key: name }, signal),
    0,
    now?.modRevision,
  );
  const { start } = useContext(KeyActionContext);
  const prefix = parentKeyPrefix(name, storedKeySeparator());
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
                      {!readOnly && prefix !== '' && (
                        <button type="button" onClick={() => start({ what: 'restore', prefix, revision })}>
                          {t.history.restorePrefix}
                        </button>
                      )}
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
        <RestoreVersionDialog
          name={name}
          versions={versions}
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
  const leases = changesLease(version, earlier) ? { before: earlier?.lease ?? '', after: version.lease } : undefined;
  return (
    <>
      {earlier === undefined && <p class="quiet">{t.history.first}</p>}
      <Loaded load={load}>{(values) => <DiffView name={name} leases={leases} {...values} />}</Loaded>
    </>
  );
}
