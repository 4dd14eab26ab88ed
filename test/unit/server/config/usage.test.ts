// Tests the server's --help and --version output when it is invoked as `tsetcd` and as `etcd`.
import { expect, it } from 'vitest';
import { etcdServerVersion } from '../../../../src/base/version.ts';
import { featureGates, serverFlagTable } from '../../../../src/server/config/flag-table.ts';
import { serverHelpText, serverUsageText, serverVersionText } from '../../../../src/server/config/usage.ts';
import { buildVersion } from '../../../../src/base/release.ts';

it('the usage text shows the name that the program was invoked with', () => {
  const commands = (program: string): string[] => serverUsageText(program).match(/^ {2}\S.*$/gm) ?? [];
  expect(commands('etcd')).toEqual([
    '  etcd [flags]',
    '  etcd --version',
    '  etcd -h | --help',
    '  etcd --config-file',
    '  etcd --container-defaults [flags]',
    '  etcd --check-health',
    '  etcd --check-config [flags]',
    '  etcd gateway',
    '  etcd grpc-proxy',
  ]);
  expect(commands('tsetcd server').slice(-2)).toEqual(['  tsetcd gateway', '  tsetcd grpc-proxy']);
});

it('--help starts with three examples that use only existing flags', () => {
  const [first, ...lines] = serverHelpText('tsetcd server').split('\n\nUsage:')[0]?.split('\n') ?? [];
  expect(first).toBe('Examples:');
  const examples = lines.filter((line) => line.startsWith('  tsetcd server'));
  expect(examples).toHaveLength(3);
  const names = new Set(serverFlagTable.map((flag) => `--${flag.name}`));
  for (const flag of examples.join(' ').match(/--[a-z-]+/g) ?? []) expect(names).toContain(flag);
});

it('--help lists each flag once, in its section and with its default', () => {
  const lines = serverHelpText('etcd').split('\n');
  const shown = serverFlagTable.filter((flag) => flag.kind !== 'ignored' && flag.section !== 'Meta');
  const titles = [...new Set(shown.map((flag) => `${flag.section}:`))];
  expect(lines.filter((line) => titles.includes(line))).toEqual(titles);
  expect(lines.filter((line) => /^ {2}--\S+ '/.test(line))).toEqual(
    shown.map((flag) => `  --${flag.name} '${flag.name === 'data-dir' ? '${name}.etcd' : flag.value}'`),
  );
  for (const title of titles) expect(lines[lines.indexOf(title) - 1]).toBe('');
  expect(lines.filter((line) => line.endsWith('(refused when set)'))).toHaveLength(
    shown.filter((flag) => flag.reason !== undefined).length,
  );
  const at = lines.findIndex((line) => line.startsWith('  --feature-gates'));
  expect(lines.slice(at + 2, at + 2 + featureGates.length)).toEqual(
    featureGates.map((gate) => `    ${gate.name}=true|false (${gate.stage} - default=${gate.value})`),
  );
  expect(lines.filter((line) => line.includes('=true|false ('))).toHaveLength(featureGates.length);
});

it('--version prints four lines in etcd’s format', () => {
  expect(serverVersionText({ runtime: 'node v22', os: 'linux', arch: 'amd64' })).toBe(
    `etcd Version: ${etcdServerVersion}\nGit SHA: tsetcd ${buildVersion}\nGo Version: node v22\nGo OS/Arch: linux/amd64\n`,
  );
});
