/** A member, and pseudo-terminals of 80 columns in which `tsetcd` and `etcdctl` are on the path. */
import { symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from '../../../src/client/index.ts';
import { program, scratch, startSingleMember } from '../../support/member.ts';
import { atFileEnd } from '../../support/teardown.ts';
import { Terminal } from '../../support/terminal.ts';

export const ctrl = (letter: string): string => String.fromCharCode(letter.charCodeAt(0) & 0x1f);

export async function startTerminalFixture() {
  const { dir } = scratch();
  const member = await startSingleMember({ args: ['--bcrypt-cost=4'] });
  const client = connect({ endpoints: [member.endpoint] });
  atFileEnd(() => client.close());
  const bin = scratch().dir;
  for (const name of ['tsetcd', 'etcdctl']) symlinkSync(program, join(bin, name));
  const homes = Object.fromEntries(
    ['HOME', 'XDG_STATE_HOME', 'XDG_CONFIG_HOME', 'XDG_DATA_HOME'].map((name) => [name, dir]),
  );
  const base = {
    ...homes,
    PATH: `${bin}:${process.env['PATH']}`,
    LC_ALL: 'C.UTF-8',
    ETCDCTL_ENDPOINTS: member.endpoint,
  };
  const open = (line: string, env = {}): Terminal => {
    const terminal = new Terminal(['bash', '-c', line], { cwd: dir, columns: 80, env: { ...base, ...env } });
    atFileEnd(() => terminal.end());
    return terminal;
  };
  const count = async (prefix: string) => (await client.get(prefix, { prefix: true, countOnly: true })).count;
  return { dir, member, client, open, count };
}

/** Waits for each text, and then types the keys that follow it. */
export async function converse(
  terminal: Terminal,
  ...steps: (readonly [shown: string, typed?: string])[]
): Promise<void> {
  for (const [shown, typed = ''] of steps) {
    await terminal.waitForOutput(shown);
    terminal.type(typed);
  }
}
