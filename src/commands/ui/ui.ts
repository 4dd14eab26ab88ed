import { clientOptionsFromFlags } from '../cli/client-options.ts';
import { protectedContextForFlags } from '../cli/contexts.ts';
import { badArgsError, CommandError, ExitCode } from '../process/exit.ts';
import { parseTcpAddress } from '../process/daemon.ts';
import { writeStderr, writeStdout } from '../process/output.ts';
import { waitForAbort, createStopSignal } from '../process/signals.ts';
import type { ConsoleContext } from '../../console/protocol.ts';
import type { CommandInvocation } from '../cli/invocation.ts';
import type { CommandSpec } from '../cli/spec.ts';
import { isHttpOrigin } from '../../base/origin.ts';

export const uiCommand: CommandSpec = {
  name: 'ui',
  args: '',
  group: 'Utility commands',
  tsetcdOnly: true,
  summary: 'Look at the cluster in a browser',
  about: [
    'Serves a page with keys, their history and live changes, leases and locks, members and users, and prints its address. The page does what the flags of this command allow: it uses the same endpoints, certificates and user. A cluster with users asks for a login when none is given.',
    'The address holds a secret: who has it can do what you can. Elsewhere than on this machine the page is served by TLS only, and to users of the cluster, who log in.',
  ],
  examples: [
    { command: 'ui', about: 'print an address for the browser' },
    { command: 'ui --open --read-only', about: 'open the browser at once, and change nothing' },
    { command: 'ui --listen=0.0.0.0:8443 --listen-cert=ui.crt --listen-key=ui.key', about: 'for others, who log in' },
  ],
  flags: [
    {
      name: 'listen',
      type: 'string',
      default: '127.0.0.1:0',
      value: 'HOST:PORT',
      usage: 'address to serve the page on; port 0 picks one',
    },
    {
      name: 'listen-cert',
      type: 'string',
      value: 'FILE',
      usage: 'certificate of the page, to serve it by TLS',
      complete: 'files',
    },
    { name: 'listen-key', type: 'string', value: 'FILE', usage: 'key of that certificate', complete: 'files' },
    { name: 'login', type: 'bool', usage: 'have everybody log in as a user of the cluster, on this machine too' },
    {
      name: 'public-url',
      type: 'string',
      value: 'URL',
      usage: 'address that browsers use behind a proxy; everybody logs in',
    },
    { name: 'open', type: 'bool', usage: 'open the page in the browser' },
    { name: 'read-only', type: 'bool', usage: 'let the page change nothing' },
  ],
  async run(inv) {
    if (inv.args.length > 0) throw badArgsError('ui command accepts no arguments');
    inv.readEnvironment();
    const { flags } = inv;
    const listen = flags.string('listen');
    const address = parseTcpAddress(listen);
    if (address === undefined)
      throw badArgsError(`bad address to listen on: ${JSON.stringify(listen)}; write HOST:PORT`);
    const publicUrl = flags.string('public-url');
    if (publicUrl !== '' && !isHttpOrigin(publicUrl))
      throw badArgsError(`bad --public-url: ${JSON.stringify(publicUrl)}; write https://NAME, without a path`);
    const client = await clientOptionsFromFlags(flags);
    const { serveConsole } = await import('./serve.ts');
    const served = await serveConsole({
      client,
      address,
      cert: flags.string('listen-cert'),
      key: flags.string('listen-key'),
      readOnly: flags.bool('read-only'),
      login: flags.bool('login'),
      publicUrl,
      open: flags.bool('open'),
      program: inv.programName,
      context: findContext(inv),
      warn: (text) => writeStderr(`${text}\n`),
    });
    if ('refused' in served) throw new CommandError(ExitCode.BadArgs, served.refused);
    writeStdout(`${served.url}\n`);
    if (process.stderr.isTTY === true) writeStderr('Open this address in a browser. Ctrl-C ends it.\n');
    const stop = createStopSignal();
    await waitForAbort(stop);
    await served.close();
  },
};

/** The context that names the cluster: a protected one with the same endpoint, or the selected one. */
function findContext({ flags, program }: CommandInvocation): ConsoleContext | undefined {
  try {
    const name = protectedContextForFlags(flags, program.env);
    if (name !== undefined) return { name, protected: true };
  } catch (error) {
    // With its own endpoints, the console works without the file of contexts.
    if (!(error instanceof CommandError)) throw error;
    writeStderr(`cannot tell whether the cluster is protected: ${error.message}\n`);
  }
  // Endpoints on the command line may lead to another cluster than the context's.
  return flags.context?.keepsLogin === true ? { name: flags.context.name, protected: false } : undefined;
}
