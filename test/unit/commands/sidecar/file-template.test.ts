import { expect, it } from 'vitest';
import { compileFileTemplate } from '../../../../src/commands/sidecar/file-template.ts';

const kv = {
  key: Buffer.from('p/k'),
  value: Buffer.from('a,b,c'),
  createRevision: 2,
  modRevision: 3,
  version: 2,
  lease: 0n,
};
const render = (text: string, prefix = 'p/'): string =>
  compileFileTemplate(text, { prefix, decode: undefined, env: { A: 'x' } })({
    header: undefined,
    kvs: [kv],
    more: false,
    count: 1,
  });

it.each([
  ['{{range .kvs}}{{base .key}} {{.mod_revision}} {{.lease}}{{end}}', 'k 3 0'],
  ['{{getv "p/k"}} {{getv "none" "default"}}', 'a,b,c default'],
  ['{{join (split (getv "k") ",") "+"}}', 'a+b+c'],
  ['{{replace (getv "k") "," "$&" 1}} {{replace "a.b.c" "." "" -1}}', 'a$&b,c abc'],
  ['{{getenv "A"}}{{getenv "B"}}{{getenv "toString" "y"}}', 'xy'],
  ['{{and (exists . "none") .none}} {{or .count .none}}', 'false 1'],
  ['{{gt .count 0}} {{eq (getv "k") "a"}} {{ne .count nil}} {{printf "%d%%" 5}}', 'true false true 5%'],
  [
    '{{replace (getv "k") "," "-"}} {{exists (index . "none")}} {{printf "%03d %s %.1f" "7" 7 "7"}}',
    'a-b-c false 007 7 7.0',
  ],
  ['{{getv "k" | replace "http://HOST/" "HOST"}}', 'http://a,b,c/'],
  ['{{if false}}{{getv "k" | split ","}}{{getv "k" | replace "https" "http"}}{{end}}ok', 'ok'],
  ['{{getv "k" | replace "hostname" "name"}}', 'hosta,b,c'],
  ['{{$x := index . "none"}}{{exists $x}}', 'false'],
  ['{{printf "%d|%d|%d|%d|%.1f|%t|100%" "8080\\n" "" "1.5" 2.5 "" "true\\n"}}', '8080\n||1.5|2.5|0.0|true\n|100%'],
  ['{{gt (index . "none") 0}} {{exists .count}} {{09}} {{0644}}', 'false true 9 420'],
  ['{{base64decode "\\"eA==\\"\\n"}} {{"," | split "a,b" | len}}', 'x 2'],
])('a file template renders %s', (text, expected) => expect(render(text)).toBe(expected));

it.each([
  '{{if .none}}{{end}}',
  '{{getv "none"}}',
  '{{index . "none"}}',
  '{{print (index . "none")}}',
  '{{printf "%s:%s" "host"}}',
  '{{split 1 ","}}',
])('a file template fails on the missing value in %s', (text) =>
  expect(() => render(text)).toThrow(/there is no|missing/),
);

it.each(['p', 'p/'])('getv finds a key below the prefix %s, with or without a leading slash', (prefix) => {
  expect(render('{{getv "k" "default"}} {{getv "/k" "default"}}', prefix)).toBe('a,b,c a,b,c');
});

it.each(['{{gt (getv "k") 10}}', '{{getv "k" | eq true}}'])(
  'a file template fails on the comparison of mixed types in %s',
  (text) => {
    expect(() => render(text)).toThrow('cannot compare');
  },
);

it.each([
  'exists "k"',
  '"k" | exists',
  'exists (printf "%s" "k")',
  'getv "k" | replace "," "-"',
  'getv "k" | replace "," ""',
  'getv "k" | replace "--" "-"',
  'getv "k" | replace "https" "http"',
  'getv "k" | split "-"',
  'getv "k" "a" "b"',
  'getv "none"',
])('a file template names the line of the mistake in {{%s}}', (action) =>
  expect(() => render(`\n{{if true}}\n{{${action}}}\n{{end}}`)).toThrow(/line 3$/),
);

it('a file template names the value that printf cannot format, and where it comes from', () => {
  expect(() => render('{{printf "%d" (getv "k")}}')).toThrow('"a,b,c" with %d, in {{printf "%d" (getv "k")}} at');
});
