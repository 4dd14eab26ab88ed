/**
 * A program that loads S3 credentials from its environment, and plays their issuers. It must run in a network namespace
 * of its own, since AWS's SDK would dial Amazon's hosts if it ignored a setting. Its argument is an `IssuerScript`.
 * Port 8000 serves HTTP, and port 8001 is a proxy that leads every tunnel to the same issuer, with TLS.
 */
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { createServer, type RequestListener } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import { networkInterfaces } from 'node:os';
import { text } from 'node:stream/consumers';
import { BackupError } from '../../../src/backup/backup-error.ts';
import { CredentialIssuerUnavailable } from '../../../src/backup/storage/s3/s3-credential-providers.ts';
import { resolveS3Settings } from '../../../src/backup/storage/s3/s3-settings.ts';

export interface IssuerScript {
  readonly status: number;
  readonly body: string;
  readonly tls?: { readonly cert: string; readonly key: string };
  /** A file to write after the first load, for a second one. */
  readonly rewrite?: readonly [file: string, content: string];
}

if (Object.keys(networkInterfaces()).join() !== 'lo') throw new Error('not in a network namespace of its own');
const { status, body, tls, rewrite } = JSON.parse(process.argv[2] ?? '') as IssuerScript;
const requests: object[] = [];
const issue: RequestListener = (request, response) =>
  void text(request).then((form) => {
    requests.push({ path: request.url, ...request.headers, ...Object.fromEntries(new URLSearchParams(form)) });
    response.writeHead(status).end(body);
  });
const secure = createTlsServer(tls ? { cert: readFileSync(tls.cert), key: readFileSync(tls.key) } : {}, issue);
const proxy = createServer().on('connect', (_, socket) =>
  socket.write('HTTP/1.1 200 OK\r\n\r\n', () => secure.emit('connection', socket)),
);
await once(createServer(issue).listen(8000, '127.0.0.1'), 'listening');
await once(proxy.listen(8001, '127.0.0.1'), 'listening');

async function load(): Promise<object> {
  const { loadCredentials } = await resolveS3Settings('s3://bkt', 'http://127.0.0.1:8000', process.env);
  const credentials = await loadCredentials();
  if (rewrite === undefined) return { credentials };
  writeFileSync(...rewrite);
  return { credentials: await loadCredentials() };
}

const result = await load().catch((error: unknown) => {
  if (!(error instanceof BackupError)) throw error;
  return { error: error.message, isTemporary: error instanceof CredentialIssuerUnavailable };
});
process.stdout.write(JSON.stringify({ ...result, requests }), () => process.exit(0));
