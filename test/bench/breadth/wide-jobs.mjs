// The wide jobs of `breadth`: many users, many grants of one role, and ten times as many locks.
import { library } from '../loads.mjs';

const callers = 100;
const locksPerUser = 10;
const grantedKey = (i) => `tenants/${i}/`;

async function repeat(total, work) {
  let next = 0;
  await Promise.all(
    Array.from({ length: callers }, async () => {
      while (next < total) await work(next++);
    }),
  );
}

/** The first three jobs write the data, so that their cost is measured too. */
export const wideSetup = {
  'adding the users': (_, { client, size }) =>
    repeat(size, async (i) => {
      const { Auth } = library().rpc;
      await client.call(Auth.roleAdd, { name: `team-${i}` });
      await client.call(Auth.roleGrantPermission, { name: `team-${i}`, perm: { key: Buffer.from(grantedKey(i)) } });
      await client.call(Auth.userAdd, { name: `user-${i}`, options: { noPassword: true } });
      await client.call(Auth.userGrantRole, { user: `user-${i}`, role: `team-${i}` });
    }),
  async 'granting the ranges'(_, { client, size }) {
    const { Auth } = library().rpc;
    await client.call(Auth.roleAdd, { name: 'auditor' });
    await client.call(Auth.userGrantRole, { user: 'user-0', role: 'auditor' });
    for (let i = 0; i < size; i++)
      await client.call(Auth.roleGrantPermission, { name: 'auditor', perm: { key: Buffer.from(grantedKey(i)) } });
  },
  'taking the locks': (_, { client, size }) =>
    repeat(locksPerUser * size, async (i) => {
      const { ID: lease } = await client.grantLease(7200);
      await client.put(`locks/job-${i}/${lease.toString(16)}`, '', { lease });
    }),
};

const commandLines = [
  'locks',
  'locks locks/ -w json',
  'lock locks/other -- true',
  'lease list',
  'lease list -w grid',
  'user list',
  'user list -w grid',
  'user get user-0 --detail',
  'role list',
  'role get auditor',
  'role get auditor -w grid',
  'doctor --fail-on critical',
];

export const wideJobs = {
  ...Object.fromEntries(commandLines.map((line) => [line, (via) => via.command(line)])),
  'JSON: users': (via) => via.http('v3/auth/user/list', {}),
  'JSON: role': (via) => via.http('v3/auth/role/get', { role: 'auditor' }),
  ...Object.fromEntries(
    ['users', 'locks', 'leases'].map((name) => [`console: ${name}`, (via) => via.console(name, {})]),
  ),
  // It runs last, since it enables authentication.
  async 'tree, as a user with all grants'(via, { client }) {
    const { Auth } = library().rpc;
    for (const [user, role] of Object.entries({ root: 'root', reader: 'auditor' })) {
      await client.call(Auth.userAdd, { name: user, password: 'bench' });
      await client.call(Auth.userGrantRole, { user, role });
    }
    await client.call(Auth.authEnable, {});
    await via.command('tree --user reader:bench');
  },
};
