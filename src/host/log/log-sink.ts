export interface LogSink {
  /** Number of lines that were dropped since the sink was opened. */
  readonly droppedLines?: number | undefined;
  write(line: string): void;
  /** Writes all queued lines synchronously; for use at process exit. */
  flush(): void;
  close(): void;
}
