// Tests that etcd's Go client leaves a gRPC proxy that has lost its member, and waits if it knows no other.
import { spawn } from 'node:child_process';
import { expect, it, onTestFinished } from 'vitest';
import { connect, rpc } from '../../../src/client/index.ts';
import { referenceProgram, startSingleMember } from '../../support/member.ts';
import { startRoute } from '../../support/net/route.ts';
import { until } from '../../support/wait.mjs';

const etcdctl = referenceProgram('etcdctl');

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
