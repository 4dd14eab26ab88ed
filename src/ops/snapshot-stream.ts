/** Receives a member's database over the network, and verifies its checksum. */
import { Maintenance, type MethodDef } from '../api/gen/methods.ts';
import type { MessageInit } from '../api/proto-io.ts';
import { Code, errors, RpcError } from '../api/status.ts';
import type { Timer } from '../base/clock.ts';
import type { Client } from '../client/client.ts';
import { clientClock } from '../client/timers.ts';
import { SnapshotVerifier } from '../bulk/snapshot-checksum.ts';
import type { ClusterAccess } from './cluster-access.ts';
import type { Reporter } from './reporter.ts';

/** The member that a snapshot comes from. */
export interface SnapshotSource {
  readonly client: Client;
  readonly cluster: Pick<ClusterAccess, 'timeoutMs' | 'streamTimeoutMs'>;
  readonly reporter: Reporter;
}

/**
 * Passes the snapshot to `write` in chunks; resolves with the server's version.
 * @throws OperationError for an incomplete snapshot; RpcError; errors of `write`
 */
export async function downloadVerifiedSnapshot(
  source: SnapshotSource,
  write: (bytes: Uint8Array) => void,
  signal?: AbortSignal,
): Promise<string> {
  let version = '';
  await receiveSnapshotStream(
    source,
    Maintenance.snapshot,
    {},
    {
      take: (m) => {
        version = m.version || version;
        write(m.blob);
      },
      signal,
    },
  );
  return version;
}

/** A message with a chunk of a snapshot, and the number of bytes that remain. */
interface SnapshotChunk {
  readonly blob: Uint8Array;
  readonly remainingBytes: number;
}

/**
 * Calls a method that streams a snapshot, and checks that all of it arrives.
 * @throws OperationError for an incomplete snapshot; RpcError; errors of `take`
 */
export async function receiveSnapshotStream<Req, Res extends SnapshotChunk>(
  { client, cluster, reporter }: SnapshotSource,
  method: MethodDef<Req, Res>,
  request: MessageInit<Req>,
  { take, signal }: { readonly take: (message: Res) => void; readonly signal: AbortSignal | undefined },
): Promise<void> {
  // First make sure, within the command's timeout, that the server answers. The stream itself may
  // take any time, unless a timeout was given.
  await client.call(Maintenance.status, {}, { timeoutMs: cluster.timeoutMs });
  const meter = await reporter.startProgress('snapshot');
  const deadline = new DownloadDeadline(cluster.streamTimeoutMs);
  const verifier = new SnapshotVerifier();
  let stop = (): void => undefined;
  try {
    const { stream } = await Promise.race([client.connection.stream(method), deadline.exceeded]);
    await new Promise<void>((resolve, reject) => {
      const giveUp = (error: unknown): void => {
        stream.onMessage = undefined;
        stream.onEnd = undefined;
        stream.cancel();
        reject(error as Error);
      };
      deadline.exceeded.catch(giveUp);
      stop = (): void => giveUp(signal?.reason);
      signal?.addEventListener('abort', stop);
      stream.onMessage = (m) => {
        try {
          deadline.pauseDuring(() => take(m));
        } catch (error) {
          giveUp(error);
          return;
        }
        verifier.add(m.blob);
        meter.update(verifier.bytes, verifier.bytes + m.remainingBytes);
      };
      stream.onEnd = (status) => (status.code === Code.OK ? resolve() : reject(new RpcError(status)));
      if (signal?.aborted === true) return stop();
      stream.send(request);
      stream.halfClose();
    });
  } finally {
    signal?.removeEventListener('abort', stop);
    deadline.cancel();
    meter.end();
  }
  verifier.verify();
}

/**
 * A time limit that does not count the waits for the local disk. The server is not told of it, since its end is not
 * known in advance.
 */
class DownloadDeadline {
  /** Rejects like a call that has timed out. */
  readonly exceeded: Promise<never>;
  #pausedMs = 0;
  #timer: Timer | undefined;

  /** @param timeoutMs  undefined for no limit */
  constructor(timeoutMs: number | undefined) {
    const startMs = clientClock.mono();
    this.exceeded = new Promise((_resolve, reject) => {
      if (timeoutMs === undefined) return;
      const check = (): void => {
        const leftMs = startMs + timeoutMs + this.#pausedMs - clientClock.mono();
        if (leftMs > 0) this.#timer = clientClock.after(leftMs, check);
        else reject(new RpcError(errors.contextDeadlineExceeded));
      };
      check();
    });
  }

  pauseDuring(write: () => void): void {
    const startMs = clientClock.mono();
    write();
    this.#pausedMs += clientClock.mono() - startMs;
  }

  cancel(): void {
    this.#timer?.cancel();
  }
}
