/**
 * `cluster init --script-task`: reads and edits settings for the scripts in `deploy/cluster`. Those outlive the version
 * that wrote them, so a task must keep its behaviour.
 */
import { OperationError } from '../../base/operation-error.ts';
import { quote } from '../../base/text/quote.ts';
import { quoteShellWord } from '../../base/text/shell-word.ts';
import { processClock } from '../../host/process-clock.ts';
import type { DirectoryMember } from '../../ops/init/membership-plan.ts';
import { protectedContextForFlags } from '../cli/connection/contexts.ts';
import type { CommandInvocation } from '../cli/invocation.ts';
import { promptYesNo } from '../cli/terminal/confirm.ts';
import { isTerminal } from '../process/caller.ts';
import { badArgsError, CommandError, ExitCode } from '../process/exit.ts';
import { writeStderr, writeStdout } from '../process/output.ts';

export async function runScriptTask(inv: CommandInvocation, task: string, dir: string): Promise<void> {
  const [file = '', name = ''] = inv.args;
  const directory = await import('../../ops/init/cluster-directory.ts');
  try {
    switch (task) {
      case 'list':
        return writeStdout('endpoints record-members forbid-bootstrap variable add-named-members plan-members\n');
      // The arguments of these two tasks name the members to leave out.
      case 'endpoints':
        return writeStdout(`${directory.readEndpoints(dir, inv.args)}\n`);
      case 'record-members':
        return printWarnings(directory.recordMembers(dir, inv.args));
      // Prints the members that have a directory, but are not in the cluster.
      case 'add-named-members':
        return printLines(await addMembers(inv, directory.readDirectoryMembers(dir)));
      case 'plan-members':
        return printLines(
          await addMembers(inv, directory.readDirectoryMembers(dir), {
            isDryRun: true,
            context: directory.readContextName(dir),
          }),
        );
      case 'forbid-bootstrap':
        return directory.forbidBootstrapIn(file);
      // Prints NAME=VALUE, or nothing if the variable is not set.
      case 'variable': {
        const { variables, warnings } = directory.readEnvironmentFile(file);
        printWarnings(warnings.map((warning) => `${file}: ${warning}`));
        return writeStdout(variables.has(name) ? `${name}=${variables.get(name)}\n` : '');
      }
      default:
        throw badArgsError(
          `--script-task is meant for the scripts that cluster init writes; update them with: tsetcd cluster init --update-scripts --dir=${quoteShellWord(dir)}`,
          'scriptOutdated',
        );
    }
  } catch (error) {
    throw directory.toOperationError(error);
  }
}

const printLines = (lines: readonly string[]): void => writeStdout(lines.map((line) => `${line}\n`).join(''));

async function addMembers(
  inv: CommandInvocation,
  wanted: readonly DirectoryMember[],
  { isDryRun = false, context }: { isDryRun?: boolean; context?: string | undefined } = {},
): Promise<readonly string[]> {
  const unknown = inv.args.find((name) => !wanted.some((member) => member.name === name));
  if (unknown !== undefined)
    throw new OperationError(
      'failed',
      `no directory has the member ${quote(unknown)}; there are ${wanted.map(({ name }) => name).join(', ')}`,
      { reason: 'memberNotFound' },
    );
  const [operations, { findHostAddresses: lookup }] = await Promise.all([
    import('../../ops/init/add-members.ts'),
    import('../../wire/dial/host-lookup.ts'),
  ]);
  inv.readEnvironment();
  const client = await inv.clientOptions();
  return inv.scope.race(
    (isDryRun ? operations.describePlan : operations.addMembers)(wanted, {
      names: inv.args,
      context: context ?? inv.flags.context?.name,
      client,
      lookup,
      probeTimeoutMs: inv.commandTimeoutMs,
      clock: processClock,
      log: (line) => writeStderr(`${line}\n`),
      confirm: (action) => confirmIfProtected(inv, action),
    }),
  );
}

/** A protected cluster needs the confirmation that `member add` asks for. @throws CommandError without it */
async function confirmIfProtected({ flags, program }: CommandInvocation, action: string): Promise<void> {
  const cluster = protectedContextForFlags(flags, program.env);
  if (cluster === undefined) return;
  if (isTerminal(0) && isTerminal(2) && (await promptYesNo(`This will ${action}. Continue on ${cluster}?`))) return;
  throw new CommandError(
    ExitCode.Error,
    `did not ${action}: cluster ${cluster} is protected. Confirm on a terminal, or run tsetcd member add or member update with --yes`,
    { reason: 'confirmationRequired' },
  );
}

export function printWarnings(warnings: readonly string[]): void {
  for (const warning of warnings) writeStderr(`Warning: ${warning}\n`);
}
