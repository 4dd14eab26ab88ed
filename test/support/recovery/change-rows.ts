/**
 * The programs that run during an administrator's changes. A row's check is repeated after each change, so a program
 * that continues meets all of them.
 */
import { once } from 'node:events';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type * as Library from '../../../src/client/index.ts';
import { Queue } from '../../../src/client/index.ts';
import { startMember } from '../../../src/server/embed.ts';
import { command, isExecutable, program, referenceProgram, run, scratch } from '../member.ts';
import { startProxy } from '../proxy.ts';
import { until } from '../wait.mjs';
import { type Cell, commandRows, type Row, type RunningCommand, untilKeys, type Verify } from './rows.ts';

/** The library of the build under test. An executable has none. */
export const lib: typeof Library = await (process.env['TSETCD_PROGRAM'] === undefined || isExecutable
  ? import('../../../src/client/index.ts')
  : import(pathToFileURL(join(program, '../../dist/client.js')).href));

/** New keys are written under this prefix all the time, in ascending order. */
export const feedPrefix = 'feed/';

export interface ChangeCell extends Cell {
  readonly tlsFlags: readonly string[];
  /** Starts a tsetcd command as a user with the root role. */
  readonly runPrivileged: Cell['run'];
  /** Starts etcdctl, which keeps the password that is valid now. */
  readonly runGo: (words: string[], proxy?: string) => RunningCommand;
  readonly connectToProxy: (endpoint: string) => Library.Client;
}

type ChangeRow = Row<ChangeCell>;

const deniedPermission = { permission: /permission denied/ };
const endsInGo = {
  ...deniedPermission,
  login: /authentication failed/,
  // As on etcd, Go's client gives up reopening a watch if its login is interrupted, or if the member has no leader.
  leader:
    /getToken failed[^]*^(Error: |watch was canceled \()etcdserver: (leader changed|no leader|request timed out|server stopped)|^watch was canceled \(etcdserver: no leader\)/m,
};

/** Rejects when the program ends. */
function toFailure(exit: Promise<unknown>): Promise<never> {
  const failure = exit.then(() => Promise.reject(new Error('the program ended without an error')));
  failure.catch(() => undefined);
  return failure;
}

function check(holds: boolean, problem: string): void {
  if (!holds) throw new Error(problem);
}

interface Follower {
  /** Returns a text with the feed's keys in the order in which the program got them. */
  readonly output: () => unknown;
  readonly exit: Promise<unknown>;
}

/** Builds a row whose program must get each key of the feed once, in order. */
const follower = (
  open: (cell: ChangeCell) => Follower | Promise<Follower>,
  mayFail: Row['mayFail'] = {},
): ChangeRow => ({
  mayFail,
  async start(cell) {
    const { output, exit } = await open(cell);
    const failure = toFailure(exit);
    const read = async (): Promise<string[]> => String(await output()).match(/\bfeed\/\d+/g) ?? [];
    const untilRead = (wanted: (keys: string[]) => boolean): Promise<string[]> =>
      until('the feed', () => Promise.race([failure, read().then((keys) => wanted(keys) && keys)]), 60_000, 250);
    const [first] = await untilRead((keys) => keys.length > 0);
    return async () => {
      const written = [...(await cell.admin.listText(feedPrefix)).keys()].filter((key) => key >= first);
      const keys = await untilRead((keys) => keys.includes(written.at(-1)!));
      check(keys.slice(0, written.length).join() === written.join(), 'keys were missed or repeated');
    };
  },
});

function watchFeed(client: Library.Client, signal: AbortSignal): Follower {
  const keys: string[] = [];
  const follow = async (): Promise<void> => {
    for await (const { events } of client.watch(feedPrefix, { prefix: true, signal }))
      keys.push(...events.map(({ kv }) => String(kv!.key)));
  };
  return { output: () => keys, exit: follow() };
}

async function startCellProxy({ endpoints, tlsFlags, signal }: ChangeCell): Promise<string> {
  const proxy = await startProxy('grpc-proxy', endpoints, tlsFlags);
  signal.addEventListener('abort', () => void proxy.remove());
  return proxy.endpoint;
}

interface Contender {
  readonly holds: () => boolean;
  /** Rejects when it stops waiting or holding. */
  readonly failure: Promise<never>;
  readonly release: () => Promise<unknown>;
}

const toContender = ({ output, exit, kill }: RunningCommand, holding: RegExp): Contender => ({
  holds: () => holding.test(output()),
  failure: toFailure(exit),
  release: () => (kill('SIGINT'), exit.catch(() => undefined)),
});

/**
 * Builds a row with a holder and a waiter. The holder must keep the lock, and then pass it on. A waiter may end as
 * `mayFail` says, but must not block the next one unless it `leavesKey`.
 */
const contest = (
  enter: (cell: ChangeCell) => Contender | Promise<Contender>,
  mayFail: Row['mayFail'],
  { leavesKey = false } = {},
): ChangeRow => ({
  mayFail,
  async start(cell) {
    const acquire = (contender: Contender) =>
      Promise.race([contender.failure, until('the lock', contender.holds, 60_000)]);
    const queue = async () =>
      (await cell.admin.get(`${cell.name}/`, { prefix: true })).kvs.toSorted(
        (a, b) => a.createRevision - b.createRevision,
      );
    let holder = await enter(cell);
    await acquire(holder);
    let [waiter, heldSince] = [holder, 0];
    const addWaiter = async (): Promise<void> => {
      await until('the former holder to leave', async () => (await queue()).length === 1);
      heldSince = (await queue())[0].createRevision;
      waiter = await enter(cell);
      await Promise.race([waiter.failure, untilKeys(cell, 2)]);
    };
    await addWaiter();
    return async () => {
      const [first] = await Promise.race([holder.failure, queue()]).catch((cause) => {
        throw new Error('the holder ended', { cause });
      });
      check(first?.createRevision === heldSince, "the holder's key is gone");
      check(!waiter.holds(), 'there are two holders');
      await holder.release();
      await acquire(waiter).catch(async (error) => {
        if (leavesKey) throw error;
        // A key that is left to expire would stay for longer.
        await until('the failed waiter to leave the queue', async () => (await queue()).length === 0, 15_000);
        await acquire(await enter(cell));
        throw error;
      });
      holder = waiter;
      await addWaiter();
    };
  },
});

/** Prints its process id, and succeeds at SIGTERM. It also ends with the command that started it. */
const job = [
  '--',
  'sh',
  '-c',
  'trap "exit 0" TERM; echo started $$; while kill -0 $PPID; do sleep 1 >/dev/null 2>&1 & wait; done',
];

const goRows: Readonly<Record<string, ChangeRow>> = {
  "Go's watch": follower(({ runGo }) => runGo(['watch', feedPrefix, '--prefix']), endsInGo),
  "Go's watch through the gRPC proxy": follower(
    async (cell) => cell.runGo(['watch', feedPrefix, '--prefix'], await startCellProxy(cell)),
    endsInGo,
  ),
  "Go's lock": contest(
    ({ runGo, name, ttlSeconds }) => toContender(runGo(['lock', name, `--ttl=${ttlSeconds}`]), /^cell\d+\//m),
    endsInGo,
    { leavesKey: true },
  ),
};

export const changeRows: Readonly<Record<string, ChangeRow>> = {
  'tsetcd lock': contest(({ run, name, ttlSeconds }) => {
    const lock = run('lock', name, `--ttl=${ttlSeconds}`, ...job);
    const endJob = () => process.kill(Number(/^started (\d+)/m.exec(lock.output())![1]));
    return toContender({ ...lock, kill: endJob }, /^started \d+\n/m);
  }, deniedPermission),
  'tsetcd elect': contest(({ run, name }) => toContender(run('elect', name, 'me'), /^me$/m), deniedPermission),
  'tsetcd register': {
    async start(cell) {
      const { run, admin, name, ttlSeconds } = cell;
      const failure = toFailure(run('register', name, 'a:1', `--ttl=${ttlSeconds}`, ...job).exit);
      const read = () => Promise.race([failure, admin.getOne(`${name}/a:1`)]);
      let { createRevision } = await until('the registration', read);
      return async () => {
        check((await read())?.createRevision === createRevision, 'the registration had a gap');
        await admin.delete(`${name}/a:1`);
        ({ createRevision } = await until('the new registration', read));
      };
    },
  },
  'tsetcd exec --restart': commandRows['tsetcd exec'],
  'tsetcd render --watch': commandRows['tsetcd render'],
  'tsetcd watch': follower(({ run }) => run('watch', feedPrefix, '--prefix'), deniedPermission),
  'tsetcd backup run --continuous': follower(({ runPrivileged, admin }) => {
    const { dir } = scratch();
    const [file, ...words] = [...command, 'backup', 'show', feedPrefix, `--from=${dir}`, '--at=0s'];
    // Reading the backup takes a process, so first wait for a change segment that ends at the current revision or later.
    const reaches = (revision: number): boolean =>
      readdirSync(dir).some((name) => Number(/-(\d+)\.changes$/.exec(name)?.[1]) >= revision);
    const output = async (): Promise<string> => {
      const { revision } = (await admin.get(feedPrefix)).header;
      await until('a change segment', () => reaches(revision), 60_000, 100);
      return (await run(file, words)).stdout;
    };
    return { output, exit: runPrivileged('backup', 'run', `--to=${dir}`, '--continuous').exit };
  }),
  'tsetcd make-mirror --sync': follower(async ({ run, signal }) => {
    const standby = await startMember({ listen: true });
    signal.addEventListener('abort', () => void standby.close());
    const { exit } = run('make-mirror', '--sync', `--prefix=${feedPrefix}`, standby.endpoints[0]);
    return { output: async () => [...(await standby.client.listText(feedPrefix)).keys()], exit };
  }),
  'Client.watch through the gRPC proxy': follower(
    async (cell) => watchFeed(cell.connectToProxy(await startCellProxy(cell)), cell.signal),
    deniedPermission,
  ),
  'Client.view': follower(async ({ client }) => {
    const view = await client.view(feedPrefix);
    return { output: () => (view.stale ? '' : JSON.stringify([...view])), exit: new Promise(() => undefined) };
  }),
  Mutex: contest(async ({ client, name, ttlSeconds }) => {
    // The session outlives a failed call, as a service's does.
    const mutex = new lib.Mutex(await lib.Session.create(client, { ttlSeconds }), name);
    let holds = false;
    const lost = mutex.lock().then(async () => {
      holds = true;
      await once(mutex.lost, 'abort');
      throw mutex.lost.reason;
    });
    return { holds: () => holds, failure: toFailure(lost), release: () => mutex.unlock() };
  }, deniedPermission),
  'Queue take': {
    mayFail: deniedPermission,
    async start({ client, admin, name, session }): Promise<Verify> {
      const take = () => {
        const taken = new lib.Queue(client, name).take(session);
        taken.catch(() => undefined);
        return taken;
      };
      let taken = take();
      return async () => {
        await new Queue(admin, name).enqueue('a');
        await (await taken).done();
        taken = take();
      };
    },
  },
  ...(referenceProgram('etcdctl') === undefined ? {} : goRows),
};
