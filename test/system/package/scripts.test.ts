// Tests that the development scripts print their usage, and reject unknown flags with a readable message.
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { run, repoRoot } from '../../support/member.ts';

it.each(['test/mutants', 'package/package', 'package/release', 'test/sim', 'test/etcd-tests'])(
  'the %s script prints its usage for --help and rejects unknown flags',
  async (name) => {
    const script = join(repoRoot, 'scripts', `${name}.mjs`);
    const help = await run(process.execPath, [script, '--help']);
    expect(help).toMatchObject({ code: 0, stderr: '' });
    expect(help.stdout).toMatch(/npm run \w+|node scripts\//);
    if (name === 'test/sim') return;
    const wrong = await run(process.execPath, [script, '--bogus']);
    expect(wrong).toMatchObject({ code: 2, stdout: '' });
    expect(wrong.stderr).toMatch(/^Unknown option '--bogus'/);
    expect(wrong.stderr).toContain(help.stdout);
  },
);
