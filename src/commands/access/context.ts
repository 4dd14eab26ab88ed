import { resolve } from 'node:path';
import {
  type CliContext,
  type CliContextsConfig,
  contextFlags,
  updateContextsFile,
  readContexts,
  requireContext,
} from '../cli/connection/contexts.ts';
import type { CommandInvocation } from '../cli/invocation.ts';
import { defineCommand } from '../cli/spec.ts';
import { badArgsError, CommandError, ExitCode } from '../process/exit.ts';
import { writeStderr } from '../process/output.ts';
import {
  announceOverrides,
  findClusterOverride,
  namedContext,
  resolveSettings,
  selectedContextName,
  type ResolvedSettings,
} from '../cli/connection/apply-context.ts';
import type { Setting, Settings } from '../cli/connection/connection-settings.ts';
import { envVariableForFlag } from '../cli/flags/environment.ts';
import { identifyPipe } from '../../host/platform/read-renewable.ts';

/** Context names appear in prompts and are used as file names. */
const contextNamePattern = /^[\p{L}\p{N}][\p{L}\p{N}_.@-]{0,63}$/u;
const pathFlags = new Set(['cacert', 'cert', 'key', 'password-file']);

function parseContextName(inv: CommandInvocation): string {
  const name = inv.onlyArg(`context ${inv.path.spec.name} command needs one name`);
  return name;
}

/** The connection settings in flags and variables, with secrets masked. Unlike `readEnvironment`, this never fails. */
function givenSettings({ flags, program }: Pick<CommandInvocation, 'flags' | 'program'>): Settings {
  const settings = new Map<string, Setting>();
  for (const name of [...contextFlags, 'context', 'password', 'auth-jwt-token'] as const) {
    const text = flags.given(name) ? flags.typed(name) : (program.env[envVariableForFlag(name)] ?? '');
    const value =
      name === 'password' || name === 'auth-jwt-token' ? '***' : name === 'user' ? text.replace(/:.*/s, ':***') : text;
    if (text !== '') settings.set(name, { value, source: flags.source(name) ?? 'variable' });
  }
  return settings;
}

/** The settings that a command in this place uses. Those of a shell were fixed when it connected. */
function resolveShownSettings(inv: CommandInvocation, given: Settings): ResolvedSettings {
  const { env, shell } = inv.program;
  if (shell === undefined || inv.args.length > 0 || inv.flags.given('context'))
    return resolveSettings(given, inv.args.length === 0 ? namedContext(given, env) : parseContextName(inv), env);
  inv.readEnvironment();
  const settings = givenSettings({ flags: inv.flags, program: { ...inv.program, env: {} } });
  return {
    context: readContexts(env).all.get(inv.flags.context?.name ?? ''),
    settings,
    isBypassed: false,
    overrides: [],
  };
}

/** @throws CommandError if the following lines of a shell would not reach the context's cluster */
function checkShellCanUse({ program: { shell } }: CommandInvocation, context: CliContext): void {
  const flag = shell && findClusterOverride(shell.flags);
  if (flag !== undefined && shell?.flags.typed(flag) !== context.flags.get(flag))
    throw badArgsError(
      `this shell stays connected to ${shell?.flags.typed(flag)}, because --${flag} or ${envVariableForFlag(flag)} is set; start a shell without it to use context ${context.name}`,
      'shellHasEndpoints',
    );
}

function describeSetting(name: string, { value, source }: Setting, context: CliContext | undefined): string {
  const origins = { flag: 'the command line', variable: envVariableForFlag(name), context: `context ${context?.name}` };
  return `  --${name}=${value} (from ${origins[source]})\n`;
}

/** Warns if variables will keep the next commands from using the current context as it is saved. */
function warnOfVariables(inv: CommandInvocation): void {
  const { env } = inv.program;
  const given = givenSettings(inv);
  const resolved = resolveSettings(given, undefined, env);
  const named = namedContext(given, env);
  if (named === undefined || named === resolved.context?.name) announceOverrides(resolved);
  else if (!inv.flags.given('context'))
    writeStderr(
      `Warning: commands use context ${named}, because ${given.has('context') ? 'ETCDCTL_CONTEXT' : 'TSETCD_CONTEXT'} is set\n`,
    );
}

async function forget(inv: CommandInvocation, name: string): Promise<void> {
  const { deleteContextToken } = await import('../cli/connection/login.ts');
  deleteContextToken(name, inv.program.env);
}

/**
 * The flags of this command line that a context may contain.
 * @throws CommandError for a password, which must not be stored, or a certificate in a pipe
 */
function givenFlags(inv: CommandInvocation): Map<string, string> {
  const { flags } = inv;
  if (flags.given('password') || flags.string('user').includes(':'))
    throw badArgsError(
      'a context does not store a password: use --password-file or --password-command, or enter it at the prompt',
      'passwordInContext',
    );
  const kept = new Map<string, string>();
  for (const name of contextFlags)
    if (flags.given(name)) {
      const value = flags.typed(name);
      if (['cacert', 'cert', 'key'].includes(name) && /\/fd\/\d+$/.test(value) && identifyPipe(value) !== undefined)
        throw badArgsError(
          `--${name} is a pipe, which later commands cannot read: a context needs a file`,
          'pipeInContext',
        );
      kept.set(name, pathFlags.has(name) && value !== '' ? resolve(value) : value);
    }
  return kept;
}

const add = defineCommand({
  name: 'add',
  args: '<name>',
  summary: 'Save connection settings as a context',
  namespace: 'applied',
  about: [
    'Saves the global flags of this command line: endpoints, certificates, user, namespace and timeouts. An existing context of the same name is replaced. The first context becomes the current one.',
    'With --protected, bulk and administrative changes (range deletions, compactions, imports, member and user changes) name the cluster and ask for confirmation; scripts pass --yes.',
  ],
  examples: [
    { command: 'context add test --endpoints=10.0.0.1:2379', about: 'a cluster without users' },
    {
      command:
        "context add prod --endpoints=https://10.1.0.1:2379 --cacert=ca.pem --user=ops --password-command='pass etcd/ops' --protected",
      about: 'with a cached login, and confirmation before bulk changes',
    },
  ],
  flags: [{ name: 'protected', type: 'bool', usage: 'ask for confirmation before bulk and administrative changes' }],
  async run(inv) {
    const name = parseContextName(inv);
    if (!contextNamePattern.test(name))
      throw badArgsError(
        'a context name consists of up to 64 letters, digits and the characters _ . @ -',
        'invalidContextName',
      );
    const kept = givenFlags(inv);
    if (!kept.has('endpoints') && !kept.has('discovery-srv'))
      throw badArgsError('specify the cluster with --endpoints or --discovery-srv', 'missingEndpoints');
    const { env } = inv.program;
    const added = { name, protected: inv.flags.bool('protected'), flags: kept };
    const before = await updateContextsFile(env, ({ current, all }) => ({
      current: current ?? name,
      all: new Map(all).set(name, added),
    }));
    await forget(inv, name);
    const { shell } = inv.program;
    if (shell?.flags.context?.name === name) await shell.useContext(name);
    else if (before.current === undefined)
      writeStderr(
        `context ${name} is in use${shell === undefined ? '' : `, but in this shell only after \`context use ${name}\``}\n`,
      );
  },
});

const use = defineCommand({
  name: 'use',
  args: '[name]',
  summary: 'Set the current context',
  about: [
    'The current context applies to commands that have no --context, TSETCD_CONTEXT or endpoints. Without a name, the current context is unset.',
  ],
  examples: [
    { command: 'context use prod', about: 'make it the default' },
    { command: 'get greeting --context=test', about: 'for one command' },
  ],
  complete: ['contexts'],
  async run(inv) {
    const { env, shell } = inv.program;
    const select = (contexts: CliContextsConfig): CliContextsConfig => {
      const context = inv.args.length === 0 ? undefined : requireContext(contexts, parseContextName(inv));
      if (context !== undefined) checkShellCanUse(inv, context);
      return { ...contexts, current: context?.name };
    };
    // A script must not redirect the commands in other terminals.
    if (shell?.isInteractive !== false) await updateContextsFile(env, select);
    else if (select(readContexts(env)).current === undefined)
      throw badArgsError('in a script, `context use` switches only this shell, and needs the name of a context');
    if (shell === undefined) warnOfVariables(inv);
    else await shell.useContext(inv.args[0]);
  },
});

const list = defineCommand({
  name: 'list',
  args: '',
  summary: 'List the contexts',
  about: ['Lists the contexts with their endpoints; an asterisk marks the current one.'],
  examples: [
    { command: 'context list', about: 'all of them' },
    { command: "context list | grep '^\\*'", about: 'the current context' },
  ],
  argsMax: 0,
  async run(inv) {
    const { env, shell } = inv.program;
    const { current: saved, all } = readContexts(env);
    const current = shell === undefined ? saved : selectedContextName(shell.flags);
    const rows = [...all.values()].map(({ name, flags, protected: guarded }) => ({
      name,
      current: name === current,
      protected: guarded,
      flags: Object.fromEntries(flags),
    }));
    const lines = rows.map((row) => {
      const where = row.flags['endpoints'] ?? row.flags['discovery-srv'] ?? '';
      return `${row.current ? '*' : ' '} ${row.name}\t${where}${row.protected ? '\tprotected' : ''}\n`;
    });
    if (inv.showsHeadings && rows.length > 0) lines.unshift('  NAME\tENDPOINTS\n');
    await inv.printResult(rows, lines.join(''));
    if (shell === undefined && rows.some((row) => row.current)) warnOfVariables(inv);
  },
});

const show = defineCommand({
  name: 'show',
  args: '[name]',
  summary: 'Show the settings of a context',
  namespace: 'applied',
  about: [
    'Prints the saved flags of the named context, or of the one that commands use.',
    'The settings in effect, each with the flag, variable or context that it comes from, are part of the JSON output. Otherwise they go to standard error: on a terminal, or if any setting does not come from the context.',
  ],
  examples: [
    { command: 'context show', about: 'the current context' },
    { command: 'context show prod', about: 'its flags, one per line' },
  ],
  complete: ['contexts'],
  async run(inv) {
    const given = givenSettings(inv);
    const { context, settings, isBypassed } = resolveShownSettings(inv, given);
    if (context !== undefined) {
      const lines = [...context.flags].map(([flag, value]) => `--${flag}=${value}\n`);
      await inv.printResult(
        {
          name: context.name,
          protected: context.protected,
          ignored: isBypassed,
          flags: Object.fromEntries(context.flags),
          settings: Object.fromEntries(settings),
        },
        `${lines.join('')}${context.protected ? '--protected\n' : ''}`,
      );
    }
    if (
      !inv.printsJson &&
      settings.size > 0 &&
      (inv.showsHints || [...settings.values()].some(({ source }) => source !== 'context'))
    )
      writeStderr(
        `Settings in effect:\n${[...settings].map(([name, setting]) => describeSetting(name, setting, context)).join('')}`,
      );
    if (context === undefined) throw new CommandError(ExitCode.Error, 'no context is in use');
  },
});

const remove = defineCommand({
  name: 'remove',
  args: '<name>',
  summary: 'Remove a context',
  about: ["Removes the context's settings and its cached token. The cluster is not changed."],
  examples: [
    { command: 'context remove test', about: 'by its name' },
    { command: 'context list', about: 'their names' },
  ],
  complete: ['contexts'],
  async run(inv) {
    const { env } = inv.program;
    const name = parseContextName(inv);
    await updateContextsFile(env, (before) => {
      const all = new Map(before.all);
      all.delete(requireContext(before, name).name);
      return { current: before.current === name ? undefined : before.current, all };
    });
    await forget(inv, name);
  },
});

export const contextCommand = defineCommand({
  name: 'context',
  group: 'Utility commands',
  tsetcdOnly: true,
  summary: 'Manage named connection settings',
  about: [
    'A context is a named set of global flags, stored in XDG_CONFIG_HOME/tsetcd/contexts.json. Command-line flags and ETCDCTL_ variables override it, but beside a named context, ETCDCTL_ENDPOINTS may only select some of its endpoints.',
    'A context caches its auth token until the cluster rejects it, so the password is rarely needed.',
  ],
  commands: [add, list, remove, show, use],
});
