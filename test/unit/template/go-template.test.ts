// Tests that templates over a JSON response behave as in Go's text/template.
import { expect, it } from 'vitest';
import { compileGoTemplate } from '../../../src/template/go-template.ts';
import { parseJsonTree, type JsonTree } from '../../../src/decode/json-text.ts';
import { OperationError } from '../../../src/base/operation-error.ts';

const answer = parseJsonTree(
  '{"header":{"revision":7},"kvs":[{"key":"a","version":1,"value":{"port":80}},{"key":"b","version":2,"value":"x"}],"count":2,"id":12345678901234567890,"none":[],"no":false}',
);

it.each([
  ['revision {{.header.revision}} {{ .id }}', 'revision 7 12345678901234567890'],
  ['{{range .kvs}}{{.key}}={{.version}}\n{{end}}', 'a=1\nb=2\n'],
  ['{{range $i, $kv := .kvs}}{{if $i}}, {{end}}{{$i}}:{{$kv.key}}{{end}}', '0:a, 1:b'],
  ['{{range .none}}x{{else}}nothing{{end}}{{range .missing}}x{{end}}', 'nothing'],
  ['{{if .no}}a{{else if eq .count 2}}two{{else}}c{{end}}', 'two'],
  [
    '{{if and .no .missing}}a{{else}}b{{end}}{{or .missing .count}}{{if and .missing true}}c{{end}}{{not .no}}',
    'b2true',
  ],
  ['{{with .header}}{{.revision}} of {{$.count}}{{end}}', '7 of 2'],
  ['{{$n := 0}}{{range .kvs}}{{$n = .version}}{{end}}{{$n}}', '2'],
  ['a  {{- /* nothing */ -}}  b {{- " c " -}} \n d', 'ab c d'],
  ['{{index .kvs 1 "key"}} {{(index .kvs 0).value.port}} {{len .kvs}} {{len "ü"}}', 'b 80 2 2'],
  ['{{printf "%-4s|%4d|%04d|%q|%v|%.2f%%" "ab" 7 7 "x\\ty" .none 1.5}}', 'ab  |   7|0007|"x\\ty"|[]|1.50%'],
  [
    '{{.header | json | printf "%s!"}} {{"eA==" | base64decode}} {{print `}}` 1}}{{println "x"}}',
    '{"revision":7}! x }}1x\n',
  ],
  ['{{print "a" 1 2 "b"}} {{printf "%+d" 5}}', 'a1 2b +5'],
  ['{{.missing}} {{exists . "header" "revision"}} {{exists . "header" "x"}}', '<no value> true false'],
  ['{{if ge .id 12345678901234567890}}{{if lt 1 2}}{{if ne "a" "b"}}yes{{end}}{{end}}{{end}}', 'yes'],
  ['{{if gt (len .kvs) 1}}many{{end}}{{eq .count 5 2}}', 'manytrue'],
  ['{{range $k, $v := .header}}{{$k}}{{$v}}{{end}}', 'revision7'],
])('compileGoTemplate renders %s', (template, text) => {
  expect(compileGoTemplate(template).whole(answer)).toBe(text);
});

it.each([
  '{{',
  '{{.a',
  '{{end}}',
  '{{if .a}}',
  '{{if .a}}b{{else}}c',
  '{{if .a}}{{else}}{{else}}{{end}}',
  '{{nothing .a}}',
  '{{.a .b}}',
  '{{}}',
  '{{(.a}}',
  '{{constructor}}',
  '{{"\\z"}}',
  '{{if .a}}'.repeat(100),
])('compileGoTemplate rejects %s', (template) => {
  expect(() => compileGoTemplate(template)).toThrow(OperationError);
});

it.each(['{{index .kvs 9}}', '{{len 5}}', '{{range .count}}{{end}}', '{{$x}}', '{{printf "%z" 1}}'])(
  'the Go template %s fails at render time',
  (template) => {
    expect(() => compileGoTemplate(template).whole(answer)).toThrow(OperationError);
  },
);

it('a Go template gives the same output when keys are streamed, or disables streaming', () => {
  const { kvs, ...others } = Object.fromEntries(answer as ReadonlyMap<string, JsonTree>);
  const head: JsonTree = new Map(Object.entries(others));
  const { whole, pairs } = compileGoTemplate(
    '{{.count}}:{{range .kvs}}{{if .version}}{{.key}}\n{{end}}{{end}}{{.header.revision}}',
  );
  const texts = (kvs as readonly JsonTree[]).map((kv) => pairs?.pair(kv, head));
  expect(`${pairs?.before(head)}${texts.join('')}${pairs?.after(head)}`).toBe(whole(answer));
  for (const all of [
    '{{range .kvs}}{{$.count}}{{end}}',
    '{{len .kvs}}{{range .kvs}}{{end}}',
    '{{range .kvs}}{{else}}none{{end}}',
    '{{.}}',
  ])
    expect(compileGoTemplate(all).pairs).toBeUndefined();
});
