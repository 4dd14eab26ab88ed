// Tests that the audit log names the console's visitors, and that lines which it drops are counted.
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { request } from 'node:https';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { Auth } from '../../../../src/api/gen/methods.ts';
import { startMember } from '../../../../src/server/embed.ts';
import { TestCA } from '../../../support/certificates.ts';
import { freePorts, scratch, startSingleMember } from '../../../support/member.ts';
import { connect } from '../../../../src/client/index.ts';
import { until } from '../../../support/wait.mjs';

const { dir } = scratch();

it("the audit log names the certificate and the address of the console's visitor", { timeout: 60_000 }, async () => {
  const ca = new TestCA(join(dir, 'pki'));
  const own = ca.issue('member', { san: 'IP:127.0.0.1' });
  const file = join(dir, 'console.jsonl');
  const url = `https://127.0.0.1:${(await freePorts(1))[0]}`;
  const tls = [`--cert-file=${own.cert}`, `--key-file=${own.key}`, `--trusted-ca-file=${ca.ca}`, '--client-cert-auth'];
  const member = await startSingleMember({
    args: [...tls, `--console-listen-urls=${url}`, `--audit-log=${file}`, '--bcrypt-cost=4'],
  });
  const visitor = (cn: string) => {
    const { cert, key } = ca.issue(cn, { cn });
    const credentials = { ca: readFileSync(ca.ca), cert: readFileSync(cert), key: readFileSync(key) };
    const options = { ...credentials, method: 'POST', agent: false, headers: { 'content-type': 'application/json' } };
    return (method: string, body: object): Promise<number | undefined> =>
      new Promise((resolve, reject) => {
        request(`${url}/api/${method}`, options, (response) => resolve(response.resume().statusCode))
          .on('error', reject)
          .end(JSON.stringify(body));
      });
  };
  const lineWith = async (text: string): Promise<unknown> => {
    const lines = (): string[] => (existsSync(file) ? readFileSync(file, 'utf8').split('\n') : []);
    return JSON.parse(await until(text, () => lines().find((line) => line.includes(text))));
  };
  const [alice, root] = [visitor('alice'), visitor('root')];
  await alice('save', { key: 'first', value: '1', expected: 0 });
  await root('save', { key: 'second', value: '1', expected: 0 });
  expect(await lineWith('"first"')).toMatchObject({ certificate: 'alice', address: '127.0.0.1' });
  expect(await lineWith('"second"')).toMatchObject({ certificate: 'root' });

  const client = connect(member.endpoint);
  onTestFinished(() => client.close());
  await client.call(Auth.userAdd, { name: 'root', password: 'secret' });
  await client.call(Auth.userGrantRole, { user: 'root', role: 'root' });
  await client.call(Auth.authEnable, {});
  await alice('login', { name: 'guess', password: 'x' });
  expect(await lineWith('"guess"')).toMatchObject({ certificate: 'alice', address: '127.0.0.1' });
  // The certificate's name is not a login.
  expect(await root('save', { key: 'third', value: '1', expected: 0 })).toBe(401);
});

it('tsetcd_audit_dropped_lines_total counts the lines that cannot be written', async () => {
  const logs = join(dir, 'logs');
  mkdirSync(logs);
  const member = await startMember({ flags: { 'audit-log': join(logs, 'audit.jsonl') } });
  onTestFinished(() => member.close());
  expect(member.metrics()).toContain('\ntsetcd_audit_dropped_lines_total 0\n');
  rmSync(logs, { recursive: true });
  writeFileSync(logs, 'not a directory');
  await member.client.put('a', '1');
  await member.client.put('a', '2');
  await until('two dropped lines', () => member.metrics().includes('\ntsetcd_audit_dropped_lines_total 2\n'));
});
