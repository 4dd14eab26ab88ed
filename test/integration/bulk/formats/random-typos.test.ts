// Tests that one typo in a valid file never silently drops or empties an entry. TSETCD_SEED selects other files and
// typos.
import { expect, it } from 'vitest';
import { stringify } from 'yaml';
import { OperationError } from '../../../../src/base/operation-error.ts';
import { random } from '../../../support/random.ts';
import { readPairs, type Pairs } from './read-pairs.ts';

const seed = Number(process.env['TSETCD_SEED'] ?? 1);
const rounds = 150;

const base64 = (pairs: Pairs): Pairs => pairs.map(([key, value]) => [key, btoa(value)]);
const records = (pairs: Pairs): object[] => pairs.map(([key, value]) => ({ key, value }));
const lines = (pairs: Pairs, separator: string, end: string): string =>
  pairs.map((pair) => `${pair.join(separator)}${end}\n`).join('');
const header = { export: 1, prefix: 'app', revision: 9 };
const metadata = { name: 'shop', labels: { tier: 'web' } };
const configMap = (pairs: Pairs): object => ({
  apiVersion: 'v1',
  kind: 'ConfigMap',
  metadata,
  data: Object.fromEntries(pairs.slice(1)),
  binaryData: Object.fromEntries(base64(pairs.slice(0, 1))),
});

const documents: Record<string, (pairs: Pairs) => object> = {
  map: Object.fromEntries,
  records,
  keys: (pairs) => ({ keys: records(pairs) }),
  export: (pairs) => ({ ...header, keys: records(pairs), end: true }),
  consul: (pairs) => base64(pairs).map(([key, value]) => ({ key, flags: 0, value })),
  consulApi: (pairs) => base64(pairs).map(([Key, Value]) => ({ Key, Flags: 0, Value })),
  etcdctl: (pairs) => ({
    header: { revision: 9 },
    kvs: base64(pairs).map(([key, value]) => ({ key: btoa(key), version: 1, value })),
  }),
  configMap,
  secret: (pairs) => ({
    apiVersion: 'v1',
    kind: 'Secret',
    metadata,
    data: Object.fromEntries(base64(pairs.slice(1))),
    stringData: Object.fromEntries(pairs.slice(0, 1)),
  }),
  list: (pairs) => ({ apiVersion: 'v1', kind: 'List', metadata: { resourceVersion: '1' }, items: [configMap(pairs)] }),
};
const files: Record<string, (pairs: Pairs) => string> = {
  'export.jsonl': (pairs) =>
    [header, ...records(pairs), { end: true }].map((line) => `${JSON.stringify(line)}\n`).join(''),
  'documents.yaml': (pairs) =>
    records(pairs)
      .map((record) => stringify(record))
      .join('---\n'),
  'app.env': (pairs) => lines(pairs, '="', '"'),
  'app.properties': (pairs) => lines(pairs, ' = ', ''),
  'titled.csv': (pairs) => `key,value,note\n${lines(pairs, ',"', '",x')}`,
  'untitled.csv': (pairs) => lines(pairs, ',"', '"'),
};
for (const [name, build] of Object.entries(documents)) {
  files[`${name}.json`] = (pairs) => JSON.stringify(build(pairs), undefined, 2);
  files[`${name}.yaml`] = (pairs) => stringify(build(pairs));
}

type Pick = <T>(items: readonly T[]) => T;

function replaceOne(text: string, pattern: RegExp, pick: Pick, change: (found: string) => string): string {
  const match = pick([...text.matchAll(pattern)]);
  return match === undefined
    ? text
    : text.slice(0, match.index) + change(match[0]) + text.slice(match.index + match[0].length);
}

const shift =
  (pick: Pick) =>
  (text: string): string =>
    pick([true, false]) ? text.replace(/^/gm, pick([' ', '  ', '    '])) : text.replace(/^ {1,2}/gm, '');
const fieldNames =
  /\b(keys?|value|flags|kvs|header|items|kind|apiVersion|(meta|binary|string)?data|export|prefix|revision|end)\b/gi;
const slips: readonly ((text: string, pick: Pick) => string)[] = [
  // Change the indentation of one line, or of a line and its nested block.
  (text, pick) => replaceOne(text, /^.+/gm, pick, shift(pick)),
  (text, pick) => replaceOne(text, new RegExp(`^( {${pick([0, 2, 4])}})\\S.*(\\n\\1 .*)*`, 'gm'), pick, shift(pick)),
  (text, pick) =>
    replaceOne(text, fieldNames, pick, (name) =>
      pick([name.slice(0, -1), `${name}s`, name.toUpperCase(), name.replace(/(.)(.)$/, '$2$1')]),
    ),
  (text, pick) => replaceOne(text, /"/g, pick, () => ''),
];

it.each(Object.entries(files))('rejects %s with one random typo, or reads all its entries', async (name, write) => {
  const next = random(seed);
  const pick: Pick = (items) => items[Math.floor(next() * items.length)]!;
  for (let round = 0; round < rounds; round++) {
    const pairs: Pairs = Array.from({ length: pick([2, 3, 4]) }, (_, i) => [
      `app.k${i}`,
      pick(['80', 'two words', 'a: b', '#fff', 'a,b', 'x=y', 'abcd']),
    ]);
    const valid = write(pairs);
    expect((await readPairs(name, valid)).toSorted()).toEqual(pairs);
    const slipped = pick(slips)(valid, pick);
    const found = await readPairs(name, slipped).catch((error: unknown) => {
      expect(error).toBeInstanceOf(OperationError);
      expect((error as Error).message).toMatch(/^[\w.]+:(\d+:| the end marker)/);
    });
    if (found === undefined) continue;
    const lost = pairs.filter(([key]) => (new Map(found).get(key) ?? '') === '');
    expect(lost, `seed ${seed}, round ${round}:\n${slipped}`).toEqual([]);
  }
});
