/** Reads everything that a migration must preserve, through one member. It changes no key. */
import { type AgedCluster, base64, type Json } from './aged-cluster.ts';

/** The users of the histories besides root, with their passwords. */
export const passwords: Readonly<Record<string, string>> = {
  'empty-key': 'first',
  mixed: 'second',
  everything: 'third',
  long: 'p'.repeat(80),
  late: 'changed',
};

/** Keys and range ends for which permissions are compared. They contain no stored key, except those that are only read. */
const writtenRanges = [['b'], ['\0'], ['zz'], ['b', 'c'], ['b', 'e'], ['x', '\0'], ['c', 'b'], ['y', 'x']];
const readRanges = [...writtenRanges, ['key/1'], ['\0', '\0']];

const sortBy = (list: Json[] | undefined, field: string): Json[] =>
  (list ?? []).toSorted((a, b) => (String(a[field]) < String(b[field]) ? -1 : 1));

export async function observe(cluster: AgedCluster, name: string): Promise<Json> {
  const call = await cluster.asRoot(name);
  const { header, kvs = [] } = await call('kv/range', { key: base64('\0'), range_end: base64('\0') });
  const { hash, compact_revision } = await call('maintenance/hashkv', { revision: header.revision });
  const members = sortBy((await call('cluster/member/list'))['members'], 'ID').map(
    ({ ID, name = '', peerURLs, isLearner = false }) => ({ ID, name, peerURLs, isLearner }),
  );
  const leases = [];
  for (const { ID } of sortBy((await call('lease/leases'))['leases'], 'ID')) {
    const { grantedTTL, keys = [] } = await call('lease/timetolive', { ID, keys: true });
    leases.push({ ID, grantedTTL, keys: keys.sort() });
  }
  const alarms = sortBy((await call('maintenance/alarm'))['alarms'], 'memberID');
  const roles: Json = {};
  for (const role of (await call('auth/role/list'))['roles'] ?? [])
    roles[role] = (await call('auth/role/get', { role }))['perm'] ?? [];
  const users: Json = {};
  for (const user of (await call('auth/user/list'))['users'] ?? [])
    users[user] = {
      roles: (await call('auth/user/get', { name: user }))['roles'] ?? [],
      allowed: await findAllowedRanges(cluster, name, user),
    };
  return { revision: header.revision, hash, compact_revision, kvs, members, leases, alarms, roles, users };
}

async function findAllowedRanges(cluster: AgedCluster, name: string, user: string): Promise<string> {
  const token = await cluster.logIn(name, user, passwords[user] ?? 'wrong');
  if (token === undefined) return 'no login';
  const allowed: string[] = [];
  for (const [path, ranges] of [
    ['range', readRanges],
    ['deleterange', writtenRanges],
  ] as const)
    for (const [key = '', end = ''] of ranges) {
      const answer = await cluster.post(name, `kv/${path}`, { key: base64(key), range_end: base64(end) }, token);
      if (answer['header'] !== undefined) allowed.push(`${path} ${key}..${end}`.replaceAll('\0', '0'));
      else if (!String(answer['message']).includes('permission denied')) throw new Error(JSON.stringify(answer));
    }
  return allowed.join(', ');
}
