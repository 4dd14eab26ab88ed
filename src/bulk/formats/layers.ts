/**
 * Lays one set of key-value pairs over another: maps merge, and anything else is replaced whole. A pair that does not
 * come from a nested document overrides only its own key.
 *
 *     lower                  upper           result
 *     db: {host: a, n: 1}    db: {host: b}   db/host = b, db/n = 1
 *     hosts: [a, b]          hosts: [c]      hosts/0 = c
 *     db: {host: a}          db: {}          db/host = a
 *     db: {host: a}          db: null        db = the empty value
 */
import { bytesToLatin1 } from '../../base/bytes.ts';
import type { FileKeyValue } from './records.ts';

type Entry = Pick<FileKeyValue, 'key' | 'nesting'>;

/** A null has `replacedMap` or `emptied` a value, or a value has `missed` a key that has another spelling. */
export type LayerDoubt = 'replacedMap' | 'emptied' | 'missed';

export interface LayerOptions<T> {
  /** To Spring, `a.b` and `a/b` are one name, and `null` leaves a map as it is. */
  readonly isSpring?: boolean;
  /** Called where the result may surprise. */
  readonly onDoubt?: (doubt: LayerDoubt, upper: T, lower: T) => void;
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
/** To Spring, `maxPoolSize` and `max-pool-size` are one name. The names of loggers are literal. */
const relaxName = (name: string): string => (/logging[./]level[./]/.test(name) ? withoutDots(name) : foldName(name));
const foldName = (name: string): string => withoutDots(name).replace(/[-_]/g, '').toLowerCase();

/** Lays each layer over the earlier ones. It is compared only with their pairs of the same, a higher or a lower name. */
export function layAll<T extends Entry>(layers: readonly (readonly T[])[], options: LayerOptions<T> = {}): T[] {
  if (layers.length <= 2) return layOver(layers[0] ?? [], layers[1] ?? [], options);
  const positions = new Map<T, number>();
  const [named, below] = [new Map<string, Set<T>>(), new Map<string, Set<T>>()];
  const listNames = (entry: T): string[] =>
    [...new Set([findSettingName(entry), bytesToLatin1(entry.key)])].map(foldName);
  const open = (index: Map<string, Set<T>>, name: string): Set<T> => {
    if (!index.has(name)) index.set(name, new Set());
    return index.get(name) as Set<T>;
  };
  const listSets = (entry: T): Set<T>[] =>
    listNames(entry).flatMap((name) => [open(named, name), ...listAncestors(name).map((above) => open(below, above))]);
  let count = 0;
  for (const upper of layers) {
    const sets = upper
      .flatMap(listNames)
      .flatMap((name) => [below.get(name), ...[name, ...listAncestors(name)].map((one) => named.get(one))]);
    const related = [...new Set([...new Set(sets)].flatMap((set) => [...(set ?? [])]))];
    related.sort((a, b) => (positions.get(a) ?? 0) - (positions.get(b) ?? 0));
    const result = new Set(layOver(related, upper, options));
    for (const entry of related) {
      if (result.delete(entry)) continue;
      positions.delete(entry);
      for (const set of listSets(entry)) set.delete(entry);
    }
    for (const entry of result) {
      positions.set(entry, count++);
      for (const set of listSets(entry)) set.add(entry);
    }
  }
  return [...positions.keys()];
}

function layOver<T extends Entry>(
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
  const lowerNames = new Set(lower.map(findSettingName));
  const newNames = new Map(
    [...settings].filter(([name]) => !lowerNames.has(name)).map(([name, entry]) => [relaxName(name), entry]),
  );
  const maps = new Set(
    [...settings].flatMap(([name, { nesting }]) => (nesting === undefined ? [] : listAncestors(name))),
  );
  const stays = (entry: T): boolean => {
    const name = findSettingName(entry);
    const same = settings.get(name);
    if (same?.nesting?.empty === 'null' && same.nesting.listSuffixBytes === undefined)
      onDoubt?.('emptied', same, entry);
    if (keys.has(bytesToLatin1(entry.key)) || settings.has(name) || maps.has(name)) return false;
    const above = listAncestors(name)
      .map((ancestor) => settings.get(ancestor))
      .find((other) => other?.nesting !== undefined);
    if (above?.nesting?.empty === 'null') onDoubt?.('replacedMap', above, entry);
    const respelt = spellings.get(withoutDots(name));
    if (respelt !== undefined && isSpring) return false;
    const missed = respelt ?? newNames.get(relaxName(name));
    if (missed !== undefined) onDoubt?.('missed', missed, entry);
    return above === undefined;
  };
  return lower.filter(stays).concat(added);
}
