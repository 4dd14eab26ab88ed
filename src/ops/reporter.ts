/** How an operation reports its progress to the user. The command line writes to standard error. */
export interface Reporter {
  /** @param line  without a line end */
  log(line: string): void;
  startProgress(label: string): Promise<ProgressIndicator>;
}

export interface ProgressIndicator {
  /** Whether progress is shown. */
  readonly shown: boolean;
  /** @param total  0 when unknown */
  update(done: number, total: number): void;
  /** Shows another text, followed by the elapsed time. */
  say(text: string): void;
  end(): void;
}
