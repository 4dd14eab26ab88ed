/** `backup verify --restore`: restores to a temporary directory, starts a member without ports, and writes to it. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Maintenance } from '../../api/gen/methods.ts';
import { RpcError } from '../../api/status.ts';
import { utf8Text } from '../../base/bytes.ts';
import { startMember } from '../../server/embed.ts';
import type { StoreContent } from '../../store/bbolt/bolt-store.ts';
import { BackupError } from '../backup-error.ts';
import { compactStoreContent } from './compacted-store.ts';
import { withVerifiedRestorePoint } from './verified-restore-point.ts';
import { OperationError } from '../../base/operation-error.ts';
import type { StorageContext } from '../storage-context.ts';
import type { RestoreSelection } from './restore-point.ts';
import { overlayFileOnDisk } from '../file-overlay.ts';

export interface TestRestoreOptions {
  /** The quota of the member; 0 for that of the cluster that was backed up. */
  readonly quotaBytes: number;
  /**
   * Returns a signal that fires on an interruption. Called just before decrypted data is written to disk, since from
   * then on the data must be removed before the process exits.
   */
  createStopSignal(): AbortSignal;
}

export interface TestRestoreResult {
  readonly backup: string;
  readonly revision: number;
  /** Size of the restored store. */
  readonly bytes: number;
  readonly durationMs: number;
}

const name = 'rehearsal';
/** A placeholder peer URL for the restored member. As the only member, it never connects to this URL. */
const peerUrl = 'http://127.0.0.1:2380';
/**
 * Timeout for calls to the restored member, ms. It is long because a member with a large store may still be busy after
 * starting.
 */
const callMs = 60_000;

/** @throws BackupError if the restored member would not work */
export async function runTestRestore(
  selection: RestoreSelection,
  all: StorageContext,
  options: TestRestoreOptions,
): Promise<TestRestoreResult> {
  const { offline, tool } = all;
  const beganMs = tool.clock.mono();
  let dir: string | undefined;
  let restored = { backup: '', revision: 0, dataDir: '', quotaBytes: 0 };
  let stop: AbortSignal | undefined;
  const throwIfStopped = (): void => {
    if (stop?.aborted === true) throw new OperationError('interrupted', 'interrupted: the test restore did not finish');
  };
  try {
    await withVerifiedRestorePoint(selection, all, async ({ entry, file, content, compacted }) => {
      // From here on there is decrypted data to remove.
      stop = options.createStopSignal();
      dir = mkdtempSync(join(tmpdir(), 'tsetcd-rehearsal-'));
      const progress: typeof tool.progress = (p) => {
        throwIfStopped();
        tool.progress?.(p);
      };
      const { dataDir, revision } = await offline.restoreSnapshot(
        { ...tool, progress, disk: overlayFileOnDisk(tool.disk, file) },
        {
          path: file.path,
          skipHashCheck: true,
          content: () => withAuthDisabled(compactStoreContent(content, compacted)),
          name,
          dataDir: join(dir, 'data'),
          walDir: '',
          initialCluster: `${name}=${peerUrl}`,
          initialClusterToken: name,
          initialAdvertisePeerUrls: peerUrl,
          bumpRevision: 0,
          markCompacted: false,
        },
      );
      restored = {
        backup: entry.name,
        revision,
        dataDir,
        quotaBytes: options.quotaBytes || (entry.quotaBytes ?? 0),
      };
    });
    throwIfStopped();
    const bytes = await startAndWrite(restored);
    return {
      backup: restored.backup,
      revision: restored.revision,
      bytes,
      durationMs: Math.round(tool.clock.mono() - beganMs),
    };
  } finally {
    all.quiet();
    if (dir !== undefined) rmSync(dir, { recursive: true, force: true });
  }
}

/** The test restore has no password, so its copy keeps users and roles but disables authentication. */
function withAuthDisabled(content: StoreContent): StoreContent {
  const isKept = ([key]: [Uint8Array, Uint8Array]): boolean => utf8Text(key) !== 'authEnabled';
  return {
    path: content.path,
    rows: (options) => content.rows(options),
    entries: (bucket) => (bucket === 'auth' ? content.entries(bucket).filter(isKept) : content.entries(bucket)),
    walk: (bucket) => (bucket === 'auth' ? [...content.walk(bucket)].filter(isKept) : content.walk(bucket)),
  };
}

/** @returns the size of the store */
async function startAndWrite(restored: {
  readonly backup: string;
  readonly dataDir: string;
  readonly quotaBytes: number;
}): Promise<number> {
  const { backup, dataDir, quotaBytes } = restored;
  const flags = { 'quota-backend-bytes': quotaBytes, 'initial-advertise-peer-urls': peerUrl };
  // Fatal errors can be ignored here, since a failing disk also makes the test write below fail.
  const member = await startMember({ name, dataDir, flags, onFatal: () => undefined }).catch((error: Error) => {
    throw new BackupError(`a member restored from ${backup} does not start: ${error.message}`, undefined, {
      cause: error,
    });
  });
  const keepAlive = setInterval(() => undefined, callMs);
  let bytes = 0;
  try {
    bytes = Number((await member.client.call(Maintenance.status, {}, { timeoutMs: callMs })).dbSize);
    await member.client.put('tsetcd-rehearsal', '', { timeoutMs: callMs });
    return bytes;
  } catch (error) {
    if (!(error instanceof RpcError)) throw error;
    throw new BackupError(
      `a member restored from ${backup}, with a store of ${bytes} bytes, accepts no writes: ${error.message}`,
      'if your members have a larger quota, pass it as --quota-backend-bytes; if the backup contains an alarm, run `alarm disarm` after a real restore',
      { cause: error },
    );
  } finally {
    await member.close();
    clearInterval(keepAlive);
  }
}
