/** Reads the `ETCDCTL_*` variables. Each global flag has one; setting both the flag and its variable is an error. */
import { CommandError, ExitCode } from '../../process/exit.ts';
import { FlagError } from './flag-errors.ts';
import type { ParsedFlags } from './flags.ts';
import { formatToolLogLine } from '../../process/log-line.ts';
import type { FlagSpec, AnyFlags } from '../command-tree.ts';
import { maskSetting } from '../../../base/text/secrets.ts';

export function envVariableForFlag(flag: string): string {
  return `ETCDCTL_${flag.toUpperCase().replaceAll('-', '_')}`;
}

/** Variables that are not flags, and are read elsewhere. */
const nonFlagVariables = new Set(['ETCDCTL_WATCH_KEY', 'ETCDCTL_WATCH_RANGE_END']);

/**
 * Sets flags from the environment, and warns of unknown variables.
 * @param isTsetcd  whether a conflict is reported as a sentence, instead of etcdctl's log line
 * @throws CommandError when a flag and its variable are both given, even with the same value
 */
export function applyEnvironmentToFlags(
  flags: ParsedFlags<AnyFlags>,
  inherited: readonly FlagSpec[],
  env: NodeJS.ProcessEnv,
  warn: (line: string) => void,
  isTsetcd = false,
): void {
  const known = new Set<string>();
  for (const spec of inherited) {
    const name = envVariableForFlag(spec.name);
    known.add(name);
    const value = env[name];
    if (value === undefined) continue;
    if (flags.given(spec.name)) {
      if (isTsetcd)
        throw new CommandError(
          ExitCode.Error,
          `conflicting environment variable: both ${name} and --${spec.name} are set. Unset the variable, or leave the flag out`,
          { reason: 'flagAndVariable' },
        );
      warn(
        formatToolLogLine(
          'fatal',
          'conflicting environment variable is shadowed by corresponding command-line flag (either unset environment variable or disable flag))',
          {
            'environment-variable': name,
          },
        ),
      );
      throw new CommandError(ExitCode.Error, '');
    }
    // An empty variable counts as unset, except in the flag-and-variable conflict check above.
    if (value === '') continue;
    try {
      flags.set(spec, value, 'variable');
    } catch (error) {
      if (!(error instanceof FlagError)) throw error;
      // Ignore invalid values, as etcdctl does.
    }
  }
  for (const [name, value] of Object.entries(env))
    if (name.startsWith('ETCDCTL_') && !known.has(name) && !nonFlagVariables.has(name))
      warn(
        formatToolLogLine('warn', 'unrecognized environment variable', {
          'environment-variable': `${name}=${isTsetcd ? maskSetting(name, value ?? '') : value}`,
        }),
      );
}
