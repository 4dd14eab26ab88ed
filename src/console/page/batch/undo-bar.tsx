/**
 * After a deletion, restore or import, shows how many keys changed and offers an undo. Also shows batches started by
 * other pages, and offers to finish or undo interrupted ones.
 */
import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { KeyBatchJobSummary, JsonBytes, KeyBatchOperation, RunningBatch } from '../../protocol.ts';
import {
  type BatchReport,
  formatBatchProgress,
  useBatchRunner,
  useInterruptedBatches,
  useUntrackedBatches,
} from './batch.ts';
import type { ChangeFeedClient } from '../feed.ts';
import { callConsoleApi } from '../api-client.ts';
import { describeJob } from './job-outcome.tsx';
import { KeyNameList } from './key-name-list.tsx';
import { EscapedBytes } from '../components.tsx';
import { formatThousands, t } from '../texts.ts';

/** Maximum number of this page's changes that have a bar at once. Earlier ones remain in the recent changes view. */
const offeredMax = 3;

interface UndoOffer {
  readonly change: KeyBatchJobSummary;
  /** Whether a dialog of this page started the change; otherwise the server reported it. */
  readonly isOwn: boolean;
  /** The state of the undo bar. `begun` means that the user is undoing or finishing the change. */
  readonly state: 'offered' | 'begun' | 'over';
  /** Set if the bar starts the undo immediately. It then replaces any other bar for the same change. */
  readonly undoAt?: number;
}

export interface UndoBars {
  readonly bars: JSX.Element;
  /** Adds the bar of a change. */
  readonly add: (change: KeyBatchJobSummary) => void;
  /** Undoes a change in a bar, which stays when the user opens another view. */
  readonly start: (change: KeyBatchJobSummary) => void;
  /** Changes whenever a bar starts or finishes a run. */
  readonly version: number;
  /** The last run that a bar has completed. */
  readonly finished: BatchReport | undefined;
  /** An undo has started and has not restored all keys yet. */
  readonly begun: boolean;
}

/**
 * Shows a bar for each of the latest deletions and for each interrupted change. An older bar stays while its undo is
 * running, since removing it would stop the undo halfway. The result of an undo stays until the `view` changes.
 * @param losses  how often the user has lost a permission. Bars name keys, so they are then removed.
 */
export function useUndoBars(feed: ChangeFeedClient, view: string, losses: number): UndoBars {
  const unfollowed = useUntrackedBatches(feed);
  const [offers, setOffers] = useState<readonly UndoOffer[]>([]);
  const [version, setVersion] = useState(0);
  const [finished, setFinished] = useState<BatchReport>();
  useEffect(() => setOffers((before) => before.filter(({ state }) => state !== 'over')), [view]);
  useEffect(() => setOffers((before) => before.filter(({ state }) => state === 'begun')), [losses]);
  useInterruptedBatches(feed, losses, (changes) =>
    setOffers((before) => {
      const kept = before.filter(
        ({ change, isOwn, state }) => isOwn || state !== 'offered' || changes.some(({ id }) => id === change.id),
      );
      const fresh = changes.filter(({ id }) => !kept.some(({ change }) => change.id === id));
      // The server knows how far a batch got after its page stopped listening.
      const updated = kept.map((one) => ({
        ...one,
        change: changes.find(({ id }) => id === one.change.id) ?? one.change,
      }));
      return [...updated, ...fresh.map((change) => ({ change, isOwn: false, state: 'offered' as const }))];
    }),
  );
  const add = (change: KeyBatchJobSummary): void =>
    setOffers((before) => {
      const own = before.filter(({ isOwn, state }) => isOwn && state === 'offered').slice(1 - offeredMax);
      return [
        ...before.filter(
          (one) => one.state === 'begun' || own.includes(one) || (!one.isOwn && one.state === 'offered'),
        ),
        { change, isOwn: true, state: 'offered' },
      ];
    });
  const start = (change: KeyBatchJobSummary): void =>
    setOffers((before) => [
      ...before.filter((one) => one.change.id !== change.id && one.state !== 'over'),
      { change, isOwn: true, state: 'begun', undoAt: performance.now() },
    ]);
  const note = (id: string, report: BatchReport | undefined): void => {
    const isComplete = report?.run.isComplete === true;
    // An undo that has skipped keys stays on offer, since it may succeed once later changes are undone.
    const state = !isComplete ? 'begun' : report.run.isUndo && report.outcome.canUndo ? 'offered' : 'over';
    setOffers((before) => before.map((one) => (one.change.id === id ? { ...one, isOwn: true, state } : one)));
    if (isComplete) setFinished(report);
    setVersion((n) => n + 1);
  };
  const close = ({ id, batch, revision }: KeyBatchJobSummary): void => {
    setOffers((before) => before.filter(({ change }) => change.id !== id));
    // Errors are harmless: at worst, another page offers to undo the change again.
    callConsoleApi('forget', { batch, revision }).catch(() => undefined);
    setVersion((n) => n + 1);
  };
  return {
    add,
    start,
    version,
    finished,
    begun: offers.some(({ state }) => state === 'begun'),
    bars: (
      <div class="undos">
        {unfollowed.map((running) => (
          <RunningBar key={running.id} running={running} />
        ))}
        {offers.filter(({ isOwn }) => isOwn).length >= offeredMax && (
          <div class="undo" role="status">
            <a href="#changes">{t.changes.earlier}</a>
          </div>
        )}
        {offers.map(({ change, undoAt }) => (
          <OfferBar
            key={`${change.id} ${undoAt}`}
            undoesAtOnce={undoAt !== undefined}
            change={change}
            onRun={(report) => note(change.id, report)}
            onClose={() => close(change)}
          />
        ))}
      </div>
    ),
  };
}

/** Shows a batch started by another page, which may have been closed since. */
function RunningBar({ running }: { running: RunningBatch }): JSX.Element {
  const { id, what, key, ranges, done } = running;
  const [stopping, setStopping] = useState(false);
  const stop = async (): Promise<void> => {
    setStopping(true);
    // Once the batch is stopped, the server offers to finish or undo it.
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
  readonly undoesAtOnce: boolean;
  readonly change: KeyBatchJobSummary;
  /** Called when the user starts to undo or finish the change, and with a report when that run ends. */
  readonly onRun: (report?: BatchReport) => void;
  readonly onClose: () => void;
}

function OfferBar({ change, undoesAtOnce, onRun, onClose }: OfferBarProps): JSX.Element {
  const { batch, revision } = change;
  const { progress, busy, report, run } = useBatchRunner(change);
  /** Whether the user is undoing the change rather than finishing it. */
  const [undoing, setUndoing] = useState(undoesAtOnce);
  const carryOut = async (back: boolean): Promise<void> => {
    setUndoing(back);
    onRun();
    onRun(await run({ batch, revision, back }));
  };
  useEffect(() => void (undoesAtOnce && carryOut(true)), []);
  const { text, skipped, canUndo, canFinish } = report?.outcome ?? describeJob(batch.what, change);
  const counted = (undoing ? t.remove.undoing : t.batch.soFar)(progress?.done ?? 0);
  return (
    <div class="undo bar" role="status">
      {busy ? formatBatchProgress(progress, counted) : skipped === undefined ? text : `${text} ${skipped.text}`}
      <BatchKeyNames batch={batch} />
      {!busy && skipped !== undefined && <KeyNameList keys={skipped.keys} total={skipped.total} />}
      {canUndo && (
        <button type="button" disabled={busy} onClick={() => void carryOut(true)}>
          {t.remove.undo}
        </button>
      )}
      {canFinish && !(busy && undoing) && (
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

function listKeyNames(batch: KeyBatchOperation): readonly JsonBytes[] {
  if (batch.what === 'delete') return batch.ranges.slice(0, 1).map(({ start }) => start);
  if (batch.what === 'import') return batch.prefix === '' ? [batch.name] : [batch.name, batch.prefix];
  if (batch.what === 'rollback') return [batch.prefix === '' ? t.tree.root : batch.prefix];
  return batch.what === 'put' ? [batch.key] : [batch.from, batch.to];
}

/** The keys or prefixes of a change. */
export function BatchKeyNames({ batch }: Pick<KeyBatchJobSummary, 'batch'>): JSX.Element {
  const names = listKeyNames(batch);
  const more = batch.what === 'delete' ? batch.ranges.length - 1 : 0;
  return (
    <>
      <span class="mono">{names.map((name, i) => [i > 0 && ' → ', <EscapedBytes key={i} value={name} />])}</span>
      {more > 0 && t.batch.more(formatThousands(more))}
    </>
  );
}
