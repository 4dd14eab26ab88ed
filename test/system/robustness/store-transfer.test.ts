// Tests the snapshot transfer to a joining member when the connection breaks or its disk is full. Members and
// connections are real, with in-memory disks and small segments.
import { afterEach, expect, it } from 'vitest';
import { type Log, type LogFields, silentLog } from '../../../src/base/log.ts';
import { MemoryDisk } from '../../../src/base/memory-disk.ts';
import { Client, rpc } from '../../../src/client/index.ts';
import { fetchRevisionTimesAndUsers } from '../../../src/client/revision-metadata.ts';
import { PasswordWorker } from '../../../src/host/password-worker.ts';
import { RealClock } from '../../../src/host/real-clock.ts';
import { RealRandom } from '../../../src/host/real-random.ts';
import { createTokenProvider } from '../../../src/server/auth/create-token-provider.ts';
import { parseAuthTokenOptions } from '../../../src/server/auth/token-options.ts';
import { buildServerConfig } from '../../../src/server/config/build-config.ts';
import { readServerOptions } from '../../../src/server/config/options.ts';
import { startServer } from '../../../src/server/server.ts';
import { freePorts } from '../../support/member.ts';
import { PeerNet } from '../../support/peer-net.ts';
import { until } from '../../support/wait.mjs';
import type { RunningServer } from '../../../src/server/server-types.ts';

const keys = 1500;
const value = 'v'.repeat(1000);
const noFiles = (): never => {
  throw new Error('no files');
};

const undo: (() => unknown)[] = [];
afterEach(async () => {
  for (const fn of undo.splice(0).reverse()) await fn();
});

class Disk extends MemoryDisk {
  free = 2 ** 40;
  override freeBytes(): number {
    return this.free;
  }
}

interface Started {
  readonly server: RunningServer;
  readonly client: Client;
}

class Place {
  readonly clock = new RealClock();
  readonly disk = new Disk(this.clock);
  readonly lines: { readonly message: string; readonly fields: LogFields }[] = [];
  readonly #name: string;
  readonly #args: readonly string[];

  constructor(name: string, args: readonly string[]) {
    this.#name = name;
    this.#args = args;
  }

  /** Returns the fields of each log line with this message. */
  said(text: string): LogFields[] {
    return this.lines.filter((l) => l.message === text).map((l) => l.fields);
  }

  async start(): Promise<Started> {
    const { clock, disk, lines } = this;
    const random = new RealRandom();
    const note = (message: string, fields: LogFields = {}): void => void lines.push({ message, fields });
    const log: Log = { ...silentLog, info: note, warn: note, error: note, named: () => log, drops: () => false };
    const argv = [
      `--name=${this.#name}`,
      '--data-dir=data',
      '--listen-client-urls=http://127.0.0.1:0',
      '--advertise-client-urls=http://127.0.0.1:0',
      ...this.#args,
    ];
    const { config } = buildServerConfig(readServerOptions({ argv, env: {}, readFile: noFiles, parseYaml: noFiles }));
    const server = await startServer({
      config,
      disk,
      clock,
      random,
      log,
      hasher: new PasswordWorker(),
      tokens: createTokenProvider(parseAuthTokenOptions('simple'), {
        clock,
        random,
        simpleTtlMs: 300_000,
        readFile: noFiles,
      }),
      runtime: { name: 'test', os: 'linux', arch: 'amd64', cpus: 1, argv: [] },
      listen: true,
      sizes: {
        walSegmentBytes: 1 << 20,
        store: { segmentBytes: 64 * 1024, cacheBytes: 4 << 20, checkpointBytes: 1 << 20 },
        logCutEntries: 5,
        raftMessageBytes: 1 << 20,
      },
      onFatal: (error) => note(`fatal: ${error.message}`),
    });
    undo.push(() => server.stop());
    const client = new Client({ endpoints: ['in-process'], connect: () => server.channel() });
    undo.push(() => client.close());
    return { server, client };
  }
}

/** Starts a leader with a few megabytes of data, and adds a second member without starting it. */
async function leaderAndJoiner(rate: number): Promise<{ leader: Place; from: Client; joiner: Place; net: PeerNet }> {
  const [own = 0, other = 0] = await freePorts(2);
  const net = new PeerNet();
  undo.push(() => net.close());
  const door = await net.add('b', other);
  const [a, b] = [`http://127.0.0.1:${own}`, `http://127.0.0.1:${door}`];
  const leader = new Place('a', [
    `--initial-cluster=a=${a}`,
    `--listen-peer-urls=${a}`,
    `--initial-advertise-peer-urls=${a}`,
    '--snapshot-count=10',
    '--snapshot-catchup-entries=5',
    `--snapshot-send-bytes-per-second=${rate}`,
  ]);
  const { client: from } = await leader.start();
  for (let i = 0; i < keys; i += 100)
    await Promise.all(Array.from({ length: 100 }, (_, n) => from.put(`k${i + n}`, value)));
  await from.call(rpc.Cluster.memberAdd, { peerURLs: [b], isLearner: true });
  const joiner = new Place('b', [
    `--initial-cluster=a=${a},b=${b}`,
    `--listen-peer-urls=http://127.0.0.1:${other}`,
    `--initial-advertise-peer-urls=${b}`,
    '--initial-cluster-state=existing',
  ]);
  return { leader, from, joiner, net };
}

async function expectAll({ server, client }: Started, from: Client): Promise<void> {
  const { header } = await from.get('k1');
  await until('all changes to arrive', () => server.member.kv.currentRev >= Number(header?.revision));
  const { kvs } = await client.get('k', { prefix: true, serializable: true });
  expect([kvs.length, kvs.every((kv) => Buffer.from(kv.value).toString() === value)]).toEqual([keys, true]);
}

it('an interrupted snapshot transfer resumes where it stopped', async () => {
  const { leader, from, joiner, net } = await leaderAndJoiner(1_000_000);
  const starting = joiner.start();
  const arrived = (): string[] =>
    joiner.disk.stat('data/member/snap/tmp-store') === undefined
      ? []
      : joiner.disk.list('data/member/snap/tmp-store').filter((name) => name.endsWith('.seg'));
  // Measure the store's segment files instead of assuming their number, since a slow machine produces fewer and larger
  // ones.
  const segments = leader.disk.list('data/member/snap/db.store').filter((name) => name.endsWith('.seg'));
  const bytes = segments.reduce(
    (sum, name) => sum + (leader.disk.stat(`data/member/snap/db.store/${name}`)?.bytes ?? 0),
    0,
  );
  await until('half of the segments', () => arrived().length >= segments.length / 2);
  await net.closePort('b');
  await until('the end of the transfer', () => leader.said('failed to send database snapshot').length > 0);
  await net.reopen('b');
  await expectAll(await starting, from);
  expect(leader.said('sent database snapshot')).toHaveLength(1);
  // The resumed transfer sent only the remaining data.
  expect(leader.said('sent database snapshot')[0]?.['bytes']).toBeLessThan(0.75 * bytes);
  expect(joiner.disk.list('data/member/snap').filter((name) => name.startsWith('tmp'))).toEqual([]);
}, 60_000);

it('a joining member has the revision times of writes made during its snapshot transfer', async () => {
  const { from, joiner } = await leaderAndJoiner(400_000);
  const starting = joiner.start();
  await until('the transfer', () => joiner.disk.stat('data/member/snap/tmp-store') !== undefined);
  const revision = (await from.put('meanwhile', 'x')).header?.revision ?? 0;
  const timeIn = async (client: Client): Promise<number | undefined> =>
    (await fetchRevisionTimesAndUsers(client, Buffer.from('meanwhile'), [revision], { timeoutMs: 5000 }))
      .get(revision)
      ?.time?.getTime();
  const { client } = await starting;
  expect(await until('the time', () => timeIn(client))).toBe(await timeIn(from));
}, 60_000);

it('a member with a full disk receives the snapshot once space is available', async () => {
  const { leader, from, joiner } = await leaderAndJoiner(0);
  joiner.disk.free = 1_000_000;
  const starting = joiner.start();
  await until('a refusal', () => leader.said('failed to send database snapshot').length > 0);
  expect(leader.said('failed to send database snapshot')[0]?.['error']).toMatch(
    /^507 \d+ bytes are needed in .*, and 1000000 are free$/,
  );
  joiner.disk.free = 1e9;
  await expectAll(await starting, from);
  expect(leader.said('sent database snapshot')).toHaveLength(1);
}, 60_000);

it('a received snapshot that raft never recorded is deleted at the next start', async () => {
  const url = `http://127.0.0.1:${(await freePorts(1))[0]}`;
  const place = new Place('a', [
    `--initial-cluster=a=${url}`,
    `--listen-peer-urls=${url}`,
    `--initial-advertise-peer-urls=${url}`,
  ]);
  const { server, client } = await place.start();
  await client.put('k', 'v');
  await server.stop();
  const snapDir = 'data/member/snap';
  place.disk.mkdir(`${snapDir}/00000000000000ff.snap.db`, 0o700);
  place.disk.open(`${snapDir}/00000000000000ff.snap.db/1.seg`, { write: true, create: true }).close();
  const again = await place.start();
  await until('it to be gone', () => place.disk.list(snapDir).every((name) => !/^(tmp|.*snap\.db$)/.test(name)));
  expect((await again.client.get('k')).kvs).toHaveLength(1);
}, 60_000);
