/** Caches the credentials for a bucket, and reloads them before they expire or after they are rejected. */
import { BackupError } from '../../backup-error.ts';
import type { S3Credentials } from './s3-credentials.ts';

export type S3CredentialLoader = (stop?: AbortSignal) => Promise<S3Credentials>;

/** Credentials are reloaded this long before they expire, or after half of their lifetime if that is later, ms. */
const marginMs = 5 * 60_000;
/** Minimum time between scheduled reloads, ms. If the local clock is ahead, all credentials appear to have expired. */
const reloadGapMs = 1000;
/** After a scheduled reload has failed, the old credentials are used for this long before the next attempt, ms. */
const retryMs = 10_000;

export class S3CredentialCache {
  readonly #load: S3CredentialLoader;
  readonly #now: () => number;
  #current: S3Credentials | undefined;
  #reloadAtMs = 0;
  #loading: Promise<S3Credentials> | undefined;

  constructor(load: S3CredentialLoader, now: () => number) {
    this.#load = load;
    this.#now = now;
  }

  /** @throws BackupError if there are no unexpired credentials and none can be loaded */
  async get(stop?: AbortSignal): Promise<S3Credentials> {
    const old = this.#current;
    if (old !== undefined && this.#now() < this.#reloadAtMs) return old;
    try {
      return await this.#reload(stop);
    } catch (error) {
      const expiresMs = old?.expiresMs ?? 0;
      if (!(error instanceof BackupError) || old === undefined || old !== this.#current || this.#now() >= expiresMs)
        throw error;
      this.#reloadAtMs = Math.min(expiresMs, this.#now() + retryMs);
      return old;
    }
  }

  /** Makes the next `get` reload, unless another request has already replaced these credentials. */
  refuse(used: S3Credentials): void {
    if (this.#current === used) this.#current = undefined;
  }

  #reload(stop: AbortSignal | undefined): Promise<S3Credentials> {
    this.#loading ??= this.#load(stop)
      .then((loaded) => {
        const nowMs = this.#now();
        const lifetimeMs = (loaded.expiresMs ?? Infinity) - nowMs;
        this.#reloadAtMs = nowMs + Math.max(lifetimeMs - marginMs, lifetimeMs / 2, reloadGapMs);
        return (this.#current = loaded);
      })
      .finally(() => (this.#loading = undefined));
    return this.#loading;
  }
}
