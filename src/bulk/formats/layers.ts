/**
 * Lays one set of key-value pairs over another: maps merge, and anything else is replaced whole. A pair that does not
 * come from a nested document overrides only its own key.
 */
import { bytesToLatin1 } from '../../base/bytes.ts';
import type { FileKeyValue } from './records.ts';

type Entry = Pick<FileKeyValue, 'key' | 'nesting'>;

export interface LayerOptions<T> {
  /** To Spring, `a.b` and `a/b` are one name, and `null` leaves a map as it is. */
  readonly isSpring?: boolean;
  /** Called where the result may surprise: a null has `replacedMap`, or a value has `missed` a key that has another spelling. */
  readonly onDoubt?: (doubt: 'replacedMap' | 'missed', upper: T, lower: T) => void;
}

/** The name of the outermost list that a key is in, in latin1. Java properties write items as `NAME[0]`. */
export function findListName({ key, nesting }: Entry): string | undefined {
  const name = bytesToLatin1(key);
  if (nesting?.listSuffixBytes === undefined) return /^(.+?)\[\d+\]/s.exec(name)?.[1];
  // A document that is a list has no name of its own.
  const isRoot = nesting.listSuffixBytes > 0 && name.at(-nesting.listSuffixBytes) !== '/';
  const list = name.slice(0, name.length - nesting.listSuffixBytes);
  return isRoot ? list.replace(/\/$/, '') : list;
}

/** For `a/b/c`, returns `a` and `a/b`. */
export const listAncestors = (name: string): string[] =>
  Array.from(name.matchAll(/\//g), ({ index }) => name.slice(0, index));

/** The name of what is replaced as a whole: a list, or else the key. */
const findSettingName = (entry: Entry): string => findListName(entry) ?? bytesToLatin1(entry.key);
const withoutDots = (name: string): string => name.replaceAll('.', '/');

export function layOver<T extends Entry>(
  lower: readonly T[],
  upper: readonly T[],
  { isSpring = false, onDoubt }: LayerOptions<T> = {},
): T[] {
  if (lower.length === 0) return [...upper];
  const lowerMaps = new Set(lower.flatMap((entry) => listAncestors(findSettingName(entry))));
  const addsNothing = ({ key, nesting }: T): boolean =>
    (nesting?.empty === 'map' || (isSpring && nesting?.empty === 'null')) &&
    nesting.listSuffixBytes === undefined &&
    lowerMaps.has(bytesToLatin1(key));
  const added = upper.filter((entry) => !addsNothing(entry));
  const keys = new Set(added.map(({ key }) => bytesToLatin1(key)));
  const settings = new Map(added.map((entry) => [findSettingName(entry), entry]));
  const spellings = new Map([...settings].map(([name, entry]) => [withoutDots(name), entry]));
  const maps = new Set(
    [...settings].flatMap(([name, { nesting }]) => (nesting === undefined ? [] : listAncestors(name))),
  );
  const stays = (entry: T): boolean => {
    const name = findSettingName(entry);
    if (keys.has(bytesToLatin1(entry.key)) || settings.has(name) || maps.has(name)) return false;
    const above = listAncestors(name)
      .map((ancestor) => settings.get(ancestor))
      .find((other) => other?.nesting !== undefined);
    if (above?.nesting?.empty === 'null') onDoubt?.('replacedMap', above, entry);
    const respelt = spellings.get(withoutDots(name));
    if (respelt !== undefined && !isSpring) onDoubt?.('missed', respelt, entry);
    return above === undefined && (respelt === undefined || !isSpring);
  };
  return lower.filter(stays).concat(added);
}
