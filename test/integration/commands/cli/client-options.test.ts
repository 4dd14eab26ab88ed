// Tests how global flags become connection options: limits, certificates and credentials.
import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import type { ClientOptions } from '../../../../src/client/options.ts';
import {
  clientOptionsFromFlags,
  resolveUserAndPassword,
} from '../../../../src/commands/cli/connection/client-options.ts';
import { ParsedFlags } from '../../../../src/commands/cli/flags/flags.ts';
import { allGlobalFlags, globalFlags } from '../../../../src/commands/cli/flags/globals.ts';
import {
  deleteContextToken,
  openContextTokenStore,
  runPasswordCommand,
  readPasswordFile,
} from '../../../../src/commands/cli/connection/login.ts';
import { TestCA, type CertKeyPair } from '../../../support/certificates.ts';
import { scratch } from '../../../support/scratch.ts';
import { withReason } from '../../../support/error-reason.ts';

const dir = scratch().dir;
const at = (name: string, text?: string): string => {
  if (text !== undefined) writeFileSync(join(dir, name), text);
  return join(dir, name);
};
const flagsOf = (...argv: string[]): ParsedFlags => {
  const flags = new ParsedFlags(allGlobalFlags);
  flags.parse(argv);
  return flags;
};
const options = (...argv: string[]): Promise<ClientOptions> => clientOptionsFromFlags(flagsOf(...argv));
const refused = async (...argv: string[]): Promise<string> =>
  options(...argv).then(
    () => 'taken',
    (error: Error & { exit?: number }) => `${error.exit}: ${error.message}`,
  );

it('client options have defaults that the global flags override', async () => {
  expect(await options()).toMatchObject({
    endpoints: ['127.0.0.1:2379'],
    tls: undefined,
    connectTimeoutMs: 2000,
    keepaliveMs: 2000,
    keepaliveTimeoutMs: 6000,
    sendBytesMax: 2 * 1024 * 1024,
    receiveBytesMax: 2 ** 31 - 1,
  });
  const given = [
    '--dial-timeout=3s',
    '--keepalive-time=4s',
    '--keepalive-timeout=5s',
    '--max-request-bytes=6',
    '--max-recv-bytes=7',
  ];
  expect(await options('--endpoints= a:1 ,b:2', ...given)).toMatchObject({
    endpoints: ['a:1', 'b:2'],
    connectTimeoutMs: 3000,
    keepaliveMs: 4000,
    keepaliveTimeoutMs: 5000,
    sendBytesMax: 6,
    receiveBytesMax: 7,
  });
  expect(await options('--dial-timeout=0')).toMatchObject({ connectTimeoutMs: 20_000 });
  expect((await options('--endpoints=a:1,')).endpoints).toEqual(['a:1', 'endpoint.invalid:0']);
  expect(await refused('--endpoints=')).toBe('2: etcdclient: no available endpoints');
});

describe('TLS flags', () => {
  let ca: TestCA;
  let one: CertKeyPair;
  let other: CertKeyPair;
  beforeAll(() => {
    ca = new TestCA(join(dir, 'ca'));
    [one, other] = [ca.issue('one'), ca.issue('other')];
  });

  it('refuse an incomplete login beside a certificate, except under the name etcdctl', async () => {
    const certificate = [`--cert=${one.cert}`, `--key=${one.key}`];
    for (const login of [
      ['--user=ci:'],
      ['--user=:secret'],
      ['--user=:'],
      ['--password=secret'],
      ['--user=', '--password='],
      ['--user=', '--password-file=f'],
      ['--password-command=true'],
      ['--auth-jwt-token='],
    ]) {
      await expect(options(...certificate, ...login), login.join(' ')).rejects.toThrow(withReason('incompleteLogin'));
      expect(await refused(`--cacert=${ca.ca}`, ...login)).toBe('taken');
    }
    for (const login of [[], ['--user='], ['--user=ci:secret', '--auth-jwt-token='], ['--auth-jwt-token=t']])
      expect(await refused(...certificate, ...login), login.join(' ')).toBe('taken');
    const asEtcdctl = new ParsedFlags(globalFlags);
    asEtcdctl.parse([...certificate, '--user=ci:']);
    expect(await clientOptionsFromFlags(asEtcdctl)).not.toHaveProperty('username');
  });

  it('load the certificate files and enable TLS', async () => {
    const { tls } = await options(`--cert=${one.cert}`, `--key=${one.key}`, `--cacert=${ca.ca}`);
    expect(tls).toEqual({
      cert: readFileSync(one.cert),
      key: readFileSync(one.key),
      ca: readFileSync(ca.ca),
      insecureSkipVerify: false,
      renew: expect.any(Function) as unknown,
    });
    expect((await options(`--cacert=${ca.ca}`)).tls).toMatchObject({
      cert: undefined,
      ca: readFileSync(ca.ca),
    });
    expect((await options('--insecure-transport=false')).tls).toEqual({ insecureSkipVerify: false });
    expect((await options('--insecure-skip-tls-verify')).tls).toEqual({ insecureSkipVerify: true });
  });

  it("reject mismatched, invalid or missing files with Go's error messages", async () => {
    const pair = (cert: string, key: string): Promise<string> => refused(`--cert=${cert}`, `--key=${key}`);
    expect(await pair(one.cert, other.key)).toBe('128: tls: private key does not match public key');
    expect(await pair(one.key, one.cert)).toMatch(/but did find a private key; PEM inputs may have been switched$/);
    expect(await pair(one.cert, one.cert)).toMatch(
      /found a certificate rather than a key in the PEM for the private key$/,
    );
    const text = at('text.pem', 'text');
    expect(await pair(text, one.key)).toBe('128: tls: failed to find any PEM data in certificate input');
    expect(await pair(one.cert, text)).toBe('128: tls: failed to find any PEM data in key input');
    const strange = at('strange.pem', '-----BEGIN OTHER-----\n-----END OTHER-----\n');
    expect(await pair(strange, one.key)).toMatch(/after skipping PEM blocks of the following types: \[OTHER\]$/);
    expect(await pair(one.cert, strange)).toMatch(
      /PRIVATE KEY" in key input after skipping PEM blocks of the following types: \[OTHER\]$/,
    );
    const broken = at('broken.pem', '-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n');
    await expect(options(`--cert=${broken}`, `--key=${one.key}`)).rejects.toMatchObject({
      exit: 128,
      reason: 'keyPairMalformed',
    });
    expect(await refused(`--cacert=${one.key}`)).toBe('128: x509: malformed tbs certificate');
    expect(await refused(`--cert=${one.cert}`)).toBe(
      `128: KeyFile and CertFile must both be present[key: , cert: ${one.cert}]`,
    );
    expect(await refused(`--cacert=${at('none')}`)).toBe(`128: open ${at('none')}: no such file or directory`);
    expect(await refused('--cacert=')).toBe('128: empty string is passed to --cacert option');
  });
});

describe('authentication flags', () => {
  const password = async ({ password: p }: ClientOptions): Promise<unknown> => (typeof p === 'function' ? p() : p);

  it('resolve to a user name and password, or to a token', async () => {
    expect(await options('--user=a:b:c')).toMatchObject({ username: 'a', password: 'b:c' });
    expect(await options('--user=a:b', '--password=c')).toMatchObject({ username: 'a:b', password: 'c' });
    expect(await options('--user=a:b', '--auth-jwt-token=t')).toMatchObject({ token: 't' });
    for (const half of [['--user=a:'], ['--user=:b'], ['--password=b'], []]) {
      const { username, token } = await options(...half);
      expect([username, token]).toEqual([undefined, undefined]);
    }
    expect(await resolveUserAndPassword('a:b', '')).toEqual({ username: 'a', password: 'b' });
  });

  it('read --password-file or run --password-command lazily, and only once', async () => {
    const file = at('password', '\ufefffrom file\r\nmore');
    expect(await password(await options('--user=a', `--password-file=${file}`))).toBe('from file');
    const flags = flagsOf('--user=a', `--password-command=echo x >> ${at('asked')}; echo "from command"`);
    const [first, second] = [await clientOptionsFromFlags(flags), await clientOptionsFromFlags(flags)];
    expect(readdirSync(dir)).not.toContain('asked');
    expect([await password(first), await password(second)]).toEqual(['from command', 'from command']);
    expect(readFileSync(at('asked'), 'utf8')).toBe('x\n');
    expect(await refused('--user=a', `--password-file=${file}`, '--password-command=true')).toMatch(/^128: /);
    expect(await password(await options('--user=a:own', `--password-file=${file}`))).toBe('own');
  });

  it('read UTF-16 from a password command', () => {
    writeFileSync(join(dir, 'utf16'), '\ufeffZoë\r\n', 'utf16le');
    expect(runPasswordCommand(`cat ${join(dir, 'utf16')}`)).toBe('Zoë');
  });

  it('reject an empty password, a missing password file and a failing password command', () => {
    expect(() => readPasswordFile(at('empty', '\nx'))).toThrow(withReason('emptyPassword'));
    expect(() => readPasswordFile(at('none'))).toThrow(`open ${at('none')}: no such file or directory`);
    expect(() => runPasswordCommand('exit 3')).toThrow(withReason('passwordCommandFailed', 3));
    expect(() => runPasswordCommand('true')).toThrow(withReason('emptyPassword', 'password command'));
  });
});

describe('the cached auth token of a context', () => {
  const env = { XDG_CACHE_HOME: dir };
  const of = (name: string, keepsLogin = true, ...argv: string[]): ParsedFlags => {
    const flags = flagsOf('--user=ops', ...argv);
    flags.context = { name, protected: false, keepsLogin, env };
    return flags;
  };

  it('is stored in an owner-only file, per context, user and endpoints', () => {
    const kept = openContextTokenStore(of('a/b'));
    expect(kept?.load()).toBeUndefined();
    kept?.save('secret');
    expect(openContextTokenStore(of('a/b'))?.load()).toBe('secret');
    kept?.save('another');
    expect(kept?.load()).toBe('another');
    const folder = join(dir, 'tsetcd/tokens');
    expect(readdirSync(folder)).toEqual(['a%2Fb.json']);
    expect(statSync(join(folder, 'a%2Fb.json')).mode & 0o777).toBe(0o600);
    for (const other of [of('a/b', true, '--endpoints=h:1'), of('a/b', true, '--discovery-srv=d'), of('c')])
      expect(openContextTokenStore(other)?.load()).toBeUndefined();
    deleteContextToken('a/b', env);
    expect(kept?.load()).toBeUndefined();
  });

  it('is not stored for command-line credentials or without a home directory', () => {
    expect(openContextTokenStore(of('a', false))).toBeUndefined();
    expect(openContextTokenStore(flagsOf('--user=ops'))).toBeUndefined();
    const homeless = of('a');
    homeless.context = { name: 'a', protected: false, keepsLogin: true, env: {} };
    expect(openContextTokenStore(homeless)).toBeUndefined();
  });
});
