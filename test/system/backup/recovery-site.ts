// A cluster of one member with its backup location, and the recoveries that the runbooks describe.
import { cpSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { type Client, connect } from '../../../src/client/index.ts';
import { runCli } from '../../support/command-line.ts';
import { type MemberProcess, scratch, startSingleMember } from '../../support/member.ts';
import { until } from '../../support/wait.mjs';

export async function tsetcd(...words: string[]) {
  const result = await runCli(words);
  expect(result, result.stderr).toMatchObject({ code: 0 });
  return result;
}

export class Site {
  readonly backups = join(scratch().dir, 'backups');
  readonly member: MemberProcess;
  readonly client: Client;

  constructor(member: MemberProcess) {
    this.member = member;
    this.client = connect({ endpoints: member.url, transport: 'builtin' });
    onTestFinished(() => this.client.close());
  }

  static async start(args: string[] = [], name = 'default'): Promise<Site> {
    const member = await startSingleMember({ name, args: ['--unsafe-no-fsync', ...args] });
    onTestFinished(member.remove);
    return new Site(member);
  }

  get dataDir(): string {
    return this.member.options.dataDir;
  }

  run(...words: string[]) {
    return tsetcd(`--endpoints=${this.member.url}`, ...words);
  }

  /** Returns the backup's manifest. */
  async backUp() {
    return JSON.parse((await this.run('backup', 'run', `--to=${this.backups}`, '-w=json')).stdout);
  }

  /** Copies the data directory as a crash would leave it, and returns the copy's path. */
  async copyData(): Promise<string> {
    const [copy, { pid }] = [join(scratch().dir, 'copy'), this.member];
    process.kill(pid, 'SIGSTOP');
    await until('the member to stop', () => /\) T /.test(readFileSync(`/proc/${pid}/stat`, 'utf8')));
    cpSync(this.dataDir, copy, { recursive: true });
    process.kill(pid, 'SIGCONT');
    return copy;
  }

  /** Kills the member, and replaces its data directory; without `copy`, by nothing. */
  async loseData(copy?: string): Promise<void> {
    await this.member.stop('SIGKILL');
    rmSync(this.dataDir, { recursive: true });
    if (copy !== undefined) renameSync(copy, this.dataDir);
  }

  async start(): Promise<void> {
    await this.member.start();
    await until('the client to reconnect', () =>
      this.client.get('any').then(
        () => true,
        () => false,
      ),
    );
  }

  async rescue(survivor: string): Promise<void> {
    await this.loseData(survivor);
    await tsetcd('cluster', 'rescue', this.dataDir, '--end-other-members', '--yes');
    await this.start();
  }

  async restore(...selection: string[]): Promise<void> {
    const { name, peerPort } = this.member.options;
    const peerUrl = `http://127.0.0.1:${peerPort}`;
    await this.loseData();
    await tsetcd(
      ...['backup', 'restore', `--from=${this.backups}`, `--data-dir=${this.dataDir}`, `--name=${name}`, ...selection],
      ...[`--initial-cluster=${name}=${peerUrl}`, `--initial-advertise-peer-urls=${peerUrl}`],
    );
    await this.start();
  }
}
