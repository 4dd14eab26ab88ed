import { majorMinorVersion, etcdServerVersion, versionBanner } from '../../base/version.ts';
import { isTerminal } from '../process/caller.ts';
import { writeStdout } from '../process/output.ts';
import { defineCommand } from '../cli/spec.ts';
import { runtimeVersionSuffix } from '../../host/platform/runtime.ts';

/** The two lines of `etcdctl version`, with the name of the called program. */
export function formatVersionOutput(program: string): string {
  return `${program} version: ${etcdServerVersion}\nAPI version: ${majorMinorVersion(etcdServerVersion)}\n`;
}

export const versionCommand = defineCommand({
  name: 'version',
  args: '',
  group: 'Utility commands',
  summary: 'Print the program and API versions',
  about: [
    'Prints the etcd version that this program is compatible with, and the API version.',
    'On a terminal it adds the release of tsetcd itself, which tsetcd --version always prints.',
  ],
  examples: [
    { command: 'version', about: 'both versions' },
    { command: 'version | head -1', about: 'only the program version' },
  ],
  run(inv) {
    // For `tsetcd util`, print the program name `tsetcd`.
    writeStdout(formatVersionOutput(inv.programName.replace(/ util$/, '')));
    if (inv.isTsetcd && isTerminal(1)) writeStdout(`Release: ${versionBanner}${runtimeVersionSuffix}\n`);
  },
});
