/** `--help`, the usage text after a bad command line, and `--version`. */
import { etcdServerVersion } from '../../base/version.ts';
import { featureGates, serverFlagTable } from './flag-table.ts';
import { buildVersion } from '../../base/release.ts';
import { wrapCommand, wrapText } from '../../base/text/wrap.ts';

export const minClusterVersion = '3.0.0';

/** Examples for the help and the manual page: what they do, and the command line. */
export const serverHelpExamples = [
  ['A single member, with its data in ./default.etcd, for clients on this machine.', ''],
  [
    'A member that other machines reach, with its data in /var/lib/tsetcd.',
    '--name=a --data-dir=/var/lib/tsetcd --listen-client-urls=http://0.0.0.0:2379 --advertise-client-urls=http://10.0.0.1:2379',
  ],
  [
    'An additional member of the cluster to which 10.0.0.1 belongs.',
    '--name=b --data-dir=/var/lib/tsetcd --join=10.0.0.1',
  ],
] as const;

/**
 * @param program  the name under which the program was invoked: `etcd` through a link of that name, otherwise `tsetcd
 * server`
 */
export function serverUsageText(program: string): string {
  const prefix = program === 'etcd' ? 'etcd ' : 'tsetcd ';
  return `Usage:

  ${program} [flags]
    Start a member.

  ${program} --version
    Print the version.

  ${program} -h | --help
    Print all flags.

  ${program} --config-file
    Read the configuration from a file. Flags and environment are then ignored. Durations in
    the file are integer nanoseconds (600000000000 for 10m); "10m" works only in flags.

  ${program} --container-defaults [flags]
    Start a member with the defaults of the image: data in /var/lib/tsetcd/data, clients on
    0.0.0.0:2379. Flags and variables override them.

  ${program} --check-health
    Exit with status 0 if the member in this container is healthy. The member needs the variable
    TSETCD_HEALTH_SOCKET=1, which the image sets.

  ${program} --check-config [flags]
    Print the effective configuration and any ignored settings, without starting.

  ${prefix}gateway
    Run the stateless TCP forwarding proxy.

  ${prefix}grpc-proxy
    Run the stateless gRPC proxy.
`;
}

/** @param columns  the width of the terminal */
export function serverHelpText(program: string, columns = Infinity): string {
  const examples = serverHelpExamples.map(
    ([about, flags]) =>
      `${wrapCommand(`  ${program} ${flags}`.trimEnd(), columns)}\n${wrapText(`    ${about}`, columns)}\n`,
  );
  // The usage text is already wrapped, for a wider terminal.
  const usage = serverUsageText(program).replace(/^( {4}.*)\n {4}/gm, (both, first: string) =>
    first.length > columns ? `${first} ` : both,
  );
  const lines: string[] = [];
  let section = '';
  for (const flag of serverFlagTable) {
    if (flag.section === 'Meta' || flag.kind === 'ignored') continue;
    if (flag.section !== section) {
      section = flag.section;
      lines.push('', `${section}:`);
    }
    const shown = flag.name === 'data-dir' ? '${name}.etcd' : flag.value;
    lines.push(
      `  --${flag.name} '${shown}'`,
      `    ${flag.help}${flag.reason === undefined ? '' : ' (refused when set)'}`,
    );
    if (flag.kind === 'gates')
      for (const g of featureGates) lines.push(`    ${g.name}=true|false (${g.stage} - default=${g.value})`);
  }
  return `Examples:\n\n${examples.join('\n')}\n${wrapText(usage + lines.join('\n'), columns)}\n`;
}

export function serverVersionText(platform: {
  readonly runtime: string;
  readonly os: string;
  readonly arch: string;
}): string {
  return [
    `etcd Version: ${etcdServerVersion}`,
    `Git SHA: tsetcd ${buildVersion}`,
    `Go Version: ${platform.runtime}`,
    `Go OS/Arch: ${platform.os}/${platform.arch}`,
    '',
  ].join('\n');
}
