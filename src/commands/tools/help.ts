import { findSubcommand } from '../cli/find-command.ts';
import { isEtcdToolName } from '../cli/invocation.ts';
import { writeStderr, writeStdout } from '../process/output.ts';
import { type CommandPath, defineCommand } from '../cli/spec.ts';
import { ExitCode } from '../process/exit.ts';

export const helpCommandSpec = defineCommand({
  name: 'help',
  args: '[command...]',
  group: 'Utility commands',
  summary: 'Show help for a command',
  about: ['Shows the help of a command, or with `exit-codes` what the exit codes mean.'],
  examples: [
    { command: 'help lease grant', about: 'the help of `lease grant`' },
    { command: 'help exit-codes', about: 'what the exit codes mean' },
  ],
  async run(inv) {
    const { formatExitCodesHelp, formatCommandHelp } = await import('../cli/help.ts');
    const own = inv.programName !== 'etcdctl' && !inv.programName.endsWith('etcdutl');
    if (own && inv.args[0] === 'exit-codes') {
      writeStdout(formatExitCodesHelp());
      return;
    }
    let path: CommandPath = { spec: inv.program.root, parents: [] };
    for (const word of inv.args) {
      const next = findSubcommand(path.spec, word);
      if (next === undefined) {
        // Ignore further words after a command without subcommands, as cobra does.
        if ((path.spec.commands ?? []).length === 0) break;
        writeStderr(`Unknown help topic [${inv.args.map((a) => `\`${a}\``).join(' ')}]\n`);
        writeStderr(formatCommandHelp(inv.program, { spec: inv.program.root, parents: [] }, 'usage'));
        return own ? ExitCode.Error : ExitCode.Success;
      }
      path = { spec: next, parents: [...path.parents, path.spec] };
    }
    writeStdout(formatCommandHelp(inv.program, path, 'help'));
  },
});

export const optionsCommand = defineCommand({
  name: 'options',
  args: '',
  group: 'Utility commands',
  summary: 'List the global flags',
  about: [
    'Lists the flags that every command accepts. Each has an environment variable: `ETCDCTL_` followed by its name in upper case.',
  ],
  examples: [
    { command: 'options', about: 'the list' },
    { command: 'options | grep tls', about: 'those about TLS' },
  ],
  async run(inv) {
    const { formatFlagsHelp } = await import('../cli/help.ts');
    const { program } = inv;
    writeStdout(`The following options can be passed to any command:\n\n${formatFlagsHelp(program, program.globals)}`);
    if (isEtcdToolName(program.name)) return;
    const { outputFlags } = await import('../cli/flags/output-flags.ts');
    writeStdout(`\nOutput flags of the commands that print values:\n\n${formatFlagsHelp(program, outputFlags)}`);
  },
});
