// Measures the member's CPU time for a change of roles while 10,000 watch streams of another user are open.
import { library } from './loads.mjs';
import { frame, openSession } from './raw-grpc.mjs';

const streamsPerConnection = 100;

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

export const authChange = (count) => ({
  async run(members) {
    const { connect, rpc } = library();
    const root = connect({ endpoints: [members.endpoints], username: 'root', password: 'root' });
    const perm = { permType: 2, key: Buffer.from('app/'), rangeEnd: Buffer.from('app0') };
    for (const name of ['root', 'watcher', 'other']) {
      await root.call(rpc.Auth.roleAdd, { name });
      await root.call(rpc.Auth.roleGrantPermission, { name, perm });
      await root.call(rpc.Auth.userAdd, { name, password: name });
      await root.call(rpc.Auth.userGrantRole, { user: name, role: name });
    }
    await root.call(rpc.Auth.authEnable, {});
    const cpuMsPerChange = async () => {
      const [role, total] = ['other', count(500)];
      const spare = { key: Buffer.from('spare') };
      const before = members.cpu();
      for (let i = 0; i < total; i++) {
        await root.call(rpc.Auth.roleGrantPermission, { name: role, perm: spare });
        await root.call(rpc.Auth.roleRevokePermission, { role, ...spare });
      }
      return ((members.cpu() - before) * 1000) / (2 * total);
    };
    const { token } = await root.call(rpc.Auth.authenticate, { name: 'watcher', password: 'watcher' });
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
      root.close();
    }
  },
});
