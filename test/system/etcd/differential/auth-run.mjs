// Makes random changes to users, roles and permissions, and random calls as different users, while enabling and
// disabling authentication.
import { Generator } from './generate.mjs';

const users = ['root', 'ann', 'bob', 'cy', ''];
const roles = ['root', 'r1', 'r2', 'r3', ''];
const passwords = ['pw', 'pw', 'pw2', ''];

export async function authRun(pair, rng, steps) {
  const g = new Generator(rng);
  /** Maps each user to its tokens for the two servers. */
  const tokens = new Map();
  let current;
  const call = async (name, message) => {
    const answer = await pair.unary(name, message, { token: current === undefined ? undefined : tokens.get(current) });
    const revision = Number(answer.reply?.header?.revision ?? 0);
    if (revision > g.revision) g.revision = revision;
    return answer;
  };
  const login = async (name) => {
    // Only etcd accepts a login with an empty password.
    const password = rng.chance(0.9) ? 'pw' : rng.pick(passwords) || 'wrong';
    const both = await pair.tokens(name, password);
    if (both !== undefined) tokens.set(name, both);
  };
  await call('Auth/UserAdd', { name: 'root', password: 'pw' });
  await call('Auth/UserGrantRole', { user: 'root', role: 'root' });
  for (let i = 0; i < steps; i++) {
    const user = rng.pick(users);
    const role = rng.pick(roles);
    switch (
      rng.weighted([
        [2, 'useradd'],
        [1, 'userdelete'],
        [0.5, 'password'],
        [2, 'grantrole'],
        [1, 'revokerole'],
        [2, 'roleadd'],
        [0.7, 'roledelete'],
        [4, 'grantperm'],
        [1, 'revokeperm'],
        [1, 'get'],
        [0.5, 'list'],
        [1, 'switch'],
        [2, 'login'],
        [4, 'become'],
        [14, 'data'],
        [1, 'flight'],
        [1, 'other'],
      ])
    ) {
      case 'useradd':
        await call('Auth/UserAdd', {
          name: user,
          password: rng.pick(passwords),
          ...(rng.chance(0.1) ? { options: { no_password: true } } : {}),
        });
        break;
      case 'userdelete':
        if (user !== 'root' || rng.chance(0.2)) await call('Auth/UserDelete', { name: user });
        if (user === 'root') await call('Auth/UserAdd', { name: 'root', password: 'pw' });
        break;
      case 'password':
        if (user !== 'root') await call('Auth/UserChangePassword', { name: user, password: rng.pick(passwords) });
        break;
      case 'grantrole':
        await call('Auth/UserGrantRole', { user, role });
        break;
      case 'revokerole':
        if (user !== 'root') await call('Auth/UserRevokeRole', { name: user, role });
        break;
      case 'roleadd':
        await call('Auth/RoleAdd', { name: role });
        break;
      case 'roledelete':
        if (role !== 'root') await call('Auth/RoleDelete', { role });
        break;
      case 'grantperm': {
        const { key, range_end } = g.range();
        const perm = {
          permType: rng.chance(0.03) ? 5 : rng.int(3),
          key,
          ...(range_end === undefined ? {} : { range_end }),
        };
        await call('Auth/RoleGrantPermission', { name: role, ...(rng.chance(0.97) ? { perm } : {}) });
        break;
      }
      case 'revokeperm': {
        const { key, range_end } = g.range();
        await call('Auth/RoleRevokePermission', { role, key, ...(range_end === undefined ? {} : { range_end }) });
        break;
      }
      case 'get':
        await call(...(rng.chance(0.5) ? ['Auth/UserGet', { name: user }] : ['Auth/RoleGet', { role }]));
        break;
      case 'list':
        await call(rng.pick(['Auth/UserList', 'Auth/RoleList', 'Auth/AuthStatus']), {});
        break;
      case 'switch':
        if (rng.chance(0.7)) await call('Auth/AuthEnable', {});
        else {
          await call('Auth/AuthDisable', {});
        }
        break;
      case 'login':
        await login(user);
        break;
      case 'become':
        // Prefer root, because only root can change the auth state.
        current = rng.weighted([
          [3, 'root'],
          [1, 'ann'],
          [1, 'bob'],
          [1, 'cy'],
          [0.5, undefined],
        ]);
        if (current !== undefined && (!tokens.has(current) || rng.chance(0.3))) await login(current);
        break;
      case 'data':
        await call(
          ...rng.pick([
            ['KV/Put', g.putRequest()],
            ['KV/Range', g.rangeRequest()],
            ['KV/DeleteRange', g.deleteRequest()],
            ['KV/Txn', g.txnRequest()],
          ]),
        );
        break;
      case 'flight':
        if (tokens.has('root'))
          await inFlight(pair, {
            g,
            token: tokens.get(current),
            root: tokens.get('root'),
            change: changeOf(rng, g, { user, role }),
          });
        break;
      case 'other': {
        const grant = g.grantRequest();
        const [name, message] = rng.pick([
          ['Lease/LeaseGrant', grant],
          ['Lease/LeaseTimeToLive', { ID: g.lease(), keys: false }],
          ['Lease/LeaseRevoke', { ID: g.lease() }],
          ['Lease/LeaseLeases', {}],
          ['KV/Compact', { revision: g.someRevision() }],
          ['Cluster/MemberList', {}],
          ['Cluster/MemberPromote', { ID: 1 }],
          ['Maintenance/HashKV', {}],
          ['Maintenance/Alarm', {}],
          ['Maintenance/Defragment', {}],
          ['Maintenance/Downgrade', { action: 2 }],
        ]);
        const { reply } = await call(name, message);
        if (name === 'Lease/LeaseGrant' && reply !== undefined) g.leases.push(grant.ID);
        break;
      }
    }
  }
}

/** Returns a random request that changes permissions. */
function changeOf(rng, g, { user, role }) {
  const { key, range_end } = g.range();
  const range = { key, ...(range_end === undefined ? {} : { range_end }) };
  return rng.pick([
    ['Auth/UserGrantRole', { user, role }],
    ['Auth/UserRevokeRole', { name: user === 'root' ? 'ann' : user, role }],
    ['Auth/RoleGrantPermission', { name: role, perm: { permType: rng.int(3), ...range } }],
    ['Auth/RoleRevokePermission', { role, ...range }],
  ]);
}

const readsInFlight = 6;
/** Errors that a call may get if permissions change while it is in flight. */
const overtaken = /revision of auth store is old|invalid auth token/;

/**
 * Sends reads concurrently with a permission change. A server may order them either way, so each response must match
 * that server's response from before or after the change. Only the before and after responses are compared between the
 * servers.
 */
async function inFlight(pair, { g, token, root, change }) {
  const reads = Array.from({ length: readsInFlight }, () =>
    g.rng.chance(0.5)
      ? ['KV/Range', g.rangeRequest()]
      : [
          'KV/Txn',
          { success: [{ request_range: g.rangeRequest() }, { request_range: g.rangeRequest() }], failure: [] },
        ],
  );
  const inTurn = async () => {
    const answers = [];
    for (const read of reads) answers.push(await pair.unary(...read, { token }));
    return answers;
  };
  const all = (i) => Promise.all(reads.map((read) => pair.targets[i].unary(...read, token?.[i])));
  const each = () => Promise.all(pair.targets.map((_, i) => all(i)));
  const before = await each();
  await inTurn();
  pair.note(...change);
  const meanwhile = await Promise.all(
    pair.targets.map(async (target, i) => {
      const changed = target.unary(...change, root?.[i]);
      const answers = await all(i);
      return { answers, changed: await changed };
    }),
  );
  const [theirs, ours] = meanwhile.map((m) => m.changed);
  const differs = pair.differ(theirs, ours);
  if (differs !== undefined) pair.report(change[0], change[1], differs);
  await inTurn();
  const after = await each();
  for (const [i, { answers }] of meanwhile.entries())
    for (const [j, answer] of answers.entries()) {
      const text = JSON.stringify(answer);
      const allowed = [JSON.stringify(before[i][j]), JSON.stringify(after[i][j])];
      if (!allowed.includes(text) && !overtaken.test(answer.error?.message ?? ''))
        pair.report(reads[j][0], reads[j][1], {
          path: `of ${pair.targets[i].kind}, while ${change[0]} was on its way`,
          reference: allowed,
          ours: text,
        });
    }
}
