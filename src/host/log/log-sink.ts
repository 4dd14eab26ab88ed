export interface LogSink {
  write(line: string): void;
  /** Writes all queued lines synchronously; for use at process exit. */
  flush(): void;
  close(): void;
}
