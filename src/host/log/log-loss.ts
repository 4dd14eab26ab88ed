/** Timestamps of log lines, and the log line that reports how many lines were dropped. */

const pad = (n: number, width: number): string => String(n).padStart(width, '0');

/** The time as `2006-01-02T15:04:05.000000Z`, or in the local zone with an offset like `+0200`. */
export function formatLogTimestamp(): string {
  const now = performance.timeOrigin + performance.now();
  const wall = Date.now();
  // The monotonic clock provides the microseconds, unless the wall clock was adjusted since the
  // start.
  const ms = Math.abs(now - wall) < 2 ? now : wall;
  const d = new Date(ms);
  const micros = pad(Math.floor((ms - Math.floor(ms)) * 1000), 3);
  const offset = -d.getTimezoneOffset();
  if (offset === 0) return `${d.toISOString().slice(0, 23)}${micros}Z`;
  const local = new Date(d.getTime() + offset * 60_000).toISOString().slice(0, 23);
  const abs = Math.abs(offset);
  return `${local}${micros}${offset < 0 ? '-' : '+'}${pad(Math.floor(abs / 60), 2)}${pad(abs % 60, 2)}`;
}

const droppedLinesPrefix = 'dropped log lines: ';

/** Why log lines were dropped: a stable name, and the text for the message. */
export interface LogLossCause {
  readonly event: 'logOutputNotRead' | 'logFileTooSlow' | 'logWriteFailed';
  readonly why: string;
}

export const formatDroppedLinesNotice = ({ event, why }: LogLossCause, dropped: number): string =>
  `{"level":"warn","ts":"${formatLogTimestamp()}","caller":"host/log/log.ts","msg":${JSON.stringify(droppedLinesPrefix + why)},"dropped":${dropped},"event":"${event}"}\n`;

/** If a log line reports dropped lines, returns their number; otherwise 0. */
export function parseDroppedLineCount(line: string): number {
  return line.includes(`"msg":"${droppedLinesPrefix}`) ? (JSON.parse(line) as { dropped: number }).dropped : 0;
}
