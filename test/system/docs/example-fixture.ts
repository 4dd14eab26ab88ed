/**
 * Provides a directory and an in-memory member, containing the files and keys that the command reference's examples
 * use.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { expect } from 'vitest';
import { startMember, type EmbeddedMember } from '../../../src/server/embed.ts';
import { runCli } from '../../support/command-line.ts';
import { freePorts, program, scratch } from '../../support/member.ts';
import { atTestEnd } from '../../support/teardown.ts';
import { findExternalTarget } from './session.ts';

const succeeds = '#!/bin/sh\necho "ran $0"\n';
const keepsRunning = `${succeeds}exec sleep 60\n`;
const files = {
  'app.json': '{}',
  'backup.key': '0123456789abcdef'.repeat(4),
  'commands.txt': 'get greeting\n',
  'application.yml': 'server: {port: 80}\n',
  'config/app.yaml': 'app/port: 80\n',
  'etcd.conf.yml': 'name: m1\n',
  'secret.txt': 'secret\n',
  'seed.yaml': 'app/port: 80\n',
  'upstream.tmpl': '{{range .kvs}}server {{.value}};{{end}}',
  shop: keepsRunning,
  server: keepsRunning,
  ...Object.fromEntries(
    ['backup.sh', 'next-step', 'bin/nginx', 'bin/pg_isready', 'bin/xdg-open'].map((f) => [f, succeeds]),
  ),
};
const keys = {
  greeting: 'hello',
  'config/app': '{"port":80}',
  'config/app.yaml': 'db: 127.0.0.1',
  'config/live/port': '80',
  'config/shop/PORT': '80',
  'deploy/state': 'ready',
  'jobs/import/done': '',
  'services/old/port': '80',
  'services/web-1': 'up',
  'sessions/1': 'x'.repeat(200_000),
  'web/1': '127.0.0.1:80',
};

export class ExampleFixture {
  readonly #scratch = scratch();
  readonly dir = this.#scratch.dir;
  /**
   * The environment variables for commands, also substituted for `$NAME` in command lines. `FREE1` and `FREE2` hold
   * unused local addresses.
   */
  readonly env: Record<string, string> = {
    PATH: [join(this.dir, 'bin'), process.env['PATH']].join(delimiter),
    HOME: this.dir,
    XDG_CONFIG_HOME: join(this.dir, '.config'),
    TMPDIR: this.dir,
    VISUAL: 'true',
  };
  member!: EmbeddedMember;

  /** Creates a fixture, which is cleaned up automatically when the current test ends. */
  static async open(): Promise<ExampleFixture> {
    const fixture = new ExampleFixture();
    atTestEnd(fixture.#scratch.remove);
    for (const [name, text] of Object.entries(files)) {
      mkdirSync(dirname(join(fixture.dir, name)), { recursive: true });
      writeFileSync(join(fixture.dir, name), text, { mode: 0o700 });
    }
    mkdirSync(join(fixture.dir, 'mnt'));
    symlinkSync(program, join(fixture.dir, 'bin/tsetcd'));
    for (const [i, port] of (await freePorts(2)).entries()) fixture.env[`FREE${i + 1}`] = `127.0.0.1:${port}`;
    fixture.member = await fixture.startMember('ENDPOINT');
    for (const [key, value] of Object.entries(keys)) await fixture.member.client.put(key, value);
    return fixture;
  }

  /** Starts a member, and sets `variable` to its address. */
  async startMember(variable: string, flags = {}): Promise<EmbeddedMember> {
    const [port] = await freePorts(1);
    const member = await startMember({
      listen: `${'cert-file' in flags ? 'https' : 'http'}://127.0.0.1:${port}`,
      flags,
    });
    atTestEnd(() => member.close());
    this.env[variable] = `127.0.0.1:${port}`;
    return member;
  }

  /** Runs a tsetcd command in this process. It must succeed. */
  async run(line: string): Promise<string> {
    const { code, stdout, stderr } = await runCli(this.#expand(line).split(' '), this.#options(line));
    expect(code, `${line}: ${stderr}`).toBe(0);
    return stdout;
  }

  /** Starts a command line in bash. The result's `status` is undefined until it has ended. */
  startShell(line: string, stdin: string): { output: string; status: number | string | undefined } {
    const child = spawn('bash', ['--norc', '-o', 'pipefail', '-c', this.#expand(line)], {
      ...this.#options(line),
      detached: true,
    });
    const shell = { output: '', status: undefined };
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (shell.output += text));
    child.stdin.on('error', () => undefined).end(stdin);
    const closed = once(child, 'close').then(([code, signal]) => (shell.status = code ?? signal));
    atTestEnd(() => {
      // Signal the process group, which includes all parts of a pipeline.
      if (child.exitCode === null && child.signalCode === null) process.kill(-child.pid!);
      return closed;
    });
    return shell;
  }

  #options(line: string): { cwd: string; env: NodeJS.ProcessEnv } {
    const namesCluster = /--(endpoints|context)=|\bcontext /.test(line);
    return {
      cwd: this.dir,
      env: { ...this.env, ...(namesCluster ? {} : { ETCDCTL_ENDPOINTS: this.env['ENDPOINT'] }) },
    };
  }

  #expand(line: string): string {
    const expanded = line.replace(/\$(\w+)/g, (text, name: string) => this.env[name] ?? text);
    // If AWS_ENDPOINT_URL is set, s3:// URLs refer to a local test server and are allowed.
    const checked = 'AWS_ENDPOINT_URL' in this.env ? expanded.replaceAll('s3://', '') : expanded;
    expect(findExternalTarget(checked), 'an external address').toBeUndefined();
    expect(checked, 'a path or port that belongs to the machine').not.toMatch(
      /[ =]\/(?!registry\/)|0\.0\.0\.0|:23(79|80)\b/,
    );
    return expanded;
  }
}
