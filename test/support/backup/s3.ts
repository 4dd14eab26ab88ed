/** Starts S3 servers on 127.0.0.1, and provides the environment variables that point the program at them. */
import { spawn } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { freePorts, httpGet, referenceProgram } from '../member.ts';
import { until } from '../wait.mjs';

export interface S3Server {
  readonly endpoint: string;
  /** The directory with the bucket's files. */
  readonly bucketDir: string;
  readonly env: Readonly<Record<string, string>>;
  remove(): Promise<void>;
}

/**
 * Starts the S3 server versitygw with a bucket named `bucket`. Returns undefined if versitygw is not installed; `node
 * scripts/reference.mjs` installs it.
 */
export async function startS3Server(dir: string): Promise<S3Server | undefined> {
  const program = referenceProgram('versitygw');
  if (program === undefined) return undefined;
  const [port = 0] = await freePorts(1);
  const bucketDir = join(dir, 'root/bucket');
  mkdirSync(bucketDir, { recursive: true });
  mkdirSync(join(dir, 'side'));
  const keys = { id: 'tester', secret: 'not-a-secret' };
  const words = [
    '--access',
    keys.id,
    '--secret',
    keys.secret,
    '--port',
    `127.0.0.1:${port}`,
    '--quiet',
    'posix',
    '--sidecar',
    join(dir, 'side'),
  ];
  const child = spawn(program, [...words, join(dir, 'root')], { stdio: 'ignore' });
  const ended = new Promise<void>((resolve) => child.once('close', () => resolve()));
  const endpoint = `http://127.0.0.1:${port}`;
  await until('the S3 server', () => httpGet(endpoint).catch(() => undefined));
  return {
    endpoint,
    bucketDir,
    env: s3Environment(endpoint, keys),
    remove: async () => {
      child.kill('SIGKILL');
      await ended;
    },
  };
}

/**
 * Starts the S3 server moto, which keeps everything in memory and does not check signatures. Returns undefined if moto
 * is not installed.
 */
export async function startMotoServer(): Promise<Pick<S3Server, 'env' | 'remove'> | undefined> {
  const program = referenceProgram('moto_server');
  if (program === undefined) return undefined;
  const [port = 0] = await freePorts(1);
  const child = spawn(program, ['-H', '127.0.0.1', '-p', String(port)], { stdio: 'ignore' });
  const ended = new Promise<void>((resolve) => child.once('close', () => resolve()));
  const endpoint = `http://127.0.0.1:${port}`;
  await until('moto', () =>
    fetch(`${endpoint}/bucket`, { method: 'PUT' }).then(
      (answer) => answer.ok,
      () => false,
    ),
  );
  return {
    env: s3Environment(endpoint, { id: 'tester', secret: 'not-a-secret' }),
    remove: async () => {
      child.kill('SIGKILL');
      await ended;
    },
  };
}

/** Returns environment variables that point tsetcd at `endpoint`, and hide the machine's own S3 settings. */
export function s3Environment(
  endpoint: string,
  keys: { readonly id: string; readonly secret: string },
): Readonly<Record<string, string>> {
  return {
    AWS_ACCESS_KEY_ID: keys.id,
    AWS_SECRET_ACCESS_KEY: keys.secret,
    AWS_REGION: 'us-east-1',
    AWS_ENDPOINT_URL: endpoint,
    AWS_EC2_METADATA_DISABLED: 'true',
    AWS_CONFIG_FILE: '/dev/null',
    AWS_SHARED_CREDENTIALS_FILE: '/dev/null',
  };
}
