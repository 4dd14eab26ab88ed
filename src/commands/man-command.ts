import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { isTerminal } from './process/caller.ts';
import { CommandError, ExitCode } from './process/exit.ts';
import { writeStdout } from './process/output.ts';
import { defineCommand } from './cli/spec.ts';

export const manCommand = defineCommand({
  name: 'man',
  args: '[command...]',
  group: 'Utility commands',
  tsetcdOnly: true,
  summary: 'Show or install the manual pages',
  about: [
    "Shows the manual page of a command, or of the program. In a pipe, or if `man` is not installed, it prints the page's roff source.",
    'The pages are built into the program; `--to` installs them in a directory that `man` searches.',
  ],
  flags: [{ name: 'to', type: 'string', value: 'folder', usage: 'write all pages to `man1` in this directory' }],
  examples: [
    { command: 'man lease grant', about: 'the page of a command' },
    { command: 'man --to /usr/local/share/man', about: 'all pages, for `man tsetcd`' },
  ],
  async run(inv) {
    const { renderManPages } = await import('./man.ts');
    const all = renderManPages(inv.program.root);
    const folder = inv.flags.string('to');
    if (folder !== '') {
      mkdirSync(join(folder, 'man1'), { recursive: true });
      for (const [name, text] of all) writeFileSync(join(folder, 'man1', name), text);
      await inv.printResult({ pages: all.size }, `${all.size} pages written\n`);
      return;
    }
    const text = all.get(`${['tsetcd', ...inv.args].join('-')}.1`);
    if (text === undefined)
      throw new CommandError(ExitCode.BadArgs, `no manual page of "${inv.args.join(' ')}"`, { reason: 'noManualPage' });
    const { spawnSync } = process.getBuiltinModule('node:child_process');
    const shown =
      isTerminal(1) &&
      spawnSync('man', ['-l', '-'], { input: text, stdio: ['pipe', 'inherit', 'inherit'] }).status === 0;
    if (!shown) writeStdout(text);
  },
});
