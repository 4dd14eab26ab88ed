/**
 * Fetches credentials from a command, from STS (`AssumeRoleWithWebIdentity`), or from a container's
 * agent. Token files are read for each request, since Kubernetes rotates them.
 */
import { spawn } from 'node:child_process';
import { readLimitedFile } from '../../../host/platform/read-limited.ts';
import { decodeTextWithBom } from '../../../base/text/file-text.ts';
import { formatIoError } from '../../../base/text/io-error.ts';
import { shellCommand } from '../../../host/platform/commands.ts';
import { BackupError } from '../../backup-error.ts';
import type { S3Credentials, S3CredentialSource } from './s3-credentials.ts';
import { S3HttpClient, type S3HttpRequest, type S3HttpRoute } from './s3-http.ts';
import { xmlElementText } from './s3-xml.ts';

/** The issuer of credentials is unreachable or busy. Another attempt may succeed. */
export class CredentialIssuerUnavailable extends BackupError {}

export interface CredentialIssuerEndpoints {
  stsUrl(): URL;
  routeTo(url: URL): S3HttpRoute;
}

type Source<Kind> = Extract<S3CredentialSource, { kind: Kind }>;
type Fields = Readonly<Record<string, unknown>>;

const commandMs = 60_000;
const commandBytesMax = 64 * 1024;
const requestMs = 10_000;
/** STS sends these with status 400 when it cannot reach the identity provider, or is busy. */
const temporaryCodes: readonly string[] = ['IDPCommunicationError', 'InvalidIdentityToken', 'Throttling'];

/** @throws BackupError, whose message never contains a secret */
export async function fetchS3Credentials(
  source: S3CredentialSource,
  issuers: CredentialIssuerEndpoints,
  stop?: AbortSignal,
): Promise<S3Credentials> {
  switch (source.kind) {
    case 'static':
      return source.credentials;
    case 'process':
      return fromProcess(source, stop);
    case 'web-identity':
      return fromWebIdentity(source, issuers, stop);
    case 'container':
      return fromContainer(source, issuers, stop);
  }
}

async function fromProcess(
  { command, profile }: Source<'process'>,
  stop: AbortSignal | undefined,
): Promise<S3Credentials> {
  const issuer = `credential_process of the profile ${profile}`;
  const output = await new Promise<string>((resolve, reject) => {
    const { file, args, options } = shellCommand(command);
    const child = spawn(file, args, {
      ...options,
      stdio: ['ignore', 'pipe', 'inherit'],
      signal: timeoutSignal(commandMs, stop),
    });
    const fail = (why: string): void => {
      // Close the pipe explicitly, since a process started by the command may still hold its other end open.
      child.stdout.destroy();
      reject(new BackupError(`${issuer} failed (${why})`));
    };
    let printed = Buffer.alloc(0);
    child.stdout.on('data', (part: Buffer) => {
      printed = Buffer.concat([printed, part]);
      if (printed.length > commandBytesMax) fail(`it printed more than ${commandBytesMax} bytes`);
    });
    child.on('error', (error) => fail(error.name === 'AbortError' ? 'it did not finish in time' : error.message));
    child.once('close', (status, signal) =>
      status === 0 ? resolve(decodeTextWithBom(printed)) : fail(signal ?? `exit status ${status}`),
    );
  });
  const fields = parseJson(output, issuer);
  if (fields['Version'] !== 1)
    throw new BackupError(`${issuer} did not print {"Version": 1, "AccessKeyId": …, "SecretAccessKey": …}`);
  return parseCredentials(fields, issuer);
}

async function fromWebIdentity(
  source: Source<'web-identity'>,
  issuers: CredentialIssuerEndpoints,
  stop: AbortSignal | undefined,
): Promise<S3Credentials> {
  const url = issuers.stsUrl();
  const issuer = `STS at ${url.origin}`;
  const form = new URLSearchParams({
    Action: 'AssumeRoleWithWebIdentity',
    Version: '2011-06-15',
    RoleArn: source.roleArn,
    RoleSessionName: source.sessionName,
    WebIdentityToken: readToken(source.tokenFile),
  });
  const xml = await request(issuer, url, issuers.routeTo(url), {
    method: 'POST',
    headers: { 'content-type': 'application/x-www-form-urlencoded' },
    body: Buffer.from(form.toString()),
    signal: timeoutSignal(requestMs, stop),
  });
  const names = ['AccessKeyId', 'SecretAccessKey', 'SessionToken', 'Expiration'];
  return parseCredentials(Object.fromEntries(names.map((name) => [name, xmlElementText(xml, name).trim()])), issuer);
}

async function fromContainer(
  source: Source<'container'>,
  issuers: CredentialIssuerEndpoints,
  stop: AbortSignal | undefined,
): Promise<S3Credentials> {
  const { url } = source;
  const issuer = `the container credentials endpoint ${url.origin}`;
  const token = source.tokenFile === '' ? source.token : readToken(source.tokenFile);
  if (/[^ -~]/.test(token))
    throw new BackupError(`the authorization token for ${issuer} is not a single line of ASCII`);
  // Plain HTTP is allowed only to local agents, which a proxy cannot reach.
  const route = url.protocol === 'http:' ? { ca: undefined, proxy: undefined } : issuers.routeTo(url);
  const headers = token === '' ? {} : { authorization: token };
  const json = await request(issuer, url, route, {
    method: 'GET',
    headers,
    body: undefined,
    signal: timeoutSignal(requestMs, stop),
  });
  const fields = parseJson(json, issuer);
  return parseCredentials({ ...fields, SessionToken: fields['Token'] }, issuer);
}

const timeoutSignal = (ms: number, stop: AbortSignal | undefined): AbortSignal =>
  AbortSignal.any([AbortSignal.timeout(ms), ...(stop === undefined ? [] : [stop])]);

function readToken(file: string): string {
  try {
    return decodeTextWithBom(readLimitedFile(file)).trim();
  } catch (error) {
    throw new BackupError(`the token for the bucket's credentials cannot be read: ${formatIoError(error)}`, undefined, {
      cause: error,
    });
  }
}

/** @returns the body of a successful response */
async function request(issuer: string, url: URL, route: S3HttpRoute, message: S3HttpRequest): Promise<string> {
  const { status, body } = await new S3HttpClient(route).send(url, message).catch((error: NodeJS.ErrnoException) => {
    throw new CredentialIssuerUnavailable(`${issuer} is unreachable: ${error.message || error.code}`, undefined, {
      cause: error,
    });
  });
  const text = body.toString('utf8');
  if (status === 200) return text;
  const [code, reason] = [xmlElementText(text, 'Code'), xmlElementText(text, 'Message')];
  const failure = `${issuer} issued no credentials: ${code || `status ${status}`}${reason === '' ? '' : ` (${reason})`}`;
  if (status >= 500 || status === 429 || temporaryCodes.includes(code)) throw new CredentialIssuerUnavailable(failure);
  throw new BackupError(failure, 'check the role, its trust policy and the token');
}

function parseJson(text: string, issuer: string): Fields {
  try {
    return Object(JSON.parse(text)) as Fields;
  } catch {
    throw new BackupError(`the output of ${issuer} is not valid JSON`);
  }
}

function parseCredentials(fields: Fields, issuer: string): S3Credentials {
  const text = (name: string): string => (typeof fields[name] === 'string' ? fields[name] : '');
  const [accessKeyId, secretAccessKey] = [text('AccessKeyId'), text('SecretAccessKey')];
  if (accessKeyId === '' || secretAccessKey === '')
    throw new BackupError(`${issuer} returned no AccessKeyId and SecretAccessKey`);
  // Credentials without a valid expiry are replaced when the service rejects them.
  const expiresMs = Date.parse(text('Expiration')) || undefined;
  return { accessKeyId, secretAccessKey, sessionToken: text('SessionToken') || undefined, expiresMs };
}
