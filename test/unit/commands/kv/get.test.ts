// Tests the revision filters of `get`: equal bounds select one revision, and a minimum above the maximum is rejected.
import { expect, it } from 'vitest';
import { ParsedFlags } from '../../../../src/commands/cli/flags/flags.ts';
import { getCommand, parseGetRequest } from '../../../../src/commands/kv/get.ts';

const request = (...argv: string[]): ReturnType<typeof parseGetRequest> => {
  const flags = new ParsedFlags(getCommand.flags ?? []);
  flags.parse(argv);
  return parseGetRequest(flags, flags.args);
};

it.each([
  ['mod', 'minModRevision', 'maxModRevision', 'getMinModRev(=6) > getMaxModRev(=5)'],
  ['create', 'minCreateRevision', 'maxCreateRevision', 'getMinCreateRev(=6) > getMaxCreateRev(=5)'],
] as const)('get passes on min and max %s revisions, and rejects a min above the max', (name, min, max, refusal) => {
  expect(request('k', `--min-${name}-rev=5`, `--max-${name}-rev=5`)).toMatchObject({ [min]: 5, [max]: 5 });
  expect(request('k', `--min-${name}-rev=5`)).toMatchObject({ [min]: 5, [max]: 0 });
  expect(() => request('k', `--min-${name}-rev=6`, `--max-${name}-rev=5`)).toThrow(refusal);
});
