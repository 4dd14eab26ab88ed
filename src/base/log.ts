/**
 * The interface for logging. The program implements it with JSON lines like zap's. Fields keep
 * their order.
 */
export type LogFields = Readonly<Record<string, unknown>>;

export interface Log {
  debug(message: string, fields?: LogFields): void;
  info(message: string, fields?: LogFields): void;
  warn(message: string, fields?: LogFields): void;
  error(message: string, fields?: LogFields): void;
  /** Logs a fatal error. Does not exit: the caller must stop the process. */
  fatal(message: string, fields?: LogFields): void;
  /** The same log with a logger name, such as `raft`. */
  named(name: string): Log;
  readonly debugEnabled: boolean;
  /**
   * Whether a line with this level and message would be dropped, because of its level or because it repeats too often.
   * Check this before building expensive fields; if it returns true, do not log the line.
   */
  drops(level: 'info' | 'warn', message: string): boolean;
}

export const silentLog: Log = {
  debug() {},
  info() {},
  warn() {},
  error() {},
  fatal() {},
  named: () => silentLog,
  debugEnabled: false,
  drops: () => true,
};

/** When a log file is rotated, and how old files are kept. */
export interface LogRotation {
  /** Largest size of a file. */
  readonly bytesMax: number;
  /** Old files are deleted after this many days; 0 = never. */
  readonly daysMax: number;
  /** Maximum number of old files; 0 = no limit. */
  readonly filesMax: number;
  /** Names old files by local time rather than UTC. */
  readonly localTime: boolean;
  /** Compresses old files with gzip. */
  readonly compress: boolean;
}
