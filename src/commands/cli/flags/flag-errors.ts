/** The ways in which parsing a command line can end early. */

/** An invalid command line. */
export class FlagError extends Error {}

export class UnknownFlagError extends FlagError {
  readonly flag: string;

  constructor(flag: string) {
    super(`unknown flag: --${flag}`);
    this.flag = flag;
  }
}

/** `--help` or `-h` was given, and the command has no flag of that name. */
export class HelpRequested extends Error {}
