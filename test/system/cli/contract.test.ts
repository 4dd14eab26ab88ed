// Checks the scripting guarantees of docs/guides/scripting.md for every command. Add each new command to the tables
// below.
import { spawn, spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import { join } from 'node:path';
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { formatExitCodesHelp } from '../../../src/commands/cli/help.ts';
import type { CommandSpec } from '../../../src/commands/cli/spec.ts';
import { clientRootCommand } from '../../../src/commands/client-commands.ts';
import { ExitCode } from '../../../src/commands/process/exit.ts';
import { etcdutlRootCommand } from '../../../src/commands/util-commands.ts';
import { runCli } from '../../support/command-line.ts';
import {
  freePorts,
  startSingleMember,
  launcher,
  program,
  run,
  scratch,
  repoRoot,
  type RunResult,
} from '../../support/member.ts';
import { until } from '../../support/wait.mjs';

interface Command {
  readonly name: string;
  readonly spec: CommandSpec;
  readonly isOwn: boolean;
}

function listCommands(spec: CommandSpec, name: string, isOwn: boolean): Command[] {
  return (spec.commands ?? []).flatMap((child) => {
    const command = { name: `${name} ${child.name}`.trim(), spec: child, isOwn: isOwn || child.tsetcdOnly === true };
    return child.hidden === true ? [] : [command, ...listCommands(child, command.name, command.isOwn)];
  });
}
const commands = [...listCommands(clientRootCommand, '', false), ...listCommands(etcdutlRootCommand, 'util', false)];
const groups = commands.filter(({ spec }) => spec.commands !== undefined);
const leaves = commands.filter(({ spec }) => spec.commands === undefined);

/** Valid arguments for each command that needs a cluster. The commands run in this order. */
const online: Record<string, string> = {
  apply: '-f app.yaml --prune app/',
  copy: 'app/ copy/',
  rename: 'copy/ moved/',
  diff: 'app/ moved/other/',
  du: '',
  locks: '',
  edit: 'app/port',
  export: 'app/ --output app.jsonl',
  import: 'app.jsonl --to imported/',
  find: 'app/',
  render: 'app/ --template-file app.yaml --to rendered',
  history: 'app/port',
  undelete: 'copy/port',
  rollback: 'moved/ --to 1',
  tree: '',
  doctor: '',
  top: '--once --interval 500ms',
  'backup run': '--to backups',
  'cluster replace': '$MEMBER --name next --peer-urls http://$FREE --for 0s --fewer-may-fail',
};
/** Valid arguments for each command that needs no cluster. */
const offline: Record<string, string> = {
  'backup list': '--from backups',
  'backup show': 'app/ --from backups',
  'backup relist': '--from backups',
  'backup verify': '--from backups --max-age 1h',
  'backup prune': '--from backups --keep 7d',
  'backup fetch': 'fetched.db --from backups',
  'backup restore':
    '--from backups --data-dir restored --initial-cluster default=http://$FREE --initial-advertise-peer-urls http://$FREE',
  'snapshot status': 'fetched.db',
  'util migrate-to-etcd': '--data-dir restored --to etcd',
  'util migrate-from-etcd': '--data-dir etcd --to migrated',
  'cluster rescue': 'restored --yes',
  'cert init': '--dir ca',
  'cert issue': 'm1 --dir ca --host localhost',
  'cert renew': 'ca/m1.crt --dir ca',
  'cluster init': 'a=127.0.0.1 --dir prod',
  'cert check': 'ca/m1.crt --cacert ca/ca.crt',
  'context list': '',
  'context show': '',
  man: '--to pages',
};
/** Commands whose exit status is their only result. */
const withoutResult = ['context add', 'context use', 'context remove', 'snapshot restore', 'util'];
/** Command lines that run until they are stopped. */
const untilStopped = [
  'watch k',
  'watch --interactive',
  'wait missing',
  'lock name',
  'register web host:80',
  'render app/ --template-file app.yaml --to rendered --watch',
  'exec app/ --restart -- sleep 100',
  'elect name me',
  'elect --listen name',
  'lease keep-alive $LEASE',
  'shell',
  'top --interval 1h',
  'make-mirror $ENDPOINT --prefix from/ --dest-prefix to/',
  'backup run --to every --every 1h',
  'backup run --to continuous --continuous',
  'ui -w json',
  'dev --port 0 -w json',
  'gateway start --endpoints $ENDPOINT --listen-addr $FREE',
  'grpc-proxy start --endpoints $ENDPOINT --listen-addr $FREE --advertise-client-url $FREE',
  'server --name joining --join http://$ENDPOINT --listen-client-urls http://$FREE --advertise-client-urls http://$FREE --listen-peer-urls http://$PEER',
];

const { dir } = scratch();
let member: Awaited<ReturnType<typeof startSingleMember>>;
const placeholders: Record<string, string> = {};
const split = (line: string, more = {}): string[] =>
  line
    .replace(/\$(\w+)/g, (_, name: string) => ({ ...placeholders, ...more })[name]!)
    .split(/ +/)
    .filter((word) => word !== '');
const environment = (endpoint: string): NodeJS.ProcessEnv => ({
  PATH: process.env['PATH'],
  HOME: dir,
  XDG_CONFIG_HOME: dir,
  TMPDIR: dir,
  VISUAL: 'true',
  ETCDCTL_ENDPOINTS: endpoint,
});
const tsetcd = (line: string, endpoint = member.endpoint): Promise<RunResult> =>
  run(launcher, [program, ...split(line)], { cwd: dir, env: environment(endpoint) });
/** Runs a command line in this process, with an endpoint at which nothing listens. */
const withoutCluster = (line: string, name = 'tsetcd'): Promise<RunResult> =>
  runCli(split(line), { program: name, cwd: dir, env: { ETCDCTL_ENDPOINTS: placeholders['FREE'] } });

beforeAll(async () => {
  member = await startSingleMember();
  const [free, peer] = await freePorts(2);
  Object.assign(placeholders, { FREE: `127.0.0.1:${free}`, PEER: `127.0.0.1:${peer}` });
  placeholders['LEASE'] = (await tsetcd('lease grant 3600')).stdout.split(' ')[1]!;
  placeholders['MEMBER'] = (await tsetcd('member list')).stdout.split(',')[0]!;
  await tsetcd(`context add test --endpoints ${member.endpoint}`);
  writeFileSync(join(dir, 'app.yaml'), 'app/port: 80\n');
});

it('the contract table has a row for every tsetcd-only command', () => {
  const rows = [...Object.keys({ ...online, ...offline }), ...withoutResult, ...untilStopped];
  const missing = leaves.filter(({ name, isOwn }) => isOwn && !rows.some((row) => `${row} `.startsWith(`${name} `)));
  expect(missing.map(({ name }) => name)).toEqual([]);
});

describe('a mistake in the command line', () => {
  it.each(groups)('fails with a suggestion for an unknown subcommand of $name', async ({ name, spec }) => {
    const meant = spec.commands![0]!.name;
    expect(await withoutCluster(`${name} ${meant}x --to=x`)).toMatchObject({
      code: 1,
      stdout: '',
      stderr: expect.stringMatching(`unknown command "${meant}x".*\nhint: did you mean .*${meant}`),
    });
    expect((await withoutCluster(`${name} nonsense`)).code).toBe(1);
  });

  it.each(leaves.filter(({ spec }) => spec.rawArgs !== true))(
    'prints an error, a suggestion and a --help pointer for a mistyped flag of $name',
    async ({ name, spec }) => {
      const meant = spec.flags?.find(({ hidden }) => hidden !== true)?.name ?? 'write-out';
      const { code, stderr } = await withoutCluster(`${name} --${meant}x`);
      expect({ code, lines: stderr.trimEnd().split('\n') }).toEqual({
        code: spec.errorStatus ?? 1,
        lines: [
          `Error: unknown flag: --${meant}x`,
          expect.stringContaining(`--${meant}`),
          `Run 'tsetcd ${name} --help' for usage.`,
        ],
      });
    },
  );

  it.each([
    ['backup create backups', 'did you mean run?'],
    ['cluster health', 'endpoint health'],
    ['get k --json', '-w json'],
    ['get k -o json', '-w json'],
    ['get k --nope --error-format json', '"reason":"unknownFlag"'],
    ['server --port 1', '--listen-client-urls'],
    ['server --data-dri d', '--data-dir'],
    ['lock j true --timeout 30s up', 'put -- between'],
  ])('gets a hint for `%s`', async (line, hint) => {
    expect((await tsetcd(line)).stderr).toContain(hint);
  });

  it('is handled as etcdctl does when invoked as etcdctl', async () => {
    expect(await withoutCluster('snapshot create', 'etcdctl')).toMatchObject({ code: 0, stderr: '' });
    expect((await withoutCluster('get --nope', 'etcdctl')).stderr).toContain('Usage:');
  });
});

describe('-w json', () => {
  it.each(Object.entries({ ...online, ...offline }))('makes %s print only JSON', async (name, args) => {
    const hasDryRun = leaves.find((leaf) => leaf.name === name)!.spec.flags?.some((flag) => flag.name === 'dry-run');
    for (const flag of hasDryRun === true ? ['--dry-run', ''] : ['']) {
      const { code, stdout, stderr } = await tsetcd(
        `${name} ${args} ${flag} -w json`,
        name in offline ? placeholders['FREE'] : undefined,
      );
      // `diff` and `doctor` exit with status 1 when they have findings.
      expect(name === 'diff' || name === 'doctor' ? [0, 1] : [0], stderr).toContain(code);
      for (const line of stdout.trimEnd().split('\n')) expect(JSON.parse(line)).toBeTypeOf('object');
    }
  });
});

describe('the exit status', () => {
  const section = readFileSync(join(repoRoot, 'docs/reference/errors.md'), 'utf8').split('## Exit codes')[1]!;
  const manual = new Map([...section.matchAll(/^\| (\d[\d, ]*) \| (.*)/gm)].map(([, code, text]) => [code!, text!]));

  it('has the same values in the program, its help and the manual', () => {
    expect(formatExitCodesHelp().match(/(?<=^ {2})\d+(, \d+)?/gm)).toEqual([...manual.keys()]);
    expect([...manual.keys()]).toEqual(expect.arrayContaining(Object.values(ExitCode).map(String)));
  });

  const etcdctlRows = {
    get: 'k',
    put: 'k v',
    del: 'k',
    compaction: '1',
    defrag: '',
    'lease grant': '5',
    'lease revoke': '1',
    'lease list': '',
    'lease timetolive': '1',
    'member list': '',
    'endpoint health': '',
    'endpoint status': '',
    'alarm list': '',
    'user list': '',
    'role list': '',
    'auth status': '',
    'snapshot save': 'saved.db',
  };
  it.each(Object.entries({ ...online, ...etcdctlRows }).filter(([name]) => name !== 'doctor'))(
    'of %s is the documented one if the cluster is unreachable',
    async (name, args) => {
      const documented = ['2', '5'].find((code) => manual.get(code)!.includes(`\`${name}\``)) ?? '1';
      const { code, stderr } = await withoutCluster(`${name} ${args} --command-timeout 20ms --dial-timeout 20ms`);
      expect(code, stderr).toBe(Number(documented));
    },
  );

  it.each([
    [1, 'help nonsense'],
    [2, 'get k --user a:b --command-timeout 20ms --dial-timeout 20ms'],
    [3, 'put k { --validate json'],
    [4, 'apply -f app.yaml -w nonsense'],
    [5, 'snapshot save missing/saved.db'],
    [6, 'man --to app.yaml'],
    [6, 'import missing'],
    [128, 'copy a'],
  ])('is %i for `%s`', async (code, line) => {
    expect((await withoutCluster(line)).code).toBe(code);
  });
});

/**
 * Opens an endpoint that either forwards to the member or never responds. `isUsed` reports whether a client has reached
 * it.
 */
async function openEndpoint(answers: boolean): Promise<{ address: string; isUsed: () => boolean }> {
  const sockets: Socket[] = [];
  const track = (socket: Socket): Socket => {
    sockets.push(socket);
    return socket.on('error', () => socket.destroy());
  };
  const server = createServer((socket) => {
    track(socket);
    if (answers) socket.pipe(track(connect(Number(member.endpoint.split(':').at(-1)), '127.0.0.1'))).pipe(socket);
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  return {
    address: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    isUsed: () => sockets.length > 0 && (!answers || sockets[0]!.bytesWritten > 0),
  };
}

const asInit = ['unshare', '--user', '--map-root-user', '--pid', '--kill-child'];
const canBeInit = spawnSync(asInit[0]!, [...asInit.slice(1), 'true']).status === 0;

describe.each([
  { when: 'while connecting', answers: false, isInit: false },
  { when: 'while connecting as PID 1', answers: false, isInit: true },
  { when: 'once connected', answers: true, isInit: canBeInit },
])('SIGTERM $when', ({ answers, isInit }) => {
  it.skipIf(isInit && !canBeInit).each(untilStopped.filter((line) => !(answers && /^(server|dev)/.test(line))))(
    'terminates `%s`',
    async (line) => {
      const endpoint = await openEndpoint(answers);
      const [file, ...args] = [
        ...(isInit ? asInit : []),
        launcher,
        program,
        ...split(line, { ENDPOINT: endpoint.address }),
      ];
      // The timeouts are long, so that only the signal can end the command. A continuous backup gets a short timeout:
      // it never exits on a timeout, but after the signal it tries once more to save the latest changes.
      const env = {
        ...environment(endpoint.address),
        ETCDCTL_COMMAND_TIMEOUT: line.includes('--continuous') ? '1s' : '1h',
        ETCDCTL_DIAL_TIMEOUT: '1h',
      };
      const child = spawn(file!, args, { cwd: dir, env });
      onTestFinished(() => void child.kill('SIGKILL'));
      const output = { stdout: '', stderr: '' };
      for (const name of ['stdout', 'stderr'] as const) child[name].on('data', (text) => (output[name] += text));
      child.stdin.write('watch k\n');
      const hasEnded = (): boolean => (child.exitCode ?? child.signalCode) !== null;
      const printsJson = line.endsWith('-w json');
      const hasStarted = (): boolean =>
        printsJson ? output.stdout.endsWith('\n') : endpoint.isUsed() || output.stderr.includes('init daemon');
      await until('the command to start', () => hasStarted() || hasEnded());
      expect(hasEnded(), output.stderr).toBe(false);
      if (printsJson) expect(JSON.parse(output.stdout)).toBeTypeOf('object');
      process.kill(
        isInit ? parseInt(readFileSync(`/proc/${child.pid}/task/${child.pid}/children`, 'utf8')) : child.pid!,
        'SIGTERM',
      );
      await expect.poll(hasEnded, { timeout: 15_000, interval: 10 }).toBe(true);
    },
  );
});
