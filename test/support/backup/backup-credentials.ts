/**
 * Simulates the rotating credentials of a backup job, and the etcd member and S3 bucket that check them. The job uses
 * the real login, password cache, S3 client and credential cache. Nothing uses a socket.
 */
import type { AuthenticateRequest } from '../../../src/api/gen/etcdserverpb.ts';
import { Auth } from '../../../src/api/gen/methods.ts';
import { errors, RpcError } from '../../../src/api/status.ts';
import { S3Client } from '../../../src/backup/storage/s3/s3-client.ts';
import type { S3Credentials } from '../../../src/backup/storage/s3/s3-credentials.ts';
import type { Clock } from '../../../src/base/clock.ts';
import { Client } from '../../../src/client/client.ts';
import { cachePassword, type PasswordSource } from '../../../src/commands/cli/connection/password-cache.ts';
import type { CallOptions, Channel } from '../../../src/wire/channel.ts';

const temporaryKeyLifetimeMs = 3_600_000;

/**
 * A password or key that is rotated. The service accepts only the newest version, which the job can load after a delay.
 */
export class RotatingSecret {
  version = 1;
  /** How often the job has loaded a new version. */
  reloads = 0;
  /** The monotonic time from which the job can load the newest version. */
  publishedMs = 0;
  readonly #clock: Clock;
  readonly #isReadOnce: boolean;
  #loaded: number | undefined;

  /** @param isReadOnce  injects a bug: the backup job reads the secret once and never reloads it */
  constructor(clock: Clock, isReadOnce: boolean) {
    this.#clock = clock;
    this.#isReadOnce = isReadOnce;
  }

  rotate(delaySeconds: number): void {
    this.version++;
    this.publishedMs = this.#clock.mono() + delaySeconds * 1000;
  }

  load(): number {
    const found = this.#clock.mono() < this.publishedMs ? this.version - 1 : this.version;
    if (found > (this.#loaded ??= found) && !this.#isReadOnce) {
      this.#loaded = found;
      this.reloads++;
    }
    return this.#loaded;
  }
}

export interface ModelMember {
  call(method: unknown, request: object): object;
  openWatch(isTokenValid: boolean): object;
}

/**
 * Returns a factory for clients that share one cached password, as the clients of a real command do. Rotating the
 * password invalidates all auth tokens.
 */
export function modelClientFactory(secret: RotatingSecret, member: ModelMember): () => Client {
  const isTokenValid = ({ metadata }: CallOptions): boolean => metadata?.['token'] === `token ${secret.version}`;
  const channel = {
    endpoint: 'model',
    ready: true,
    stream: (_method: unknown, options: CallOptions) => member.openWatch(isTokenValid(options)),
    unary: async (method: unknown, request: object, options: CallOptions) => {
      if (method === Auth.authenticate) {
        if ((request as AuthenticateRequest).password !== String(secret.version)) throw new RpcError(errors.authFailed);
        return { token: `token ${secret.version}` };
      }
      if (!isTokenValid(options)) throw new RpcError(errors.invalidAuthToken);
      return member.call(method, request);
    },
  } as unknown as Channel;
  const password: PasswordSource = cachePassword(async () => String(secret.load()), { canReload: true });
  return () => new Client({ endpoints: ['model'], connect: () => channel, username: 'backup', password });
}

/** A fake S3 bucket that only checks the access key of each request. A `MemoryStorage` holds the files. */
export class ModelBucket {
  /** The number of requests in progress. Signing takes real time, so the fake clock must wait until this is 0. */
  pending = 0;
  /** Requests are sent one at a time, so that a seed gives the same order again. */
  queue: Promise<unknown> = Promise.resolve();
  readonly #secret: RotatingSecret;
  readonly #clock: Clock;
  readonly #areKeysTemporary: boolean;

  /** @param areKeysTemporary  whether the access keys expire, like the temporary credentials of an IAM role */
  constructor(secret: RotatingSecret, clock: Clock, areKeysTemporary: boolean) {
    this.#secret = secret;
    this.#clock = clock;
    this.#areKeysTemporary = areKeysTemporary;
  }

  /** @returns a function that sends a request, and throws a BackupError if it is refused */
  connect(): () => Promise<void> {
    const location = { bucketUrl: 'http://127.0.0.1/model', prefix: '', region: 'model' };
    let accepted = '';
    const client = new S3Client(
      's3://model',
      { ...location, ca: undefined, proxy: undefined, loadCredentials: async () => this.#issue() },
      undefined,
      {
        now: () => this.#clock.wall(),
        pause: async () => undefined,
        limit: () => new AbortController().signal,
        random: () => 0,
      },
      {
        send: async (_url, { headers }) => {
          const [, keyId = ''] = /Credential=([^/]+)/.exec(headers['authorization'] ?? '') ?? [];
          const isValid = this.#isValid(keyId);
          if (isValid) accepted = keyId;
          return { status: isValid ? 200 : 403, headers: {}, body: Buffer.alloc(0) };
        },
      },
    );
    return async () => {
      // Signing a request is slow, so skip the request while the access key that was last accepted is still valid.
      if (this.#isValid(accepted)) return;
      this.pending++;
      const sent = this.queue.then(() => client.request('HEAD', '', [200])).finally(() => this.pending--);
      this.queue = sent.catch(() => undefined);
      await sent;
    };
  }

  #issue(): S3Credentials {
    const expiresMs = this.#areKeysTemporary ? this.#clock.wall() + temporaryKeyLifetimeMs : undefined;
    const accessKeyId = `${this.#secret.load()}-${expiresMs ?? Infinity}`;
    return { accessKeyId, secretAccessKey: 'secret', sessionToken: undefined, expiresMs };
  }

  #isValid(keyId: string): boolean {
    const [version, expiresMs] = keyId.split('-');
    return Number(version) === this.#secret.version && this.#clock.wall() < Number(expiresMs);
  }
}
