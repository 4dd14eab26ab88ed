// Tests S3 web identity and container credentials against a fake service on 127.0.0.1.
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, beforeEach, expect, it } from 'vitest';
import { BackupError } from '../../../../../src/backup/backup-error.ts';
import { CredentialIssuerUnavailable } from '../../../../../src/backup/storage/s3/s3-credential-providers.ts';
import type { S3Credentials } from '../../../../../src/backup/storage/s3/s3-credentials.ts';
import { resolveS3Settings } from '../../../../../src/backup/storage/s3/s3-settings.ts';
import { scratch } from '../../../../support/member.ts';

const tmp = scratch();
const tokenFile = join(tmp.dir, 'token');
const config = join(tmp.dir, 'config');
const expiry = '2030-01-02T03:04:05Z';
const issued = { accessKeyId: 'id', secretAccessKey: 'secret', sessionToken: 'session', expiresMs: Date.parse(expiry) };
const stsBody = `<R><Credentials><AccessKeyId>id</AccessKeyId><SecretAccessKey>secret</SecretAccessKey>
<SessionToken>session</SessionToken><Expiration>${expiry}</Expiration></Credentials></R>`;

let url: string;
let answer: { status: number; body: string };
let requests: Record<string, unknown>[];
const issuer = createServer((request, response) => {
  void text(request).then((body) => {
    requests.push({
      path: request.url,
      authorization: request.headers.authorization,
      ...Object.fromEntries(new URLSearchParams(body)),
    });
    response.writeHead(answer.status, { connection: 'close' }).end(answer.body);
  });
});
beforeAll(async () => {
  await new Promise<void>((resolve) => issuer.listen(0, '127.0.0.1', resolve));
  url = `http://127.0.0.1:${(issuer.address() as AddressInfo).port}`;
});
afterAll(() => void issuer.close());
beforeEach(() => {
  requests = [];
  answer = { status: 200, body: stsBody };
  writeFileSync(tokenFile, 'one+/=\n');
  writeFileSync(config, '');
});

const loader = (env: Record<string, string>): (() => Promise<S3Credentials>) =>
  resolveS3Settings('s3://bkt', url, {
    AWS_CONFIG_FILE: config,
    AWS_SHARED_CREDENTIALS_FILE: config,
    AWS_ENDPOINT_URL_STS: url,
    ...env,
  }).loadCredentials;
const webIdentity = { AWS_WEB_IDENTITY_TOKEN_FILE: tokenFile, AWS_ROLE_ARN: 'arn:role' };

it('exchanges the current web identity token for credentials', async () => {
  const load = loader(webIdentity);
  expect(await load()).toEqual(issued);
  writeFileSync(tokenFile, 'two');
  await load();
  const request = { Action: 'AssumeRoleWithWebIdentity', RoleArn: 'arn:role', authorization: undefined };
  expect(requests).toMatchObject([
    { ...request, WebIdentityToken: 'one+/=' },
    { ...request, WebIdentityToken: 'two' },
  ]);
});

it('reads the web identity role and token file from the AWS profile', async () => {
  writeFileSync(
    config,
    `[default]\nrole_arn = arn:other\nweb_identity_token_file = ${tokenFile}\nrole_session_name = mine\n`,
  );
  expect(await loader({})()).toEqual(issued);
  expect(requests).toMatchObject([{ RoleArn: 'arn:other', RoleSessionName: 'mine' }]);
});

it.each([
  [403, '<Code>AccessDenied</Code>', false],
  [200, '<html></html>', false],
  [400, '<Code>IDPCommunicationError</Code>', true],
  [503, '', true],
])('classifies STS status %d %s as a temporary or permanent failure', async (status, body, isTemporary) => {
  answer = { status, body };
  const error = await loader(webIdentity)().catch((thrown: unknown) => thrown);
  expect([error instanceof BackupError, error instanceof CredentialIssuerUnavailable]).toEqual([true, isTemporary]);
});

it('fetches container credentials, preferring the token file to the token variable', async () => {
  answer.body = JSON.stringify({ AccessKeyId: 'id', SecretAccessKey: 'secret', Token: 'session', Expiration: expiry });
  const env = {
    AWS_CONTAINER_CREDENTIALS_FULL_URI: `${url}/v1/credentials`,
    AWS_CONTAINER_AUTHORIZATION_TOKEN: 'fixed',
  };
  expect(await loader(env)()).toEqual(issued);
  await loader({ ...env, AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE: tokenFile })();
  expect(requests).toEqual(['fixed', 'one+/='].map((authorization) => ({ path: '/v1/credentials', authorization })));
});

it('rejects a container credentials URL that is not HTTP or HTTPS', () => {
  expect(() => loader({ AWS_CONTAINER_CREDENTIALS_FULL_URI: url.replace('http', 'ftp') })).toThrow(BackupError);
});
