// Checks by restoring that a continuous backup has every write that was acknowledged before the time that it claims.
// The seed chooses the writes, the faults and the moments. TSETCD_FULL=1 runs more rounds, and every route to etcd too.
// @module-tag long
import { createHash } from 'node:crypto';
import { copyFileSync, existsSync, mkdirSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { KV } from '../../../src/api/gen/methods.ts';
import { type Client, connect } from '../../../src/client/index.ts';
import { BackupJob, runBackupCommand } from '../../support/backup/backup-job.ts';
import { freePorts, httpGet, referenceProgram, scratch, startSingleMember } from '../../support/member.ts';
import { Relay } from '../../support/net/relay.ts';
import { startProxy } from '../../support/proxy.ts';
import { random } from '../../support/random.ts';
import { runSeed } from '../../support/run-seed.ts';
import { sleep, until } from '../../support/wait.mjs';

const isFull = process.env['TSETCD_FULL'] === '1';
/** The reference allows times to be wrong by this much, and `/readyz` to pass with this lag. */
const toleranceMs = 10_000;
const readyLagMs = 120_000;
const valueBytes = 70_000;
const slowBytesPerSecond = 2 * valueBytes;

const digest = (value: Uint8Array): string => createHash('sha256').update(value).digest('hex');

/** Writes to the cluster, and remembers what it has acknowledged. */
class WriteLog {
  readonly writes: { key: string; digest: string | undefined; revision: number; atMs: number }[] = [];
  readonly #client: Client;
  readonly #next: () => number;

  constructor(client: Client, next: () => number) {
    this.#client = client;
    this.#next = next;
  }

  async write(count: number, bytes: number): Promise<void> {
    for (let i = 0; i < count; i++) {
      const key = `key/${Math.floor(this.#next() * 30)}`;
      const value = this.#next() < 0.1 ? undefined : Buffer.alloc(bytes, `${this.writes.length},`);
      const { header } = await (value === undefined
        ? this.#client.call(KV.deleteRange, { key: Buffer.from(key) })
        : this.#client.call(KV.put, { key: Buffer.from(key), value }));
      this.writes.push({ key, digest: value && digest(value), revision: header?.revision ?? 0, atMs: Date.now() });
    }
  }

  revisionBefore(atMs = Infinity): number {
    return this.writes.findLast((write) => write.atMs < atMs)?.revision ?? 1;
  }

  keysAt(revision: number): Record<string, string | undefined> {
    return Object.fromEntries(this.writes.filter((w) => w.revision <= revision).map((w) => [w.key, w.digest]));
  }
}

interface JobClaims {
  readonly metric: number;
  readonly readyz: number;
  readonly revision: number;
  readonly lastChangeMs: number;
}

/** A job that is not listening claims nothing. */
async function askJob(url: string): Promise<JobClaims> {
  const askedMs = Date.now();
  const [metrics, ready] = await Promise.all(
    ['metrics', 'readyz'].map((path) => httpGet(`${url}/${path}`).catch(() => undefined)),
  );
  const read = (name: string): number =>
    metrics === undefined ? 0 : Number(new RegExp(`^tsetcd_backup_${name} (.*)`, 'm').exec(metrics.body)?.[1]);
  return {
    metric: read('stored_until_timestamp_seconds') * 1000,
    readyz: ready?.status === 200 ? askedMs - readyLagMs : 0,
    lastChangeMs: read('last_change_timestamp_seconds') * 1000,
    revision: read('stored_revision'),
  };
}

/** Copies a location as it is at one moment, so that the job cannot catch up while its claims are checked. */
function copyLocation(from: string, to: string): void {
  mkdirSync(to);
  for (const name of readdirSync(from))
    if (existsSync(join(from, name))) copyFileSync(join(from, name), join(to, name));
}

async function checkByRestoring(copy: string, { revision, metric, readyz }: JobClaims, log: WriteLog, story: string) {
  const dataDir = `${copy}.etcd`;
  const findTime = async (pattern: RegExp, ...words: string[]): Promise<number> => {
    const { stdout, stderr } = await runBackupCommand(...words, `--from=${copy}`);
    const times = [...(stdout + stderr).matchAll(pattern)].map(([, time = '']) => Date.parse(time));
    expect(times, `${story}\n${stdout}${stderr}`).not.toEqual([]);
    return Math.max(...times);
  };
  const claims = {
    metric,
    readyz,
    verify: await findTime(/stored up to (\S+Z)/g, 'verify', '--max-age=1m'),
    list: await findTime(/\) to (\S+Z)/g, 'list'),
    restore: await findTime(/(?: of|up to) (\d\S+Z)/g, 'restore', '--bump-revision=0', `--data-dir=${dataDir}`),
  };
  const member = await startSingleMember({ dataDir });
  const client = connect(member.endpoint);
  const { header, kvs } = await client.call(KV.range, { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) });
  client.close();
  await member.remove();
  const restored = header?.revision ?? 0;
  const keys = Object.fromEntries(kvs.map(({ key, value }) => [Buffer.from(key).toString(), digest(value)]));
  expect(keys, story).toEqual(log.keysAt(restored));
  expect(restored, story).toBeGreaterThanOrEqual(revision);
  const wrong = Object.entries(claims).filter(([, untilMs]) => log.revisionBefore(untilMs - toleranceMs) > restored);
  expect(Object.fromEntries(wrong), story).toEqual({});
}

const kinds = referenceProgram('etcd') === undefined ? (['tsetcd'] as const) : (['tsetcd', 'etcd'] as const);
const faultNames = ['cut', 'restart', 'compaction'] as const;
const cases = (['direct', 'grpc-proxy', 'gateway'] as const)
  .flatMap((route, i) => (isFull ? kinds : [kinds[(runSeed + i) % kinds.length]]).map((kind) => ({ route, kind })))
  .map((one, i) => ({ ...one, seed: runSeed + i }));

it.concurrent.for(cases)(
  'a continuous backup restores what it claims to have stored: $kind, $route',
  { timeout: isFull ? 900_000 : 240_000 },
  async ({ route, kind, seed }, { onTestFinished }) => {
    const next = random(seed);
    const member = await startSingleMember({ kind });
    const proxy = route === 'direct' ? undefined : await startProxy(route, [member.endpoint]);
    const link = await Relay.start(`127.0.0.1:${proxy?.port ?? member.options.clientPort}`);
    const client = connect(member.endpoint);
    const log = new WriteLog(client, next);
    const location = join(scratch().dir, 'backups');
    const url = `http://127.0.0.1:${(await freePorts(1))[0]}`;
    const startJob = (): BackupJob => new BackupJob(link.endpoint, location, `--listen-metrics-urls=${url}`);
    await log.write(5, 10);
    let job = await startJob().following();
    onTestFinished(async () => {
      client.close();
      link.close();
      await Promise.all([job.stop('SIGKILL'), proxy?.remove(), member.remove()]);
    });

    const steps = [`TSETCD_SEED=${runSeed}`];
    const check = async (step: string): Promise<void> => {
      const claims = await askJob(url);
      const copy = `${location}.${steps.push(step)}`;
      job.child?.kill('SIGSTOP');
      copyLocation(location, copy);
      job.child?.kill('SIGCONT');
      await checkByRestoring(copy, claims, log, `${steps.join(', ')}\n${job.log}`);
    };
    const faults = {
      async cut() {
        link.disconnect();
        await sleep(next() * (isFull ? 15_000 : 1000));
        link.heal();
      },
      async restart() {
        await job.stop('SIGKILL');
        job = startJob();
      },
      async compaction() {
        await client.call(KV.compact, { revision: log.revisionBefore() });
        await faults.cut();
      },
    };

    for (let round = 0; round < (isFull ? 5 : 1); round++) {
      // The lag must exceed the tolerance. Once, it also exceeds the limit of `/readyz`.
      const lagMs = (round === 4 ? readyLagMs : 0) + toleranceMs + next() * (isFull ? 15_000 : 1000);
      link.throttleResponses(slowBytesPerSecond);
      await log.write(Math.ceil(((3 * lagMs) / 1000) * (slowBytesPerSecond / valueBytes)), valueBytes);
      const lateMs = Date.now() + lagMs;
      const hasStoredLate = ({ lastChangeMs, revision }: JobClaims): boolean =>
        lastChangeMs > lateMs || revision === log.revisionBefore();
      await sleep(lagMs);
      await until('a late change to be stored', async () => hasStoredLate(await askJob(url)), 120_000, 250);
      await check('burst');

      const fault = faultNames[(seed + round) % faultNames.length] ?? 'cut';
      await faults[fault]();
      await log.write(5, 10);
      await sleep(2000 + next() * (isFull ? 15_000 : 1000));
      await check(fault);

      link.throttleResponses(Infinity);
      const healedMs = Date.now();
      const isFresh = ({ metric, readyz, revision }: JobClaims): boolean =>
        revision === log.revisionBefore() && readyz > 0 && metric > healedMs - toleranceMs;
      await until(`a fresh backup after ${steps.join(', ')}`, async () => isFresh(await askJob(url)), 120_000, 250);
      await check('recovery');
    }
  },
);
