// Compares the results of random templates over realistic values in 0.2.0, 0.3.0 and this checkout. It builds both
// releases, so it runs only with TSETCD_FULL=1.
// @module-tag long
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { buildRelease } from '../../../../scripts/lib/release.mjs';
import { repoRoot } from '../../../support/member.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';

const seed = Number(process.env['TSETCD_SEED'] ?? 1);
const stored = [
  '8080',
  '8080\n',
  '8080\r\n',
  ' 7',
  '',
  '\n',
  '1.5',
  '-0.25\n',
  '1e3',
  '30s',
  'true',
  'true\n',
  'db.local',
  'a,b\n',
  'eA==\n',
  'é',
];
const data = new Map<string, unknown>([...stored, 7, 1.5, true].map((value, i) => [`k${i}`, value]));
const grammar: Record<string, string[]> = {
  action: [
    '{{<any>}}',
    '{{printf "<format>" <any>}}',
    '{{<any> | printf "<format>"}}',
    '{{if <test>}}y{{else}}n{{end}}',
    '{{range split <any> ","}}[{{.}}]{{end}}',
    '{{with <any>}}{{.}}{{end}}',
    '{{print <any> <any>}}',
  ],
  format: ['%<flag><verb>', 'x=%<flag><verb>;', '%<verb>%%', '%<verb>%'],
  flag: ['', '', '5', '-5', '05', '+'],
  verb: ['d', 'd', 's', 'v', 'q', 't', 'f', '.1f', 'x'],
  test: ['<compare> <any> <any>', 'exists <any>', 'not <any>', 'and <any> <any>'],
  compare: ['eq', 'ne', 'lt', 'ge'],
  any: [
    '<value>',
    '<value>',
    '<value>',
    '<literal>',
    '(index . "none")',
    '(len <value>)',
    '(base64decode <value>)',
    '(or <value> <literal>)',
    '(json <value>)',
    '(replace <value> "\\n" "")',
    '(base <value>)',
  ],
  value: [...data.keys()].map((key) => `.${key}`),
  literal: ['0', '80', '08', '1.5', '"a"', '""', 'true'],
};
/**
 * Errors that are accepted because 0.2.0 gave a wrong result instead, such as NaN, text in place of a number, or the
 * same branch for every input.
 */
const wrongResults = [
  /cannot format ("(?![\s\d-]|")|true|false).* with %\S*[df]/,
  /cannot format ".*" with %\S*f/,
  /cannot format (?!"(true|false))\S.* with %\S*t/s,
  /cannot format (1.5|true|false) with %\S*x/,
  /cannot format .* with %\+q/,
  /not valid base64/,
  /compares only numbers and strings/,
  /exists takes an object and a field/,
];

async function loadRenderer(src: string) {
  const { compileGoTemplate } = await import(join(src, 'template/go-template.ts'));
  return (template: string, strict: boolean): { text?: string; error?: string } => {
    try {
      return { text: compileGoTemplate(template, { strict }).whole(data) };
    } catch (error) {
      return { error: String(error) };
    }
  };
}

const loadRelease = (commit: string) => loadRenderer(join(buildRelease(commit), 'src'));

it.runIf(process.env['TSETCD_FULL'] === '1')(
  `a template renders as in 0.3.0, or else as in 0.2.0 (seed ${seed})`,
  { timeout: 600_000 },
  async () => {
    const [older, last, current] = [
      await loadRelease('15ac1c8d'),
      await loadRelease('881dc391'),
      await loadRenderer(join(repoRoot, 'src')),
    ];
    const random = new SeededRandom(seed);
    const expand = (text: string): string =>
      text.replace(/<(\w+)>/g, (_, name: string) => expand(grammar[name]![random.u32() % grammar[name]!.length]!));
    const differences = [];
    let restored = 0;
    for (let i = 0; i < 50_000; i++) {
      const [template, strict] = [expand('<action>'), i % 2 === 0];
      // Version 0.3.0 rejects the number `08` and a trailing `%` in a format string. Give it equivalent syntax, so that
      // the rest of the template can still be compared.
      const equivalent = template.replace(/\b08\b/g, '8').replace(/(?<!%)%"/, '%%"');
      const [ours, released] = [current(template, strict), last(equivalent, strict)];
      const expected = released.text ?? older(template, strict).text;
      if (released.text === undefined && expected !== undefined && ours.text === expected) restored++;
      const staysWrong = released.error !== undefined && wrongResults.some((pattern) => pattern.test(ours.error ?? ''));
      if (expected !== undefined && ours.text !== expected && !staysWrong)
        differences.push({ template, strict, expected, ...ours });
    }
    expect(
      differences
        .sort((a, b) => a.template.length - b.template.length)

        .slice(0, 10),
    ).toEqual([]);
    expect(restored).toBeGreaterThan(500);
  },
);
