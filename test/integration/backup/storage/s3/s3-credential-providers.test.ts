// Tests web identity, chained roles, single sign-on and container credentials, against mocks in a network namespace.
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, describe, expect, it } from 'vitest';
import type { IssuerScript } from '../../../../support/backup/credential-issuer.ts';
import { TestCA } from '../../../../support/certificates.ts';
import { repoRoot, run, scratch } from '../../../../support/member.ts';

const tmp = scratch();
const tokenFile = join(tmp.dir, 'token');
const config = join(tmp.dir, '.aws/config');
const url = 'http://127.0.0.1:8000';
const expiry = '2099-01-02T03:04:05Z';
const issued = { accessKeyId: 'id', secretAccessKey: 'secret', sessionToken: 'session', expiresMs: Date.parse(expiry) };
const stsBody = (action: string): string =>
  `<${action}Response><${action}Result><Credentials><AccessKeyId>id</AccessKeyId><SecretAccessKey>secret</SecretAccessKey>
<SessionToken>session</SessionToken><Expiration>${expiry}</Expiration></Credentials></${action}Result></${action}Response>`;
const webIdentity = { AWS_WEB_IDENTITY_TOKEN_FILE: tokenFile, AWS_ROLE_ARN: 'arn:role' };
const container = { AWS_CONTAINER_CREDENTIALS_FULL_URI: `${url}/v1/credentials` };
const inNamespace = ['-rn', 'sh', '-c', 'PATH=$PATH:/usr/sbin; ip link set lo up && exec "$@"', 'sh'];

async function load(env: Record<string, string>, script: Partial<IssuerScript> = {}): Promise<Record<string, unknown>> {
  const variables = { HOME: tmp.dir, PATH: process.env['PATH'], AWS_ENDPOINT_URL_STS: url, ...env };
  const { stdout, stderr } = await run('unshare', [
    ...[...inNamespace, 'env', '-i', ...Object.entries(variables).map((pair) => pair.join('='))],
    ...[process.execPath, join(repoRoot, 'test/support/backup/credential-issuer.ts')],
    JSON.stringify({ status: 200, body: stsBody('AssumeRoleWithWebIdentity'), ...script }),
  ]);
  expect(stderr).toBe('');
  return JSON.parse(stdout) as Record<string, unknown>;
}

beforeEach(() => {
  mkdirSync(join(tmp.dir, '.aws/sso/cache'), { recursive: true });
  writeFileSync(tokenFile, 'one+/=\n');
  writeFileSync(config, '');
});

describe.skipIf(spawnSync('unshare', [...inNamespace, 'true']).status !== 0)('S3 credentials', () => {
  it('are issued for the current web identity token', async () => {
    const request = { Action: 'AssumeRoleWithWebIdentity', RoleArn: 'arn:role', RoleSessionName: 'tsetcd-backup' };
    const result = await load(webIdentity, { rewrite: [tokenFile, 'two'] });
    expect(result).toMatchObject({
      credentials: issued,
      requests: ['one+/=', 'two'].map((WebIdentityToken) => ({ ...request, WebIdentityToken })),
    });
    expect(JSON.stringify(result)).not.toContain('authorization');
  });

  it("are issued for the profile's web identity role and token file", async () => {
    writeFileSync(
      config,
      `[default]\nrole_arn = arn:other\nweb_identity_token_file = ${tokenFile}\nrole_session_name = mine\nuse_fips_endpoint = true\n`,
    );
    expect(await load({})).toMatchObject({
      credentials: issued,
      requests: [{ RoleArn: 'arn:other', RoleSessionName: 'mine' }],
    });
  });

  it("are fetched from the region's STS through the proxy, with the CA bundle", async () => {
    const ca = new TestCA(join(tmp.dir, 'ca'));
    const host = 'sts.eu-west-1.amazonaws.com';
    const env = { AWS_ENDPOINT_URL_STS: '', AWS_REGION: 'eu-west-1', HTTPS_PROXY: '127.0.0.1:8001' };
    const tls = ca.issue('sts', { san: `DNS:${host}` });
    expect(await load({ ...webIdentity, ...env, AWS_CA_BUNDLE: ca.ca }, { tls })).toMatchObject({
      credentials: issued,
      requests: [{ host }],
    });
  });

  it.each([
    [403, '<Code>AccessDenied</Code>', false],
    [200, '<html></html>', false],
    [400, '<Code>IDPCommunicationError</Code>', true],
    [503, '', true],
  ])('fail temporarily or permanently after STS status %d %s', async (status, body, isTemporary) => {
    expect(await load(webIdentity, { status, body })).toMatchObject({ isTemporary, requests: [{}] });
  });

  it('are issued for a chain of roles, each signed with the credentials of its source', async () => {
    writeFileSync(
      config,
      `[default]\nrole_arn = arn:last\nsource_profile = middle\nexternal_id = e\n
[profile middle]\nrole_arn = arn:middle\nsource_profile = keys\n
[profile keys]\naws_access_key_id = first\naws_secret_access_key = s\n`,
    );
    const signedBy = (id: string): unknown => expect.stringContaining(`Credential=${id}/`);
    expect(await load({}, { body: stsBody('AssumeRole') })).toMatchObject({
      credentials: issued,
      requests: [
        { Action: 'AssumeRole', RoleArn: 'arn:middle', authorization: signedBy('first') },
        { RoleArn: 'arn:last', ExternalId: 'e', RoleSessionName: 'tsetcd-backup', authorization: signedBy('id') },
      ],
    });
  });

  it('are refused for a chain that begins with the role of an EC2 instance', async () => {
    writeFileSync(
      config,
      '[default]\nrole_arn = a\nsource_profile = b\n[profile b]\ncredential_source = Ec2InstanceMetadata\n',
    );
    expect(await load({ AWS_EC2_METADATA_SERVICE_ENDPOINT: url })).toMatchObject({
      error: expect.stringContaining('credential_process'),
      requests: [],
    });
  });

  it('are issued for the token of `aws sso login`, without asking the instance metadata service', async () => {
    writeFileSync(
      config,
      `[default]\nsso_session = s\nsso_account_id = 1\nsso_role_name = r\ndefaults_mode = auto\n
[sso-session s]\nsso_region = eu-west-1\nsso_start_url = https://start.example\n`,
    );
    const env = { AWS_ENDPOINT_URL_SSO: url, AWS_EC2_METADATA_SERVICE_ENDPOINT: url };
    expect(await load(env)).toMatchObject({ error: expect.stringContaining('aws sso login'), isTemporary: false });
    writeFileSync(
      join(tmp.dir, `.aws/sso/cache/${createHash('sha1').update('s').digest('hex')}.json`),
      JSON.stringify({ accessToken: 'bearer', expiresAt: expiry }),
    );
    const body = JSON.stringify({ roleCredentials: { ...issued, expiration: issued.expiresMs } });
    expect(await load(env, { body })).toMatchObject({
      credentials: issued,
      requests: [{ path: '/federation/credentials?account_id=1&role_name=r', 'x-amz-sso_bearer_token': 'bearer' }],
    });
  });

  it.each([
    [{}, 'fixed'],
    [{ AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE: tokenFile }, 'one+/='],
  ])("come from a container's agent, with the token file before the variable (case %#)", async (env, authorization) => {
    const body = JSON.stringify({ AccessKeyId: 'id', SecretAccessKey: 'secret', Token: 'session', Expiration: expiry });
    expect(await load({ ...container, AWS_CONTAINER_AUTHORIZATION_TOKEN: 'fixed', ...env }, { body })).toMatchObject({
      credentials: issued,
      requests: [{ path: '/v1/credentials', authorization }],
    });
  });

  it.each([
    [403, false],
    [200, false],
    [503, true],
  ])("fail after status %d of a container's agent, and do not quote its response", async (status, isTemporary) => {
    const error = expect.not.stringContaining('hush');
    expect(await load(container, { status, body: 'hush' })).toMatchObject({ error, isTemporary });
  });

  it('are refused from a container URL that is not HTTP or HTTPS', async () => {
    expect(await load({ AWS_CONTAINER_CREDENTIALS_FULL_URI: url.replace('http', 'ftp') })).toMatchObject({
      error: expect.stringContaining('not allowed'),
    });
  });
});
