/** The file of the audit log. It is written in the background, and rotated like the log. */
import { type Log, type LogRotation, silentLog } from '../../base/log.ts';
import { openLogSink } from './log.ts';
import type { LogSink } from './log-sink.ts';

/**
 * Maximum number of bytes queued while the disk is blocked, enough for the audit lines of several hundred thousand
 * requests. Further lines are dropped and counted, and the count is later written to the file.
 */
const backlogBytesMax = 64 * 1024 * 1024;

/**
 * @param log  receives a message when lines are dropped
 * @throws the file system's error
 */
export function openAuditFile(
  options: { readonly file: string; readonly rotation: LogRotation },
  log: Log = silentLog,
): LogSink {
  const { file, rotation } = options;
  const sink = openLogSink(file, rotation, backlogBytesMax, {
    began: (why) =>
      log.warn('the audit log is incomplete: its file cannot be written, so lines are dropped', {
        path: file,
        error: why,
      }),
    deleted: () =>
      log.warn('the file of the audit log was deleted while it was in use: starting a new one', { path: file }),
    ended: (dropped) => log.warn('the audit log has resumed: its file can be written again', { path: file, dropped }),
  });
  const flush = (): void => sink.flush();
  process.once('exit', flush);
  return {
    get droppedLines() {
      return sink.droppedLines;
    },
    write: (line) => sink.write(line),
    flush,
    close() {
      process.off('exit', flush);
      sink.close();
    },
  };
}
