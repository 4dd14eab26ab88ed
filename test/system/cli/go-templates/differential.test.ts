// Compares our template engine with Go's on random templates. The generator includes invalid templates, but avoids the
// differences that docs/guides/output.md lists.
// @module-tag long
import { execFileSync, spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { argumentToBytes } from '../../../../src/base/text/quote.ts';
import { parseJsonTree } from '../../../../src/decode/json-text.ts';
import { compileGoTemplate } from '../../../../src/template/go-template.ts';

const seed = Number(process.env['TSETCD_SEED'] ?? 1);
const count = process.env['TSETCD_FULL'] === '1' ? 200_000 : 5000;
const data = {
  Text: 'a-b/ü😀',
  Count: 8080,
  List: ['x', '', 'y z'],
  Empty: [],
  Map: { b: 'B', '😀': 'E', ﬁ: 'F', a: 'A' },
};

/**
 * A grammar for random templates: `<name>` expands to one of the strings in `grammar[name]`. The first string of each
 * list is used to end the recursion.
 */
const grammar: Record<string, string[]> = {
  nodes: ['<node>', '<node><node>', '<text><node><text>'],
  text: ['t', ' ', '\n', ' \t\r\n', '\u00a0', '\f ', 'é', '}}'],
  open: ['{{', '{{ ', '{{- '],
  close: ['}}', ' }}', ' -}}'],
  node: [
    '<text>',
    '<open><scalar><close>',
    '<open><printf><close>',
    '{{- /* }} */ -}}',
    '{{$s = <string>}}',
    '{{$s := <string>}}{{$s}}',
    '<open>if <any><close><nodes><open>else if <any><close><nodes>{{else}}<nodes><open>end<close>',
    '{{with $s := <string>}}{{.}}<nodes>{{else with <int>}}{{.}}{{end}}',
    '<open>range <list><close>{{.}}<nodes>{{else}}<nodes><open>end<close>',
    '{{range $i, $s := <list>}}{{$i}}={{$s}}<nodes>{{else}}{{len $s}}{{end}}',
    '{{range $s = $.List}}<nodes>{{end}}',
    '{{<mistake>}}',
  ],
  any: ['<scalar>', '<list>'],
  scalar: ['<string>', '<int>', '<bool>', '<float>', '(and <scalar> <scalar>)', '(<scalar> | or <scalar>)'],
  word: ['""', '"a"', '"-"', '"/"', '"ﬁ"', '"😀"', '"q\\"\\n\\u00a0"', '`r\r\\n`', '$.Text', '$.Map.a'],
  string: [
    '<word>',
    '$s',
    '(<printf>)',
    '(print <scalar> <scalar>)',
    '(<scalar> | println <scalar>)',
    '(base <string>)',
    '(index $.List <int>)',
    '(join (split <string> <word>) <word>)',
    '(replace <string> <word> <word> <int>)',
    '("/v8AeA==" | base64decode)',
  ],
  int: ['0', '1', '2', '-1', '-255', '0644', '$.Count', '9007199254740993', '(len <string>)', '(<list> | len)'],
  float: ['0.5', '2.5', '-1.5', '0.125', '-0.001', '1.005', '99.995'],
  bool: [
    'true',
    'false',
    '(not <any>)',
    '(<compare> <int> <int>)',
    '(<string> | <compare> <string>)',
    '(eq <int> 1 2)',
  ],
  compare: ['eq', 'ne', 'lt', 'le', 'gt', 'ge'],
  list: ['$.List', '$.Empty', '$.Map', '(split <word> <word>)'],
  printf: ['v" <scalar>', 'd%%" <int>', 'x" <scalar>', 's" <string>', 'q" <string>', 'f" <float>', 't" <bool>'].map(
    (rest) => `printf "%<flag><flag><width><precision>${rest}`,
  ),
  flag: ['', '', '-', '+', '0'],
  width: ['', '1', '7'],
  precision: ['', '', '.', '.0', '.2', '.5'],
  function: ['not', 'len', 'and', 'base', '<compare>'],
  mistake: [
    '$.None',
    '<function>',
    '<function> <word> <word> <word>',
    'not <compare> <int> <int>',
    '<compare> <string> <int>',
    '<compare> <bool> <bool>',
    '<word> | replace "-" "_"',
    'printf "%d" <bool>',
    'printf "%s" <word> <word>',
    'printf "% d%#x%" 1 2',
    'print <int>.',
    'base64decode "a!"',
    '$a, $b := 1',
  ],
};

it.skipIf(spawnSync('go', ['version']).status !== 0)(
  `random templates give Go's result or an error with a line (seed ${seed})`,
  { timeout: 300_000 },
  () => {
    let state = seed;
    const below = (n: number): number =>
      Math.floor(((state = (Math.imul(state, 1664525) + 1013904223) >>> 0) / 2 ** 32) * n);
    const expand = (text: string, depth: number): string =>
      text.replace(/<(\w+)>/g, (_, name: string) =>
        expand(grammar[name]![depth > 7 ? 0 : below(grammar[name]!.length)]!, depth + 1),
      );
    const templates = Array.from({ length: count }, () => expand('{{$s := "s"}}<nodes>{{$s}}', 0));
    const input = JSON.stringify({ data, templates });
    const output = execFileSync('go', ['run', join(import.meta.dirname, 'main.go')], { input, maxBuffer: Infinity });
    const expected = JSON.parse(String(output)) as (string | null)[];
    const root = parseJsonTree(JSON.stringify(data));
    let rendered = 0;
    const differences = templates.flatMap((template, i) => {
      const go = expected[i] === null ? null : atob(expected[i]!);
      try {
        const ours = Buffer.from(argumentToBytes(compileGoTemplate(template, { strict: true }).whole(root))).toString(
          'latin1',
        );
        rendered++;
        return ours === go ? [] : { template, go, ours };
      } catch (error) {
        return /of line \d+$/.test(String(error)) ? [] : { template, go, ours: String(error) };
      }
    });
    expect(differences.sort((a, b) => a.template.length - b.template.length).slice(0, 5)).toEqual([]);
    expect(rendered).toBeGreaterThan(count * 0.6);
  },
);
