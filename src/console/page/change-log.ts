/**
 * Keeps the newest changes that the feed has sent. It also collects them while other views are
 * open, so that the list is complete when the user returns.
 */
import { parsePrefix } from '../../base/text/prefix.ts';
import type { AccessRange, FeedKeyChange, FeedMessage, FeedFocus } from '../protocol.ts';
import { jsonPrefixRange, toDisplayString } from './bytes.ts';
import type { ChangeFeedClient } from './feed.ts';
import { isKeyInAccessRanges } from './tree/tree-node.ts';

/** Maximum number of changes kept. */
const keptMax = 5_000;
/**
 * The list of changes is rendered in groups, so that older groups need not be rendered again. A new group is started
 * once the newest one has this many changes.
 */
const groupMin = 100;

export interface ReceivedChange {
  readonly id: number;
  /** When the page received the change. etcd itself stores no timestamps. */
  readonly at: Date;
  readonly change: FeedKeyChange;
  /** A text that the server found in the key or the value, possibly beyond the preview. */
  readonly found: string;
}

export interface ChangeGroup {
  readonly id: number;
  /** Sorted from newest to oldest. */
  readonly changes: readonly ReceivedChange[];
  /** An upper bound on the number of changes that the page did not receive while it collected this group. */
  readonly missed: number;
}

/** Selects the changes to collect. */
export interface ChangeFilter {
  /** The prefix of the key. */
  readonly prefix: string;
  /** A substring of the key or the value. */
  readonly part: string;
}

const readPrefix = ({ prefix }: ChangeFilter): string => parsePrefix(prefix || '*', { allowsOpenEnd: true });

/**
 * Converts the filter to a `FeedFocus`, so that the server can apply it. Filtering in the page could miss matches,
 * since the server sees every change but sends only some of them.
 */
export function filterToFeedFocus(filter: ChangeFilter): FeedFocus | undefined {
  const [prefix, part] = [readPrefix(filter), filter.part];
  if (prefix === '' && part === '') return undefined;
  return { range: prefix === '' ? { start: '' } : jsonPrefixRange(prefix), text: part };
}

/**
 * Whether a change matches the filter. Used in the page for changes that the server did not select with this filter.
 */
function matches({ key, preview }: FeedKeyChange, filter: ChangeFilter, found = ''): boolean {
  const [prefix, part] = [readPrefix(filter), filter.part];
  const name = toDisplayString(key);
  return name.startsWith(prefix) && [found, name, toDisplayString(preview)].some((text) => text.includes(part));
}

export class RecentChangeLog {
  /** The changes that match the filter, from newest to oldest. */
  groups: readonly ChangeGroup[] = [];
  /** Also has the changes that were collected under other filters. */
  #collected: readonly ChangeGroup[] = [];
  /** The number of key changes that the feed has reported, including those that were skipped or are not kept. */
  count = 0;
  #filter: ChangeFilter = { prefix: '', part: '' };
  #nextId = 0;
  #revision = 0;

  constructor(feed: ChangeFeedClient) {
    feed.listen((line, focus) => this.#onFeedMessage(line, focus));
  }

  get filter(): ChangeFilter {
    return this.#filter;
  }

  set filter(filter: ChangeFilter) {
    this.#filter = filter;
    if (filterToFeedFocus(filter) === undefined) {
      this.groups = this.#collected;
      return;
    }
    this.groups = this.#collected
      .map((group) => ({
        id: this.#nextId++,
        changes: group.changes.filter(({ change, found }) => matches(change, filter, found)),
        missed: 0,
      }))
      .filter(({ changes }) => changes.length > 0);
  }

  /** Forgets the changes outside these ranges. */
  retain(ranges: readonly AccessRange[]): void {
    const narrow = (groups: readonly ChangeGroup[]): readonly ChangeGroup[] =>
      groups
        .map((group) => ({
          ...group,
          changes: group.changes.filter(({ change }) => isKeyInAccessRanges(change.key, ranges)),
        }))
        .filter(({ changes, missed }) => changes.length + missed > 0);
    this.groups = narrow(this.groups);
    this.#collected = narrow(this.#collected);
  }

  #onFeedMessage(line: FeedMessage, focus: FeedFocus | undefined): void {
    this.count += line.changes.length + line.skipped;
    const wanted = filterToFeedFocus(this.#filter);
    const isFocused =
      wanted !== undefined && JSON.stringify(focus) === JSON.stringify(wanted) && line.focused !== undefined;
    const { changes, skipped } = isFocused ? line.focused : line;
    const fresh = isFocused ? changes : changes.filter((change) => matches(change, this.#filter));
    // Count the revisions missed while the feed was disconnected, since a reopened feed does not resend them.
    const unheard = this.#revision > 0 ? Math.max(0, (line.from ?? 0) - this.#revision) : 0;
    this.#revision = Math.max(this.#revision, line.revision);
    const at = new Date();
    const found = isFocused ? this.#filter.part : '';
    const received = fresh.map((change): ReceivedChange => ({ id: this.#nextId++, at, change, found })).reverse();
    this.groups = this.#prepend(this.groups, received, skipped + unheard);
    const missed = Math.max(0, line.changes.length + line.skipped - fresh.length) + unheard;
    this.#collected = wanted === undefined ? this.groups : this.#prepend(this.#collected, received, missed);
  }

  #prepend(before: readonly ChangeGroup[], fresh: readonly ReceivedChange[], missed: number): readonly ChangeGroup[] {
    if (fresh.length + missed === 0) return before;
    const [last, ...others] = before;
    const grows = last !== undefined && (last.changes.length < groupMin || fresh.length === 0);
    const group: ChangeGroup = {
      id: grows ? last.id : this.#nextId++,
      changes: grows ? [...fresh, ...last.changes] : fresh,
      missed: grows ? last.missed + missed : missed,
    };
    const groups = [group, ...(grows ? others : before)];
    let kept = 0;
    return groups.filter((one) => {
      const isKept = kept < keptMax;
      kept += one.changes.length;
      return isKept;
    });
  }
}
