// Tests loading the operating system's CA certificates.
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { loadSystemCAs } from '../../../../src/host/platform/system-cas.ts';
import { scratch } from '../../../support/member.ts';

const temp = scratch();
const block = (text: string): string => `-----BEGIN CERTIFICATE-----\n${text}\n-----END CERTIFICATE-----`;
function file(name: string, text: string): string {
  const path = join(temp.dir, name);
  writeFileSync(path, text);
  return path;
}

it('loadSystemCAs finds CA certificates in the same locations as Go', () => {
  const one = file('one.pem', `# a comment\n${block('one')}\n${block('two')}\n`);
  const extra = file('extra.pem', block('extra'));
  const [dir, other] = [join(temp.dir, 'dir'), join(temp.dir, 'other')];
  for (const d of [dir, other]) mkdirSync(d);
  writeFileSync(join(dir, 'a.crt'), block('two'));
  writeFileSync(join(dir, 'b'), block('three'));
  writeFileSync(join(other, 'c'), block('four'));
  mkdirSync(join(dir, 'no-file'));
  const of = (env: Record<string, string>): string | undefined => loadSystemCAs(env);
  const both = `${block('one')}\n${block('two')}`;
  expect(of({ SSL_CERT_FILE: one })).toBe(both);
  expect(of({ SSL_CERT_FILE: one, SSL_CERT_DIR: `${dir}:/nowhere:${other}` })).toBe(
    `${both}\n${block('three')}\n${block('four')}`,
  );
  expect(of({ SSL_CERT_FILE: one, NODE_EXTRA_CA_CERTS: extra })).toBe(`${both}\n${block('extra')}`);
  // Without system CAs, Node's defaults apply, and they already include NODE_EXTRA_CA_CERTS.
  expect(of({ SSL_CERT_FILE: '/nowhere', NODE_EXTRA_CA_CERTS: extra })).toBeUndefined();
  const bundle = '/etc/ssl/certs/ca-certificates.crt';
  let installed: string | undefined;
  try {
    installed = readFileSync(bundle, 'latin1');
  } catch {
    return;
  }
  const first = /-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----/.exec(installed)?.[0] ?? '';
  expect(of({})).toContain(first);
});
