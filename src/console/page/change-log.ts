/**
 * Keeps the newest changes that the feed has sent. It also collects them while other views are
 * open, so that the list is complete when the user returns.
 */
import { parsePrefix } from '../../base/text/prefix.ts';
import type { AccessRange, FeedKeyChange, FeedMessage, FeedFocus } from '../protocol.ts';
import { decodeJsonBytes, jsonBytesMapKey, jsonPrefixRange, toDisplayString } from './bytes.ts';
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

/** Selects the changes to show. */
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
 * Returns the changes that match a filter, the newest first. A deletion has no value, so it matches if a write of its
 * key did.
 * @param shownKeys  the keys of the earlier changes that matched; the new ones are added
 * @returns `unsure` counts the other changes whose value may match beyond its preview
 */
function selectChanges(
  changes: readonly ReceivedChange[],
  filter: ChangeFilter,
  shownKeys: Set<string>,
): { readonly changes: ReceivedChange[]; readonly unsure: number } {
  const [prefix, part] = [readPrefix(filter), filter.part];
  let unsure = 0;
  const matching = changes.toReversed().filter(({ change: { type, key, preview, size }, found }) => {
    const name = toDisplayString(key);
    if (!name.startsWith(prefix)) return false;
    const isMatch = [found, name, toDisplayString(preview)].some((text) => text.includes(part));
    if (isMatch) shownKeys.add(jsonBytesMapKey(key));
    else if (decodeJsonBytes(preview).length < size) unsure++;
    return isMatch || (type === 'delete' && shownKeys.has(jsonBytesMapKey(key)));
  });
  return { changes: matching.reverse(), unsure };
}

const listChanges = (groups: readonly ChangeGroup[]): ReceivedChange[] => groups.flatMap(({ changes }) => changes);
const changeId = ({ revision, key }: FeedKeyChange): string => `${revision}/${jsonBytesMapKey(key)}`;

export class RecentChangeLog {
  /** The changes that match the filter, from newest to oldest. */
  groups: readonly ChangeGroup[] = [];
  /** Also has the changes that do not match the filter. */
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
    // The earlier filter may have kept changes that others have since pushed out of the collection.
    const oldest = listChanges(this.#collected).at(-1)?.id ?? Infinity;
    const older = { changes: listChanges(this.groups).filter(({ id }) => id < oldest), missed: 0 };
    const shownKeys = new Set<string>();
    this.groups = [older, ...this.#collected.toReversed()]
      .map((group) => {
        const { changes, unsure } = selectChanges(group.changes, filter, shownKeys);
        return { id: this.#nextId++, changes, missed: group.missed + unsure };
      })
      .filter(({ changes, missed }) => changes.length + missed > 0)
      .reverse();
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
    // Count the revisions missed while the feed was disconnected, since a reopened feed does not resend them.
    const unheard = this.#revision > 0 ? Math.max(0, (line.from ?? 0) - this.#revision) : 0;
    this.#revision = Math.max(this.#revision, line.revision);
    const at = new Date();
    const focused = new Map((isFocused ? line.focused.changes : []).map((change) => [changeId(change), change]));
    const received = [...line.changes.filter((change) => !focused.has(changeId(change))), ...focused.values()]
      .sort((a, b) => a.revision - b.revision)
      .map((change) => ({
        id: this.#nextId++,
        at,
        change,
        found: focused.has(changeId(change)) ? this.#filter.part : '',
      }))
      .reverse();
    const missed = Math.max(0, line.changes.length + line.skipped - received.length) + unheard;
    this.#collected = this.#prepend(this.#collected, received, missed);
    if (wanted === undefined) {
      this.groups = this.#collected;
      return;
    }
    const hasDeletions = received.some(({ change }) => change.type === 'delete');
    const shownKeys = new Set(
      hasDeletions ? listChanges(this.groups).map(({ change }) => jsonBytesMapKey(change.key)) : [],
    );
    const { changes, unsure } = selectChanges(received, this.#filter, shownKeys);
    this.groups = this.#prepend(this.groups, changes, isFocused ? line.focused.skipped + unheard : missed + unsure);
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
