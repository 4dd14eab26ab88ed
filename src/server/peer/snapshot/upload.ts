/**
 * Uploads a large body to a peer, limited by the peer's speed and the configured rate. Ends when the peer has
 * responded, or after a minute without progress.
 */
import type { ClientRequest } from 'node:http';
import type { Clock, Timer } from '../../../base/clock.ts';
import { type LocalMemberIdentity, peerIdentityHeaders } from '../compatibility.ts';
import type { PeerClient } from '../peer-client.ts';
import type { SnapshotSendRateLimiter } from './send-rate.ts';
import { sleep } from '../../../base/sleep.ts';

/**
 * How long a peer may accept no data, or not respond after the last byte, ms. There must be a limit, since the data
 * being sent occupies disk space meanwhile.
 */
const stallTimeoutMs = 60_000;
/** Timeout for the response body after its headers, ms. */
const responseTimeoutMs = 5000;
/** Maximum number of response characters kept. */
const responseCharsMax = 1024;

export interface PeerUpload {
  cancel(): void;
}

/** What the peer answered. */
export interface UploadResponse {
  readonly status: number;
  /** The beginning of the response body; with `answersSlowly`, its end. */
  readonly text: string;
}

export type UploadCallback = (error: Error | undefined, bytes: number, answer: UploadResponse | undefined) => void;

/** Where the body is written to. The first write begins the request. */
export interface UploadBodyWriter {
  /** Whether the upload has ended, so that the rest of the body is not needed. */
  readonly isOver: boolean;
  /**
   * Resolves when the next chunk can be written. Calls `written` when the kernel has copied the chunk or the connection
   * is closed.
   */
  write(chunk: Uint8Array, written?: () => void): Promise<void>;
}

export interface PeerUploadOptions {
  readonly own: LocalMemberIdentity;
  readonly client: PeerClient;
  readonly clock: Clock;
  readonly path: string;
  readonly rate?: SnapshotSendRateLimiter | undefined;
  /** Writes the body. An error ends the upload. */
  readonly body: (to: UploadBodyWriter) => Promise<void>;
  /** Called once at the end, before `done`. */
  readonly close: () => void;
  /** Set if the peer may take minutes to process the body, and sends parts of its response meanwhile. */
  readonly answersSlowly?: boolean;
}

/** Starts the upload. Calls `done` once, without an error if the peer responded. */
export function uploadToPeer(options: PeerUploadOptions, done: UploadCallback): PeerUpload {
  const { own, client, clock, path, rate, answersSlowly = false } = options;
  const { url } = client;
  let over = false;
  let bytes = 0;
  let movedMs = clock.mono();
  let answerTimer: Timer | undefined;
  let request: ClientRequest | undefined;
  /** Unblocks the body writer while it waits for the peer, so that it can close its source. */
  let goOn = (): void => {};
  const watch = clock.every(stallTimeoutMs / 4, () => {
    if (request !== undefined && clock.mono() - movedMs > stallTimeoutMs) finish(new Error('i/o timeout'), undefined);
  });
  const finish = (error: Error | undefined, answer: UploadResponse | undefined): void => {
    if (over) return;
    over = true;
    watch.cancel();
    answerTimer?.cancel();
    options.close();
    if (error !== undefined) client.failed(url);
    if (error !== undefined || answer?.status !== 204) request?.destroy();
    goOn();
    done(error, bytes, answer);
  };
  const open = (): ClientRequest => {
    const req = client.open(url, {
      method: 'POST',
      path,
      headers: {
        ...peerIdentityHeaders(own),
        'Content-Type': 'application/octet-stream',
        'Transfer-Encoding': 'chunked',
      },
    });
    req.on('error', (error) => finish(error, undefined));
    req.on('response', (response) => {
      const status = response.statusCode ?? 0;
      let text = '';
      if (!answersSlowly) answerTimer = clock.after(responseTimeoutMs, () => finish(undefined, { status, text }));
      response.setEncoding('utf8');
      response.on('data', (d: string) => {
        movedMs = clock.mono();
        if (answersSlowly) text = (text + d).slice(-responseCharsMax);
        else if (text.length < responseCharsMax) text = (text + d).slice(0, responseCharsMax);
      });
      response.on('error', (error) => finish(error, undefined));
      response.on('end', () => finish(undefined, { status, text }));
    });
    movedMs = clock.mono();
    return req;
  };
  const pause = (ms: number): Promise<void> => {
    movedMs = clock.mono() + ms;
    return sleep(clock, ms);
  };
  const to: UploadBodyWriter = {
    get isOver() {
      return over;
    },
    async write(chunk, written) {
      const delayMs = rate?.delayMs(chunk.length) ?? 0;
      if (delayMs > 0) await pause(delayMs);
      if (over) return;
      const req = (request ??= open());
      bytes += chunk.length;
      if (!req.write(chunk, written))
        await new Promise<void>((resolve) => {
          goOn = resolve;
          req.once('drain', resolve);
        });
      movedMs = clock.mono();
    },
  };
  options
    .body(to)
    .then(() => {
      if (!over) request?.end();
    })
    .catch((error: unknown) => finish(error instanceof Error ? error : new Error(String(error)), undefined));
  return { cancel: () => finish(new Error('canceled'), undefined) };
}
