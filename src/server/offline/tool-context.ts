/** What every offline tool needs from its caller. */
import type { Clock } from '../../base/clock.ts';
import type { Disk } from '../../base/disk.ts';
import type { Log } from '../../base/log.ts';
import type { HostResolver } from '../bootstrap/url-comparer.ts';
import type { BackendOptions } from '../../store/backend.ts';
import type { SkippedCorruptionReporter } from './salvage.ts';

export interface OfflineToolContext {
  readonly disk: Disk;
  readonly clock: Clock;
  /** The logger for messages to the user, like those that etcdutl prints. */
  readonly log: Log;
  /** The logger that the store and the WAL write to. */
  readonly storageLog: Log;
  /**
   * How long to wait while another process uses the data directory, ms; 0 = forever. etcdutl's
   * `--timeout`.
   */
  readonly lockTimeoutMs: number;
  /** Looks up hosts in peer URLs. Without it, names are compared as text. */
  readonly resolveHost?: HostResolver | undefined;
  /** Skips and reports corrupt rows. Without it, the tool fails at the first corrupt row. */
  readonly salvage?: SkippedCorruptionReporter | undefined;
  /** Cache and buffer sizes below the store's defaults, for converting a database under a memory limit. */
  readonly memory?: Pick<BackendOptions, 'cacheBytes' | 'bufferBytes'> | undefined;
  /** Called at intervals, for a progress display. */
  readonly progress?: ((done: OfflineToolProgress) => void) | undefined;
}

export interface OfflineToolProgress {
  readonly what: 'verify' | 'copy';
  readonly bytes: number;
  readonly totalBytes: number;
}
