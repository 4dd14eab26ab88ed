// Tests that the function of `shell --bash` shares connections with every kind of login, and keeps no outdated one.
import { generateKeyPairSync } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { TestCA } from '../../support/certificates.ts';
import { freePorts, scratch } from '../../support/member.ts';
import { addContext, countConnections, startRelayedMember, tsetcd } from './bash-session.ts';

const addUser = 'user add app:pw\nuser grant-role app app\n';
const enableAuth = `user add root:pw\nuser grant-role root root\nrole add app
role grant-permission app readwrite app/ --prefix\n${addUser}auth enable\n`;
const tenCalls = (flags = ''): string => `(for i in {1..10}; do kv put app/k $i ${flags} || exit; done)`;

function createJwtFlag(): string {
  const key = join(scratch().dir, 'jwt.key');
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  writeFileSync(key, privateKey.export({ type: 'sec1', format: 'pem' }));
  return `--auth-token=jwt,priv-key=${key},sign-method=ES256`;
}

describe.each(['simple tokens', 'JWTs'])('with %s', (kind) => {
  async function startScript() {
    const started = await startRelayedMember({ args: kind === 'JWTs' ? [createJwtFlag()] : [] });
    await started.admin(enableAuth);
    await started.bash.define();
    return { ...started, asRoot: (lines: string) => started.admin(lines, '--user=root:pw') };
  }

  it('shares a login by password or token, until the password changes', async () => {
    const { bash, relay, member, asRoot } = await startScript();
    const body = JSON.stringify({ name: 'app', password: 'pw' });
    const { token } = await (await fetch(`${member.url}/v3/auth/authenticate`, { method: 'POST', body })).json();
    await bash.ok('echo pw >password');
    for (const flags of [`--auth-jwt-token ${token}`, '--user app --password-file password', '--user app:pw'])
      expect(await countConnections(relay, () => bash.ok(tenCalls(flags))), flags).toBeLessThanOrEqual(1);
    const expectSame = async (line: string, status: number): Promise<void> => {
      const result = await bash.run(`kv ${line}`);
      expect(result).toEqual({ ...(await bash.run(`${tsetcd} ${line}`)), status });
    };
    await expectSame('put other v --user app:pw', 1);
    await expectSame('put app/k v --user app:wrong', 2);
    await expectSame('put app/k v', 1);
    await expectSame('get app/k --user app <password', 0);
    await bash.ok('echo wrong >password; kv get app/k --user app:pw');
    await expectSame('put app/k v --user app --password-file password', 2);
    await asRoot('user passwd app --interactive=false\nnew\n');
    await expectSame('put app/k v --user app:pw', 2);
    expect(await asRoot('get app/k --raw')).toBe('10');
  });

  it.each([
    ['a command', `--password-command 'echo >>asked; echo pw'`],
    ['a file', '--password-file password'],
    ['a prompt', ''],
  ])('shares the saved login of a context whose password comes from %s, and renews it', async (_, flags) => {
    const { bash, relay, asRoot } = await startScript();
    await bash.ok(`echo pw >password; ${addContext('c', `--user app ${flags}`)}`);
    await bash.ok('unset ETCDCTL_ENDPOINTS; export TSETCD_CONTEXT=c; kv get app/k <password');
    expect(await countConnections(relay, () => bash.ok(tenCalls()))).toBeLessThanOrEqual(1);
    await asRoot(`user delete app\n${addUser}`);
    await bash.ok('kv put app/once v <password');
    expect(await asRoot('get app/once -w json')).toContain('"version":1,');
    expect(await countConnections(relay, () => bash.ok(tenCalls()))).toBeLessThanOrEqual(1);
    if (flags.includes('asked')) expect(await bash.ok('wc -l <asked')).toBe('2\n');
  });
});

describe('with client certificates', () => {
  async function startScript() {
    const ca = new TestCA(scratch().dir);
    const [server, root, app] = [ca.issue('server', { san: 'IP:127.0.0.1' }), ca.issue('root'), ca.issue('app')];
    const [clientPort, tlsPort] = await freePorts(2);
    const args = [
      `--listen-client-urls=http://127.0.0.1:${clientPort},https://127.0.0.1:${tlsPort}`,
      ...[`--cert-file=${server.cert}`, `--key-file=${server.key}`, `--trusted-ca-file=${ca.ca}`, '--client-cert-auth'],
    ];
    const started = await startRelayedMember({ clientPort, args });
    started.relay.target = `127.0.0.1:${tlsPort}`;
    await started.admin(enableAuth);
    await started.bash.ok(`ETCDCTL_ENDPOINTS=https://$ETCDCTL_ENDPOINTS; cp ${root.cert} c.crt; cp ${root.key} c.key
      ${addContext('prod', `--cacert ${ca.ca} --cert c.crt --key c.key`)} && export TSETCD_CONTEXT=prod`);
    await started.bash.define();
    return { ...started, app };
  }

  it('shares a connection until the files change', async () => {
    const { bash, relay, app } = await startScript();
    expect(await countConnections(relay, () => bash.ok(`${tenCalls()} && kv put other v`))).toBeLessThanOrEqual(1);
    await bash.ok(`cp ${app.cert} c.crt`);
    expect((await bash.run('kv get app/k')).status).toBe(128);
    await bash.ok(`cp ${app.key} c.key; kv get app/k`);
    expect(await bash.run('kv put other v')).toMatchObject({ status: 1, stderr: expect.stringContaining('denied') });
  });

  it('refuses an incomplete login, which would act as root', async () => {
    const { bash } = await startScript();
    await bash.ok('kv put kept v');
    for (const line of ['kv del kept --user app:', 'echo | kv del kept --user app', `${tsetcd} del kept --user :pw`]) {
      const { status, stderr } = await bash.run(`${line} --error-format json`);
      expect({ status, reason: JSON.parse(stderr.trim().split('\n').at(-1)!).reason }).toEqual({
        status: 128,
        reason: 'incompleteLogin',
      });
    }
    expect(await bash.ok('kv get kept --raw')).toBe('v');
  });

  it('names the context that has the missing certificates', async () => {
    const { bash } = await startScript();
    const { status, stderr } = await bash.run(`TSETCD_CONTEXT= ${tsetcd} get k --command-timeout 3s`);
    expect({ status, stderr }).toEqual({ status: 1, stderr: expect.stringContaining('add --context prod') });
    await bash.ok(`TSETCD_CONTEXT= ${tsetcd} get k --context prod`);
  });
});
