/** Runs one recorded scenario: starts its members, runs its commands, and compares their output with the recording. */
import { execFileSync, spawn, type ChildProcess } from 'node:child_process';
import {
  cpSync,
  existsSync,
  mkdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
  appendFileSync,
} from 'node:fs';
import { get as httpGet } from 'node:http';
import { get as httpsGet } from 'node:https';
import { join, resolve as resolvePath } from 'node:path';
import { freePorts, scratch, spawnServer } from '../../support/member.ts';
import { waitForStableLeader } from '../../support/net/stable-leader.ts';
import { sleep, until } from '../../support/wait.mjs';
import type { Scenario, Step } from './corpus.ts';
import { maskOutput, maskTables, normalizeStderr, protobufText, withoutLogs } from './masks.ts';

/** The programs under test. */
export interface Programs {
  readonly control: readonly string[];
  readonly util: readonly string[];
  readonly server: readonly string[];
  /** Whether one program acts as both etcdctl and etcdutl. If so, steps marked `split` are skipped. */
  readonly merged: boolean;
  /** If set, nothing is spawned. This works only for scenarios that run one command at a time. */
  readonly inProcess?: InProcessPrograms;
}

/** Runs members and commands inside the test process. */
export interface InProcessPrograms {
  /** Starts a member with these `server` flags. Resolves with a function that stops it. */
  start(flags: readonly string[]): Promise<() => Promise<void>>;
  run(
    tool: 'control' | 'util' | 'etcdctl',
    args: readonly string[],
    options: { cwd: string; env: NodeJS.ProcessEnv; stdin: Buffer | undefined },
  ): Promise<{ readonly exit: number; readonly stdout: Buffer; readonly stderr: Buffer }>;
}

export interface Difference {
  readonly step: string;
  readonly what: string;
  readonly want: unknown;
  readonly got: unknown;
}

/** A step's output with variable values masked, as stored in a recording. */
export type StepOutput = Partial<Record<'stdout' | 'stderr', string>> & { readonly exit?: number | string };

const stepMs = 30_000;
const exitOfSignal: Readonly<Record<string, number>> = { SIGHUP: 129, SIGINT: 130, SIGKILL: 137, SIGTERM: 143 };

type Vars = Record<string, string>;

/** Creates two CAs, a server certificate, and client certificates for the users alice and root. */
export function makeCertificates(dir: string): Vars {
  const openssl = (...args: string[]): void => void execFileSync('openssl', args, { cwd: dir, stdio: 'ignore' });
  const key = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:prime256v1', '-nodes'];
  for (const ca of ['ca', 'other'])
    openssl('req', '-x509', ...key, '-days', '3650', '-subj', `/CN=${ca}`, '-keyout', `${ca}.key`, '-out', `${ca}.pem`);
  const leaf = (name: string, commonName: string, extensions: string): void => {
    openssl('req', ...key, '-subj', `/CN=${commonName}`, '-keyout', `${name}.key`, '-out', `${name}.csr`);
    writeFileSync(join(dir, `${name}.ext`), extensions);
    const signer = ['-CA', 'ca.pem', '-CAkey', 'ca.key', '-CAcreateserial', '-days', '3650', '-extfile', `${name}.ext`];
    openssl('x509', '-req', '-in', `${name}.csr`, ...signer, '-out', `${name}.pem`);
  };
  leaf('server', 'server', 'extendedKeyUsage=serverAuth,clientAuth\nsubjectAltName=IP:127.0.0.1,DNS:localhost\n');
  leaf('client', 'alice', 'extendedKeyUsage=clientAuth\n');
  leaf('root', 'root', 'extendedKeyUsage=clientAuth\n');
  const at = (file: string): string => join(dir, file);
  return {
    ca: at('ca.pem'),
    otherCa: at('other.pem'),
    serverCert: at('server.pem'),
    serverKey: at('server.key'),
    clientCert: at('client.pem'),
    clientKey: at('client.key'),
    rootCert: at('root.pem'),
    rootKey: at('root.key'),
  };
}

function fill(text: string, vars: Vars): string {
  return text.replace(/\{([A-Za-z][A-Za-z0-9_.]*)\}/g, (whole, name: string) => vars[name] ?? whole);
}

/** A running command and its output so far. */
class Command {
  readonly child: ChildProcess;
  out = Buffer.alloc(0);
  err = Buffer.alloc(0);
  seenOut = 0;
  seenErr = 0;
  done = false;
  readonly exit: Promise<number | string>;

  constructor(
    words: readonly string[],
    options: { cwd: string; env: NodeJS.ProcessEnv; stdin: Buffer | undefined; keepOpen: boolean },
  ) {
    const [file = '', ...args] = words;
    this.child = spawn(file, args, {
      cwd: options.cwd,
      env: options.env,
      stdio: [options.stdin === undefined ? 'ignore' : 'pipe', 'pipe', 'pipe'],
      detached: true,
    });
    this.child.stdout?.on('data', (d: Buffer) => (this.out = Buffer.concat([this.out, d])));
    this.child.stderr?.on('data', (d: Buffer) => (this.err = Buffer.concat([this.err, d])));
    this.exit = new Promise((resolve) => {
      this.child.once('error', (error) => resolve(error.message));
      this.child.once('close', (code, signal) => {
        this.done = true;
        resolve(code ?? exitOfSignal[signal ?? ''] ?? String(signal));
      });
    });
    const { stdin } = this.child;
    stdin?.on('error', () => undefined);
    if (options.stdin !== undefined && options.stdin.length > 0) stdin?.write(options.stdin);
    if (!options.keepOpen) stdin?.end();
  }

  /** Kills the command and its child processes. */
  end(): void {
    if (this.done || this.child.pid === undefined) return;
    try {
      process.kill(-this.child.pid, 'SIGKILL');
    } catch {
      // The process has already exited.
    }
  }

  /** Resolves with the command's exit code, or with undefined if it is still running after `ms`. */
  async ended(ms: number): Promise<number | string | undefined> {
    const timer = sleep(ms).then(() => undefined);
    return Promise.race([this.exit, timer]);
  }
}

/** Matches the warning about deleting all keys, which the CLI prints only when invoked as `tsetcd`. */
const wholeKeySpaceWarning = /^Warning: the prefix is empty.*\n.* rollback .*\n/m;

/**
 * Detects an intended difference: for an unknown subcommand, `tsetcd` fails, whereas etcdctl prints its help and exits
 * with status 0.
 */
const isRefusedSubcommand = (step: Step, got: { exit?: unknown; stderr?: Buffer }): boolean =>
  (step.exit ?? 0) === 0 &&
  step.cmp?.stdout !== undefined &&
  got.exit === 1 &&
  /^(Error: unknown command|Unknown help topic) /.test(String(got.stderr));

/**
 * Under the name `tsetcd`, a count needs no `-w fields`, more commands print tables, and a transaction may have comments.
 * Such a step runs as `etcdctl`.
 */
const isAcceptedAsTsetcd = ({ run = [], stdin = '', exit }: Step): boolean =>
  (run.includes('--count-only') && !run.some((word) => word.endsWith('fields'))) ||
  (run.includes('table') && exit === 4) ||
  (run.includes('txn') && /^\s*#/m.test(stdin));

/** What `tsetcd` refuses before it sends anything. Such a step runs again under the name `etcdctl`. */
const refusalsOfTsetcd = [
  /^Error: unexpected argument /m,
  /^Error: .* command accepts no arguments$/m,
  /^Error: nothing was deleted: .* add --range/m,
  /^Error: nothing was done: /m,
  /^Error: --no-password and --new-user-password /m,
  /^Error: etcdclient: no available/m,
];
const isRefusedAsTsetcd = (stderr: Buffer): boolean => refusalsOfTsetcd.some((refusal) => refusal.test(String(stderr)));

interface Server {
  readonly name: string;
  readonly clientPort: number;
  readonly peerUrl: string;
  readonly clientUrl: string;
  dataDir: string;
  initialCluster: string;
  clusterState: string;
  child: ChildProcess | undefined;
  exited: Promise<unknown> | undefined;
  end?: () => Promise<void>;
}

export class ScenarioRun {
  readonly #programs: Programs;
  readonly #scenario: Scenario;
  readonly #place = scratch();
  readonly #vars: Vars = {};
  readonly #captures: Vars = {};
  readonly #background = new Map<string, Command>();
  #servers: Server[] = [];
  readonly #settleMs: number;
  readonly #certificates: () => Vars;
  readonly #recorded: Map<Step, StepOutput> | undefined;
  #differences: Difference[] = [];

  constructor(
    programs: Programs,
    scenario: Scenario,
    options: { settleMs: number; certificates: () => Vars; recorded?: Map<Step, StepOutput> | undefined },
  ) {
    this.#programs = programs;
    this.#scenario = scenario;
    this.#settleMs = options.settleMs;
    this.#certificates = options.certificates;
    this.#recorded = options.recorded;
  }

  /** Runs all steps, and resolves with the list of differences from the recording. */
  async run(): Promise<readonly Difference[]> {
    try {
      await this.#setUp();
      for (const step of this.#scenario.steps) {
        const before = this.#differences.length;
        await this.#step(step);
        // Stop after a failed step that later steps depend on.
        if (this.#differences.length > before && (step.capture !== undefined || step.must === true)) break;
      }
    } catch (error) {
      this.#differences.push({ step: 'run', what: 'failure', want: 'none', got: (error as Error).stack });
    } finally {
      await this.#tearDown();
    }
    return this.#differences;
  }

  get #spec(): Exclude<Scenario['server'], false | undefined> {
    return this.#scenario.server === false ? {} : (this.#scenario.server ?? {});
  }

  async #setUp(): Promise<void> {
    const { tls, members, second, spare } = this.#spec;
    const count = this.#scenario.server === false ? 0 : (members ?? 1);
    const names = [
      ...Array.from({ length: count }, (_, i) => `m${i + 1}`),
      ...(second === true ? ['dest'] : []),
      ...Array.from({ length: spare ?? 0 }, (_, i) => `x${i + 1}`),
    ];
    const ports = await freePorts(names.length * 2 + 1);
    const vars = this.#vars;
    vars['tmp'] = this.#place.dir;
    vars['freePort'] = String(ports.at(-1));
    if (tls !== undefined) Object.assign(vars, this.#certificates());
    this.#servers = names.map((name, i) => ({
      name,
      clientPort: ports[i * 2] ?? 0,
      clientUrl: `${tls !== undefined && name !== 'dest' ? 'https' : 'http'}://127.0.0.1:${ports[i * 2]}`,
      peerUrl: `http://127.0.0.1:${ports[i * 2 + 1]}`,
      dataDir: join(this.#place.dir, `${name}.data`),
      initialCluster: '',
      clusterState: 'new',
      child: undefined,
      exited: undefined,
    }));
    const group = this.#servers.filter((s) => s.name.startsWith('m'));
    const initial = group.map((s) => `${s.name}=${s.peerUrl}`).join(',');
    for (const s of this.#servers) s.initialCluster = s.name === 'dest' ? `dest=${s.peerUrl}` : initial;
    vars['initialCluster'] = initial;
    group.forEach((s, i) => {
      if (i === 0) this.#name('', s);
      if (group.length > 1) this.#name(String(i + 1), s);
    });
    for (const s of this.#servers)
      if (!group.includes(s)) this.#name(s.name === 'dest' ? 'Dest' : s.name.toUpperCase(), s);
    if (count > 1) vars['endpoints'] = group.map((s) => `127.0.0.1:${s.clientPort}`).join(',');
    const started = this.#servers.filter((s) => !s.name.startsWith('x'));
    for (const s of started) if (this.#programs.inProcess === undefined) this.#start(s, []);
    for (const s of started)
      if (this.#programs.inProcess !== undefined) s.end = await this.#programs.inProcess.start(this.#flags(s, []));
    await Promise.all(started.filter((s) => s.end === undefined).map((s) => this.#ready(s)));
    if (count > 1) await waitForStableLeader(group.map((s) => s.clientUrl));
  }

  #name(suffix: string, s: Server): void {
    Object.assign(this.#vars, {
      [`endpoint${suffix}`]: `127.0.0.1:${s.clientPort}`,
      [`endpointUrl${suffix}`]: s.clientUrl,
      [`peer${suffix}`]: s.peerUrl,
      [`dataDir${suffix}`]: s.dataDir,
      [`clientPort${suffix}`]: String(s.clientPort),
    });
  }

  #flags(s: Server, extra: readonly string[]): string[] {
    const { tls, args } = this.#spec;
    const flags = [
      // Use cheap password hashes to stay within etcdctl's five-second timeout. The cost does not affect the output.
      ...[
        '--bcrypt-cost=4',
        '--name',
        s.name,
        '--data-dir',
        s.dataDir,
        '--listen-client-urls',
        s.clientUrl,
        '--advertise-client-urls',
        s.clientUrl,
      ],
      ...[
        '--listen-peer-urls',
        s.peerUrl,
        '--initial-advertise-peer-urls',
        s.peerUrl,
        '--initial-cluster',
        s.initialCluster,
      ],
      ...['--initial-cluster-state', s.clusterState, '--initial-cluster-token', 'replay'],
      ...[...(args ?? []), ...extra].map((a) => fill(a, { ...this.#vars, name: s.name })),
    ];
    if (tls !== undefined && s.name !== 'dest') {
      flags.push('--cert-file', this.#vars['serverCert'] ?? '', '--key-file', this.#vars['serverKey'] ?? '');
      if (tls === 'mutual') flags.push('--client-cert-auth', '--trusted-ca-file', this.#vars['ca'] ?? '');
    }
    return flags;
  }

  #start(s: Server, extra: readonly string[]): void {
    const flags = this.#flags(s, extra);
    const { dir } = this.#place;
    const options = { logFile: join(dir, `server-${s.name}.log`), cwd: dir, env: this.#environment() };
    ({ child: s.child, exit: s.exited } = spawnServer([...this.#programs.server, ...flags], options));
  }

  async #ready(s: Server): Promise<void> {
    let ended = false;
    void s.exited?.then(() => (ended = true));
    await until(`${s.name} to serve`, async () => {
      if (ended)
        throw new Error(
          `${s.name} ended: ${readFileSync(join(this.#place.dir, `server-${s.name}.log`), 'utf8').slice(-1500)}`,
        );
      return [200, 404].includes(await this.#health(s));
    });
    // `downgrade` needs the cluster version, which may not be committed yet when a new member first reports healthy.
    if (this.#scenario.steps[0]?.run?.[0] === 'downgrade')
      await until('the cluster version', async () => {
        const response = await fetch(`${s.clientUrl}/version`);
        return !(await response.text()).includes('not_decided');
      });
  }

  #health(s: Server): Promise<number> {
    const url = `${s.clientUrl}/health?exclude=NOSPACE&exclude=CORRUPT`;
    const secure = url.startsWith('https');
    const tls = secure
      ? {
          rejectUnauthorized: false,
          cert: readFileSync(this.#vars['rootCert'] ?? ''),
          key: readFileSync(this.#vars['rootKey'] ?? ''),
        }
      : {};
    return new Promise((resolve) => {
      const request = (secure ? httpsGet : httpGet)(url, { timeout: 2000, agent: false, ...tls }, (response) => {
        response.resume();
        response.on('end', () => resolve(response.statusCode ?? 0));
      });
      request.on('timeout', () => request.destroy());
      request.on('error', () => resolve(0));
    });
  }

  async #stop(s: Server, signal: NodeJS.Signals): Promise<void> {
    await s.end?.();
    if (s.child === undefined) return;
    const { child } = s;
    child.kill(signal);
    const late = setTimeout(() => child.kill('SIGKILL'), 10_000);
    await s.exited;
    clearTimeout(late);
    s.child = undefined;
  }

  async #tearDown(): Promise<void> {
    for (const c of this.#background.values()) c.end();
    await Promise.all(this.#servers.map((s) => this.#stop(s, 'SIGKILL')));
    this.#place.remove();
  }

  #environment(): NodeJS.ProcessEnv {
    const { PATH } = process.env;
    return { PATH, HOME: this.#place.dir, TMPDIR: this.#place.dir, LANG: 'C.UTF-8', TERM: 'dumb', NO_COLOR: '1' };
  }

  get #names(): Vars {
    const out = { ...this.#vars, ...this.#captures };
    for (const [name, value] of Object.entries(this.#captures))
      if (/^[0-9a-f]{10,16}$/.test(value)) out[`${name}.dec`] = BigInt(`0x${value}`).toString();
    return out;
  }

  #line(step: Step): {
    readonly args: readonly string[];
    readonly env: NodeJS.ProcessEnv;
    readonly stdin: Buffer | undefined;
  } {
    const names = this.#names;
    const args = (step.run ?? []).map((a) => fill(a, names));
    const env = this.#environment();
    const endpoint = this.#spec.tls === undefined ? this.#vars['endpoint'] : this.#vars['endpointUrl'];
    if (step.tool !== 'utl' && endpoint !== undefined && !args.some((a) => /^--endpoints(=|$)/.test(a)))
      env['ETCDCTL_ENDPOINTS'] = endpoint;
    for (const [name, value] of Object.entries({ ...this.#scenario.env, ...step.env })) {
      if (value === null) delete env[name];
      else env[name] = fill(value, names);
    }
    const text = step.stdin_repeat === undefined ? step.stdin : step.stdin_repeat[0].repeat(step.stdin_repeat[1]);
    let stdin = step.stdin_b64 === undefined ? undefined : Buffer.from(step.stdin_b64, 'base64');
    if (text !== undefined) stdin = Buffer.from(fill(text, names));
    if (stdin === undefined && step.stdin_open === true) stdin = Buffer.alloc(0);
    return { args, env, stdin };
  }

  /** The words that start our program under the name `etcdctl`. */
  #linkEtcdctl(): readonly string[] {
    const { control } = this.#programs;
    const link = join(this.#place.dir, 'etcdctl');
    if (!existsSync(link)) symlinkSync(resolvePath(control.at(-1) ?? ''), link);
    return control.with(-1, link);
  }

  #launch(step: Step, asEtcdctl: boolean): Command {
    const { args, env, stdin } = this.#line(step);
    const control = asEtcdctl ? this.#linkEtcdctl() : this.#programs.control;
    const words = [...(step.tool === 'utl' ? this.#programs.util : control), ...args];
    return new Command(words, { cwd: this.#place.dir, env, stdin, keepOpen: step.stdin_open === true });
  }

  #report(step: Step, what: string, want: unknown, got: unknown): void {
    const { stdout: _o, stderr: _e, ...rest } = step;
    this.#differences.push({ step: JSON.stringify(rest).slice(0, 300), what, want, got });
  }

  #capture(step: Step, text: string): void {
    for (const [name, pattern] of Object.entries(step.capture ?? {})) {
      const value = new RegExp(pattern, 'm').exec(text)?.[1];
      if (value === undefined) this.#report(step, `capture ${name}`, pattern, text.slice(0, 300));
      else this.#captures[name] = value;
    }
  }

  #compare(step: Step, got: { exit?: number | string; stdout?: Buffer; stderr?: Buffer }): void {
    if (this.#recorded !== undefined) {
      const text = (stream: 'stdout' | 'stderr'): StepOutput => {
        const bytes = got[stream];
        return bytes === undefined ? {} : { [stream]: this.#normal(bytes, stream, step) };
      };
      this.#recorded.set(step, {
        ...(got.exit === undefined ? {} : { exit: got.exit }),
        ...text('stdout'),
        ...text('stderr'),
      });
      return;
    }
    if (this.#programs.merged && isRefusedSubcommand(step, got)) return;
    if (got.exit !== undefined && step.cmp?.exit !== 'ignore' && got.exit !== (step.exit ?? 0))
      this.#report(step, 'exit', step.exit ?? 0, got.exit);
    for (const stream of ['stdout', 'stderr'] as const) {
      const bytes = got[stream];
      if (bytes === undefined || step.cmp?.[stream] === 'ignore') continue;
      const whole = this.#normal(bytes, stream, step);
      const text = this.#programs.merged ? whole.replace(wholeKeySpaceWarning, '') : whole;
      if (text !== (step[stream] ?? '')) this.#report(step, stream, step[stream] ?? '', text);
    }
  }

  #normal(bytes: Buffer, stream: 'stdout' | 'stderr', step: Step): string {
    const mode = step.cmp?.[stream];
    const values = (text: string): string => this.#masked(this.#unfilled(text), step);
    if (stream === 'stdout' && step.as === 'protobuf') {
      const fields = values(protobufText(bytes) ?? `not protobuf: ${bytes.toString('hex')}`);
      return mode === 'sorted' ? fields.split('\n').sort().join('\n') : fields;
    }
    let text = bytes.toString('utf8');
    if (!Buffer.from(text, 'utf8').equals(bytes))
      text = [...bytes]
        .map((b) => (b < 0x80 ? String.fromCharCode(b) : `<x${b.toString(16).padStart(2, '0')}>`))
        .join('');
    if (mode === 'nonempty') return text.trim() === '' ? '' : '<nonempty>';
    if (stream === 'stderr') text = normalizeStderr(text);
    const tables = maskTables(text, values, mode === 'sorted');
    text = values(tables);
    if (mode === 'first') return `${text.split('\n')[0]}\n`;
    if (mode === 'errors') return (text.match(/^Error:.*\n/gm) ?? []).join('');
    if (mode === 'sorted' && !text.includes('┌')) {
      const lines = text.split('\n');
      if (text.endsWith('\n')) lines.pop();
      return lines.sort().join('\n') + (text.endsWith('\n') ? '\n' : '');
    }
    return text;
  }

  #masked(text: string, step: Step): string {
    const variable = { ...this.#scenario.env, ...step.env }['ETCDCTL_HEX'] ?? '';
    let out = maskOutput(
      text,
      (step.run ?? []).some((a) => a === '--hex' || a === '--hex=true') || ['true', '1'].includes(variable),
    );
    for (const [pattern, replacement] of [...(this.#scenario.mask ?? []), ...(step.mask ?? [])])
      out = out.replace(new RegExp(pattern, 'gm'), replacement);
    return out;
  }

  /** Replaces the values specific to this run with the recording's `{name}` placeholders. */
  #unfilled(text: string): string {
    const pairs: [string, string][] = [];
    for (const [name, value] of Object.entries(this.#captures)) {
      if (value.length < 5) continue;
      pairs.push([value, `{${name}}`]);
      if (/^[0-9a-f]{10,16}$/.test(value))
        pairs.push([value.padStart(16, '0'), `{${name}}`], [BigInt(`0x${value}`).toString(), `{${name}.dec}`]);
    }
    const own = Object.entries(this.#vars)
      .filter(([name]) =>
        /^(endpointUrl|endpoint|peer|dataDir|tmp|ca|otherCa|(server|client|root)(Cert|Key)|endpoints)(Dest|X?\d)?$/.test(
          name,
        ),
      )
      .map(([name, value]): [string, string] => [value, `{${name}}`])
      .sort((a, b) => b[0].length - a[0].length || a[1].length - b[1].length);
    const named = [...pairs, ...own].reduce(
      (out, [value, name]) => (value === '' ? out : out.split(value).join(name)),
      text,
    );
    // The lookarounds keep the pattern from matching a JSON number that happens to start with the port's digits.
    return named.replace(new RegExp(`(?<!"):${this.#vars['freePort']}(?!\\d)`, 'g'), ':{freePort}');
  }

  async #step(step: Step): Promise<void> {
    if (step.split === true && this.#programs.merged) return;
    if (step.run !== undefined) return this.#runStep(step);
    if (step.expect !== undefined) return this.#expectStep(step, this.#command(step.expect));
    if (step.send !== undefined) {
      const { stdin } = this.#command(step.send).child;
      if (step.text !== undefined) stdin?.write(fill(step.text, this.#names));
      if (step.close === true) stdin?.end();
      if (step.settle === true) await sleep(this.#settleMs);
      return;
    }
    const ending = step.kill ?? step.wait;
    if (ending !== undefined) return this.#endStep(step, this.#command(ending));
    if (step.server !== undefined) return this.#serverStep(step);
    if (step.sleep !== undefined) return sleep(step.sleep);
    if (step.file !== undefined) return this.#fileStep(step, fill(step.file, this.#names));
    throw new Error(`step not understood: ${JSON.stringify(step)}`);
  }

  #command(name: string): Command {
    const command = this.#background.get(name);
    if (command === undefined) throw new Error(`no command ${name}`);
    return command;
  }

  async #runStep(step: Step, asEtcdctl = this.#programs.merged && isAcceptedAsTsetcd(step)): Promise<void> {
    const { inProcess, merged } = this.#programs;
    const mustRepeat = (stderr: Buffer): boolean => merged && !asEtcdctl && isRefusedAsTsetcd(stderr);
    if (inProcess !== undefined) {
      const { args, env, stdin } = this.#line(step);
      const said = await inProcess.run(step.tool === 'utl' ? 'util' : asEtcdctl ? 'etcdctl' : 'control', args, {
        cwd: this.#place.dir,
        env,
        stdin,
      });
      if (mustRepeat(said.stderr)) return this.#runStep(step, true);
      this.#capture(step, said.stdout.toString('utf8'));
      return this.#compare(step, said);
    }
    const command = this.#launch(step, asEtcdctl);
    if (step.background !== undefined) {
      this.#background.set(step.background, command);
      if (step.settle === true) await sleep(this.#settleMs);
      return;
    }
    const exit = await command.ended(step.timeout ?? stepMs);
    if (exit === undefined) {
      command.end();
      await command.exit;
      this.#report(step, 'time', 'an end', 'still running');
      return;
    }
    if (mustRepeat(command.err)) return this.#runStep(step, true);
    this.#capture(step, command.out.toString('utf8'));
    this.#compare(step, { exit, stdout: command.out, stderr: command.err });
  }

  async #expectStep(step: Step, command: Command): Promise<void> {
    const count = (text: string): number => text.split('\n').length - 1;
    const wanted = step.lines ?? count(step.stdout ?? '');
    const errors = step.errLines ?? 0;
    const end = Date.now() + (step.timeout ?? 10_000);
    const enough = (): boolean =>
      count(command.out.subarray(command.seenOut).toString('latin1')) >= wanted &&
      count(withoutLogs(command.err.subarray(command.seenErr).toString('utf8'))) >= errors;
    while (!enough() && !command.done && Date.now() < end) await sleep(10);
    if (step.quiet !== undefined) await sleep(step.quiet);
    const stdout = command.out.subarray(command.seenOut);
    command.seenOut = command.out.length;
    this.#capture(step, stdout.toString('utf8'));
    const stderr = errors > 0 ? command.err.subarray(command.seenErr) : undefined;
    if (errors > 0) command.seenErr = command.err.length;
    this.#compare(step, stderr === undefined ? { stdout } : { stdout, stderr });
  }

  async #endStep(step: Step, command: Command): Promise<void> {
    if (step.kill !== undefined && !command.done) {
      // On a busy machine the command may be slower than in the recording, so wait for its output before killing it.
      const isSilent = (): boolean => command.out.length === command.seenOut && !command.done;
      for (const end = Date.now() + stepMs; (step.stdout ?? '') !== '' && isSilent() && Date.now() < end;)
        await sleep(10);
      command.child.kill(step.signal ?? 'SIGINT');
    }
    const exit = await command.ended(step.timeout ?? stepMs);
    if (exit === undefined) {
      command.end();
      await command.exit;
      this.#report(step, 'time', 'an end', 'still running');
      return;
    }
    const stdout = command.out.subarray(command.seenOut);
    this.#capture(step, stdout.toString('utf8'));
    this.#compare(step, { exit, stdout, stderr: command.err.subarray(command.seenErr) });
  }

  async #serverStep(step: Step): Promise<void> {
    const server = this.#servers.find((s) => s.name === (step.member ?? this.#servers[0]?.name));
    if (server === undefined) throw new Error(`no member ${step.member}`);
    if (step.server === 'stop') return this.#stop(server, step.signal ?? 'SIGTERM');
    if (step.dataDir !== undefined) server.dataDir = fill(step.dataDir, this.#names);
    if (step.initialCluster !== undefined) server.initialCluster = fill(step.initialCluster, this.#names);
    if (step.clusterState !== undefined) server.clusterState = step.clusterState;
    this.#start(server, step.args ?? []);
    if (step.ready !== false) await this.#ready(server);
  }

  #fileStep(step: Step, file: string): void {
    if (step.text !== undefined) writeFileSync(file, step.text);
    if (step.b64 !== undefined) writeFileSync(file, Buffer.from(step.b64, 'base64'));
    if (step.copyFrom !== undefined) cpSync(fill(step.copyFrom, this.#names), file, { recursive: true });
    if (step.append !== undefined) appendFileSync(file, step.append);
    if (step.flip !== undefined) {
      const bytes = readFileSync(file);
      const at = (step.flip + bytes.length) % bytes.length;
      bytes[at] = (bytes[at] ?? 0) ^ 0xff;
      writeFileSync(file, bytes);
    }
    if (step.truncate !== undefined)
      truncateSync(file, step.truncate < 0 ? statSync(file).size + step.truncate : step.truncate);
    if (step.mkdir === true) mkdirSync(file, { recursive: true });
    if (step.remove === true) rmSync(file, { recursive: true, force: true });
    const there = existsSync(file);
    if (step.exists !== undefined && there !== step.exists) this.#report(step, 'exists', step.exists, there);
    const mode = there ? `0${(statSync(file).mode & 0o777).toString(8)}` : 'missing';
    if (step.mode !== undefined && mode !== step.mode) this.#report(step, 'mode', step.mode, mode);
    if (step.sizeMod !== undefined) {
      const rest = there ? statSync(file).size % step.sizeMod[0] : -1;
      if (rest !== step.sizeMod[1]) this.#report(step, `size modulo ${step.sizeMod[0]}`, step.sizeMod[1], rest);
    }
  }
}
