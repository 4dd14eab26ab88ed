/**
 * Defines and runs an administrator's ordinary changes (columns). All programs of `change-rows.ts` run on one cluster,
 * and are checked after each change. One that has ended is started again for the next.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Client, compare, op, rpc } from '../../../src/client/index.ts';
import { allowManyAbortListeners } from '../../../src/client/signals.ts';
import { command, referenceProgram } from '../member.ts';
import { sleep, until } from '../wait.mjs';
import { type ChangeCell, changeRows, feedPrefix, lib } from './change-rows.ts';
import type { Loss } from './rows.ts';
import { persist, SecureTarget, type TokenKind } from './secure-target.ts';
import { judgeCell, type Outcome, root, startCommand } from './table.ts';

/** No lease may expire by itself, even if its renewal is due when the permission goes, and the machine is overloaded. */
const ttlSeconds = 45;
const watchOutlivesMs = 5000;
/** The programs' users, and the role of each. They share a password file. */
const roles = { app: 'app', backup: 'root' };
const allKeys = { key: Buffer.of(0), rangeEnd: Buffer.of(0) };

interface Change {
  readonly losses?: readonly Loss[];
  /** Whether it makes members refuse a new watch, but not one that is open. */
  readonly needsOpenWatches?: boolean;
  readonly inject: (target: SecureTarget) => unknown;
}

const passwordFile = ({ dir }: SecureTarget): string => join(dir, 'password');
const readPassword = (target: SecureTarget): string => readFileSync(passwordFile(target), 'utf8');

async function setPasswords({ admin }: SecureTarget, password: string): Promise<void> {
  for (const name of Object.keys(roles)) await admin.call(rpc.Auth.userChangePassword, { name, password });
}

const grantPermissions = (admin: Client) =>
  Promise.all([
    admin.call(rpc.Auth.roleGrantPermission, { name: 'app', perm: { permType: 2, ...allKeys } }),
    admin.call(rpc.Auth.userGrantRole, { user: 'backup', role: 'root' }),
  ]);

async function suspendPermissions({ admin }: SecureTarget, ms: number): Promise<void> {
  await admin.call(rpc.Auth.roleRevokePermission, { role: 'app', ...allKeys });
  await admin.call(rpc.Auth.userRevokeRole, { name: 'backup', role: 'root' });
  await sleep(ms);
  await grantPermissions(admin);
}

const changes: Readonly<Record<string, Change>> = {
  'the same password again': { inject: (target) => setPasswords(target, readPassword(target)) },
  'a new password, whose file follows 3 s later': {
    losses: ['login'],
    async inject(target) {
      await setPasswords(target, 'the second password');
      await sleep(3000);
      writeFileSync(passwordFile(target), 'the second password');
    },
  },
  'a permission that is away for 1 s': { needsOpenWatches: true, inject: (target) => suspendPermissions(target, 1000) },
  'a permission that is away for 8 s': { losses: ['permission'], inject: (target) => suspendPermissions(target, 8000) },
  'another user deleted': { inject: ({ admin }) => admin.call(rpc.Auth.userDelete, { name: 'other' }) },
  'a renewed certificate': { inject: (target) => target.renewCertificates() },
  'a moved leader': { inject: (target) => target.moveLeader() },
  'a compaction': {
    inject: async ({ admin }) => admin.compact((await admin.get('other')).header.revision, { physical: true }),
  },
  'a rolling restart': { losses: ['leader'], inject: (target) => target.restartInTurn() },
  'a replaced member': { losses: ['leader'], inject: (target) => target.replaceMember() },
  'another certificate revoked': {
    // Members examine the list every second.
    inject: (target) => (target.revokeAnotherCertificate(), sleep(1500)),
  },
};

/** Returns the outcome of each program after each change. */
export async function runChanges(tokens: TokenKind): Promise<(Outcome & { change: string; program: string })[]> {
  const target = new SecureTarget();
  const running = new Map<string, AbortController>();
  let cellCount = 0;
  const start = async (program: string) => {
    const ended = new AbortController();
    running.get(program)?.abort();
    running.set(program, ended);
    return changeRows[program].start(await createCell(target, `cell${++cellCount}`, ended.signal));
  };
  const feeding = new AbortController();
  try {
    await target.start(tokens);
    await enableAuth(target);
    void feed(target.admin, feeding.signal);
    const cells = Object.keys(changeRows).map((program) => ({ program, verify: undefined }));
    const outcomes = [];
    let watcherCount = 0;
    for (const [change, { losses = [], needsOpenWatches, inject }] of Object.entries(changes)) {
      await Promise.all(cells.map(async (cell) => (cell.verify ??= await start(cell.program))));
      watcherCount = await untilWatchesAreOpen(target, needsOpenWatches ? watcherCount : 0);
      const startMs = performance.now();
      await inject(target);
      // On a stalled machine, the permission was away for longer than a watch outlives it.
      const allowed = needsOpenWatches && performance.now() - startMs > watchOutlivesMs ? ['permission'] : losses;
      await persist('a write', () => target.admin.put('other', ''));
      const judged = cells.map(async (cell) => {
        const outcome = await judgeCell(changeRows[cell.program], allowed, cell.verify);
        if (outcome.verdict !== 'continued') cell.verify = undefined;
        return { change, program: cell.program, ...outcome };
      });
      outcomes.push(...(await Promise.all(judged)));
    }
    return outcomes;
  } finally {
    for (const ended of [feeding, ...running.values()]) ended.abort();
    await target.close();
  }
}

async function enableAuth(target: SecureTarget): Promise<void> {
  const { admin } = target;
  writeFileSync(passwordFile(target), 'the first password');
  await admin.call(rpc.Auth.roleAdd, { name: 'app' });
  for (const [name, role] of Object.entries({ ...roles, root: 'root', other: 'app' })) {
    await admin.call(rpc.Auth.userAdd, { name, password: name === 'root' ? root.password : readPassword(target) });
    await admin.call(rpc.Auth.userGrantRole, { user: name, role });
  }
  await grantPermissions(admin);
  await admin.call(rpc.Auth.authEnable, {});
}

/** Writes each key at most once, even if a response is lost. */
async function feed(admin: Client, signal: AbortSignal): Promise<void> {
  for (let number = 100_000; !signal.aborted; await sleep(200)) {
    const key = `${feedPrefix}${number}`;
    const create = admin
      .txn()
      .if(compare.createRevision(key, '=', 0))
      .then(op.put(key, 'value'));
    number += await create.commit().then(
      () => 1,
      () => 0,
    );
  }
}

/**
 * A waiter opens its watch just after it has written its key. A watch that is new during a change is rightly refused.
 * Returns the number of watchers, which is at least `countMin`.
 */
function untilWatchesAreOpen(target: SecureTarget, countMin: number): Promise<number> {
  return until(
    `a steady number of at least ${countMin} watchers`,
    async () => {
      const before = await target.countWatchers();
      await sleep(700);
      return before >= countMin && (await target.countWatchers()) === before && before;
    },
    60_000,
  );
}

async function createCell(target: SecureTarget, name: string, signal: AbortSignal): Promise<ChangeCell> {
  const { admin, endpoints, files } = target;
  allowManyAbortListeners(signal);
  const tlsFlags = [`--cacert=${files.ca}`, `--cert=${files.cert}`, `--key=${files.key}`];
  const direct = [`--endpoints=${endpoints.join()}`, ...tlsFlags];
  const timeouts = ['--dial-timeout=30s', '--command-timeout=30s'];
  const runAs =
    (user: string) =>
    (...words: string[]) =>
      startCommand(
        [...command, ...direct, ...timeouts, `--user=${user}`, `--password-file=${passwordFile(target)}`, ...words],
        signal,
      );
  const connect = (options: object): Client => {
    const client = lib.connect({ ...options, username: 'app', password: () => readPassword(target) });
    signal.addEventListener('abort', () => client.close());
    return client;
  };
  const client = connect({
    endpoints,
    tls: { ca: readFileSync(files.ca), cert: readFileSync(files.cert), key: readFileSync(files.key) },
  });
  return {
    ...{ client, admin, name, ttlSeconds, signal, endpoints, tlsFlags },
    session: await lib.Session.create(client, { ttlSeconds }),
    run: runAs('app'),
    runPrivileged: runAs('backup'),
    runGo(words, proxy) {
      const flags = [...(proxy === undefined ? direct : [`--endpoints=${proxy}`]), ...timeouts];
      return startCommand(
        [referenceProgram('etcdctl')!, ...flags, `--user=app:${readPassword(target)}`, ...words],
        signal,
      );
    },
    connectToProxy: (endpoint) => connect({ endpoints: [endpoint] }),
  };
}
