export interface LogSink {
  write(line: string): void;
  /** Writes everything that is waiting, on this thread; for the end of the process. */
  flush(): void;
  close(): void;
}
