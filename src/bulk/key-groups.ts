/**
 * Groups keys for a reader, as applications lay them out. Patroni writes `/service/shop/leader`, and JuiceFS writes
 * `/jfs\xfdA…` with binary numbers, in which the byte of a slash separates nothing. They group as `/service/` and
 * `/jfs\xfd…`. Names are texts as `bytesToArgument` returns them.
 */

/** This many siblings no longer fit on a screen. */
export const manySiblings = 20;

/** Ends the name of a group of siblings. */
export const foldMark = '…';

const binaryPattern = /[\p{Cc}\p{Cs}]/u;

/** What related siblings begin with, the most telling first: up to a binary byte, a separator or a number. */
const stemPatterns = [
  /^.*?[\p{Cc}\p{Cs}]/su,
  /^[^\p{L}\p{M}\p{N}]*[\p{L}\p{M}\p{N}]+[^\p{L}\p{M}\p{N}]/u,
  /^\/?\p{L}+(?=\p{N})/u,
];
const firstCharPattern = /^\/?./su;

/** A longer beginning is no stem. This also bounds the time that a pattern takes. */
const stemCharsMax = 256;

const matchStem = (pattern: RegExp, name: string): string | undefined => pattern.exec(name.slice(0, stemCharsMax))?.[0];

/** Splits a name after each slash, except a leading one and those that follow a binary byte. */
export function splitLevels(name: string): string[] {
  const binaryAt = name.search(binaryPattern);
  const levels: string[] = [];
  let start = 0;
  for (let at = name.indexOf('/', 1); at >= 0 && (binaryAt < 0 || at < binaryAt); at = name.indexOf('/', start)) {
    levels.push(name.slice(start, at + 1));
    start = at + 1;
  }
  return start < name.length || start === 0 ? [...levels, name.slice(start)] : levels;
}

/** Whether a level from `splitLevels` may have levels below it. */
export const isBranch = (level: string): boolean => level.endsWith('/') && !binaryPattern.test(level);

/** The beginning that a key shares with its related siblings, such as `user:` or `job`; undefined if it has none. */
export function findStem(level: string): string | undefined {
  for (const pattern of stemPatterns) {
    const stem = matchStem(pattern, level);
    if (stem !== undefined) return stem;
  }
  return undefined;
}

export interface SiblingGroup<T> {
  /** The name of the only item, or the common prefix of several, followed by `foldMark`. */
  readonly name: string;
  readonly items: readonly T[];
}

/** Folds many siblings that begin alike into one group. Branches stay apart, and the order is kept. */
export function foldSiblings<T>(siblings: Iterable<readonly [level: string, item: T]>): SiblingGroup<T>[] {
  let groups: SiblingGroup<T>[] = Array.from(siblings, ([name, item]) => ({ name, items: [item] }));
  for (const pattern of [...stemPatterns, firstCharPattern])
    if (groups.length >= manySiblings) groups = foldByStem(groups, pattern);
  return groups.map(({ name, items }) => ({ name: items.length > 1 ? name + foldMark : name, items }));
}

function foldByStem<T>(groups: readonly SiblingGroup<T>[], pattern: RegExp): SiblingGroup<T>[] {
  const byStem = new Map<string | undefined, SiblingGroup<T>[]>();
  const relatives = groups.map((group) => {
    const stem = isBranch(group.name) ? undefined : matchStem(pattern, group.name);
    const related = byStem.get(stem) ?? [];
    if (stem !== undefined) byStem.set(stem, related);
    related.push(group);
    return related;
  });
  return groups.flatMap((group, i) => {
    const related = relatives[i] ?? [];
    if (related.length < manySiblings) return group;
    if (related[0] !== group) return [];
    const name = related.map((one) => one.name).reduce(findCommonPrefix);
    return { name, items: related.flatMap(({ items }) => items) };
  });
}

function findCommonPrefix(a: string, b: string): string {
  let length = 0;
  while (length < a.length && a[length] === b[length]) length++;
  return a.slice(0, length).replace(/[\ud800-\udbff]$/, '');
}
