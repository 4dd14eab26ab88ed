/**
 * Writes the log, either as JSON lines with zap's order of keys (level, ts, logger, caller, msg,
 * fields, stacktrace), or tab-separated for people. Logging never blocks the event loop: a pipe or
 * terminal is written without waiting, with a limited backlog; a file is written by libuv's pool,
 * one write at a time.
 */
import { closeSync, fstatSync, mkdirSync, openSync, writeSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import type { Log, LogFields, LogRotation } from '../../base/log.ts';
import { reopenNonBlocking } from '../platform/shared-streams.ts';
import { needsConsoleApi } from '../platform/terminal.ts';
import { FileLogSink, type LogLossObserver, sleepBlocking } from './file-sink.ts';
import { formatDroppedLinesNotice, formatLogTimestamp } from './log-loss.ts';
import { RotatingLogFile } from './rotating-log-file.ts';
import type { LogSink } from './log-sink.ts';

export { formatLogTimestamp } from './log-loss.ts';

const outputNotRead = { event: 'logOutputNotRead', why: 'the log output was not being read' } as const;

export const logLevels = ['debug', 'info', 'warn', 'error', 'dpanic', 'panic', 'fatal'] as const;
export type LogLevel = (typeof logLevels)[number];

/** Maximum number of bytes that wait for a slow reader; further lines are dropped and counted. */
const backlogBytesMax = 1 << 20;
/** Interval of attempts to write to a full pipe, ms. */
const retryMs = 10;
/** How long `flush` waits for a full pipe when the process ends, ms. */
const flushMs = 500;
/** Log sampling: each second, the first `sampleFirst` identical messages are written, then every `sampleEvery`-th. */
const sampleFirst = 100;
const sampleEvery = 100;

export interface LoggerOptions {
  readonly level: LogLevel;
  readonly format: 'json' | 'console';
  /** Timestamps without fractions of a second, in the console format. */
  readonly wholeSeconds?: boolean | undefined;
  readonly sinks: readonly LogSink[];
}

export interface HostLog extends Log {
  /** The lowest level that is written, for this log and all logs derived from it. */
  level: LogLevel;
  flush(): void;
  close(): void;
}

export function createLog(options: LoggerOptions): HostLog {
  return new ZapLog(options, { level: options.level, sampler: new LogSampler() }, undefined);
}

/**
 * Opens `stderr`, `stdout`, `default` (stderr) or a file. With `rotation`, the file is rotated when it is full.
 * @throws the file system's error.
 */
export function openLogSink(
  output: string,
  rotation?: LogRotation,
  heldBytesMax = backlogBytesMax,
  losses?: LogLossObserver,
): LogSink {
  if (output === 'default' || output === 'stderr') return openStream(2);
  if (output === 'stdout') return openStream(1);
  // Create the directory only for rotating files, as etcd does.
  if (rotation !== undefined) mkdirSync(dirname(output), { recursive: true, mode: 0o700 });
  const fd = openSync(output, 'a', 0o600);
  // A program that embeds the server may change its working directory later.
  const path = resolve(output);
  const rotated = rotation === undefined ? undefined : new RotatingLogFile(path, rotation);
  return new FileLogSink(fd, { path, rotated, heldBytesMax, losses });
}

function openStream(fd: 1 | 2): LogSink {
  let stat;
  try {
    stat = fstatSync(fd);
  } catch {
    return new NullLogSink();
  }
  if (stat.isFile()) return new FileLogSink(fd, { heldBytesMax: backlogBytesMax });
  if (stat.isSocket() || needsConsoleApi(fd)) return new SocketLogSink(fd === 1 ? process.stdout : process.stderr);
  const own = reopenNonBlocking(fd);
  return new PipeLogSink(own ?? fd, own !== undefined);
}

class NullLogSink implements LogSink {
  write(): void {}
  flush(): void {}
  close(): void {}
}

export class PipeLogSink implements LogSink {
  readonly #fd: number;
  readonly #owned: boolean;
  #backlog: Buffer[] = [];
  #backlogBytes = 0;
  #dropped = 0;
  droppedLines = 0;
  #timer: NodeJS.Timeout | undefined;
  #isBroken = false;

  constructor(fd: number, owned: boolean) {
    this.#fd = fd;
    this.#owned = owned;
  }

  write(line: string): void {
    if (this.#isBroken) {
      this.droppedLines++;
      return;
    }
    const bytes = Buffer.from(line, 'utf8');
    if (this.#backlog.length === 0) {
      const n = this.#try(bytes);
      if (n < bytes.length) this.#hold(bytes.subarray(n));
    } else if (this.#backlogBytes + bytes.length > backlogBytesMax) {
      this.#dropped++;
      this.droppedLines++;
    } else {
      this.#hold(bytes);
    }
  }

  #hold(bytes: Buffer): void {
    this.#backlog.push(bytes);
    this.#backlogBytes += bytes.length;
    this.#drainLater();
  }

  #drainLater(): void {
    this.#timer ??= setTimeout(() => {
      this.#timer = undefined;
      this.#drain();
    }, retryMs).unref();
  }

  #drain(): void {
    while (this.#backlog.length > 0) {
      const first = this.#backlog[0] as Buffer;
      const n = this.#try(first);
      this.#backlogBytes -= n;
      if (n < first.length) {
        this.#backlog[0] = first.subarray(n);
        this.#drainLater();
        return;
      }
      this.#backlog.shift();
    }
    if (this.#dropped > 0) {
      const line = formatDroppedLinesNotice(outputNotRead, this.#dropped);
      this.#dropped = 0;
      this.write(line);
    }
  }

  /** Writes as much as the pipe accepts; returns the number of bytes. */
  #try(bytes: Buffer): number {
    let at = 0;
    while (at < bytes.length) {
      try {
        at += writeSync(this.#fd, bytes, at);
      } catch (error) {
        const code = (error as NodeJS.ErrnoException).code;
        if (code === 'EAGAIN') return at;
        // EPIPE or EIO: the reader of the log has exited. The member keeps running without this output.
        this.#isBroken = true;
        this.droppedLines += Math.max(1, this.#backlog.length);
        this.#backlog = [];
        this.#backlogBytes = 0;
        return bytes.length;
      }
    }
    return at;
  }

  flush(): void {
    const end = Date.now() + flushMs;
    while (this.#backlog.length > 0 && Date.now() < end) {
      this.#drain();
      if (this.#backlog.length > 0) sleepBlocking(5);
    }
  }

  close(): void {
    clearTimeout(this.#timer);
    if (this.#owned) closeSync(this.#fd);
    this.#isBroken = true;
  }
}

/** The process must not exit just because the reader of its log did. */
const ignoreBrokenPipe = (): void => undefined;

/**
 * Writes to a socket through the process's own stream, since a second handle for it is not
 * possible. Unread output is queued, up to the limit.
 */
export class SocketLogSink implements LogSink {
  readonly #stream: NodeJS.WriteStream;
  #dropped = 0;
  droppedLines = 0;

  constructor(stream: NodeJS.WriteStream) {
    this.#stream = stream;
    // `setBlocking(false)` makes the handle queue output instead of waiting for the reader. It is missing from Node's
    // type declarations.
    (this.#stream as unknown as { _handle?: { setBlocking?(on: boolean): void } })._handle?.setBlocking?.(false);
    // Add the error listener only once per stream, since several sinks may share the stream and the listener is never
    // removed.
    if (!this.#stream.listeners('error').includes(ignoreBrokenPipe)) this.#stream.on('error', ignoreBrokenPipe);
  }

  write(line: string): void {
    if (this.#stream.writableLength > backlogBytesMax) {
      this.#dropped++;
      this.droppedLines++;
      return;
    }
    if (this.#dropped > 0) {
      this.#stream.write(formatDroppedLinesNotice(outputNotRead, this.#dropped));
      this.#dropped = 0;
    }
    this.#stream.write(line, this.#countFailure);
  }

  readonly #countFailure = (error?: Error | null): void => {
    if (error instanceof Error) this.droppedLines++;
  };

  flush(): void {}
  close(): void {}
}

/** Counts equal messages per second, so that one frequent message cannot displace all others. */
class LogSampler {
  #second = 0;
  readonly #counts = new Map<string, number>();

  admits(level: LogLevel, message: string): boolean {
    if (this.drops(level, message)) return false;
    const key = `${level} ${message}`;
    this.#counts.set(key, (this.#counts.get(key) ?? 0) + 1);
    return true;
  }

  /**
   * Whether sampling would drop this line. Only a dropped line is counted here; a line that is written is counted by
   * `admits`.
   */
  drops(level: LogLevel, message: string): boolean {
    const second = Math.floor(Date.now() / 1000);
    if (second !== this.#second) {
      this.#second = second;
      this.#counts.clear();
    }
    const key = `${level} ${message}`;
    const n = (this.#counts.get(key) ?? 0) + 1;
    if (n <= sampleFirst || (n - sampleFirst) % sampleEvery === 0) return false;
    this.#counts.set(key, n);
    return true;
  }
}

/** The common state of a log and all logs derived from it. */
interface SharedLogState {
  level: LogLevel;
  readonly sampler: LogSampler;
}

class ZapLog implements HostLog {
  readonly #options: LoggerOptions;
  readonly #shared: SharedLogState;
  readonly #name: string | undefined;

  constructor(options: LoggerOptions, shared: SharedLogState, name: string | undefined) {
    this.#options = options;
    this.#shared = shared;
    this.#name = name;
  }

  get level(): LogLevel {
    return this.#shared.level;
  }
  set level(level: LogLevel) {
    this.#shared.level = level;
  }
  get debugEnabled(): boolean {
    return this.#shared.level === 'debug';
  }
  drops(level: LogLevel, message: string): boolean {
    return (
      logLevels.indexOf(level) < logLevels.indexOf(this.#shared.level) || this.#shared.sampler.drops(level, message)
    );
  }

  debug(message: string, fields?: LogFields): void {
    if (this.debugEnabled) this.#write('debug', message, fields);
  }
  info(message: string, fields?: LogFields): void {
    this.#write('info', message, fields);
  }
  warn(message: string, fields?: LogFields): void {
    this.#write('warn', message, fields);
  }
  error(message: string, fields?: LogFields): void {
    this.#write('error', message, fields);
  }
  fatal(message: string, fields?: LogFields): void {
    this.#write('fatal', message, fields);
    this.flush();
  }
  named(name: string): Log {
    return new ZapLog(this.#options, this.#shared, this.#name === undefined ? name : `${this.#name}.${name}`);
  }
  flush(): void {
    for (const sink of this.#options.sinks) sink.flush();
  }
  close(): void {
    for (const sink of this.#options.sinks) sink.close();
  }

  #write(level: LogLevel, message: string, fields: LogFields | undefined): void {
    const rank = logLevels.indexOf(level);
    if (rank < logLevels.indexOf(this.#shared.level) || !this.#shared.sampler.admits(level, message)) return;
    const hasStack = rank >= 3;
    const frames = callFrames(hasStack ? 14 : 4);
    const stack = hasStack ? frames.join('\n') : undefined;
    const caller = parseCaller(frames[0]);
    const line =
      this.#options.format === 'json'
        ? this.#json(level, caller, message, fields, stack)
        : this.#console(level, caller, message, fields, stack);
    for (const sink of this.#options.sinks) sink.write(line);
  }

  #json(
    level: LogLevel,
    caller: string,
    message: string,
    fields: LogFields | undefined,
    stack: string | undefined,
  ): string {
    const logger = this.#name === undefined ? '' : `"logger":${JSON.stringify(this.#name)},`;
    let line = `{"level":"${level}","ts":"${formatLogTimestamp()}",${logger}"caller":${JSON.stringify(caller)},"msg":${JSON.stringify(message)}`;
    for (const [key, value] of Object.entries(fields ?? {})) line += `,${JSON.stringify(key)}:${formatLogField(value)}`;
    if (stack !== undefined) line += `,"stacktrace":${JSON.stringify(stack)}`;
    return `${line}}\n`;
  }

  #console(
    level: LogLevel,
    caller: string,
    message: string,
    fields: LogFields | undefined,
    stack: string | undefined,
  ): string {
    const time =
      this.#options.wholeSeconds === true
        ? formatLogTimestamp().replace(/\.\d+(?:Z|([+-]\d\d)(\d\d))$/, wholeSeconds)
        : formatLogTimestamp();
    const parts = [time, level, ...(this.#name === undefined ? [] : [this.#name]), caller, message];
    const entries = Object.entries(fields ?? {});
    if (entries.length > 0)
      parts.push(`{${entries.map(([k, v]) => `${JSON.stringify(k)}: ${formatLogField(v)}`).join(', ')}}`);
    return `${parts.join('\t')}\n${stack === undefined ? '' : `${stack}\n`}`;
  }
}

/** A `replace` callback that drops a timestamp's fractional seconds, and writes its zone as in RFC 3339. */
function wholeSeconds(_all: string, hours: string | undefined, minutes: string | undefined): string {
  return hours === undefined ? 'Z' : `${hours}:${minutes}`;
}

/** Formats a bigint in hexadecimal, since all bigints are ids. */
function formatLogField(value: unknown): string {
  switch (typeof value) {
    case 'bigint':
      return `"${value.toString(16)}"`;
    case 'undefined':
      return 'null';
    case 'object':
      if (value instanceof Error) return JSON.stringify(value.message);
      if (value instanceof Uint8Array) return JSON.stringify(Buffer.from(value).toString('base64'));
      if (value instanceof Map) return formatLogField(Object.fromEntries(value));
      return JSON.stringify(value, (_, v: unknown) => (typeof v === 'bigint' ? v.toString(16) : v));
    default:
      return JSON.stringify(value) ?? 'null';
  }
}

/** @param most  the maximum number of frames, including the logger's own three */
function callFrames(most: number): string[] {
  const holder: { stack?: string } = {};
  const limit = Error.stackTraceLimit;
  Error.stackTraceLimit = most;
  Error.captureStackTrace(holder);
  Error.stackTraceLimit = limit;
  const lines = (holder.stack ?? '').split('\n').slice(1);
  // Remove the logger's own frames: callFrames, #write, and the method of the level.
  return lines.slice(3).map((l) => l.trim());
}

/** The `dir/file:line` of a stack frame. */
function parseCaller(frame: string | undefined): string {
  const m = /([^/\\(\s]+[/\\][^/\\]+?):(\d+):\d+\)?$/.exec(frame ?? '');
  return m === null ? 'tsetcd/main:0' : `${m[1]}:${m[2]}`;
}
