// Tests `backup run --continuous` against tsetcd and etcd under random transactions, while the backup and the member
// are killed. Each restored revision must have the cluster's hash. TSETCD_FULL=1 runs more transactions, and
// TSETCD_SEED selects different ones.
// @module-tag slow
// @module-tag first
// @module-tag long
import { type ChildProcess, spawn } from 'node:child_process';
import { cpSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import type { RequestOp } from '../../../src/api/gen/etcdserverpb.ts';
import { KV, Maintenance } from '../../../src/api/gen/methods.ts';
import type { MessageInit } from '../../../src/api/proto-io.ts';
import { type Client, connect } from '../../../src/client/index.ts';
import type { BackupChainState } from '../../../src/backup/continuous/chain-state.ts';
import {
  parseSegmentFile,
  parseSegmentName,
  encodeSegmentFile,
  type ParsedSegmentName,
  formatSegmentName,
} from '../../../src/backup/continuous/segment.ts';
import * as signals from '../../../src/commands/process/signals.ts';
import { computeOfflineHashKv, createOfflineToolContext } from '../../../src/commands/util/offline.ts';
import { TestCA } from '../../support/certificates.ts';
import { runCli } from '../../support/command-line.ts';
import {
  freePorts,
  MemberProcess,
  startSingleMember,
  launcher,
  program,
  referenceProgram,
  run,
  scratch,
} from '../../support/member.ts';
import { random } from '../../support/random.ts';
import { until } from '../../support/wait.mjs';
import { exitsWith, parseFailure, jsonErrors } from '../../support/error-reason.ts';

const kinds = (['tsetcd', 'etcd'] as const).filter(
  (kind) => kind === 'tsetcd' || referenceProgram('etcd') !== undefined,
);
const steps = process.env['TSETCD_FULL'] === '1' ? 5000 : 200;
const seed = Number(process.env['TSETCD_SEED'] ?? 1);
const moments = process.env['TSETCD_FULL'] === '1' ? 1000 : 6;

/** A `backup run --continuous` process, which runs until the test stops it. */
class Following {
  readonly child: ChildProcess;
  told = '';
  readonly #ended: Promise<number | null>;

  /** @param to  the member's endpoint, or the environment variables for a TLS connection */
  constructor(dir: string, to: string | NodeJS.ProcessEnv, ...flags: string[]) {
    const where = typeof to === 'string' ? { ETCDCTL_ENDPOINTS: to } : to;
    const env = { ...process.env, ...where, NO_COLOR: '1', TMPDIR: dir };
    const place = flags.some((flag) => flag.startsWith('--to')) ? [] : ['--to=place'];
    this.child = spawn(launcher, [program, 'backup', 'run', ...place, '--continuous', ...flags], {
      cwd: dir,
      env,
    });
    for (const stream of [this.child.stdout, this.child.stderr])
      stream?.on('data', (d: Buffer) => (this.told += d.toString()));
    this.#ended = new Promise((resolve) => this.child.once('close', resolve));
  }

  async ready(how = /^(following every change|resuming the continuous backup)/m): Promise<this> {
    await until(`the backup to say ${how}`, () => how.test(this.told));
    return this;
  }

  async end(signal: NodeJS.Signals): Promise<number | null> {
    this.child.kill(signal);
    return this.#ended;
  }
}

describe.each(kinds)('continuous backup of %s', { timeout: 120_000 + steps * 100 + moments * 2000 }, (kind) => {
  let member: MemberProcess & { remove(): Promise<void> };
  let client: Client;
  const temp = scratch();
  const ca = new TestCA(join(temp.dir, 'ca'));
  let secure: NodeJS.ProcessEnv;
  let restored = 0;
  let followed = 0;

  beforeAll(async () => {
    const [clientPort = 0, tlsPort = 0] = await freePorts(2);
    const { cert, key } = ca.issue('member', { san: 'IP:127.0.0.1' });
    const urls = `http://127.0.0.1:${clientPort},https://127.0.0.1:${tlsPort}`;
    const args = [
      '--listen-client-urls',
      urls,
      '--advertise-client-urls',
      urls,
      '--cert-file',
      cert,
      '--key-file',
      key,
    ];
    member = await startSingleMember({ kind, clientPort, args });
    client = connect({ endpoints: [member.endpoint] });
    secure = { ETCDCTL_ENDPOINTS: `https://127.0.0.1:${tlsPort}`, ETCDCTL_CACERT: ca.ca };
  });
  afterAll(() => client.close());

  /** Starts a continuous backup. Successive calls alternate between TLS and plain TCP. */
  const follow = (...flags: string[]): Promise<Following> =>
    new Following(temp.dir, followed++ % 2 === 0 ? secure : member.endpoint, ...flags).ready();

  /** Restores the backup with these flags, and returns the hash and revision of the restored store. */
  async function hashOf(...flags: string[]): Promise<{ readonly hash: number; readonly revision: number }> {
    const dataDir = join(temp.dir, `restored-${++restored}`);
    const made = await runCli(
      ['backup', 'restore', '--from=place', '--bump-revision=0', `--data-dir=${dataDir}`, ...flags],
      {
        cwd: temp.dir,
      },
    );
    expect(made.code, made.stderr).toBe(0);
    const { hash, hashRevision } = await computeOfflineHashKv(createOfflineToolContext(0), dataDir, 0);
    return { hash, revision: hashRevision };
  }

  const revisionNow = async (): Promise<number> => (await client.get('x')).header.revision;

  it('restores random revisions with the same hash as the cluster', { tags: ['short'] }, async () => {
    const next = random(seed);
    const below = (n: number): number => Math.floor(next() * n);
    const leases: bigint[] = [];
    const put = (): MessageInit<RequestOp> => ({
      requestPut: {
        key: Buffer.from(`put/${below(20)}`),
        value: Buffer.alloc(below(300), below(256)),
        lease: below(4) === 0 ? (leases[below(leases.length)] ?? 0n) : 0n,
      },
    });
    /**
     * Builds a random transaction. The server allows a put and a delete of one key only in separate nested
     * transactions.
     */
    const transaction = (): MessageInit<RequestOp>[] => {
      const puts = new Map(Array.from({ length: below(6) }, put).map((op) => [String(op.requestPut?.key), op]));
      const from = below(12);
      const removed = {
        requestDeleteRange: { key: Buffer.from(`gone/${from}`), rangeEnd: Buffer.from(`gone/${from + below(3)}z`) },
      };
      const made = { requestPut: { key: Buffer.from(`gone/${below(20)}`), value: Buffer.from('x') } };
      if (below(8) === 0)
        return [
          { requestTxn: { success: [made] } },
          { requestTxn: { success: [{ requestDeleteRange: made.requestPut }] } },
        ];
      const last = below(2) === 0 ? removed : made;
      return below(4) === 0 ? [{ requestTxn: { success: [...puts.values()] } }, last] : [last, ...puts.values()];
    };
    const step = async (): Promise<void> => {
      if (below(20) === 0) leases.push((await client.grantLease(1000 + leases.length)).ID);
      if (below(40) === 0 && leases.length > 1) await client.revokeLease(leases.shift() as bigint);
      await client.call(KV.txn, { success: transaction() });
    };
    for (let i = 0; i < 20; i++) await step();
    const reported: string[] = [];
    let backup = await follow();
    const first = await revisionNow();
    for (let i = 0; i < steps; i++) {
      await step();
      if (below(steps) < 4) {
        await backup.end('SIGKILL');
        reported.push(backup.told);
        for (let n = below(5); n > 0; n--) await step();
        backup = await follow();
      } else if (below(steps) < 2) {
        await member.stop('SIGKILL');
        await member.start();
      }
    }
    const last = await revisionNow();
    reported.push(backup.told);
    expect(await backup.end('SIGTERM'), backup.told).toBe(0);
    // Neither lost connections nor killed backup processes may have triggered a second full backup (a `.db` file).
    expect(
      readdirSync(join(temp.dir, 'place')).filter((name) => name.endsWith('.db')),
      reported.join('\n'),
    ).toHaveLength(1);
    expect(await hashOf()).toMatchObject({ revision: last });
    for (let i = 0; i < moments; i++) {
      const revision = i === 0 ? last : first + below(last - first);
      const { hash } = await client.call(Maintenance.hashKV, { revision });
      expect(await hashOf(`--revision=${revision}`), `TSETCD_SEED=${seed}, revision ${revision}`).toEqual({
        hash,
        revision,
      });
    }
  });

  it.each(['TLS', 'TCP'])('captures every change of write bursts and single writes over %s', async (way) => {
    const following = await new Following(temp.dir, way === 'TLS' ? secure : member.endpoint).ready();
    const value = 'x'.repeat(256);
    for (const count of [1, 50, 2000, 1]) {
      for (let i = 0; i < count; i += 50)
        await Promise.all(Array.from({ length: Math.min(50, count) }, (_, n) => client.put(`rush/${i + n}`, value)));
    }
    const revision = await revisionNow();
    expect(await following.end('SIGTERM'), following.told).toBe(0);
    expect(await hashOf()).toEqual({ revision, hash: (await client.call(Maintenance.hashKV, {})).hash });
  });

  /** Runs a `backup` subcommand, and returns its output. */
  const backup = async (...words: string[]): Promise<string> => {
    const { code, stdout, stderr } = await runCli(['backup', ...words, '--from=place'], {
      cwd: temp.dir,
      env: { ETCDCTL_ENDPOINTS: member.endpoint },
    });
    expect(code, stderr).toBe(0);
    return stdout;
  };

  it('keeps the latest change when a one-off backup is taken while it runs', async () => {
    const following = await follow();
    await client.put('newest', 'early');
    await runCli(['backup', 'run', '--to=place'], { cwd: temp.dir, env: { ETCDCTL_ENDPOINTS: member.endpoint } });
    await client.put('newest', 'late');
    await following.end('SIGTERM');
    expect(await backup('show', 'newest')).toBe('newest\nlate\n');
    expect(await backup('show', 'newest', '--at=0s')).toBe('newest\nlate\n');
  });

  it('uses a one-off backup for an --at time when the continuous backup was down', async () => {
    const options = { cwd: temp.dir, env: { ETCDCTL_ENDPOINTS: member.endpoint } };
    await client.put('outage', 'before');
    await (await follow('--to=outage')).end('SIGTERM');
    await client.put('outage', 'during');
    await runCli(['backup', 'run', '--to=outage'], options);
    const atMs = Date.now();
    await until('the next second', () => Date.now() > atMs + 1000);
    await client.put('outage', 'after');
    await (await follow('--to=outage')).end('SIGTERM');
    const show = (at: string): ReturnType<typeof runCli> =>
      runCli(['backup', 'show', 'outage', '--from=outage', at], options);
    const shown = await show(`--at=${new Date(atMs).toISOString()}`);
    expect([shown.stdout, shown.stderr]).toEqual(['outage\nduring\n', expect.not.stringContaining('is older')]);
    expect((await show('--at=0s')).stdout).toBe('outage\nafter\n');
  });

  it('refuses to run if ETCDCTL_NAMESPACE names a prefix, and backs up all keys if it is "*"', async () => {
    const inNamespace = (name: string) => ({ ETCDCTL_ENDPOINTS: member.endpoint, ETCDCTL_NAMESPACE: name });
    const words = ['backup', 'run', '--to=namespaced', '--continuous'];
    const refused = await runCli(words, { cwd: temp.dir, env: inNamespace('app/') });
    expect(refused).toMatchObject({ code: 128, stderr: expect.stringContaining('namespace') });
    const following = await new Following(temp.dir, inNamespace('*'), '--to=namespaced').ready();
    await client.put('elsewhere', '1');
    expect(await following.end('SIGTERM'), following.told).toBe(0);
    const shown = await runCli(['backup', 'show', 'elsewhere', '--from=namespaced'], { cwd: temp.dir });
    expect(shown.stdout, shown.stderr).toBe('elsewhere\n1\n');
  });

  it('saves pending changes even when it is stopped during start-up', async () => {
    await (await follow()).end('SIGTERM');
    await client.put('newest', 'latest');
    const signal = vi.spyOn(signals, 'createStopSignal').mockReturnValue(AbortSignal.abort());
    const words = ['backup', 'run', '--to=place', '--continuous'];
    const { code, stderr } = await runCli(words, { cwd: temp.dir, env: { ETCDCTL_ENDPOINTS: member.endpoint } });
    signal.mockRestore();
    expect(code, stderr).toBe(0);
    expect(await backup('show', 'newest')).toBe('newest\nlatest\n');
  });

  it('shows later changes in `history` when two backups have the same revision', async () => {
    await client.put('quiet', '1');
    const following = await follow('--to=quiet');
    await runCli(['backup', 'run', '--to=quiet'], { cwd: temp.dir, env: { ETCDCTL_ENDPOINTS: member.endpoint } });
    await client.put('quiet', '2');
    expect(await following.end('SIGTERM'), following.told).toBe(0);
    const past = await runCli(['history', 'quiet', '--from=quiet'], { cwd: temp.dir });
    expect([past.stdout.match(/\d$/gm), past.stderr]).toEqual([['1', '2'], '']);
  });

  it('applies the namespace in `backup show` so that `apply` restores the same keys', async () => {
    const following = await follow('--to=teams');
    await client.put('team/settings/a', 'own');
    const { revision } = (await client.put('settings/b', 'foreign')).header;
    await client.put('team/settings/a', 'broken');
    expect(await following.end('SIGTERM'), following.told).toBe(0);
    const options = { cwd: temp.dir, env: { ETCDCTL_ENDPOINTS: member.endpoint } };
    const inTeam = (words: string[], stdin = ''): ReturnType<typeof runCli> =>
      runCli([...words, '--namespace=team/'], { ...options, stdin });
    const show = ['backup', 'show', 'settings/', '--from=teams', `--revision=${revision}`];
    expect((await inTeam(show)).stdout).toBe('settings/a\nown\n');
    const past = await inTeam(['history', 'settings/a', '--from=teams', '-w', 'jsonl', '--utf8']);
    expect(past.stdout.match(/"key":"[^"]*"/g)).toEqual(['"key":"settings/a"', '"key":"settings/a"']);
    await inTeam(['apply', '-f', '-', '--prune=settings/'], (await inTeam([...show, '-w', 'json'])).stdout);
    expect(await client.listText('team/')).toEqual(new Map([['team/settings/a', 'own']]));
  });

  it('reports missing changes for an --at time instead of silently showing older data', async () => {
    const revisions: number[] = [];
    let at = '';
    for (const value of ['1', '2', '3']) {
      const following = await follow('--to=holed', ...(value === '3' ? ['--every=1s'] : []));
      if (value === '3') await following.ready(/^following/m);
      revisions.push((await client.put('holed', value)).header.revision);
      expect(await following.end('SIGTERM'), following.told).toBe(0);
      if (value === '2') at = `--at=${new Date().toISOString()}`;
    }
    const dir = join(temp.dir, 'holed');
    const without = (revision = 0): ReturnType<typeof runCli> => {
      for (const name of readdirSync(dir)) if (name.endsWith(`-${revision}.changes`)) rmSync(join(dir, name));
      return runCli(['backup', 'show', 'holed', '--from=holed', at], { cwd: temp.dir });
    };
    const [first, second] = revisions;
    const holed = await without(second);
    expect([holed.code, holed.stderr]).toEqual([
      1,
      expect.stringContaining(`changes from revision ${second} to ${second} are missing`),
    ]);
    // If the oldest change segment is missing too, the backup looks as if `--keep` had pruned it. That causes a
    // warning, not an error.
    const pruned = await without(first);
    expect([pruned.code, pruned.stderr]).toEqual([0, expect.stringContaining('later changes are not in it')]);
  });

  it('reads from the longer chain when two runs started independently at the same time', async () => {
    // The two backup processes write to separate directories, so neither sees the other's files.
    await client.put('pair', '1');
    const longer = await follow('--to=pair');
    const shorter = await follow('--to=pair-other');
    await client.put('pair', '2');
    expect(await shorter.end('SIGTERM'), shorter.told).toBe(0);
    const endedMs = Date.now();
    await until('the next second', () => Date.now() > endedMs + 1000);
    await client.put('pair', '3');
    expect(await longer.end('SIGTERM'), longer.told).toBe(0);
    cpSync(join(temp.dir, 'pair-other'), join(temp.dir, 'pair'), { recursive: true });
    const read = async (...words: string[]): Promise<string> =>
      (await runCli([...words, 'pair', '--from=pair'], { cwd: temp.dir })).stdout;
    expect([await read('backup', 'show'), await read('backup', 'show', '--at=0s')]).toEqual(['pair\n3\n', 'pair\n3\n']);
    expect((await read('history')).match(/\d$/gm)).toEqual(['1', '2', '3']);
  });

  it.each(['--backup', '--cluster-id'])('rejects `history %s` without --from', async (flag) => {
    const past = await runCli(['history', 'newest', `${flag}=abc`], {
      env: { ETCDCTL_ENDPOINTS: member.endpoint },
    });
    expect([past.stdout, past.stderr]).toEqual(['', expect.stringContaining(`${flag} needs --from`)]);
  });

  it('reports the missing revisions of an incompletely copied backup location', async () => {
    const revisions: number[] = [];
    for (const value of ['1', '2', '3']) {
      const following = await follow();
      revisions.push((await client.put('copied', value)).header.revision);
      expect(await following.end('SIGTERM'), following.told).toBe(0);
    }
    /** Runs a command on a copy of the backup location that lacks the change segment ending at `revision`. */
    const without = async (revision = 0, ...words: string[]): ReturnType<typeof runCli> => {
      rmSync(join(temp.dir, 'half'), { recursive: true, force: true });
      cpSync(join(temp.dir, 'place'), join(temp.dir, 'half'), { recursive: true });
      for (const name of readdirSync(join(temp.dir, 'half')))
        if (name.endsWith(`-${revision}.changes`)) rmSync(join(temp.dir, 'half', name));
      return runCli([...words, '--from=half'], { cwd: temp.dir });
    };
    const [, second, third] = revisions;
    const missing = `changes from revision ${third} to ${third} were written, but are missing in half: the location was not copied completely`;
    for (const at of [[], ['--at=0s']]) {
      const shown = await without(third, 'backup', 'show', 'copied', ...at);
      expect([shown.stdout, shown.stderr]).toEqual(['copied\n2\n', expect.stringContaining(missing)]);
    }
    expect((await without(third, 'backup', 'verify')).stdout).toContain(missing);
    expect((await without(third, 'history', 'copied')).stderr).toContain(missing);
    expect((await without(second, 'backup', 'verify')).code).toBe(1);
    const past = await without(second, 'history', 'copied');
    expect([past.code, past.stdout.match(/\d$/gm)]).toEqual([0, ['1', '3']]);
    expect(past.stderr).toContain(`changes from revision ${second} to ${second} are missing in half`);
  });

  it('warns when the backup location lacks all its change segments', async () => {
    await (await follow('--to=bare')).end('SIGTERM');
    for (const name of readdirSync(join(temp.dir, 'bare')))
      if (/\.(changes|line)$/.test(name)) rmSync(join(temp.dir, 'bare', name));
    for (const words of [
      ['backup', 'show', 'copied'],
      ['backup', 'verify'],
      ['history', 'copied'],
    ]) {
      const { code, stdout, stderr } = await runCli([...words, '--from=bare'], { cwd: temp.dir });
      expect([code, stdout + stderr]).toEqual([0, expect.stringContaining('*.changes) are missing in bare')]);
    }
  });

  it('suggests a later backup when change segments are corrupt or need another key', async () => {
    const options = { cwd: temp.dir, env: { ETCDCTL_ENDPOINTS: member.endpoint } };
    const show = (...flags: string[]): ReturnType<typeof runCli> =>
      runCli(['backup', 'show', 'spare', '--from=spare', ...flags], options);
    const advised = async (...flags: string[]): Promise<string[]> =>
      /does not need that file: (.*)/.exec((await show(...flags)).stderr)?.[1]?.split(' ') ?? [];
    const following = await follow('--to=spare');
    const { revision } = (await client.put('spare', '1')).header;
    await client.put('spare', '2');
    writeFileSync(join(temp.dir, 'spare.key'), 'a'.repeat(64));
    const key = '--encryption-key-file=spare.key';
    await runCli(['backup', 'run', '--to=spare', key], options);
    await client.put('spare', '3');
    expect(await following.end('SIGTERM'), following.told).toBe(0);
    expect((await show(key, ...(await advised(key, `--revision=${revision}`)))).stdout).toBe('spare\n1\n');
    const dir = join(temp.dir, 'spare');
    for (const name of readdirSync(dir)) if (name.endsWith('.changes')) writeFileSync(join(dir, name), 'damaged');
    expect((await show(key, ...(await advised(`--revision=${revision}`)))).stdout).toBe('spare\n1\n');
    expect((await show(key, ...(await advised()))).stdout).toBe('spare\n2\n');
  });

  it('reports no gap for pruned change segments that a later backup covers', async () => {
    const revisions: number[] = [];
    for (const value of ['1', '2', '3']) {
      const following = await follow('--to=pruned', ...(value === '3' ? ['--every=1s'] : []));
      if (value === '3') await following.ready(/^following/m);
      revisions.push((await client.put('pruned', value)).header.revision);
      expect(await following.end('SIGTERM'), following.told).toBe(0);
    }
    const dir = join(temp.dir, 'pruned');
    const files = readdirSync(dir).flatMap((name) => parseSegmentName(name) ?? []);
    const pieces = revisions.map((revision) => files.find(({ to }) => to === revision) as ParsedSegmentName);
    const [, second, third] = pieces.map(({ name }) => parseSegmentFile(readFileSync(join(dir, name)), name));
    // Merge two change segments, as a running backup does. The last backup can then fall inside a segment.
    const bodies = [second, third].map((piece) => piece?.body as Buffer);
    writeFileSync(
      join(dir, formatSegmentName({ ...(pieces[2] as ParsedSegmentName), from: revisions[1] as number })),
      encodeSegmentFile(bodies, third?.note as BackupChainState, undefined),
    );
    for (const { name } of pieces) rmSync(join(dir, name));
    const past = await runCli(['history', 'pruned', '--from=pruned'], { cwd: temp.dir });
    expect([past.stdout.match(/\d$/gm), past.stderr]).toEqual([['1', '2', '3'], '']);
    expect((await runCli(['backup', 'verify', '--from=pruned'], { cwd: temp.dir })).code).toBe(0);
  });

  it('decrypts with each encryption key the changes written while it was in use', async () => {
    const from = (key: string): string[] => ['--from=rekeyed', `--encryption-key-file=${key}`];
    let between = 0;
    for (const key of ['first.key', 'second.key']) {
      writeFileSync(join(temp.dir, key), key.padEnd(32));
      const following = await follow('--to=rekeyed', `--encryption-key-file=${key}`);
      await client.put('rekeyed', key);
      expect(await following.end('SIGTERM'), following.told).toBe(0);
      between ||= Date.now();
      // Timestamps in file names have a resolution of one second.
      await until('the next second', () => Date.now() > between + 1000);
    }
    const at = `--at=${new Date(between).toISOString()}`;
    const shown = await runCli(['backup', 'show', 'rekeyed', at, ...from('first.key')], { cwd: temp.dir });
    expect(shown, shown.stderr).toMatchObject({ code: 0, stdout: 'rekeyed\nfirst.key\n' });
    expect(shown.stderr).toMatch(
      /^changes from revision \d+ on are omitted, because they are encrypted with another key/m,
    );
    for (const key of ['first.key', 'second.key']) {
      const past = await runCli(['history', 'rekeyed', ...from(key)], { cwd: temp.dir });
      expect([past.code, past.stdout]).toEqual([0, expect.stringContaining(key)]);
      expect(past.stderr).toContain('was encrypted with the key');
    }
  });

  it('restores a deleted prefix by piping `backup show` into `apply`', async () => {
    const following = await follow();
    // Changes get timestamps only once the backup has caught up, and a later test needs the timestamps of these writes.
    await client.put('followed', 'yes');
    await until('the run to catch up', async () => (await backup('show', 'followed').catch(() => '')).includes('yes'));
    await client.put('folder/a', '1');
    const { revision } = (await client.put('folder/b', '2')).header;
    await client.delete('folder/', { prefix: true });
    await following.end('SIGTERM');
    expect(await backup('show', 'folder/')).toBe('');
    expect(await backup('show', 'folder/', `--revision=${revision}`)).toBe('folder/a\n1\nfolder/b\n2\n');
    const lost = await backup('show', 'folder/', `--revision=${revision}`, '-w', 'json');
    await runCli(['apply', '-f', '-'], { stdin: lost, env: { ETCDCTL_ENDPOINTS: member.endpoint } });
    expect(await client.listText('folder/')).toEqual(
      new Map([
        ['folder/a', '1'],
        ['folder/b', '2'],
      ]),
    );
  });

  it('exits with status 1 and warns of missing changes if stopped while the cluster is down', async () => {
    const following = await follow('--to=another-place', '--command-timeout=1s');
    await member.stop('SIGKILL');
    expect(await following.end('SIGTERM'), following.told).toBe(1);
    expect(following.told).toMatch(/Error: the cluster does not answer: changes after revision \d+ may be missing$/m);
    await member.start();
  });

  it('does not recreate a backup directory that disappears while it runs', async () => {
    mkdirSync(join(temp.dir, 'disk/place'), { recursive: true });
    const following = await follow('--to=disk/place', '--every=1s');
    renameSync(join(temp.dir, 'disk/place'), join(temp.dir, 'disk/elsewhere'));
    await following.ready(/disk\/place is not there/);
    await following.end('SIGTERM');
    expect(readdirSync(join(temp.dir, 'disk'))).toEqual(['elsewhere']);
  });

  it('finds the change segments again after `backup relist` rebuilds lost manifests', async () => {
    const before = await backup('list', '-w', 'json');
    for (const name of readdirSync(join(temp.dir, 'place')))
      if (name.endsWith('.json')) rmSync(join(temp.dir, 'place', name));
    await backup('relist');
    const { continuous } = JSON.parse(await backup('list', '-w', 'json')) as { continuous: { to: number }[] };
    expect(continuous.map(({ to }) => to)).toEqual(
      (JSON.parse(before) as { continuous: { to: number }[] }).continuous.map(({ to }) => to),
    );
  });

  it('fails with revisionNotBackedUp for a revision that no backup contains', async () => {
    const show = ['backup', 'show', '--from=place', '--revision=999999', jsonErrors];
    const result = await run(launcher, [program, ...show], { cwd: temp.dir });
    expect(parseFailure(result)).toEqual(exitsWith(1, 'revisionNotBackedUp', 999999));
  });

  it('starts a new chain after unsaved changes are compacted, and keeps the old chain', async () => {
    const before = await revisionNow();
    const { hash } = await client.call(Maintenance.hashKV, { revision: before - 2 });
    for (let i = 0; i < 5; i++) await client.put('later', String(i));
    const now = await revisionNow();
    await client.call(KV.compact, { revision: now, physical: true });
    const following = await new Following(temp.dir, member.endpoint).ready(/^following/m);
    expect(following.told).toContain(`the cluster was compacted to revision ${now} before the changes`);
    await following.end('SIGTERM');
    expect(await hashOf()).toEqual({ revision: now, hash: (await client.call(Maintenance.hashKV, {})).hash });
    expect(await hashOf(`--revision=${before - 2}`)).toEqual({ revision: before - 2, hash });
    const { continuous } = JSON.parse(await backup('list', '-w', 'json')) as { continuous: { to: number }[] };
    expect(continuous.map(({ to }) => to)).toEqual([expect.any(Number), now]);
    const past = await runCli(['history', 'folder/a', '--from=place', '-w', 'jsonl', '--utf8'], {
      cwd: temp.dir,
    });
    const changes = past.stdout
      .trim()
      .split('\n')
      .map((l) => JSON.parse(l) as { type: string; time?: string });
    // The last change has no timestamp, because no continuous backup was running when it was made.
    expect(
      changes.map(({ type, time }) => [type, time !== undefined]),
      past.stderr,
    ).toEqual([
      ['PUT', true],
      ['DELETE', true],
      ['PUT', false],
    ]);
    expect(await backup('verify')).toMatch(/^changes from revision \d+ to \d+: sound$/m);
  });

  it('reports a key as deleted when the deletion was compacted before it was backed up', async () => {
    const first = await follow('--to=unseen');
    const { revision } = (await client.put('unseen', '1')).header;
    expect(await first.end('SIGTERM'), first.told).toBe(0);
    const told = async (key: string): Promise<string> =>
      (await runCli(['history', key, '--from=unseen'], { cwd: temp.dir })).stderr;
    expect(await told('unseen')).toBe('');
    await client.delete('unseen');
    await client.put('seen', '1');
    await client.call(KV.compact, { revision: revision + 2, physical: true });
    await runCli(['backup', 'run', '--to=unseen'], {
      cwd: temp.dir,
      env: { ETCDCTL_ENDPOINTS: member.endpoint },
    });
    expect(await told('unseen')).toBe(
      `the key was deleted by revision ${revision + 2}: no backup of this history has that change\n`,
    );
    expect(await told('seen')).not.toContain('deleted');
    // The compaction also left a gap in the continuous backup that the other tests share. Run that backup once, so that
    // it starts a new chain.
    await (await new Following(temp.dir, member.endpoint).ready(/^following/m)).end('SIGTERM');
  });

  it("starts a new chain when the member's data directory is rolled back to an older copy", async () => {
    const { dataDir } = member.options;
    const to = ['--to=set-back', '--every=1h'];
    await (await follow(...to)).end('SIGTERM');
    await member.stop();
    cpSync(dataDir, `${dataDir}.copy`, { recursive: true });
    await member.start();
    const first = await follow(...to);
    const before = await revisionNow();
    for (let i = 0; i < 3; i++) await client.put('lost', String(i));
    expect(await first.end('SIGTERM'), first.told).toBe(0);
    await member.stop();
    rmSync(dataDir, { recursive: true });
    renameSync(`${dataDir}.copy`, dataDir);
    await member.start();
    for (let i = 0; i < 5; i++) await client.put('other', String(i));
    // With --every=1s, a full backup is due immediately.
    const second = await new Following(temp.dir, member.endpoint, '--to=set-back', '--every=1s').ready(/^following/m);
    await second.end('SIGTERM');
    expect(second.told).toMatch(
      /differs from the recorded one: the cluster was restored or recreated; starting over with a full backup/,
    );
    const { stdout } = await runCli(['backup', 'list', '--from=set-back', '-w', 'json'], { cwd: temp.dir });
    const { backups, continuous } = JSON.parse(stdout) as {
      backups: { name: string; line?: string }[];
      continuous: { line: string }[];
    };
    const ofLost = backups.filter(({ line }) => line === continuous[0]?.line);
    expect(ofLost).toHaveLength(1);
    // This revision number exists both before and after the rollback. `backup show` uses the newer data, and explains
    // how to select the older data.
    const revision = `--revision=${before + 2}`;
    const shown = await runCli(['backup', 'show', '--from=set-back', revision], { cwd: temp.dir });
    expect(shown.stdout).toMatch(/^other\n1$/m);
    expect(shown.stdout).not.toMatch(/^lost$/m);
    expect(shown.stderr).toContain(`--backup=${ofLost[0]?.name} ${revision} selects that one`);
  });

  it('keeps separate histories when the cluster is restored to an earlier revision', async () => {
    const first = await follow();
    for (let i = 0; i < 4; i++) await client.put('lost', String(i));
    await first.end('SIGTERM');
    const lost = await revisionNow();
    const { clientPort, peerPort } = member.options;
    const url = `http://127.0.0.1:${peerPort}`;
    const other = join(temp.dir, 'earlier');
    const flags = [`--data-dir=${other}`, `--initial-cluster=default=${url}`, `--initial-advertise-peer-urls=${url}`];
    // Restoring with the same token gives the new cluster the old cluster's ID.
    await backup(
      'restore',
      `--revision=${lost - 3}`,
      '--bump-revision=0',
      '--initial-cluster-token=etcd-cluster',
      ...flags,
    );
    await member.stop('SIGKILL');
    const again = new MemberProcess({ dataDir: other, clientPort, peerPort });
    await again.start();
    try {
      for (let i = 0; i < 9; i++) await client.put('another', String(i));
      const following = await new Following(temp.dir, member.endpoint).ready(/^following/m);
      await following.end('SIGTERM');
      expect(await backup('show', 'another')).toBe('another\n8\n');
      expect(await backup('show', 'another', `--revision=${lost}`)).toBe('another\n2\n');
      const { backups } = JSON.parse(await backup('list', '-w', 'json')) as { backups: { name: string }[] };
      expect(await backup('show', 'another', `--backup=${backups[1]?.name}`, `--revision=${lost}`)).toBe('');
      expect(await backup('show', 'lost', `--backup=${backups[1]?.name}`, `--revision=${lost}`)).toBe('lost\n3\n');
      const past = (...flags: string[]): ReturnType<typeof runCli> =>
        runCli(['history', 'lost', '--from=place', ...flags], { cwd: temp.dir });
      const hint = `--backup=${backups[1]?.name}`;
      expect((await past()).stderr).toContain(`${hint} shows the changes of that history`);
      expect((await past(hint)).stdout.match(/\d$/gm)).toEqual(['0', '1', '2', '3']);
    } finally {
      await again.stop('SIGKILL');
    }
  });
});
