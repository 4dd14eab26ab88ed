// Tests that published clients leave a gRPC proxy that has lost its member, and that Go's waits if it knows no other.
import { spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { connect, rpc } from '../../../src/client/index.ts';
import { command, referenceProgram, repoRoot, run, startSingleMember } from '../../support/member.ts';
import { Relay } from '../../support/net/relay.ts';
import { startRoute } from '../../support/net/route.ts';
import { startProxy } from '../../support/proxy.ts';
import { until } from '../../support/wait.mjs';

const etcdctl = referenceProgram('etcdctl');
const nodeClient = join(repoRoot, '.cache/reference/node');

function startEtcdctl(endpoints: readonly string[], ...words: string[]): () => string {
  const flags = [`--endpoints=${endpoints}`, '--user=root:secret', '--dial-timeout=60s', '--command-timeout=60s'];
  const child = spawn(etcdctl!, [...flags, ...words], { stdio: ['ignore', 'pipe', 'ignore'] });
  onTestFinished(() => void child.kill('SIGKILL'));
  let output = '';
  child.stdout.on('data', (data) => (output += data));
  return () => output;
}

it.runIf(etcdctl)('etcdctl with a login leaves a proxy without a member, or waits', { timeout: 120_000 }, async () => {
  const member = await startSingleMember({ args: ['--bcrypt-cost=4'] });
  const route = await startRoute('a proxy for each member', [member.endpoint], { hasRelays: true });
  const admin = connect({ endpoints: member.endpoint, username: 'root', password: 'secret' });
  onTestFinished(() => route.close().then(() => admin.close()));
  await admin.call(rpc.Auth.userAdd, { name: 'root', password: 'secret' });
  await admin.call(rpc.Auth.userGrantRole, { user: 'root', role: 'root' });
  await admin.call(rpc.Auth.authEnable, {});
  const { ID } = await admin.grantLease(24);
  await admin.put('k', 'first');

  // Both streams must begin at the first proxy.
  route.proxies[1].child.kill('SIGSTOP');
  const watch = startEtcdctl(route.endpoints, 'watch', 'k', '--rev=1', '--progress-notify');
  const renewals = startEtcdctl(route.endpoints, 'lease', 'keep-alive', ID.toString(16));
  await until('the streams', () => watch().includes('first') && renewals().includes('TTL'));
  route.proxies[1].child.kill('SIGCONT');
  route.relays[0].disconnect();
  const before = renewals().length;
  await admin.put('k', 'second');
  const put = startEtcdctl(route.endpoints.slice(0, 1), 'put', 'waited', 'v');
  await until('the streams to move', () => watch().includes('second') && renewals().includes('TTL', before));
  route.relays[0].heal();
  await until('the put', () => put().includes('OK'));
  expect(await admin.getOne('waited')).toMatchObject({ version: 1 });
});

it.runIf(existsSync(nodeClient))(
  "npm's etcd3 moves its watch and lease away from a proxy without a member, after --stream-outage-limit",
  { timeout: 120_000 },
  async () => {
    const member = await startSingleMember();
    const relay = await Relay.start(member.endpoint);
    const flags = ['--stream-outage-limit=1s'];
    const first = await startProxy('grpc-proxy', [relay.endpoint], flags);
    const second = await startProxy('grpc-proxy', [member.endpoint], flags);
    const { Etcd3 } = createRequire(join(nodeClient, 'x.js'))('etcd3');
    // It takes its hosts in turn, so two watches and two leases of two clients cover both proxies.
    const clients = [
      new Etcd3({ hosts: [first.endpoint, second.endpoint] }),
      new Etcd3({ hosts: [second.endpoint, first.endpoint] }),
    ];
    const admin = connect({ endpoints: member.endpoint });
    onTestFinished(async () => {
      for (const client of [...clients, admin]) client.close();
      await Promise.all([first.remove(), second.remove()]);
      relay.close();
    });
    const seen = { events: 0, renewedLeases: new Set<object>() };
    for (const client of clients) {
      (await client.watch().key('k').create()).on('put', () => seen.events++);
      const lease = client.lease(15).on('keepaliveSucceeded', () => seen.renewedLeases.add(lease));
      onTestFinished(() => lease.release());
    }
    await until('the first renewals', () => seen.renewedLeases.size === 2);
    relay.disconnect();
    await admin.put('k', 'v');
    await until('the events', () => seen.events === 2);
    seen.renewedLeases.clear();
    await until('further renewals', () => seen.renewedLeases.size === 2);
  },
);

it('grpc-proxy refuses a negative --stream-outage-limit', async () => {
  const [program, ...words] = [
    ...command,
    'grpc-proxy',
    'start',
    '--listen-addr=127.0.0.1:0',
    '--stream-outage-limit=-1s',
  ];
  expect(await run(program, words)).toMatchObject({
    code: 128,
    stderr: expect.stringContaining('--stream-outage-limit'),
  });
});
