// Lets other programs judge our output: PyYAML (YAML 1.1), the libraries of Helm and kubectl, and a YAML 1.2 parser.
// The generators avoid the differences that docs/guides/output.md lists.
// @module-tag long
import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { expect, it, vi } from 'vitest';
import { parse, stringify } from 'yaml';
import { parseJsonTree } from '../../../src/decode/json-text.ts';
import { jsonToYamlChunks } from '../../../src/decode/json-yaml.ts';
import { encodeMsgpack } from '../../../src/decode/msgpack.ts';
import { compileJsonPath } from '../../../src/template/jsonpath.ts';
import { CliFixture } from '../../support/command-line.ts';
import { referenceBin, referenceProgram, repoRoot } from '../../support/member.ts';
import { random } from '../../support/random.ts';

const seed = Number(process.env['TSETCD_SEED'] ?? 1);
const scale = process.env['TSETCD_FULL'] === '1' ? 20 : 1;
vi.setConfig({ testTimeout: 120_000 * scale });
const consumers = referenceProgram('consumers');
const python = join(referenceBin, '../pyyaml/bin/python');
const lacksParsers = consumers === undefined || !existsSync(python);

function ask([program, ...args], requests) {
  const input = requests.map((request) => `${JSON.stringify(request)}\n`).join('');
  const output = execFileSync(program, args, { input, encoding: 'utf8', maxBuffer: 2 ** 28 });
  return output
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line));
}

function readYaml12(text) {
  try {
    return { result: parse(text, { logLevel: 'error', uniqueKeys: false }) };
  } catch (error) {
    return { error: error.message };
  }
}

/** For each text, the answers of all parsers. */
function readWithAll(texts) {
  const requests = texts.map((yaml) => ({ yaml }));
  const go = ask([consumers], requests);
  const pyyaml = ask([python, join(repoRoot, 'test/tools/consumers/read-yaml.py')], requests);
  return texts.map((text, i) => ({ go: go[i], pyyaml: pyyaml[i], yaml12: readYaml12(text) }));
}

function createDice() {
  const next = random(seed);
  const pick = (list) => list[Math.floor(next() * list.length)];
  const several = (max, make) => Array.from({ length: 1 + Math.floor(next() * max) }, make);
  return { pick, several };
}

function makeAwkwardStrings(count) {
  const { pick, several } = createDice();
  const words =
    'no Off y N yEs null ~ = << 12:30 08:30 0644 1_000 0b1 0X1f 0o7 1e3 e5 .5 .5e1 .5_0e1 .8e+_1 .inf .NaN 1.2.3 10.0.0.1:2379';
  const times = ['2027-01-04', '2027-1-4', '2027-01-04T10:00:00Z', '2027-01-04 10:00:00.5 +1'];
  const alphabets = [
    [...'0011789__..::-+eExXob'],
    [...'aa  \n\n\n\t#"'],
    [...'aaa :-?#"\'\\,[]{}&*!|>%@`=<\n\t', '---', '...', '\\n'],
    [...'aa \n"\r\0\x07\b\x1b\x1f\x7f\x85\x9f\xa0\u2028\u2029\u3000\ufeff\ufffe\uffffé😀'],
  ];
  const texts = new Set([...words.split(' '), ...times, 'a\tb', 'k'.repeat(1024), 'k'.repeat(1025)]);
  while (texts.size < count) {
    const alphabet = pick(alphabets);
    texts.add(several(6, () => pick(alphabet)).join(''));
  }
  return [...texts];
}

it.skipIf(lacksParsers)(`all parsers read the stored strings from every YAML output (seed ${seed})`, async () => {
  const cli = await CliFixture.open();
  // The last string ends the document with a block that keeps its blank line.
  const texts = [...makeAwkwardStrings(300 * scale), 'the last \n\n'];
  const content = Object.fromEntries(texts.map((text) => [text, text]));
  const json = JSON.stringify(content);
  const keys = Object.fromEntries(texts.map((text) => [`k/${text}`, text]));
  await cli.put({ ...keys, json });
  await cli.member.client.put('packed', encodeMsgpack(parseJsonTree(json)));
  const fromPairs = (pairs) => Object.fromEntries(pairs.map(({ key, value = '' }) => [key.slice(2), value]));
  // A nested export writes these as numbers, on purpose.
  const numbersAsText = (map) =>
    Object.fromEntries(
      Object.entries(map).map(([name, value]) => [name, String(Number(name)) === name ? name : value]),
    );
  const run = (line) => cli.ok(line.split(' '));
  const routes = [
    ['export', await run('export k/ --format=yaml'), (read) => fromPairs(read.keys)],
    ['nested export', await run('export k/ --nested'), numbersAsText],
    ['-w yaml', await run('get k/ --prefix -w yaml --utf8'), (read) => fromPairs(read.kvs)],
    ['-w yaml --decode', await run('get json -w yaml --decode=json'), (read) => read.kvs[0].value],
    ['--decode', await run('get packed --decode=msgpack --print-value-only'), (read) => read],
    ['console', [...jsonToYamlChunks(json, 100)].join(''), (read) => read],
  ];
  const answers = readWithAll(routes.map(([, text]) => text));
  for (const [i, [route, , select]] of routes.entries())
    for (const [parser, { result, error }] of Object.entries(answers[i])) {
      expect(error, `${route}, read by ${parser}`).toBeUndefined();
      expect(select(result), `${route}, read by ${parser}`).toEqual(content);
    }

  await cli.run(['del', 'k/', '--prefix']);
  expect(await cli.run(['import'], { stdin: routes[0][1] })).toMatchObject({ code: 0 });
  const { kvs } = await cli.member.client.get('k/', { prefix: true });
  expect(Object.fromEntries(kvs.map(({ key, value }) => [`${Buffer.from(key)}`, `${Buffer.from(value)}`]))).toEqual(
    keys,
  );
});

it.skipIf(lacksParsers)(`a string keeps the yaml package's form if all parsers read that (seed ${seed})`, () => {
  // Earlier releases wrote YAML with this package, except for these strings.
  const texts = makeAwkwardStrings(1000 * scale).filter((text) => !/[\x85\xa0\u2028\u2029\ufeff]|^\s+$/.test(text));
  const contents = texts.flatMap((text) => [{ list: [text, { a: text }], z: {} }, { [text]: 1 }]);
  const options = { lineWidth: 0, doubleQuotedMinMultiLineLength: Infinity };
  const before = contents.map((content) => stringify(content, options));
  const now = contents.map((content) => [...jsonToYamlChunks(JSON.stringify(content), Infinity)].join(''));
  const isRight = (answers, i) => Object.values(answers).every(({ result }) => isDeepStrictEqual(result, contents[i]));
  const wasRight = readWithAll(before).map(isRight);
  expect(readWithAll(now).flatMap((answers, i) => (isRight(answers, i) ? [] : [now[i]]))).toEqual([]);
  expect(now.flatMap((text, i) => (wasRight[i] && text !== before[i] ? [[before[i], text]] : []))).toEqual([]);
});

it.skipIf(consumers === undefined)(`JSONPath selects what client-go selects (seed ${seed})`, () => {
  const { pick, several } = createDice();
  const scalar = () => pick(['x', 'y', 'x', 'y', '', 1, true, null]);
  const list = (depth) => [tree(depth), ...several(2, () => tree(depth))];
  const map = (depth) => ({ a: tree(depth), b: tree(depth), n: pick(['x', 'y']) });
  const tree = (depth) => (depth === 0 ? scalar() : pick([list, list, map])(depth - 1));
  const listSteps = ['[0]', '[1]', '[-1]', '[*]', '[0:1]', '[1:]', '[::2]', '[-2:]'];
  const filters = ['[?(@.n=="x")]', '[?(@.n!="x")]', '[?(@.n<"y")]', '[?(@.n)]', '[?(@.none)]', '[?(@[0].n=="y")]'];
  const literals = ['\\n', '\\x00', '\\t\\\\', '\\101', '\\xc3\\xa9', '\\u00e9', '\\U0001f600', '\\a\\b\\f\\v'];
  /** Follows the document, so that most paths select something. */
  const makePath = (node) => {
    if (typeof node !== 'object' || node === null || pick([1, 2, 3, 4, 5, 6]) === 1) return '';
    if (Array.isArray(node)) return pick(pick([listSteps, listSteps, filters])) + makePath(node[0]);
    return pick(['.a', '.a', "['a']", '.b', '.none']) + makePath(node.a);
  };
  const requests = Array.from({ length: 3000 * scale }, () => {
    const root = { a: tree(3) };
    const path = `{.a${makePath(root.a)}}{"${pick(literals)}"}`;
    return { path, json: JSON.stringify(root) };
  });
  const compared = ask([consumers], requests).flatMap(({ result, error }, i) => {
    const { path, json } = requests[i];
    return error === undefined
      ? [{ path, json, go: result, ours: compileJsonPath(path).whole(parseJsonTree(json)) }]
      : [];
  });
  expect(compared.length).toBeGreaterThan(requests.length / 2);
  expect(compared.filter(({ go, ours }) => go !== ours).slice(0, 5)).toEqual([]);
});
