/** Shows a key: its value, its history, and its actions. */
import type { JSX } from 'preact';
import { useContext, useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { ConsoleResponse, JsonBytes, JsonKeyValue, DisplayedKeyRevision } from '../../protocol.ts';
import { KeyActionContext } from '../batch/key-actions.tsx';
import { jsonBytesMapKey, toDisplayString, jsonBytesEqual, formatByteSize, formatSecondsAsDuration } from '../bytes.ts';
import type { ChangeFeedClient } from '../feed.ts';
import { EditorContext } from './editor-host.tsx';
import { HistoryView } from './history-view.tsx';
import { KeyMenu } from './key-menu.tsx';
import { callConsoleApi } from '../api-client.ts';
import { detectLineEndings } from './editable-text.ts';
import { formatRevisionTime } from '../revision-times.ts';
import {
  CopyButton,
  EscapedBytes,
  Notice,
  Pending,
  useClockSeconds,
  usePolling,
  useShortcuts,
} from '../components.tsx';
import { t } from '../texts.ts';
import { ValueView } from './value-view.tsx';

/** Interval for refreshing a lease's TTL, ms, since the lease may be renewed. */
const leaseMs = 5_000;

type Tab = keyof typeof t.key.tabs;
const tabs: readonly Tab[] = ['value', 'history'];

interface LatestKeyChange {
  readonly revision: number;
  readonly deleted: boolean;
  /** The store revision at which this was the key's latest change, if the feed has checked. */
  readonly lastAt?: number | undefined;
}

/** Whether the key has changed since the page loaded it. */
function isShownKeyStale(
  { revision, deleted, lastAt = 0 }: LatestKeyChange,
  shown: ConsoleResponse<'key'>,
  pair: JsonKeyValue | undefined,
): boolean {
  if (deleted && pair === undefined) return false;
  // In a cluster that was restored from a backup, the key's latest change may have a lower revision than the one shown.
  return lastAt > shown.revision ? revision !== pair?.modRevision : revision > (pair?.modRevision ?? shown.revision);
}

export interface KeyViewProps {
  /** The etcd key to show. To show another one, remount the component with a different Preact `key`. */
  readonly name: JsonBytes;
  /** Why the user may not change the key; undefined if they may. */
  readonly readOnlyReason: string | undefined;
  readonly feed: ChangeFeedClient;
  /** Called with the value that is shown; undefined when none is shown any more. */
  readonly onShown: (seen: DisplayedKeyRevision | undefined) => void;
}

export function KeyView({ name, readOnlyReason, feed, onShown }: KeyViewProps): JSX.Element {
  const readOnly = readOnlyReason !== undefined;
  const { found, error, isReading, reload, newest } = useKey(name);
  const { start } = useContext(KeyActionContext);
  const change = useLatestKeyChange(name, feed);
  const [tab, setTab] = useState<Tab>('value');
  const openEditor = useContext(EditorContext);
  const [isEditing, setEditing] = useState(false);
  const pair = found?.pair !== undefined && jsonBytesEqual(found.pair.key, name) ? found.pair : undefined;
  const editable = pair !== undefined && whyNotEditable(pair) === undefined;
  const edit = async (): Promise<void> => {
    const now = (await newest())?.pair;
    if (now === undefined || whyNotEditable(now) !== undefined) return;
    setEditing(true);
    openEditor({
      pair: now,
      onClose(saved) {
        setEditing(false);
        if (saved !== undefined) reload();
      },
    });
  };
  useEffect(() => {
    onShown(pair === undefined ? undefined : { key: name, revision: pair.modRevision });
    return () => onShown(undefined);
  }, [pair?.modRevision]);
  useShortcuts((event) => {
    if (event.key !== 'e' || readOnly || !editable || event.ctrlKey || event.metaKey) return;
    event.preventDefault();
    void edit();
  });
  if (error !== undefined || found === undefined) return <Pending error={error} onAgain={reload} />;

  const { kind, ttl } = found;
  return (
    <section class="key" aria-label={toDisplayString(name)}>
      <header>
        <h1 class="mono">
          <EscapedBytes value={name} />
        </h1>
        <CopyButton label={t.copy} text={() => (typeof name === 'string' ? name : toDisplayString(name))} />
      </header>
      {pair === undefined ? (
        <Notice action={tab === 'value' ? { label: t.key.past, run: () => setTab('history') } : undefined}>
          {t.key.missing}
        </Notice>
      ) : (
        <KeyMetadataList pair={pair} ttl={ttl} />
      )}
      {change !== undefined && !isReading && !isEditing && isShownKeyStale(change, found, pair) && (
        <Notice action={{ label: t.key.show, run: reload }}>
          {change.deleted ? t.key.deleted(change.revision) : t.key.changed(change.revision)}
        </Notice>
      )}
      <div class="bar">
        <Tabs open={tab} onOpen={setTab} />
        <span class="space" />
        {readOnly && <span class="quiet">{readOnlyReason}</span>}
        {!readOnly && pair !== undefined && (
          <>
            <button type="button" disabled={!editable} title={whyNotEditable(pair)} onClick={() => void edit()}>
              {t.key.edit}
            </button>
            <button
              type="button"
              class="danger"
              onClick={() => start({ what: 'delete', ranges: [{ start: name, single: true }], one: true })}
            >
              {t.key.delete}
            </button>
          </>
        )}
        <KeyMenu name={name} pair={pair} readOnly={readOnly} onWritten={reload} />
      </div>
      {tab === 'value' && pair !== undefined && (
        <ValueView key={`${jsonBytesMapKey(name)}@${pair.modRevision}`} pair={pair} kind={kind} />
      )}
      {tab === 'history' && <HistoryView name={name} now={pair} readOnly={readOnly} onRestored={reload} />}
    </section>
  );
}

interface LoadedKey {
  readonly found: ConsoleResponse<'key'> | undefined;
  /** Shown instead of the key, until it is loaded again. */
  readonly error: Error | undefined;
  /**
   * The key is being reloaded, possibly after the user's own write. Until then it is unknown whether the page is stale.
   */
  readonly isReading: boolean;
  readonly reload: () => void;
  /**
   * Resolves to the result of the latest read, waiting if it is still in progress; undefined if it fails. The editor
   * waits for this, so that it neither starts with an outdated value nor has its text replaced later.
   */
  readonly newest: () => Promise<ConsoleResponse<'key'> | undefined>;
}

function useKey(name: JsonBytes): LoadedKey {
  /** The last response, and the reload round in which it was requested. */
  const [read, setRead] = useState<{ readonly found: ConsoleResponse<'key'>; readonly round: number }>();
  const [error, setError] = useState<Error>();
  const [round, setRound] = useState(0);
  const reading = useRef<Promise<ConsoleResponse<'key'>>>(undefined);
  // A layout effect, since a normal effect could run after the next click.
  useLayoutEffect(() => {
    const stop = new AbortController();
    setError(undefined);
    reading.current = callConsoleApi('key', { key: name }, stop.signal);
    reading.current.then(
      (answer) => setRead({ found: answer, round }),
      (problem: Error) => {
        if (!stop.signal.aborted) setError(problem);
      },
    );
    return () => stop.abort();
  }, [jsonBytesMapKey(name), round]);
  const newest = async (): Promise<ConsoleResponse<'key'> | undefined> => reading.current?.catch(() => undefined);
  return { found: read?.found, error, isReading: read?.round !== round, reload: () => setRound((n) => n + 1), newest };
}

/**
 * Returns the newest change of a key. The key is made the feed's focus, so that its changes are sent even when others
 * are skipped under heavy load.
 */
function useLatestKeyChange(name: JsonBytes, feed: ChangeFeedClient): LatestKeyChange | undefined {
  const [change, setChange] = useState<LatestKeyChange>();
  useEffect(() => {
    feed.look({ range: { start: name, single: true }, text: '' });
    const stop = feed.listen(({ focused, opened, revision: now }) => {
      const own = (focused?.changes ?? []).filter(({ key }) => jsonBytesEqual(key, name));
      const last = own.sort((a, b) => a.revision - b.revision).at(-1);
      if (last === undefined) return;
      setChange({
        revision: last.revision,
        deleted: last.type === 'delete',
        lastAt: opened === true ? now : undefined,
      });
    });
    return () => {
      stop();
      feed.look(undefined);
    };
  }, [feed]);
  return change;
}

/** Returns why an editor could not preserve the value; undefined if it can. */
function whyNotEditable({ value }: JsonKeyValue): string | undefined {
  if (typeof value !== 'string' || value.includes('\0')) return t.key.binary;
  return detectLineEndings(value) === 'mixed' ? t.key.lineEnds : undefined;
}

/** The tab list. The arrow keys switch tabs, as users of screen readers expect. */
function Tabs({ open, onOpen }: { open: Tab; onOpen: (tab: Tab) => void }): JSX.Element {
  const onKeyDown = (event: KeyboardEvent): void => {
    if (event.key !== 'ArrowLeft' && event.key !== 'ArrowRight') return;
    const { target } = event;
    const next = target instanceof Element ? (target.nextElementSibling ?? target.previousElementSibling) : null;
    if (next instanceof HTMLElement) next.focus();
    onOpen(tabs.find((one) => one !== open) ?? open);
  };
  return (
    <div role="tablist" onKeyDown={onKeyDown}>
      {tabs.map((one) => (
        <button
          key={one}
          type="button"
          role="tab"
          aria-selected={open === one}
          tabIndex={open === one ? 0 : -1}
          onClick={() => onOpen(one)}
        >
          {t.key.tabs[one]}
        </button>
      ))}
    </div>
  );
}

function KeyMetadataList({ pair, ttl }: { pair: JsonKeyValue; ttl: number | undefined }): JSX.Element {
  const { key, modRevision } = pair;
  const { value } = usePolling(
    (signal) => callConsoleApi('details', { rows: [{ key, modRevision, lease: '' }] }, signal),
    0,
    modRevision,
  );
  const written = value?.written[modRevision];
  const time = formatRevisionTime(modRevision, written?.time);
  return (
    <p class="facts">
      <span>{formatByteSize(pair.size)}</span>
      <span>{t.key.version(pair.version)}</span>
      <span>{t.key.modified(pair.modRevision)}</span>
      <span>{t.key.created(pair.createRevision)}</span>
      {time !== '' && <span>{t.key.written(time, written?.user ?? '')}</span>}
      {pair.lease !== '' && <LeaseTime key={pair.lease} lease={pair.lease} ttl={ttl} />}
    </p>
  );
}

/** Counts down a lease's TTL, and refreshes it periodically, since the lease may be renewed. */
function LeaseTime({ lease, ttl }: { lease: string; ttl: number | undefined }): JSX.Element {
  const now = useClockSeconds();
  const { value, error } = usePolling(async (signal) => {
    const { ttl: rest } = await callConsoleApi('left', { lease }, signal);
    return { ttl: rest, at: performance.now() / 1000 };
  }, leaseMs);
  const left = value?.ttl ?? ttl;
  const since = value === undefined ? 0 : Math.max(0, now - value.at);
  return (
    <span class="lease">
      {t.key.lease} <code>{lease}</code>
      {left !== undefined && <> {leaseText(left, since, error !== undefined)}</>}
    </span>
  );
}

/**
 * Formats a lease's remaining time. Only the cluster can report that it has expired, not the local countdown: the lease
 * may have been renewed, and it does not expire while there is no leader.
 */
function leaseText(left: number, since: number, isUnreachable: boolean): string {
  if (left < 0) return t.key.expired;
  return isUnreachable ? t.key.unknownTime : t.key.expires(formatSecondsAsDuration(left - since));
}
