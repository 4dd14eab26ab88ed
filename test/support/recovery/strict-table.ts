/** Runs the strict clients through one fault of the recovery table, or through a burst of writes. */
import { rpc } from '../../../src/client/index.ts';
import type { ServerKind } from '../cluster.ts';
import type { RouteName } from '../net/route.ts';
import { sleep, until } from '../wait.mjs';
import { startProcessTarget } from './process-target.ts';
import * as strict from './strict-clients.ts';
import { advanceRevision, columns, downloadSnapshot, restart, routeColumns } from './table.ts';

const root = { name: 'root', password: 'secret' };
/** How long a client may take to catch up after a fault. Go's client pauses for that long between attempts. */
const limitMs = 40_000;

/** etcd queues 128 responses for a stream, and joins revisions beyond that. */
const burst = (write) => Promise.all(Array.from({ length: 100 }, (_, i) => write(`burst-${i}`, 100_000)));

/** Leaves the watches quiet until their last event is compacted. Only progress notifications show their position. */
async function compactLastEvent(admin): Promise<void> {
  const revision = await advanceRevision(admin, 5);
  let notifications = 0;
  for await (const _ of admin.watch('quiet', { progressNotify: true })) if (++notifications === 4) break;
  await admin.compact(revision);
}

const reboot = (downMs: number) => ({
  inject: ({ target, admin }) => compactLastEvent(admin).then(() => restart(target, () => sleep(downMs))),
});

export const strictFaults = {
  'a burst': { inject: ({ write }) => burst(write) },
  'a burst while the readers pause': {
    async inject({ write, clients }) {
      for (const client of clients) client.pause();
      await burst(write);
      for (const client of clients) client.resume();
    },
  },
  'a reboot after a compaction': reboot(17_000),
  'a reboot after a compaction, with passwords': { ...reboot(8000), needsAuth: true },
  ...columns,
  ...routeColumns,
};

export const appliesTo = (fault: string, route: RouteName): boolean =>
  strictFaults[fault].commonName === undefined && (route !== 'no proxy' || !(fault in routeColumns));

/**
 * Returns for each client `survived`, or what went wrong. The members and the proxies are all of one kind. Every fault
 * ends, so that the result does not depend on the endpoint that a client has chosen.
 */
export async function runStrictClients(kind: ServerKind, route: RouteName, fault: string) {
  const { members = 1, flags, hasRelays, needsAuth = false, inject } = strictFaults[fault];
  const target = await startProcessTarget(kind, route, {
    members,
    hasRelays,
    hasEtcdProxies: kind === 'etcd',
    flags: { 'bcrypt-cost': '4', 'watch-progress-notify-interval': '500ms', ...flags },
  });
  const admin = target.connectDirectly(needsAuth ? { username: root.name, password: root.password } : {});
  const written: { key: string; revision: number }[] = [];
  const write = async (name: string, bytes = 1): Promise<void> => {
    const key = strict.watchedPrefix + name;
    written.push({ key, revision: (await admin.put(key, 'x'.repeat(bytes))).header.revision });
  };
  const clients: Record<string, strict.StrictClient> = {};
  try {
    if (needsAuth) {
      await admin.call(rpc.Auth.userAdd, root);
      await admin.call(rpc.Auth.userGrantRole, { user: root.name, role: 'root' });
      await admin.call(rpc.Auth.authEnable, {});
    }
    await admin.put('lock/holder', '', { ttl: 600 });
    const options = { endpoints: target.endpoints, login: needsAuth ? root : undefined };
    const watches = {
      'plain watch': strict.startStrictWatch(options, false),
      'resuming watch': strict.startStrictWatch(options, true),
      'etcdctl watch': strict.startEtcdctlWatch(options),
    };
    Object.assign(clients, watches, { 'etcdctl lock': strict.startEtcdctlLock(options, 'lock') });
    const keepAlive = await strict.startStrictKeepAlive(options, (await admin.grantLease(120)).ID);
    clients['plain keepalive'] = keepAlive;
    const haveBegun = () => Object.values(watches).every((watch) => watch.reported().length > 0 || watch.failure());
    await until('the watches', () => write('first').then(haveBegun), 60_000);
    await until(
      'the waiter',
      async () => clients['etcdctl lock'].failure() ?? (await admin.list('lock/')).length === 2,
    );
    written.length = 0;
    await write('before');
    await until('the last event', () =>
      Object.values(watches).every((watch) => watch.reported().includes(written[0].key) || watch.failure()),
    );

    const snapshot = await downloadSnapshot(admin);
    const stage = { target, admin, snapshot, write, clients: Object.values(clients), failPasswords: () => undefined };
    await inject(stage);
    await target.heal();
    admin.connection.forgetToken();
    await until('writes', () => admin.put('other', '', { timeoutMs: 1000 }).catch(() => undefined));
    await write('last');
    const expected = written.toSorted((a, b) => a.revision - b.revision).map(({ key }) => key);
    await admin.delete('lock/holder');
    keepAlive.finish();

    const judge = ([name, client]): string | undefined => {
      const reported = client.reported().filter((key) => key !== `${strict.watchedPrefix}first`);
      if (client.failure() !== undefined) return client.failure();
      if (!(name in watches)) return reported.length > 0 ? 'survived' : undefined;
      if (!reported.includes(expected.at(-1))) return undefined;
      return reported.join() === expected.join() ? 'survived' : 'missed or repeated events';
    };
    const entries = Object.entries(clients);
    await until('the clients', () => entries.every(judge), limitMs).catch(() => undefined);
    return Object.fromEntries(entries.map((entry) => [entry[0], judge(entry) ?? 'silent']));
  } finally {
    for (const client of Object.values(clients)) client.close();
    admin.close();
    await target.close();
  }
}
