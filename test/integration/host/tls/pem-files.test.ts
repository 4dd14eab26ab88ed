// Tests that the server, the commands and the library accept pasted and concatenated PEM files.
import { generateKeyPairSync, X509Certificate } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { errors, RpcError } from '../../../../src/api/status.ts';
import { splitPemCertificates } from '../../../../src/base/pem.ts';
import { connect, rpc } from '../../../../src/client/index.ts';
import { describeUnreachable } from '../../../../src/commands/cli/errors/explain-error.ts';
import { startMember } from '../../../../src/server/embed.ts';
import { type CertKeyPair, TestCA } from '../../../support/certificates.ts';
import { runCli } from '../../../support/command-line.ts';
import { freePorts, scratch } from '../../../support/member.ts';

const { dir } = scratch();
const [first, second] = [new TestCA(join(dir, 'a'), 'first CA'), new TestCA(join(dir, 'b'), 'second CA')];
const server = first.issue('server', { san: 'IP:127.0.0.1' });
const read = (path: string): string => readFileSync(path, 'utf8');
let fileCount = 0;
function save(content: string | Buffer): string {
  const path = join(dir, `file-${fileCount++}`);
  writeFileSync(path, content);
  return path;
}

async function start(flags: Record<string, string> = {}): Promise<string> {
  const listen = `https://127.0.0.1:${(await freePorts(1))[0]}`;
  const member = await startMember({ listen, flags: { 'cert-file': server.cert, 'key-file': server.key, ...flags } });
  onTestFinished(() => member.close());
  return listen;
}

it.each<[string, (text: string) => string]>([
  ['trailing spaces', (text) => text.replaceAll('\n', ' \t\n')],
  ['empty lines with Windows line ends', (text) => text.replaceAll('\n', '\r\n\r\n')],
  ['indented content', (text) => text.replace(/^(?=[^-])/gm, '  ')],
  ['a header', (text) => text.replace('\n', '\nIssued-By: ops\n\n')],
  ['text and a commented block', (text) => `${text.replace(/^/gm, '# ')}\nnew:\n${text}the end`],
])('accepts certificates and keys with %s', async (_, paste) => {
  const [ca, cert, key] = [first.ca, server.cert, server.key].map((path) => save(paste(read(path))));
  const endpoint = await start({ 'cert-file': cert, 'key-file': key, 'trusted-ca-file': ca });
  const put = await runCli(['--endpoints', endpoint, '--cacert', ca, '--cert', cert, '--key', key, 'put', 'k', 'v']);
  expect(put).toMatchObject({ code: 0, stderr: '' });
  const client = connect({ endpoints: [endpoint], tls: { ca: read(ca), cert: read(cert), key: read(key) } });
  onTestFinished(() => client.close());
  expect(await client.getText('k')).toBe('v');
  expect(await runCli(['cert', 'check', cert, '--ca', ca])).toMatchObject({ code: 0 });
});

it.each([' ', '\r'])('trusts every CA of a bundle with %j for line ends, unless it is commented out', async (end) => {
  const bundle = [second.ca, second.ca, first.ca].map(read).join('').replaceAll('\n', end);
  const put = await runCli(['--endpoints', await start(), '--cacert', save(bundle), 'put', 'k', 'v']);
  expect(put).toMatchObject({ code: 0, stderr: '' });
  expect(splitPemCertificates(`# ${bundle}`)).toEqual([]);
});

it.each(['CA="', "export CA_CERT='", 'CA=', '-e ', '-n '])(
  'trusts a CA after the shell syntax %j, unless it is commented out',
  async (before) => {
    const text = before + read(first.ca);
    const put = await runCli(['--endpoints', await start(), '--cacert', save(text), 'put', 'k', 'v']);
    expect(put).toMatchObject({ code: 0, stderr: '' });
    for (const mark of ['#', '// ', ';', 'disabled ']) expect(splitPemCertificates(mark + text)).toEqual([]);
  },
);

it('applies every revocation list of a file to its own CA, also after a reload', async () => {
  // The next certificates of both CAs get the same serial number.
  for (const ca of [first, second]) writeFileSync(join(ca.dir, 'ca.srl'), '10\n');
  const [valid, revoked, later] = [first.issue('valid'), second.issue('revoked'), second.issue('later')];
  const lists = (pair: CertKeyPair): string => read(first.revoke().pem) + read(second.revoke(pair).pem);
  const file = save(lists(revoked));
  const endpoint = await start({ 'trusted-ca-file': save(read(first.ca) + read(second.ca)), 'client-crl-file': file });
  // A refused client tries until its timeout.
  const canWrite = async ({ cert, key }: CertKeyPair, timeout = '2s'): Promise<boolean> => {
    const tls = ['--cacert', first.ca, '--cert', cert, '--key', key];
    const { code } = await runCli(['--endpoints', endpoint, ...tls, `--command-timeout=${timeout}`, 'put', 'k', 'v']);
    return code === 0;
  };
  expect(await canWrite(revoked)).toBe(false);
  expect(await canWrite(later, '30s')).toBe(true);
  writeFileSync(file, lists(later));
  expect(await canWrite(later)).toBe(false);
  expect(await canWrite(valid, '30s')).toBe(true);
  writeFileSync(file, read(file).slice(0, -40));
  expect(await canWrite(later), 'with a truncated list').toBe(false);
});

it('advises converting a DER file that is given as --cacert', async () => {
  const der = save(new X509Certificate(read(first.ca)).raw);
  const { stderr } = await runCli(['--endpoints', await start(), '--cacert', der, '--command-timeout=2s', 'get', 'k']);
  expect(stderr).toContain(`openssl x509 -inform der -in ${der}`);
});

it('explains a CA file that the compiled build cannot load', () => {
  const error = new RpcError(errors.contextDeadlineExceeded, { cause: new Error('Invalid CA') });
  expect(describeUnreachable(error, 'member:2379', 1000)).toContain('the CA file cannot be loaded');
});

it('an embedded member signs JWTs with a pasted key', async () => {
  const pem = generateKeyPairSync('ed25519').privateKey.export({ type: 'pkcs8', format: 'pem' }) as string;
  const key = save(pem.replaceAll('\n', '\n\n'));
  const member = await startMember({
    flags: { 'bcrypt-cost': 4, 'auth-token': `jwt,priv-key=${key},sign-method=EdDSA` },
  });
  onTestFinished(() => member.close());
  const login = { name: 'root', password: 'secret' };
  await member.client.call(rpc.Auth.userAdd, login);
  await member.client.call(rpc.Auth.userGrantRole, { user: 'root', role: 'root' });
  await member.client.call(rpc.Auth.authEnable, {});
  expect((await member.client.call(rpc.Auth.authenticate, login)).token.split('.')).toHaveLength(3);
});

it('cert issue leaves out the common name with --no-cn, and refuses an empty --cn', async () => {
  const cert = (...words: string[]) => runCli(['cert', ...words], { cwd: dir });
  const subject = (name: string): string => new X509Certificate(read(join(dir, `pki/${name}.crt`))).subject;
  await cert('init');
  await cert('issue', 'proxy', '--for=client', '--no-cn');
  expect(await cert('renew', 'pki/proxy.crt')).toMatchObject({ code: 0 });
  expect(subject('proxy')).toBe('OU=proxy');
  expect((await cert('issue', 'alice', '--for=client', '--cn=')).stderr).toContain('--no-cn');
  expect(() => subject('alice')).toThrow('ENOENT');
});
