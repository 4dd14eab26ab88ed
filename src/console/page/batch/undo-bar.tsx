/**
 * Shows after a deletion how many keys are gone, and offers to undo it. Also shows changes of many
 * keys that other pages have begun, and offers to finish or undo those that were interrupted.
 */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { JobSummary, RunningBatch } from '../../protocol.ts';
import {
  dismissJob,
  rememberDeletionForUndo,
  formatBatchProgress,
  useBatchRunner,
  useInterruptedBatches,
  useUntrackedBatches,
} from './batch.ts';
import type { ChangeFeedClient } from '../feed.ts';
import { EscapedBytes } from '../components.tsx';
import { callConsoleApi } from '../api-client.ts';
import { formatThousands, t } from '../texts.ts';

/** Deletions of this page that can be undone at the same time. A further one replaces the oldest. */
const offeredMax = 3;

interface UndoOffer {
  readonly change: JobSummary;
  /** Whether a dialog of this page has begun the change; otherwise the server has named it. */
  readonly isOwn: boolean;
  /** `begun`: the user undoes or finishes it, and that has not ended. */
  readonly state: 'offered' | 'begun' | 'over';
}

export interface UndoBars {
  readonly bars: JSX.Element;
  /** Adds the bar of a deletion. */
  readonly add: (deletion: JobSummary) => void;
  /** An undo has begun, and not all its keys are back. */
  readonly begun: boolean;
}

/**
 * Shows a bar for each of the last deletions, and for each interrupted change. Earlier ones stay
 * while they are being undone: without its bar, an undo would stop halfway.
 */
export function useUndoBars(feed: ChangeFeedClient): UndoBars {
  const unfollowed = useUntrackedBatches(feed);
  const [offers, setOffers] = useState<readonly UndoOffer[]>([]);
  useInterruptedBatches(feed, (changes) =>
    setOffers((before) => {
      const kept = before.filter(
        ({ change, isOwn, state }) => isOwn || state !== 'offered' || changes.some(({ id }) => id === change.id),
      );
      const fresh = changes.filter(({ id }) => !kept.some(({ change }) => change.id === id));
      return [...kept, ...fresh.map((change) => ({ change, isOwn: false, state: 'offered' as const }))];
    }),
  );
  const add = (change: JobSummary): void =>
    setOffers((before) => {
      const own = before.filter(({ isOwn, state }) => isOwn && state === 'offered').slice(1 - offeredMax);
      return [
        ...before.filter(
          (one) => one.state === 'begun' || own.includes(one) || (!one.isOwn && one.state === 'offered'),
        ),
        { change, isOwn: true, state: 'offered' },
      ];
    });
  const note = (id: string, state: UndoOffer['state']): void =>
    setOffers((before) => before.map((one) => (one.change.id === id ? { ...one, state } : one)));
  const close = (job: JobSummary): void => {
    setOffers((before) => before.filter(({ change }) => change.id !== job.id));
    dismissJob(job);
  };
  return {
    add,
    begun: offers.some(({ state }) => state === 'begun'),
    bars: (
      <div class="undos">
        {unfollowed.map((running) => (
          <RunningBar key={running.id} running={running} />
        ))}
        {offers.map(({ change }) => (
          <OfferBar
            key={change.id}
            change={change}
            onBegun={(begun) => note(change.id, begun ? 'begun' : 'over')}
            onClose={() => close(change)}
          />
        ))}
      </div>
    ),
  };
}

/** Shows a change that another page has begun, perhaps one that is gone. */
function RunningBar({ running }: { running: RunningBatch }): JSX.Element {
  const { id, what, key, ranges, done } = running;
  const [stopping, setStopping] = useState(false);
  const stop = async (): Promise<void> => {
    setStopping(true);
    // Then the server offers to finish or undo it.
    await callConsoleApi('stop', { id }).finally(() => setStopping(false));
  };
  return (
    <div class="undo bar" role="status">
      {t.batch.elsewhere[what](done)}
      <span class="mono">
        <EscapedBytes value={key} />
      </span>
      {ranges > 1 && t.batch.more(formatThousands(ranges - 1))}
      <button type="button" disabled={stopping} onClick={() => void stop()}>
        {t.batch.stop}
      </button>
    </div>
  );
}

interface OfferBarProps {
  readonly change: JobSummary;
  /** Called with true when the user undoes or finishes the change, and with false when that has ended. */
  readonly onBegun: (begun: boolean) => void;
  readonly onClose: () => void;
}

function OfferBar({ change, onBegun, onClose }: OfferBarProps): JSX.Element {
  const { batch, revision } = change;
  const { state, error, busy, run } = useBatchRunner();
  /** Whether the user undoes the change, or finishes it. */
  const [undoing, setUndoing] = useState(change.state === 'undo-interrupted');
  const isOver = !busy && state?.end === true;
  const isBack = isOver && undoing;
  const isWhole = change.state === 'done' || (isOver && !undoing);
  const carryOut = async (back: boolean): Promise<void> => {
    setUndoing(back);
    onBegun(true);
    if (batch.what === 'delete') rememberDeletionForUndo(change.id);
    if ((await run({ batch, revision, back }))?.end === true) onBegun(false);
  };
  const textOf = (): string => {
    const { done, lost } = state ?? { done: 0, lost: 0 };
    if (busy) return formatBatchProgress(state, undoing ? t.remove.undoing(done) : t.batch.soFar(done));
    if (isBack) return t.remove.back(done) + (lost > 0 ? ` ${t.remove.notBack(lost)}` : '');
    if (isOver) return t.batch.finished[batch.what](done) + (lost > 0 ? ` ${t.remove.left(lost)}` : '');
    if (undoing) return t.batch.notBack;
    return change.state === 'done'
      ? t.batch.finished[batch.what](change.done)
      : t.batch.interrupted[batch.what](change.done);
  };
  return (
    <div class="undo bar" role="status">
      {error === '' ? textOf() : errorText(error, change, undoing, state?.done ?? 0)}
      <BatchKeyNames batch={batch} />
      {!isBack && (
        <button type="button" disabled={busy} onClick={() => void carryOut(true)}>
          {t.remove.undo}
        </button>
      )}
      {!isWhole && !undoing && (
        <button type="button" disabled={busy} onClick={() => void carryOut(false)}>
          {t.batch.finish}
        </button>
      )}
      <button type="button" class="plain" aria-label={t.close} disabled={busy} onClick={onClose}>
        ✕
      </button>
    </div>
  );
}

function errorText(error: string, { batch }: JobSummary, undoing: boolean, done: number): string {
  if (!error.includes('compacted')) return `${error} ${undoing ? t.remove.undoing(done) : t.batch.soFar(done)}`;
  if (batch.what === 'delete' && undoing) return t.remove.compacted;
  return undoing ? t.batch.notUndone : t.batch.notFinished;
}

/** The keys or folders of a change. */
function BatchKeyNames({ batch }: Pick<JobSummary, 'batch'>): JSX.Element {
  const names = batch.what === 'delete' ? batch.ranges.slice(0, 1).map(({ start }) => start) : [batch.from, batch.to];
  const more = batch.what === 'delete' ? batch.ranges.length - 1 : 0;
  return (
    <>
      <span class="mono">{names.map((name, i) => [i > 0 && ' → ', <EscapedBytes key={i} value={name} />])}</span>
      {more > 0 && t.batch.more(formatThousands(more))}
    </>
  );
}
