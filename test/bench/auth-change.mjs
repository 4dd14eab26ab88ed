// Measures what changes of users and roles cost, and what other clients notice of them.
import { sleep } from '../support/wait.mjs';
import { library } from './loads.mjs';
import { frame, openSession } from './raw-grpc.mjs';

const streamsPerConnection = 100;
const prefixRange = (name) => ({ key: Buffer.from(`${name}/`), rangeEnd: Buffer.from(`${name}0`) });

/** Calls `operation` with each number below `total`, from 50 concurrent loops. */
async function repeat(total, operation) {
  let started = 0;
  const loop = async () => {
    while (started < total) await operation(started++);
  };
  await Promise.all(Array.from({ length: 50 }, loop));
}

/**
 * Enables authentication, and runs `work`. The users `app` and `other` have roles of their names, for the prefix `app/`.
 * A user's password is its name.
 */
async function withUsers(members, work) {
  const { connect, rpc } = library();
  const clients = [];
  const login = (name) =>
    clients[clients.push(connect({ endpoints: [members.endpoints], username: name, password: name })) - 1];
  const root = login('root');
  const call = (method, request) => root.call(rpc.Auth[method], request);
  const grant = (name, prefix, permType = 2) =>
    call('roleGrantPermission', { name, perm: { permType, ...prefixRange(prefix) } });
  const revoke = (role, prefix) => call('roleRevokePermission', { role, ...prefixRange(prefix) });
  try {
    for (const name of ['root', 'app', 'other']) {
      await call('roleAdd', { name });
      await grant(name, 'app');
      await call('userAdd', { name, password: name });
      await call('userGrantRole', { user: name, role: name });
    }
    await call('authEnable', {});
    return await work({ login, root, call, grant, revoke });
  } finally {
    for (const client of clients) client.close();
  }
}

async function measureCpuMs(members, work) {
  const before = members.cpu();
  await work();
  return (members.cpu() - before) * 1000;
}

/** Resolves when the member has confirmed a watch on a new stream. */
const openWatch = (session, token, key) =>
  new Promise((resolve, reject) => {
    const headers = {
      ':method': 'POST',
      ':path': '/etcdserverpb.Watch/Watch',
      'content-type': 'application/grpc',
      token,
    };
    session
      .request(headers)
      .on('data', resolve)
      .on('error', reject)
      .write(frame({ 1: { 1: key } }));
  });

/** The CPU time of a change of one role, while 10,000 watch streams of another user are open. */
const besideStreams = (members, count) =>
  withUsers(members, async ({ call, grant, revoke }) => {
    const total = count(500);
    const cpuMsPerChange = async () =>
      (await measureCpuMs(members, async () => {
        for (let i = 0; i < total; i++) await grant('other', 'spare').then(() => revoke('other', 'spare'));
      })) /
      (2 * total);
    const { token } = await call('authenticate', { name: 'app', password: 'app' });
    const sessions = Array.from({ length: count(10_000) / streamsPerConnection }, () =>
      openSession(members.members[0].url),
    );
    try {
      await cpuMsPerChange();
      const withoutStreamsCpuMs = await cpuMsPerChange();
      for (const session of sessions)
        await Promise.all(
          Array.from({ length: streamsPerConnection }, (_, i) => openWatch(session, token, `app/${i}`)),
        );
      // The first round pays for collecting the garbage of the new streams.
      await cpuMsPerChange();
      return { changeCpuMs: await cpuMsPerChange(), withoutStreamsCpuMs };
    } finally {
      for (const session of sessions) session.destroy();
    }
  });

/**
 * 100 users share a role of 10,000 ranges, and each reads a key after every change. Meanwhile a light client reads every
 * 5 ms. Also measures the CPU time of a tenth of the grants and of all, and the same for 10,000 users.
 */
const withLargeRole = (members, count) =>
  withUsers(members, async ({ login, call, grant, revoke }) => {
    const total = count(10_000);
    const metrics = {};
    const measureGrowth = async (name, add) => {
      const tenth = await measureCpuMs(members, () => repeat(total / 10, (i) => add('other', i)));
      const all = await measureCpuMs(members, () => repeat(total, (i) => add('app', i)));
      Object.assign(metrics, { [`${name} CPU ms`]: all, [`${name} growth`]: all / tenth });
    };
    await measureGrowth('grants', (role, i) => grant(role, `range/${i}`));
    await measureGrowth('users', (group, i) =>
      call('userAdd', { name: `${group}-${i}`, options: { noPassword: true } }),
    );

    const users = [];
    for (let i = 0; i < 100; i++) {
      const name = `user-${i}`;
      await call('userAdd', { name, password: name });
      await call('userGrantRole', { user: name, role: 'app' });
      users.push(login(name));
    }
    const light = login('other');
    for (const client of [...users, light]) await client.get('app/key');
    const readAsAll = () => Promise.all(users.map((user) => user.get('app/key')));
    await readAsAll();
    const changes = {
      'no change': () => {},
      'unrelated change': (i) => call('roleAdd', { name: `role-${i}` }),
      'change of the role': (i) => (i % 2 === 0 ? grant : revoke)('app', 'spare'),
    };
    for (const [name, change] of Object.entries(changes)) {
      let [isOver, waitMsMax] = [false, 0];
      const probing = (async () => {
        for (; !isOver; await sleep(5)) {
          const startMs = performance.now();
          await light.get('app/key');
          waitMsMax = Math.max(waitMsMax, performance.now() - startMs);
        }
      })();
      const rounds = 4;
      const cpuMs = await measureCpuMs(members, async () => {
        for (let i = 0; i < rounds; i++) {
          await change(i);
          await readAsAll();
        }
      }).finally(() => (isOver = true));
      await probing;
      Object.assign(metrics, { [`${name} wait ms`]: waitMsMax, [`${name} CPU ms`]: cpuMs / rounds });
    }
    return metrics;
  });

/** One stream has 100,000 watches, while four scripts keep granting its role other ranges, or also revoking them. */
const withManyWatches = (members, count) =>
  withUsers(members, async ({ login, root, grant, revoke }) => {
    const app = login('app');
    let delaysMs = [];
    await repeat(count(100_000), (i) => {
      const watcher = app.watch(`app/${i}/`, { prefix: true });
      watcher.onBatch = ({ events }) =>
        delaysMs.push(...events.map(({ kv }) => performance.now() - Number(String(kv.value))));
      return watcher.ready;
    });
    const changes = {
      grants: (i) => grant('app', `new/${i}`, 1),
      revocations: (i) => grant('app', `other/${i}`).then(() => revoke('app', `other/${i}`)),
    };
    const metrics = {};
    const puts = 60;
    for (const [name, change] of Object.entries(changes)) {
      let [isOver, changed] = [false, 0];
      delaysMs = [];
      const scripts = Array.from({ length: 4 }, async () => {
        while (!isOver) await change(changed++);
      });
      for (let i = 0; i < puts; i++) await sleep(50).then(() => root.put(`app/${i}/key`, String(performance.now())));
      await sleep(1000);
      metrics[`${name} events, %`] = (100 * delaysMs.length) / puts;
      metrics[`${name} longest delay ms`] = Math.max(...delaysMs);
      isOver = true;
      await Promise.all(scripts);
      // Events that were held up must not count for the next row.
      await sleep(1000);
    }
    return metrics;
  });

export const authChanges = (count) => ({
  'auth-change': { run: (members) => besideStreams(members, count) },
  // etcd's requests time out while these are set up.
  'auth-ranges': { only: 'tsetcd', run: (members) => withLargeRole(members, count) },
  'auth-watches': { run: (members) => withManyWatches(members, count) },
});
