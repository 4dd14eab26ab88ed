// Completes keys in real shells.
import { spawnSync } from 'node:child_process';
import { beforeAll, describe, expect, it } from 'vitest';
import { converse, startTerminalFixture } from './fixture.ts';

let fixture: Awaited<ReturnType<typeof startTerminalFixture>>;
beforeAll(async () => void (fixture = await startTerminalFixture()));

const shells = [
  { name: 'bash', start: 'bash --norc -i', setup: 'source <(tsetcd completion bash)' },
  { name: 'zsh', start: 'zsh -f', setup: 'autoload compinit; compinit -u -D; source <(tsetcd completion zsh)' },
  {
    name: 'fish',
    start: 'fish --no-config',
    setup: 'set fish_autosuggestion_enabled 0; tsetcd completion fish | source',
  },
];
const key = String.raw`my dir:a=b/it's "配置" \$x!/@end*"`;

describe.each(shells)('$name', ({ name, start, setup }) => {
  const isMissing = spawnSync(name, ['--version']).status !== 0 && process.env['TSETCD_REQUIRE_REFERENCE'] !== '1';

  it.skipIf(isMissing).each(['m', '"m', "'m"])('completes %s level by level to exactly one key', async (typed) => {
    await fixture.client.put(key, 'found it');
    const terminal = fixture.open(start);
    terminal.type(`${setup}; printf 'rea%s\\n' dy\r`);
    await converse(terminal, ['ready', `tsetcd get --print-value-only ${typed}\t`], ['b/']);
    expect(terminal.text).not.toContain('配');
    terminal.type('\t');
    await converse(terminal, ['配', '\t'], ['end', '\r'], ['found it']);
  });
});
