/** Shows changes as they happen, the newest first. */
import type { JSX } from 'preact';
import { useEffect, useMemo, useState } from 'preact/hooks';
import type { JsonBytes } from '../../protocol.ts';
import { formatByteSize } from '../bytes.ts';
import {
  type RecentChangeLog,
  type ChangeFilter,
  filterToFeedFocus,
  type ChangeGroup,
  type ReceivedChange,
} from '../change-log.ts';
import type { ChangeFeedClient } from '../feed.ts';
import { ValuePreview } from '../value/highlight.tsx';
import { KeyLink } from '../components.tsx';
import { useLatest } from '../listeners.ts';
import { Field } from '../controls.tsx';
import { t } from '../texts.ts';

/** Interval for redrawing the list while changes arrive, ms. */
const drawMs = 1_000;

type OnChoose = (key: JsonBytes) => void;

export function LiveChangesView({
  feed,
  log,
  onChoose,
}: {
  feed: ChangeFeedClient;
  log: RecentChangeLog;
  onChoose: OnChoose;
}): JSX.Element {
  const [filter, setFilter] = useState(log.filter);
  const [paused, setPaused] = useState(false);
  const { groups, rate, draw } = useRecent(log, paused);
  useEffect(() => feed.look(filterToFeedFocus(filter)), [feed, filter]);
  useEffect(() => () => feed.look(undefined), [feed]);
  const choose = (next: ChangeFilter): void => {
    log.filter = next;
    setFilter(next);
    draw();
  };
  return (
    <div class="live">
      <div class="bar">
        <Field
          label={t.live.prefix}
          class="mono"
          value={filter.prefix}
          onInput={(prefix) => choose({ ...filter, prefix })}
        />
        <Field label={t.live.filter} class="mono" value={filter.part} onInput={(part) => choose({ ...filter, part })} />
        <button type="button" aria-pressed={paused} onClick={() => setPaused(!paused)}>
          {paused ? t.live.resume : t.live.pause}
        </button>
        <span class="quiet">{t.live.rate(rate)}</span>
      </div>
      <div class="panel">
        <div class="titles" aria-hidden="true">
          {[t.history.time, t.history.revision, t.history.change, t.table.columns.key, t.table.columns.value].map(
            (title) => (
              <span key={title}>{title}</span>
            ),
          )}
        </div>
        {groups.length === 0 && <p class="quiet centre">{t.live.empty}</p>}
        <ol aria-label={t.live.label}>
          {groups.map((group) => (
            <GroupLines key={group.id} group={group} onChoose={onChoose} />
          ))}
        </ol>
      </div>
    </div>
  );
}

interface Recent {
  readonly groups: readonly ChangeGroup[];
  /** Changes per second, including those that are not shown. */
  readonly rate: number;
}

/**
 * Returns the collected changes, updated periodically. While paused, the list is frozen; afterwards it shows the
 * changes that arrived meanwhile.
 */
function useRecent(log: RecentChangeLog, paused: boolean): Recent & { readonly draw: () => void } {
  const [recent, setRecent] = useState<Recent>({ groups: log.groups, rate: 0 });
  const isPaused = useLatest(paused);
  useEffect(() => {
    let { count } = log;
    let drawn = performance.now();
    const timer = setInterval(() => {
      const now = performance.now();
      const rate = Math.round((1000 * (log.count - count)) / (now - drawn));
      ({ count } = log);
      drawn = now;
      setRecent((before) => {
        const groups = isPaused.current ? before.groups : log.groups;
        return before.groups === groups && before.rate === rate ? before : { groups, rate };
      });
    }, drawMs);
    return () => clearInterval(timer);
  }, [log]);
  return { ...recent, draw: () => setRecent((before) => ({ ...before, groups: log.groups })) };
}

/** Renders a group's lines only once, since the list may already have thousands of lines when new ones arrive. */
function GroupLines({ group, onChoose }: { group: ChangeGroup; onChoose: OnChoose }): JSX.Element {
  return useMemo(
    () => (
      <>
        {group.missed > 0 && <li class="missed quiet">{t.live.missed(group.missed)}</li>}
        {group.changes.map((heard) => (
          <ChangeLine key={heard.id} heard={heard} onChoose={onChoose} />
        ))}
      </>
    ),
    [group],
  );
}

function ChangeLine({ heard: { at, change }, onChoose }: { heard: ReceivedChange; onChoose: OnChoose }): JSX.Element {
  return (
    <li class={change.type}>
      <time class="quiet mono">{at.toTimeString().slice(0, 8)}</time>
      <span class="revision">{change.revision}</span>
      <span class="type">{change.type === 'put' ? t.history.put : t.history.delete}</span>
      <KeyLink name={change.key} onChoose={onChoose} />
      {change.type === 'put' && (
        <span class="preview mono">
          <ValuePreview name={change.key} value={change.preview} />{' '}
          <span class="quiet">({formatByteSize(change.size)})</span>
        </span>
      )}
    </li>
  );
}
