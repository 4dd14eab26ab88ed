import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { typedFlagValues } from '../../../../src/server/config/flag-accessors.ts';

const accessors = typedFlagValues({ values: new Map([['name', 'm1']]), given: new Set() });

it.each(Object.keys(accessors))('%s rejects a misspelt flag name', (accessor) => {
  expect(() => accessors[accessor]('name')).not.toThrow();
  expect(() => accessors[accessor]('nmae')).toThrow('no server flag nmae');
});

it('the source reads only declared flags, also in branches that no test reaches', () => {
  const read = /(?:\b(?:text|number|bool|list|given)|values\.get|given\.has)\('([^']+)'\)/g;
  const names = ['server/config', 'commands/server']
    .map((dir) => join(import.meta.dirname, '../../../../src', dir))
    .flatMap((dir) => readdirSync(dir).map((file) => readFileSync(join(dir, file), 'utf8')))
    .filter((source) => /FlagAccessors|RawServerOptions|typedFlagValues|options\.values/.test(source))
    .flatMap((source) => Array.from(source.matchAll(read), ([, name]) => name));
  expect(names.length).toBeGreaterThan(100);
  // The parser handles the two help flags itself.
  for (const name of names) if (name !== 'help' && name !== 'h') expect(() => accessors.given(name)).not.toThrow();
});
