// Tests the parser for Java .properties files.
import { execFileSync, spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { random } from '../../../support/random.ts';
import { readPairs } from './read-pairs.ts';

it.each([
  ['motd: build #12 is out', 'motd', 'build #12 is out'],
  ['db.url:jdbc:mysql://db/app?useSSL=false', 'db.url', 'jdbc:mysql://db/app?useSSL=false'],
  ["flag='N' ", 'flag', "'N' "],
  ['# comment\ra=1\r', 'a', '1'],
  ['! comment\nurl https\\://a,\\\n   \\u00e4', 'url', 'https://a,ä'],
])('reads the property %j', async (text, key, value) => {
  expect(await readPairs('app.properties', text)).toEqual([[key, value]]);
});

it.skipIf(spawnSync('javac', ['-version']).status !== 0)(
  'reads random .properties files as java.util.Properties does',
  async () => {
    const seed = Number(process.env['TSETCD_SEED'] ?? 1);
    const next = random(seed);
    const parts = [...'abcntuä😀 \t\f=:#!"\'\\\n\n\r', '\r\n', '\\\n', '\\\r\n', '\\\\', '\\u00e9', '${x}', '//'];
    const texts = Array.from(
      { length: 1500 },
      () => `k${Array.from({ length: 25 * next() }, () => parts[Math.floor(next() * parts.length)]).join('')}\nz`,
    );
    const base64 = (text: string): string => Buffer.from(text).toString('base64');
    const expected = execFileSync('java', [join(import.meta.dirname, 'ReadProperties.java')], {
      input: texts.map(base64).join('\n'),
      encoding: 'utf8',
    }).split('\n');
    for (const [i, text] of texts.entries()) {
      const found = await readPairs('app.properties', text).then(
        (pairs) =>
          [...new Map(pairs)]
            .map((pair) => pair.map(base64).join(':'))
            .sort()
            .join(' '),
        () => 'invalid',
      );
      expect(found, `seed ${seed}: ${JSON.stringify(text)}`).toBe(expected[i]);
    }
  },
);
