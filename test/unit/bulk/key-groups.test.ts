import { expect, it } from 'vitest';
import { foldSiblings, splitLevels } from '../../../src/bulk/key-groups.ts';

const series = (pattern: string, count = 30): string[] =>
  Array.from({ length: count }, (_, i) => pattern.replace('%', String(i)));
const fold = (names: string[]): string[] => foldSiblings(names.map((name) => [name, name])).map(({ name }) => name);

it.each([
  ['/a/b/c', ['/a/', 'b/', 'c']],
  ['a//', ['a/', '/']],
  ['/a/b\udcfd/c', ['/a/', 'b\udcfd/c']],
  ['/', ['/']],
  ['', ['']],
])('splitLevels splits %j', (name, levels) => expect(splitLevels(name)).toEqual(levels));

it.each([
  ['two volumes', [...series('/my-fs\udcfd%'), ...series('/my-fs2\udcfd%')], ['/my-fs\udcfd…', '/my-fs2\udcfd…']],
  ['two kinds of record', [...series('user:%'), 'uptime', ...series('upload:%')], ['user:…', 'uptime', 'upload:…']],
  ['numbered names', [...series('key0%'), ...series('kind%')], ['key0…', 'kind…']],
  ['characters that share a surrogate', [...series('a:😀%'), 'a:😁'], ['a:…']],
])('foldSiblings folds %s', (_, names, folded) => expect(fold(names)).toEqual(folded));

it.each([
  ['few keys', series('user:%', 19)],
  ['branches', series('team-%/')],
  ['unrelated keys', [...'abcdefghijklmnopqrstuvwxyz']],
])('foldSiblings keeps %s apart', (_, names) => expect(fold(names)).toEqual(names));
