// Tests that no command changes a protected cluster's members, users, roles or version, or drops its history or leases,
// without confirmation. Every command's examples are run, to catch a missing `confirmationFlags` or `mayProceed`.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { CommandSpec } from '../../../src/commands/cli/spec.ts';
import { clientRootCommand } from '../../../src/commands/client-commands.ts';
import { CliFixture } from '../../support/command-line.ts';
import { freePorts } from '../../support/member.ts';
import { installSocketGuard, type SocketGuard } from '../../support/socket-guard.ts';
import { exitsWith } from '../../support/error-reason.ts';

/** The RPCs that require confirmation. */
const guarded =
  /^(MemberAdd|MemberRemove|MemberUpdate|MemberPromote|Compact|LeaseRevoke|Downgrade|Auth(Enable|Disable)|(User|Role)(Add|Delete|ChangePassword|Grant\w+|Revoke\w+))$/;
/** These commands are skipped, since they run until stopped, start servers, or use no cluster. */
const apart = new Set([
  'watch',
  'elect',
  'lock',
  'register',
  'render',
  'exec',
  'keep-alive',
  'top',
  'ui',
  'shell',
  'server',
  'dev',
  'gateway',
  'grpc-proxy',
  'make-mirror',
  'wait',
  'context',
  'util',
  'help',
  'man',
  'cert',
  '__complete',
]);
/**
 * These commands need no confirmation: `downgrade validate` changes nothing, and `backup run` revokes only the lease
 * that an earlier backup created.
 */
const harmless = new Set(['downgrade validate', 'backup run']);

interface Found {
  readonly path: string;
  readonly spec: CommandSpec;
}
function commandsOf(spec: CommandSpec, path: readonly string[] = []): Found[] {
  if (apart.has(spec.name)) return [];
  const own = spec.run === undefined || path.length === 0 ? [] : [{ path: path.join(' '), spec }];
  return [...own, ...(spec.commands ?? []).flatMap((c) => commandsOf(c, [...path, c.name]))];
}
const commands = commandsOf(clientRootCommand);

/**
 * Splits an example command into arguments, up to a pipe or a redirection. For safety, URLs are pointed at an unused
 * port, and paths are made relative: otherwise `backup prune` could delete the machine's real backups.
 */
const wordsOf = (command: string): string[] =>
  [
    ...command
      .replace(/\bhttps?:\/\/[^\s,]+/g, nowhere)
      .replace(/(?<=[ =])\//g, '')
      .replace(/\s[|<>].*$/, '')
      .matchAll(/'([^']*)'|"([^"]*)"|(\S+)/g),
  ].map((m) => m[1] ?? m[2] ?? m[3] ?? '');

/** Whether an example command targets an S3 bucket or a cluster other than the test's. */
const isElsewhere = (command: string): boolean => /s3:|--endpoints|--discovery|--dest|--context/.test(command);

let nowhere: string;
let sockets: SocketGuard;
let cli: CliFixture;
let home: string;
beforeAll(async () => {
  cli = await CliFixture.open();
  nowhere = `http://127.0.0.1:${(await freePorts(1))[0]}`;
  sockets = installSocketGuard(cli.member.endpoints.map((url) => Number(new URL(url).port)));
  home = mkdtempSync(join(tmpdir(), 'tsetcd-protected-'));
  await cli.run(['context', 'add', 'prod', '--protected', `--endpoints=${cli.member.endpoints.join(',')}`], {
    env: { HOME: home },
  });
});
afterAll(async () => {
  sockets.restore();
  rmSync(home, { recursive: true });
});

/** Counts, by method, the member's received RPCs that require confirmation. */
const calls = (): Map<string, number> =>
  new Map(
    [...cli.member.metrics().matchAll(/^grpc_server_started_total\{.*grpc_method="(\w+)".*\} (\d+)$/gm)]
      .filter(([, name = '']) => guarded.test(name))
      .map(([, name = '', count]) => [name, Number(count)]),
  );

async function callsOf(line: string, ...more: readonly string[]): Promise<string[]> {
  const before = calls();
  const running = cli.start([...wordsOf(line), ...more], {
    cwd: home,
    stdin: 'word\n',
    env: { HOME: home, EDITOR: 'true' },
  });
  const impatient = setTimeout(() => {
    running.interrupt();
    running.disconnect();
  }, 3000);
  await running.done;
  clearTimeout(impatient);
  return [...calls()].filter(([name, count]) => count > (before.get(name) ?? 0)).map(([name]) => name);
}

it.each(commands.filter((c) => !harmless.has(c.path)).map((c) => [c.path, c.spec] as const))(
  'the examples of `%s` send no destructive call to a protected cluster unconfirmed',
  { timeout: 30_000 },
  async (path, spec) => {
    const lines = (spec.examples ?? [])
      .map((e) => e.command)
      .filter((line) => line.startsWith(path) && !isElsewhere(line));
    for (const line of lines) expect(await callsOf(line), line).toEqual([]);
  },
);

describe('commands that change the cluster', () => {
  it.each<[line: string, call: string, dryRun?: RegExp]>([
    // A dry run reports the same error that the cluster would return.
    ['member promote 1', 'MemberPromote', /member not found/],
    ['member update 1 --peer-urls=http://b:1', 'MemberUpdate', /member not found/],
    ['member remove 1', 'MemberRemove', /member not found/],
    ['downgrade cancel', 'Downgrade'],
    ['downgrade enable 3.6', 'Downgrade'],
    ['user add alice:x', 'UserAdd'],
    ['user passwd alice --interactive=false', 'UserChangePassword'],
    ['role add r', 'RoleAdd'],
    ['role grant-permission r read a', 'RoleGrantPermission'],
    ['user grant-role alice r', 'UserGrantRole'],
    ['user revoke-role alice r', 'UserRevokeRole'],
    ['role revoke-permission r a', 'RoleRevokePermission'],
    // This case must be last, since adding a voter that never starts loses the quorum.
    ['member add b --peer-urls=http://b:1', 'MemberAdd'],
  ])('`%s` requires --yes on a protected cluster, and supports --dry-run', async (line, call, dryRun = /^would /) => {
    const words = wordsOf(line);
    const refused = await cli.failure(words, { env: { HOME: home }, stdin: 'word\n' });
    expect(refused).toEqual(exitsWith(1, 'confirmationRequired', '--yes'));
    const { stdout, stderr } = await cli.run([...words, '--dry-run'], { env: { HOME: home } });
    expect(stdout + stderr).toMatch(dryRun);
    expect(await callsOf(line, '--yes')).toEqual([call]);
  });
});
