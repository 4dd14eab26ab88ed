// Runs in a child process, since Node 20 has JSON.rawJSON only with a flag.
import { execFileSync } from 'node:child_process';
import { buildSync } from 'esbuild';
import { expect, it } from 'vitest';

it('updateJson stores the digits that its callback set, and keeps those of other numbers', () => {
  const contents = `
    import { formatUpdatedJson } from '../../../src/client/checks/json-values.ts';
    BigInt.prototype.toJSON = function () { return JSON.rawJSON(String(this)); };
    for (const id of [JSON.rawJSON('1234567890123456790'), 1234567890123456800n])
      console.log(formatUpdatedJson('key', '[1234567890123456789,1.0]', [id, 1, 'raw:0']));`;
  const stdin = { contents, resolveDir: import.meta.dirname };
  const input = buildSync({ stdin, bundle: true, platform: 'node', write: false }).outputFiles[0]?.text;
  const flags = 'rawJSON' in JSON ? [] : ['--harmony-json-parse-with-source'];
  expect(execFileSync(process.execPath, flags, { input, encoding: 'utf8' })).toBe(
    '[1234567890123456790,1.0,"raw:0"]\n[1234567890123456800,1.0,"raw:0"]\n',
  );
});
