/**
 * Defines and runs the faults (columns) of the client recovery tests. For each fault, it starts all client objects of
 * `rows.ts` on one cluster, injects the fault, and checks that each object still works.
 */
import { spawn } from 'node:child_process';
import { type Client, rpc, Session } from '../../../src/client/index.ts';
import { allowManyAbortListeners } from '../../../src/client/signals.ts';
import { waitAtMost } from '../../../src/client/timers.ts';
import { command } from '../member.ts';
import type { Route } from '../net/route.ts';
import { sleep, until } from '../wait.mjs';
import { commandRows, type Cell, type Loss, type Row, rows, type RunningCommand, type Verify } from './rows.ts';
import type { Target, TargetOptions } from './target.ts';

/** How long a client object may take to recover or fail. The limit is generous, since it only detects hangs. */
const limitMs = 40_000;
/** A command's error has all its output, of which the end says most. */
const errorCharsMax = 600;
export const root = { username: 'root', password: 'secret' };

interface Stage {
  readonly target: Target;
  readonly admin: Client;
  /** The snapshot to restore, for the faults that restore a backup. */
  readonly snapshot: Buffer;
  /** Makes each client log in again, and makes its password function throw once. */
  readonly failPasswords: () => void;
}

interface Column extends Partial<TargetOptions> {
  /** Forces authentication on. Otherwise it is enabled only if the target can renew leases with authentication. */
  readonly needsAuth?: boolean;
  /** Leaves it to the fault to enable authentication. */
  readonly startsWithoutAuth?: boolean;
  readonly ttlSeconds?: number;
  /** What the fault destroys. This determines which errors the client objects may report (see `Row.mayFail`). */
  readonly losses?: readonly Loss[];
  readonly inject: (stage: Stage) => Promise<unknown>;
}

export async function restart(target: Target, whileDown?: () => unknown): Promise<void> {
  await target.stop();
  await whileDown?.();
  await target.start();
}

const restoreColumn = (bumpRevision: number): Column => ({
  losses: ['history', bumpRevision > 0 ? 'compaction' : 'revision'],
  inject: ({ target, snapshot }) => restart(target, () => target.restore(snapshot, bumpRevision)),
});

export const columns: Readonly<Record<string, Column>> = {
  'a member restart': { inject: ({ target }) => restart(target) },
  'a long outage': { ttlSeconds: 8, losses: ['session'], inject: ({ target }) => restart(target, () => sleep(8500)) },
  'a frozen member': {
    members: 3,
    flags: { 'election-timeout': '2000' },
    losses: ['response'],
    inject: ({ target }) => target.freeze(),
  },
  'a compaction during an outage': {
    losses: ['compaction'],
    inject: ({ target }) =>
      restart(target, async () => {
        await target.start('hidden');
        const admin = target.connectDirectly(root);
        await admin.compact(await advanceRevision(admin, 5), { physical: true });
        admin.close();
        await target.stop();
      }),
  },
  'a restore': restoreColumn(0),
  'a restore with --bump-revision': restoreColumn(1_000_000),
  'an expired token': { needsAuth: true, flags: { 'auth-token-ttl': '2' }, inject: () => sleep(3500) },
  'a password function that fails once': {
    needsAuth: true,
    losses: ['password'],
    inject: ({ target, failPasswords }) => restart(target, failPasswords),
  },
  'auth enable, with the certificate of another user': {
    needsAuth: true,
    startsWithoutAuth: true,
    commonName: 'stranger',
    ttlSeconds: 8,
    inject: ({ admin }) => admin.call(rpc.Auth.authEnable, {}).then(() => sleep(8500)),
  },
};

/** Ends the fault of the first proxy's links after a while, unless the clients have another proxy to move to. */
async function healIfAlone({ proxies, relays }: Route): Promise<void> {
  if (proxies.length > 1) return;
  await sleep(7000);
  for (const relay of relays) relay.disconnect();
  for (const relay of relays) relay.heal();
}

/** The faults that need a proxy. They hit the first one. */
export const routeColumns: Readonly<Record<string, Column>> = {
  'a proxy restart': {
    async inject({ target }) {
      const [proxy] = target.route!.proxies;
      await proxy.stop('SIGKILL');
      await proxy.start();
    },
  },
  'a proxy that loses its members': {
    hasRelays: true,
    async inject({ target: { route } }) {
      for (const relay of route!.relays) relay.disconnect();
      await healIfAlone(route!);
    },
  },
  "a proxy's link that is slow and then fails": {
    members: 3,
    hasRelays: true,
    flags: { 'election-timeout': '2000' },
    ttlSeconds: 30,
    losses: ['response'],
    async inject({ target: { route } }) {
      for (const relay of route!.relays) relay.delayResponses(2500);
      await sleep(6000);
      for (const relay of route!.relays) relay.freeze();
      await healIfAlone(route!);
    },
  },
};

/** Runs all test cases under the fault named `title`. Returns those that hung or failed with an undocumented error. */
export async function runColumn(
  title: string,
  startTarget: (options: TargetOptions) => Promise<Target>,
): Promise<string[]> {
  const column = columns[title] ?? routeColumns[title]!;
  const { members = 1, flags, ttlSeconds = 120, needsAuth = false, losses: injected = [], inject } = column;
  const { commonName, hasRelays, startsWithoutAuth = false } = column;
  const target = await startTarget({
    commonName,
    hasRelays,
    members,
    flags: { 'bcrypt-cost': '4', 'watch-progress-notify-interval': '500ms', ...flags },
  });
  const losses: readonly Loss[] = needsAuth && target.losesLeasesWithAuth ? [...injected, 'session'] : injected;
  const ended = new AbortController();
  allowManyAbortListeners(ended.signal);
  const admin = target.connectDirectly(root);
  const clients = [admin];
  const failing = new Set<Client>();

  /**
   * Creates the client and session for one test case. Returns a function that starts the test case, and resolves to the
   * check to run after the fault.
   */
  const prepare = async (
    label: string,
    row: Row,
    allowed: readonly Loss[],
  ): Promise<() => Promise<() => Promise<string[]>>> => {
    const password = (): string => {
      if (failing.delete(client)) throw Object.assign(new Error('no password'), { reason: 'passwordFailed' });
      return root.password;
    };
    const client: Client = target.connect({ ...root, password, reachTimeoutMs: 3000 });
    const name = `cell${clients.push(client)}`;
    const { signal } = ended;
    const session = await Session.create(client, { ttlSeconds });
    const flags = [`--endpoints=${target.endpoints.join()}`, '--user=root:secret', '--dial-timeout=20s'];
    const run: Cell['run'] = (...words) => startCommand([...command, ...flags, ...words], signal);
    return async () => {
      const verify = await row.start({
        client,
        admin,
        session,
        name,
        ttlSeconds,
        signal,
        run,
        endpoints: target.endpoints,
      });
      return async () => {
        const { verdict, error } = await judgeCell(row, allowed, verify);
        return verdict === 'failed' ? [`${label}: ${error}`] : [];
      };
    };
  };

  try {
    await admin.call(rpc.Auth.userAdd, { name: root.username, password: root.password });
    await admin.call(rpc.Auth.userGrantRole, { user: root.username, role: 'root' });
    if (!startsWithoutAuth && (needsAuth || !target.losesLeasesWithAuth)) await admin.call(rpc.Auth.authEnable, {});
    const table = Object.entries({ ...rows, ...(target.endpoints.length > 0 ? commandRows : {}) });
    const early = await Promise.all(table.map(([label, row]) => prepare(label, row, losses)));
    const cells = await Promise.all(early.map((start) => start()));
    let snapshot: Buffer = Buffer.alloc(0);
    if (losses.includes('history')) {
      // Start a second copy of each test case, whose session is created before the backup and whose keys after it.
      const late = await Promise.all(
        table.map(([label, row]) => prepare(`${label}, started after the backup`, row, [...losses, 'keys'])),
      );
      snapshot = await downloadSnapshot(admin);
      // Advance the revision so far that the test cases' writes after the restore cannot reach it again.
      for (let i = 0; i < 10; i++) await advanceRevision(admin, 50);
      cells.push(...(await Promise.all(late.map((start) => start()))));
    }
    // Let progress notifications move the watches to the newest revision.
    await sleep(1200);
    const failPasswords = (): void => {
      for (const client of clients) if (client.connection.forgetToken()) failing.add(client);
    };
    await inject({ target, admin, snapshot, failPasswords });
    admin.connection.forgetToken();
    await until('the cluster to accept writes', () =>
      admin.put('other', '', { timeoutMs: 1000 }).catch(() => undefined),
    );
    return (await Promise.all(cells.map((judge) => judge()))).flat();
  } finally {
    ended.abort();
    for (const client of clients) client.close();
    await target.close();
  }
}

export interface Outcome {
  /** `ended`: with an error that the row documents for the losses. */
  readonly verdict: 'continued' | 'ended' | 'failed';
  readonly error?: string;
}

export async function judgeCell(
  { mayFail }: Pick<Row, 'mayFail'>,
  losses: readonly Loss[],
  verify: Verify,
): Promise<Outcome> {
  const judge = (error: Error & { reason?: string; code?: string }): Outcome => {
    const isDocumented = losses
      .map((loss) => mayFail?.[loss])
      .some((allowed) =>
        allowed instanceof RegExp
          ? allowed.test(error.message)
          : allowed?.split('|').includes(String(error.reason ?? error.code)),
      );
    return {
      verdict: isDocumented ? 'ended' : 'failed',
      error: [error, error.cause ?? []].flat().join(': ').slice(-errorCharsMax),
    };
  };
  const outcome = verify().then((): Outcome => ({ verdict: 'continued' }), judge);
  return (await waitAtMost(limitMs, outcome)) ?? { verdict: 'failed', error: 'silent' };
}

export async function advanceRevision(admin: Client, count: number): Promise<number> {
  const responses = await Promise.all(Array.from({ length: count }, () => admin.put('other', '')));
  return Math.max(...responses.map(({ header }) => header.revision));
}

export async function downloadSnapshot(admin: Client): Promise<Buffer> {
  const { stream } = await admin.connection.stream(rpc.Maintenance.snapshot);
  const chunks: Buffer[] = [];
  return new Promise((resolve, reject) => {
    stream.onMessage = ({ blob }) => chunks.push(Buffer.from(blob));
    stream.onEnd = ({ code, message }) => (code === 0 ? resolve(Buffer.concat(chunks)) : reject(new Error(message)));
    stream.send({});
    stream.halfClose();
  });
}

export function startCommand([file = '', ...args]: readonly string[], signal: AbortSignal): RunningCommand {
  const child = spawn(file, args, { signal, killSignal: 'SIGKILL', stdio: ['ignore', 'pipe', 'pipe'] });
  let output = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (data: Buffer) => (output += String(data)));
  const exit = new Promise<void>((resolve, reject) => {
    child.on('error', reject);
    child.on('close', (code) =>
      code === 0 ? resolve() : reject(Object.assign(new Error(output), { reason: `exit ${code}` })),
    );
  });
  exit.catch(() => undefined);
  return { output: () => output, exit, kill: (name) => void child.kill(name) };
}
