import { expect, it } from 'vitest';
import { parseYamlDocuments } from '../../../../src/base/text/yaml-documents.ts';

const nest = (depth: number): string => `${'['.repeat(depth)}1${']'.repeat(depth)}`;

it('parseYamlDocuments reads ordinary nesting', () => {
  expect(parseYamlDocuments(nest(100)).map((document) => JSON.stringify(document))).toEqual([nest(100)]);
});

it('parseYamlDocuments stops at deep nesting before it has read the whole text', () => {
  const [{ errors }] = parseYamlDocuments(nest(20_000));
  expect(errors).toMatchObject([{ code: 'RESOURCE_EXHAUSTION', message: 'it is nested too deeply' }]);
  expect(errors[0].pos[0]).toBeLessThan(2000);
});
