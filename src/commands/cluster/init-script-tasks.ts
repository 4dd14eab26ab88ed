/**
 * `cluster init --script-task`: reads and edits settings for the scripts in `deploy/cluster`. Those outlive the version
 * that wrote them, so a task must keep its behaviour.
 */
import { badArgsError } from '../process/exit.ts';
import { writeStderr, writeStdout } from '../process/output.ts';

export async function runScriptTask(
  task: string,
  dir: string,
  [file = '', name = '']: readonly string[],
): Promise<void> {
  const directory = await import('../../ops/init/cluster-directory.ts');
  try {
    switch (task) {
      case 'list':
        return writeStdout('endpoints record-members forbid-bootstrap variable\n');
      case 'endpoints':
        return writeStdout(`${directory.readEndpoints(dir)}\n`);
      case 'record-members':
        return printWarnings(directory.recordMembers(dir));
      case 'forbid-bootstrap':
        return directory.forbidBootstrapIn(file);
      // Prints NAME=VALUE, or nothing if the variable is not set.
      case 'variable': {
        const { variables, warnings } = directory.readEnvironmentFile(file);
        printWarnings(warnings.map((warning) => `${file}: ${warning}`));
        return writeStdout(variables.has(name) ? `${name}=${variables.get(name)}\n` : '');
      }
      default:
        throw badArgsError('--script-task is meant for the scripts that cluster init writes');
    }
  } catch (error) {
    throw directory.toOperationError(error);
  }
}

export function printWarnings(warnings: readonly string[]): void {
  for (const warning of warnings) writeStderr(`Warning: ${warning}\n`);
}
