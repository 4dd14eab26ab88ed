/**
 * The client recovery tests form a table, with a row for each long-lived client object or command, and a column for
 * each fault. This file defines the rows. Each label begins with the name of the export under test, and `mayFail`
 * mirrors the table in docs/reference/client-recovery.md.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import * as lib from '../../../src/client/index.ts';
import { scratch } from '../scratch.ts';
import { until } from '../wait.mjs';

/**
 * What a fault can destroy:
 * - `session`: the clients' sessions.
 * - `response`: the response to a write.
 * - `compaction`: old revisions.
 * - `password`: one call of the client's password function.
 * - `history`: the writes since a backup, which every restore loses.
 * - `revision`: the current revision, if a restore lowers it.
 * - `keys`: the test case's own keys, if the restored backup lacks them.
 * - `login`: the password with which a program was started.
 * - `permission`: the user's permissions, for longer than a watch stream waits for them.
 * - `leader`: the leader, together with a member's connections.
 */
export type Loss =
  | 'session'
  | 'response'
  | 'compaction'
  | 'password'
  | 'history'
  | 'revision'
  | 'keys'
  | 'login'
  | 'permission'
  | 'leader';

export interface RunningCommand {
  readonly output: () => string;
  /** If the command fails with status N, this rejects with the reason `exit N`, and with its output as the message. */
  readonly exit: Promise<void>;
  readonly kill: (signal: NodeJS.Signals) => void;
}

export interface Cell {
  /** The client under test. `session` belongs to this client. */
  readonly client: lib.Client;
  readonly session: lib.Session;
  /** A client that the fault does not affect. */
  readonly admin: lib.Client;
  /** A key that only this test case uses. With a trailing slash, it is also the test case's prefix. */
  readonly name: string;
  readonly ttlSeconds: number;
  /** Fires at the end of the test. */
  readonly signal: AbortSignal;
  readonly endpoints: readonly string[];
  /** Starts a tsetcd command. */
  readonly run: (...words: string[]) => RunningCommand;
}

export type Verify = () => Promise<unknown>;

export interface Row<C extends Cell = Cell> {
  /**
   * For each kind of loss, the errors that the object under test is documented to report, as `reason` or `code` values
   * separated by `|`, or as a pattern for the message. The object must recover from any loss that is not listed.
   */
  readonly mayFail?: Partial<Record<Loss, string | RegExp>>;
  /**
   * Starts the object under test. The returned function is called after the fault: it changes the store, and waits for
   * the object to react.
   */
  readonly start: (cell: C) => Promise<Verify>;
}

const withSession = { session: 'leaseExpired', keys: 'leaseExpired' };
const everyEvent = { compaction: 'compacted', revision: 'futureRev' };

/** Verifies that `waiting` resolves once `release` has run. */
function resolvesAfter(waiting: Promise<unknown>, release: () => Promise<unknown>): Verify {
  waiting.catch(() => undefined);
  return () => release().then(() => waiting);
}

async function find<T>(items: AsyncIterable<T>, matches: (item: T) => boolean): Promise<void> {
  for await (const item of items) if (matches(item)) return;
  throw new Error('the loop ended without an error');
}

export const untilKeys = ({ admin, name }: Cell, count: number): Promise<unknown> =>
  until(`${count} keys`, async () => (await admin.list(`${name}/`)).length >= count);

/** Writes a key as a competing client would, and returns a function that deletes the key. */
async function addRival({ admin, name }: Cell, suffix = 'abc'): Promise<Verify> {
  await admin.put(`${name}/${suffix}`, 'rival', { ttl: 600 });
  return () => admin.delete(`${name}/${suffix}`);
}

/** Builds a test case in which `wait` queues for a lock that `rivals` other clients hold. */
const waiter = (wait: (cell: Cell) => Promise<unknown>, mayFail: Row['mayFail'] = {}, rivals = 1): Row => ({
  mayFail,
  async start(cell) {
    // A plain key would be an exclusive holder, so several rivals hold permits.
    const suffix = (i: number): string => (rivals === 1 ? 'abc' : `permit-${'0'.repeat(16)}${rivals}/abc${i}`);
    const release = await addRival(cell, suffix(0));
    for (let i = 1; i < rivals; i++) await addRival(cell, suffix(i));
    const verify = resolvesAfter(wait(cell), release);
    await untilKeys(cell, rivals + 1);
    return verify;
  },
});

/** Builds the test cases for waiting for a lock and for holding it. `acquire` returns the lock's `lost` signal. */
function lockRows(label: string, acquire: (cell: Cell) => Promise<AbortSignal>, rivals = 1): Record<string, Row> {
  const start = async (cell: Cell): Promise<Verify> => {
    const lost = await acquire(cell);
    return async () => {
      lost.throwIfAborted();
      await cell.admin.delete(`${cell.name}/`, { prefix: true });
      await until('the loss to be reported', () => lost.aborted);
      if ((lost.reason as Error).cause !== undefined) throw (lost.reason as Error).cause;
    };
  };
  return {
    [`${label} waiting`]: waiter(acquire, withSession, rivals),
    [`${label} held`]: { mayFail: withSession, start },
  };
}
const lock = (mutex: lib.Mutex | lib.RWMutex): Promise<AbortSignal> => mutex.lock().then(() => mutex.lost);

/** Builds a test case for the watcher that `open` creates. */
const watcher = (open: (cell: Cell) => lib.Watcher | Promise<lib.Watcher>): Row => ({
  mayFail: everyEvent,
  async start(cell) {
    const opened = await open(cell);
    await opened.ready;
    return resolvesAfter(
      find(opened, ({ events }) => events.length > 0),
      () => cell.admin.put(`${cell.name}/a`, 'new'),
    );
  },
});

/** Builds a test case in which service discovery must list an instance that registers after the fault. */
const discovery = (open: (cell: Cell) => Promise<() => unknown>): Row => ({
  async start(cell) {
    const read = await open(cell);
    return async () => {
      await cell.admin.putJson(`${cell.name}/fresh:1`, { Addr: 'fresh:1' });
      await until('the new instance', () => JSON.stringify(read() ?? '').includes('fresh'));
    };
  },
});

/** Builds a test case in which a wrapped client must read a value that is written after the fault. */
const reader = (wrap: (client: lib.Client, name: string) => lib.Client, mayFail: Row['mayFail'] = {}): Row => ({
  mayFail: { password: 'passwordFailed', ...mayFail },
  async start({ client, admin, name }) {
    const wrapped = wrap(client, name);
    await wrapped.getText(name);
    return async () => {
      await wrap(admin, name).put(name, 'new');
      await until('the new value', async () => (await wrapped.getText(name)) === 'new');
    };
  },
});

export const rows: Readonly<Record<string, Row>> = {
  connect: reader((client) => client),
  withNamespace: reader((client, name) => lib.withNamespace(client, `${name}/`)),
  withOrdering: reader((client) => lib.withOrdering(client), { revision: 'order-violation' }),
  withLeasing: reader((client, name) => lib.withLeasing(client, `${name}/`), { response: 'timeout|unknown' }),
  'Client.watch': watcher(({ client, name }) => client.watch(`${name}/`, { prefix: true })),
  'Client.watchRange': watcher(({ client, name }) =>
    lib.withOrdering(client).watchRange({ key: Buffer.from(`${name}/a`), rangeEnd: Buffer.alloc(0) }),
  ),
  Syncer: watcher(async ({ client, name }) => {
    const syncer = new lib.Syncer(client, { prefix: `${name}/` });
    await syncer.base().next();
    return syncer.updates();
  }),
  'Client.pages': {
    mayFail: { compaction: 'compacted', keys: 'futureRev', password: 'passwordFailed' },
    async start({ client, admin, name }) {
      for (const key of 'ab') await admin.put(`${name}/${key}`, key);
      const pages = client.pages(`${name}/`, { pageSize: 1 });
      await pages.next();
      return () => find(pages, ({ kvs }) => String(kvs[0]?.value) === 'b');
    },
  },
  'Client.view': discovery(async ({ client, name }) => {
    const view = await client.view(`${name}/`);
    return () => !view.stale && [...view];
  }),
  discoverService: discovery(async ({ client, name }) => {
    const service = await lib.discoverService(client, name);
    return () => service.stale === false && service.endpoints;
  }),
  registerGrpcResolver: discovery(async ({ client, name }) => {
    type Resolver = new (target: object, listener: (result: unknown) => void) => { updateResolution(): void };
    let latest: unknown;
    const registerResolver = (_: string, Resolver: Resolver): void =>
      new Resolver({ path: name }, (result) => (latest = result)).updateResolution();
    lib.registerGrpcResolver({ Metadata: Object, experimental: { registerResolver } }, client);
    await until('the first resolution', () => latest);
    return () => latest;
  }),
  watchService: {
    async start({ client, admin, name }) {
      const lists = lib.watchService(client, name);
      await lists.next();
      return resolvesAfter(
        find(lists, (list) => list.length > 0),
        () => admin.putJson(`${name}/a:1`, { Addr: 'a:1' }),
      );
    },
  },
  registerService: {
    async start(cell) {
      await lib.registerService(cell.client, cell.name, 'a:1', { ttlSeconds: cell.ttlSeconds });
      return () => cell.admin.delete(`${cell.name}/a:1`).then(() => untilKeys(cell, 1));
    },
  },
  'Client.keepLease': {
    mayFail: withSession,
    async start({ client, ttlSeconds }) {
      const { ID, TTL } = await client.grantLease(Math.min(ttlSeconds, 30));
      const kept = client.keepLease(ID, TTL);
      const lost = new Promise((_, reject) => (kept.onLost = reject));
      lost.catch(() => undefined);
      return () => Promise.race([lost, new Promise((resolve) => (kept.onRenewed = resolve))]);
    },
  },
  Session: {
    mayFail: withSession,
    async start({ client, admin, ttlSeconds }) {
      const session = await lib.Session.create(client, { ttlSeconds: Math.min(ttlSeconds, 30) });
      return async () => {
        session.lost.throwIfAborted();
        if ((await admin.leases()).includes(session.lease)) await admin.revokeLease(session.lease);
        await until('the loss to be reported', () => session.lost.aborted);
      };
    },
  },
  ...lockRows('Mutex', ({ session, name }) => lock(new lib.Mutex(session, name))),
  ...lockRows('RWMutex', ({ session, name }) => lock(new lib.RWMutex(session, name))),
  ...lockRows('Semaphore', ({ session, name }) => lock(new lib.Semaphore(session, name, 2)), 2),
  ...lockRows('Election', async ({ session, name }) => {
    const election = new lib.Election(session, name);
    await election.campaign('me');
    return election.lost;
  }),
  withLock: waiter(({ client, name, ttlSeconds }) => lib.withLock(client, name, () => undefined, { ttlSeconds })),
  runAsLeader: waiter(
    ({ client, name, ttlSeconds }) =>
      new Promise((resolve, reject) => void lib.runAsLeader(client, name, resolve, { ttlSeconds }).catch(reject)),
  ),
  runPeriodically: waiter(
    ({ client, name, ttlSeconds }) =>
      new Promise(
        (resolve, reject) =>
          void lib.runPeriodically(client, name, { ttlSeconds, everyMs: 1000 }, resolve).catch(reject),
      ),
  ),
  observe: {
    async start(cell) {
      const resign = await addRival(cell);
      const leaders = lib.observe(cell.client, Buffer.from(`${cell.name}/`));
      await leaders.next();
      return resolvesAfter(
        find(leaders, ({ key }) => String(key).endsWith('def')),
        () => resign().then(() => addRival(cell, 'def')),
      );
    },
  },
  Barrier: {
    async start({ client, admin, name }) {
      const barrier = new lib.Barrier(admin, name);
      await barrier.hold();
      return resolvesAfter(new lib.Barrier(client, name).wait(), () => barrier.release());
    },
  },
  DoubleBarrier: {
    mayFail: withSession,
    async start(cell) {
      const verify = resolvesAfter(new lib.DoubleBarrier(cell.session, cell.name, 2).enter(), () =>
        addRival(cell, 'waiters/1'),
      );
      await untilKeys(cell, 1);
      return verify;
    },
  },
  'Queue dequeue': {
    start: async ({ client, admin, name }) =>
      resolvesAfter(new lib.Queue(client, name).dequeue(), () => new lib.Queue(admin, name).enqueue('a')),
  },
  'PriorityQueue take': {
    mayFail: { session: 'leaseExpired' },
    start: async ({ client, admin, name, session }) =>
      resolvesAfter(new lib.PriorityQueue(client, name).take(session), () =>
        new lib.PriorityQueue(admin, name).enqueue('a', 1),
      ),
  },
  TakenItem: {
    mayFail: withSession,
    async start({ client, name, session }) {
      const queue = new lib.Queue(client, name);
      await queue.enqueue('a');
      const item = await queue.take(session);
      return () => item.done();
    },
  },
  Topic: {
    mayFail: { keys: 'superseded' },
    async start(cell) {
      const verify = resolvesAfter(
        find(new lib.Topic(cell.client, cell.name).subscribe('s'), ({ text }) => text === 'last'),
        async () => {
          for (const text of ['first', 'last']) await new lib.Topic(cell.admin, cell.name).publish(text);
        },
      );
      await untilKeys(cell, 1);
      return verify;
    },
  },
};

/**
 * Builds a test case for a command that must output each value of the key `<cell.name>/a`. `read` fetches that output.
 */
const relay = (
  words: (cell: Cell) => string[],
  read: (cell: Cell, output: string) => unknown,
  exitCode?: number,
): Row => ({
  mayFail: exitCode === undefined ? {} : { compaction: `exit ${exitCode}`, revision: `exit ${exitCode}` },
  async start(cell) {
    const { output, exit } = cell.run(...words(cell));
    const passOn = async (value: string): Promise<unknown> => {
      await cell.admin.put(`${cell.name}/a`, value);
      const ended = exit.then(() => Promise.reject(new Error('the command exited with status 0')));
      return Promise.race([ended, until(value, async () => String(await read(cell, output())).includes(value))]);
    };
    let count = 0;
    const passOnNext = (): Promise<unknown> => passOn(`value-${++count}`);
    await passOnNext();
    return passOnNext;
  },
});

/** The test cases for commands. They run only against server processes, since in-memory clusters have no endpoints. */
export const commandRows: Readonly<Record<string, Row>> = {
  'tsetcd wait': {
    start: async ({ run, admin, name }) => resolvesAfter(run('wait', name, '--for=1h').exit, () => admin.put(name, '')),
  },
  'tsetcd lock': waiter(({ run, name, ttlSeconds }) => run('lock', name, `--ttl=${ttlSeconds}`, '--', 'true').exit, {
    // If the lease cannot be renewed, the command is not started.
    session: 'exit 1|exit 75',
    keys: 'exit 1',
    response: 'exit 1',
  }),
  'tsetcd lock --on-lost stop': {
    mayFail: { session: 'exit 75', keys: 'exit 75' },
    async start({ run, admin, name, ttlSeconds }) {
      const { output, exit } = run(
        'lock',
        name,
        `--ttl=${ttlSeconds}`,
        '--on-lost=stop',
        '--',
        'sh',
        '-c',
        'echo ready; sleep 600',
      );
      await until('the command', () => /ready|Error/.test(output()));
      return async () => {
        if (output().includes('Error')) await exit;
        await admin.delete(`${name}/`, { prefix: true });
        await until('the command to be stopped', () => output().includes('the command was stopped'));
      };
    },
  },
  'tsetcd register': {
    async start(cell) {
      cell.run('register', cell.name, 'a:1', `--ttl=${cell.ttlSeconds}`, '--', 'sleep', '600');
      await untilKeys(cell, 1);
      return () => cell.admin.delete(`${cell.name}/a:1`).then(() => untilKeys(cell, 1));
    },
  },
  'tsetcd render': relay(
    ({ name }) => {
      const file = join(scratch().dir, 'template');
      writeFileSync(file, '{{getv "a" ""}}');
      return [
        'render',
        `${name}/`,
        `--template-file=${file}`,
        `--to=${file}.out`,
        '--reload=cat "$TSETCD_FILE"',
        '--min-keys=0',
        '--watch',
      ];
    },
    (_, output) => output,
  ),
  'tsetcd exec': relay(
    ({ name }) => ['exec', `${name}/`, '--min-keys=0', '--restart', '--', 'sh', '-c', 'echo "$A"; sleep 600'],
    (_, output) => output,
  ),
  'tsetcd watch': relay(
    ({ name }) => ['watch', `${name}/a`, '--rev=1'],
    (_, output) => output,
    5,
  ),
  'tsetcd make-mirror': relay(
    ({ name, endpoints }) => [
      'make-mirror',
      `--prefix=${name}/`,
      `--dest-prefix=copy/${name}/`,
      '--dest-user=root:secret',
      endpoints.join(),
    ],
    ({ admin, name }) => admin.getText(`copy/${name}/a`),
    1,
  ),
};
