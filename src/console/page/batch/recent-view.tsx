/** Lists what this user has changed from the console, each change with its diff and its undo. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { RecentChange } from '../../protocol.ts';
import { callConsoleApi } from '../api-client.ts';
import { ErrorNotice, Loaded, usePolling } from '../components.tsx';
import { formatRevisionTime } from '../revision-times.ts';
import { formatThousands, t } from '../texts.ts';
import { describeJob } from './job-outcome.tsx';
import { KeyDiffs } from './key-diff-list.tsx';
import { KeyNameList } from './key-name-list.tsx';
import { BatchKeyNames, type UndoBars } from './undo-bar.tsx';

/** Interval for reloading the list, to pick up changes from other tabs, ms. */
const refreshMs = 15_000;

export function RecentChangesView({ undo }: { undo: UndoBars }): JSX.Element {
  const { value, error } = usePolling((signal) => callConsoleApi('recent', {}, signal), refreshMs, undo.version);
  return (
    <div class="page recent">
      <p class="quiet">{t.changes.about}</p>
      <ErrorNotice error={error} />
      {value?.changes.length === 0 && <p class="quiet centre">{t.changes.none}</p>}
      <ul class="cards">
        {value?.changes.map((change) => (
          <ChangeRow key={change.id} change={change} onUndo={() => undo.start(change)} />
        ))}
      </ul>
    </div>
  );
}

function ChangeRow({ change, onUndo }: { change: RecentChange; onUndo: () => void }): JSX.Element {
  const { batch, revision, time, isCompacted, notUndone } = change;
  const [isOpen, setOpen] = useState(false);
  const { count, status, canUndo } = describeJob(batch.what, change);
  return (
    <li>
      <div class="bar">
        <time class="quiet" dateTime={new Date(time).toISOString()}>
          {formatRevisionTime(revision, time)}
        </time>
        <strong>{t.changes.actions[batch.what]}</strong>
        <BatchKeyNames batch={batch} />
        <span class="quiet">
          {batch.what === 'rollback' && t.changes.toRevision(formatThousands(batch.to))}
          {batch.what !== 'put' && count}
        </span>
        {status !== undefined && <span class="badge">{status}</span>}
        <span class="space" />
        {isCompacted ? (
          <span class="quiet">{t.changes.compacted}</span>
        ) : (
          <span class="bar">
            <button type="button" aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
              {t.changes.diff}
            </button>
            <button type="button" disabled={!canUndo} onClick={onUndo}>
              {t.remove.undo}
            </button>
          </span>
        )}
      </div>
      {notUndone !== undefined && (
        <>
          <p class="quiet">{t.changes.notUndone(notUndone.count)}</p>
          <KeyNameList keys={notUndone.keys} total={notUndone.count} />
        </>
      )}
      {isOpen && !isCompacted && (
        <Loaded load={(signal) => callConsoleApi('jobDiff', { batch, revision }, signal)}>
          {(diffs) => <KeyDiffs diffs={diffs} />}
        </Loaded>
      )}
    </li>
  );
}
