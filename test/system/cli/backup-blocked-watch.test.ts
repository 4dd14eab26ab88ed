// Tests `backup run --continuous` when its watch connection is lost and cannot be reopened, while other calls still
// work. This happens behind a proxy at its connection limit, or after a certificate expires.
// @module-tag slow
import { spawn } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { connect as dial, createServer, type AddressInfo, type Socket } from 'node:net';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { Auth } from '../../../src/api/gen/methods.ts';
import { connect } from '../../../src/client/index.ts';
import { runCli } from '../../support/command-line.ts';
import { startSingleMember, launcher, program, scratch } from '../../support/member.ts';
import { until } from '../../support/wait.mjs';

/**
 * A TCP proxy that can be shut. It then closes the connections that carry a watch and refuses new connections, while
 * all other connections stay open.
 */
class Door {
  readonly #server = createServer((client) => this.#accept(client));
  readonly #watches = new Set<Socket>();
  readonly #port: number;
  isShut = false;
  refused = 0;

  constructor(port: number) {
    this.#port = port;
  }

  async open(): Promise<string> {
    await new Promise<void>((resolve) => this.#server.listen(0, '127.0.0.1', resolve));
    return `127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  #accept(client: Socket): void {
    if (this.isShut) {
      this.refused++;
      client.destroy();
      return;
    }
    const member = dial(this.#port, '127.0.0.1');
    client.on('data', (bytes) => {
      if (bytes.includes('etcdserverpb.Watch/Watch')) this.#watches.add(client);
    });
    client.pipe(member).pipe(client);
    for (const [one, other] of [
      [client, member],
      [member, client],
    ] as const) {
      one.on('error', () => undefined);
      one.on('close', () => other.destroy());
    }
  }

  shut(): void {
    this.isShut = true;
    for (const client of this.#watches) client.destroy();
    this.#watches.clear();
  }

  close(): void {
    this.#server.close();
  }
}

const temp = scratch();
afterAll(() => temp.remove());

it(
  'continuous backup reports a watch that cannot reconnect, and resumes once it can',
  { timeout: 120_000 },
  async () => {
    const member = await startSingleMember();
    const client = connect({ endpoints: [member.endpoint] });
    const door = new Door(member.options.clientPort);
    const env = { ...process.env, ETCDCTL_ENDPOINTS: await door.open(), NO_COLOR: '1', TMPDIR: temp.dir };
    const follow = (): {
      readonly ended: Promise<number | null>;
      readonly told: () => string;
      readonly stop: () => void;
    } => {
      const run = spawn(launcher, [program, 'backup', 'run', '--to=place', '--continuous'], {
        cwd: temp.dir,
        env,
      });
      let told = '';
      for (const stream of [run.stdout, run.stderr]) stream.on('data', (d: Buffer) => (told += d.toString()));
      const ended = new Promise<number | null>((resolve) => run.once('close', resolve));
      return { ended, told: () => told, stop: () => run.kill('SIGTERM') };
    };
    const list = async (...flags: string[]): Promise<string> => {
      const { stdout, stderr } = await runCli(['backup', 'list', '--from=place', ...flags], { cwd: temp.dir });
      return stdout + stderr;
    };
    const fault = /changes after revision \d+ do not arrive: .*connection/;

    const first = follow();
    await until('the backup to begin', () => first.told().includes('following every change'));
    door.shut();
    const { revision } = (await client.put('k', 'behind the door')).header;
    await until('the backup to say it', () => fault.test(first.told()));
    expect(first.told()).toMatch(/the run keeps trying$/m);
    await until('the place to show it', async () => fault.test(await list()));
    expect(await list('-w', 'json')).toMatch(fault);
    const { refused } = door;
    await until('more attempts', () => door.refused > refused + 1);
    door.isShut = false;
    await until('the changes to arrive', () =>
      first.told().includes(`the backup is complete up to revision ${revision}`),
    );
    expect(first.told().match(/do not arrive/g)).toHaveLength(1);
    await until('the place to show it', async () => !(await list()).includes('do not arrive'));

    door.shut();
    await client.put('k', 'never seen');
    await until('the backup to say it again', () => first.told().match(/do not arrive/g)?.length === 2);
    first.stop();
    expect(await first.ended, first.told()).toBe(1);
    expect(first.told()).toMatch(
      new RegExp(`Error: changes after revision ${revision} do not arrive: .* may be missing$`, 'm'),
    );
    expect(await list()).toMatch(fault);

    door.isShut = false;
    const second = follow();
    await until('the next run to go on', () => second.told().includes('resuming the continuous backup'));
    second.stop();
    expect(await second.ended, second.told()).toBe(0);
    expect(await list()).not.toContain('do not arrive');
    const shown = await runCli(['backup', 'show', 'k', '--from=place'], { cwd: temp.dir });
    expect(shown.stdout).toBe('k\nnever seen\n');
    expect(readdirSync(join(temp.dir, 'place')).filter((name) => name.endsWith('.db'))).toHaveLength(1);
    door.close();
    client.close();
  },
);

it(
  'continuous backup reports missing credentials when auth is enabled while it runs',
  { timeout: 60_000 },
  async () => {
    const member = await startSingleMember();
    const client = connect({ endpoints: [member.endpoint] });
    const env = { ...process.env, ETCDCTL_ENDPOINTS: member.endpoint, NO_COLOR: '1', TMPDIR: temp.dir };
    const run = spawn(launcher, [program, 'backup', 'run', '--to=users', '--continuous'], {
      cwd: temp.dir,
      env,
    });
    let told = '';
    for (const stream of [run.stdout, run.stderr]) stream.on('data', (d: Buffer) => (told += d.toString()));
    await until('the backup to begin', () => told.includes('following every change'));
    await client.call(Auth.userAdd, { name: 'root', password: 'secret' });
    await client.call(Auth.userGrantRole, { user: 'root', role: 'root' });
    await client.call(Auth.authEnable, {});
    await until('the backup to say it', () => told.includes('user name is empty'));
    run.kill('SIGKILL');
    client.close();
  },
);
