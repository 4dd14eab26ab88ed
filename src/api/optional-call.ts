/** Marks the calls that a program can do without, such as a check for a warning. */

/** The metadata key. A member leaves the denial of such a call out of its list of denials, but not out of its audit log. */
export const optionalHeader = 'tsetcd-optional';

/** Whether the values of that key mark a call as optional. */
export const isMarkedOptional = (values: readonly unknown[] | undefined): boolean =>
  values !== undefined && values[0] !== 'false';

interface HasMetadata {
  readonly metadata?: Readonly<Record<string, string>> | undefined;
}

/** Marks the options of a call, or of a whole client, whose denial is an answer and not a missing permission. */
export const markOptional = <Options extends object>(options: Options & HasMetadata): Options & HasMetadata => ({
  ...options,
  metadata: { ...options.metadata, [optionalHeader]: 'true' },
});

/** Exempts one call of a client whose calls are optional. A call that is itself marked as optional stays so. */
export const markRequired = <Options extends object>(options: Options & HasMetadata): Options & HasMetadata => ({
  ...options,
  metadata: { [optionalHeader]: 'false', ...options.metadata },
});
